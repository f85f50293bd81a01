"""The forms of counters, locks and identifiers."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import ClassVar, Final

from hearsay.histories.call import Acquire, Call, GenerateId, Increment, Ok, Read, Release, Txn
from hearsay.histories.formats.entry import Data, HistoryEntry
from hearsay.histories.formats.form import Exchange, LeftOut, Reading, Unreadable, Vocabulary
from hearsay.histories.formats.forms.base import NIL, Objects, in_words, integer, is_integer, scalar

_TELL_SUMS: Final = frozenset({"", "read", "get", "add", "increment", "inc", "txn"})
NO_SUM: Final = LeftOut("reads whose answer is not a whole number")


@dataclass(frozen=True, slots=True)
class Counters(Objects):
    """The form of counters: ``:add 3``, ``:increment``, ``:decrement``, and ``:read`` of the sum.

    A read may return the sums of several counters at once, ``{:x 1, :y 0}``.
    """

    vocabulary: ClassVar = Vocabulary(
        frozenset({"read", "increment", "txn"}), steps=frozenset({"read"})
    )
    only_key: ClassVar = "counter"

    def read(self, asked: HistoryEntry, answered: HistoryEntry | None) -> Iterator[Reading]:
        match answered:
            case HistoryEntry(type="ok", value=dict() as sums) if asked.f in _TELL_SUMS:
                reads = tuple(Read(in_words(key)) for key in sums)
                yield Exchange(Txn("", reads), Ok(tuple(map(scalar, sums.values()))))
            case _:
                yield from super(Counters, self).read(asked, answered)

    def call(self, key: str, value: Data, asked: HistoryEntry) -> Call:
        match asked.f:
            case "read" | "get":
                return Read(key)
            case "add" | "increment" | "inc":
                return Increment(key, 1 if value is None else integer(value, asked))
            case "decrement" | "dec":
                return Increment(key, -1 if value is None else -integer(value, asked))
            case _:
                raise self.unknown(asked)

    def answer(self, call: Call, asked: Data, told: Data, answered: HistoryEntry) -> Ok | LeftOut:
        if isinstance(call, Increment):
            # If the invocation has a number, the answer only repeats it: it is not the sum.
            return Ok((told,)) if asked is None and is_integer(told) else Ok()
        if told is None:
            return Ok((None,)) if self.nil_is_absent else NIL
        return Ok((scalar(told),)) if is_integer(told) else NO_SUM


@dataclass(frozen=True, slots=True)
class Locks(Objects):
    """The form of lock tests: a process calls ``:acquire``, owns the lock, calls ``:release``.

    If the invocation's value is a positive integer, it is the number of permits. An acquisition may
    return a fencing token, by itself or as ``:fence`` in a map.
    """

    vocabulary: ClassVar = Vocabulary(frozenset({"acquire", "release"}))
    only_key: ClassVar = "lock"

    def call(self, key: str, value: Data, asked: HistoryEntry) -> Call:
        permits = value if is_integer(value) and value > 0 else 1
        match asked.f:
            case "acquire" | "lock":
                return Acquire(key, asked.process, permits)
            case "release" | "unlock":
                return Release(key, asked.process, permits)
            case _:
                raise self.unknown(asked)

    def answer(self, call: Call, asked: Data, told: Data, answered: HistoryEntry) -> Ok | LeftOut:
        if not isinstance(call, Acquire):
            return Ok()
        if isinstance(told, dict):
            tokens = [told[name] for name in ("fence", "token", "fencing-token") if name in told]
            told = tokens[0] if tokens else None
            return Ok((told,)) if is_integer(told) else Ok()
        return Ok((told,)) if asked is None and is_integer(told) else Ok()


@dataclass(frozen=True, slots=True)
class Identifiers(Objects):
    """The form of unique-ID tests, in which each ``:generate`` call returns a new identifier."""

    vocabulary: ClassVar = Vocabulary(frozenset({"generate-id"}))
    only_key: ClassVar = "ids"

    def call(self, key: str, value: Data, asked: HistoryEntry) -> Call:
        if asked.f not in ("generate", "generate-id"):
            raise self.unknown(asked)
        return GenerateId(key)

    def answer(self, call: Call, asked: Data, told: Data, answered: HistoryEntry) -> Ok | LeftOut:
        if told is None:
            raise Unreadable("a generate call must return the new identifier", answered)
        return Ok((scalar(told),))
