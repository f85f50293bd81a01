"""A file whose copy cannot keep up with its syncs is never rolled back too far."""

from __future__ import annotations

import random
import resource
from collections.abc import Iterator
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path

import pytest

from hearsay.nemesis.disks.power.inodes import inode_of
from hearsay.nemesis.disks.power.page_cache import PageCache

EPOCH = datetime.fromtimestamp(0, UTC)


class Log:
    """A file in a cache whose clock stands still."""

    def __init__(self, directory: Path) -> None:
        directory.mkdir()
        self.now, self.path = 0.0, directory / "log"
        self.path.touch()
        self.cache = PageCache(directory, lambda _: True, lambda: self.now, loses_entries=False)
        self.cache.on_start(EPOCH)

    def open(self) -> None:
        self.cache.open(self.path)

    def fall_behind(self) -> None:
        self.open()
        inode = inode_of(self.path.stat())
        while not self.cache.is_stale(inode):
            self.cache.sync([inode], force=False)
        self.path.write_bytes(b"synced")
        self.cache.sync([inode], force=False)

    def write_and_lose(self) -> str:
        self.path.write_bytes(b"synced, and more")
        return self.cache.discard_unsynced(False, random.Random(1)).description


@pytest.fixture
def log(tmp_path: Path) -> Iterator[Log]:
    made = Log(tmp_path / "n0")
    with closing(made.cache):
        yield made


def test_a_file_whose_copy_is_behind_is_left_alone(log: Log) -> None:
    log.fall_behind()
    log.cache.catch_up()
    assert "kept log (synced too often to be followed)" in log.write_and_lose()
    assert log.path.read_bytes() == b"synced, and more"


def test_a_copy_catches_up_later(log: Log) -> None:
    log.fall_behind()
    log.now += 1
    log.cache.catch_up()
    log.write_and_lose()
    assert log.path.read_bytes() == b"synced"


def test_a_copy_catches_up_when_the_power_fails(log: Log) -> None:
    log.fall_behind()
    log.cache.catch_up(force=True)
    log.write_and_lose()
    assert log.path.read_bytes() == b"synced"


def test_a_file_that_cannot_be_copied_is_left_alone(log: Log) -> None:
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (0, limits[1]))
    try:
        log.open()
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, limits)
    assert "kept log (no copy could be made: Too many open files)" in log.write_and_lose()


def test_the_copy_of_a_deleted_file_is_dropped(log: Log) -> None:
    log.open()
    log.cache.catch_up()
    assert log.cache.watched
    log.path.unlink()
    log.cache.catch_up()
    assert not log.cache.watched
