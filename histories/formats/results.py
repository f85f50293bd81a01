"""Interpret what calls have returned, where a file has that beside or in place of a value."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from hearsay.histories.formats.codec import CodecError
from hearsay.histories.formats.codecs.base import READS, to_edn
from hearsay.histories.formats.entry import RESULT_FIELD, Data, HistoryEntry
from hearsay.histories.formats.fields import (
    FIELD_NAMES,
    UPDATES,
    error_text,
    plain_name,
    type_named,
)

_CONDITIONAL: Final = frozenset({"cas", "insert", "create", "put-if-absent"})
_WORD_CHARS_MAX: Final = 20
_ERROR_NAMES: Final = (*FIELD_NAMES["error"], *FIELD_NAMES["exception"])
_SOUNDS_LIKE_ERROR: Final = re.compile(
    r"^(?:Err[A-Z]|ERR\b)|(?i:(?:error|exception|timed? ?out|refused|unavailable)\b)"
)


def with_results(entries: Sequence[HistoryEntry]) -> list[HistoryEntry]:
    """Return Jepsen's entries, which are in order of time, with the results that are answers.

    Some tests keep the driver's raw reply in ``:result``, and the answer in ``:value``. So the
    results of a function count only if none of its completions has a value of its own.
    """
    answered_by_value = {
        completion.f
        for argument, completion in _with_arguments(entries)
        if completion.type == "ok" and completion.value not in (None, argument)
    }

    def is_answer(entry: HistoryEntry, result: Data) -> bool:
        if entry.f in UPDATES:  # Most results of an update are receipts.
            return result is False or _is_vague(entry.f, result)
        if entry.f == "txn" and not isinstance(result, list):
            return result is False
        return entry.f not in answered_by_value and result is not None

    def with_result(entry: HistoryEntry) -> HistoryEntry:
        name = entry.result_field
        if entry.type != "ok" or name is None or not is_answer(entry, entry.record[RESULT_FIELD]):
            return entry
        extra = {other: item for other, item in (entry.extra or {}).items() if other != name}
        return replace(
            entry,
            value=entry.record[RESULT_FIELD],
            is_return_value=True,
            unknown_fields=tuple(extra),
            extra=extra,
            missing=entry.missing - {"value"},
        )

    return list(map(with_result, entries))


def _with_arguments(entries: Sequence[HistoryEntry]) -> Iterator[tuple[Data, HistoryEntry]]:
    """Yield each completion after the value of its invocation."""
    arguments: dict[int, Data] = {}
    for entry in entries:
        if entry.type == "invoke":
            arguments[entry.process] = entry.value
        else:
            yield arguments.get(entry.process), entry


def refuse_vague_answers(entries: Sequence[HistoryEntry], *, zero_is_unused: bool) -> None:
    """Raise ``CodecError`` for an answer that may mean that its call was not ok.

    A write that answers "timeout" has probably timed out, unless some call has written that text.
    With ``zero_is_unused``, an answer of 0 is only a field that Go had to write.
    """
    returned = [entry for entry in entries if entry.type == "ok" and entry.is_return_value]
    vague = [entry for entry in returned if _is_vague(entry.f, entry.value)]
    if zero_is_unused:
        vague = [entry for entry in vague if entry.value]
    if not vague:
        return

    # A swap may return the text "failed" that an earlier call has stored. But 0 is vague anyway.
    written = {to_edn(entry.value) for entry in entries if entry.type == "invoke"}
    for entry in vague:
        if not entry.value or to_edn(entry.value) not in written:
            raise CodecError(
                f"the answer {to_edn(entry.value)[:40]} may say that the {entry.f} was not ok; say"
                " how it ended with ok, fail or unknown as its type or status, and let a call whose"
                " condition did not hold answer false",
                entry,
            )


def _is_vague(f: str, answer: Data) -> bool:
    if type(answer) is int:
        # Redis and SQL mean that nothing was written, and a function of C means success.
        return answer == 0 and f in _CONDITIONAL
    if not answer or (f not in UPDATES and f not in READS):
        return False
    if isinstance(answer, dict):
        return any(error_text(answer[name]) for name in answer if plain_name(name) in _ERROR_NAMES)
    if not isinstance(answer, str):
        return False

    # The text of a key may contain any word, and reads and appends return that text.
    may_be_stored_text = f in READS or f == "append"
    is_error = not may_be_stored_text and error_text(answer) and _SOUNDS_LIKE_ERROR.search(answer)
    return bool(is_error) or (
        len(answer) <= _WORD_CHARS_MAX and type_named(answer) in ("fail", "info")
    )
