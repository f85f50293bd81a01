"""The proof, found by a compiled search, that operations have no linearization."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np

from hearsay.checker.linearizability.answer import NotLinearizable
from hearsay.checker.linearizability.search.compiled.layout import Operations
from hearsay.histories.columns import Int64s


@dataclass(frozen=True, slots=True, kw_only=True)
class CompiledCounterexample(NotLinearizable):
    """A search's proof of a violation: no configuration was left when the op in ``row`` returned.

    Attributes:
        row: The op's position in ``Operations``.  All rows here are such positions.
        returned: The number of ops that had completed before that op.
        configurations: The number of configurations that the search explored.
        dead_ends: A pair for each possible state at that point: the state's number, and the rows of
            a linearization that leads to it (empty unless the search recorded it).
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


def count_completed_before(operations: Operations, row: int) -> int:
    """Return the number of ops that completed before the op with index ``row`` did."""
    return int(np.count_nonzero(operations.completed < operations.completed[row]))
