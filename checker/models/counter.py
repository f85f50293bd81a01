"""A counter: a sum that grows and shrinks, and can be read."""

from __future__ import annotations

from hearsay.checker.interface.errors import UnknownCall
from hearsay.checker.interface.model import Inconsistent, Model
from hearsay.histories.calls.call import Call, Increment, Ok, Read, Scalar, Value
from hearsay.histories.text.notation import describe_value


class Counter(Model[int]):
    """An integer counter with increments and reads.

    1. An increment adds to the sum, and returns the sum afterwards, or None, or nothing.
    2. A read returns the sum.  It may return None instead of 0 (the key may be absent).
    """

    name = "counter"
    independent_keys = True

    def __init__(self, initial: Scalar = None) -> None:
        """Create a counter whose sum is ``initial`` before the first increment; None is 0."""
        self.initial: int = _require_integer(initial)

    def step(self, state: int, call: Call, outcome: Ok | None) -> int | Inconsistent:
        after = state + self._delta(call)
        if outcome is None or not outcome.values:
            return after
        answered = _answered_value(call, outcome)
        if answered is None or (type(answered) is int and answered == after):
            return after
        return Inconsistent(f"the sum was {after}, but the answer was {describe_value(answered)}")

    def observes_only(self, call: Call, outcome: Ok | None) -> bool:
        return self._delta(call) == 0

    def describe(self, state: int) -> str:
        return str(state)

    @property
    def initial_sum(self) -> int:
        return self.initial

    def adds(self, call: Call, outcome: Ok | None) -> tuple[int | None, int] | None:
        """Return (the sum that the call reported, or ``None``; the amount that it added).

        Return ``None`` instead of a pair if the answer is no integer.
        """
        if outcome is None or not outcome.values:
            return None, self._delta(call)
        answered = _answered_value(call, outcome)
        if answered is not None and type(answered) is not int:
            return None
        return answered, self._delta(call)

    def _delta(self, call: Call) -> int:
        match call:
            case Read():
                return 0
            case Increment(by=by):
                return by
            case _:
                raise UnknownCall(self.name, call)


def _answered_value(call: Call, outcome: Ok) -> Value:
    """Return the sum in the call's answer; a read of nil counts as 0."""
    answered = outcome.values[0]
    return 0 if answered is None and isinstance(call, Read) else answered


def _require_integer(initial: Value) -> int:
    if initial is None:
        return 0
    if type(initial) is not int:
        raise ValueError(
            f"a counter needs an integer as initial value, not {describe_value(initial)}"
        )
    return initial
