"""The table of a model's state transitions (*steps*), in which the JIT functions look them up."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, TypeAlias

import numpy as np

from hearsay.checker.linearizability.search.compiled.layout import KnownSteps
from hearsay.checker.linearizability.search.compiled.problem import (
    ASK_MODEL,
    DEFAULT_STATE,
    EMPTY_KEY,
    KNOWN_STEPS,
    MISSES,
    Memory,
)
from hearsay.checker.linearizability.search.compiled.rows import insert_steps
from hearsay.histories.columns.columns import Int64s

Transition: TypeAlias = Callable[[int, int], int]
"""Maps (state, kind of op) to the next state, all as numbers, or to ``BLOCKED``."""

# These numbers are guesses.
INITIAL_STEPS: Final = 1 << 12
"""The hash table of steps begins with this many entries."""
_ENTRIES_PER_STEP_MIN: Final = 2
"""The table grows when it is half full."""
_GROWTH_FACTOR: Final = 4
"""It then gets at least this many times as large."""
MISSES_MAX: Final = 1 << 12
"""The JIT function asks the model for at most this many steps at a time."""
MODEL_STEP_COST: Final = 50
"""Compiled code tries about this many configurations in the time of one call of the model."""


def add_missing_steps(memory: Memory, kinds: int, step: Transition) -> Memory:
    """Ask the model for the transitions that the JIT function lacked.

    Return ``memory`` with them added.

    ``kinds`` is the number of distinct (call, answer) pairs among the ops.
    """
    scalars = memory.scalars
    count = int(scalars[MISSES])
    # Usually only one step is missing, and ``np.unique`` would cost more than computing it.
    keys = memory.misses[:1].copy() if count == 1 else np.unique(memory.misses[:count])
    values = np.fromiter(
        (step(int(key) // kinds, int(key) % kinds) for key in keys), np.int64, keys.size
    )
    scalars[MISSES] = 0
    return _add_steps(memory, keys, values)


def add_known_steps(memory: Memory, known: KnownSteps | None) -> Memory:
    """Load precomputed state transitions into ``memory``, and return it.

    If ``known`` is None, the JIT function will instead ask for each transition when it needs it.
    """
    memory.scalars[DEFAULT_STATE] = ASK_MODEL if known is None else known.default
    return memory if known is None else _add_steps(memory, known.keys, known.values)


def _add_steps(memory: Memory, keys: Int64s, values: Int64s) -> Memory:
    """Add transitions to the hash table in ``memory``; return ``memory``, enlarged if necessary.

    Each key encodes a state and a kind of op, and its value is the next state.
    """
    memory.scalars[KNOWN_STEPS] += keys.size
    needed = _ENTRIES_PER_STEP_MIN * int(memory.scalars[KNOWN_STEPS])
    if needed > memory.step_keys.size:
        size = _GROWTH_FACTOR * memory.step_keys.size
        while needed > size:
            size *= 2
        old = memory
        memory = memory._replace(
            step_keys=np.full(size, EMPTY_KEY, dtype=np.int64),
            step_values=np.zeros(size, dtype=np.int64),
        )
        known = old.step_keys != EMPTY_KEY
        insert_steps(memory, old.step_keys[known], old.step_values[known])
    insert_steps(memory, keys, values)
    return memory
