"""A model that behaves like another, but hides its class from the specialized algorithms."""

from __future__ import annotations

from typing import Any

from hearsay.checker.interface.model import Choice, Inconsistent, Model
from hearsay.histories.calls.call import Call, Ok


class ModelProxy(Model[Any]):
    """A deterministic model that behaves like ``model``, whose ``step`` may return a ``Choice``.

    Its state is a state of ``model``, or a ``Choice`` of all that ``model`` could be in. An order
    of operations is legal exactly if some state is always left (the subset construction of Rabin &
    Scott 1959).
    """

    def __init__(self, model: Model[Any], hints: frozenset[str]) -> None:
        """Stand in for ``model``, and expose only these ``hints``.

        A hint is the name of an optional method that allows a shortcut, such as ``observes_only``.
        """
        self.model = model
        self.name = model.name
        self.initial = model.initial
        self.independent_keys = model.independent_keys
        for name in hints:
            setattr(self, name, getattr(model, name))

    def step(self, state: Any, call: Call, outcome: Ok | None) -> Any:
        if not isinstance(state, Choice):
            after = self._step_one(state, call, outcome)
            return _state_or_choice(after.states) if isinstance(after, Choice) else after

        reached: list[Any] = []
        reasons: list[str] = []
        for candidate in state.states:
            after = self._step_one(candidate, call, outcome)
            if isinstance(after, Inconsistent):
                reasons.append(after.reason)
            elif isinstance(after, Choice):
                reached += after.states
            else:
                reached.append(after)
        return _state_or_choice(reached) if reached else Inconsistent(min(reasons))

    def describe(self, state: Any) -> str:
        states = state.states if isinstance(state, Choice) else (state,)
        return " or ".join(sorted(map(self._describe_one, states)))

    def _step_one(self, state: Any, call: Call, outcome: Ok | None) -> Any:
        return self.model.step(state, call, outcome)

    def _describe_one(self, state: Any) -> str:
        return self.model.describe(state)


def _state_or_choice(states: Any) -> Any:
    distinct = frozenset(states)
    return Choice(distinct) if len(distinct) > 1 else next(iter(distinct))
