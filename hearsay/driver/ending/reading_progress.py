"""Measure whether the final reads of a run have come to rest, so that what they lack is lost."""

from __future__ import annotations

from collections.abc import Hashable
from dataclasses import dataclass, field
from typing import Final

from hearsay.base.units import Nanos
from hearsay.checker.interface.observations import elements_of, identities_of
from hearsay.histories.calls.call import Call, Ok, item_steps
from hearsay.histories.final_reads import reading_positions

_STILL_ARRIVING: Final = (
    "the final reads lack some changes, which may only be late: others were still arriving after"
    " twice recovery_timeout_s. Raise that, or lower --rate or --time"
)
_CONTRADICTED: Final = (
    "the final reads lack some elements, but a node that had answered with nothing delivered"
    " more, so its empty answers prove no loss. Let your client ask all shards, and wait for an"
    " element, before it answers with nothing"
)


@dataclass(slots=True)
class ReadingProgress:
    """What the final reads have shown at each node.

    A dequeue or a poll delivers only a part of what there is, so an empty answer marks the end.
    That is *contradicted* if the same node delivers something from beyond it.

    Attributes:
        latest_news: When an answer last had an element or a value that was new at its node.
        deadline: If news still comes after this time, the reads are given up.
    """

    latest_news: Nanos
    deadline: Nanos
    _seen: dict[tuple[str, Hashable], set[Hashable]] = field(default_factory=dict)
    _ends: dict[tuple[str, Hashable], int] = field(default_factory=dict)
    _delivered: dict[tuple[str, Hashable], int] = field(default_factory=dict)

    @property
    def is_late(self) -> bool:
        return self.latest_news >= self.deadline

    @property
    def doubt(self) -> str:
        """Return why what the reads lack may not be lost, and what to do; "" if it is lost."""
        if any(end <= self._delivered.get(source, -1) for source, end in self._ends.items()):
            return _CONTRADICTED
        return _STILL_ARRIVING if self.is_late else ""

    def record(self, node: str, call: Call, outcome: Ok, ops: range, now: Nanos) -> None:
        """Record an answer; ``ops`` are the operations that began meanwhile, its own the first."""
        for step, answer in item_steps(call, outcome):
            source, elements = (node, step.key), elements_of(answer)
            seen = self._seen.setdefault(source, set())
            # A list that only grows by repeated elements shows progress, too.
            if not seen.issuperset(shown := (*identities_of(elements), ("length", len(elements)))):
                seen.update(shown)
                self.latest_news = now
            end, delivered = reading_positions(step, answer, ops)
            if end is not None:
                self._ends[source] = min(end, self._ends.get(source, end))
            if delivered is not None:
                self._delivered[source] = max(delivered, self._delivered.get(source, delivered))
