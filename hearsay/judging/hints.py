"""Suggest the options of ``hearsay check`` that would judge a file rightly.

That a model knows a file's calls is not enough: ``--model set`` can read broadcasts, but would
demand that every read is up to date. So each suggestion follows from what the file shows about its
test, and where the file cannot show what the system guarantees, the suggestion names the promise.
"""

from __future__ import annotations

import json
import shlex
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Final, Self

from hearsay.histories.beginning import first_seen
from hearsay.histories.call import Failed, Ok, Read, Txn, Write, functions_of
from hearsay.histories.errors import MalformedHistory
from hearsay.histories.formats.codec import Codec, Unreadable, Vocabulary
from hearsay.histories.formats.codec import Reading as Exchanged
from hearsay.histories.formats.entry import HistoryEntry
from hearsay.histories.formats.operations import assemble
from hearsay.histories.formats.read import Reading
from hearsay.histories.history import History
from hearsay.histories.notation import describe_key, describe_value
from hearsay.histories.values import identity
from hearsay.judging.check_spec import CheckOptions, check_spec_of

_ENTRIES_MAX: Final = 20_000
"""Suggestions are tried on at most this many entries, from the beginning of a file."""


@dataclass(frozen=True, slots=True)
class _Shown:
    """A file's format, the names of its calls, and its history in some form."""

    format: str
    functions: frozenset[str]
    history: History

    def calls(self, *names: str) -> bool:
        return not self.functions.isdisjoint(names)

    def reads(self, kind: type) -> bool:
        """Return whether some read saw a value of this type."""
        return any(
            isinstance(op.outcome.values[0], kind)
            for op in self.history.ops
            if isinstance(op.call, Read) and isinstance(op.outcome, Ok)
        )

    def repeats_writes(self) -> bool:
        """Return whether transactions write some value twice to the same key."""
        written = [
            (op.call.key, step.key, identity(step.value))
            for op in self.history.ops
            if isinstance(op.call, Txn) and not isinstance(op.outcome, Failed)
            for step in op.call.micro
            if isinstance(step, Write)
        ]
        return len(set(written)) < len(written)


@dataclass(frozen=True, slots=True)
class _Kind:
    """A kind of test: options that read its files, how to recognize them, and what to suggest."""

    asked: CheckOptions
    shows: Callable[[_Shown], bool] = lambda _: True
    advice: str = ""

    def __str__(self) -> str:
        model, workload = self.asked.model, self.asked.workload
        return (f"--model {model}" if model else f"--workload {workload}") + self.advice


_ISOLATION: Final = ", with --consistency-model for the isolation that the system guarantees"
_FRESH: Final = ", if every answer must be up to date"
_KINDS: Final = (
    _Kind(CheckOptions(model="key-value-store"), lambda file: file.format == "etcd-report"),
    _Kind(CheckOptions(workload="append"), advice=_ISOLATION),
    _Kind(CheckOptions(workload="wr"), lambda file: not file.repeats_writes(), _ISOLATION),
    _Kind(CheckOptions(model="multi-register"), advice=", if it guarantees strict serializability"),
    _Kind(
        CheckOptions(model="key-value-store"), advice=", if it guarantees strict serializability"
    ),
    _Kind(CheckOptions(workload="broadcast"), lambda file: file.calls("broadcast")),
    _Kind(CheckOptions(workload="bank"), lambda file: file.calls("transfer")),
    _Kind(CheckOptions(workload="kafka")),
    _Kind(CheckOptions(workload="echo"), lambda file: file.calls("echo")),
    _Kind(CheckOptions(workload="unique-ids")),
    _Kind(CheckOptions(model="cas-register")),
    _Kind(CheckOptions(model="set"), lambda file: file.calls("remove", "contains"), _FRESH),
    _Kind(CheckOptions(workload="set-full"), lambda file: file.reads(tuple)),
    _Kind(CheckOptions(workload="counter"), lambda file: file.reads(int)),
    _Kind(CheckOptions(model="list-append"), lambda file: file.reads(tuple), _FRESH),
    _Kind(CheckOptions(model="kv"), lambda file: file.reads(str), _FRESH),
    _Kind(CheckOptions(workload="total-queue"), lambda file: file.calls("drain")),
    _Kind(
        CheckOptions(model="queue"),
        advice=", if it is first in, first out; the models stack, priority-queue and"
        " unordered-queue guarantee other orders",
    ),
    _Kind(
        CheckOptions(model="mutex"),
        advice=", if it has one holder at a time and is not reentrant; the models"
        " reentrant-mutex, fenced-mutex and semaphore guarantee other things",
    ),
)
"""The kinds of tests that a file may be from; the first that fits is suggested."""


@dataclass(frozen=True, slots=True)
class _Survey:
    """A form that interprets nothing, and only keeps the first entries of a file."""

    entries: list[HistoryEntry] = field(default_factory=list)
    vocabulary: Vocabulary = Vocabulary(frozenset())  # noqa: RUF009  It is immutable.

    def suited_to(self, entries: Sequence[HistoryEntry], *, nil_is_absent: bool = False) -> Self:
        del nil_is_absent
        self.entries.extend(entries[:_ENTRIES_MAX])
        return self

    def read(self, asked: HistoryEntry, answered: HistoryEntry | None) -> Iterable[Exchanged]:
        del asked, answered
        return ()


def options_for(read: Callable[[Codec], Reading]) -> str:
    """Return the options that suit a file, such as "--workload bank"; "" if none are known.

    ``read`` reads the file in the form that it is given.
    """
    survey = _Survey()
    try:
        reading = read(survey)
    except MalformedHistory:
        return ""
    return next(map(str, _fitting(reading, survey.entries)), "")


def _fitting(reading: Reading, entries: Sequence[HistoryEntry]) -> Iterator[_Kind]:
    """Yield the kinds that fit a file.  Our own formats have no entries, and need no form."""
    for kind in _KINDS:
        codec, history = check_spec_of(kind.asked).codec, reading.history
        if entries:
            try:
                history = assemble(entries, codec, in_order=False).history
            except Unreadable:
                continue
        firsts = history.first_of_each_function()
        names = {entry.f for entry in entries} or {functions_of(op.call)[0] for op in firsts}
        if (
            firsts
            and all(codec.vocabulary.knows(op.call) for op in firsts)
            and kind.shows(_Shown(reading.format, frozenset(names), history))
        ):
            yield kind


def beginning_hint(history: History) -> str:
    """Return a hint to use ``--initial`` if a key had a value before any write; else ""."""
    seen = first_seen(history, untouched=True)
    if not seen:
        return ""
    key, value = next(iter(seen.items()))
    said = (
        f"{describe_key(key)} was read as {describe_value(value)} before any operation changed it."
    )
    unknown = "--initial unknown to accept whatever was read first."
    if len(set(map(identity, seen.values()))) > 1:
        # One value for all keys would turn the first reads of the others into violations.
        return f"{said} If the keys did not begin empty, add {unknown}"
    typed = shlex.quote(json.dumps(value))
    return f"{said} If that was its initial value, add --initial {typed}, or {unknown}"
