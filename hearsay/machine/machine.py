"""Call a function inside a *machine*: a seeded User-Mode Linux, in virtual time.

The machine is an ordinary process without privileges.  It runs one thread at a time, computing
takes no time in it, and its clock jumps ahead when all threads wait.  It sees the host's files
read-only, and has only its own network.  What the function writes to ``INSIDE`` is copied out.

Nothing that varies may enter it: no date, no process ID, not even the name of the target folder.
"""

from __future__ import annotations

import gc
import importlib.util
import os
import pickle
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from pkgutil import resolve_name
from typing import IO, Any, Final, Self

import msgspec
from msgspec import Struct, structs

from hearsay.base import mounts
from hearsay.base.errors import BadInput, EnvironmentFailure
from hearsay.base.files import digest_of, writing
from hearsay.base.garbage_collection import collect_seldom
from hearsay.base.wall_clock import monotonic_ns
from hearsay.histories.op import FOREVER
from hearsay.machine import first_process
from hearsay.machine.first_process import (
    DOOR,
    INSIDE,
    INTERRUPT,
    JOB,
    LENGTH,
    NEWS,
    OUTPUT,
    START_NS,
    tell,
)
from hearsay.machine.kernel import find_kernel
from hearsay.machine.settings import MachineSettings
from hearsay.system_under_test.hosts.isolation import flush_output, handling_signals, portable
from hearsay.system_under_test.processes import tree
from hearsay.system_under_test.processes.own import die_with_parent

PASSED: Final = ("PATH", "HOME", "LANG", "JAVA_HOME", "PYTHONPATH", "LD_LIBRARY_PATH")
"""Of the environment variables, only these get into the machine."""
LOG: Final = "machine.log"

POKE_AFTER_S: Final = 5.0
"""A program spins if it uses this much processor time without a system call."""
IDLE_MAX_S, BUSY_MAX_S = 30, 600
"""The machine hangs if its clock stands still for this long, while it is idle or at all."""

_OPENED: Final = ".opened"
_DATE_NS: Final = 1_800_000_000 * 10**9
_LOOKS_A_SECOND: Final = 20
_WORKER: Final = f"import sys; sys.path[:] = sys.argv[1:]; import {__name__} as it; it.work()"


class Inheritance(Struct, frozen=True, kw_only=True):
    """What a machine takes over from the process that starts it; ``modules`` is ``sys.path``."""

    folder: str
    environment: dict[str, str]
    modules: tuple[str, ...]

    @classmethod
    def here(cls) -> Self:
        passed = {name: os.environ[name] for name in PASSED if name in os.environ}
        modules = tuple(str(Path(path).absolute()) for path in sys.path)
        return cls(folder=str(Path.cwd()), environment=passed, modules=modules)


class MachineJob(Struct, frozen=True, kw_only=True):
    """A call to make in a machine.  Times count from ``START_NS``.

    Attributes:
        function: Its name, as "module:name".  It gets ``argument``, and may ``tell`` what happens.
        interrupt_ns: The function gets SIGINT then.
        until_ns: The files are copied out then, and the machine stops, unless it ``lingers``.
    """

    function: str
    argument: str
    settings: MachineSettings
    inheritance: Inheritance
    interrupt_ns: int = FOREVER
    until_ns: int = FOREVER
    lingers: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Done:
    """The end of a job.

    Attributes:
        answer: What the function has returned; ``None`` if the machine stopped before.
        interrupt_ns: When it got SIGINT, by the job or because this process did.
        files: The digest of each file of the host that was read, by its path.
    """

    answer: Any
    interrupt_ns: int
    files: dict[str, str]


def require_machine(settings: MachineSettings) -> None:
    """Raise ``EnvironmentFailure`` unless a machine can be started here."""
    if (DOOR / JOB).exists():
        raise BadInput(
            "the machine of a deterministic run imports this file, and it starts a run again; put"
            " that under: if __name__ == '__main__':"
        )
    find_kernel()
    if (free_mb := _available_memory() >> 20) < settings.memory_mb:
        raise EnvironmentFailure(
            f"a deterministic run may need {settings.memory_mb:,} MiB of memory, and {free_mb:,}"
            " are available; free some, or lower --machine memory-mb"
        )


def _available_memory() -> int:
    """Return the bytes that are available on the host, and within a container's limit."""
    rows = dict(line.split()[:2] for line in Path("/proc/meminfo").read_text().splitlines())
    available = int(rows["MemAvailable:"]) << 10
    with suppress(OSError, ValueError):  # There is no limit.
        return min(available, int(Path("/sys/fs/cgroup/memory.max").read_text()))
    return available


def call_inside(
    job: MachineJob, directory: Path, listeners: Mapping[str, Callable[[Any], None]]
) -> Done:
    """Do ``job``, and put its files into ``directory``.  SIGINT and SIGTERM are passed on to it.

    ``listeners`` get what is told in the machine, by its kind; "time" is the virtual time.

    Raises:
        EnvironmentFailure: The machine has crashed or run out of memory, or a program spins.
        BaseException: Whatever the function has raised.
    """
    require_machine(job.settings)
    last: dict[str, Any] = {}
    with ExitStack() as stack:
        stack.callback(_tidy_up, directory)
        with writing(directory):
            (directory / JOB).write_bytes(_encoded(job))
            (directory / OUTPUT).touch()
            news = stack.enter_context((directory / NEWS).open("w+b"))
        stack.enter_context(handling_signals(lambda _: (directory / INTERRUPT).touch()))
        kernel = stack.enter_context(_booted(job.settings, directory))
        for kind, content in _messages(kernel, news):
            last[kind] = content
            if kind in listeners:
                listeners[kind](content)
        read = _digests(directory / _OPENED)
    _require_good_end(last, job, directory)
    return Done(
        answer=last.get("answer"), interrupt_ns=last.get("interrupted", FOREVER), files=read
    )


def _encoded(job: MachineJob) -> bytes:
    """Return the job as the first process reads it."""
    settings = structs.asdict(job.settings)
    around = job.inheritance
    timing = settings.pop("seed") % 2**64
    del settings["memory_mb"]
    return msgspec.json.encode(
        structs.asdict(job)
        | {
            "knobs": {**settings, "timing": timing},
            "command": [sys.executable, "-c", _WORKER, *around.modules],
            "environment": around.environment | {"PYTHONDONTWRITEBYTECODE": "1"},
            "folder": around.folder,
            "user": os.geteuid(),
            "group": os.getegid(),
            "groups": os.getgroups(),
        }
    )


@contextmanager
def _booted(settings: MachineSettings, directory: Path) -> Iterator[subprocess.Popen[bytes]]:
    command = [
        *(str(find_kernel()), f"seed={settings.seed % 2**64}", f"mem={settings.memory_mb}M"),
        *("time-travel=inf-cpu", f"time-travel-start={_DATE_NS}", "seccomp=on"),
        *("con=null", "con0=null,fd:2", "quiet", "uml_dir=.", "umid=.machine"),
        *("rootfstype=hostfs", "ro"),
        "proc_mem.force_override=always",  # Clock faults write into the vDSO.
        *(f'init="{sys.executable}"', "--", "-I", "-S", "-B", f'"{first_process.__file__}"'),
    ]
    parent = os.getpid()
    with ExitStack() as stack:
        core = stack.enter_context(_own_core())

        def prepare() -> None:
            die_with_parent(parent)
            os.sched_setaffinity(0, core)

        with writing(directory):
            kernel = subprocess.Popen(  # noqa: S603  Our own kernel.
                command,
                cwd=directory,
                env={"LANG": "C"},  # It finds the top of its stack by the variables.
                stdin=subprocess.DEVNULL,
                stdout=stack.enter_context((directory / _OPENED).open("wb")),
                stderr=stack.enter_context((directory / LOG).open("wb")),
                start_new_session=True,  # When it ends, it signals its whole group.
                preexec_fn=prepare,  # noqa: PLW1509  It takes no lock.
            )
        stack.callback(kernel.wait)
        stack.callback(kernel.kill)  # The processes of its programs die with it.
        yield kernel


@contextmanager
def _own_core() -> Iterator[set[int]]:
    """Lend a core that no other machine has; if there is none, all of them.

    Only one of a machine's processes runs at a time, and waking the next on another core is slow.
    """
    cores = os.sched_getaffinity(0)
    with socket.socket(socket.AF_UNIX) as claim:
        for core in sorted(cores, reverse=True):
            with suppress(OSError):
                claim.bind(f"\0hearsay-machine-{core}")
                cores = {core}
                break
        yield cores


def _messages(kernel: subprocess.Popen[bytes], news: IO[bytes]) -> Iterator[tuple[str, Any]]:
    """Yield what the machine tells, until it has ended or hangs."""
    watchdog = _Watchdog(kernel.pid)
    unread = b""
    has_ended = False
    while not has_ended:
        with suppress(subprocess.TimeoutExpired):
            has_ended = kernel.wait(1 / _LOOKS_A_SECOND) is not None
        unread = unread + news.read()
        at = 0
        while len(unread) - at > LENGTH.size:
            end = at + LENGTH.size + LENGTH.unpack_from(unread, at)[0]
            if end > len(unread):
                break
            yield pickle.loads(unread[at + LENGTH.size : end])  # noqa: S301  It is no sandbox.
            at = end
        unread = unread[at:]
        if at:
            watchdog = _Watchdog(kernel.pid)
        elif watchdog.gives_up():
            yield "hanging", None
            return


@dataclass(slots=True)
class _Watchdog:
    """Looks at a machine that tells nothing: its clock stands still while a program computes."""

    kernel: int
    looks: int = 0
    idle: int = 0
    used: float = 0.0
    poked_at: dict[tree.TreeProcess, float] = field(default_factory=dict)

    def gives_up(self) -> bool:
        """Poke each program that has computed for long; the kernel then sees whether it spins."""
        self.looks += 1  # Unlike a clock, this does not count on after Ctrl-Z.
        if self.looks % _LOOKS_A_SECOND:
            return False
        used = {member: tree.cpu_seconds(member) for member in tree.living(self.kernel)}
        for member, now in list(used.items())[1:]:
            if now - self.poked_at.setdefault(member, now) >= POKE_AFTER_S:
                self.poked_at[member] = now
                tree.send([member], signal.SIGALRM)
        self.idle = self.idle + 1 if sum(used.values()) == self.used else 0
        self.used = sum(used.values())
        return self.idle > IDLE_MAX_S or self.looks > BUSY_MAX_S * _LOOKS_A_SECOND


def _digests(opened: Path) -> dict[str, str]:
    """Return the digests of the files in the kernel's list; bytecode stands for its source."""
    digests = {}
    for name in sorted(set(opened.read_text(errors="replace").splitlines())):
        with suppress(OSError, ValueError):
            source = importlib.util.source_from_cache(name) if "__pycache__" in name else name
            path = Path("/", source.lstrip("/"))
            if path.is_file() and not path.is_relative_to("/proc"):  # The door is there.
                digests[str(path)] = digest_of(path)
    return digests


def _tidy_up(directory: Path) -> None:
    for name in (JOB, NEWS, INTERRUPT, _OPENED):
        (directory / name).unlink(missing_ok=True)
    mounts.remove(directory / ".machine")
    with suppress(OSError):
        if not (directory / OUTPUT).stat().st_size:
            (directory / OUTPUT).unlink()


def _require_good_end(last: dict[str, Any], job: MachineJob, directory: Path) -> None:
    """Raise the job's error, if it had one; ``last`` has the last message of each kind."""
    log = directory / LOG
    at = f"at {last.get('time', 0) / 1e9:.1f} s of virtual time"
    if "spinning" in last:
        command, folder = last["spinning"]
        whose = f" of {folder.name}" if folder.is_relative_to(INSIDE) else ""
        raise EnvironmentFailure(
            f"{at}, a program{whose} spins without any system call, so time cannot pass:"
            f" {command:.200}; let its loop sleep or yield"
            + ("" if job.lingers else ", or make a live run")
        )
    if "lost" in last:
        raise EnvironmentFailure(f"cannot copy the run's files to {directory}: {last['lost']}")
    if "copied" not in last:
        if "Out of memory" in log.read_text(errors="replace"):
            raise EnvironmentFailure(
                f"the machine ran out of memory {at}; its {job.settings.memory_mb:,} MiB also hold"
                " the nodes' files; raise --machine memory-mb"
            )
        how = "hangs" if "hanging" in last else "has crashed"
        raise EnvironmentFailure(f"the machine {how} {at}; see {log}")
    log.unlink()
    if (error := last.get("error")) is not None:
        error.args = tuple(
            it.replace(str(INSIDE), str(directory)) if isinstance(it, str) else it
            for it in error.args
        )
        raise error
    if "answer" not in last and job.until_ns == FOREVER:
        raise EnvironmentFailure(f"Hearsay ended in the machine {at}; see {directory / OUTPUT}")


def work() -> None:
    """Be the worker: call the job's function, and tell its answer."""
    job = msgspec.json.decode((DOOR / JOB).read_bytes(), type=MachineJob)
    try:
        tell("answer", resolve_name(job.function)(job.argument))
    except BaseException as error:  # noqa: BLE001  The caller raises it again.
        tell("error", portable(error))
    flush_output()
    os._exit(0)  # A user's threads must not keep the machine running.


def await_start() -> None:
    """Wait for ``START_NS``.  What the function did before has no effect on its timing then."""
    gc.collect()
    collect_seldom()
    time.sleep(max(0, START_NS - monotonic_ns()) / 1e9)  # noqa: TID251  Virtual time.
