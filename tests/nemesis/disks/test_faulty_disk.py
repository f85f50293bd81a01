"""A condition of a disk disturbs the calls that it should, on the node's files, and no others."""

from __future__ import annotations

import errno
import os
from collections.abc import Mapping
from pathlib import Path
from unittest.mock import Mock

import pytest

from hearsay.base.units import Nanos
from hearsay.nemesis.conditions import DiskCondition, FailingSync, Full, ReadOnly, SlowToSync
from hearsay.nemesis.disks.faulty_disk import FaultyDisk
from hearsay.nemesis.evidence import Evidence
from hearsay.nemesis.supervisor.handler import Hold
from hearsay.nemesis.supervisor.system_call import SystemCall
from tests.nemesis.disks.power.machine import PWRITEV2
from tests.skips import require_pidfd_getfd
from tests.supervised import supervised

pytestmark = pytest.mark.live

SLOW = SlowToSync(Nanos(1_000_000))
PREPARE = (
    "new = lambda name: os.open(name, os.O_RDWR | os.O_CREAT);"
    " file, sparse, log, other = map(new, ('data', 'sparse', 'server.log', '../n0-other'));"
    " os.pwrite(file, b'sixsix', 0); os.pwrite(other, b'more than six', 0);"
    " os.ftruncate(sparse, 1 << 20); os.mkfifo('fifo'); fifo = new('fifo');"
    " appended = os.open('data', os.O_WRONLY | os.O_APPEND)"
)
NEEDS_ROOM = (
    "os.write(appended, b'x')",
    "os.write(file, bytes(7))",
    "os.writev(file, [b'more', b'more'])",
    "os.pwrite(file, b'more', 3)",
    "os.pwritev(file, [b'mo', b're'], 3)",
    "os.pwrite(sparse, b'x', 500_000)",
    "os.sendfile(file, other, 0, 7)",
    "os.ftruncate(file, 7)",
    "os.truncate('data', 7)",
    "os.posix_fallocate(file, 3, 4)",
)
NEEDS_NONE = (
    "os.write(file, b'other')",
    "os.pwritev(file, [b'ne', b'w'], 3)",
    "os.ftruncate(file, 5)",
    "new('created')",
    "os.mkdir('directory')",
    "os.rename('data', 'renamed')",
    "os.unlink('sparse')",
)
SYNCS = ("os.fsync(file)", "os.fdatasync(file)", "os.fsync(os.open('.', 0))")
SPARED = (
    "os.write(log, b'x'); os.fsync(log)",
    "os.write(other, bytes(99)); os.fsync(other)",
    "os.write(fifo, b'x')",
    "os.write(os.pipe()[1], b'x')",
    "os.read(os.open('server.log', 0), 1); os.listdir()",
)


@pytest.mark.parametrize(
    ("condition", "failing", "message"),
    [
        (None, {}, ""),
        (Full(), dict.fromkeys(NEEDS_ROOM, "ENOSPC"), "failed: 10, first write of data (ENOSPC)"),
        (ReadOnly(), dict.fromkeys(NEEDS_ROOM + NEEDS_NONE, "EROFS"), "that failed: 17"),
        (FailingSync(), {SYNCS[0]: "EIO"}, "failed: 1, first fsync of data (EIO)"),
        (SLOW, {}, "syncs that were held: 3, first fsync of data"),
    ],
)
def test_a_condition_disturbs_its_calls_and_no_others(
    tmp_path: Path, condition: DiskCondition | None, failing: Mapping[str, str], message: str
) -> None:
    (directory := tmp_path / "n0").mkdir()
    disk = FaultyDisk(directory, [Full(), ReadOnly(), FailingSync(), SLOW])
    with supervised(directory, disk) as program:
        assert program.do(PREPARE) == "ok"
        if condition is not None:
            disk.impose(condition)
        outcomes = {line: program.do(line) for line in SPARED + SYNCS + NEEDS_ROOM + NEEDS_NONE}
        assert {line: error for line, error in outcomes.items() if error != "ok"} == failing
        assert (disk.last_error_ns is not None) == bool(failing)
        did = disk.lift(condition or Full())
        assert message in did.description
        assert did.effect is (None if condition is None else True)
        assert program.do("os.write(appended, b'x'); os.fsync(file)") == "ok"
        assert not program.failures


@pytest.mark.parametrize("reclaims", [True, False])
def test_only_a_quota_gives_back_the_room_of_a_deleted_file(tmp_path: Path, reclaims: bool) -> None:
    (directory := tmp_path / "n0").mkdir()
    (directory / "reserve").write_bytes(b"12345")
    (directory / "alias").hardlink_to(directory / "reserve")
    disk = FaultyDisk(directory, [Full()])
    with supervised(directory, disk) as program:
        assert program.do(PREPARE) == "ok"
        disk.impose(Full(reclaims))
        assert program.do("os.unlink('missing')") == "ENOENT"
        assert program.do("os.unlink('alias'); os.write(appended, b'x')") == "ENOSPC"
        assert program.do("os.unlink('reserve')") == "ok"
        outcomes = [program.do(f"os.write(appended, b'x' * {size})") for size in (3, 3, 2, 1)]
        assert outcomes == ["ok" if reclaims else "ENOSPC", "ENOSPC"] * 2
        assert not program.failures


@pytest.mark.parametrize(
    ("write", "contents", "position"),
    [
        ("os.write(appended, b'abcdefgh')", b"sixsixabcd", 0),
        ("os.writev(file, [b'abc', b'defgh'])", b"abcdix", 4),
        ("os.pwrite(file, b'abcdefgh', 5)", b"sixsiabcd", 0),
        ("os.pwritev(file, [b'abcdefgh'], 5)", b"sixsiabcd", 0),
        ("pwritev2(file, b'abcdefgh', 5, RWF_DSYNC)", b"sixsiabcd", 0),
    ],
)
def test_a_full_disk_takes_a_part_of_a_write_before_it_fails(
    tmp_path: Path, write: str, contents: bytes, position: int
) -> None:
    if position:  # The file is open twice.
        require_pidfd_getfd()
    (directory := tmp_path / "n0").mkdir()
    disk = FaultyDisk(directory, [Full()])
    with supervised(directory, disk) as program:
        assert program.do(PREPARE) == "ok"
        assert program.do(f"exec({PWRITEV2!r})") == "ok"
        disk.impose(Full())
        assert program.do(f"assert {write} == 4") == "ok"
        assert program.do(f"assert os.lseek(file, 0, os.SEEK_CUR) == {position}") == "ok"
        assert program.do("os.write(appended, b'more')") == "ENOSPC"
        assert (directory / "data").read_bytes() == contents
        assert not program.failures


@pytest.fixture
def _in_container(monkeypatch: pytest.MonkeyPatch) -> None:
    refuse = Mock(side_effect=OSError(errno.EPERM, "Operation not permitted"))
    monkeypatch.setattr("hearsay.nemesis.supervisor.system_call.pidfd_getfd", refuse)


@pytest.mark.usefixtures("_in_container")
@pytest.mark.parametrize("extra_use", ["", "os.dup(it)", "os.lockf(it, os.F_LOCK, 0)"])
def test_in_a_container_a_write_is_short_or_the_run_ends(tmp_path: Path, extra_use: str) -> None:
    disk = FaultyDisk(tmp_path, [Full()])
    with supervised(tmp_path, disk) as program:
        for name, flags in (("a", os.O_APPEND), ("b", 0), ("c", os.O_NOFOLLOW)):
            opening = f"{name} = it = os.open('{name}', os.O_RDWR | os.O_CREAT | {flags})"
            assert program.do(f"{opening}; os.write(it, b'12'); {extra_use}") == "ok"
        assert program.do("import fcntl; flags = fcntl.fcntl(a, fcntl.F_GETFL)") == "ok"
        disk.impose(Full())
        assert program.do("assert os.write(a, b'3456') == os.pwrite(b, b'3456', 2) == 2") == "ok"
        assert program.do("assert flags == fcntl.fcntl(a, fcntl.F_GETFL)") == "ok"
        assert not program.failures
        assert program.do("os.writev(c, [b'3', b'456']); assert not os.get_inheritable(c)") == "ok"
        disk.lift(Full())
        assert program.do("for fd in (a, b, c): os.write(fd, b'.')") == "ok"
        contents = [(tmp_path / name).read_text() for name in "abc"]
        assert contents == ["1234.", "12.4", "123456." if extra_use else "1234."]
        assert any("--cap-add SYS_PTRACE" in str(failure) for failure in program.failures) == bool(
            extra_use
        )


@pytest.mark.parametrize(("length", "outcome", "end"), [(1400, "ok", 512), (100, "ENOSPC", 0)])
def test_a_full_disk_never_stops_inside_a_preallocated_sector(
    tmp_path: Path, length: int, outcome: str, end: int
) -> None:
    (directory := tmp_path / "n0").mkdir()
    (log := directory / "log").write_bytes(bytes(4096))
    disk = FaultyDisk(directory, [Full()])
    with supervised(directory, disk) as program:
        assert program.do(f"log = os.open('{log}', os.O_WRONLY)") == "ok"
        disk.impose(Full())
        assert program.do(f"os.pwrite(log, b'x' * {length}, 10)") == outcome
    assert len(log.read_bytes().rstrip(b"\0")) == end


def test_latencies_add_up_and_are_lifted_one_by_one(tmp_path: Path) -> None:
    disk, sync = FaultyDisk(tmp_path, [SLOW]), SystemCall("sync", os.getpid(), (0,) * 6)
    disk.impose(SLOW)
    assert disk.lift(SLOW) == Evidence("syncs that were held: 0", effect=False)
    disk.impose(SLOW)
    disk.impose(SLOW)
    assert disk.handle(sync) == Hold(0.002)
    disk.lift(SLOW)
    assert disk.handle(sync) == Hold(0.001)


@pytest.mark.parametrize(("flags", "outcome"), [("O_RDONLY", "ok"), ("O_TRUNC", "EROFS")])
def test_a_read_only_disk_reads_the_flags_of_openat2(
    tmp_path: Path, flags: str, outcome: str
) -> None:
    (tmp_path / "data").touch()
    disk = FaultyDisk(tmp_path, [ReadOnly()])
    how = f"os.{flags}.to_bytes(24, 'little')"
    with supervised(tmp_path, disk) as program:
        disk.impose(ReadOnly())
        assert program.do(f"seccomp.call_libc('syscall', 437, -100, b'data', {how}, 24)") == outcome
