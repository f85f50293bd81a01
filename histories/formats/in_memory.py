"""Read a history that a Python program holds: ``Op`` objects, or dicts of one of two shapes.

The dicts are Jepsen's entries, two for an operation, or there is one for each operation::

    {"process": 0, "type": "invoke", "f": "write", "value": 1}
    {"process": 0, "f": "write", "key": "x", "value": 1, "start": 0.1, "end": 0.2}

The second kind is turned into the first, and both are then read as a file is.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime
from numbers import Real
from typing import Any, Final, NamedTuple, Self

from msgspec import Struct
from msgspec.structs import replace

from hearsay.base.units import Nanos
from hearsay.histories.calls.call import Call, Ok, Txn, function_of, is_valid_answer_count
from hearsay.histories.calls.values import freeze, freeze_call
from hearsay.histories.errors import MalformedHistory, UnsupportedValue
from hearsay.histories.formats.assembly import Assembled, assemble
from hearsay.histories.formats.codec import Codec, CodecError, DecodedOp, Vocabulary
from hearsay.histories.formats.codecs.base import READS, outcome_without_answer
from hearsay.histories.formats.entry import (
    RESULT_FIELD,
    EdnSet,
    HistoryEntry,
    freeze_data,
    is_err_maybe,
)
from hearsay.histories.formats.read import ParsedHistory
from hearsay.histories.formats.tools.jepsen import JepsenReader, MalformedRecord, assign_process_ids
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER, Op, replace_fields
from hearsay.histories.time_units import guess_unit, time_origin

_TYPES: Final = {
    "ok": "ok",
    **dict.fromkeys(("fail", "failed"), "fail"),
    **dict.fromkeys(("unknown", "info", "indeterminate", "timeout"), "info"),
}
"""Jepsen's type of completion for each word that an ``outcome`` may be."""

_OUTCOME_FIELDS: Final = ("outcome", "type", "status")
_RESULT_FIELDS: Final = ("result", "output", "answer")
_OPERATION_FIELDS: Final = frozenset(
    {"start", "end", "error", "call", *_OUTCOME_FIELDS, *_RESULT_FIELDS}
)


def read_items(
    items: History | Sequence[object],
    codec: Codec,
    *,
    rename: Mapping[str, str],
    time_unit: str | None = None,
) -> ParsedHistory:
    """Read the items, which are all of the same shape; the arguments are as for ``read_history``.

    Raises:
        MalformedHistory: The message names the item, by its index, and the field.
    """
    if isinstance(items, History):
        return ParsedHistory(items, "History")
    ops = [item for item in items if isinstance(item, Op)]
    if len(ops) == len(items):
        return ParsedHistory(_rebase_times(History.of(ops)), "Op objects")

    try:
        if are_jepsen_entries(items):
            assembled = _assemble_entries(items, codec, JepsenReader(rename), time_unit)
        else:
            assembled = _assemble_operations(items, codec, JepsenReader(rename), time_unit)
    except MalformedRecord as error:
        raise _item_error(error.number, error.field, error.problem) from error
    except CodecError as error:
        field = error.field
        if field == "time" and not are_jepsen_entries(items):
            field = "start" if error.entry.type == "invoke" else "end"
        raise _item_error(error.entry.number, field, error.problem) from error
    return ParsedHistory(format="dicts", **assembled._asdict())


def _rebase_times(history: History) -> History:
    """Count the times from the first invocation, unless they begin near 0 already."""
    origin = time_origin(history.ops[0].invoked) if history.ops else 0
    if not origin:
        return history

    def shifted(time: Nanos) -> Nanos:
        return time if time == FOREVER else Nanos(time - origin)

    ops = (
        replace_fields(op, invoked=shifted(op.invoked), completed=shifted(op.completed))
        for op in history.ops
    )
    return History(tuple(ops))


def are_jepsen_entries(items: History | Sequence[object]) -> bool:
    """Return whether the items are Jepsen's entries, which have a type and no start."""
    if isinstance(items, History) or not items or not isinstance(items[0], Mapping):
        return False
    return "type" in items[0] and not any(isinstance(i, Mapping) and "start" in i for i in items)


def _item_error(number: int, field: str, problem: str) -> MalformedHistory:
    return MalformedHistory(problem, file=f"item {number}", field=field or None)


def _assemble_entries(
    items: Sequence[object], codec: Codec, jepsen: JepsenReader, unit: str | None
) -> Assembled:
    maps = ((number, _fields(item, number)) for number, item in enumerate(items))
    entries = assign_process_ids(list(jepsen.entries(maps)))
    assembled = assemble(entries, codec, nemesis=jepsen.nemesis, time_unit=unit)
    return assembled._replace(notes=(*sorted(jepsen.notes), *assembled.notes))


def _assemble_operations(
    items: Sequence[object], codec: Codec, jepsen: JepsenReader, unit: str | None
) -> Assembled:
    operations = [_fields(item, number) for number, item in enumerate(items)]
    pairs = [_entry_pair(fields, number, jepsen) for number, fields in enumerate(operations)]
    pairs.sort(key=lambda pair: (pair.invocation.time, pair.completion.time))
    entries = assign_process_ids([entry for pair in pairs for entry in pair])

    times: list[Any] = [entry.time for entry in entries]
    unit = unit or guess_unit(times)
    if not unit and float in map(type, times):
        unit = "s"  # Python's clocks return seconds as floats.
    if any("call" in fields for fields in operations):
        codec = _CallObjectCodec(operations)
    return assemble(entries, codec, nil_is_absent=True, in_order=False, time_unit=unit)


def _fields(item: object, number: int) -> dict[Any, Any]:
    """Return a dict with values such as a file's parser gives."""
    if not isinstance(item, Mapping):
        raise MalformedRecord(
            f"{item!r:.60} is not a dict; give only dicts, or only Op objects", number
        )
    fields: dict[Any, Any] = {}
    for name, value in item.items():
        try:
            if name == "call":
                fields[name] = freeze_call(value)
            elif name == "error" and isinstance(value, BaseException):
                fields[name] = repr(value)
            elif name in {"start", "end", "time"} and isinstance(value, datetime):
                fields[name] = value.timestamp()
            elif name == "end" and isinstance(value, Real) and not math.isfinite(value):
                fields[name] = None  # A data frame has NaN in an empty cell.
            else:
                fields[name] = _to_data(freeze(value))
        except UnsupportedValue as error:
            raise MalformedRecord(str(error), number, str(name)) from error
    return fields


def _to_data(value: Any) -> Any:
    match value:
        case tuple():
            return list(map(_to_data, value))
        case frozenset():
            return EdnSet(map(_to_data, sorted(value, key=repr)))
        case dict():
            return {key: _to_data(part) for key, part in value.items()}
        case _:
            return value


class _EntryPair(NamedTuple):
    invocation: HistoryEntry
    completion: HistoryEntry


def _entry_pair(fields: Mapping[Any, Any], number: int, jepsen: JepsenReader) -> _EntryPair:
    """Return the invocation and the completion of an operation."""
    start, end = fields.get("start"), fields.get("end")
    _check_times(start, end, number)
    invocation = _invocation(fields, number, jepsen)

    kind = _completion_type(fields, number)
    error = str(fields.get("error") or "")
    # A client that gave up may have called again before ``end``. Ending the entry at ``start``
    # keeps its calls apart, and the operation stays open anyway.
    gave_up = kind == "info" and not is_err_maybe(error)
    ended = start if end is None or gave_up else end
    completion = replace(
        invocation, type=kind, time=ended, error=error, unknown_fields=(), record=None
    )

    result_field = next((name for name in _RESULT_FIELDS if name in fields), None)
    if result_field is not None:
        result = fields[result_field]
        completion = replace(
            completion, value=result, is_return_value=True, record={RESULT_FIELD: result}
        )
    elif invocation.f in READS:
        invocation = replace(invocation, value=None)  # The value of a read is its answer.
    return _EntryPair(invocation, completion)


def _check_times(start: Any, end: Any, number: int) -> None:
    if start is None:
        raise MalformedRecord(
            "is missing: each operation needs the time when it began", number, "start"
        )
    for name, time in (("start", start), ("end", start if end is None else end)):
        if type(time) not in {int, float} or abs(time) == math.inf:
            raise MalformedRecord(
                f"{time!r:.60} is not a time in seconds or nanoseconds", number, name
            )
    if end is not None and end < start:
        raise MalformedRecord(f"{end} is before the start, {start}", number, "end")


def _invocation(fields: Mapping[Any, Any], number: int, jepsen: JepsenReader) -> HistoryEntry:
    invocation = {name: value for name, value in fields.items() if name not in _OPERATION_FIELDS}
    invocation |= {"type": "invoke", "time": fields["start"]}
    if "call" in fields:
        invocation["f"] = function_of(fields["call"])
    if not invocation.get("f"):
        raise MalformedRecord("is missing: it names the call, such as read", number, "f")
    if fields.get("process", fields.get("client")) is None:
        invocation["process"] = f"\0{number}"  # A client of its own, with a name that nobody uses.

    entry = next(jepsen.entries([(number, invocation)]), None)
    if entry is None:
        raise MalformedRecord("the nemesis makes no operations; leave it out", number, "process")
    return entry


def _completion_type(fields: Mapping[Any, Any], number: int) -> str:
    """Return Jepsen's type for the completion of an operation."""
    name = next((name for name in _OUTCOME_FIELDS if fields.get(name) is not None), None)
    has_end = fields.get("end") is not None
    if name is None:
        return "ok" if has_end and not fields.get("error") else "info"
    kind = _TYPES.get(str(fields[name]).lower())
    if kind is None:
        raise MalformedRecord(f"{fields[name]!r:.60} is not one of ok, fail, unknown", number, name)
    if kind == "ok" and not has_end:
        raise MalformedRecord("is missing, although the outcome is ok", number, "end")
    return kind


class _CallObjectCodec(Struct, frozen=True):
    """The codec for dicts that hold their ``call`` as an object."""

    operations: Sequence[Mapping[Any, Any]]
    vocabulary: Vocabulary = Vocabulary(frozenset())

    def adapt_to(self, entries: Sequence[HistoryEntry]) -> Self:
        del entries
        return self

    def read(
        self, invocation: HistoryEntry, completion: HistoryEntry | None
    ) -> Iterable[DecodedOp]:
        fields = self.operations[invocation.number]
        call: Call | None = fields.get("call")
        if call is None:
            raise CodecError("is missing, although other operations have one", invocation, "call")
        if completion is None or completion.type != "ok":
            return (DecodedOp(call, outcome_without_answer(completion)),)

        answers: tuple[Any, ...] = ()
        if completion.is_return_value or "value" in fields:
            answers = _answers_of(call, freeze_data(completion.value))
        if not is_valid_answer_count(call, len(answers)):
            raise CodecError(f"does not fit {call!r:.60}", invocation, "result")
        return (DecodedOp(call, Ok(*answers)),)


def _answers_of(call: Call, result: object) -> tuple[Any, ...]:
    if isinstance(call, Txn) and isinstance(result, tuple):
        return result  # It has an answer for each step.
    if result is None and not is_valid_answer_count(call, 1):
        return ()  # The result ``None`` of a call such as a write is no answer.
    return (result,)
