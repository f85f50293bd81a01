"""The forms of sets, lists and queues."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import ClassVar

from hearsay.histories.call import Add, Append, Call, Contains, Dequeue, Enqueue, Ok, Read, Remove
from hearsay.histories.formats.entry import Data, HistoryEntry
from hearsay.histories.formats.form import Exchange, LeftOut, Reading, Unreadable, Vocabulary
from hearsay.histories.formats.forms.base import NIL, Objects, elements, in_edn, scalar


@dataclass(frozen=True, slots=True)
class Sets(Objects):
    """The form of sets: ``:add 3``, ``:remove 3``, ``:contains 3``, and ``:read`` of the set."""

    vocabulary: ClassVar = Vocabulary(frozenset({"read", "add", "remove", "contains"}))
    only_key: ClassVar = "set"

    def call(self, key: str, value: Data, asked: HistoryEntry) -> Call:
        match asked.f:
            case "read" | "get":
                return Read(key)
            case "add" | "broadcast" | "write" | "insert":
                return Add(key, scalar(value))
            case "remove" | "delete":
                return Remove(key, scalar(value))
            case "contains":
                return Contains(key, scalar(value))
            case _:
                raise self.unknown(asked)

    def answer(self, call: Call, asked: Data, told: Data, answered: HistoryEntry) -> Ok | LeftOut:
        match call:
            case Read():
                if not isinstance(told, list | dict | None):
                    # Other tools also call an add "write", so this may be a register's history.
                    raise Unreadable(
                        f"a read of a set must return a collection, not {in_edn(told)}", answered
                    )
                return _collection(told, self.nil_is_absent)
            case Remove():
                return Ok((told if isinstance(told, bool) else True,))
            case Contains():
                if not isinstance(told, bool):
                    raise Unreadable("a :contains must return true or false", answered)
                return Ok((told,))
            case _:
                return Ok()


@dataclass(frozen=True, slots=True)
class Lists(Objects):
    """The form of lists: ``:append 3``, and ``:read`` of the whole list."""

    vocabulary: ClassVar = Vocabulary(frozenset({"read", "append"}))
    only_key: ClassVar = "list"

    def call(self, key: str, value: Data, asked: HistoryEntry) -> Call:
        match asked.f:
            case "read" | "get":
                return Read(key)
            case "append" | "add":
                return Append(key, scalar(value))
            case _:
                raise self.unknown(asked)

    def answer(self, call: Call, asked: Data, told: Data, answered: HistoryEntry) -> Ok | LeftOut:
        if not isinstance(call, Read):
            return Ok()
        return _collection(told, self.nil_is_absent)


@dataclass(frozen=True, slots=True)
class Queues(Objects):
    """The form of queues: ``:enqueue 3``, ``:dequeue`` of an element or nil, and ``:drain``.

    A drain returns all elements that it took.  It stands for one dequeue per element, each of which
    happened at some time during the drain.
    """

    vocabulary: ClassVar = Vocabulary(frozenset({"enqueue", "dequeue"}))
    only_key: ClassVar = "queue"

    def read(self, asked: HistoryEntry, answered: HistoryEntry | None) -> Iterator[Reading]:
        if asked.f != "drain":
            yield from super(Queues, self).read(asked, answered)
            return
        if answered is None or answered.type == "info":
            raise Unreadable(
                "the queue cannot be checked: this drain has an unknown outcome,"
                " so it may have removed any element",
                asked,
                "f",
            )
        if answered.type == "fail":
            return
        key = self.split(asked)[0]
        taken = self.split(answered)[1]
        if not isinstance(taken, list):
            raise Unreadable("a drain must return a list of all elements that it took", answered)
        for element in taken:
            yield Exchange(Dequeue(key), Ok((scalar(element),)))

    def call(self, key: str, value: Data, asked: HistoryEntry) -> Call:
        match asked.f:
            case "enqueue" | "push" | "insert" | "offer":
                return Enqueue(key, scalar(value))
            case "dequeue" | "pop" | "poll" | "delete-min":
                return Dequeue(key)
            case _:
                raise self.unknown(asked)

    def answer(self, call: Call, asked: Data, told: Data, answered: HistoryEntry) -> Ok | LeftOut:
        return Ok((scalar(told),)) if isinstance(call, Dequeue) and told is not None else Ok()


def _collection(told: Data, nil_is_absent: bool) -> Ok | LeftOut:
    """Return the outcome of a read of a whole set or list, given the value that the read saw.

    A read of nil saw an empty collection if ``nil_is_absent``; otherwise it is left out.
    """
    if told is None:
        return Ok(((),)) if nil_is_absent else NIL
    return Ok((elements(told),))
