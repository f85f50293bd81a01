"""The codecs of sets, lists and queues."""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import ClassVar, Self

from hearsay.histories.calls.call import (
    UNREPORTED,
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
from hearsay.histories.calls.values import value_key
from hearsay.histories.formats.codec import CodecError, Decoded, DecodedOp, Vocabulary
from hearsay.histories.formats.codecs.base import (
    ObjectCodec,
    decoded_ok,
    outcome_without_answer,
    report_unused_answer,
    report_unused_argument,
    to_edn,
    to_elements,
    to_ordered_elements,
    to_scalar,
)
from hearsay.histories.formats.entry import Data, HistoryEntry, calls_of


class SetCodec(ObjectCodec):
    """The codec of sets: ``:add 3``, ``:remove 3``, ``:contains 3``, and ``:read`` of the set.

    A read of nil saw the empty set, as in Jepsen.
    """

    vocabulary: ClassVar = Vocabulary(frozenset({"read", "add", "remove", "contains"}))
    default_key: ClassVar = "set"

    def decode_call(self, key: str, value: Data, invocation: HistoryEntry) -> Call:
        match invocation.f:
            case "read" | "get":
                return Read(key)
            case "add" | "broadcast" | "write" | "insert":
                return Add(key, to_scalar(value))
            case "remove" | "delete":
                return Remove(key, to_scalar(value))
            case "contains":
                return Contains(key, to_scalar(value))
            case _:
                raise self.unknown_function(invocation)

    def decode_answer(
        self, call: Call, argument: Data, output: Data, entry: HistoryEntry
    ) -> Iterable[Decoded]:
        match call, output:
            case Read(), list() | dict() | None:
                return decoded_ok(call, to_elements(output or []))
            case Read(), _:
                # Other tools also call an add "write", so this may be a register's history.
                raise CodecError(
                    f"a read of a set must return a collection, not {to_edn(output)}", entry
                )
            case Remove() | Contains(), bool() as was_there:
                return decoded_ok(call, was_there)
            case Remove(), _:
                return *decoded_ok(call, UNREPORTED), *report_unused_answer(argument, output, entry)
            case Contains(), _:
                raise CodecError("a :contains must return true or false", entry)
            case Add(element=element), False if entry.is_return_value:
                return decoded_ok(Contains(call.key, element), True)  # It was there already.
            case _:
                return super().decode_answer(call, argument, output, entry)


class ListCodec(ObjectCodec):
    """The codec of lists: ``:append 3``, and ``:read`` of the whole list."""

    vocabulary: ClassVar = Vocabulary(frozenset({"read", "append"}))
    default_key: ClassVar = "list"

    def decode_call(self, key: str, value: Data, invocation: HistoryEntry) -> Call:
        match invocation.f:
            case "read" | "get":
                return Read(key)
            case "append" | "add":
                return Append(key, to_scalar(value))
            case _:
                raise self.unknown_function(invocation)

    def decode_answer(
        self, call: Call, argument: Data, output: Data, entry: HistoryEntry
    ) -> Iterable[Decoded]:
        if not isinstance(call, Read):
            return super().decode_answer(call, argument, output, entry)
        return decoded_ok(call, to_ordered_elements(output, entry))


@dataclass(frozen=True, slots=True)
class QueueCodec(ObjectCodec):
    """The codec of queues: ``:enqueue 3``, ``:dequeue`` of an element or nil, and ``:drain``.

    A drain returns all elements that it took.  It stands for one dequeue per element and one that
    found the queue empty, each of which happened at some time during the drain.  A drain of unknown
    outcome may have taken every element that never came out.

    Attributes:
        never_dequeued: Suppose that 5 elements went into a queue, 2 came out, and a drain timed
            out.  It may have taken the other 3, so this maps the number of its invocation to 3.
            Only the first such drain of each queue is here.
    """

    never_dequeued: Mapping[int, int] = field(default_factory=dict)

    vocabulary: ClassVar = Vocabulary(frozenset({"enqueue", "dequeue"}))
    default_key: ClassVar = "queue"

    def adapt_to(self, entries: Sequence[HistoryEntry]) -> Self:
        codec = super(QueueCodec, self).adapt_to(entries)
        if all(entry.f != "drain" for entry in entries):
            return codec

        # ``never_dequeued`` is still empty in this pass.  That is harmless: it decides only how
        # many dequeues of unknown outcome a drain stands for, and those are not counted here.
        remaining: dict[str, Counter[Hashable]] = {}
        first_info_drain: dict[str, int] = {}
        for invocation, completion in calls_of(entries):
            for decoded in codec.read(invocation, completion):
                match decoded:
                    case DecodedOp(Enqueue(key=key, element=element), Ok() | Indeterminate()):
                        remaining.setdefault(key, Counter())[value_key(element)] += 1
                    case DecodedOp(Dequeue(key=key), Ok(values=(taken,))):
                        remaining.setdefault(key, Counter())[value_key(taken)] -= 1
                    case DecodedOp(Dequeue(key=key), Indeterminate()) if invocation.f == "drain":
                        first_info_drain.setdefault(key, invocation.number)
                    case _:
                        pass

        # Unary plus drops negative counts: elements that came out more often than they went in.
        never_dequeued = {
            number: (+remaining.get(key, Counter())).total()
            for key, number in first_info_drain.items()
        }
        return replace(codec, never_dequeued=never_dequeued)

    def read(self, invocation: HistoryEntry, completion: HistoryEntry | None) -> Iterator[Decoded]:
        if invocation.f != "drain":
            yield from super(QueueCodec, self).read(invocation, completion)
            return

        key, argument = self.split_key(invocation)
        key, taken = (key, None) if completion is None else self.split_answer(key, completion)
        if completion is not None and completion.type == "ok":
            yield from _answered_drain(key, taken, completion)
        else:
            yield from self._unanswered_drain(key, taken, invocation, completion)

        # A drain takes no argument, but its invocation may repeat the answer.
        if argument != taken:
            yield from report_unused_argument(argument, invocation)

    def _unanswered_drain(
        self, key: str, taken: Data, invocation: HistoryEntry, completion: HistoryEntry | None
    ) -> Iterator[DecodedOp]:
        """Yield the dequeues of a drain that failed, or whose outcome is unknown."""
        outcome = outcome_without_answer(completion)
        # It stands for at least one dequeue, so that the call appears in the history.
        count = max(1, self.never_dequeued.get(invocation.number, 0))
        yield from [DecodedOp(Dequeue(key), outcome)] * count

        if isinstance(outcome, Indeterminate) and isinstance(taken, list):
            yield from _dequeues_of(key, taken)  # It received these before it broke off.

    def decode_call(self, key: str, value: Data, invocation: HistoryEntry) -> Call:
        match invocation.f:
            case "enqueue" | "push" | "insert" | "offer":
                return Enqueue(key, to_scalar(value))
            case "dequeue" | "pop" | "poll" | "delete-min":
                return Dequeue(key)
            case _:
                raise self.unknown_function(invocation)

    def decode_answer(
        self, call: Call, argument: Data, output: Data, entry: HistoryEntry
    ) -> Iterable[Decoded]:
        if isinstance(call, Dequeue) and output is not None:
            return decoded_ok(call, to_scalar(output))
        return super(QueueCodec, self).decode_answer(call, argument, output, entry)


def _answered_drain(key: str, taken: Data, completion: HistoryEntry) -> Iterable[DecodedOp]:
    """Return the dequeues of a drain that ended "ok": the last of them found the queue empty."""
    if not isinstance(taken, list | None):
        raise CodecError("a drain must return a list of all elements that it took", completion)
    return [*_dequeues_of(key, taken or ()), DecodedOp(Dequeue(key), Ok())]


def _dequeues_of(key: str, elements: Iterable[Data]) -> Iterator[DecodedOp]:
    return (DecodedOp(Dequeue(key), Ok(to_scalar(element))) for element in elements)
