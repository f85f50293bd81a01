"""One threshold says whether the disk under the runs is full, and a short time is enough."""

from __future__ import annotations

import os
from contextlib import closing
from pathlib import Path

import pytest

from hearsay.store import full_disk
from hearsay.store.full_disk import FREE_BYTES_MIN, DiskMonitor, describe_full_disk
from tests.processes import eventually


def disk_with(free_bytes: int, inodes: int = 9, free_inodes: int = 9) -> os.statvfs_result:
    return os.statvfs_result((1, 1, 0, 0, free_bytes, inodes, 0, free_inodes, 0, 255))


@pytest.mark.parametrize(
    ("disk", "lack"),
    [
        (disk_with(FREE_BYTES_MIN - 1), "only 31 MiB are free, and a run needs 32"),
        (disk_with(FREE_BYTES_MIN), ""),
        (disk_with(1 << 40, free_inodes=0), "no more files"),
        (disk_with(1 << 40, inodes=0, free_inodes=0), ""),  # Btrfs counts no inodes.
    ],
)
def test_a_disk_is_full_if_it_lacks_bytes_or_inodes(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, disk: os.statvfs_result, lack: str
) -> None:
    monkeypatch.setattr(os, "statvfs", lambda _: disk)
    text = describe_full_disk(tmp_path)
    assert lack in text if lack else not text


def test_a_disk_that_was_full_while_nobody_asked_is_reported(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    states = [disk_with(1 << 40), disk_with(0), disk_with(1 << 40)]
    monkeypatch.setattr(os, "statvfs", lambda _: states.pop() if len(states) > 1 else states[0])
    with closing(DiskMonitor(tmp_path)) as monitor:
        monitor.start()
        eventually(lambda: len(states) == 1)
    assert not describe_full_disk(tmp_path)
    assert "only 0 MiB are free" in monitor.check()


@pytest.mark.parametrize("is_sparse", [False, True])
def test_the_nodes_need_room_for_one_more_of_their_largest_file(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, *, is_sparse: bool
) -> None:
    monkeypatch.setattr(full_disk, "FREE_BYTES_MIN", 1 << 10)
    monkeypatch.setattr(os, "statvfs", lambda _: disk_with(1 << 19))
    (log := tmp_path / "log").write_bytes(b"" if is_sparse else os.urandom(1 << 20))
    os.truncate(log, 1 << 20)
    monitor = DiskMonitor(tmp_path)
    assert not monitor.check()
    monitor.measure_need([tmp_path])
    assert bool(monitor.check()) != is_sparse
