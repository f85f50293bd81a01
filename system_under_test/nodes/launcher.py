"""Start a user's program, and guard it: kill whatever it leaves running.

    python -m hearsay.system_under_test.nodes.launcher --listens 127.0.0.1:PORT --directory D \\
        --parent PID --command JSON [--user NAME] [--supervisor DESCRIPTOR --filter HEX] \\
        [--pipes STDIN STDOUT] [--sandboxed]

The program is a child of this process, the *launcher*.  On stdout the launcher reports the
program's process ID, and later that its port accepts connections.  It adopts orphans, so no
descendant of the program can get away, whatever session or user it changes to.  When the program or
the harness ends, the launcher kills them all, and then ends as the program did.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import select
import shutil
import signal
import socket
import sys
from pathlib import Path
from typing import Final, NoReturn

from hearsay.system_under_test.programs.processes.guard import exit_with, kill_and_reap
from hearsay.system_under_test.programs.processes.linux import (
    SIGNAL_EXIT_BASE,
    call_libc,
    pidfd_open,
)
from hearsay.system_under_test.programs.processes.parent import (
    LOG_PREFIX,
    become_subreaper,
    die_with_parent,
    notify_parent,
    notify_ready,
)
from hearsay.system_under_test.programs.processes.ports import is_udp_bound
from hearsay.system_under_test.programs.processes.seccomp import install_filter, send_final_call
from hearsay.system_under_test.programs.processes.users import subprocess_user_args

# These three numbers are guesses.
POLL_INTERVAL_MS: Final = 20
"""How often the launcher tries to connect to a program that is starting."""
POLLS_PER_UDP_POLL: Final = 10
"""Reading the kernel's tables of UDP sockets takes milliseconds, and 50 nodes may start at once."""
CONNECT_TIMEOUT_S: Final = 1.0

IPC_RMID: Final = 0

FAILURE_PREFIX: Final = f"{LOG_PREFIX} the launcher failed:"
"""The beginning of the line in a node's log that says that the node is not to blame for its end."""


def main() -> None:
    options = _parse_options()
    try:
        status = _run_program(options)
    except Exception as error:  # noqa: BLE001  Whatever it is, it is not the program's doing.
        sys.exit(f"{FAILURE_PREFIX} {options.command[0]}: {error}")
    exit_with(status)


def _parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser()
    parser.add_argument("--listens", required=True)
    parser.add_argument("--directory", required=True)
    parser.add_argument("--command", type=json.loads, required=True)
    parser.add_argument("--environment", type=json.loads, default={})
    parser.add_argument("--user")
    parser.add_argument("--supervisor", type=int)
    parser.add_argument("--filter", type=bytes.fromhex)
    # A Maelstrom node gets these two descriptors as its standard input and output.
    parser.add_argument("--pipes", type=int, nargs=2, default=())
    parser.add_argument("--sandboxed", action="store_true", help="the command is bubblewrap")
    parser.add_argument("--parent", type=int, required=True)
    return parser.parse_args()


def _run_program(options: argparse.Namespace) -> int:
    """Run the program to its end, and clean up; return its exit status, negative for a signal."""
    harness_pidfd = pidfd_open(options.parent)
    launcher_pid = os.getpid()
    old_segments = _unused_shm_segments()
    become_subreaper()
    if options.supervisor is not None:
        install_filter(options.supervisor, options.filter)
    sandbox = _Sandbox() if options.sandboxed else None
    if sandbox:
        bwrap, *arguments = options.command
        options.command = [bwrap, *sandbox.options, *arguments]

    program_pid = os.fork()
    if program_pid == 0:
        # This never returns.  If it raises, ``main`` reports that in the child, which then exits.
        _exec_program(options, launcher_pid)
    try:
        for pipe in options.pipes:  # They must end with the program.
            os.close(pipe)
        _watch(program_pid, harness_pidfd, options.listens)
    finally:
        status = _kill_and_reap(program_pid)

    if sandbox:
        status = sandbox.program_status(status)
    if options.supervisor is not None:
        send_final_call()
    _remove_leaked_shm(program_pid, unused_before=old_segments)
    return status


def _remove_leaked_shm(program_pid: int, unused_before: set[tuple[int, int]]) -> None:
    """Remove the System V shared memory that the killed program has left.

    It would last until the machine restarts, and a machine has only 4,096 segments.
    """
    for segment, creator in _unused_shm_segments() - unused_before:
        if creator == program_pid:
            with contextlib.suppress(OSError):
                call_libc("shmctl", segment, IPC_RMID, 0)


class _Sandbox:
    """What bubblewrap reports of the program, whose parent it stays."""

    def __init__(self) -> None:
        reader, self._writer = os.pipe()
        os.set_inheritable(self._writer, True)
        self._reports = os.fdopen(reader)
        self.options = ("--json-status-fd", str(self._writer))

    def program_status(self, status: int) -> int:
        """Translate bubblewrap's exit status; raise ``OSError`` if the program never began."""
        os.close(self._writer)
        # bubblewrap exits with 1 if it fails, and reports an exit code only if the program ran.
        if status == 1 and "exit-code" not in self._reports.read():
            raise OSError("the image's program did not start")

        # It exits with 128 + N after the signal N.  Codes above SIGTERM's are the program's own.
        signum = status - SIGNAL_EXIT_BASE
        return -signum if 0 < signum <= signal.SIGTERM else status


def _exec_program(options: argparse.Namespace, launcher_pid: int) -> NoReturn:
    os.setsid()  # A script that signals its whole process group must not hit the launcher.
    become_subreaper()  # While it lives, its daemons stay below it, and are paused with it.
    os.dup2(2, 1)  # The program's output goes to its log; the pipe on stdout is ours.
    for fd, pipe in enumerate(options.pipes):  # 0 is stdin, and 1 is stdout.
        os.dup2(pipe, fd)
        os.close(pipe)
    os.chdir(options.directory)
    environment = {**os.environ, **options.environment}
    if options.user is not None:
        account = subprocess_user_args(options.user)
        os.setgroups(account["extra_groups"])
        os.setgid(account["group"])
        os.setuid(account["user"])
        user_variables = ("HOME", "USER", "LOGNAME", "TMPDIR")
        environment |= {name: account["env"][name] for name in user_variables}
    die_with_parent(launcher_pid)  # Only now: changing the user clears the parent-death signal.
    try:
        os.execvpe(options.command[0], options.command, environment)  # noqa: S606  The user's own.
    except FileNotFoundError as error:
        if shutil.which(options.command[0], path=environment.get("PATH")):
            raise OSError("it exists, but its dynamic loader or #! interpreter does not") from error
        raise


def _watch(program_pid: int, harness_pidfd: int, address: str) -> None:
    """Wait until the program or the harness ends; report when ``address`` accepts connections."""
    exits = select.poll()
    exits.register(pidfd_open(program_pid), select.POLLIN)
    exits.register(harness_pidfd, select.POLLIN)
    with contextlib.suppress(OSError):  # The harness has ended, and its supervisor with it.
        notify_parent(pid=program_pid)
        if _wait_until_listening(address, exits):
            notify_ready()
            exits.poll()


def _wait_until_listening(address: str, exits: select.poll) -> bool:
    """Return false if a process in ``exits`` ends first."""
    host, _, port = address.rpartition(":")
    tries = 0
    while not exits.poll(POLL_INTERVAL_MS):
        tries += 1
        if _is_listening((host, int(port)), or_udp=tries % POLLS_PER_UDP_POLL == 0):
            return True
    return False


def _is_listening(address: tuple[str, int], *, or_udp: bool) -> bool:
    try:
        socket.create_connection(address, timeout=CONNECT_TIMEOUT_S).close()
    except OSError:
        return or_udp and is_udp_bound(*address)
    return True


def _kill_and_reap(program_pid: int) -> int:
    """Kill the program and all its descendants; return its exit status, negative for a signal."""
    status, killed = kill_and_reap(program_pid)
    if killed and not status:
        sys.stderr.write(
            f"{LOG_PREFIX} the node's command ended, so what it had started was killed (processes"
            f" {', '.join(map(str, sorted(killed)))}); a node must stay in the foreground\n"
        )
        sys.stderr.flush()
    return status


def _unused_shm_segments() -> set[tuple[int, int]]:
    """Return the ID and the creator of each piece of System V shared memory that nobody uses."""
    try:
        rows = [line.split() for line in Path("/proc/sysvipc/shm").read_text().splitlines()[1:]]
    except FileNotFoundError:  # This kernel has none.
        return set()
    return {
        (int(segment), int(creator))
        for _, segment, _, _, creator, _, users, *_ in rows
        if users == "0"
    }


if __name__ == "__main__":
    main()
