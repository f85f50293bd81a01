"""A register that counts its versions, where a write names the version that it replaces."""

from __future__ import annotations

from collections.abc import Hashable
from typing import TypeAlias

from hearsay.base.contrast import contrast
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
                held, answer = self._describe_mismatch(state, outcome)
                return Inconsistent(f"the key held {held}, but the read answered {answer}")
            case _:
                raise UnknownCall(self.name, call)

    def _describe_mismatch(self, state: VersionedState, read: Ok) -> tuple[str, str]:
        """Describe ``state`` and the answer; of two long values, only where they differ."""
        held, answer = self.describe(state), describe_value(read.values[0])
        seen = _state_read(read)
        if seen is None or not (state[1] and seen[1]):
            return held, answer
        value, other = contrast(*(describe_value(value_from_key(key)) for key, _ in (state, seen)))
        return f"{value}, version {state[1]}", f"[{other}, {seen[1]}]"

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


class VersionedValues:
    """The states that the calls of a ``VersionedRegister`` write and see, as in a ``ValueModel``.

    This is only for explanations.  The model itself is none, because a put also needs a version.
    """

    independent_keys = True
    initial = VersionedRegister.initial

    def installs(self, call: Call, outcome: Ok | None) -> VersionedState | None:
        if isinstance(call, Put) and (outcome is None or outcome.values == (True,)):
            return value_key(call.value), call.version + 1
        return None

    def needs(self, call: Call, outcome: Ok | None) -> VersionedState | None:
        return _state_read(outcome) if isinstance(call, Read) and outcome is not None else None


def _state_read(outcome: Ok) -> VersionedState | None:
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
