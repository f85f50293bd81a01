"""Suggest the options of ``hearsay check`` that would check a file rightly.

That a model knows a file's calls is not enough: ``--model set`` can read broadcasts, but would
demand that every read is up to date. So each suggestion follows from what the file shows about its
test, and where the file cannot show what the system guarantees, the suggestion names the guarantee.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Final, Self

from msgspec import Struct

from hearsay.analysis.checker_choice.check_spec import CheckOptions, check_spec_of
from hearsay.base.printable import printable_json
from hearsay.base.shell_words import quote_word
from hearsay.checker.unknown_initial_state.unwritten_values import unwritten_values
from hearsay.histories.calls.call import (
    Failed,
    Ok,
    Txn,
    functions_of,
    written_value,
)
from hearsay.histories.calls.values import value_key
from hearsay.histories.errors import MalformedHistory
from hearsay.histories.formats.assembly import assemble
from hearsay.histories.formats.codec import Codec, CodecError, Decoded, Vocabulary
from hearsay.histories.formats.entry import HistoryEntry
from hearsay.histories.formats.parsed import ParsedHistory
from hearsay.histories.formats.transcript import Transcript
from hearsay.histories.history import History
from hearsay.histories.initial_state import infer_initial_values
from hearsay.histories.op import Op
from hearsay.histories.text.abridging import abridge
from hearsay.histories.text.notation import describe_key

_ENTRIES_MAX: Final = 20_000
"""Suggestions are tried on at most this many entries, from the file's beginning; a guess."""


class _FileFeatures(Struct, frozen=True):
    """A file's format, the names of its calls, and its history as some codec reads it."""

    format: str
    functions: frozenset[str]
    history: History

    def has_call(self, *names: str) -> bool:
        return not self.functions.isdisjoint(names)

    def has_read_of(self, kind: type) -> bool:
        """Return whether some read outside a transaction saw a value of this type."""
        return any(
            isinstance(op.outcome.values[0], kind)
            for op in self.history.ops
            if op.call.read_only and not isinstance(op.call, Txn) and isinstance(op.outcome, Ok)
        )

    def repeats_writes(self) -> bool:
        """Return whether transactions write some value twice to a key; deletes do not count."""
        written = [
            (op.call.key, step.key, value_key(value))
            for op in self.history.ops
            if isinstance(op.call, Txn) and not isinstance(op.outcome, Failed)
            for step in op.call.micro
            if not step.read_only and (value := written_value(step)) is not None
        ]
        return len(set(written)) < len(written)


class _Suggestion(Struct, frozen=True):
    """A kind of test.  It fits a file if the codec of its ``options`` knows all calls there.

    Attributes:
        also_requires: What tells it from other kinds of tests that have the same calls.
        advice: A text that is shown after the options.
    """

    options: CheckOptions
    also_requires: Callable[[_FileFeatures], bool] = lambda _: True
    advice: str = ""

    def __str__(self) -> str:
        model, workload = self.options.model, self.options.workload
        return (f"--model {model}" if model else f"--workload {workload}") + self.advice


_ISOLATION_ADVICE: Final = ", with --consistency-model for the isolation that the system guarantees"
_FRESHNESS_ADVICE: Final = ", if every answer must be up to date"
_SUGGESTIONS: Final = (
    _Suggestion(CheckOptions(model="key-value-store"), lambda file: file.format == "etcd-report"),
    _Suggestion(CheckOptions(workload="append"), advice=_ISOLATION_ADVICE),
    _Suggestion(
        CheckOptions(workload="wr"), lambda file: not file.repeats_writes(), _ISOLATION_ADVICE
    ),
    _Suggestion(
        CheckOptions(model="multi-register"),
        advice=", if the system guarantees strict serializability",
    ),
    _Suggestion(
        CheckOptions(model="key-value-store"),
        advice=", if the system guarantees strict serializability",
    ),
    _Suggestion(CheckOptions(workload="broadcast"), lambda file: file.has_call("broadcast")),
    _Suggestion(CheckOptions(workload="bank"), lambda file: file.has_call("transfer")),
    _Suggestion(CheckOptions(workload="kafka")),
    _Suggestion(CheckOptions(workload="echo"), lambda file: file.has_call("echo")),
    _Suggestion(CheckOptions(workload="unique-ids")),
    _Suggestion(CheckOptions(model="cas-register")),
    _Suggestion(
        CheckOptions(model="set"),
        lambda file: file.has_call("remove", "contains"),
        _FRESHNESS_ADVICE,
    ),
    _Suggestion(CheckOptions(workload="set-full"), lambda file: file.has_read_of(tuple)),
    _Suggestion(CheckOptions(workload="counter"), lambda file: file.has_read_of(int)),
    _Suggestion(
        CheckOptions(model="list-append"), lambda file: file.has_read_of(tuple), _FRESHNESS_ADVICE
    ),
    _Suggestion(CheckOptions(model="kv"), lambda file: file.has_read_of(str), _FRESHNESS_ADVICE),
    _Suggestion(CheckOptions(workload="total-queue"), lambda file: file.has_call("drain")),
    _Suggestion(
        CheckOptions(model="queue"),
        advice=", if the queue is first in, first out; the models stack, priority-queue and"
        " unordered-queue guarantee other orders",
    ),
    _Suggestion(
        CheckOptions(model="mutex"),
        advice=", if the lock has one holder at a time and is not reentrant; otherwise use the"
        " model reentrant-mutex, fenced-mutex or semaphore",
    ),
)
"""The kinds of tests that a file may be from; the first that fits is suggested."""


@dataclass(frozen=True, slots=True)
class _SamplingCodec:
    """A codec that interprets nothing, and only keeps the first entries of a file."""

    entries: list[HistoryEntry] = field(default_factory=list)
    vocabulary: Vocabulary = Vocabulary(frozenset())  # noqa: RUF009  It is immutable.

    def adapt_to(self, entries: Sequence[HistoryEntry]) -> Self:
        self.entries.extend(entries[:_ENTRIES_MAX])
        return self

    def read(self, invocation: HistoryEntry, completion: HistoryEntry | None) -> Iterable[Decoded]:
        del invocation, completion
        return ()


def suggest_options(read: Callable[[Codec], ParsedHistory]) -> str:
    """Return the options that suit a file, such as "--workload bank"; "" if none are known.

    ``read`` reads the file with the codec that it is given.
    """
    sampler = _SamplingCodec()
    try:
        parsed = read(sampler)
    except MalformedHistory:
        return ""
    return next(map(str, _matching_suggestions(parsed, sampler.entries)), "")


def _matching_suggestions(
    parsed: ParsedHistory, entries: Sequence[HistoryEntry]
) -> Iterator[_Suggestion]:
    """Yield the kinds that fit a file.  Our own formats have no entries, and need no codec."""
    is_own_format = not entries
    for suggestion in _SUGGESTIONS:
        codec = check_spec_of(suggestion.options).codec
        if is_own_format:
            history = parsed.history
            names = {functions_of(op.call)[0] for op in history.first_of_each_function()}
        else:
            try:
                history = assemble(Transcript(entries, in_order=False), codec).history
            except CodecError:
                continue
            names = {entry.f for entry in entries}

        sample_ops = history.first_of_each_function()
        if not sample_ops or not all(codec.vocabulary.allows(op.call) for op in sample_ops):
            continue
        if suggestion.also_requires(_FileFeatures(parsed.format, frozenset(names), history)):
            yield suggestion


def initial_state_hint(history: History, evidence: Iterable[Op], *, in_real_time: bool) -> str:
    """Return a hint to use ``--initial`` if ``evidence`` shows a value that nobody wrote; else "".

    With ``in_real_time``, a write counts only if it began before the value was seen.
    """
    found = next(unwritten_values(history, evidence, in_real_time=in_real_time), None)
    if found is None:
        return ""

    key, value = found
    message = (
        f"Key {describe_key(key)} held {abridge(value)}, which no operation had tried to write."
    )
    unknown = "--initial unknown to accept whatever was read first."
    seen = infer_initial_values(history)
    # Suggest a single initial value only if this key has one, and all other keys agree with it.
    if key not in seen or len(set(map(value_key, seen.values()))) > 1:
        # One value for all keys would turn the first reads of the others into violations.
        return f"{message} If the keys did not begin empty, add {unknown}"
    try:
        quoted = quote_word(printable_json(seen[key]))
    except TypeError:  # JSON has no sets.
        return f"{message} If it did not begin empty, add {unknown}"
    return f"{message} If it did not begin empty, add --initial {quoted}, or {unknown}"
