"""Random numbers with immutable state, so that generators can be pure.

A ``random.Random`` inside a generator would change whenever ``next`` runs, so the same generator
could give different results. SplitMix64 (Steele, Lea & Flood 2014) keeps its state in one 64-bit
integer. It uses only integer arithmetic, so a seed gives the same numbers on every machine.
"""

from __future__ import annotations

import random
from collections.abc import Callable
from dataclasses import fields, is_dataclass, replace
from typing import Any, Final, NewType

from msgspec import Struct, structs

RngState = NewType("RngState", int)
"""The state of a stream of random numbers: an integer in 0 .. 2**64 - 1."""

_MASK: Final = 2**64 - 1
_GAMMA: Final = 0x9E3779B97F4A7C15


def rng_state_from(rng: random.Random) -> RngState:
    """Return a new stream of random numbers, seeded from ``rng``."""
    return RngState(rng.getrandbits(64))


def next_random(rng_state: RngState) -> tuple[int, RngState]:
    """Return a random number, uniform in 0 .. 2**64 - 1, and the stream's next state."""
    state = (rng_state + _GAMMA) & _MASK
    mixed = ((state ^ (state >> 30)) * 0xBF58476D1CE4E5B9) & _MASK
    mixed = ((mixed ^ (mixed >> 27)) * 0x94D049BB133111EB) & _MASK
    return mixed ^ (mixed >> 31), RngState(state)


def reseed(generator: Any, rng: random.Random) -> Any:
    """Return a copy of ``generator`` whose random streams are reseeded from ``rng``.

    Generators are dataclasses or structs; their streams are fields named ``rng_state``. These are
    also found in the generators that a field holds, directly or in a plain tuple.
    """
    if type(generator) is tuple:
        return tuple(reseed(part, rng) for part in generator)
    replace_fields: Callable[..., Any]
    if isinstance(generator, Struct):
        names, replace_fields = generator.__struct_fields__, structs.replace
    elif is_dataclass(generator) and not isinstance(generator, type):
        names = tuple(field.name for field in fields(generator))
        replace_fields = replace
    else:
        return generator
    parts = {
        name: rng_state_from(rng) if name == "rng_state" else reseed(getattr(generator, name), rng)
        for name in names
    }
    return replace_fields(generator, **parts)
