"""Generate random calls, and their correct answers, for the stock models."""

from __future__ import annotations

import random
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import partial
from heapq import heappop, heappush
from types import MappingProxyType
from typing import Any, Final, TypeAlias

from hearsay.histories.calls.call import (
    Acquire,
    Add,
    Append,
    Call,
    CompareAndSet,
    Contains,
    Dequeue,
    Enqueue,
    Failed,
    Increment,
    Ok,
    Read,
    Release,
    Remove,
    Scalar,
    Write,
)

FULL: Final = 20
"""Once a queue or stack has this many elements, the next generated call removes one."""


@dataclass(frozen=True, slots=True)
class Turn:
    """The inputs for drawing one call; ``values`` is the number of distinct values to write."""

    rng: random.Random
    client: int
    number: int
    values: int | None
    key: str

    def value(self) -> int:
        """Return a value to write: a unique one if ``self.values`` is None, else a random one."""
        return self.number if self.values is None else self.rng.randrange(self.values)

    def old_value(self) -> int:
        """Pick a value for a cas to expect: one that an earlier call may have written."""
        return self.number // 2 if self.values is None else self.rng.randrange(self.values)


Taken: TypeAlias = tuple[Call, Ok | Failed, Any]
"""A call, its answer, and the state of the object afterwards."""


def _cas_register(held: Scalar, turn: Turn) -> Taken:
    written, chance = turn.value(), turn.rng.random()
    if chance < 0.4:
        return Read(turn.key), Ok(held), held
    if chance < 0.7:
        return Write(turn.key, written), Ok(), written
    any_value = turn.old_value()
    expected = held if turn.rng.random() < 0.5 else any_value
    after = written if expected == held else held
    return CompareAndSet(turn.key, expected, written), Ok(held), after


def _text(held: str, turn: Turn) -> Taken:
    piece, chance = f"{turn.value()},", turn.rng.random()
    if chance < 0.5:
        return Read(turn.key), Ok(held), held
    if chance < 0.9 and len(held) < 10 * FULL:
        return Append(turn.key, piece), Ok(), held + piece
    return Write(turn.key, piece), Ok(), piece


def _set(held: frozenset[int], turn: Turn) -> Taken:
    element, chance = turn.value(), turn.rng.random()
    if chance < 0.4:
        return Add(turn.key, element), Ok(), held | {element}
    element = turn.old_value()
    if chance < 0.7:
        return Contains(turn.key, element), Ok(element in held), held
    return Remove(turn.key, element), Ok(element in held), held - {element}


def _queue(held: tuple[int, ...], turn: Turn) -> Taken:
    if len(held) < FULL and turn.rng.random() < 0.5:
        element = turn.value()
        return Enqueue(turn.key, element), Ok(), (*held, element)
    return Dequeue(turn.key), Ok(*held[:1]), held[1:]


def _stack(held: tuple[int, ...], turn: Turn) -> Taken:
    if len(held) < FULL and turn.rng.random() < 0.5:
        element = turn.value()
        return Enqueue(turn.key, element), Ok(), (*held, element)
    return Dequeue(turn.key), Ok(*held[-1:]), held[:-1]


def _priority_queue(held: list[int] | None, turn: Turn) -> Taken:
    """Let the queue grow to thousands of elements. It changes in place, so no call may crash."""
    held = held or []
    if turn.rng.random() < 0.55:
        heappush(held, element := turn.rng.getrandbits(48))
        return Enqueue(turn.key, element), Ok(), held
    return Dequeue(turn.key), Ok(heappop(held)) if held else Ok(), held


def _growing(call: type[Add | Append], held: list[int] | None, turn: Turn) -> Taken:
    """Add to a set or list, and read it the less often the longer it is; no call may crash."""
    held = held or []
    if turn.rng.random() < FULL / (2 * FULL + 10 * len(held)):
        return Read(turn.key), Ok(tuple(held)), held
    held.append(turn.value())
    return call(turn.key, held[-1]), Ok(), held


def _counter(held: int, turn: Turn) -> Taken:
    if turn.rng.random() < 0.5:
        return Read(turn.key), Ok(held), held
    by = 1 + turn.value() % 5
    return Increment(turn.key, by), Ok(), held + by


def _mutex(held: int | None, turn: Turn) -> Taken:
    """Let a client release the lock if it holds it, and acquire it otherwise."""
    if held == turn.client:
        return Release(turn.key, turn.client), Ok(), None
    if held is None:
        return Acquire(turn.key, turn.client), Ok(), turn.client
    return Acquire(turn.key, turn.client), Failed("taken"), held


OBJECTS: Final[Mapping[str, tuple[Any, Callable[[Any, Turn], Taken]]]] = MappingProxyType(
    {
        "cas-register": (None, _cas_register),
        "kv": ("", _text),
        "set": (frozenset(), _set),
        "queue": ((), _queue),
        "stack": ((), _stack),
        "counter": (0, _counter),
        "mutex": (None, _mutex),
        "semaphore": (None, _mutex),
        "unordered-queue": ((), _queue),
        "priority-queue": (None, _priority_queue),
        "list-append": (None, partial(_growing, Append)),
        "growing set": (None, partial(_growing, Add)),
    }
)
"""Maps a model's name, perhaps after an adjective, to its first state and a function that
chooses and executes the next call."""
