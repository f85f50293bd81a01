"""Models in which an operation may lead to one of several states."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any, Generic, Protocol, cast

from hearsay.checker.base import ElementModel, Inconsistent, Model, State
from hearsay.checker.models.shortcuts import without_unproved_claims
from hearsay.histories.call import Call, Ok


@dataclass(frozen=True, slots=True)
class Choice(Generic[State]):
    """A non-empty set of states, any one of which may be the result of an operation."""

    states: frozenset[State]


class Specification(Protocol[State]):
    """The minimal interface of a user's own model: an ``initial`` state and a ``step`` function.

    ``step`` returns the state afterwards, a ``Choice`` of states, or an ``Inconsistent`` that says
    why the answer is impossible; ``outcome`` is None for an indeterminate call.

    The attributes ``name``, ``describe`` and ``observes_only`` are optional. An object that defines
    all of them is treated as a full ``Model``, and then its ``step`` must not return a ``Choice``.
    """

    @property
    def initial(self) -> State: ...

    def step(
        self, state: State, call: Call, outcome: Ok | None
    ) -> State | Choice[State] | Inconsistent: ...


def as_model(model: Model[State] | Specification[State]) -> Model[Any]:
    """Return a complete ``Model`` for a user's model, which may have only ``initial`` and ``step``.

    If it also has ``name``, ``describe`` and ``observes_only``, it loses only the claims that do
    not hold for it (see ``shortcuts``). Otherwise it is wrapped in ``Possibilities``.
    """
    if all(hasattr(model, name) for name in ("name", "describe", "observes_only")):
        return cast("Model[Any]", without_unproved_claims(model))
    return Possibilities(model)


class Possibilities(Generic[State]):
    """A deterministic model that wraps a possibly nondeterministic ``Specification``.

    The state of this model is the set of all states that the specification could be in. An order of
    operations is legal exactly if that set never becomes empty (the subset construction of Rabin &
    Scott 1959).
    """

    def __init__(self, specification: Specification[State]) -> None:
        self.name: str = getattr(specification, "name", type(specification).__name__)
        self._specification = specification = without_unproved_claims(specification)
        self.initial: frozenset[State] = frozenset((specification.initial,))
        if isinstance(specification, ElementModel):
            self.offers = specification.offers
            self.relies_on = specification.relies_on

    def is_of(self, kind: type[object]) -> bool:
        """Return whether the wrapped specification's class is exactly ``kind``."""
        return type(self._specification) is kind

    def step(
        self, state: frozenset[State], call: Call, outcome: Ok | None
    ) -> frozenset[State] | Inconsistent:
        reached: set[State] = set()
        reasons: set[str] = set()
        for each in state:
            after = self._specification.step(each, call, outcome)
            if isinstance(after, Inconsistent):
                reasons.add(after.reason)
            elif isinstance(after, Choice):
                reached |= after.states
            else:
                reached.add(after)
        return frozenset(reached) if reached else Inconsistent(min(reasons))

    def observes_only(self, call: Call, outcome: Ok | None) -> bool:
        """Return whether the call leaves every set of possible states as it is.

        That holds only for a read-only call that is also indeterminate. An answered read does not
        qualify, because its answer may rule out some of the possible states.
        """
        observes = getattr(self._specification, "observes_only", None)
        return outcome is None and observes is not None and bool(observes(call, None))

    def describe(self, state: frozenset[State]) -> str:
        describe = getattr(self._specification, "describe", repr)
        return " or ".join(sorted(describe(each) for each in state))
