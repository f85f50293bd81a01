"""Read histories of Porcupine: its operations or its events, as JSON.

    {"ClientId": 4, "Input": {"Op": "put", "Key": "x", "Value": "2"}, "Call": 5,
     "Output": {}, "Return": 9}

``go_structs`` says what an Input and an Output mean. Unlike Jepsen's ``:fail``, an answer of false
or "not found" tells something about the state: the compare-and-set found another value, or the key
was absent.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from math import inf
from operator import attrgetter
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from hearsay.histories.formats.codecs.base import is_same, to_text
from hearsay.histories.formats.codecs.registers import PREVIOUS
from hearsay.histories.formats.entry import (
    PROCESS_MAX,
    ClientNumbers,
    Data,
    HistoryEntry,
    MalformedRecord,
    assign_process_ids,
    is_err_maybe,
)
from hearsay.histories.formats.fields import Layout, find_name, layout_of, plain_name
from hearsay.histories.formats.syntax.timestamps import parse_time
from hearsay.histories.formats.tools.go_habits import settle_answers
from hearsay.histories.formats.tools.go_structs import FETCHES, WRITES, GoCall, StructReader
from hearsay.histories.formats.transcript import Transcript

NEVER_RETURNED: Final = "never returned"

_ROLES: Final = ("process", "value", "start", "result", "end", "type", "error")
_LACKS_VALUE: Final = frozenset({"value"})
_NEVER_RETURNED_FROM: Final = 2**62 - 1
"""Half of MaxInt64; as nanoseconds since 1970, it lies in the next century."""
_NEVER_RETURNED_TIMES: Final = frozenset({2**31 - 1, 2**32 - 1, 2**53 - 1})
"""MaxInt32, MaxUint32, and the largest safe integer of JavaScript."""
_KINDS: Final = {
    **dict.fromkeys(("false", "0", "call"), "call"),
    **dict.fromkeys(("true", "1", "return"), "return"),
}

_NEVER_RETURNED_NOTE: Final = (
    "Calls that never return have an unknown outcome, whatever their Output."
)
_OWN_CLIENTS_NOTE: Final = (
    "Calls without a ClientId, or whose client makes several at once, each have a client of their"
    " own."
)


class Operation(Struct, gc=False):
    """A call with its client and its times.

    ``client`` is ``None`` if the file names none. ``freed`` is when the client could make its next
    call: after a time-out, some test programs record the end of the whole history as the time of
    return, although the client went on.
    """

    number: int
    client: int | None
    called: Any
    freed: Any
    call: GoCall


def operation_of(
    number: int, client: int | None, called: float, returned: float | None, call: GoCall
) -> Operation:
    """Return an operation; ``returned`` is the time in the file, which may stand for "never"."""
    # Porcupine knows no unknown outcomes, so its users write the largest number that they have, or
    # leave the field at 0, -1 or the year 1.
    if (
        returned is None
        or returned >= _NEVER_RETURNED_FROM
        or returned in _NEVER_RETURNED_TIMES
        or (returned < called and returned <= 0)
    ):
        call.type, call.output = "info", None
        call.error = call.error or NEVER_RETURNED
        returned = called
    elif call.type == "info" and not is_err_maybe(call.error):  # The time of ErrMaybe is real.
        returned = called
    return Operation(number, client, called, returned, call)


def operations_of(
    maps: Iterable[tuple[int, Data]], renames: Mapping[str, str]
) -> Iterator[Operation]:
    """Convert records, each with its index, to operations.  Raises MalformedRecord."""
    structs = StructReader(renames)
    clients = ClientNumbers()
    names: tuple[Data, ...] = ()
    layout = layout_of({}, _ROLES, 0)
    process = value = start = result = end = outcome = error = None
    record: Any
    for number, record in maps:
        # This loop runs for every call of a file, and nearly always the names stay the same.
        if type(record) is not dict or tuple(record) != names:
            layout = layout_of(record, _ROLES, number)
            names = tuple(record)
            process, value, start, result, end, outcome, error = map(layout.names.get, _ROLES)
        get = record.get

        called, returned = get(start), get(end)
        if type(called) is not int or type(returned) is not int or layout.units:
            called, returned = _interval(layout.by_role(record), number)
        client = get(process)
        if client is not None and (type(client) is not int or not 0 <= client <= PROCESS_MAX):
            client = clients.of_name(client, number)

        call = structs.read(get(value), get(result), get(outcome), get(error), number)
        if layout.unknown or call.extra:
            _add_unknown_fields(call, record, layout)
        operation = operation_of(number, client, called, returned, call)
        if result is None and call.type == "ok" and call.f in FETCHES:
            raise MalformedRecord(
                "the call has returned, but has no Output with its answer", number
            )
        yield operation


def _interval(fields: Mapping[str, Data], number: int) -> tuple[float, float | None]:
    called, returned = parse_time(fields.get("start")), parse_time(fields.get("end"))
    if called is None or (returned is None and fields.get("end") is not None):
        raise MalformedRecord("an operation needs the fields Call and Return, with times", number)
    return called, returned


def _add_unknown_fields(call: GoCall, record: Mapping[Any, Data], layout: Layout) -> None:
    others = {str(name): record[name] for name in layout.unknown if record[name] is not None}
    unknown = {name: item for name, item in others.items() if plain_name(name) != "metadata"}
    call.unknown_fields = (*unknown, *(call.extra or ()))
    call.extra = others | (call.extra or {})

    # An unknown field may stand in for any of these; see ``unknown_fields``.
    missing = set(layout.missing & {"process", "end"})
    if "result" in layout.missing:
        missing.add("output")
    if call.input is None and call.f not in FETCHES:
        missing.add("value")
    if call.key is None:
        missing.add("key")
    if not call.has_status:
        missing.add("type")
    call.missing = frozenset(missing)


def transcript_of(operations: Iterable[Operation]) -> Transcript:
    """Return an invocation and a completion for each operation, in the order of the calls.

    Some test programs record client 0 for every call, but a process can make only one call at a
    time. So if any calls of a client overlap, each call of that client gets its own process.
    """
    ordered = sorted(operations, key=attrgetter("called", "freed"))
    left_out = Counter[str]()
    settle_answers([operation.call for operation in ordered], left_out)
    _restore_client_zero(ordered)
    without_process = _overlapping_clients(ordered) | {None}
    returning_old = _writes_returning_old(ordered)
    lowest_client = min([operation.client or 0 for operation in ordered], default=0)
    next_lone_client = first_lone_client = min(lowest_client, 0) - 1

    entries: list[HistoryEntry] = []
    notes = set()
    process: Any
    for operation in ordered:
        number, process, call = operation.number, operation.client, operation.call
        if process in without_process:
            process = next_lone_client
            next_lone_client -= 1
        output = call.output
        if call.f in returning_old and type(output) is type(call.input):
            output = {PREVIOUS: None if output == "" else output}
        if call.error == NEVER_RETURNED:
            notes.add(_NEVER_RETURNED_NOTE)

        # Keywords would take twice as long. The ``None`` is the index.
        invocation = HistoryEntry(
            number, process, "invoke", call.f, call.input, operation.called, None, call.key
        )
        completion = HistoryEntry(
            number, process, call.type, call.f, output, operation.freed, None, call.key, call.error
        )
        invocation.is_return_value = completion.is_return_value = True
        if call.lacks_value and call.flag is None:
            completion.missing = _LACKS_VALUE
        if call.extra or call.unknown_fields:
            invocation.unknown_fields = call.unknown_fields
            invocation.extra = completion.extra = call.extra
            invocation.missing = completion.missing = call.missing
        entries += (invocation, completion)

    if next_lone_client != first_lone_client:
        notes.add(_OWN_CLIENTS_NOTE)
    if next_lone_client < -1:
        assign_process_ids(entries)
    return Transcript(
        entries,
        left_out=left_out,
        notes=tuple(sorted(notes)),
        nil_is_absent=True,
        in_order=False,
        is_porcupine=True,
    )


def transcript_of_events(
    maps: Iterable[tuple[int, Data]], renames: Mapping[str, str]
) -> Transcript:
    """Convert Porcupine's events, each with its index; they have no times.

    An event is ``{"ClientId": 4, "Kind": false, "Value": ..., "Id": 7}``. ``Kind`` is false for a
    call and true for its return, which has the same ``Id``. ``Value`` is the Input or the Output.

    Raises:
        MalformedRecord: An event is malformed, or its ``Id`` does not fit.
    """
    records = _join_events(maps)
    try:
        transcript = transcript_of(operations_of(records.items(), renames))
    except MalformedRecord as error:
        # The "times" of a joined record are the indexes of its two events in the file.
        record = records[error.number]
        at = record.get("end", error.number) if error.field == "result" else error.number
        raise MalformedRecord(error.problem, at, error.field and "value") from error

    # The indexes of the events give the order, and are then dropped.
    entries = sorted(transcript.entries, key=attrgetter("time"))
    for entry in entries:
        entry.time = None
        entry.missing -= {"end", "output"}
    return replace(transcript, entries=entries, in_order=True)


def _join_events(maps: Iterable[tuple[int, Data]]) -> dict[int, dict[Data, Any]]:
    """Join each call and its return into the record of an operation, by the index of the call."""
    records: dict[int, dict[Data, Any]] = {}
    pending: dict[str, int] = {}
    for number, event in maps:
        fields = dict(event) if isinstance(event, dict) else {}
        try:
            names = [find_name(fields, [name]) for name in ("kind", "id", "value")]
        except ValueError as error:
            raise MalformedRecord(str(error), number) from error
        word, call_id, value = (fields.pop(name, None) for name in names)
        kind = "call" if word is None else _KINDS.get(to_text(word).lower())  # Go may omit false.
        if kind is None or call_id is None:
            raise MalformedRecord("an event needs an Id, and a Kind that is false or true", number)
        if names[2] is None and any(isinstance(item, dict) for item in fields.values()):
            raise MalformedRecord("an event needs its Input or Output in the field Value", number)

        is_pending = str(call_id) in pending
        if kind == "call" and not is_pending:
            pending[str(call_id)] = number
            record = records[number] = {"start": number, "value": value}
        elif kind == "return" and is_pending:
            record = records[pending.pop(str(call_id))]
            record |= {"end": number, "result": value}
        else:
            raise MalformedRecord("must be that of one call, and then of its return", number, "Id")
        record |= {field: item for field, item in fields.items() if record.get(field) is None}
    return records


def _writes_returning_old(operations: Sequence[Operation]) -> set[str]:
    """Return the kinds of writes that answer with the old value.

    A put of "b" that answers "a" may have returned the old value, or a receipt.  We take it for the
    old value if at least half of such answers are values that were written before.  An append is
    taken to return the old text unless all its answers are empty, or all end in the appended piece.
    """
    writes = [operation for operation in operations if operation.call.f in WRITES]
    if not any(operation.call.output for operation in writes):
        return set()

    first_sent = {
        (str(operation.call.key), str(operation.call.input)): operation.called
        for operation in reversed(operations)
    }
    old_value_votes = Counter[str]()
    differing: set[str] = set()
    for operation in writes:
        call = operation.call
        argument, output = call.input, call.output
        if call.type != "ok" or type(output) is not type(argument) or type(output) is bool:
            continue

        if call.f == "append":
            if not str(output).endswith(str(argument)):
                differing.add(call.f)
            if output:  # Nothing votes against an append, so one such answer is enough.
                old_value_votes[call.f] += 1
        elif not is_same(output, argument):
            differing.add(call.f)
            if output:
                was_written = first_sent.get((str(call.key), str(output)), inf) <= operation.freed
                old_value_votes[call.f] += 1 if was_written else -1
    # If all answers of a function only repeat what was written, they are not old values.
    return {f for f, votes in old_value_votes.items() if votes >= 0} & differing


def _restore_client_zero(operations: Sequence[Operation]) -> None:
    """Give client 0 the calls without a client, if it alone is missing: Go's ``omitempty``."""
    clients = {operation.client for operation in operations}
    if None in clients and 0 not in clients and len(clients) > 1:
        for operation in operations:
            operation.client = operation.client or 0


def _overlapping_clients(operations: Sequence[Operation]) -> set[int | None]:
    freed: dict[int | None, float] = {}
    found = set()
    for operation in operations:
        if operation.called < freed.get(operation.client, -inf):
            found.add(operation.client)
        freed[operation.client] = operation.freed
    return found
