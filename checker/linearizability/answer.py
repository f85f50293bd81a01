"""The three answers that an engine can give about one object's operations: yes, no, undecided.

An *engine* is one of the algorithms that decide linearizability. Some of them search through
*configurations*: a state of the model, together with the operations that have taken effect so far.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Protocol

from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.causes import Cause
from hearsay.histories.op import Op


@dataclass(frozen=True, slots=True)
class Linearizable:
    """The operations have a linearization.

    Attributes:
        order: Every answered operation, and the indeterminate ones that are assumed to have
            happened, in the order in which they took effect.
        configurations: Number of configurations that a search explored.
    """

    order: Sequence[Op]
    configurations: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class NotLinearizable:
    """The operations have no linearization.

    Each engine adds its own proof in a subclass: ``SearchCounterexample`` for the searches,
    ``PatternCounterexample`` for the near-linear algorithms.
    """


@dataclass(frozen=True, slots=True, kw_only=True)
class DeadEnd:
    """A state that was possible when the search got stuck, and why the next op does not fit it.

    ``state`` describes the state, and ``reason`` says why ``SearchCounterexample.op`` cannot
    follow. ``order`` has the op indices of a linearization that leads there, if the search recorded
    it. ``answer`` is what the model would have answered in this state, or "" if it does not say.
    """

    state: str
    reason: str
    order: tuple[int, ...]
    answer: str = ""


class Excerpt(Protocol):
    """A time interval whose operations have no linearization, whatever the initial value.

    An operation in flight at the start of the interval may have taken effect before the start.
    """

    @property
    def ops(self) -> Sequence[Op]:
        """Return the ops in the order of their indices.

        An op that overlaps an end of the interval may have taken effect outside it, so its outcome
        is made indeterminate.
        """
        ...

    @property
    def gave_up(self) -> bool:
        """Return whether any check of a subset of the ops ran out of time or memory."""
        ...

    def counterexample(
        self, positions: Sequence[int], budget: Budget
    ) -> SearchCounterexample | None:
        """Try to prove that some ops are not linearizable.

        ``positions`` are their positions in ``self.ops``, in ascending order.
        """
        ...


@dataclass(frozen=True, slots=True, kw_only=True)
class SearchCounterexample(NotLinearizable):
    """A search's proof of a violation: no configuration was left when ``op`` returned.

    Attributes:
        op: The operation at which the search stopped. Its own answer may be fine: a search that
            looks ahead stops as soon as it sees that a later answer cannot be explained.
        explained: Number of operations that had completed before ``op``.
        dead_ends: States that were possible at that moment, and why ``op`` fits none of them.
        excerpt: An excerpt of the history that is not linearizable by itself, if one was found.
        has_all_dead_ends: True if ``dead_ends`` covers all states that were possible.
        configurations: Number of configurations that the search explored.
    """

    op: Op
    explained: int
    dead_ends: tuple[DeadEnd, ...] = ()
    excerpt: Excerpt | None = None
    has_all_dead_ends: bool = True
    configurations: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class Undecided:
    """The engine gave up, or it cannot check such a history.

    Attributes:
        reason: A sentence that says why the engine cannot check the history.
        cause: The budget that ran out, if one did.
        op_index: The index of the operation at whose completion a search gave up, if one ran.
        configurations: Number of configurations that the search had explored by then.
    """

    reason: str = ""
    cause: Cause = Cause.INCOMPLETE_EVIDENCE
    op_index: int | None = None
    configurations: int = 0


type Answer[Proof: NotLinearizable] = Linearizable | Proof | Undecided
