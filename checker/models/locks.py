"""Locks: mutexes of four kinds, and semaphores.

An acquisition is answered only once the lock is granted.  An acquisition that timed out may have
been granted, or may still be; a release that timed out may have freed the lock, or may still do so.
"""

from __future__ import annotations

from collections.abc import Hashable
from typing import Final, TypeAlias

from hearsay.checker.interface.errors import UnknownCall
from hearsay.checker.interface.model import Inconsistent, Model
from hearsay.checker.models.store import describe_value_key
from hearsay.histories.calls.call import Acquire, Call, Ok, Release, Scalar
from hearsay.histories.calls.values import value_key
from hearsay.histories.text.notation import describe_value

LockState: TypeAlias = tuple[Hashable, ...]
"""The identity of the owner, or an empty tuple while the lock is free."""

FREE: Final[LockState] = ()


class _Lock[State](Model[State]):
    """A mutex of any kind.  Its calls acquire or release one permit, and all of them change it."""

    independent_keys = True

    def observes_only(self, call: Call, outcome: Ok | None) -> bool:
        _owner(self.name, call)  # This raises for a call that a lock does not know.
        return False


class OwnedMutex(_Lock[LockState]):
    """A lock that one owner holds at a time, and that only its owner releases.

    1. An acquisition needs the lock to be free.
    2. A release needs the releasing owner to hold the lock.
    """

    name = "owned-mutex"
    initial: LockState = FREE

    def step(self, state: LockState, call: Call, outcome: Ok | None) -> LockState | Inconsistent:
        needed = self.needs(call, outcome)
        if state != needed:
            return Inconsistent(f"the lock was {self.describe(state)}")
        return self.installs(call, outcome)

    def installs(self, call: Call, outcome: Ok | None) -> LockState:
        return self._held_state(call) if isinstance(call, Acquire) else FREE

    def needs(self, call: Call, outcome: Ok | None) -> LockState:
        return FREE if isinstance(call, Acquire) else self._held_state(call)

    def describe(self, state: LockState) -> str:
        return "free" if state == FREE else f"held by {describe_value_key(state[0])}"

    def _held_state(self, call: Call) -> LockState:
        """Return the state in which the lock is held by the owner named in ``call``."""
        return (value_key(_owner(self.name, call)),)


class Mutex(OwnedMutex):
    """A lock that anybody may release: the model ignores owners."""

    name = "mutex"

    def describe(self, state: LockState) -> str:
        return "free" if state == FREE else "held"

    def _held_state(self, call: Call) -> LockState:
        _owner(self.name, call)  # This raises for a call that a lock does not know.
        return ("held",)


class ReentrantMutex(_Lock[tuple[Hashable, int]]):
    """A lock that its owner may acquire again, and must then release as many times."""

    name = "reentrant-mutex"
    initial: tuple[Hashable, int] = (None, 0)
    """The owner, and how many times it holds the lock."""

    def step(
        self, state: tuple[Hashable, int], call: Call, outcome: Ok | None
    ) -> tuple[Hashable, int] | Inconsistent:
        owner = value_key(_owner(self.name, call))
        holder, depth = state
        if depth and holder != owner:
            return Inconsistent(f"the lock was {self.describe(state)}")
        if isinstance(call, Acquire):
            return owner, depth + 1
        if not depth:
            return Inconsistent("the lock was free")
        return (owner, depth - 1) if depth > 1 else self.initial

    def describe(self, state: tuple[Hashable, int]) -> str:
        holder, depth = state
        if not depth:
            return "free"
        return f"held by {describe_value_key(holder)}" + (f", {depth} times" if depth > 1 else "")


class FencedMutex(_Lock[tuple[LockState, int]]):
    """A lock that answers every acquisition with a larger token than the last (fencing)."""

    name = "fenced-mutex"
    initial: tuple[LockState, int] = (FREE, -1)
    """The owner of the lock, and the largest fencing token issued so far."""

    def step(
        self, state: tuple[LockState, int], call: Call, outcome: Ok | None
    ) -> tuple[LockState, int] | Inconsistent:
        holder, latest = state
        holding: LockState = (value_key(_owner(self.name, call)),)
        needed = FREE if isinstance(call, Acquire) else holding
        if holder != needed:
            return Inconsistent(f"the lock was {self.describe(state)}")
        if not isinstance(call, Acquire):
            return FREE, latest

        # If the token is unknown, assume the smallest possible: it rules out the fewest later ones.
        token = outcome.values[0] if outcome is not None and outcome.values else latest + 1
        if not isinstance(token, int) or token <= latest:
            return Inconsistent(f"token {describe_value(token)} is not larger than {latest}")
        return holding, token

    def describe(self, state: tuple[LockState, int]) -> str:
        holder, latest = state
        held = "free" if holder == FREE else f"held by {describe_value_key(holder[0])}"
        return f"{held}, last token {latest if latest >= 0 else 'none'}"


SemaphoreState: TypeAlias = frozenset[tuple[Hashable, int]]
"""The owners, and how many permits each holds."""


class Semaphore(Model[SemaphoreState]):
    """A semaphore with a fixed number of permits, which owners acquire and release.

    1. An acquisition succeeds only if enough permits are free.
    2. An owner can release only permits that it holds.
    """

    name = "semaphore"
    independent_keys = True
    initial: SemaphoreState = frozenset()

    def __init__(self, permits: Scalar = None) -> None:
        """Create a semaphore with this many permits; None is 1."""
        if permits is not None and (type(permits) is not int or permits < 1):
            given = describe_value(permits)
            raise ValueError(f"the number of permits must be a positive integer, not {given}")
        self.permits = 1 if permits is None else permits

    def step(
        self, state: SemaphoreState, call: Call, outcome: Ok | None
    ) -> SemaphoreState | Inconsistent:
        if not isinstance(call, Acquire | Release):
            raise UnknownCall(self.name, call)
        owner = value_key(call.owner)
        held = dict(state)
        before = held.get(owner, 0)

        if isinstance(call, Acquire):
            if sum(held.values()) + call.permits > self.permits:
                holders = self.describe(state)
                return Inconsistent(f"too few of {self.permits} permits were free; held: {holders}")
            after = before + call.permits
        else:
            if before < call.permits:
                return Inconsistent(f"permits held: {self.describe(state)}")
            after = before - call.permits

        others = state - {(owner, before)}
        return others | {(owner, after)} if after else others

    def observes_only(self, call: Call, outcome: Ok | None) -> bool:
        if not isinstance(call, Acquire | Release):
            raise UnknownCall(self.name, call)
        return False

    def describe(self, state: SemaphoreState) -> str:
        held = sorted(state, key=repr)
        return ", ".join(f"{describe_value_key(owner)} {count}" for owner, count in held) or "none"


def _owner(model: str, call: Call) -> Scalar:
    if isinstance(call, Acquire | Release) and call.permits == 1:
        return call.owner
    raise UnknownCall(model, call)
