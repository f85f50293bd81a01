"""Generate random calls, and their correct answers, for each model that Porcupine also has."""

from __future__ import annotations

import random
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from types import MappingProxyType
from typing import Any, Final, TypeAlias

from hearsay.histories.call import (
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
        return Read("x"), Ok(held), held
    if chance < 0.7:
        return Write("x", written), Ok(), written
    any_value = turn.old_value()
    expected = held if turn.rng.random() < 0.5 else any_value
    after = written if expected == held else held
    return CompareAndSet("x", expected, written), Ok(held), after


def _text(held: str, turn: Turn) -> Taken:
    piece, chance = f"{turn.value()},", turn.rng.random()
    if chance < 0.5:
        return Read("x"), Ok(held), held
    if chance < 0.9 and len(held) < 10 * FULL:
        return Append("x", piece), Ok(), held + piece
    return Write("x", piece), Ok(), piece


def _set(held: frozenset[int], turn: Turn) -> Taken:
    element, chance = turn.value(), turn.rng.random()
    if chance < 0.4:
        return Add("x", element), Ok(), held | {element}
    element = turn.old_value()
    if chance < 0.7:
        return Contains("x", element), Ok(element in held), held
    return Remove("x", element), Ok(element in held), held - {element}


def _queue(held: tuple[int, ...], turn: Turn) -> Taken:
    if len(held) < FULL and turn.rng.random() < 0.5:
        element = turn.value()
        return Enqueue("x", element), Ok(), (*held, element)
    return Dequeue("x"), Ok(*held[:1]), held[1:]


def _stack(held: tuple[int, ...], turn: Turn) -> Taken:
    if len(held) < FULL and turn.rng.random() < 0.5:
        element = turn.value()
        return Enqueue("x", element), Ok(), (*held, element)
    return Dequeue("x"), Ok(*held[-1:]), held[:-1]


def _counter(held: int, turn: Turn) -> Taken:
    if turn.rng.random() < 0.5:
        return Read("x"), Ok(held), held
    by = 1 + turn.value() % 5
    return Increment("x", by), Ok(), held + by


def _mutex(held: int | None, turn: Turn) -> Taken:
    """Let a client release the lock if it holds it, and acquire it otherwise."""
    if held == turn.client:
        return Release("x", turn.client), Ok(), None
    if held is None:
        return Acquire("x", turn.client), Ok(), turn.client
    return Acquire("x", turn.client), Failed("taken"), held


OBJECTS: Final[Mapping[str, tuple[Any, Callable[[Any, Turn], Taken]]]] = MappingProxyType(
    {
        "cas-register": (None, _cas_register),
        "kv": ("", _text),
        "set": (frozenset(), _set),
        "queue": ((), _queue),
        "stack": ((), _stack),
        "counter": (0, _counter),
        "mutex": (None, _mutex),
    }
)
"""Maps each model's name to (initial state, function that draws and executes the next call)."""
