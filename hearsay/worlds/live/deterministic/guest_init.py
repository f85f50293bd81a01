"""The machine's first process: set the machine up, start the worker, watch it, and power off.

The kernel runs this file by its path, before the user's environment is there, so it may import only
the standard library.  It does the same at the same virtual times in every run, and the kernel
charges it nothing, so watching a run does not change it.
"""

from __future__ import annotations

import ctypes
import fcntl
import json
import os
import pickle
import pwd
import signal
import socket
import struct
import time
from contextlib import suppress
from pathlib import Path
from typing import IO, Any, Final, NoReturn

SHARED_DIR: Final = Path("/run/door")
"""The one folder of the host that can be written.  The files named below are in it."""
JOB_FILE, EVENTS_FILE, INTERRUPT_FILE = ".job", ".events", ".interrupt"
BRANCHES_FILE: Final = ".branches"
OUTPUT_FILE: Final = "output.log"
GUEST_DIR: Final = Path("/run/hearsay")
"""The worker's folder, in memory.  It is copied to ``SHARED_DIR`` at the end."""
MAILBOX: Final = Path("/run/mailbox")

START_NS: Final = 60 * 10**9
"""The work begins at this reading of the monotonic clock, however long its imports took."""
LENGTH_PREFIX: Final = struct.Struct("=I")

_TICK_NS: Final = 100_000_000  # How often time is reported and Ctrl-C let in; a guess.
_MODULE_PARAMS: Final = Path("/sys/module/seeded/parameters")
_WAKE_SIGNALS: Final = (signal.SIGCHLD, signal.SIGUSR1)
_SIOCSIFFLAGS, _IFF_UP, _RB_POWER_OFF = 0x8914, 1, 0x4321FEDC
_MAILBOX_BYTES: Final = 4096
_RNDRESEEDCRNG: Final = 0x5207
_ENTROPY_SKIPS_MAX: Final = 4096
_CHUNK_BYTES: Final = 1 << 22
_LIBC: Final = ctypes.CDLL(None, use_errno=True)


def send_to_host(kind: str, content: object = None) -> None:
    """Send a message to ``machine.py``, from any process of the machine."""
    message = pickle.dumps((kind, content))
    fd = os.open(SHARED_DIR / EVENTS_FILE, os.O_WRONLY | os.O_APPEND)
    os.write(fd, LENGTH_PREFIX.pack(len(message)) + message)
    os.close(fd)


def _mount(fstype: str, target: Path | str, options: str = "") -> None:
    Path(target).mkdir(exist_ok=True)
    if _LIBC.mount(b"none", os.fsencode(target), fstype.encode(), 0, options.encode()):
        raise OSError(ctypes.get_errno(), f"cannot mount {target}")


def _set_up() -> None:
    for fstype, target in (("proc", "/proc"), ("sysfs", "/sys"), ("devtmpfs", "/dev")):
        _mount(fstype, target)
    _mount("devpts", "/dev/pts")
    Path("/dev/fd").symlink_to("/proc/self/fd")
    for number, name in enumerate(("stdin", "stdout", "stderr")):
        Path("/dev", name).symlink_to(f"/proc/self/fd/{number}")
    # A lack of memory must end the machine. A node that it killed, or whose disk it filled, would
    # be blamed.
    Path("/proc/sys/vm/panic_on_oom").write_text("2")
    Path("/proc/sys/vm/overcommit_memory").write_text("1")
    for target in ("/run", "/dev/shm"):  # noqa: S108  The machine's own.
        _mount("tmpfs", target, "size=1T")
    for target in filter(os.path.isdir, ("/tmp", "/var/tmp")):  # noqa: S108  The user's code may be there.
        upper, work = (Path(f"/run/{part}{target}") for part in ("upper", "work"))
        for folder in (upper, work):
            folder.mkdir(parents=True)
        upper.chmod(0o1777)
        _mount("overlay", target, f"lowerdir={target},upperdir={upper},workdir={work}")
    # This is the kernel's working directory on the host.  Its real name varies, so must not get in.
    _mount("hostfs", SHARED_DIR, "/proc/self/cwd/.")
    socket.sethostname("localhost")
    with socket.socket() as sock:
        fcntl.ioctl(sock, _SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", _IFF_UP))


def _prioritize_ksoftirqd() -> None:
    """Keep the kernel's thread for deferred work out of the queue in which programs wait.

    Freeing memory wakes it, so even an unrelated file in a folder changes how often it runs.  That
    takes no time, but each turn in the queue could change the order of the others.
    """
    for name in Path("/proc").glob("[0-9]*/comm"):
        if name.read_text().startswith("ksoftirqd/"):
            os.sched_setscheduler(int(name.parent.name), os.SCHED_FIFO, os.sched_param(1))


def _start_worker(job: dict[str, Any]) -> int:
    """Start the job's command as the user who runs Hearsay."""
    user, group = job["user"], job["group"]
    GUEST_DIR.mkdir()
    os.chown(GUEST_DIR, user, group)
    MAILBOX.write_bytes(bytes(_MAILBOX_BYTES))
    os.chown(MAILBOX, user, group)
    with suppress(KeyError):  # Java would look through the files of the host's own JVMs.
        _mount("tmpfs", f"/tmp/hsperfdata_{pwd.getpwuid(user).pw_name}", f"mode=755,uid={user}")  # noqa: S108
    pid = os.fork()
    if pid == 0:
        _exec_worker(job)
    return pid


def _exec_worker(job: dict[str, Any]) -> NoReturn:
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    os.dup2(os.open(SHARED_DIR / OUTPUT_FILE, os.O_WRONLY | os.O_APPEND), 1)
    os.dup2(1, 2)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, _WAKE_SIGNALS)
    os.umask(0o022)
    os.setgroups(job["groups"])
    os.setgid(job["group"])
    os.setuid(job["user"])
    os.chdir(job["folder"])
    os.execve(job["command"][0], job["command"], job["environment"])  # noqa: S606  Our own.


def _wait(worker: int, until_ns: int) -> bool:
    """Wait for that time, and reap orphans.  Return false if the worker ends or a program spins."""
    while (left_ns := until_ns - time.monotonic_ns()) > 0:  # noqa: TID251  Virtual time.
        siginfo = signal.sigtimedwait(_WAKE_SIGNALS, left_ns / 1e9)
        # Our kernel sends this signal when a program spins, and names it in "spinner".
        if siginfo and siginfo.si_signo == signal.SIGUSR1:
            process = Path("/proc", (_MODULE_PARAMS / "spinner").read_text().strip())
            command = (process / "cmdline").read_text(errors="replace").replace("\0", " ").strip()
            send_to_host("spinning", (command, (process / "cwd").readlink()))
            return False
        while siginfo and (pid := os.waitpid(-1, os.WNOHANG)[0]):
            if pid == worker:
                return False
    return True


def _supervise(worker: int, job: dict[str, Any]) -> bool:
    """Watch the worker until it ends, or until the job's time to stop; return true if the latter.

    An interruption comes at any time, but takes effect at a tick, so that a replay can repeat it.
    """
    branches = json.loads((SHARED_DIR / BRANCHES_FILE).read_bytes())
    if not _wait(worker, START_NS):
        return False
    # From now on, system calls cost what the job's settings say.
    for name, value in job["knobs"].items():
        (_MODULE_PARAMS / name).write_text(str(value))
    now_ns = _TICK_NS  # The next tick.  Like the job's times, it counts from ``START_NS``.
    is_interrupted = False
    while _advance(worker, min(now_ns, job["until_ns"]), branches):
        if now_ns >= job["until_ns"]:
            return True
        send_to_host("time", now_ns)
        if not is_interrupted and (
            (SHARED_DIR / INTERRUPT_FILE).exists() or now_ns >= job["interrupt_ns"]
        ):
            is_interrupted = True
            send_to_host("interrupted", now_ns)
            os.kill(worker, signal.SIGINT)
        now_ns += _TICK_NS
    return False


def _advance(worker: int, until_ns: int, branches: list[list[Any]]) -> bool:
    """Do what ``_wait`` does for a time of the job, and take the ``branches`` on the way."""
    # A branch is [at_ns, seed, message].
    while branches and branches[0][0] < until_ns:
        at_ns, seed, message = branches.pop(0)
        if not _wait(worker, START_NS + at_ns):
            return False
        _reseed(seed)
        with MAILBOX.open("r+b") as mailbox:
            mailbox.write(f"{message}\0".encode())
    return _wait(worker, START_NS + until_ns)


def _reseed(seed: int) -> None:
    """Change the cost of all further calls, and the random bytes that programs get."""
    (_MODULE_PARAMS / "timing").write_text(str(seed))
    # The stream of entropy cannot be set, but each new key of Linux's generator moves it on.
    with Path("/dev/urandom").open("rb") as device:
        for _ in range(1 + seed % _ENTROPY_SKIPS_MAX):
            fcntl.ioctl(device, _RNDRESEEDCRNG)


def _copy_out() -> None:
    for parent, folders, names in os.walk(GUEST_DIR):
        target = SHARED_DIR / Path(parent).relative_to(GUEST_DIR)
        target.mkdir(exist_ok=True)
        for path in (Path(parent, name) for name in (*folders, *names)):
            if path.is_symlink():
                (target / path.name).symlink_to(path.readlink())
            elif path.is_file():
                _copy_sparsely(path, target / path.name)


def _copy_sparsely(source: Path, target: Path) -> None:
    """Copy a file without its holes: databases reserve hundreds of megabytes for their logs."""
    with source.open("rb", buffering=0) as src, target.open("wb", buffering=0) as dst:
        dst.truncate(src.seek(0, os.SEEK_END))
        end = 0
        while (start := _next_data(src, end)) is not None:
            end = min(src.seek(start, os.SEEK_HOLE), start + _CHUNK_BYTES)
            os.pwrite(dst.fileno(), os.pread(src.fileno(), end - start, start), start)


def _next_data(file: IO[bytes], offset: int) -> int | None:
    try:
        return file.seek(offset, os.SEEK_DATA)
    except OSError:
        return None


def main() -> None:
    _set_up()
    _prioritize_ksoftirqd()
    job = json.loads((SHARED_DIR / JOB_FILE).read_bytes())
    signal.pthread_sigmask(signal.SIG_BLOCK, _WAKE_SIGNALS)
    # With this priority nothing else runs while we do, so the files are those of one instant.
    os.sched_setscheduler(0, os.SCHED_FIFO | os.SCHED_RESET_ON_FORK, os.sched_param(99))
    is_stopped = _supervise(worker := _start_worker(job), job)
    try:
        _copy_out()
    except OSError as error:
        send_to_host("lost", str(error))
    else:
        send_to_host("copied")
        if is_stopped and job["lingers"]:
            # Wait for the command of --exec; its own time limit ends it long before this hour.
            _wait(worker, START_NS + job["until_ns"] + 3600 * 10**9)
    _LIBC.reboot(_RB_POWER_OFF)


if __name__ == "__main__":
    main()
