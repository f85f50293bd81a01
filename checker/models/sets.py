"""Two models whose state is a set: a set of elements, and a generator of unique identifiers."""

from __future__ import annotations

from collections.abc import Hashable, Iterable
from typing import TypeAlias

from hearsay.checker.errors import ForeignCall
from hearsay.checker.model import Inconsistent, Model
from hearsay.checker.models.store import describe_identity, wrong_read
from hearsay.histories.abridging import excerpt
from hearsay.histories.call import (
    UNTOLD,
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
from hearsay.histories.notation import describe_value
from hearsay.histories.values import identity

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

    def step(self, state: SetState, call: Call, outcome: Ok | None) -> SetState | Inconsistent:
        match call:
            case Add(element=element):
                return state | {identity(element)}
            case Remove(element=element):
                found = identity(element) in state
                after: SetState | Inconsistent = state - {identity(element)}
                return after if _agrees(outcome, found) else _was(element, found)
            case Contains(element=element):
                found = identity(element) in state
                return state if _agrees(outcome, found) else _was(element, found)
            case Read():
                if outcome is None or _is_all(outcome.values[0], state):
                    return state
                return wrong_read("set", outcome.values[0], state)
            case _:
                raise ForeignCall(self.name, call)

    def observes_only(self, call: Call, outcome: Ok | None) -> bool:
        match call:
            case Read() | Contains():
                return True
            case Remove():
                return outcome is not None and outcome.values[0] is False
            case Add():
                return False
            case _:
                raise ForeignCall(self.name, call)

    def offers(self, call: Call, outcome: Ok | None) -> Iterable[Hashable]:
        match call:
            case Add(element=element):
                return (("added", identity(element)),)
            case Remove(element=element) if not self.observes_only(call, outcome):
                return (("removed", identity(element)),)
            case _:
                return ()

    def relies_on(self, call: Call, outcome: Ok | None) -> Iterable[Hashable]:
        answer = None if outcome is None or not outcome.values else outcome.values[0]
        match call:
            case Add(element=element):
                return (("removed", identity(element)),)
            case Remove(element=element) if not self.observes_only(call, outcome):
                return (("added", identity(element)),)
            case Contains(element=element) if answer is True:
                return (("added", identity(element)),)
            case Read() if isinstance(answer, tuple):
                return tuple(("added", identity(element)) for element in answer)
            case _:
                return ()

    def describe(self, state: SetState) -> str:
        return f"{{{excerpt(sorted(map(describe_identity, state)))}}}"


class RepeatingSet(SetModel):
    """A set whose reads may list an element more than once."""

    def step(self, state: SetState, call: Call, outcome: Ok | None) -> SetState | Inconsistent:
        match call, outcome:
            case Read(), Ok(values=(tuple() as listed,)):
                outcome = Ok(tuple({identity(each): each for each in listed}.values()))
            case _:
                pass
        return super().step(state, call, outcome)


class UniqueIds(Model[SetState]):
    """A service that gives out identifiers, each of them once."""

    name = "unique-ids"
    independent_keys = True
    initial: SetState = frozenset()

    def step(self, state: SetState, call: Call, outcome: Ok | None) -> SetState | Inconsistent:
        if not isinstance(call, GenerateId):
            raise ForeignCall(self.name, call)
        if outcome is None:
            return state
        given = identity(outcome.values[0])
        if given in state:
            return Inconsistent(f"{describe_value(outcome.values[0])} had been given out already")
        return state | {given}

    def observes_only(self, call: Call, outcome: Ok | None) -> bool:
        if not isinstance(call, GenerateId):
            raise ForeignCall(self.name, call)
        return outcome is None

    def offers(self, call: Call, outcome: Ok | None) -> Iterable[Hashable]:
        return ()

    def relies_on(self, call: Call, outcome: Ok | None) -> Iterable[Hashable]:
        return ()

    def describe(self, state: SetState) -> str:
        return f"{len(state)} given out"


def _agrees(outcome: Ok | None, found: bool) -> bool:
    return outcome is None or outcome.values[0] is found or outcome.values[0] == UNTOLD


def _was(element: Scalar, found: bool) -> Inconsistent:
    return Inconsistent(f"{describe_value(element)} was {'' if found else 'not '}in the set")


def _is_all(answer: Value, state: SetState) -> bool:
    if not isinstance(answer, tuple) or len(answer) != len(state):
        return answer is None and not state
    return {identity(element) for element in answer} == state
