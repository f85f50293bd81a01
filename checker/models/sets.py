"""Two models whose state is a set: a set of elements, and a generator of unique identifiers."""

from __future__ import annotations

from collections.abc import Hashable, Iterable
from typing import TypeAlias

from hearsay.checker.interface.errors import UnknownCall
from hearsay.checker.interface.model import Inconsistent, Model
from hearsay.checker.models.store import describe_value_key, read_mismatch
from hearsay.histories.calls.call import (
    UNREPORTED,
    Add,
    Call,
    Contains,
    GenerateId,
    Ok,
    Read,
    Remove,
    Scalar,
    Value,
)
from hearsay.histories.calls.values import value_key
from hearsay.histories.text.abridging import excerpt
from hearsay.histories.text.notation import describe_value

SetState: TypeAlias = frozenset[Hashable]
"""The elements as (type, value) pairs, so that 1 differs from True."""


class SetModel(Model[SetState]):
    """A set whose elements are added, removed and looked for, one at a time or all at once.

    1. A removal returns whether the element was there. Either way, the element is absent
       afterwards.
    2. A read returns all elements, each once, in any order.
    """

    name = "set"
    independent_keys = True
    initial: SetState = frozenset()
    mutable_initial = set
    """``step`` also accepts a ``set`` as its state, and then ``|=`` and ``-=`` change it in place.

    The replay of a witness uses that to avoid copies.
    """

    def step(self, state: SetState, call: Call, outcome: Ok | None) -> SetState | Inconsistent:
        match call:
            case Add(element=element):
                state |= {value_key(element)}
                return state
            case Remove(element=element):
                found = value_key(element) in state
                state -= {value_key(element)}
                if _answer_matches(outcome, found):
                    return state
                return _membership_mismatch(element, found)
            case Contains(element=element):
                found = value_key(element) in state
                if _answer_matches(outcome, found):
                    return state
                return _membership_mismatch(element, found)
            case Read():
                if outcome is None or _equals_state(outcome.values[0], state):
                    return state
                return read_mismatch("set", outcome.values[0], state)
            case _:
                raise UnknownCall(self.name, call)

    def observes_only(self, call: Call, outcome: Ok | None) -> bool:
        match call:
            case Read() | Contains() | Add():
                return call.read_only
            case Remove():
                return outcome is not None and outcome.values[0] is False
            case _:
                raise UnknownCall(self.name, call)

    def offers(self, call: Call, outcome: Ok | None) -> Iterable[Hashable]:
        """Return a tag for the change that the call makes, if any: see ``ElementModel``."""
        match call:
            case Add(element=element):
                return (("added", value_key(element)),)
            case Remove(element=element) if not self.observes_only(call, outcome):
                return (("removed", value_key(element)),)
            case _:
                return ()

    def relies_on(self, call: Call, outcome: Ok | None) -> Iterable[Hashable]:
        """Return the changes that a subset of the history needs if it has this call.

        An add needs the removals of its element: without them, a later read that lacks the element
        would look wrong.
        """
        answer = None if outcome is None or not outcome.values else outcome.values[0]
        match call:
            case Add(element=element):
                return (("removed", value_key(element)),)
            case Remove(element=element) if not self.observes_only(call, outcome):
                return (("added", value_key(element)),)
            case Contains(element=element) if answer is True:
                return (("added", value_key(element)),)
            case Read() if isinstance(answer, tuple):
                return tuple(("added", value_key(element)) for element in answer)
            case _:
                return ()

    def describe(self, state: SetState) -> str:
        return f"{{{excerpt(sorted(map(describe_value_key, state)))}}}"


class RepeatingSet(SetModel):
    """A set whose reads may list an element more than once."""

    def step(self, state: SetState, call: Call, outcome: Ok | None) -> SetState | Inconsistent:
        match call, outcome:
            case Read(), Ok(values=(tuple() as listed,)):
                distinct = {value_key(element): element for element in listed}
                outcome = Ok(tuple(distinct.values()))
            case _:
                pass
        return super().step(state, call, outcome)


class UniqueIds(Model[SetState]):
    """A service that gives out identifiers, each of them once."""

    name = "unique-ids"
    independent_keys = True
    initial: SetState = frozenset()
    mutable_initial = set
    """``step`` changes such a state in place, as in ``SetModel``."""

    def step(self, state: SetState, call: Call, outcome: Ok | None) -> SetState | Inconsistent:
        if not isinstance(call, GenerateId):
            raise UnknownCall(self.name, call)
        if outcome is None:
            return state
        given = value_key(outcome.values[0])
        if given in state:
            return Inconsistent(f"{describe_value(outcome.values[0])} had been given out already")
        state |= {given}
        return state

    def observes_only(self, call: Call, outcome: Ok | None) -> bool:
        if not isinstance(call, GenerateId):
            raise UnknownCall(self.name, call)
        return outcome is None

    def offers(self, call: Call, outcome: Ok | None) -> Iterable[Hashable]:
        return ()

    def relies_on(self, call: Call, outcome: Ok | None) -> Iterable[Hashable]:
        return ()

    def describe(self, state: SetState) -> str:
        return f"{len(state)} given out"


def _answer_matches(outcome: Ok | None, was_found: bool) -> bool:
    return outcome is None or outcome.values[0] is was_found or outcome.values[0] == UNREPORTED


def _membership_mismatch(element: Scalar, was_found: bool) -> Inconsistent:
    return Inconsistent(f"{describe_value(element)} was {'' if was_found else 'not '}in the set")


def _equals_state(answer: Value, state: SetState) -> bool:
    if answer is None:
        return not state  # An empty set may be read as nil.
    if not isinstance(answer, tuple) or len(answer) != len(state):
        return False
    return set(map(value_key, answer)) == state
