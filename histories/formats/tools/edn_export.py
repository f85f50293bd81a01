"""Export a run as Jepsen's EDN without losing anything of its journal, and read it back.

Jepsen's entries have no room for a run's options, for the value that a failed compare-and-set
found, or for the sum that an increment returned. An export adds these in ways that other tools
ignore:

    {:f :hearsay, :process :nemesis, :type :info, :value "an event of the journal, as JSON"}
    {:f :cas, :type :fail, :value ["x" [1 2]], :hearsay "the call and its outcome, as JSON"}

The writer gives an operation the field ``:hearsay`` only if reading it back would change it.
"""

from __future__ import annotations

import json
import zlib
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any, Final, NamedTuple, cast

import msgspec

from hearsay.base.stored_data import formats
from hearsay.base.stored_data.format import Migration, UnknownVersion
from hearsay.base.stored_data.migrations import unchanged
from hearsay.base.units import Nanos
from hearsay.histories.calls.call import Outcome, StockCall, Transfer, Txn
from hearsay.histories.calls.json_values import convert, to_json
from hearsay.histories.cluster.event import Completed, Event, Invoked, JournalHeader
from hearsay.histories.formats.codec import (
    Codec,
    CodecError,
    Decoded,
    DecodedOp,
    InitialValues,
    LeftOut,
    unknown_field,
)
from hearsay.histories.formats.codecs.base import to_edn, to_text
from hearsay.histories.formats.entry import Data, HistoryEntry, MalformedRecord, calls_of
from hearsay.histories.formats.syntax.edn import parse_values
from hearsay.histories.formats.tools.jepsen import transcript_of
from hearsay.histories.formats.tools.jepsen_writer import NEMESIS, Line, Rank, lines_of
from hearsay.histories.history import History
from hearsay.histories.op import Op, ProcessId, replace_fields

_ExactOp: Final = tuple[int, StockCall, Outcome]
"""What the field ``:hearsay`` holds: a checksum of the entries, the call and its outcome."""

_HEARSAY_FIELD: Final = "hearsay"
EXPORT_PREFIX: Final = f"{{:f :{_HEARSAY_FIELD},"
"""The text with which the export of a run begins."""

_EDITED: Final = LeftOut(f"fields :{_HEARSAY_FIELD} of entries that were edited since the export")


class Export(NamedTuple):
    """The lines of an export, and the number of operations that Jepsen's fields do not carry."""

    lines: list[str]
    lossy_op_count: int


def export(history: History, codec: Codec, events: Sequence[Event] = ()) -> Export:
    """Write a history as EDN.

    Args:
        history: The operations and faults.
        codec: The codec with which the export will be read back.
        events: The journal, if the history is a run's. Without it, the export is plain.
    """
    lines = lines_of(_drop_store_name(history))
    hearsay_fields = _hearsay_fields(lines, codec)
    if events:
        lines = [
            replace(line, extra_fields=line.extra_fields + hearsay_fields.get(at, ""))
            for at, line in enumerate(lines)
        ]
        lines += map(_line_of, (e for e in events if not isinstance(e, Invoked | Completed)))
        lines.sort(key=lambda line: (line.time, line.order))
    return Export([line.edn(index) for index, line in enumerate(lines)], len(hearsay_fields))


def _hearsay_fields(lines: Sequence[Line], codec: Codec) -> dict[int, str]:
    """Read ``lines`` back like another tool's file, to find the operations that come back changed.

    Return the field ``:hearsay`` for each of those, by the index of the line of its completion.
    """
    entries = transcript_of(_reparse(lines), renames={}).entries
    adapted = codec.adapt_to(entries)
    fields: dict[int, str] = {}
    for invocation, completion in _pair_entries(entries):
        assert completion is not None, "the writer completes every call"
        op = lines[completion.number].op
        if op is not None and not _round_trips(op, adapted, invocation, completion):
            payload = (_checksum(invocation, completion), op.call, op.outcome)
            fields[completion.number] = f", :{_HEARSAY_FIELD} {_encode_payload(to_json(payload))}"
    return fields


def parse_header(line: str) -> JournalHeader | None:
    """Return the ``JournalHeader`` in the first line of an export; ``None`` if there is none."""
    try:
        (record,) = parse_values(line)
        version = _journal_version(record["value"], 0)
        return cast("JournalHeader", _decode_event(record["value"], JournalHeader, version, 0))
    except ValueError, KeyError, RecursionError, MalformedRecord:
        return None


def parse_events(
    maps: Iterable[tuple[int, Data]],
    codec: Codec,
    renames: Mapping[str, str],
    left_out: Counter[str],
) -> dict[int, Event]:
    """Return the journal in the records of an export, in order, by the index of the record.

    Raises:
        MalformedRecord, CodecError: A record is malformed, or does not fit the codec.
    """
    records = dict(maps)
    stripped = ((at, _strip_hearsay_field(raw)) for at, raw in records.items())
    transcript = transcript_of(stripped, renames)
    entries = transcript.entries
    adapted = codec.adapt_to(entries)

    # The nemesis's entries carry all events but the calls.
    carriers = [entry for entry in transcript.nemesis if entry.f == _HEARSAY_FIELD]
    version = formats.JOURNAL.version
    if carriers:  # The first one has the journal's header.
        version = _journal_version(carriers[0].value, carriers[0].number)
    events: dict[int, Event] = {
        entry.number: _decode_event(entry.value, Event, version, entry.number) for entry in carriers
    }
    left_out.update(
        unknown_field(name).reason for entry in entries for name in entry.unknown_fields
    )

    op_index = 0
    for invocation, completion in _pair_entries(entries):
        record = None if completion is None else records[completion.number]
        payload = record.get(_HEARSAY_FIELD) if isinstance(record, dict) else None
        for part, decoded in enumerate(_decode_entries(adapted, invocation, completion, payload)):
            if isinstance(decoded, LeftOut):
                left_out[decoded.reason] += 1
                continue
            if part > 0 or isinstance(decoded, InitialValues):
                raise CodecError(
                    "stands for several operations, unlike any exported call", invocation
                )

            process = ProcessId(invocation.process)
            events[invocation.number] = Invoked(
                time=_time(invocation), op=op_index, process=process, call=decoded.call
            )
            if completion is not None:
                events[completion.number] = Completed(
                    time=_time(completion),
                    op=op_index,
                    process=process,
                    outcome=decoded.outcome,
                    node=completion.node,
                )
            op_index += 1
    return dict(sorted(events.items()))


def _strip_hearsay_field(record: Data) -> Data:
    """Return a record without the field that only we read."""
    if not isinstance(record, dict):
        return record
    return {name: value for name, value in record.items() if name != _HEARSAY_FIELD}


def _drop_store_name(history: History) -> History:
    """Drop the name of the store from all transactions, if there is just one; it means nothing."""
    stores = {op.call.key for op in history.ops if isinstance(op.call, Txn | Transfer)}
    if len(stores) != 1 or not all(isinstance(op.call, Txn | Transfer) for op in history.ops):
        return history
    calls = (msgspec.structs.replace(cast("StockCall", op.call), key="") for op in history.ops)
    ops = tuple(replace_fields(op, call=call) for op, call in zip(history.ops, calls, strict=True))
    return replace(history, ops=ops)


def _reparse(lines: Sequence[Line]) -> Iterable[tuple[int, Data]]:
    return enumerate(parse_values("\n".join(line.edn(at) for at, line in enumerate(lines))))


def _pair_entries(
    entries: Iterable[HistoryEntry],
) -> Iterable[tuple[HistoryEntry, HistoryEntry | None]]:
    """Return each invocation with its completion, in the order of the invocations."""
    calls = calls_of(entries)
    for invocation, completion in calls:
        if completion is not None and (completion is invocation or completion.f != invocation.f):
            raise CodecError("completes no call", completion, "process")
    return calls


def _round_trips(op: Op, codec: Codec, invocation: HistoryEntry, completion: HistoryEntry) -> bool:
    try:
        return list(codec.read(invocation, completion)) == [DecodedOp(op.call, op.outcome)]
    except CodecError:
        return False


def _decode_entries(
    codec: Codec, invocation: HistoryEntry, completion: HistoryEntry | None, payload: Data
) -> Iterable[Decoded]:
    if completion is None or payload is None:
        return codec.read(invocation, completion)
    checksum, call, outcome = _decode_payload(payload, _ExactOp, completion.number, _HEARSAY_FIELD)
    if checksum != _checksum(invocation, completion):
        return *codec.read(invocation, completion), _EDITED
    return (DecodedOp(call, outcome),)


def _checksum(invocation: HistoryEntry, completion: HistoryEntry) -> int:
    """Return a number that changes if somebody edits the call or its answer."""
    # Stored exports have the checksum of a text in ASCII.
    text = to_edn([invocation.value, completion.type, completion.value], quote=json.dumps)
    return zlib.crc32(text.encode())


def _line_of(event: Event) -> Line:
    if isinstance(event, JournalHeader):
        time, order = Nanos(0), (Rank.HEADER,)
    else:
        time, order = event.time, (Rank.EVENT,)
    return Line(time, order, NEMESIS, "info", _HEARSAY_FIELD, _encode_payload(event))


def _encode_payload(value: object) -> str:
    return to_edn(msgspec.json.encode(value).decode())


def _journal_version(header: Data, number: int) -> int:
    try:
        return formats.JOURNAL.version_of(to_text(header).encode())
    except UnknownVersion as error:
        raise MalformedRecord(str(error), number, "value") from error


def _decode_event(text: Data, kind: Any, version: int, number: int) -> Any:
    return _decode_payload(
        text, kind, number, "value", partial(formats.JOURNAL.migrate, version=version)
    )


def _decode_payload(
    text: Data, kind: Any, number: int, field: str, migrate: Migration = unchanged
) -> Any:
    try:
        return convert(migrate(msgspec.json.decode(to_text(text))), kind)
    except msgspec.DecodeError as error:
        raise MalformedRecord(f"is not what Hearsay exports: {error}", number, field) from error


def _time(entry: HistoryEntry) -> Nanos:
    if not isinstance(entry.time, int):
        raise CodecError("must be a whole number of nanoseconds", entry, "time")
    return Nanos(entry.time)
