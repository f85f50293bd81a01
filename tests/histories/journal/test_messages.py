"""The record of messages is bounded, and its counts are exact."""

from __future__ import annotations

from pathlib import Path

import pytest

from hearsay.histories.errors import MalformedHistory, UnwritableHistory
from hearsay.histories.journal.messages import (
    BODY_BYTES_MAX,
    MessageCounts,
    MessageWriter,
    read_counts,
    read_messages,
)


def record(path: Path, count: int, body: bytes = b"{}") -> None:
    with MessageWriter(path, bytes_max=1000) as writer:
        for at in range(count):
            source = "c12" if at % 4 == 0 else "cache"
            writer.write(
                sent_ns=at, arrived_ns=None, source=source, target="n0", kind="t", body=body
            )


def test_full_record_still_counts_every_message(tmp_path: Path) -> None:
    record(path := tmp_path / "messages.jsonl", 400)
    assert path.stat().st_size < 1200
    assert read_counts(path) == MessageCounts(between_servers=300, in_all=400)
    assert 10 < len(list(read_messages(path))) < 100


def test_long_body_is_cut_even_inside_a_character(tmp_path: Path) -> None:
    record(path := tmp_path / "messages.jsonl", 1, ("\n" + "é" * 1000).encode())
    (message,) = read_messages(path)
    assert message.body.startswith("\néé")
    assert message.body.endswith("…")
    assert len(message.body) < BODY_BYTES_MAX


def test_torn_record_has_its_messages_but_no_counts(tmp_path: Path) -> None:
    record(path := tmp_path / "messages.jsonl", 3)
    path.write_bytes(path.read_bytes().partition(b"[2,")[0] + b"[2,nu")
    assert [message.departed for message in read_messages(path)] == [0, 1]
    assert read_counts(path) is None


def test_malformed_line_is_named(tmp_path: Path) -> None:
    (path := tmp_path / "messages.jsonl").write_text("[1]\n")
    with pytest.raises(MalformedHistory, match=r"messages\.jsonl.*1"):
        list(read_messages(path))


def test_full_disk_is_reported_at_the_end() -> None:
    with pytest.raises(UnwritableHistory, match="No space"):
        record(Path("/dev/full"), 3)
