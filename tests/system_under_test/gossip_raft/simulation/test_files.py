"""Files in memory behave like real ones, and lose in a power loss what POSIX lets them lose."""

from __future__ import annotations

import errno
import os
import random
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import pytest

from hearsay.nemesis.conditions import FailingSync, Full, ReadOnly, Tearing
from hearsay.system_under_test.gossip_raft.runtime.disk.file_ops import FileOps
from hearsay.system_under_test.gossip_raft.simulation.disk import (
    ROOM_MAX_BYTES,
    DiskOptions,
    FaultyFiles,
    SimulatedDisk,
)
from hearsay.system_under_test.gossip_raft.simulation.files import (
    OPEN_FILES_MAX,
    Directory,
    MemoryFiles,
)

HERE = Path("data")
APPEND = os.O_RDWR | os.O_CREAT | os.O_APPEND


def put(files: FileOps, path: Path, data: bytes, *, sync: bool = True) -> int:
    fd, rest = files.open(path, APPEND), memoryview(data)
    while rest:
        rest = rest[files.write(fd, rest) :]
    if sync:
        files.sync(fd)
    return fd


def outcomes(directory: Directory, torn: Tearing = True) -> set[tuple[tuple[str, bytes], ...]]:
    """Return what the directory holds after each of many power losses."""
    rng = random.Random(0)
    copies = (
        directory.after_power_loss(rng, torn, lambda _: rng.random() < 0.5) for _ in range(80)
    )
    return {
        tuple(sorted((name, bytes(entry.data)) for name, entry in copy.files.items()))
        for copy in copies
    }


def test_they_behave_like_real_files(tmp_path: Path) -> None:
    def use(files: FileOps) -> object:
        one, two, three = (tmp_path / name for name in ("one", "two", "three"))
        fd = put(files, one, b"abcdef")
        files.truncate(fd, 4)
        files.overwrite(one, 1, b"X")
        files.link(one, two)
        files.rename(one, three)
        files.write(fd, memoryview(b"gh"))
        files.close(fd)
        files.close(put(files, one, b"old"))
        files.close(files.open(one, APPEND | os.O_TRUNC))
        files.remove(three)
        fd = files.open(two, os.O_RDWR)
        files.write(fd, memoryview(b"ijk"))
        files.truncate(fd, 1)
        files.write(fd, memoryview(b"after a hole"))
        files.close(fd)
        with pytest.raises(FileExistsError):
            files.open(two, APPEND | os.O_EXCL)
        with pytest.raises(FileNotFoundError):
            files.read(three)
        return [(path, files.read(path)) for path in files.list_directory(tmp_path)]

    assert use(MemoryFiles(Directory()).file_ops()) == use(FileOps())


def test_a_name_survives_for_certain_only_once_its_directory_is_synced() -> None:
    files = MemoryFiles(directory := Directory()).file_ops()
    put(files, HERE / "log", b"a")
    files.sync_directory(HERE.parent)
    assert outcomes(directory) == {(), (("log", b"a"),)}
    files.sync_directory(HERE)
    assert outcomes(directory) == {(("log", b"a"),)}


def test_a_rename_is_atomic_but_does_not_sync_the_contents() -> None:
    files = MemoryFiles(directory := Directory()).file_ops()
    put(files, HERE / "log", b"old")
    files.sync_directory(HERE)
    put(files, HERE / "new", b"new", sync=False)
    files.rename(HERE / "new", HERE / "log")
    assert {dict(left)["log"] for left in outcomes(directory, torn=False)} == {b"old", b""}


def test_unsynced_data_survive_whole_in_part_or_with_holes() -> None:
    files = MemoryFiles(directory := Directory()).file_ops()
    put(files, HERE / "log", b"a")
    files.sync_directory(HERE)
    put(files, HERE / "log", b"b" * 100, sync=False)
    left = {dict(outcome)["log"] for outcome in outcomes(directory)}
    assert all(data.startswith(b"a") for data in left)
    assert b"a" + b"b" * 100 in left
    assert any(1 < len(data) < 101 and b"\0" not in data for data in left)
    assert any(b"\0b" in data for data in left)
    assert outcomes(directory, torn=False) == {(("log", b"a"),)}


def faulty(seed: int = 0) -> tuple[SimulatedDisk, FaultyFiles, FileOps]:
    disk = SimulatedDisk(random.Random(seed), DiskOptions())
    calls = FaultyFiles(disk, lambda _: True, on_change=lambda _: None, on_name_lost=lambda _: None)
    files = calls.file_ops()
    put(files, HERE / "log", b"a")
    files.sync_directory(HERE)
    return disk, calls, files


def error_of(action: Callable[[], object]) -> int | None:
    with pytest.raises(OSError) as raised:  # noqa: PT011  The caller checks the number.
        action()
    return raised.value.errno


def test_a_node_runs_out_of_descriptors_only_if_it_leaks_them() -> None:
    _, _, files = faulty()
    paths = [HERE / "log"] * (OPEN_FILES_MAX + 1)
    for path in paths:
        files.close(files.open(path, APPEND))
    assert error_of(lambda: [files.open(path, APPEND) for path in paths]) == errno.EMFILE


def test_a_second_sync_does_not_write_what_a_failed_one_has_lost() -> None:
    left = set()
    for seed in range(30):
        disk, calls, files = faulty(seed)
        disk.impose(FailingSync())
        with suppress(OSError):
            put(files, HERE / "log", b"b")
        if calls.has_failed:
            put(files, HERE / "log", b"c")
            assert files.read(HERE / "log") == b"abc"
            left |= outcomes(disk.directory)
    assert left == {(("log", b"abc"),), (("log", b"a\0c"),)}


@pytest.mark.parametrize("reclaims", [False, True])
def test_a_full_disk_takes_a_part_of_a_write(reclaims: bool) -> None:
    disk, calls, files = faulty()
    put(files, HERE / "spare", bytes(1_000))
    disk.impose(Full(reclaims))
    assert error_of(lambda: put(files, HERE / "log", bytes(ROOM_MAX_BYTES))) == errno.ENOSPC
    assert len(files.read(HERE / "log")) > 1
    files.remove(HERE / "spare")
    assert disk.room_bytes == (1_000 if reclaims else 0)
    assert disk.lift(Full(reclaims)) == 1
    put(files, HERE / "log", bytes(ROOM_MAX_BYTES))
    assert not calls.has_failed


def test_a_read_only_disk_refuses_every_change() -> None:
    disk, _, files = faulty()
    disk.impose(ReadOnly())
    assert error_of(lambda: put(files, HERE / "log", b"b")) == errno.EROFS
    assert error_of(lambda: files.remove(HERE / "log")) == errno.EROFS
    assert files.read(HERE / "log") == b"a"
