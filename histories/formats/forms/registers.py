"""Parse histories of objects that hold a single value: registers, and strings with appends."""

from __future__ import annotations

from dataclasses import dataclass
from typing import ClassVar

from hearsay.histories.call import Append, Call, CompareAndSet, Ok, Read, Write
from hearsay.histories.formats.entry import Data, HistoryEntry
from hearsay.histories.formats.form import LeftOut, Unreadable, Vocabulary
from hearsay.histories.formats.forms.base import NIL, Objects, scalar


@dataclass(frozen=True, slots=True)
class Registers(Objects):
    """The form of registers: ``:read``, ``:write 3``, and ``:cas [expected replacement]``."""

    vocabulary: ClassVar = Vocabulary(frozenset({"read", "write", "cas"}))
    only_key: ClassVar = "register"

    def call(self, key: str, value: Data, asked: HistoryEntry) -> Call:
        match asked.f:
            case "read" | "get" | "read-init":
                return Read(key)
            case "write" | "put" | "set":
                return Write(key, scalar(value))
            case "cas":
                match value:
                    case [expected, replacement]:
                        return CompareAndSet(key, scalar(expected), scalar(replacement))
                    case _:
                        raise Unreadable(
                            "a compare-and-set needs two values, [expected replacement]", asked
                        )
            case _:
                raise self.unknown(asked)

    def answer(self, call: Call, asked: Data, told: Data, answered: HistoryEntry) -> Ok | LeftOut:
        match call:
            case Read():
                return NIL if told is None and not self.nil_is_absent else Ok((scalar(told),))
            case CompareAndSet(expected=expected):
                return Ok((expected,))
            case _:
                return Ok()


@dataclass(frozen=True, slots=True)
class Texts(Objects):
    """Parses ``:put``, ``:append`` and ``:get`` on strings, as in Porcupine's key-value tests."""

    vocabulary: ClassVar = Vocabulary(frozenset({"read", "write", "append"}))
    only_key: ClassVar = "text"

    def call(self, key: str, value: Data, asked: HistoryEntry) -> Call:
        match asked.f:
            case "read" | "get":
                return Read(key)
            case "write" | "put" | "set":
                return Write(key, scalar(value))
            case "append":
                return Append(key, scalar(value))
            case _:
                raise self.unknown(asked)

    def answer(self, call: Call, asked: Data, told: Data, answered: HistoryEntry) -> Ok | LeftOut:
        if not isinstance(call, Read):
            return Ok()
        return NIL if told is None and not self.nil_is_absent else Ok((scalar(told),))
