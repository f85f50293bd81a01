"""Keep the specialized algorithms away from operations that only a model's ``step`` understands."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Generic

from hearsay.checker.base import Inconsistent, Model, State
from hearsay.checker.models.text import Text
from hearsay.histories.call import UNTOLD, Call, CompareAndSet, Ok
from hearsay.histories.history import History


def model_for(history: History, model: Model[State]) -> Model[State]:
    """Return ``model``, made opaque if the history has an operation that needs it.

    The algorithms for registers assume that each answer names the value held, which an ``UNTOLD``
    compare-and-set does not. Those for texts know no compare-and-set at all.  Cost: O(n).
    """
    if not isinstance(history.ops, tuple):
        return model  # Only the files of other tools have such operations.
    swaps = [op.outcome for op in history.ops if isinstance(op.call, CompareAndSet)]
    is_text = issubclass(type(model), Text)
    is_unusual = bool(swaps) if is_text else Ok((UNTOLD,)) in swaps
    return _Opaque(model) if is_unusual else model


@dataclass(frozen=True, slots=True)
class _Opaque(Generic[State]):
    """A model that shows nothing but its steps, so that it is searched like a user's own."""

    model: Model[State]

    @property
    def name(self) -> str:
        return self.model.name

    @property
    def initial(self) -> State:
        return self.model.initial

    def step(self, state: State, call: Call, outcome: Ok | None) -> State | Inconsistent:
        return self.model.step(state, call, outcome)

    def observes_only(self, call: Call, outcome: Ok | None) -> bool:
        return self.model.observes_only(call, outcome)

    def describe(self, state: State) -> str:
        return self.model.describe(state)
