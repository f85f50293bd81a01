"""The codecs of sets, lists and queues."""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import ClassVar, Self

from hearsay.histories.call import (
    UNTOLD,
    Add,
    Append,
    Call,
    Contains,
    Dequeue,
    Enqueue,
    Indeterminate,
    Ok,
    Read,
    Remove,
)
from hearsay.histories.formats.codec import Exchange, Reading, Unreadable, Vocabulary
from hearsay.histories.formats.codecs.base import (
    Objects,
    answered_with,
    elements,
    in_edn,
    in_order,
    outcome_without_answer,
    scalar,
    unused_answer,
    unused_argument,
)
from hearsay.histories.formats.entry import Data, HistoryEntry
from hearsay.histories.values import identity


@dataclass(frozen=True, slots=True)
class Sets(Objects):
    """The codec of sets: ``:add 3``, ``:remove 3``, ``:contains 3``, and ``:read`` of the set.

    A read of nil saw the empty set, as in Jepsen.
    """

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

    def answer(
        self, call: Call, given: Data, output: Data, entry: HistoryEntry
    ) -> Iterable[Reading]:
        match call, output:
            case Read(), list() | dict() | None:
                return answered_with(call, elements(output or []))
            case Read(), _:
                # Other tools also call an add "write", so this may be a register's history.
                raise Unreadable(
                    f"a read of a set must return a collection, not {in_edn(output)}", entry
                )
            case Remove() | Contains(), bool() as was_there:
                return answered_with(call, was_there)
            case Remove(), _:
                return *answered_with(call, UNTOLD), *unused_answer(given, output, entry)
            case Contains(), _:
                raise Unreadable("a :contains must return true or false", entry)
            case Add(element=element), False if entry.returned:
                return answered_with(Contains(call.key, element), True)  # It was there already.
            case _:
                return super(Sets, self).answer(call, given, output, entry)


@dataclass(frozen=True, slots=True)
class Lists(Objects):
    """The codec of lists: ``:append 3``, and ``:read`` of the whole list."""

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

    def answer(
        self, call: Call, given: Data, output: Data, entry: HistoryEntry
    ) -> Iterable[Reading]:
        if not isinstance(call, Read):
            return super(Lists, self).answer(call, given, output, entry)
        return answered_with(call, in_order(output, entry))


@dataclass(frozen=True, slots=True)
class Queues(Objects):
    """The codec of queues: ``:enqueue 3``, ``:dequeue`` of an element or nil, and ``:drain``.

    A drain returns all elements that it took.  It stands for one dequeue per element, each of which
    happened at some time during the drain.  A drain of unknown outcome may have taken every element
    that never came out.

    Attributes:
        unseen: The number of elements that never came out of a queue, by the entry number of the
            invocation of its first drain of unknown outcome.
    """

    unseen: Mapping[int, int] = field(default_factory=dict)

    vocabulary: ClassVar = Vocabulary(frozenset({"enqueue", "dequeue"}))
    only_key: ClassVar = "queue"

    def suited_to(self, entries: Sequence[HistoryEntry], *, nil_is_absent: bool = False) -> Self:
        codec = super(Queues, self).suited_to(entries, nil_is_absent=nil_is_absent)
        if all(entry.f != "drain" for entry in entries):
            return codec
        calls: dict[int, tuple[HistoryEntry, HistoryEntry | None]] = {}
        latest: dict[int, HistoryEntry] = {}
        for entry in entries:
            if entry.type == "invoke":
                latest[entry.process] = entry
            asked = latest.get(entry.process, entry)
            calls[asked.number] = asked, None if entry.type == "invoke" else entry
        held: dict[str, Counter[Hashable]] = {}
        first_open: dict[str, int] = {}
        for number, (asked, answered) in calls.items():
            for reading in codec.read(asked, answered):
                match reading:
                    case Exchange(Enqueue(key=key, element=element), Ok() | Indeterminate()):
                        held.setdefault(key, Counter())[identity(element)] += 1
                    case Exchange(Dequeue(key=key), Ok(values=(taken,))):
                        held.setdefault(key, Counter())[identity(taken)] -= 1
                    case Exchange(Dequeue(key=key), Indeterminate()) if asked.f == "drain":
                        first_open.setdefault(key, number)
                    case _:
                        pass
        unseen = {at: (+held.get(key, Counter())).total() for key, at in first_open.items()}
        return replace(codec, unseen=unseen)

    def read(self, asked: HistoryEntry, answered: HistoryEntry | None) -> Iterator[Reading]:
        if asked.f != "drain":
            yield from super(Queues, self).read(asked, answered)
            return
        key, given = self.split(asked)
        key, taken = (key, None) if answered is None else self.split_answer(key, answered)
        is_ok = answered is not None and answered.type == "ok"
        if answered is not None and is_ok and not isinstance(taken, list | None):
            raise Unreadable("a drain must return a list of all elements that it took", answered)
        if not is_ok:
            yield from [Exchange(Dequeue(key), outcome_without_answer(answered))] * (
                self.unseen.get(asked.number) or 1
            )
        elif not taken:
            yield Exchange(Dequeue(key), Ok())
        if isinstance(taken, list) and answered is not None and answered.type != "fail":
            # Even a drain of unknown outcome may say what it received before it broke off.
            yield from (Exchange(Dequeue(key), Ok(scalar(element))) for element in taken)
        if given != taken:
            yield from unused_argument(given, asked)

    def call(self, key: str, value: Data, asked: HistoryEntry) -> Call:
        match asked.f:
            case "enqueue" | "push" | "insert" | "offer":
                return Enqueue(key, scalar(value))
            case "dequeue" | "pop" | "poll" | "delete-min":
                return Dequeue(key)
            case _:
                raise self.unknown(asked)

    def answer(
        self, call: Call, given: Data, output: Data, entry: HistoryEntry
    ) -> Iterable[Reading]:
        if isinstance(call, Dequeue) and output is not None:
            return answered_with(call, scalar(output))
        return super(Queues, self).answer(call, given, output, entry)
