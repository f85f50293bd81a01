"""Damage the files of a stopped node, for tests."""

from __future__ import annotations

import random
import struct
from pathlib import Path
from typing import Final

from hearsay.system_under_test.control import Evidence
from hearsay.system_under_test.gossip_raft.runtime.configuration import FILE_NAME
from hearsay.system_under_test.gossip_raft.runtime.disk.snapshot_file import is_snapshot
from hearsay.system_under_test.gossip_raft.runtime.disk.storage import IDENTITY
from hearsay.system_under_test.gossip_raft.runtime.disk.write_ahead_log import (
    HEADER_BYTES,
    payload_at,
)

WAL: Final = "wal.log"
KEPT: Final = frozenset({"trace.jsonl", "server.log", "lock", FILE_NAME})
"""The files that ``lose_disk`` keeps: they are not the node's data, and the harness needs them."""


def flip_bit(directory: Path, rng: random.Random) -> Evidence:
    """Flip one random bit in the log or the snapshot; return which record or snapshot was hit.

    The last record is never hit. Damage there looks like an unfinished write (law 3 of
    ``core.log.durable_log``), so the node would drop the record without noticing the loss.
    """
    log = directory / WAL
    data = log.read_bytes() if log.exists() else b""  # A wiped node may not have made it yet.
    records = _records(data)
    snapshots = sorted(filter(is_snapshot, directory.iterdir()))[-1:]
    parts = max(0, len(records) - 1) + len(snapshots)
    if not parts:
        return Evidence(
            "damaged nothing: a flip in the log's only record would pass for a torn write",
            effect=False,
        )
    at = rng.randrange(parts)
    if at >= len(records) - 1:
        (snapshot,) = snapshots
        _flip(snapshot, rng.randrange(snapshot.stat().st_size), rng.randrange(8))
        return Evidence("flipped a bit of the snapshot", effect=True)
    start, end = records[at]
    _flip(log, rng.randrange(start, end), rng.randrange(8))
    return Evidence(f"flipped a bit of log record {at} of {len(records)}", effect=True)


def lose_disk(directory: Path) -> Evidence:
    """Delete all data of the node; keep the identity file, which shows that it has run before."""
    for path in sorted(directory.iterdir()):
        if path.name not in KEPT and path.name != IDENTITY:
            path.unlink()
    return Evidence("deleted all data on the disk", effect=True)


def tear_log(directory: Path, rng: random.Random) -> Evidence:
    """Append an incomplete record to the log, as a crash during a write would."""
    size = rng.randrange(100, 1_000)
    part = rng.randbytes(rng.randrange(1, size))
    with (directory / WAL).open("ab") as log:
        log.write(struct.pack("<II", size, rng.getrandbits(32)) + part)
    left = HEADER_BYTES + len(part)
    return Evidence(f"left {left} bytes of an unfinished record in the log", effect=True)


def _records(data: bytes) -> list[tuple[int, int]]:
    """Return the (start, end) offsets of each record, up to the first invalid one."""
    found = []
    start = 0
    while (payload := payload_at(data, start)) is not None:
        end = start + HEADER_BYTES + len(payload)
        found.append((start, end))
        start = end
    return found


def _flip(path: Path, offset: int, bit: int) -> None:
    with path.open("r+b") as file:
        file.seek(offset)
        (byte,) = file.read(1)
        file.seek(offset)
        file.write(bytes((byte ^ 1 << bit,)))
