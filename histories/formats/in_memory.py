"""Read a history that a Python program holds: ``Op`` objects, or dicts.

The dicts become records such as a file has, and are then read as that file would be.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from datetime import datetime
from math import isfinite
from numbers import Real
from typing import Any, Final, Self

from msgspec import Struct, structs

from hearsay.base.units import Nanos
from hearsay.histories.calls.call import Call, Ok, Txn, function_of, is_valid_answer_count
from hearsay.histories.calls.values import freeze, freeze_call
from hearsay.histories.errors import MalformedHistory, UnsupportedValue
from hearsay.histories.formats.codec import Codec, CodecError, DecodedOp, Vocabulary
from hearsay.histories.formats.codecs.base import outcome_without_answer
from hearsay.histories.formats.detection import format_of_record
from hearsay.histories.formats.entry import EdnSet, HistoryEntry, MalformedRecord, freeze_data
from hearsay.histories.formats.fields import FIELD_NAMES, own_name, plain_name
from hearsay.histories.formats.foreign import transcript_of_records
from hearsay.histories.formats.parsed import ParsedHistory
from hearsay.histories.formats.rivals import assemble_with_rivals
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER, Op, replace_fields
from hearsay.histories.time_units import time_origin

_CALL_FIELD: Final = "call"
"""This field may hold the call as an object, in place of ``f`` and its arguments."""
_TIME_NAMES: Final = frozenset({*FIELD_NAMES["time"], *FIELD_NAMES["start"], *FIELD_NAMES["end"]})
_EMPTY_CELL_NAMES: Final = frozenset({*FIELD_NAMES["end"], *FIELD_NAMES["error"]})
"""A data frame has NaN or NaT in an empty cell, and these columns usually have some."""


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

    calls: dict[int, Call] = {}
    try:
        records = [_record(item, number, calls) for number, item in enumerate(items)]
        transcript = transcript_of_records(format_of_record(records[0]), enumerate(records), rename)
        if time_unit is not None:
            transcript = structs.replace(transcript, time_unit=time_unit)
        parsed = assemble_with_rivals(transcript, _CallObjectCodec(calls) if calls else codec)
    except MalformedRecord as error:
        raise _item_error(items, error.number, error.field, error.problem) from error
    except CodecError as error:
        entry = error.entry
        raise _item_error(items, entry.number, error.field, error.problem, entry) from error
    return replace(parsed, format="dicts")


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
    """Return whether the items are Jepsen's entries, two for each operation."""
    if isinstance(items, History) or not items or not isinstance(items[0], Mapping):
        return False
    return format_of_record(dict(items[0])) == "jepsen"


def _item_error(
    items: Sequence[object],
    number: int,
    field: str,
    problem: str,
    entry: HistoryEntry | None = None,
) -> MalformedHistory:
    item = items[number]
    name = own_name(field, item if isinstance(item, Mapping) else (), entry)
    return MalformedHistory(problem, file=f"item {number}", field=name or None)


def _record(item: object, number: int, calls: dict[int, Call]) -> dict[Any, Any]:
    """Return a dict with values such as a file's parser gives; a call object goes to ``calls``."""
    if not isinstance(item, Mapping):
        raise MalformedRecord(
            f"{item!r:.60} is not a dict; give only dicts, or only Op objects", number
        )
    record: dict[Any, Any] = {}
    for name, value in item.items():
        plain = plain_name(name)
        try:
            # As in Porcupine, "call" may also be the time at which the call began.
            if name == _CALL_FIELD and not isinstance(value, Real | datetime | str):
                calls[number] = freeze_call(value)
            elif isinstance(value, BaseException):
                record[name] = repr(value)
            elif plain in _EMPTY_CELL_NAMES and _is_empty_cell(value):
                record[name] = None
            elif plain in _TIME_NAMES and isinstance(value, datetime):
                record[name] = value.isoformat()
            else:
                record[name] = _to_data(freeze(value))
        except UnsupportedValue as error:
            raise MalformedRecord(str(error), number, str(name)) from error
    if number in calls:
        record["f"] = function_of(calls[number])
    return record


def _is_empty_cell(value: object) -> bool:
    if isinstance(value, datetime):
        return value != value  # noqa: PLR0124  This is how to recognize the NaT of pandas.
    return isinstance(value, Real) and not isfinite(value)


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


class _CallObjectCodec(Struct, frozen=True):
    """The codec for dicts that hold their ``call`` as an object."""

    calls: Mapping[int, Call]
    vocabulary: Vocabulary = Vocabulary(frozenset())

    def adapt_to(self, entries: Sequence[HistoryEntry]) -> Self:
        del entries
        return self

    def read(
        self, invocation: HistoryEntry, completion: HistoryEntry | None
    ) -> Iterable[DecodedOp]:
        call = self.calls.get(invocation.number)
        if call is None:
            raise CodecError("is missing, although other operations have one", invocation, "call")
        if completion is None or completion.type != "ok":
            return (DecodedOp(call, outcome_without_answer(completion)),)

        answers: tuple[Any, ...] = ()
        if completion.is_return_value or "value" in (invocation.record or ()):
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
