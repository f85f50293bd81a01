"""Read records that each hold a whole operation, as programs pass them to ``hearsay.check``.

{"process": 0, "f": "write", "key": "x", "value": 1, "start": 0.1, "end": 0.2}
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from hearsay.histories.formats.codecs.base import READS, to_text
from hearsay.histories.formats.entry import (
    RESULT_FIELD,
    ClientNumbers,
    Data,
    HistoryEntry,
    MalformedRecord,
    assign_process_ids,
    function_named,
    is_err_maybe,
)
from hearsay.histories.formats.fields import (
    error_text,
    layout_of,
    plain_name,
    type_named,
)
from hearsay.histories.formats.syntax.timestamps import parse_time
from hearsay.histories.formats.tools.jepsen import NEMESIS
from hearsay.histories.formats.transcript import Transcript
from hearsay.histories.time_units import guess_unit

_ROLES: Final = (
    *("process", "f", "key", "value", "start", "end", "result"),
    *("type", "error", "exception", "node", "final", "index"),
)


class _EntryPair(NamedTuple):
    invocation: HistoryEntry
    completion: HistoryEntry


def transcript_of(maps: Iterable[tuple[int, Data]], renames: Mapping[str, str]) -> Transcript:
    """Convert records, each with its index; they may come in any order.  Raises MalformedRecord."""
    clients = ClientNumbers()
    pairs = [_entry_pair(record, number, clients, renames) for number, record in maps]
    _take_answers_from_values([pair for pair in pairs if pair.invocation.f in READS])
    pairs.sort(key=lambda pair: (pair.invocation.time, pair.completion.time))
    entries = [entry for pair in pairs for entry in pair]
    assign_process_ids(entries)

    times: list[Any] = [entry.time for entry in entries]
    unit = None
    if {float} <= set(map(type, times)) <= {int, float}:
        unit = guess_unit(times) or "s"  # Python's clocks return seconds as floats.
    return Transcript(entries, has_results=True, nil_is_absent=True, in_order=False, time_unit=unit)


def _entry_pair(
    record: Any, number: int, clients: ClientNumbers, renames: Mapping[str, str]
) -> _EntryPair:
    """Return the invocation and the completion of an operation."""
    layout = layout_of(record, _ROLES, number)
    fields = layout.by_role(record)
    start, end = _interval(fields, number)
    f = function_named(fields.get("f"), renames, number)
    if not f:
        raise MalformedRecord("is missing: it names the call, such as read", number, "f")

    # A user's call may have a field ``start`` of its own, but the record's is the time.
    about_call = [layout.names.get(role) for role in ("start", "end", "type", "result", "error")]
    unknown = {str(name): record[name] for name in layout.unknown}
    invocation = HistoryEntry(
        number=number,
        process=_process(fields.get("process"), number, clients),
        type="invoke",
        f=f,
        value=fields.get("value"),
        time=start,
        key=fields.get("key"),
        node=to_text(fields.get("node")),
        final=fields.get("final") is True,
        unknown_fields=tuple(unknown),
        record={name: item for name, item in record.items() if name not in about_call},
        extra=unknown or None,
        missing=_missing_roles(fields, f) if unknown else frozenset(),
    )

    error = error_text(fields.get("error")) or error_text(fields.get("exception"))
    kind = _completion_type(fields.get("type"), error, number, has_end=end is not None)
    # A client that gave up may have called again before ``end``. Ending the entry at ``start``
    # keeps its calls apart, and the operation stays open anyway.
    gave_up = kind == "info" and not is_err_maybe(error)
    ended = start if end is None or gave_up else end
    completion = replace(
        invocation, type=kind, time=ended, error=error, unknown_fields=(), record=None
    )

    if "result" in fields:
        completion.value = fields["result"]
        completion.is_return_value = True
        completion.record = {RESULT_FIELD: fields["result"]}
    return _EntryPair(invocation, completion)


def _take_answers_from_values(reads: Sequence[_EntryPair]) -> None:
    """Take the value of a read for its answer, unless it has a result.

    A row of a table has both columns. There the results count only if some read has one
    that says more than "ok".
    """
    results = [completion.value for _, completion in reads if completion.is_return_value]
    has_results = any(result is not None and type_named(result) != "ok" for result in results)
    for invocation, completion in reads:
        if completion.is_return_value and (has_results or _has_input(invocation)):
            continue
        completion.value, invocation.value = invocation.value, None
        completion.is_return_value = False


def _has_input(invocation: HistoryEntry) -> bool:
    return invocation.value is None or "input" in map(plain_name, invocation.record)


def _missing_roles(fields: Mapping[str, Data], f: str) -> frozenset[str]:
    roles = ("process", "key", "value", "type", "end")
    missing = {role for role in roles if fields.get(role) is None}
    if "result" in fields and f in READS:
        missing.discard("value")
    return frozenset(missing)


def _interval(fields: Mapping[str, Data], number: int) -> tuple[float, float | None]:
    start, end = parse_time(fields.get("start")), parse_time(fields.get("end"))
    for role, time in (("start", start), ("end", end)):
        if time is None and fields.get(role) is not None:
            problem = f"{fields[role]!r:.60} is not a time in seconds or nanoseconds, nor a date"
            raise MalformedRecord(problem, number, role)
    if start is None:
        raise MalformedRecord(
            "is missing: each operation needs the time when it began", number, "start"
        )
    if end is not None and end < start:
        problem = f"{fields['end']} is before the start, {fields['start']}"
        raise MalformedRecord(problem, number, "end")
    return start, end


def _process(name: Data, number: int, clients: ClientNumbers) -> int:
    if name is None:
        return clients.of_lone_call(number)
    if isinstance(name, str) and plain_name(name) == NEMESIS:
        raise MalformedRecord("the nemesis makes no operations; leave it out", number, "process")
    return clients.of_name(name, number)


def _completion_type(outcome: Data, error: str, number: int, *, has_end: bool) -> str:
    """Return Jepsen's type for the completion of an operation."""
    if outcome is None:
        return "ok" if has_end and not error else "info"
    kind = type_named(outcome)
    if kind is None or kind == "invoke":
        raise MalformedRecord(f"{outcome!r:.60} is not one of ok, fail, unknown", number, "type")
    if kind == "ok" and not has_end:
        raise MalformedRecord("is missing, although the outcome is ok", number, "end")
    return kind
