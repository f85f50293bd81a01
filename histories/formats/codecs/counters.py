"""The codecs of counters, locks and identifiers."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import ClassVar, Final

from hearsay.histories.call import Acquire, Call, GenerateId, Increment, Ok, Read, Release, Txn
from hearsay.histories.formats.codec import Exchange, LeftOut, Reading, Unreadable, Vocabulary
from hearsay.histories.formats.codecs.base import (
    NIL,
    Objects,
    answered_with,
    in_words,
    integer,
    is_integer,
    number,
    scalar,
    unused_argument,
    unused_fields,
)
from hearsay.histories.formats.entry import Data, HistoryEntry

_TELL_SUMS: Final = frozenset({"", "read", "get", "increment", "inc", "txn"})
NO_SUM: Final = LeftOut("reads whose answer is not a number")
_DIGITS: Final = re.compile(r"-?[0-9]{1,18}")
_TOKENS: Final = ("fence", "token", "fencing-token")


@dataclass(frozen=True, slots=True)
class Counters(Objects):
    """The codec of counters: ``:add 3``, ``:increment``, ``:decrement``, and ``:read`` of the sum.

    A read may return the sums of several counters at once, ``{:x 1, :y 0}``.
    """

    vocabulary: ClassVar = Vocabulary(
        frozenset({"read", "increment", "txn"}), steps=frozenset({"read"})
    )
    only_key: ClassVar = "counter"
    is_filled_in: ClassVar = False

    def read(self, asked: HistoryEntry, answered: HistoryEntry | None) -> Iterator[Reading]:
        tells_sums = asked.f in _TELL_SUMS or (asked.f == "add" and asked.value is None)
        match answered:
            case HistoryEntry(type="ok", value=dict() as sums) if tells_sums:
                reads = tuple(Read(in_words(key)) for key in sums)
                yield Exchange(Txn("", reads), Ok(*map(scalar, map(number, sums.values()))))
                named = asked.value if isinstance(asked.value, list | dict) else [asked.value]
                if not {read.key for read in reads}.issuperset(map(in_words, named)):
                    yield from unused_argument(asked.value, asked)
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

    def answer(
        self, call: Call, given: Data, output: Data, entry: HistoryEntry
    ) -> Iterable[Reading]:
        if isinstance(call, Read) and isinstance(output, str) and _DIGITS.fullmatch(output):
            output = int(output)  # Stores such as Redis answer with a text.
        is_number = is_integer(output) or isinstance(output, float)
        # If an increment has an amount, the answer normally repeats it: it is not the sum.
        if is_number and (isinstance(call, Read) or given is None):
            return answered_with(call, scalar(number(output)))
        if isinstance(call, Increment):
            return super(Counters, self).answer(call, number(given), number(output), entry)
        if output is None:
            # To leave out a final read would hide that the whole counter is gone.
            return answered_with(call, None) if self.nil_is_absent or entry.final else (NIL,)
        return (NO_SUM,)


@dataclass(frozen=True, slots=True)
class Locks(Objects):
    """The codec of lock tests: a process calls ``:acquire``, owns the lock, calls ``:release``.

    If the invocation's value is a positive integer, it is the number of permits. An acquisition may
    return a fencing token, by itself or as ``:fence`` in a map.
    """

    vocabulary: ClassVar = Vocabulary(frozenset({"acquire", "release"}))
    only_key: ClassVar = "lock"
    is_filled_in: ClassVar = False

    def call(self, key: str, value: Data, asked: HistoryEntry) -> Call:
        permits = value if is_integer(value) and value > 0 else 1
        match asked.f:
            case "acquire" | "lock":
                return Acquire(key, asked.process, permits)
            case "release" | "unlock":
                return Release(key, asked.process, permits)
            case _:
                raise self.unknown(asked)

    def answer(
        self, call: Call, given: Data, output: Data, entry: HistoryEntry
    ) -> Iterable[Reading]:
        assert isinstance(call, Acquire | Release), "a lock has only these calls"
        match output:
            case dict() if isinstance(call, Acquire):
                tokens = [name for name in _TOKENS if is_integer(output.get(name))][:1]
                yield from answered_with(call, *(scalar(output[name]) for name in tokens))
                yield from unused_fields(output, *tokens)
            case _ if isinstance(call, Acquire) and given is None and is_integer(output):
                yield from answered_with(call, output)
            case _:
                yield from super(Locks, self).answer(call, given, output, entry)
        if given != call.permits:
            yield from unused_argument(given, entry)


@dataclass(frozen=True, slots=True)
class Identifiers(Objects):
    """The codec of unique-ID tests, in which each ``:generate`` call returns a new identifier."""

    vocabulary: ClassVar = Vocabulary(frozenset({"generate-id"}))
    only_key: ClassVar = "ids"

    def call(self, key: str, value: Data, asked: HistoryEntry) -> Call:
        if asked.f not in ("generate", "generate-id"):
            raise self.unknown(asked)
        return GenerateId(key)

    def answer(
        self, call: Call, given: Data, output: Data, entry: HistoryEntry
    ) -> Iterable[Reading]:
        if output is None or output is False:
            raise Unreadable("a generate call must return the new identifier", entry)
        return answered_with(call, scalar(output))
