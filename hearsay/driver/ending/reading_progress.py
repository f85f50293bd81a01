"""Measure whether the final reads have shown all that there is, so that what they lack is lost."""

from __future__ import annotations

from collections.abc import Hashable
from dataclasses import dataclass, field
from typing import Final, NamedTuple, TypeAlias

from hearsay.base.units import Nanos
from hearsay.checker.interface.observations import elements_of, identities_of
from hearsay.histories.calls.call import Call, Dequeue, Ok, Poll, Value, item_steps
from hearsay.histories.cluster.event import Topic
from hearsay.workloads.generators.final_reads import last_offset

_Source: TypeAlias = tuple[str, Hashable]
"""A node and a key."""


class Uncertainty(NamedTuple):
    """A reason why the writes that the final reads lack may not be lost, and what to do."""

    topic: Topic
    text: str


BACKLOG: Final = Uncertainty(
    "backlog",
    "the final reads lack some writes, which may only be late: others were still arriving after"
    " twice recovery_timeout_s. Raise that, or lower --rate or --time",
)
INCOMPLETE_READS: Final = Uncertainty(
    "incomplete-reads",
    "the final reads lack some elements, but a node that had answered with nothing delivered"
    " more, so its empty answers prove no loss. Let your client ask all shards, and wait for an"
    " element, before it answers with nothing",
)


@dataclass(slots=True)
class ReadingProgress:
    """What the final reads have shown at each node.

    Attributes:
        advanced_at: When an answer last had an element or a value that was new at its node.
        deadline: If the reads still advance after this time, they are given up.
    """

    advanced_at: Nanos
    deadline: Nanos
    _seen: dict[_Source, set[Hashable]] = field(default_factory=dict)
    _first_empty_at: dict[_Source, int] = field(default_factory=dict)
    """The earliest position at which a dequeue or a poll has found nothing.

    In a log, a position is an offset.  A queue has none, so the order of operations stands in: a
    dequeue that began after an empty one had ended counts as lying beyond it.
    """
    _last_delivery_at: dict[_Source, int] = field(default_factory=dict)
    """The latest position at which a dequeue or a poll has delivered something."""

    @property
    def advanced_after_deadline(self) -> bool:
        return self.advanced_at >= self.deadline

    def uncertainty(self) -> Uncertainty | None:
        """Return why what the reads lack may not be lost; ``None`` if it is lost."""
        # This comes first, because a queue with a backlog is often empty until its next job.
        if self.advanced_after_deadline:
            return BACKLOG

        # Suppose that a poll at n1 finds nothing from offset 5 on, and that a later one there
        # delivers offset 7.  Then an empty answer of n1 does not mark the end of its log.
        if any(
            end <= self._last_delivery_at.get(source, -1)
            for source, end in self._first_empty_at.items()
        ):
            return INCOMPLETE_READS
        return None

    def record(self, node: str, call: Call, outcome: Ok, ops: range, now: Nanos) -> None:
        """Record an answer.

        ``ops`` is ``range(7, 10)`` if the call is op 7, and ops 8 and 9 began before it ended.
        """
        for step, answer in item_steps(call, outcome):
            source = node, step.key
            elements = elements_of(answer)
            # The length counts, too: a list that grows from (1, 2) to (1, 2, 1) has advanced.
            shown = (*identities_of(elements), ("length", len(elements)))
            seen = self._seen.setdefault(source, set())
            if not seen.issuperset(shown):
                seen.update(shown)
                self.advanced_at = now

            self._record_position(source, step, answer, ops)

    def _record_position(self, source: _Source, step: Call, answer: Value, ops: range) -> None:
        """Note where a dequeue or a poll has found nothing, or up to where it has delivered."""
        if isinstance(step, Dequeue):
            # An empty one is placed at its end, and a successful one at its start.
            is_empty = answer is None
            position: int | None = ops.stop if is_empty else ops.start
        elif isinstance(step, Poll):
            last = last_offset(answer)
            is_empty = last is None
            position = step.start if is_empty else last
        else:
            return

        if position is None:
            return  # The poll could begin at any offset.
        if is_empty:
            self._first_empty_at[source] = min(position, self._first_empty_at.get(source, position))
        else:
            latest = self._last_delivery_at.get(source, position)
            self._last_delivery_at[source] = max(position, latest)
