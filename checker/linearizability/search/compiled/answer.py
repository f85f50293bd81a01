"""The answers of the compiled search, which names operations by their rows."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TypeAlias

from hearsay.checker.linearizability.answer import NotLinearizable, Undecided
from hearsay.checker.linearizability.search.compiled.layout import Operations
from hearsay.histories.columns.columns import Int64s


@dataclass(frozen=True, slots=True, kw_only=True)
class CompiledCounterexample(NotLinearizable):
    """A search's proof of a violation: no configuration was left when the op in ``row`` returned.

    Attributes:
        row: The op's position in ``Operations``.  All rows here are such positions.
        returned: The number of ops that had completed before that op.
        configurations: The number of configurations that the search explored.
        dead_ends: A pair for each possible state at that point: the state's number, and the rows of
            a linearization that leads to it.
        excerpt: The rows and ops of a time interval that has no linearization from any initial
            value, if the violation was found that way.
        has_all_dead_ends: True if ``dead_ends`` has all states that were possible.
    """

    row: int
    returned: int
    configurations: int
    dead_ends: tuple[tuple[int, tuple[int, ...]], ...]
    excerpt: tuple[Int64s, Operations] | None = None
    has_all_dead_ends: bool = True


@dataclass(frozen=True, slots=True)
class CompiledOrder:
    """A linearization, and the number of configurations that the search explored for it."""

    rows: tuple[int, ...]
    configurations: int


CompiledAnswer: TypeAlias = CompiledOrder | CompiledCounterexample | Undecided
