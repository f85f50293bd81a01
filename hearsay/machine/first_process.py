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

DOOR: Final = Path("/run/door")
"""The one folder of the host that can be written.  It has the next three files."""
JOB, NEWS, INTERRUPT = ".job", ".news", ".interrupt"
OUTPUT: Final = "output.log"
INSIDE: Final = Path("/run/hearsay")
"""The worker's folder, in memory.  It is copied to the door at the end."""

START_NS: Final = 60 * 10**9
"""The work begins at this reading of the monotonic clock, however long its imports took."""
LENGTH: Final = struct.Struct("=I")

_TICK_NS: Final = 100_000_000
_KNOBS: Final = Path("/sys/module/seeded/parameters")
_WAKERS: Final = (signal.SIGCHLD, signal.SIGUSR1)
_SET_FLAGS, _UP, _POWER_OFF = 0x8914, 1, 0x4321FEDC
_CHUNK: Final = 1 << 22
_LIBC: Final = ctypes.CDLL(None, use_errno=True)


def tell(kind: str, content: object = None) -> None:
    """Send a message to ``machine.py``, from any process of the machine."""
    message = pickle.dumps((kind, content))
    news = os.open(DOOR / NEWS, os.O_WRONLY | os.O_APPEND)
    os.write(news, LENGTH.pack(len(message)) + message)
    os.close(news)


def _mount(kind: str, place: Path | str, options: str = "") -> None:
    Path(place).mkdir(exist_ok=True)
    if _LIBC.mount(b"none", os.fsencode(place), kind.encode(), 0, options.encode()):
        raise OSError(ctypes.get_errno(), f"cannot mount {place}")


def _set_up() -> None:
    for kind, place in (("proc", "/proc"), ("sysfs", "/sys"), ("devtmpfs", "/dev")):
        _mount(kind, place)
    _mount("devpts", "/dev/pts")
    Path("/dev/fd").symlink_to("/proc/self/fd")
    for number, name in enumerate(("stdin", "stdout", "stderr")):
        Path("/dev", name).symlink_to(f"/proc/self/fd/{number}")
    # A lack of memory must end the machine. A node that it killed, or whose disk it filled, would
    # be blamed.
    Path("/proc/sys/vm/panic_on_oom").write_text("2")
    Path("/proc/sys/vm/overcommit_memory").write_text("1")
    for place in ("/run", "/dev/shm"):  # noqa: S108  The machine's own.
        _mount("tmpfs", place, "size=1T")
    for place in filter(os.path.isdir, ("/tmp", "/var/tmp")):  # noqa: S108  The user's code may be there.
        upper, work = (Path(f"/run/{part}{place}") for part in ("upper", "work"))
        for folder in (upper, work):
            folder.mkdir(parents=True)
        upper.chmod(0o1777)
        _mount("overlay", place, f"lowerdir={place},upperdir={upper},workdir={work}")
    _mount("hostfs", DOOR, "/proc/self/cwd/.")  # The name of the host's folder must not get in.
    socket.sethostname("localhost")
    with socket.socket() as any_socket:
        fcntl.ioctl(any_socket, _SET_FLAGS, struct.pack("16sH22x", b"lo", _UP))


def _start_worker(job: dict[str, Any]) -> int:
    """Start the job's command as the user who runs Hearsay."""
    user, group = job["user"], job["group"]
    INSIDE.mkdir()
    os.chown(INSIDE, user, group)
    with suppress(KeyError):  # Java would look through the files of the host's own JVMs.
        _mount("tmpfs", f"/tmp/hsperfdata_{pwd.getpwuid(user).pw_name}", f"mode=755,uid={user}")  # noqa: S108
    return os.fork() or _become_worker(job)


def _become_worker(job: dict[str, Any]) -> NoReturn:
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    os.dup2(os.open(DOOR / OUTPUT, os.O_WRONLY | os.O_APPEND), 1)
    os.dup2(1, 2)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, _WAKERS)
    os.umask(0o022)
    os.setgroups(job["groups"])
    os.setgid(job["group"])
    os.setuid(job["user"])
    os.chdir(job["folder"])
    os.execve(job["command"][0], job["command"], job["environment"])  # noqa: S606  Our own.


def _wait(worker: int, until_ns: int) -> bool:
    """Wait for that time, and bury orphans.  Return false if the worker ends or a program spins."""
    while (left_ns := until_ns - time.monotonic_ns()) > 0:  # noqa: TID251  Virtual time.
        woken = signal.sigtimedwait(_WAKERS, left_ns / 1e9)
        if woken and woken.si_signo == signal.SIGUSR1:
            process = Path("/proc", (_KNOBS / "spinner").read_text().strip())
            command = (process / "cmdline").read_text(errors="replace").replace("\0", " ").strip()
            tell("spinning", (command, (process / "cwd").readlink()))
            return False
        while woken and (ended := os.waitpid(-1, os.WNOHANG)[0]):
            if ended == worker:
                return False
    return True


def _watch(worker: int, job: dict[str, Any]) -> bool:
    """Watch the worker until it ends, or until the job's time to stop; return true if the latter.

    An interruption comes at any time, but takes effect at a tick, so that a replay can repeat it.
    """
    if not _wait(worker, START_NS):
        return False
    for name, value in job["knobs"].items():
        (_KNOBS / name).write_text(str(value))
    now, is_interrupted = 0, False
    while _wait(worker, START_NS + min(now := now + _TICK_NS, job["until_ns"])):
        if now >= job["until_ns"]:
            return True
        tell("time", now)
        if not is_interrupted and ((DOOR / INTERRUPT).exists() or now >= job["interrupt_ns"]):
            is_interrupted = True
            tell("interrupted", now)
            os.kill(worker, signal.SIGINT)
    return False


def _copy_out() -> None:
    for parent, folders, names in os.walk(INSIDE):
        there = DOOR / Path(parent).relative_to(INSIDE)
        there.mkdir(exist_ok=True)
        for path in (Path(parent, name) for name in (*folders, *names)):
            if path.is_symlink():
                (there / path.name).symlink_to(path.readlink())
            elif path.is_file():
                _copy_sparsely(path, there / path.name)


def _copy_sparsely(source: Path, target: Path) -> None:
    """Copy a file without its holes: databases reserve hundreds of megabytes for their logs."""
    with source.open("rb", buffering=0) as reading, target.open("wb", buffering=0) as writing:
        writing.truncate(reading.seek(0, os.SEEK_END))
        end = 0
        while (start := _next_data(reading, end)) is not None:
            end = min(reading.seek(start, os.SEEK_HOLE), start + _CHUNK)
            os.pwrite(writing.fileno(), os.pread(reading.fileno(), end - start, start), start)


def _next_data(file: IO[bytes], offset: int) -> int | None:
    try:
        return file.seek(offset, os.SEEK_DATA)
    except OSError:
        return None


def main() -> None:
    _set_up()
    job = json.loads((DOOR / JOB).read_bytes())
    signal.pthread_sigmask(signal.SIG_BLOCK, _WAKERS)
    # With this priority nothing else runs while we do, so the files are those of one instant.
    os.sched_setscheduler(0, os.SCHED_FIFO | os.SCHED_RESET_ON_FORK, os.sched_param(99))
    is_stopped = _watch(worker := _start_worker(job), job)
    try:
        _copy_out()
    except OSError as error:
        tell("lost", str(error))
    else:
        tell("copied")
        if is_stopped and job["lingers"]:
            _wait(worker, START_NS + job["until_ns"] + 3600 * 10**9)
    _LIBC.reboot(_POWER_OFF)


if __name__ == "__main__":
    main()
