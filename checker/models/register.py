"""A register: one value that can be read, written, and compared and set."""

from __future__ import annotations

from collections.abc import Hashable
from typing import TypeAlias

from hearsay.base.contrast import contrast
from hearsay.checker.interface.errors import UnknownCall
from hearsay.checker.interface.model import Inconsistent, Model
from hearsay.histories.calls.call import (
    UNREPORTED,
    Call,
    CompareAndSet,
    Ok,
    Read,
    Scalar,
    Value,
    Write,
    written_value,
)
from hearsay.histories.calls.values import strict_equal, value_from_key, value_key
from hearsay.histories.text.notation import describe_value

RegisterState: TypeAlias = Hashable
"""The ``value_key`` of the value that the register holds."""


class CasRegister(Model[RegisterState]):
    """A register with read, write and compare-and-set, like one key of a key-value store.

    1. A read returns the value held.
    2. A write replaces it.
    3. A compare-and-set returns the value it found, and replaces it exactly when that is the
       expected one.
    """

    name = "cas-register"
    independent_keys = True

    def __init__(self, initial: Scalar = None) -> None:
        """Create a register that holds ``initial`` before the first write."""
        self.initial: RegisterState = value_key(initial)

    def step(
        self, state: RegisterState, call: Call, outcome: Ok | None
    ) -> RegisterState | Inconsistent:
        """Return the state afterwards, or why the answer cannot be given in ``state``."""
        match call:
            case Read():
                if outcome is None or value_key(outcome.values[0]) == state:
                    return state
                return _mismatch(state, "the read answered", outcome.values[0])
            case Write(value=value):
                return value_key(value)
            case CompareAndSet(expected=expected, replacement=replacement):
                swapped = state == value_key(expected)
                if outcome is not None and outcome.values[0] == UNREPORTED:
                    # The client learned only that the register held another value.
                    if swapped:
                        return _mismatch(state, "the cas did not find", expected)
                elif outcome is not None and value_key(outcome.values[0]) != state:
                    return _mismatch(state, "the cas found", outcome.values[0])
                return value_key(replacement) if swapped else state
            case _:
                raise UnknownCall(self.name, call)

    def observes_only(self, call: Call, outcome: Ok | None) -> bool:
        """Return whether the call is a read, or a compare-and-set that changes nothing."""
        match call:
            case Read() | Write():
                return call.read_only
            case CompareAndSet(expected=expected, replacement=replacement):
                if strict_equal(expected, replacement):
                    return True
                return outcome is not None and not strict_equal(outcome.values[0], expected)
            case _:
                raise UnknownCall(self.name, call)

    def installs(self, call: Call, outcome: Ok | None) -> Hashable | None:
        """Return the value stored by a write, or by a compare-and-set that may have succeeded."""
        return None if self.observes_only(call, outcome) else value_key(written_value(call))

    def needs(self, call: Call, outcome: Ok | None) -> Hashable | None:
        """Return the value that the register must hold for this call, or None if any value fits.

        An answered call needs the value that its client got back. An indeterminate compare-and-set
        needs its expected value, since it has no effect otherwise. An ``UNREPORTED`` one needs any
        other value, which this method cannot say: see ``preparation.with_sound_shortcuts``.
        """
        match call:
            case Read():
                return None if outcome is None else value_key(outcome.values[0])
            case Write():
                return None
            case CompareAndSet(expected=expected):
                found = expected if outcome is None else outcome.values[0]
                return None if found == UNREPORTED else value_key(found)
            case _:
                raise UnknownCall(self.name, call)

    def describe(self, state: RegisterState) -> str:
        return describe_value(value_from_key(state))


def _mismatch(state: RegisterState, verb: str, value: Value) -> Inconsistent:
    held, answer = contrast(describe_value(value_from_key(state)), describe_value(value))
    return Inconsistent(f"the register held {held}, but {verb} {answer}")
