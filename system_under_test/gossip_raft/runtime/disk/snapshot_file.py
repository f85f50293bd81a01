"""Encode and decode snapshot files: one record, framed as in ``wal.log``."""

from __future__ import annotations

import re
import zlib
from pathlib import Path
from typing import Final

from google.protobuf.message import DecodeError

from hearsay.protos.generated import write_ahead_log_pb2 as wire
from hearsay.system_under_test.gossip_raft.core.log.durable_log import (
    Owner,
    SnapshotName,
)
from hearsay.system_under_test.gossip_raft.core.types import (
    Snapshot,
)
from hearsay.system_under_test.gossip_raft.runtime.disk.file_ops import FileOps
from hearsay.system_under_test.gossip_raft.runtime.disk.write_ahead_log import (
    encode_owner,
    frame,
    payload_at,
)
from hearsay.system_under_test.gossip_raft.runtime.errors import CodecError, CorruptLog
from hearsay.system_under_test.gossip_raft.runtime.wire.codec_data import (
    decode_membership,
    decode_position,
    encode_membership,
    encode_position,
    require,
)

_SNAPSHOT_FILE_NAME: Final = re.compile(r"snapshot-[0-9]{20}\.bin")


def snapshot_path(directory: Path, index: int) -> Path:
    return directory / f"snapshot-{index:020}.bin"


def is_snapshot(path: Path) -> bool:
    return _SNAPSHOT_FILE_NAME.fullmatch(path.name) is not None


def encode_snapshot(owner: Owner, snapshot: Snapshot) -> bytes:
    return frame(
        0,
        wire.SnapshotFile(
            owner=encode_owner(owner),
            position=encode_position(snapshot.position),
            log_digest=snapshot.log_digest,
            membership=encode_membership(snapshot.membership),
            image=snapshot.image,
        ),
    )


def snapshot_name(snapshot: Snapshot, data: bytes) -> SnapshotName:
    """Return the log's reference to ``snapshot``: its index, and the checksum of its file."""
    return SnapshotName(snapshot.position.index, zlib.crc32(data))


def read_snapshot(files: FileOps, directory: Path, name: SnapshotName) -> Snapshot:
    """Read the snapshot that the log refers to as ``name``.

    Raises:
        CorruptLog: The file is missing or damaged.
        OSError: It cannot be read.
    """
    file = snapshot_path(directory, name.index)
    if not files.exists(file):
        raise CorruptLog(file, 0, "the snapshot that the log starts from is missing")
    data = files.read(file)
    payload = payload_at(data, 0)
    if payload is None or zlib.crc32(data) != name.file_digest:
        raise CorruptLog(file, 0, "the snapshot is damaged: its checksum is wrong")
    try:
        decoded = wire.SnapshotFile.FromString(payload)
        require(decoded, "position", "membership")
    except (DecodeError, CodecError) as error:
        raise CorruptLog(file, 0, f"invalid snapshot: {error}") from error
    return Snapshot(
        decode_position(decoded.position),
        decoded.log_digest,
        decode_membership(decoded.membership),
        decoded.image,
    )
