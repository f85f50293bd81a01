"""Call a function inside a *machine*: a seeded User-Mode Linux, in virtual time.

The machine is an ordinary process without privileges.  It runs one thread at a time, computing
takes no time in it, and its clock jumps ahead when all threads wait.  It sees the host's files
read-only, and has only its own network.  What the function writes to ``GUEST_DIR`` is copied out.

Nothing that varies may enter it: no date, no process ID, not even the name of the target folder.
"""

from __future__ import annotations

import gc
import importlib.util
import mmap
import os
import pickle
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from pkgutil import resolve_name
from typing import IO, Any, Final, NamedTuple, Self

import msgspec
from msgspec import Struct, structs

from hearsay.base import mounts
from hearsay.base.errors import BadInput, EnvironmentFailure
from hearsay.base.files import digest_of, wrap_os_errors
from hearsay.base.garbage_collection import relax_gc
from hearsay.base.wall_clock import monotonic_ns
from hearsay.histories.op import FOREVER
from hearsay.options.machine_settings import MachineSettings
from hearsay.system_under_test.programs.hosts.isolation import (
    flush_output,
    handling_signals,
    picklable_error,
)
from hearsay.system_under_test.programs.processes import tree
from hearsay.system_under_test.programs.processes.parent import die_with_parent
from hearsay.worlds.live.deterministic import guest_init
from hearsay.worlds.live.deterministic.guest_init import (
    BRANCHES_FILE,
    EVENTS_FILE,
    GUEST_DIR,
    INTERRUPT_FILE,
    JOB_FILE,
    LENGTH_PREFIX,
    MAILBOX,
    OUTPUT_FILE,
    SHARED_DIR,
    START_NS,
    send_to_host,
)
from hearsay.worlds.live.deterministic.kernel import find_kernel

INHERITED_ENV: Final = ("PATH", "HOME", "LANG", "JAVA_HOME", "PYTHONPATH", "LD_LIBRARY_PATH")
"""Of the environment variables, only these get into the machine."""
LOG_FILE: Final = "machine.log"

SPIN_CHECK_AFTER_S: Final = 5.0
"""A program spins if it uses this much processor time without a system call; a guess."""
IDLE_MAX_S: Final = 30
"""A machine hangs if it sends nothing and uses no CPU for this long; a guess."""
BUSY_MAX_S: Final = 600
"""It also hangs if it sends nothing for this long, although it computes; a guess."""

_OPENED_FILES_LOG: Final = ".opened"
_DATE_NS: Final = 1_800_000_000 * 10**9
_POLL_HZ: Final = 20
"""How often the host looks for the machine's messages; a guess."""
_WORKER: Final = (
    f"import sys; sys.path[:] = sys.argv[1:]; import {__name__} as machine; machine.work()"
)


class HostContext(Struct, frozen=True, kw_only=True):
    """What a machine takes over from the process that starts it; ``modules`` is ``sys.path``."""

    folder: str
    environment: dict[str, str]
    modules: tuple[str, ...]

    @classmethod
    def current(cls) -> Self:
        passed = {name: os.environ[name] for name in INHERITED_ENV if name in os.environ}
        modules = tuple(str(Path(path).absolute()) for path in sys.path)
        return cls(folder=str(Path.cwd()), environment=passed, modules=modules)


class MachineJob(Struct, frozen=True, kw_only=True):
    """A call to make in a machine.  Times count from ``START_NS``.

    Attributes:
        function: Its name, as "module:name".  It gets ``argument``, and may ``send_to_host`` what
            happens.
        interrupt_ns: The function gets SIGINT then.
        until_ns: The files are copied out then, and the machine stops.  If it ``lingers``, it first
            waits for the command of ``--exec``.
    """

    function: str
    argument: str
    settings: MachineSettings
    inheritance: HostContext
    interrupt_ns: int = FOREVER
    until_ns: int = FOREVER
    lingers: bool = False


class Branch(NamedTuple):
    """At ``at_ns``, the machine gets a new 64-bit ``seed``, and the ``Mailbox`` a short message.

    This is no part of the job, because the worker must not hold it earlier: that would move its
    objects in memory, and what gRPC does depends on their addresses.
    """

    at_ns: int
    seed: int
    message: str


@dataclass(frozen=True, slots=True, kw_only=True)
class JobResult:
    """The end of a job.

    Attributes:
        value: What the function has returned; ``None`` if the machine stopped before.
        interrupt_ns: When it got SIGINT, by the job or because this process did.
        digests: The digest of each file of the host that was read, by its path.
    """

    value: Any
    interrupt_ns: int
    digests: dict[str, str]


def require_machine(settings: MachineSettings) -> None:
    """Check that a machine can be started here.

    Raises:
        EnvironmentFailure: This host cannot run one.
        BadInput: This process is itself inside a machine.
    """
    if (SHARED_DIR / JOB_FILE).exists():
        raise BadInput(
            "a deterministic run imports this file, which would start another run; put that call"
            " under: if __name__ == '__main__':"
        )
    find_kernel()
    if (free_mb := _available_memory_bytes() >> 20) < settings.memory_mb:
        raise EnvironmentFailure(
            f"a deterministic run may need {settings.memory_mb:,} MiB of memory, and {free_mb:,}"
            " are available; free some, or lower --machine memory-mb"
        )


def _available_memory_bytes() -> int:
    """Return the bytes that are available on the host, and within a container's limit."""
    rows = dict(line.split()[:2] for line in Path("/proc/meminfo").read_text().splitlines())
    available = int(rows["MemAvailable:"]) << 10
    with suppress(OSError, ValueError):  # There is no limit.
        return min(available, int(Path("/sys/fs/cgroup/memory.max").read_text()))
    return available


def run_in_guest(
    job: MachineJob,
    directory: Path,
    listeners: Mapping[str, Callable[[Any], None]],
    branches: Sequence[Branch] = (),
) -> JobResult:
    """Do ``job``, and put its files into ``directory``.  SIGINT and SIGTERM are passed on to it.

    ``listeners`` get the messages of ``send_to_host``, by their kind; "time" is the virtual time.
    ``branches`` are in order of time.

    Raises:
        EnvironmentFailure: The machine has crashed or run out of memory, or a program spins.
        BaseException: Whatever the function has raised.
    """
    require_machine(job.settings)
    last_by_kind: dict[str, Any] = {}
    with ExitStack() as stack:
        stack.callback(_clean_up, directory)
        with wrap_os_errors(directory):
            (directory / JOB_FILE).write_bytes(_encode_job(job))
            (directory / BRANCHES_FILE).write_bytes(msgspec.json.encode(branches))
            (directory / OUTPUT_FILE).touch()
            events = stack.enter_context((directory / EVENTS_FILE).open("w+b"))
        stack.enter_context(handling_signals(lambda _: (directory / INTERRUPT_FILE).touch()))
        kernel = stack.enter_context(_boot(job.settings, directory))
        for kind, content in _read_events(kernel, events):
            last_by_kind[kind] = content
            if kind in listeners:
                listeners[kind](content)
        digests = _digests(directory / _OPENED_FILES_LOG)
    _raise_if_failed(last_by_kind, job, directory)
    return JobResult(
        value=last_by_kind.get("answer"),
        interrupt_ns=last_by_kind.get("interrupted", FOREVER),
        digests=digests,
    )


def _encode_job(job: MachineJob) -> bytes:
    """Return the job as ``guest_init.py`` reads it."""
    settings = structs.asdict(job.settings)
    context = job.inheritance
    timing = settings.pop("seed") % 2**64
    del settings["memory_mb"]
    return msgspec.json.encode(
        structs.asdict(job)
        | {
            "knobs": {**settings, "timing": timing},
            "command": [sys.executable, "-c", _WORKER, *context.modules],
            "environment": context.environment | {"PYTHONDONTWRITEBYTECODE": "1"},
            "folder": context.folder,
            "user": os.geteuid(),
            "group": os.getegid(),
            "groups": os.getgroups(),
        }
    )


@contextmanager
def _boot(settings: MachineSettings, directory: Path) -> Iterator[subprocess.Popen[bytes]]:
    command = [
        *(str(find_kernel()), f"seed={settings.seed % 2**64}", f"mem={settings.memory_mb}M"),
        *("time-travel=inf-cpu", f"time-travel-start={_DATE_NS}", "seccomp=on"),
        *("con=null", "con0=null,fd:2", "quiet", "uml_dir=.", "umid=.machine"),
        *("rootfstype=hostfs", "ro"),
        "proc_mem.force_override=always",  # Clock faults write into the vDSO.
        *(f'init="{sys.executable}"', "--", "-I", "-S", "-B", f'"{guest_init.__file__}"'),
    ]
    parent = os.getpid()
    with ExitStack() as stack:
        core = stack.enter_context(_reserve_core())

        def prepare() -> None:
            die_with_parent(parent)
            os.sched_setaffinity(0, core)

        with wrap_os_errors(directory):
            kernel = subprocess.Popen(  # noqa: S603  Our own kernel.
                command,
                cwd=directory,
                env={"LANG": "C"},  # It finds the top of its stack by the variables.
                stdin=subprocess.DEVNULL,
                stdout=stack.enter_context((directory / _OPENED_FILES_LOG).open("wb")),
                stderr=stack.enter_context((directory / LOG_FILE).open("wb")),
                start_new_session=True,  # When it ends, it signals its whole group.
                preexec_fn=prepare,  # noqa: PLW1509  It takes no lock.
            )
        stack.callback(kernel.wait)
        stack.callback(kernel.kill)  # The processes of its programs die with it.
        yield kernel


@contextmanager
def _reserve_core() -> Iterator[set[int]]:
    """Reserve a core that no other machine has; if there is none, all of them.

    Only one of a machine's processes runs at a time, and waking the next on another core is slow.
    """
    cores = os.sched_getaffinity(0)
    with socket.socket(socket.AF_UNIX) as lock:
        for core in sorted(cores, reverse=True):
            with suppress(OSError):
                # Only one socket can have this abstract name. It is freed when we close or die.
                lock.bind(f"\0hearsay-machine-{core}")
                cores = {core}
                break
        yield cores


def _read_events(kernel: subprocess.Popen[bytes], events: IO[bytes]) -> Iterator[tuple[str, Any]]:
    """Yield the machine's messages, until it has ended or hangs."""
    watchdog = _Watchdog(kernel.pid)
    buffer = b""
    has_ended = False
    while not has_ended:
        with suppress(subprocess.TimeoutExpired):
            has_ended = kernel.wait(1 / _POLL_HZ) is not None

        # Each message begins with its length, and the last one may not be complete yet.
        buffer = buffer + events.read()
        offset = 0
        while len(buffer) - offset > LENGTH_PREFIX.size:
            end = offset + LENGTH_PREFIX.size + LENGTH_PREFIX.unpack_from(buffer, offset)[0]
            if end > len(buffer):
                break
            yield pickle.loads(buffer[offset + LENGTH_PREFIX.size : end])  # noqa: S301  It is no sandbox.
            offset = end
        buffer = buffer[offset:]

        has_sent_message = offset > 0
        if has_sent_message:
            watchdog = _Watchdog(kernel.pid)
        elif watchdog.check_hung():
            yield "hanging", None
            return


@dataclass(slots=True)
class _Watchdog:
    """Watches a machine that sends nothing: its clock stands still while a program computes."""

    kernel_pid: int
    polls: int = 0
    idle_s: int = 0
    last_total_cpu_s: float = 0.0
    signalled_at_cpu_s: dict[tree.TreeProcess, float] = field(default_factory=dict)

    def check_hung(self) -> bool:
        """Count one more poll without a message, and return whether the machine hangs."""
        self.polls += 1  # Unlike a clock, this does not count on after Ctrl-Z.
        if self.polls % _POLL_HZ:  # Look only once a second.
            return False

        used_s = {member: tree.cpu_seconds(member) for member in tree.list_tree(self.kernel_pid)}
        self._poke_busy_programs(used_s)

        self.idle_s = self.idle_s + 1 if sum(used_s.values()) == self.last_total_cpu_s else 0
        self.last_total_cpu_s = sum(used_s.values())
        silent_s = self.polls / _POLL_HZ
        return self.idle_s > IDLE_MAX_S or silent_s > BUSY_MAX_S

    def _poke_busy_programs(self, used_s: Mapping[tree.TreeProcess, float]) -> None:
        """Poke each program that has computed for long; the kernel then sees whether it spins."""
        programs = list(used_s.items())[1:]  # The first process is the kernel itself.
        for member, cpu_s in programs:
            if cpu_s - self.signalled_at_cpu_s.setdefault(member, cpu_s) >= SPIN_CHECK_AFTER_S:
                self.signalled_at_cpu_s[member] = cpu_s
                tree.send_signal([member], signal.SIGALRM)


def _digests(opened: Path) -> dict[str, str]:
    """Return the digests of the files in the kernel's list; bytecode stands for its source."""
    digests = {}
    for name in sorted(set(opened.read_text(errors="replace").splitlines())):
        with suppress(OSError, ValueError):
            source = importlib.util.source_from_cache(name) if "__pycache__" in name else name
            path = Path("/", source.lstrip("/"))
            # The host's side of ``SHARED_DIR`` is opened as /proc/self/cwd.
            if path.is_file() and not path.is_relative_to("/proc"):
                digests[str(path)] = digest_of(path)
    return digests


def _clean_up(directory: Path) -> None:
    for name in (JOB_FILE, BRANCHES_FILE, EVENTS_FILE, INTERRUPT_FILE, _OPENED_FILES_LOG):
        (directory / name).unlink(missing_ok=True)
    mounts.remove_tree(directory / ".machine")
    with suppress(OSError):
        if not (directory / OUTPUT_FILE).stat().st_size:
            (directory / OUTPUT_FILE).unlink()


def _raise_if_failed(last_by_kind: dict[str, Any], job: MachineJob, directory: Path) -> None:
    """Raise the job's error, if it had one; the messages are those of ``send_to_host``."""
    log = directory / LOG_FILE
    at = f"at {last_by_kind.get('time', 0) / 1e9:.1f} s of virtual time"
    if "spinning" in last_by_kind:
        command, folder = last_by_kind["spinning"]
        owner = f" of {folder.name}" if folder.is_relative_to(GUEST_DIR) else ""
        has_exec_command = job.lingers
        alternative = "" if has_exec_command else ", or make a live run"
        raise EnvironmentFailure(
            f"{at}, a program{owner} spins without any system call, so time cannot pass:"
            f" {command:.200}; let its loop sleep or yield{alternative}"
        )
    if "lost" in last_by_kind:
        raise EnvironmentFailure(
            f"cannot copy the run's files to {directory}: {last_by_kind['lost']}"
        )
    if "copied" not in last_by_kind:
        raise EnvironmentFailure(_describe_early_end(last_by_kind, job, log, at))

    # The machine itself has worked, so its log is of no use; the function may still have failed.
    log.unlink()
    if (error := last_by_kind.get("error")) is not None:
        error.args = tuple(_with_host_paths(argument, directory) for argument in error.args)
        raise error
    if "answer" not in last_by_kind and job.until_ns == FOREVER:
        raise EnvironmentFailure(
            f"Hearsay ended in the machine {at}; see {directory / OUTPUT_FILE}"
        )


def _describe_early_end(
    last_by_kind: Mapping[str, Any], job: MachineJob, log: Path, at: str
) -> str:
    """Say why the machine has ended before it copied the run's files out."""
    if "Out of memory" in log.read_text(errors="replace"):
        return (
            f"the machine ran out of memory {at}; its {job.settings.memory_mb:,} MiB also hold"
            " the nodes' files; raise --machine memory-mb"
        )
    if not last_by_kind:
        return (
            f"the machine did not start; see {log}. In Docker, it may need --security-opt"
            " seccomp=unconfined and --tmpfs /dev/shm:exec"
        )
    how = "hangs" if "hanging" in last_by_kind else "has crashed"
    return f"the machine {how} {at}; see {log}"


def _with_host_paths(argument: object, directory: Path) -> object:
    if isinstance(argument, str):
        return argument.replace(str(GUEST_DIR), str(directory))
    return argument


def work() -> None:
    """Be the worker: call the job's function, and send its result to the host."""
    job = msgspec.json.decode((SHARED_DIR / JOB_FILE).read_bytes(), type=MachineJob)
    try:
        send_to_host("answer", resolve_name(job.function)(job.argument))
    except BaseException as error:  # noqa: BLE001  The caller raises it again.
        send_to_host("error", picklable_error(error))
    flush_output()
    os._exit(0)  # A user's threads must not keep the machine running.


class Mailbox:
    """Shared memory in which the worker finds the message of a ``Branch`` without a system call."""

    def __init__(self) -> None:
        with MAILBOX.open("r+b") as file:
            self._memory = mmap.mmap(file.fileno(), 0)

    def take(self) -> bytes:
        """Return the latest message, once; else nothing."""
        if message := self._memory[: self._memory.find(b"\0")]:
            self._memory[0] = 0
        return message


def await_start() -> None:
    """Wait for ``START_NS``.  What the function did before has no effect on its timing then."""
    gc.collect()
    relax_gc()
    time.sleep(max(0, START_NS - monotonic_ns()) / 1e9)  # noqa: TID251  Virtual time.
