"""The answers of the compiled search, which names operations by position in ``Operations``."""

from __future__ import annotations

from dataclasses import dataclass
from typing import NamedTuple, TypeAlias

from hearsay.checker.linearizability.answer import NotLinearizable
from hearsay.checker.linearizability.search.compiled.layout import ExcerptOps
from hearsay.checker.verdicts.causes import Cause


class CompiledDeadEnd(NamedTuple):
    """The number of a state, and the positions of a linearization that leads to it."""

    state: int
    order: tuple[int, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class CompiledCounterexample(NotLinearizable):
    """A search's proof of a violation: no configuration was left when some op returned.

    Attributes:
        position: The position of that op.
        returned: The number of ops that had completed before that op.
        configurations: The number of configurations that the search explored.
        dead_ends: The states that were possible at that point.
        excerpt: A time interval that has no linearization from any initial value, if the violation
            was found that way.
        has_all_dead_ends: True if ``dead_ends`` has all states that were possible.
    """

    position: int
    returned: int
    configurations: int
    dead_ends: tuple[CompiledDeadEnd, ...]
    excerpt: ExcerptOps | None = None
    has_all_dead_ends: bool = True


@dataclass(frozen=True, slots=True)
class CompiledOrder:
    """A linearization, and the number of configurations that the search explored for it."""

    positions: tuple[int, ...]
    configurations: int


@dataclass(frozen=True, slots=True, kw_only=True)
class CompiledUndecided:
    """The budget ran out when the op at ``position`` returned."""

    cause: Cause
    position: int
    configurations: int


CompiledAnswer: TypeAlias = CompiledOrder | CompiledCounterexample | CompiledUndecided
