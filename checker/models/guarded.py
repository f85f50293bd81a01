"""Call a user's model in such a way that none of its errors can become a verdict."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Container
from contextlib import suppress
from dataclasses import replace
from typing import Any, Final, NamedTuple

from hearsay.base.user_errors import UserCodeFailed, user_error_in, wrap_user_errors
from hearsay.checker.interface.errors import CheckerError, UnknownCall
from hearsay.checker.interface.model import Choice, Inconsistent, Model, compare_answer
from hearsay.checker.models.proxy import ModelProxy
from hearsay.checker.models.snapshot import Snapshot
from hearsay.histories.calls.call import STOCK_FUNCTIONS, Call, Ok, StoredCall, Value
from hearsay.histories.calls.values import freeze, unpack_answers, unpacking_hint
from hearsay.histories.errors import UnsupportedValue
from hearsay.histories.history import History, InitialState
from hearsay.histories.text.notation import describe_call

_CACHED_STEPS_MAX: Final = 200_000
"""The results of at most this many steps are kept, to limit their memory; a guess."""

_PURITY_STEPS_MAX: Final = 200
"""This many steps are taken once more at the end, to see that the model is pure; a guess."""


class DictOrderDependence(CheckerError):
    """The model depends on the order of a dict's entries, which its snapshots ignore."""


class _RecordedStep(NamedTuple):
    state: Snapshot
    call: Call
    outcome: Ok | None
    after: object


class GuardedModel(ModelProxy):
    """A user's model, whose states are kept as ``Snapshot``s.

    A ``Snapshot`` is a hashable form of a state, from which the model only ever gets copies.  The
    methods raise ``UserCodeFailed`` if the model raises or returns nonsense.
    """

    def __init__(
        self,
        model: Model[Any],
        hints: frozenset[str],
        *,
        ordered: bool,
        maybe_tupled_calls: Container[type[Call]] = (),
    ) -> None:
        """Guard ``model``.

        Args:
            hints: The optional methods of the model that may be trusted, such as ``observes_only``.
            ordered: If false, dicts with equal entries are one state, so that a search need not try
                each order of them.  ``step`` raises ``DictOrderDependence`` if the model can tell.
            maybe_tupled_calls: The classes of calls whose client may have returned ``Ok((value,))``
                for ``Ok(value)``.  That mistake must not be reported as a violation.
        """
        self._uses_apply = _is_inherited(model.step, Model.step)
        self._method: Callable[..., Any] = model.apply if self._uses_apply else model.step
        self._label = f"the model {model.name}"
        if _is_inherited(self._method, Model.apply):
            raise UserCodeFailed(f"{self._label} needs a method apply(state, call), or step()")
        if not self._call_user(hasattr, model, "initial"):
            raise user_error_in(self._method, f"{self._label} needs its first state, as initial")

        super().__init__(model, hints=frozenset())
        self._ordered = ordered
        self._maybe_tupled_calls = maybe_tupled_calls

        # A ``step`` that says ``Ok((value,))`` for ``Ok(value)`` would reject right answers.
        # Only its source tells that mistake from a model that really expects a list.
        self._source_has_tupled_ok = False
        with suppress(OSError, TypeError):
            self._source_has_tupled_ok = not self._uses_apply and "Ok((" in inspect.getsource(
                self._method
            )

        self._has_observes_only = "observes_only" in hints
        self._step_cache: dict[tuple[object, int, int], tuple[object, Call, Ok | None]] = {}
        """Maps (state, id of a call, id of an outcome) to (next state, the call, the outcome)."""
        self._recorded_steps: list[_RecordedStep] = []
        self.initial = self._snapshot(model.initial)
        if {"installs", "needs"} <= hints:
            self.installs, self.needs = self._installs, self._needs

    def step(self, state: Any, call: Call, outcome: Ok | None) -> Any:
        # A ``StoredCall`` is no call of a client. It only sets the initial state of a key.
        if isinstance(call, StoredCall):
            return self._initial_state(call)

        # The search for evidence repeats the steps of the first search, several times.
        key = state, id(call), id(outcome)
        if (cached := self._step_cache.get(key)) is not None:
            after, _, _ = cached
            return after

        after = super().step(state, call, outcome)
        # A call that claims to observe only must either be refused, or leave the state as it is.
        if (
            self._has_observes_only
            and not isinstance(after, Inconsistent)
            and after != state
            and self.observes_only(call, outcome)
        ):
            raise user_error_in(
                self.model.observes_only,
                f"{self._label} says that {describe_call(call)} observes only, but it changes the"
                " state, or rules out some of a Choice",
            )

        if len(self._step_cache) < _CACHED_STEPS_MAX:
            # The cache keeps the call and the outcome alive, so that no other object gets their id.
            self._step_cache[key] = after, call, outcome
        return after

    def observes_only(self, call: Call, outcome: Ok | None) -> bool:
        if not self._has_observes_only or isinstance(call, StoredCall):
            return False
        return bool(self._call_user(self.model.observes_only, call, outcome))

    def require_purity(self) -> None:
        """Raise ``UserCodeFailed`` unless the first steps still have the results that they had."""
        for state, call, outcome, after in self._recorded_steps:
            if not _same_result(after, self._run_step(state.copy(), call, outcome)):
                raise user_error_in(
                    self._method,
                    f"{self._label} gave two results for {describe_call(call)} in one state: keep"
                    " all that changes in the state, not in self, and use a Choice for chance",
                )

    def _step_one(self, state: Snapshot, call: Call, outcome: Ok | None) -> Any:
        after = self._run_step(state.copy(), call, outcome)
        if isinstance(after, Inconsistent) and outcome is not None:
            if type(call) in self._maybe_tupled_calls:
                self._reject_tuple_from_client(state, call, outcome)
            if self._source_has_tupled_ok:
                self._reject_tuple_in_model(state, call, outcome)

        is_user_read = call.read_only and type(call) not in STOCK_FUNCTIONS
        if is_user_read and isinstance(after, Snapshot) and after != state:
            raise user_error_in(
                self._method,
                f"{describe_call(call)} changes the state of {self._label}, but its class says"
                " read_only = True; correct one of the two",
            )

        if len(self._recorded_steps) < _PURITY_STEPS_MAX:
            self._recorded_steps.append(_RecordedStep(state, call, outcome, after))
        if state.ignores_dict_order:
            after_reversed = self._run_step(state.reversed_copy(), call, outcome)
            if not _same_result(after, after_reversed):
                raise DictOrderDependence
        return after

    def _reject_tuple_from_client(self, state: Snapshot, call: Call, outcome: Ok) -> None:
        """Raise if the model refuses ``outcome`` only because it is ``Ok((5,))`` for ``Ok(5)``."""
        unpacked = unpack_answers(call, outcome)
        if unpacked is None:
            return
        if not unpacked.values and not self._uses_apply:
            # An empty list unpacks to ``Ok()``, which a ``step`` may accept unchecked.  The empty
            # list may well be a wrong answer, so we do not blame the client.
            return
        if self._accepts(state, call, unpacked):
            problem = f"{outcome!r:.200} cannot answer {describe_call(call)} in {self._label}"
            raise UserCodeFailed(f"{problem}; {unpacking_hint(unpacked)}")

    def _reject_tuple_in_model(self, state: Snapshot, call: Call, outcome: Ok) -> None:
        """Raise if the model refuses ``outcome`` only because it expects it in a tuple."""
        tupled = Ok(outcome.values)  # Ok(5) becomes Ok((5,)).
        if self._accepts(state, call, tupled):
            problem = f"{self._label} expects {tupled!r:.200}"
            raise user_error_in(self._method, f"{problem}; {unpacking_hint(outcome)}")

    def _accepts(self, state: Snapshot, call: Call, outcome: Ok) -> bool:
        # The model need not be ready for an answer that nobody gave.
        with suppress(UserCodeFailed):
            return not isinstance(self._run_step(state.copy(), call, outcome), Inconsistent)
        return False

    def _run_step(self, state: Any, call: Call, outcome: Ok | None) -> Any:
        """Return what the model makes of a call: a snapshot, a choice of them, or a refusal."""
        if self._uses_apply:
            after = self._run_apply(state, call, outcome)
        else:
            after = self._call_user(self._method, state, call, outcome)

        match after:
            case Inconsistent():
                return after
            case Choice(states=states):
                reached = frozenset(map(self._snapshot, self._call_user(list, states)))
                return Choice(reached) if reached else Inconsistent("no state can follow")
            # ``None`` counts as a state only in a model whose first state is ``None``.
            case None if not self._uses_apply and self.model.initial is not None:
                raise self._bad_return_error(call, after, "a state, a Choice or an Inconsistent")
            case _:
                return self._snapshot(after)

    def _run_apply(self, state: Any, call: Call, outcome: Ok | None) -> Any:
        result = self._call_user(self._method, state, call)
        if isinstance(result, Inconsistent):
            return result
        if not isinstance(result, tuple) or len(result) != 2:
            raise self._bad_return_error(call, result, "a pair (state, answer)")

        after, answer = result
        try:
            # ``compare_answer`` returns an ``Inconsistent``, or ``None`` if the answer fits.
            return compare_answer(answer, call, outcome) or after
        except UnsupportedValue as error:
            raise user_error_in(self._method, f"an answer of {self._label}: {error}") from error

    def _describe_one(self, state: Snapshot) -> str:
        return str(self._call_user(self.model.describe, state.copy()))

    def _installs(self, call: Call, outcome: Ok | None) -> Snapshot | None:
        if isinstance(call, StoredCall):
            return self._initial_state(call)
        return self._state_from_hint("installs", call, outcome)

    def _needs(self, call: Call, outcome: Ok | None) -> Snapshot | None:
        return (
            None if isinstance(call, StoredCall) else self._state_from_hint("needs", call, outcome)
        )

    def _state_from_hint(self, hint: str, call: Call, outcome: Ok | None) -> Snapshot | None:
        state = self._call_user(getattr(self.model, hint), call, outcome)
        return None if state is None else self._snapshot(state)

    def _initial_state(self, call: StoredCall) -> Snapshot:
        """Return the state that a call added by ``with_initial_states`` puts its key into.

        Those are the only ``StoredCall``s that reach a model, since all others are restored to the
        user's classes before.
        """
        return self._snapshot(self._call_user(self.model.state_from, call.fields["state"]))

    def _snapshot(self, state: object) -> Snapshot:
        try:
            return Snapshot(state, ordered=self._ordered)
        except (TypeError, RecursionError) as error:
            raise user_error_in(self._method, f"{self._label}: {error}") from error

    def _call_user(self, function: Callable[..., Any], *arguments: object) -> Any:
        try:
            return function(*arguments)
        except UnknownCall:
            raise
        except BaseException:  # Entering ``wrap_user_errors`` for every step would take too long.
            with wrap_user_errors(self._label, function):
                raise

    def _bad_return_error(self, call: Call, result: object, expected: str) -> UserCodeFailed:
        problem = f"{self._label} returned {result!r:.60} for {describe_call(call)}, not {expected}"
        return user_error_in(self._method, problem)


def _is_inherited(method: object, default: object) -> bool:
    """Return whether the bound ``method`` is still the function ``default`` of a base class."""
    return getattr(method, "__func__", None) is default


def calls_with_tupled_answers(history: History) -> set[type[Call]]:
    """Return the classes of calls whose answers could all be ``Ok((value,))`` for ``Ok(value)``."""
    answered: set[type[Call]] = set()
    ruled_out: set[type[Call]] = set()
    for op in history.ops:
        kind = type(op.call)
        if type(op.outcome) is Ok and op.outcome.values and kind not in ruled_out:
            answered.add(kind)
            unpacked = unpack_answers(op.call, op.outcome)
            if unpacked is None or len(unpacked.values) > 1:
                ruled_out.add(kind)
    return answered - ruled_out


def with_initial_states(history: History, model: Model[Any], contents: Any) -> History:
    """Return ``history``, beginning with the state that ``contents`` gives in the form of JSON.

    If the model's keys are independent, ``contents`` is the state of every key, or a map by key.

    Raises:
        UnsupportedValue: ``contents`` cannot be frozen.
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
        StoredCall("begin", freeze({"key": key, "state": state})) for key, state in states.items()
    )
    return replace(history, initial=InitialState(states, tuple((call, Ok()) for call in calls)))


def _same_result(one: object, other: object) -> bool:
    """Return whether two steps have the same result; the wording of a refusal does not count."""
    return one == other or (isinstance(one, Inconsistent) and isinstance(other, Inconsistent))
