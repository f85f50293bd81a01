"""The proof, found by a compiled search, that operations have no linearization."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np

from hearsay.checker.linearizability.answer import NotLinearizable
from hearsay.checker.linearizability.search.compiled.layout import Operations
from hearsay.checker.linearizability.search.compiled.overdrawn import Overdrawn
from hearsay.histories.columns import Int64s


@dataclass(frozen=True, slots=True, kw_only=True)
class Refuted(NotLinearizable):
    """A search's proof of a violation: no configuration was left when the op in ``row`` returned.

    Attributes:
        row: The op's position in ``Operations``.  All rows here are such positions.
        returned: The number of ops that had completed before that op.
        configurations: The number of configurations that the search explored.
        ends: The number of each state that was possible then, and a linearization that ends with
            it, as rows.
        counted: The proof by counting, if that is how it was found.
        within: The rows and operations of a stretch that is impossible whatever the value was
            before, if that is how it was found.
        all_ends: True if ``ends`` has all states that were possible.
    """

    row: int
    returned: int
    configurations: int
    ends: tuple[tuple[int, tuple[int, ...]], ...]
    counted: Overdrawn | None = None
    within: tuple[Int64s, Operations] | None = None
    all_ends: bool = True


def ended_before(operations: Operations, row: int) -> int:
    """Return how many ops had returned when the one in this row did."""
    return int(np.count_nonzero(operations.completed < operations.completed[row]))
