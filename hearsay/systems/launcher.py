"""Start a user's program, with a guard that kills whatever the program leaves running.

    python -m hearsay.systems.launcher --listens 127.0.0.1:PORT --directory D \\
        --parent PID --command JSON [--user NAME] [--supervisor DESCRIPTOR --filter HEX] \\
        [--pipes STDIN STDOUT]

This process itself becomes the program (``exec``), so that its process ID is the program's.  The
guard is a process outside the program's tree.  The guard reports on stdout when the port accepts
connections.  When the program or the harness ends, it kills every process that the program has
started, whatever session, parent or user that process has by then.  The guard then exits and so
closes stdout, which signals that no process of the node is left.
"""

from __future__ import annotations

import argparse
import contextlib
import itertools
import json
import os
import select
import signal
import socket
import sys
from collections.abc import Iterator, Sequence, Set
from pathlib import Path
from typing import Final

from hearsay.system_under_test.processes.linux import (
    call_libc,
    memfd_create,
    pidfd_open,
    pidfd_send_signal,
)
from hearsay.system_under_test.processes.own import adopt_orphans, die_with_parent, say_ready
from hearsay.system_under_test.processes.owner import as_user, read_as_owner
from hearsay.system_under_test.processes.ports import takes_datagrams
from hearsay.systems.supervisor.hand_over import submit

POLL_INTERVAL_MS: Final = 20
POLLS_PER_UDP_POLL: Final = 10
"""Reading the kernel's tables of UDP sockets takes milliseconds, and 50 nodes may start at once."""
CONNECT_TIMEOUT_S: Final = 1.0
SWEEPS_MAX: Final = 100
"""The most attempts to kill a node's leftover processes: a process stuck in I/O may never die."""

FAKETIME_LEFTOVERS: Final = ("/dev/shm/faketime_shm_{}", "/dev/shm/sem.faketime_sem_{}")  # noqa: S108
"""What libfaketime names after the first process that loads it, and leaves if that is killed."""

IPC_RMID: Final = 0

CANNOT: Final = "hearsay: the launcher failed:"
"""The beginning of the line in a node's log that says that the node is not to blame for its end."""

MARK: Final = "HEARSAY_NODE"
"""The environment variable that marks a node's processes, so that leftovers can be killed.

It is set for the user's program, whose children inherit it. But some processes overwrite their
environment, as PostgreSQL's do. So there is a second mark: the program's standard input is an empty
in-memory file (memfd) named after the variable and its value, unless ``--pipes`` names another.
"""


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--listens", required=True)
    parser.add_argument("--directory", required=True)
    parser.add_argument("--command", required=True)
    parser.add_argument("--environment", default="{}")
    parser.add_argument("--user")
    parser.add_argument("--supervisor", type=int)
    parser.add_argument("--filter", type=bytes.fromhex)
    parser.add_argument("--pipes", type=int, nargs=2, default=())
    parser.add_argument("--parent", type=int, required=True)
    options = parser.parse_args()
    command: list[str] = json.loads(options.command)
    environment: dict[str, str] = json.loads(options.environment)
    try:
        die_with_parent(options.parent)
        program = os.getpid()
        environment[MARK] = f"{options.parent}.{program}"
        _leave_guard(program, options.parent, options.listens, options.pipes)
        adopt_orphans()  # Done earlier, this would make the guard a child of the program.
        os.dup2(memfd_create(f"{MARK}={environment[MARK]}"), 0)
        os.dup2(2, 1)  # The program's output goes to its log; the pipe on stdout is the guard's.
        for standard, pipe in enumerate(options.pipes):
            os.dup2(pipe, standard)
            os.close(pipe)
        os.chdir(options.directory)
        if options.user is not None:
            _become(options.user, environment)
            die_with_parent(options.parent)  # Changing the user clears the parent-death signal.
        if options.supervisor is not None:
            submit(options.supervisor, options.filter)
        # The command is the user's own.
        os.execvpe(command[0], command, {**os.environ, **environment})  # noqa: S606
    except Exception as error:  # noqa: BLE001  Whatever it is, the program has not even begun.
        sys.exit(f"{CANNOT} {command[0]}: {error}")


def _become(user: str, environment: dict[str, str]) -> None:
    """Change this process to ``user``; add what that user's programs expect to ``environment``."""
    account = as_user(user)
    os.setgroups(account["extra_groups"])
    os.setgid(account["group"])
    os.setuid(account["user"])
    environment |= {name: account["env"][name] for name in ("HOME", "USER", "LOGNAME", "TMPDIR")}


def _leave_guard(program: int, harness: int, listens: str, pipes: Sequence[int]) -> None:
    """Start the guard: the process that will kill whatever the user's program leaves running.

    A double fork keeps it from being a child of that program.
    """
    older = _segments_of(program)  # An earlier process may have had the same number.
    if (between := os.fork()) != 0:
        os.waitpid(between, 0)
        return
    os.setsid()
    if os.fork() == 0:
        host, _, port = listens.rpartition(":")
        try:
            for pipe in pipes:  # They must end with the program.
                os.close(pipe)
            _guard(program, harness, (host, int(port)), older)
        except Exception as error:  # noqa: BLE001  No program may run without its guard.
            print(CANNOT, repr(error), file=sys.stderr, flush=True)
            _kill(program)
        finally:
            os._exit(0)
    os._exit(0)


def _guard(program: int, harness: int, address: tuple[str, int], older: Set[int]) -> None:
    try:
        # A program that changes its user no longer gets a signal when its parent ends.  These
        # descriptors always notify the guard when the program or the harness ends.
        program_end, harness_end = pidfd_open(program), pidfd_open(harness)
    except ProcessLookupError:
        _kill(program)
    else:
        _watch(program_end, harness_end, address)
        with contextlib.suppress(ProcessLookupError):
            pidfd_send_signal(program_end, signal.SIGKILL)
    if killed := _sweep(program, f"{MARK}={harness}.{program}".encode()):
        numbers = ", ".join(map(str, sorted(killed)))
        sys.stderr.write(
            "hearsay: the node's command ended, so what it had started was killed"
            f" (processes {numbers}); a node must stay in the foreground\n"
        )
        sys.stderr.flush()
    for pid in (program, *killed):
        for leftover in FAKETIME_LEFTOVERS:
            with contextlib.suppress(OSError):  # Most programs have none.
                Path(leftover.format(pid)).unlink()
    for segment in _segments_of(program) - older:
        with contextlib.suppress(OSError):
            call_libc("shmctl", segment, IPC_RMID, 0)


def _segments_of(creator: int) -> set[int]:
    """Return the IDs of the System V shared memory that process ``creator`` made and nobody uses.

    It would outlast its users until the machine restarts, and a machine has only 4,096 segments.
    """
    try:
        rows = [line.split() for line in Path("/proc/sysvipc/shm").read_text().splitlines()[1:]]
    except FileNotFoundError:  # This kernel has none.
        return set()
    return {
        int(segment)
        for _, segment, _, _, made_by, _, users, *_ in rows
        if int(made_by) == creator and users == "0"
    }


def _watch(program_end: int, harness_end: int, address: tuple[str, int]) -> None:
    """Wait until the user's program or the harness ends; the two ints are their pidfds.

    Meanwhile, tell the harness on stdout as soon as ``address`` accepts connections.
    """
    poll = select.poll()
    poll.register(program_end, select.POLLIN)
    poll.register(harness_end, select.POLLIN)
    ready = False
    polls = itertools.count(1)
    while not poll.poll(None if ready else POLL_INTERVAL_MS):
        if not ready and _is_served(address, or_udp=next(polls) % POLLS_PER_UDP_POLL == 0):
            ready = True
            with contextlib.suppress(OSError):  # The harness has ended and reads no more.
                say_ready()


def _is_served(address: tuple[str, int], *, or_udp: bool) -> bool:
    try:
        socket.create_connection(address, timeout=CONNECT_TIMEOUT_S).close()
    except OSError:
        return or_udp and takes_datagrams(*address)
    return True


def _sweep(session: int, mark: bytes) -> set[int]:
    """Kill all remaining processes of a node; return their process IDs."""
    killed: set[int] = set()
    for _ in range(SWEEPS_MAX):
        found = set(_family(session, mark))
        if not found:
            break
        for pid in found:
            _kill(pid)
        killed |= found
        select.select([], [], [], POLL_INTERVAL_MS / 1000)
    return killed


def _family(session: int, mark: bytes) -> Iterator[int]:
    """Yield the IDs of a node's living processes.

    These are in ``session``, or have ``mark`` in their environment or as the name of their stdin.
    """
    for entry in Path("/proc").iterdir():
        if not entry.name.isdigit():
            continue
        with contextlib.suppress(OSError):  # The process has ended meanwhile.
            state, _, _, its_session = (entry / "stat").read_text().rpartition(")")[2].split()[:4]
            if state in {"Z", "X"}:
                continue
            if int(its_session) == session or _has_mark(entry, mark):
                yield int(entry.name)


def _has_mark(entry: Path, mark: bytes) -> bool:
    def is_marked(process: Path) -> bool:
        if mark in (process / "environ").read_bytes().split(b"\0"):
            return True
        return bytes((process / "fd" / "0").readlink()) == b"/memfd:%s (deleted)" % mark

    try:
        return read_as_owner(entry, is_marked)
    except PermissionError:
        return False


def _kill(pid: int) -> None:
    with contextlib.suppress(ProcessLookupError, PermissionError):
        os.kill(pid, signal.SIGKILL)


if __name__ == "__main__":
    main()
