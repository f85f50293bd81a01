"""Queues, stacks and heaps: containers from which each element can be taken only once.

A dequeue returns the element that it took, or nothing when there was none.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Hashable, Iterable
from typing import Any, Final, TypeAlias

from hearsay.checker.interface.errors import UnknownCall
from hearsay.checker.interface.model import Choice, Inconsistent, Model
from hearsay.checker.models.store import describe_value_key
from hearsay.histories.calls.call import Call, Dequeue, Enqueue, Ok
from hearsay.histories.calls.values import value_from_key, value_key
from hearsay.histories.text.abridging import excerpt
from hearsay.histories.text.notation import describe_value

QueueState: TypeAlias = tuple[Hashable, ...]
"""The elements as (type, value) pairs, in the order in which they come out, if there is one."""


_UNKNOWN_DEQUEUE: Final = "any"


class _Container(Model[QueueState]):
    """The base class of the queue models, with the methods that do not depend on element order."""

    independent_keys = True
    mutable_initial = list
    """``step`` also accepts a list as its state, and then changes it in place (see ``_splice``).

    The replay of a witness uses that to avoid copies.
    """

    def observes_only(self, call: Call, outcome: Ok | None) -> bool:
        """Return whether this is a dequeue that found nothing."""
        match call:
            case Enqueue():
                return False
            case Dequeue():
                return outcome is not None and not outcome.values
            case _:
                raise UnknownCall(self.name, call)

    def offers(self, call: Call, outcome: Ok | None) -> Iterable[Hashable]:
        """Return the effects of the call that other ops may depend on: see ``ElementModel``.

        An enqueue has the effect ``("in", element)``, and a dequeue ``("out", element)``. An
        indeterminate dequeue may have taken any element; its effect is ``_UNKNOWN_DEQUEUE``.
        """
        match call:
            case Enqueue(element=element):
                return (("in", value_key(element)),)
            case Dequeue() if outcome is None:
                return (_UNKNOWN_DEQUEUE,)
            case _:  # An answered dequeue.
                return tuple(
                    ("out", value_key(value)) for value in (outcome.values if outcome else ())
                )

    def relies_on(self, call: Call, outcome: Ok | None) -> Iterable[Hashable]:
        """Return the effects that a subset of the history needs if it has this call.

        With enqueue(3), it needs whatever may have taken 3 out, or else 3 would stay in the queue
        and make later dequeues look wrong.  With a dequeue of 3, it needs the enqueue of 3.
        """
        match call:
            case Enqueue(element=element):
                return _UNKNOWN_DEQUEUE, ("out", value_key(element))
            case Dequeue() if outcome is None:
                return ()
            case _:  # An answered dequeue.
                values = outcome.values if outcome else ()
                return _UNKNOWN_DEQUEUE, *(("in", value_key(value)) for value in values)


class Queue(_Container):
    """A queue whose oldest element comes out first."""

    name = "queue"
    initial: QueueState = ()

    def step(self, state: QueueState, call: Call, outcome: Ok | None) -> QueueState | Inconsistent:
        match call:
            case Enqueue(element=element):
                return self._insert(state, value_key(element))
            case Dequeue():
                reason = _wrong_answer(state[:1], outcome)
                return _splice(state, at=0, removed=1) if reason is None else Inconsistent(reason)
            case _:
                raise UnknownCall(self.name, call)

    def describe(self, state: QueueState) -> str:
        return f"[{excerpt([describe_value_key(element) for element in state])}]"

    def _insert(self, state: QueueState, element: Hashable) -> QueueState:
        return _splice(state, at=len(state), added=(element,))


class Stack(Queue):
    """A queue whose newest element comes out first."""

    name = "stack"

    def _insert(self, state: QueueState, element: Hashable) -> QueueState:
        return _splice(state, at=0, added=(element,))


class PriorityQueue(Queue):
    """A queue whose smallest element comes out first.

    Numbers are compared by value, and 1.0 comes just before 1.  Other elements of different types
    are in the order of the types' names.
    """

    name = "priority-queue"

    def _insert(self, state: QueueState, element: Hashable) -> QueueState:
        return _splice(state, at=_position(state, element), added=(element,))


class UnorderedQueue(_Container):
    """A queue whose elements come out in any order: a bag."""

    name = "unordered-queue"
    initial: QueueState = ()
    """The empty queue. States are kept sorted, so that equal contents give equal tuples."""

    def step(
        self, state: QueueState, call: Call, outcome: Ok | None
    ) -> QueueState | Choice[QueueState] | Inconsistent:
        match call:
            case Enqueue(element=element):
                added = value_key(element)
                return _splice(state, at=_position(state, added), added=(added,))
            case Dequeue():
                if outcome is None:
                    return _without_any_one(tuple(state))
                if not outcome.values:
                    reason = _wrong_answer(state[:1], outcome)
                    return state if reason is None else Inconsistent(reason)

                taken = value_key(outcome.values[0])
                at = _position(state, taken)
                if taken in state[at : at + 1]:
                    return _splice(state, at, removed=1)
                return Inconsistent(f"{describe_value(outcome.values[0])} was not in the queue")
            case _:
                raise UnknownCall(self.name, call)

    def observes_only(self, call: Call, outcome: Ok | None) -> bool:
        super().observes_only(call, outcome)  # This raises for an unknown call.
        return False  # Even a dequeue that found nothing rules out some states of a ``Choice``.

    def describe(self, state: QueueState) -> str:
        return f"{{{excerpt([describe_value_key(element) for element in state])}}}"


def _without_any_one(state: QueueState) -> Choice[QueueState]:
    """Return the states after a dequeue that may have taken any element."""
    if not state:
        return Choice(frozenset({state}))
    return Choice(frozenset(_splice(state, at, removed=1) for at in range(len(state))))


def _wrong_answer(first: QueueState, outcome: Ok | None) -> str | None:
    """Return why a dequeue cannot have returned ``outcome``, or None if it can have.

    ``first`` holds the next element to come out, or nothing if the queue is empty.
    """
    if outcome is None or tuple(value_key(value) for value in outcome.values) == tuple(first):
        return None
    expected = f"{describe_value_key(first[0])} was next" if first else "the queue was empty"
    actual = f"took {describe_value(outcome.values[0])}" if outcome.values else "found nothing"
    return f"{expected}, the dequeue {actual}"


def _splice[Elements: (QueueState, list[Hashable])](
    state: Elements, at: int, removed: int = 0, added: QueueState = ()
) -> Elements:
    """Replace ``removed`` elements at a position by ``added``: in a list, or in a tuple's copy."""
    if isinstance(state, tuple):
        return state[:at] + added + state[at + removed :]
    state[at : at + removed] = added
    return state


def _position(state: QueueState, element: Hashable) -> int:
    """Return where ``element`` belongs in a sorted state."""
    return bisect_left(state, _sort_key(element), key=_sort_key)


def _sort_key(element: Hashable) -> tuple[tuple[str, Any], Any]:
    """Return the rank of an element, and its types, which only tell 1 from 1.0 in a tie."""
    value = value_from_key(element)
    if isinstance(value, tuple):
        keys = [_sort_key(value_key(part)) for part in value]
        return ("tuple", [rank for rank, _ in keys]), [types for _, types in keys]

    type_name = type(value).__name__
    if isinstance(value, frozenset | dict):
        return (type_name, describe_value_key(element)), type_name
    is_number = type(value) in (int, float)
    return ("number" if is_number else type_name, value), type_name
