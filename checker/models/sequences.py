"""A list that is appended to, and read as a whole."""

from __future__ import annotations

from collections.abc import Hashable, Iterable
from typing import TypeAlias

from hearsay.checker.interface.errors import UnknownCall
from hearsay.checker.interface.model import Inconsistent, Model
from hearsay.checker.models.store import describe_value_key, read_mismatch
from hearsay.histories.calls.call import Append, Call, Ok, Read
from hearsay.histories.calls.values import value_key
from hearsay.histories.text.abridging import excerpt

ListState: TypeAlias = tuple[Hashable, ...]
"""The elements as hashable keys (see ``value_key``), oldest first."""


class AppendList(Model[ListState]):
    """A list with append and read.

    A read returns all elements, oldest first, or None while there are none.
    """

    name = "list-append"
    independent_keys = True
    initial: ListState = ()
    mutable_initial = list
    """Returns a first state that ``step`` changes in place, for a replay that never goes back."""

    def step(self, state: ListState, call: Call, outcome: Ok | None) -> ListState | Inconsistent:
        match call:
            case Append(element=element):
                state += (value_key(element),)
                return state
            case Read():
                if outcome is None or _elements(outcome) == tuple(state):
                    return state
                return read_mismatch("list", outcome.values[0], state)
            case _:
                raise UnknownCall(self.name, call)

    def observes_only(self, call: Call, outcome: Ok | None) -> bool:
        match call:
            case Read() | Append():
                return call.read_only
            case _:
                raise UnknownCall(self.name, call)

    def offers(self, call: Call, outcome: Ok | None) -> Iterable[Hashable]:
        return (value_key(call.element),) if isinstance(call, Append) else ()

    def relies_on(self, call: Call, outcome: Ok | None) -> Iterable[Hashable]:
        if outcome is None or not outcome.values or not isinstance(outcome.values[0], tuple):
            return ()
        return tuple(value_key(element) for element in outcome.values[0])

    def describe(self, state: ListState) -> str:
        return f"[{excerpt([describe_value_key(element) for element in state])}]"


def _elements(outcome: Ok) -> Hashable:
    value = outcome.values[0]
    # The ``value_key`` of a list is the tuple of the keys of its elements, like a state.
    return () if value is None else value_key(value)
