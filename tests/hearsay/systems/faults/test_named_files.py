"""File faults hit bytes that a storage engine depends on, and their damage can be undone."""

from __future__ import annotations

import random
from pathlib import Path

import pytest

from hearsay.systems.faults.named_files import OUTPUT, SPARED, NamedFiles, content_size

PATTERNS = ("wal/*.wal", "*.log")
TEXT = b'["k1", 23]\n'


@pytest.fixture
def log(tmp_path: Path) -> Path:
    (tmp_path / "wal").mkdir()
    (tmp_path / OUTPUT).write_text("what the node prints is not its data")
    return tmp_path / "wal" / "0.wal"


@pytest.mark.parametrize("seed", range(20))
def test_one_bit_is_flipped_in_what_was_written_and_can_be_flipped_back(
    log: Path, tmp_path: Path, seed: int
) -> None:
    log.write_bytes(before := TEXT * 100)
    files = NamedFiles(tmp_path, PATTERNS)
    files.begin()
    written = before + bytes(range(1, 256)) * 200
    log.write_bytes(written + bytes(100_000))  # The zeros are preallocated space.
    did = files.flip_bit(random.Random(seed))
    damaged = log.read_bytes()
    (at,) = (n for n, byte in enumerate(written) if damaged[n] != byte)
    assert (damaged[at] ^ written[at]).bit_count() == 1
    assert len(before) <= at < len(written) - SPARED
    assert did.effect
    assert f"of byte {at:,} of wal/0.wal" in did.words
    assert files.damaged
    assert files.mend()
    assert log.read_bytes() == written + bytes(100_000)
    assert not files.damaged


def test_file_that_the_node_has_written_anew_is_not_mended(log: Path, tmp_path: Path) -> None:
    log.write_bytes(TEXT * 100)
    files = NamedFiles(tmp_path, PATTERNS)
    files.flip_bit(random.Random(1))
    log.write_bytes(shorter := b"?")
    assert not files.mend()
    assert log.read_bytes() == shorter


def test_an_unfinished_write_is_left_at_the_end_and_nothing_is_lost(
    log: Path, tmp_path: Path
) -> None:
    log.write_bytes(b"some header\n")
    files = NamedFiles(tmp_path, PATTERNS)
    files.begin()
    with log.open("ab") as file:
        file.write(TEXT + bytes(100))
    written = log.read_bytes()
    did = files.tear(random.Random(1))
    assert log.read_bytes().startswith(written)
    part = log.read_bytes().removeprefix(written)
    assert part
    assert TEXT.startswith(part)
    assert did.effect
    assert did.words == f"left {len(part)} bytes of an unfinished write at the end of wal/0.wal"


def test_a_running_node_may_remove_a_file_meanwhile(
    log: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    files = NamedFiles(tmp_path, PATTERNS)
    # ``found`` lists the log, although the file does not exist.
    monkeypatch.setattr(NamedFiles, "find", lambda _: [log])
    files.begin()
    log.write_bytes(TEXT * 10_000)
    assert files.flip_bit(random.Random(1)).effect


@pytest.mark.parametrize("content", [None, b"", bytes(5_000)], ids=["none", "empty", "zeros"])
def test_damage_that_finds_nothing_says_so(
    log: Path, tmp_path: Path, content: bytes | None
) -> None:
    if content is not None:
        log.write_bytes(content)
    files = NamedFiles(tmp_path, PATTERNS)
    did = files.flip_bit(random.Random(1))
    assert did.effect is False
    assert "has not written to any file" in did.words
    assert "'wal/*.wal' or '*.log'" in did.words
    assert files.tear(random.Random(1)).effect is False
    assert (log.read_bytes() if log.exists() else None) == content


@pytest.mark.parametrize(
    "content", [b"", b"\0", b"a", b"a\0", b"a" + bytes(200_000), bytes(70_000) + b"a\0"]
)
def test_zeros_at_the_end_are_no_content(tmp_path: Path, content: bytes) -> None:
    (file := tmp_path / "file").write_bytes(content)
    assert content_size(file) == len(content.rstrip(b"\0"))
