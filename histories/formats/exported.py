"""Export a run as Jepsen's EDN without losing anything of its journal, and read it back.

Jepsen's entries have no room for a run's options, for the value that a failed compare-and-set
found, or for the sum that an increment returned. An export adds these in ways that other tools
ignore:

    {:f :hearsay, :process :nemesis, :type :info, :value "an event of the journal, as JSON"}
    {:f :cas, :type :fail, :value ["x" [1 2]], :hearsay "the call and its outcome, as JSON"}

The writer gives an operation the field ``:hearsay`` only if reading it back would change it.
"""

from __future__ import annotations

import zlib
from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import Any, Final, NamedTuple, cast

import msgspec

from hearsay.base.names import Nanos
from hearsay.histories.call import Outcome, StockCall, Transfer, Txn
from hearsay.histories.cluster.event import Completed, Event, Invoked, Opened
from hearsay.histories.formats.codec import Codec, Exchange, LeftOut, Unreadable, unknown_field
from hearsay.histories.formats.codecs.base import in_edn, in_words
from hearsay.histories.formats.entry import Data, HistoryEntry
from hearsay.histories.formats.jepsen import Jepsen, Strange
from hearsay.histories.formats.jepsen_writer import NEMESIS, Line, lines_of
from hearsay.histories.formats.syntax.edn import values
from hearsay.histories.history import History
from hearsay.histories.json_values import convert, to_json
from hearsay.histories.op import Op, ProcessId, replace_fields

_Exact: Final = tuple[int, StockCall, Outcome]
"""What the field ``:hearsay`` holds: a checksum of the entries, the call and its outcome."""

_OURS: Final = "hearsay"
EXPORT_BEGINS: Final = f"{{:f :{_OURS},"
"""The text with which the export of a run begins."""

_EDITED: Final = LeftOut(f"fields :{_OURS} of entries that were edited since the export")


class Export(NamedTuple):
    """The lines of an export, and the number of operations that Jepsen's fields do not carry."""

    lines: list[str]
    inexact: int


def export(history: History, codec: Codec, events: Sequence[Event] = ()) -> Export:
    """Write a history as EDN.

    Args:
        history: The operations and faults.
        codec: The form in which the export will be read back.
        events: The journal, if the history is a run's. Without it, the export is plain.
    """
    lines = lines_of(_unlabelled(history))
    entries = list(Jepsen({}).entries(_parsed(lines)))
    suited = codec.suited_to(entries)
    exact: dict[int, str] = {}
    for asked, answered in _calls(entries):
        assert answered is not None, "the writer completes every call"
        op = lines[answered.number].op
        if op is not None and not _is_read_as(op, suited, asked, answered):
            exchange = (_checksum(asked, answered), op.call, op.outcome)
            exact[answered.number] = f", :{_OURS} {_quoted(to_json(exchange))}"
    if events:
        lines = [replace(line, more=line.more + exact.get(at, "")) for at, line in enumerate(lines)]
        lines += map(_line_of, (e for e in events if not isinstance(e, Invoked | Completed)))
        lines.sort(key=lambda line: (line.time, line.order))
    return Export([line.edn(index) for index, line in enumerate(lines)], len(exact))


def opening_in(line: str) -> Opened | None:
    """Return the ``Opened`` event in the first line of an export; ``None`` if there is none."""
    try:
        (record,) = values(line)
        return cast("Opened", _decoded(record["value"], Opened, 0, "value"))
    except (ValueError, KeyError, RecursionError, Strange):
        return None


def events_in(
    maps: Iterable[tuple[int, Data]], codec: Codec, jepsen: Jepsen, left_out: Counter[str]
) -> dict[int, Event]:
    """Return the journal in the records of an export, in order, by the index of the record.

    Raises:
        Strange, Unreadable: A record is malformed, or does not fit the form.
    """
    records = dict(maps)
    entries = list(jepsen.entries((at, _for_jepsen(each)) for at, each in records.items()))
    suited = codec.suited_to(entries)
    events: dict[int, Event] = {
        entry.number: _decoded(entry.value, Event, entry.number, "value")
        for entry in jepsen.nemesis
        if entry.f == _OURS
    }
    left_out.update(unknown_field(name).reason for entry in entries for name in entry.unused)
    op = 0
    for asked, answered in _calls(entries):
        record = None if answered is None else records[answered.number]
        fields = record if isinstance(record, dict) else {}
        for at, reading in enumerate(_readings(suited, asked, answered, fields.get(_OURS))):
            if isinstance(reading, LeftOut):
                left_out[reading.reason] += 1
                continue
            if at:
                raise Unreadable("stands for several operations, unlike any exported call", asked)
            process = ProcessId(asked.process)
            events[asked.number] = Invoked(
                time=_time(asked), op=op, process=process, call=reading.call
            )
            if answered is not None:
                events[answered.number] = Completed(
                    time=_time(answered),
                    op=op,
                    process=process,
                    outcome=reading.outcome,
                    node=answered.node,
                )
            op += 1
    return dict(sorted(events.items()))


def _for_jepsen(record: Data) -> Data:
    """Return a record without the field that only we read."""
    return {k: v for k, v in record.items() if k != _OURS} if isinstance(record, dict) else record


def _unlabelled(history: History) -> History:
    """Drop the name of the store from all transactions, if there is just one; it means nothing."""
    stores = {op.call.key for op in history.ops if isinstance(op.call, Txn | Transfer)}
    if len(stores) != 1 or not all(isinstance(op.call, Txn | Transfer) for op in history.ops):
        return history
    calls = (msgspec.structs.replace(cast("StockCall", op.call), key="") for op in history.ops)
    ops = tuple(replace_fields(op, call=call) for op, call in zip(history.ops, calls, strict=True))
    return replace(history, ops=ops)


def _parsed(lines: Sequence[Line]) -> Iterable[tuple[int, Data]]:
    return enumerate(values("\n".join(line.edn(at) for at, line in enumerate(lines))))


def _calls(entries: Iterable[HistoryEntry]) -> Iterable[tuple[HistoryEntry, HistoryEntry | None]]:
    """Return each invocation with its completion, in the order of the invocations."""
    calls: dict[int, tuple[HistoryEntry, HistoryEntry | None]] = {}
    calling: dict[int, HistoryEntry] = {}
    for entry in entries:
        if entry.type == "invoke":
            calling[entry.process] = entry
            calls[entry.number] = entry, None
        elif (asked := calling.pop(entry.process, None)) is not None and asked.f == entry.f:
            calls[asked.number] = asked, entry
        else:
            raise Unreadable("completes no call", entry, "process")
    return calls.values()


def _is_read_as(op: Op, codec: Codec, asked: HistoryEntry, answered: HistoryEntry) -> bool:
    try:
        return list(codec.read(asked, answered)) == [Exchange(op.call, op.outcome)]
    except Unreadable:
        return False


def _readings(
    codec: Codec, asked: HistoryEntry, answered: HistoryEntry | None, exact: Data
) -> Iterable[Exchange | LeftOut]:
    if answered is None or exact is None:
        return codec.read(asked, answered)
    checksum, call, outcome = _decoded(exact, _Exact, answered.number, _OURS)
    if checksum != _checksum(asked, answered):
        return *codec.read(asked, answered), _EDITED
    return (Exchange(call, outcome),)


def _checksum(asked: HistoryEntry, answered: HistoryEntry) -> int:
    """Return a number that changes if somebody edits the call or its answer."""
    return zlib.crc32(in_edn([asked.value, answered.type, answered.value]).encode())


def _line_of(event: Event) -> Line:
    time, order = (Nanos(0), (-1,)) if isinstance(event, Opened) else (event.time, (3,))
    return Line(time, order, NEMESIS, "info", _OURS, _quoted(event))


def _quoted(value: object) -> str:
    return in_edn(msgspec.json.encode(value).decode())


def _decoded(text: Data, kind: Any, number: int, field: str) -> Any:
    try:
        return convert(msgspec.json.decode(in_words(text)), kind)
    except msgspec.DecodeError as error:
        raise Strange(f"is not what Hearsay exports: {error}", number, field) from error


def _time(entry: HistoryEntry) -> Nanos:
    if not isinstance(entry.time, int):
        raise Unreadable("must be a whole number of nanoseconds", entry, "time")
    return Nanos(entry.time)
