"""A supervisor shows its handlers the calls that they trap, and does what they decide."""

from __future__ import annotations

import errno
import math
import os
import subprocess
import threading
from collections.abc import Callable
from pathlib import Path
from queue import Queue

import pytest

from hearsay.base.errors import TrialCrashed
from hearsay.nemesis.supervisor import trial
from hearsay.nemesis.supervisor.bpf import Trap, traps_of
from hearsay.nemesis.supervisor.handler import Decision, Hold, SyscallResult
from hearsay.nemesis.supervisor.system_call import RENAMES, SYNCS, SystemCall
from hearsay.system_under_test.programs.processes import tree
from tests.processes import TIMEOUT_S, eventually
from tests.skips import (
    Expected,
    needs_x86_64,
    require_c_compiler,
    require_mounts,
    require_supervisor,
)
from tests.supervised import supervised

pytestmark = pytest.mark.live

OPEN = "file = os.open('data', os.O_RDWR | os.O_CREAT); os.ftruncate(file, 4096)"
OLD_KERNEL = "seccomp._WAIT_KILLABLE_RECV = 1 << 20"
"""Makes this kernel reject the flag, as those before 5.19 do."""


class Scripted:
    """A handler that notes the files of each call, and then asks ``decide``."""

    def __init__(self, *traps: Trap, decide: Callable[[], Decision] = lambda: None) -> None:
        self.traps = traps
        self.decide = decide
        self.seen: Queue[tuple[str, ...]] = Queue()

    def handle(self, call: SystemCall) -> Decision:
        self.seen.put(call.paths)
        return self.decide()


def test_a_call_names_its_files(tmp_path: Path) -> None:
    (tmp_path / "real").mkdir()
    (tmp_path / "link").symlink_to("real")
    handler = Scripted(*traps_of((*SYNCS, *RENAMES)), Trap("openat").if_argument_has(2, os.O_DSYNC))
    expected = {
        "os.fsync(file)": ["data"],
        "mmap.mmap(file, 4096).flush()": ["data"],
        "os.rename('data', 'link/../link/new')": ["data", "real/new"],
        "os.rename('new', 'old', src_dir_fd=os.open('real', 0))": ["real/new", "old"],
        "os.open('link/direct', os.O_CREAT | os.O_DSYNC)": ["real/direct"],
        "os.open(f'/dev/fd/{file}', os.O_DSYNC)": ["old"],
        "os.open('/proc/thread-self/cwd/link/../old', os.O_DSYNC)": ["old"],
        "os.symlink('/proc/self/cwd', 'here'); os.open('here/old', os.O_DSYNC)": ["old"],
        "os.unlink('old'); os.fdatasync(file)": ["old"],
        "os.fsync(os.pipe()[1])": [],
        "os.fsync(999)": [],
        "ctypes.CDLL(None).rename(None, None)": [],
    }
    with supervised(tmp_path, handler) as program:
        program.do(OPEN)
        for line, names in expected.items():
            program.do(line)
            assert handler.seen.get_nowait() == tuple(f"{tmp_path}/{name}" for name in names), line
        assert handler.seen.empty()
        assert not program.failures


@pytest.mark.parametrize(
    "view",
    [
        "os.chroot('.'); os.symlink('/real', 'data')",
        "os.mkdir('data'); linux.mount('real', 'data', flags=linux.MS_BIND)",
    ],
    ids=["another root", "another mount"],
)
def test_a_name_is_resolved_as_the_caller_sees_it(tmp_path: Path, view: str) -> None:
    require_mounts()
    (tmp_path / "real").mkdir()
    (tmp_path / "real" / "log").touch()
    handler = Scripted(Trap("openat").if_argument_has(2, os.O_DSYNC), Trap("fsync"))
    with supervised(tmp_path, handler) as program:
        program.do("from hearsay.system_under_test.programs.processes import linux")
        private = "linux.mount('none', '/', flags=linux.MS_REC_PRIVATE)"
        assert program.do(f"linux.unshare(linux.CLONE_NEWNS); {private}") == "ok"
        assert program.do(f"{view}; os.fsync(os.open('data/log', os.O_DSYNC))") == "ok"
        assert [handler.seen.get_nowait() for _ in range(2)] == [(f"{tmp_path}/real/log",)] * 2


@pytest.mark.parametrize("restarts", [False, True])
def test_a_signal_in_the_queue_is_a_side_effect_unless_the_call_is_restarted(
    tmp_path: Path, *, restarts: bool
) -> None:
    released = threading.Event()

    def block() -> None:
        released.wait(TIMEOUT_S)

    (delivered := tmp_path / "ticks").touch()
    busy = Scripted(Trap("fsync"), Trap("fdatasync"), decide=block)
    with supervised(tmp_path, busy) as program:
        program.do(f"{OPEN}; import signal; signal.signal(signal.SIGALRM, lambda *_: None)")
        program.do(f"signal.siginterrupt(signal.SIGALRM, {not restarts})")
        program.do("signal.signal(signal.SIGTERM, print)")
        program.do("signal.set_wakeup_fd(os.open('ticks', os.O_RDWR | os.O_NONBLOCK))")
        program.do("other = threading.Thread(target=os.fsync, args=[file]); other.start()")
        busy.seen.get(timeout=TIMEOUT_S)
        assert not program.supervisor.side_effect
        ticks = "signal.setitimer(0, 0.001, 0.001)"
        program.do("libc = ctypes.CDLL(None, use_errno=True)")
        program.begin(f"{ticks}; failed = libc.fdatasync(file); signal.setitimer(0, 0)")
        if restarts:
            eventually(lambda: delivered.stat().st_size > 20)
            released.set()
        assert program.outcome() == "ok"
        released.set()
        outcome = program.do("if failed: raise OSError(ctypes.get_errno(), '')")
        assert outcome == ("ok" if restarts else "EINTR")
        program.do("seccomp.send_final_call()")
        assert ("may have failed with EINTR" in program.supervisor.side_effect) != restarts


@pytest.mark.parametrize("kernel", ["", OLD_KERNEL])
def test_a_held_call_goes_on_to_the_next_handler(tmp_path: Path, kernel: str) -> None:
    released = threading.Event()

    def hold() -> Decision:
        return None if released.is_set() else Hold(0.001, hold)

    holds = Scripted(Trap("fsync"), decide=hold)
    fails = Scripted(Trap("fsync"), Trap("fdatasync"), decide=lambda: SyscallResult(errno.EIO))
    last = Scripted(Trap("fsync"))
    with supervised(tmp_path, holds, fails, last, before=kernel) as program:
        assert program.do(f"{OPEN}; os.fdatasync(file)") == "EIO"
        assert holds.seen.empty()
        program.begin("os.fsync(file)")
        holds.seen.get(timeout=30)
        assert fails.seen.qsize() == 1
        released.set()
        assert program.outcome() == "EIO"
        assert last.seen.empty()


def test_a_process_can_be_stopped_while_its_main_thread_is_held(tmp_path: Path) -> None:
    holds = Scripted(Trap("fsync"), decide=lambda: Hold(math.inf))
    with supervised(tmp_path, holds) as program:
        program.do(f"{OPEN}; other = threading.Thread(target=threading.Event().wait)")
        program.begin("other.start(); os.fsync(file)")
        holds.seen.get(timeout=30)
        (stopped,) = tree.stop(program.process.pid)
        threads = {int(path.name) for path in Path(f"/proc/{stopped.pid}/task").iterdir()}
        assert [tree.is_stopped(other) for other in threads - {stopped.pid}] == [True]


def test_a_handler_that_fails_is_reported_once_and_harms_no_call(tmp_path: Path) -> None:
    def decide() -> Decision:
        raise ZeroDivisionError

    with supervised(tmp_path, Scripted(Trap("fsync"), decide=decide)) as program:
        assert program.do(f"{OPEN}; os.fsync(file); os.fsync(file)") == "ok"
        assert [type(error) for error in program.failures] == [ZeroDivisionError]


def test_no_thread_or_descriptor_is_left(tmp_path: Path) -> None:
    def held() -> tuple[set[threading.Thread], set[Path]]:
        return set(threading.enumerate()), {path.resolve() for path in fds.iterdir()}

    fds = Path("/proc/self/fd")
    threads, files = held()
    with supervised(tmp_path, Scripted(Trap("fsync"))) as program:
        program.do(f"{OPEN}; os.fsync(file)")
    assert held()[0] <= threads
    assert held()[1] <= files


def compiled(directory: Path, source: str, *flags: str) -> Path:
    program = directory / "program"
    command = ("cc", "-x", "c", "-", "-static", *flags, "-o", str(program))
    require_c_compiler()
    subprocess.run(command, input=source.encode(), check=True)
    return program


def test_a_static_child_is_supervised(tmp_path: Path) -> None:
    source = "#include <errno.h>\n#include <unistd.h>\nint main() { return fsync(1) ? errno : 0; }"
    static = compiled(tmp_path, source)
    with supervised(
        tmp_path, Scripted(Trap("fsync"), decide=lambda: SyscallResult(errno.EIO))
    ) as program:
        assert program.do(f"raise OSError(subprocess.call('{static}'), '')") == "EIO"


@pytest.mark.deep
@needs_x86_64
def test_a_32_bit_call_does_not_escape_in_silence(tmp_path: Path) -> None:
    source = 'void _start() { __asm__("mov $1, %eax; mov $0, %ebx; int $0x80"); }'
    foreign = compiled(tmp_path, source, "-nostdlib")
    if subprocess.call(foreign):
        pytest.skip(Expected.NEEDS_I386)
    with supervised(tmp_path, Scripted(Trap("fsync"))) as program:
        assert program.do(f"subprocess.check_call('{foreign}')") == "ok"
        assert "32-bit program" in str(*program.failures)


def test_a_machine_that_has_a_supervisor_already_is_refused_with_the_remedy(tmp_path: Path) -> None:
    with supervised(tmp_path, Scripted(Trap("fsync"))) as program:
        request = "from hearsay.nemesis.supervisor import trial; why = trial.unsupported_reason()"
        assert program.do(f"import site; site.main(); {request}") == "ok"
        assert program.do("assert 'WSL2' in why, why") == "ok"
    assert trial.unsupported_reason() is None


@pytest.mark.parametrize(
    "bug",
    ["None + 1", "sys.argv[3] = 'ff' * 8", "os.kill(os.getpid(), 11)", "sys.exit(1)"],
)
def test_a_crash_of_the_trial_is_not_blamed_on_the_machine(
    bug: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    require_supervisor()
    program = trial._TRIAL_PROGRAM.replace("install_filter(", f"{bug}; install_filter(")
    monkeypatch.setattr(trial, "_TRIAL_PROGRAM", program)
    with pytest.raises(TrialCrashed, match="trial failed"):
        trial.unsupported_reason.__wrapped__()


def test_a_crash_of_the_trials_supervisor_is_not_blamed_on_the_machine(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    require_supervisor()
    monkeypatch.setattr(SystemCall, "_find_paths", None)
    with pytest.raises(TrialCrashed, match="TypeError"):
        trial.unsupported_reason.__wrapped__()
