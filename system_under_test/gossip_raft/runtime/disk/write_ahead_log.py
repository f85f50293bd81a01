"""Encode and decode ``wal.log``, without any input or output.

A record is ``[length u32][crc32 u32][payload]``, little-endian. The checksum covers the record's
own offset and the payload. So bytes that were copied from another place, or that a client made to
look like a record, are not taken for one.

``core.log.durable_log`` decides what a node may trust in a damaged log.
"""

from __future__ import annotations

import struct
import zlib
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Final, assert_never

from google.protobuf.message import DecodeError

from hearsay.base.names import NodeId
from hearsay.base.stored_data import formats
from hearsay.base.stored_data.format import UnknownVersion
from hearsay.protos.generated import write_ahead_log_pb2 as wire
from hearsay.system_under_test.gossip_raft.core.log import durable_log
from hearsay.system_under_test.gossip_raft.core.log.durable_log import (
    Base,
    DamagedLog,
    Owner,
    Record,
    RecoveredLog,
    Sealed,
    SnapshotName,
    rewritten_records,
)
from hearsay.system_under_test.gossip_raft.core.ready import Persist
from hearsay.system_under_test.gossip_raft.core.types import (
    DurableState,
    HardState,
    Incarnation,
    LogIndex,
    Term,
)
from hearsay.system_under_test.gossip_raft.runtime.errors import (
    CodecError,
    CorruptLog,
    UnknownLogVersion,
)
from hearsay.system_under_test.gossip_raft.runtime.wire.codec_data import (
    decode_entry,
    decode_position,
    encode_position,
    fill_entry,
    require,
    unset_oneof_error,
)

_HEADER: Final = struct.Struct("<II")
_OFFSET: Final = struct.Struct("<Q")


def owner_record(owner: Owner) -> bytes:
    """Encode the first record of a log, which names the cluster and node that own it."""
    return frame(0, _encode(owner))


def encode_owner(owner: Owner) -> wire.Owner:
    return wire.Owner(
        version=formats.WRITE_AHEAD_LOG.version, cluster=owner.cluster, node=owner.node
    )


def persist_record(persist: Persist, offset: int) -> bytes:
    """Encode ``persist`` as a log record, to be written at byte ``offset`` of the file.

    Its fields ``snapshot`` and ``compact_to`` are not part of the record.
    """
    return frame(offset, _encode(persist))


def encode_log(owner: Owner, state: DurableState, snapshot: SnapshotName | None) -> bytes:
    """Encode a whole new log that holds ``state``; ``snapshot`` names its snapshot file, if any."""
    data = b""
    for record in rewritten_records(owner, state, snapshot):
        data += frame(len(data), _encode(record))
    return data


def recover(data: bytes, file: Path) -> RecoveredLog:
    """Replay the records of ``data``, the contents of ``file``.

    Raises:
        CorruptLog: A damaged record precedes a valid one, or a valid record cannot belong to
            this log. The message names ``file`` and the record's offset.
        UnknownLogVersion: See ``require_known_version``.
    """
    require_known_version(data, file)
    try:
        return durable_log.recover(_read_records(data), len(data))
    except DamagedLog as damaged:
        raise CorruptLog(file, damaged.offset, damaged.problem) from damaged


def require_known_version(data: bytes, file: Path) -> None:
    """Raise ``UnknownLogVersion`` if the log that begins with ``data`` is of such a version."""
    try:
        first = wire.Record.FromString(payload_at(data, 0) or b"")
        if first.HasField("owner"):
            formats.WRITE_AHEAD_LOG.known_version(first.owner.version)
    except DecodeError:
        return  # ``recover`` reports the damage.
    except UnknownVersion as error:
        raise UnknownLogVersion(f"{file}: {error}") from error


def _read_records(data: bytes) -> Iterator[tuple[int, Record | None]]:
    """Yield (offset, record) for each valid record, up to the first damaged one.

    At a damaged record, yield (offset, ``None``). If a valid record follows anywhere, also yield
    its offset with a placeholder record, so that the caller can tell corruption from an unfinished
    last write.
    """
    offset = 0
    while offset < len(data):
        payload = payload_at(data, offset)
        if payload is None:
            yield offset, None
            following = _next_valid(data, offset + 1)
            if following is not None:
                yield following, Sealed()  # A placeholder: the content does not matter.
            return
        try:
            yield offset, _decode(wire.Record.FromString(payload))
        except (DecodeError, CodecError) as error:
            raise DamagedLog(offset, f"invalid record: {error}") from error
        offset += _HEADER.size + len(payload)


def frame(offset: int, record: wire.Record | wire.SnapshotFile) -> bytes:
    """Encode ``record`` with its header, for writing at file position ``offset``."""
    payload = record.SerializeToString()
    return _HEADER.pack(len(payload), _checksum(offset, payload)) + payload


def _checksum(offset: int, payload: bytes) -> int:
    return zlib.crc32(payload, zlib.crc32(_OFFSET.pack(offset)))


def payload_at(data: bytes, offset: int) -> bytes | None:
    """Return the payload of the record at ``offset``, or ``None`` if no valid record is there.

    An empty payload is not valid, so zeros left by the file system do not count as a record.
    """
    start = offset + _HEADER.size
    if start > len(data):
        return None
    length, checksum = _HEADER.unpack_from(data, offset)
    if length == 0 or start + length > len(data):
        return None
    payload = data[start : start + length]
    return payload if _checksum(offset, payload) == checksum else None


def last_record_offset(data: bytes) -> int:
    """Return where the last of the intact records at the start of a log begins."""
    start = end = 0
    while (payload := payload_at(data, end)) is not None:
        start = end
        end += _HEADER.size + len(payload)
    return start


def _next_valid(data: bytes, start: int) -> int | None:
    # Try every byte, because the damage may be in a record's length.
    candidates: Iterable[int] = range(start, len(data) - _HEADER.size)
    return next((at for at in candidates if payload_at(data, at) is not None), None)


def _encode(record: Record) -> wire.Record:
    """Convert ``record`` to protobuf, omitting ``Persist.snapshot`` and ``Persist.compact_to``."""
    match record:
        case Owner():
            return wire.Record(owner=encode_owner(record))
        case Base(position=position, snapshot=snapshot):
            base = wire.Base(position=encode_position(position))
            if snapshot is not None:
                name = wire.SnapshotName(index=snapshot.index, file_digest=snapshot.file_digest)
                base.snapshot.CopyFrom(name)
            return wire.Record(base=base)
        case Sealed():
            return wire.Record(sealed=wire.Sealed())
        case Persist():
            return wire.Record(persist=_encode_persist(record))
        case _:
            assert_never(record)


def _encode_persist(persist: Persist) -> wire.Persist:
    hard = persist.hard
    encoded = wire.Persist(
        hard=wire.HardState(
            incarnation=hard.incarnation,
            term=hard.term,
            vote=hard.vote,
            commit=hard.commit,
            recovering=hard.recovering,
            abstains=hard.abstains,
        ),
        truncate_from=persist.truncate_from,
    )
    for entry in persist.entries:
        fill_entry(encoded.entries.add(), entry)
    return encoded


def _decode(record: wire.Record) -> Record:
    match record.WhichOneof("kind"):
        case "base":
            require(record.base, "position")
            snapshot = None
            if record.base.HasField("snapshot"):
                name = record.base.snapshot
                snapshot = SnapshotName(LogIndex(name.index), name.file_digest)
            return Base(decode_position(record.base.position), snapshot)
        case "sealed":
            return Sealed()
        case "owner":
            return Owner(record.owner.cluster, NodeId(record.owner.node))
        case "persist":
            return _decode_persist(record.persist)
        case None:
            raise unset_oneof_error(record)


def _decode_persist(persist: wire.Persist) -> Persist:
    require(persist, "hard")
    hard = persist.hard
    return Persist(
        HardState(
            incarnation=Incarnation(hard.incarnation),
            term=Term(hard.term),
            vote=NodeId(hard.vote) if hard.HasField("vote") else None,
            commit=LogIndex(hard.commit),
            recovering=hard.recovering,
            abstains=Term(hard.abstains),
        ),
        LogIndex(persist.truncate_from) if persist.HasField("truncate_from") else None,
        tuple(map(decode_entry, persist.entries)),
    )
