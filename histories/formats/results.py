"""Take the answer of a call from its field ``result``, which Jepsen's own entries do not have."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from hearsay.histories.formats.codec import CodecError
from hearsay.histories.formats.codecs.base import to_edn
from hearsay.histories.formats.entry import Data, HistoryEntry
from hearsay.histories.formats.fields import error_in_answer

_CONDITIONAL: Final = frozenset({"cas", "insert", "create", "put-if-absent", "insert-if-absent"})


def with_results(entries: Sequence[HistoryEntry]) -> list[HistoryEntry]:
    """Return the entries, which are in order of time, with each ``result`` as the value.

    Raises:
        CodecError: A result denies that its call was ok, or has two meanings.
    """
    arguments: dict[int, Data] = {}
    answered = []
    for entry in entries:
        if entry.type == "invoke":
            arguments[entry.process] = entry.value
        if entry.type == "ok" and entry.result_field is not None:
            answered.append(_with_result(entry, entry.result_field, arguments.get(entry.process)))
        else:
            answered.append(entry)
    return answered


def _with_result(entry: HistoryEntry, name: str, argument: Data) -> HistoryEntry:
    result = entry.record[name]
    if error := error_in_answer(entry.f, argument, result):
        problem = f"the type is ok, but the result is {error[:40]!r}; make that fail or info"
        raise CodecError(problem, entry, "result")

    # A value that says more than the invocation is the answer: a read may have the value 5, and
    # the result true.
    if entry.value is not None and (result is None or entry.value != argument):
        return entry

    extra = {other: item for other, item in (entry.extra or {}).items() if other != name}
    completion = replace(
        entry,
        value=result,
        is_return_value=True,
        unknown_fields=tuple(extra),
        extra=extra,
        missing=entry.missing - {"value"},
    )
    refuse_vague_result(completion, argument)
    return completion


def refuse_vague_result(completion: HistoryEntry, argument: Data) -> None:
    """Raise ``CodecError`` if a conditional write answers with 0.

    Redis and SQL mean that nothing was written, a C function means success, and the 0 may also be
    the value that a compare-and-set has found.
    """
    if completion.f in _CONDITIONAL and type(completion.value) is int and not completion.value:
        raise CodecError(
            f"{completion.f} {to_edn(argument)[:40]} answers 0, which does not say whether it"
            " wrote; answer true or false",
            completion,
            "result",
        )
