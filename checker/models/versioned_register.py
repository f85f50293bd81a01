"""A register that counts its versions, where a write names the version that it replaces."""

from __future__ import annotations

from collections.abc import Hashable
from typing import TypeAlias

from hearsay.checker.interface.errors import UnknownCall
from hearsay.checker.interface.model import Inconsistent, Model
from hearsay.checker.interface.observations import elements_of
from hearsay.histories.calls.call import (
    Call,
    Ok,
    Put,
    Read,
    Write,
)
from hearsay.histories.calls.values import value_from_key, value_key
from hearsay.histories.history import History
from hearsay.histories.text.notation import describe_value

VersionedState: TypeAlias = tuple[Hashable, int]
"""The pair (value tagged with its type, version); the version is 0 before the first put."""


class VersionedRegister(Model[VersionedState]):
    """One key of the key-value service of MIT's course 6.5840.

    1. A put takes effect exactly if it names the current version, which then grows by one. It
       returns whether it took effect. A put that completes ok without a return value may or may not
       have taken effect; unlike an indeterminate one, it cannot take effect after its completion.
    2. A read returns the value and its version, or None where there is no value yet.
    """

    name = "versioned-kv"
    independent_keys = True
    initial: VersionedState = (value_key(None), 0)

    def step(
        self, state: VersionedState, call: Call, outcome: Ok | None
    ) -> VersionedState | Inconsistent:
        _, version = state
        match call:
            case Put():
                fits = call.version == version
                answered = outcome.values if outcome is not None else ()
                if answered and answered != (fits,):
                    verb = "took effect" if answered[0] else "was refused"
                    return Inconsistent(
                        f"the version was {version}, but the put for version {call.version} {verb}"
                    )
                return (value_key(call.value), version + 1) if fits else state
            case Read():
                if outcome is None or _state_read(outcome) == state:
                    return state
                answer = describe_value(outcome.values[0])
                held = self.describe(state)
                return Inconsistent(f"the key held {held}, but the read answered {answer}")
            case _:
                raise UnknownCall(self.name, call)

    def observes_only(self, call: Call, outcome: Ok | None) -> bool:
        match call:
            case Put():
                return outcome is not None and outcome.values == (False,)
            case Read():
                return True
            case _:
                raise UnknownCall(self.name, call)

    def describe(self, state: VersionedState) -> str:
        value, version = state
        return (
            f"{describe_value(value_from_key(value))}, version {version}" if version else "nothing"
        )


def _state_read(outcome: Ok) -> Hashable:
    """Convert a read's answer to a ``VersionedState``; return None if the answer is malformed."""
    match outcome.values[0]:
        case None | ():
            return VersionedRegister.initial
        case (value, int() as version):
            return value_key(value), version
        case _:
            return None


def has_versioned_puts(history: History) -> bool:
    """Return whether most reads return ``[value, n + 1]`` where ``[value, n]`` was written.

    To require more than half of them is a guess.
    """
    stored, seen = set(), []
    for op in history.ops:
        match op.call, op.outcome:
            case Write(key=key, value=written), _:
                match elements_of(written):
                    case (value, int(version)):
                        stored.add((key, value_key((value, version + 1))))
                    case _:
                        return False
            case Read(key=key), Ok(values=(tuple() as pair,)):
                seen.append((key, value_key(pair)))
            case _:
                pass

    matching = sum(answer in stored for answer in seen)
    return 2 * matching > len(seen)
