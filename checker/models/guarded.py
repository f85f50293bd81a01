"""Ask a user's model in such a way that none of its mistakes can become a verdict."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Container
from contextlib import suppress
from dataclasses import replace
from typing import Any, Final

from hearsay.base.mistakes import UserCodeFailed, blaming, mistake_in
from hearsay.checker.errors import CheckerError, ForeignCall
from hearsay.checker.model import Choice, Inconsistent, Model, compare_answer
from hearsay.checker.models.snapshot import Snapshot
from hearsay.checker.models.stand_in import StandIn
from hearsay.histories.call import Call, Ok, StoredCall, Value
from hearsay.histories.errors import NotAValue
from hearsay.histories.history import History, InitialState
from hearsay.histories.notation import describe_call
from hearsay.histories.values import freeze, respelling, unwrap

_KNOWN_MAX: Final = 200_000
_REPEATED_MAX: Final = 200
"""This many steps are taken once more at the end, to see that the model is pure."""


class OrderMatters(CheckerError):
    """The model depends on the order of a dict's entries, which its states were not to show."""


class Guarded(StandIn):
    """A user's model, whose states are kept as ``Snapshot``s.

    Its methods raise ``UserCodeFailed`` if the model raises or returns nonsense. Unless
    ``ordered``, dicts with equal entries are one state, which spares a search every permutation of
    them; ``step`` then raises ``OrderMatters`` if the model can tell the difference.
    ``wrapped`` is what ``wrapped_calls`` returns for the history.
    """

    def __init__(
        self,
        model: Model[Any],
        claims: frozenset[str],
        *,
        ordered: bool,
        wrapped: Container[type[Call]] = (),
    ) -> None:
        self._is_derived = getattr(model.step, "__func__", None) is Model.step
        self._method: Callable[..., Any] = model.apply if self._is_derived else model.step
        self._what = f"the model {model.name}"
        if getattr(self._method, "__func__", None) is Model.apply:
            raise UserCodeFailed(f"{self._what} needs a method apply(state, call), or step()")
        if not self._ask(hasattr, model, "initial"):
            raise mistake_in(self._method, f"{self._what} needs its first state, as initial")
        super().__init__(model, frozenset())
        self._ordered = ordered
        self._wrapped = wrapped
        self._wraps = False
        with suppress(OSError, TypeError):
            self._wraps = not self._is_derived and "Ok((" in inspect.getsource(self._method)
        self._observes = "observes_only" in claims
        self._known: dict[tuple[object, int, int], tuple[object, Call, Ok | None]] = {}
        self._taken: list[tuple[Snapshot, Call, Ok | None, object]] = []
        self.initial = self._snapshot(model.initial)
        if {"installs", "needs"} <= claims:
            self.installs, self.needs = self._installs, self._needs

    def step(self, state: Any, call: Call, outcome: Ok | None) -> Any:
        if isinstance(call, StoredCall):
            return self._first_state(call)
        # The search for evidence repeats the steps of the first search, several times.
        key = state, id(call), id(outcome)
        if (known := self._known.get(key)) is not None:
            return known[0]
        after = super().step(state, call, outcome)
        is_change = self._observes and not isinstance(after, Inconsistent) and after != state
        if is_change and self.observes_only(call, outcome):
            raise mistake_in(
                self.model.observes_only,
                f"{self._what} says that {describe_call(call)} observes only, but it changes the"
                " state, or rules out some of a Choice",
            )
        if len(self._known) < _KNOWN_MAX:
            self._known[key] = after, call, outcome  # While they live, their ids are theirs.
        return after

    def observes_only(self, call: Call, outcome: Ok | None) -> bool:
        if not self._observes or isinstance(call, StoredCall):
            return False
        return bool(self._ask(self.model.observes_only, call, outcome))

    def require_purity(self) -> None:
        """Raise ``UserCodeFailed`` unless the first steps still have the results that they had."""
        for state, call, outcome, after in self._taken:
            if not _agree(after, self._result(state.copy(), call, outcome)):
                raise mistake_in(
                    self._method,
                    f"{self._what} gave two results for {describe_call(call)} in one state: keep"
                    " all that changes in the state, not in self, and use a Choice for chance",
                )

    def _step_one(self, state: Snapshot, call: Call, outcome: Ok | None) -> Any:
        after = self._result(state.copy(), call, outcome)
        if isinstance(after, Inconsistent) and outcome is not None:
            self._require_spelling(state, call, outcome)
        if len(self._taken) < _REPEATED_MAX:
            self._taken.append((state, call, outcome, after))
        if state.hides_order and not _agree(
            after, self._result(state.reversed_copy(), call, outcome)
        ):
            raise OrderMatters
        return after

    def _require_spelling(self, state: Snapshot, call: Call, outcome: Ok) -> None:
        """Raise if the model refuses ``outcome`` only because somebody wrote ``Ok((value,))``."""
        meant = unwrap(call, outcome) if type(call) in self._wrapped else None
        # A ``step`` may accept any ``Ok()``, but an empty list may well be a wrong answer.
        if meant and (meant.values or self._is_derived) and self._accepts(state, call, meant):
            problem = f"{outcome!r:.200} is no answer to {describe_call(call)} in {self._what}"
            raise UserCodeFailed(f"{problem}; {respelling(meant)}")
        if self._wraps and self._accepts(state, call, Ok(outcome.values)):
            problem = f"{self._what} expects {Ok(outcome.values)!r:.200}"
            raise mistake_in(self._method, f"{problem}; {respelling(outcome)}")

    def _accepts(self, state: Snapshot, call: Call, outcome: Ok) -> bool:
        with suppress(
            UserCodeFailed
        ):  # The model need not be ready for an answer that nobody gave.
            return not isinstance(self._result(state.copy(), call, outcome), Inconsistent)
        return False

    def _result(self, state: Any, call: Call, outcome: Ok | None) -> Any:
        """Return what the model makes of a call: a snapshot, a choice of them, or a refusal."""
        if self._is_derived:
            after = self._applied(state, call, outcome)
        else:
            after = self._ask(self._method, state, call, outcome)
        match after:
            case Inconsistent():
                return after
            case Choice(states=states):
                reached = frozenset(map(self._snapshot, self._ask(list, states)))
                return Choice(reached) if reached else Inconsistent("no state can follow")
            case None if not self._is_derived and self.model.initial is not None:
                raise self._returned(call, after, "a state, a Choice or an Inconsistent")
            case _:
                return self._snapshot(after)

    def _applied(self, state: Any, call: Call, outcome: Ok | None) -> Any:
        result = self._ask(self._method, state, call)
        if isinstance(result, Inconsistent):
            return result
        if not isinstance(result, tuple) or len(result) != 2:
            raise self._returned(call, result, "a pair (state, answer)")
        try:
            return compare_answer(result[1], call, outcome) or result[0]
        except NotAValue as error:
            raise mistake_in(self._method, f"an answer of {self._what}: {error}") from error

    def _describe_one(self, state: Snapshot) -> str:
        return str(self._ask(self.model.describe, state.copy()))

    def _installs(self, call: Call, outcome: Ok | None) -> Snapshot | None:
        if isinstance(call, StoredCall):
            return self._first_state(call)
        return self._value("installs", call, outcome)

    def _needs(self, call: Call, outcome: Ok | None) -> Snapshot | None:
        return None if isinstance(call, StoredCall) else self._value("needs", call, outcome)

    def _value(self, claim: str, call: Call, outcome: Ok | None) -> Snapshot | None:
        state = self._ask(getattr(self.model, claim), call, outcome)
        return None if state is None else self._snapshot(state)

    def _first_state(self, call: StoredCall) -> Snapshot:
        return self._snapshot(self._ask(self.model.state_from, call.fields["state"]))

    def _snapshot(self, state: object) -> Snapshot:
        try:
            return Snapshot(state, ordered=self._ordered)
        except (TypeError, RecursionError) as error:
            raise mistake_in(self._method, f"{self._what}: {error}") from error

    def _ask(self, function: Callable[..., Any], *arguments: object) -> Any:
        try:
            return function(*arguments)
        except ForeignCall:
            raise
        except BaseException:  # Entering ``blaming`` for every step would take too long.
            with blaming(self._what, function):
                raise

    def _returned(self, call: Call, result: object, expected: str) -> UserCodeFailed:
        problem = f"{self._what} returned {result!r:.60} for {describe_call(call)}, not {expected}"
        return mistake_in(self._method, problem)


def wrapped_calls(history: History) -> set[type[Call]]:
    """Return the classes of calls whose answers could all be ``Ok((value,))`` for ``Ok(value)``."""
    wrapped: dict[type[Call], bool] = {}
    for op in history.ops:
        if type(op.outcome) is Ok and op.outcome.values and wrapped.get(type(op.call), True):
            meant = unwrap(op.call, op.outcome)
            wrapped[type(op.call)] = meant is not None and len(meant.values) <= 1
    return {kind for kind, is_wrapped in wrapped.items() if is_wrapped}


def with_first_states(history: History, model: Model[Any], contents: Any) -> History:
    """Return ``history``, beginning with the state that ``contents`` gives in the form of JSON.

    If the model's keys are independent, each begins so, or ``contents`` is a map by key.
    """
    states: dict[Any, Value]
    if not model.independent_keys:
        states = {"": contents}
    elif isinstance(contents, dict) and not isinstance(model.initial, dict):
        keys = {op.call.key: None for op in history.ops}
        states = {key: contents[str(key)] for key in keys if str(key) in contents}
    else:
        states = {op.call.key: contents for op in history.ops}
    # The history's own calls are restored before a model sees them, so only these stay stored.
    calls = (
        StoredCall("begin", freeze({"key": key, "state": each})) for key, each in states.items()
    )
    return replace(history, initial=InitialState(states, tuple((call, Ok()) for call in calls)))


def _agree(one: object, other: object) -> bool:
    """Return whether two steps have the same result; the wording of a refusal does not count."""
    return one == other or (isinstance(one, Inconsistent) and isinstance(other, Inconsistent))
