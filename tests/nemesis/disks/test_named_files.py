"""File faults hit bytes that a storage engine depends on."""

from __future__ import annotations

import os
import random
from pathlib import Path

import pytest

from hearsay.nemesis.disks.damage import BLOCK_BYTES, PROTECTED_TAIL_BYTES, DataFiles, content_size
from hearsay.system_under_test.interface.node_handle import LOG_FILE

PATTERNS = ("wal/*.wal", "*.log")
TEXT = b'["k1", 23]\n'


@pytest.fixture
def node(tmp_path: Path) -> Path:
    (tmp_path / "n0").mkdir()
    return tmp_path / "n0"


@pytest.fixture
def log(node: Path) -> Path:
    (node / "wal").mkdir()
    (node / LOG_FILE).write_text("what the node prints is not its data")
    return node / "wal" / "0.wal"


@pytest.mark.parametrize("seed", range(20))
def test_one_bit_is_flipped_in_what_was_written(log: Path, node: Path, seed: int) -> None:
    log.write_bytes(before := TEXT * 100)
    files = DataFiles(node, PATTERNS)
    files.record_baseline()
    written = before + bytes(range(1, 256)) * 200
    log.write_bytes(written + bytes(100_000))  # The zeros are preallocated space.
    did = files.flip_bit(random.Random(seed))
    damaged = log.read_bytes()
    (at,) = (n for n, byte in enumerate(written) if damaged[n] != byte)
    assert (damaged[at] ^ written[at]).bit_count() == 1
    assert len(before) <= at < len(written) - PROTECTED_TAIL_BYTES
    assert did.effect
    assert f"of byte {at:,} of wal/0.wal" in did.description
    assert files.is_damaged


def test_a_running_node_may_remove_a_file_meanwhile(
    log: Path, node: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    files = DataFiles(node, PATTERNS)
    # ``found`` lists the log, although the file does not exist.
    monkeypatch.setattr(DataFiles, "find", lambda *_: [log])
    files.record_baseline()
    log.write_bytes(TEXT * 10_000)
    assert files.flip_bit(random.Random(1)).effect


def test_a_running_node_may_remove_a_directory_meanwhile(
    log: Path, node: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    log.write_bytes(TEXT)
    (doomed := node / "purged").mkdir()
    scandir = os.scandir

    def too_late(path: Path) -> object:
        if Path(path) == doomed:
            doomed.rmdir()
        return scandir(path)

    monkeypatch.setattr(os, "scandir", too_late)
    assert DataFiles(node, ("**/*.wal",)).find() == [log]
    assert not doomed.exists()


@pytest.mark.parametrize("content", [None, b"", bytes(5_000)], ids=["none", "empty", "zeros"])
def test_damage_that_finds_nothing_says_so(log: Path, node: Path, content: bytes | None) -> None:
    if content is not None:
        log.write_bytes(content)
    files = DataFiles(node, PATTERNS)
    did = files.flip_bit(random.Random(1))
    assert did.effect is False
    assert not files.is_damaged
    assert "has not written to any file" in did.description
    assert "'wal/*.wal' or '*.log'" in did.description
    assert (log.read_bytes() if log.exists() else None) == content


@pytest.mark.parametrize(
    "content", [b"", b"\0", b"a", b"a\0", b"a" + bytes(200_000), bytes(70_000) + b"a\0"]
)
def test_zeros_at_the_end_are_no_content(tmp_path: Path, content: bytes) -> None:
    (file := tmp_path / "file").write_bytes(content)
    assert content_size(file) == len(content.rstrip(b"\0"))


@pytest.mark.parametrize("seed", range(5))
def test_a_block_that_holds_data_is_zeroed(log: Path, node: Path, seed: int) -> None:
    data, hole = TEXT * 10, bytes(40 * BLOCK_BYTES)
    log.write_bytes(written := hole + data + hole + TEXT * 1_000 + hole)
    files = DataFiles(node, PATTERNS)
    did = files.zero_block(random.Random(seed))
    assert did.description.startswith(f"zeroed 4,096 bytes from byte {len(hole):,} of wal/0.wal")
    assert log.read_bytes() == written.replace(data, bytes(len(data)), 1)


def test_data_are_cut_off_and_not_just_preallocated_space(log: Path, node: Path) -> None:
    log.write_bytes(TEXT * 100 + bytes(100_000))
    files = DataFiles(node, PATTERNS)
    did = files.truncate(random.Random(1))
    size = log.stat().st_size
    assert size < 1_100
    assert did.description.startswith(
        f"cut off {1_100 - size:,} bytes of data from byte {size:,} of wal"
    )


def test_an_older_copy_is_put_back_if_it_differs(log: Path, node: Path, tmp_path: Path) -> None:
    log.write_bytes(TEXT)
    files = DataFiles(node, PATTERNS)
    copies = files.copy(tmp_path)
    assert files.restore(copies).effect is False
    log.write_bytes(TEXT * 2)
    message = "put back an older copy of wal/0.wal (22 bytes), which differs from byte 11 on"
    assert files.restore(copies).description == message
    assert log.read_bytes() == TEXT


def test_a_lost_disk_keeps_the_output_and_leaves_no_damage(log: Path, node: Path) -> None:
    log.write_bytes(TEXT)
    files = DataFiles(node, ("*.other",))
    files.is_damaged = True
    assert files.wipe().description == "deleted all files: 1, with 11 bytes"
    assert list(node.iterdir()) == [node / LOG_FILE]
    assert not files.is_damaged


@pytest.mark.parametrize("glob", ["*.conf", "wal/*.conf", "wal/**"])
def test_a_file_that_the_node_never_writes_is_hit_only_by_a_glob(
    log: Path, node: Path, glob: str
) -> None:
    log.with_suffix(".conf").write_bytes(TEXT)
    files = DataFiles(node, ("**/*",))
    files.record_baseline()
    assert files.flip_bit(random.Random(1)).effect is False
    assert "of wal/0.conf" in files.flip_bit(random.Random(1), glob).description


def test_a_file_that_is_overwritten_in_place_is_hit(log: Path, node: Path) -> None:
    log.write_bytes(TEXT)
    files = DataFiles(node, PATTERNS)
    files.record_baseline()
    os.utime(log, ns=(0, 0))
    assert files.flip_bit(random.Random(1)).effect
