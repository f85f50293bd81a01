"""Record where and when one kind of call, or the reads or writes of one key, were served."""

from __future__ import annotations

from collections import Counter, deque
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from hearsay.base.units import Nanos
from hearsay.histories.calls.op_classes import OpClass

NO_OP: Final = -1
"""Stands for "never", and is earlier than every operation."""

FAILURES_KEPT: Final = 10
"""This many of the latest failures at each node are remembered; a guess."""

NEW_KEY_FAILURES_MIN: Final = 5
"""A key that was never written is failing after this many tries.  Some workloads try each key only
once, or up to four times."""

UNCHANGED_MAX: Final = 50
"""This many answers in a row count as service even if they changed nothing.  A compare-and-set of
the stock workloads swaps at least one time in five."""


class Failure(NamedTuple):
    op: int
    began: Nanos
    first_began: Nanos
    """When the first failure of this series began."""


@dataclass(slots=True)
class Need:
    """Something that a system must serve: a ``kind`` of call, or else the ``service`` of a ``key``.

    One need is "cas", on any key; another is the writes of the key "x".  Nodes go by their numbers.

    Attributes:
        is_lasting: True for a key that the workload used before healing.
        is_new: True for the writes of a key that the workload began to use after the first fault.
        nodes_at_once: How many nodes have served this kind of call at once, before the first fault
            or in a steady period after it.  ``recovery.py`` counts them.
        tried_op: The operation that tried it last.
        workload_op: The latest call of this kind that came from the workload's generator, unlike
            the read-back and the final reads.
        written_op: For the reads of a key, the latest write of it that succeeded before healing.
        served: The latest operation that each node has served.
        failures: The operations that have failed at each node since then.
        unserved_own_calls: For each node, the start times of those calls of its own clients since
            healing that it has not served.  They failed, or the clients took them to another node.
        excused_nodes: The nodes that count as serving, although their latest answer was malformed.
            That answer is a violation already, so waiting for a better one adds nothing.
    """

    service: OpClass
    kind: str = ""
    key: str = ""
    is_lasting: bool = False
    is_new: bool = False
    nodes_at_once: int = 0
    tried_op: int = 0
    workload_op: int = NO_OP
    written_op: int = NO_OP
    served: dict[int, int] = field(default_factory=dict)
    failures: dict[int, deque[Failure]] = field(default_factory=dict)
    unserved_own_calls: dict[int, list[Nanos]] = field(default_factory=dict)
    excused_nodes: set[int] = field(default_factory=set)
    _unchanged: Counter[int] = field(default_factory=Counter)
    """The number of answers in a row at each node that have changed nothing."""

    @property
    def is_for_key(self) -> bool:
        return not self.kind

    @property
    def served_op(self) -> int:
        """Return the latest operation that any node has served, or ``NO_OP``.

        A key that was written must be readable afterwards, even if nobody has read it yet.
        """
        return max([self.written_op, *self.served.values()])

    def record(
        self, op: int, node: int, began: Nanos, *, is_served: bool, has_effect: bool
    ) -> None:
        """Note that the operation ``op`` has ended at ``node``."""
        self.tried_op = op
        self.excused_nodes.discard(node)
        # A node that cannot write may still answer a compare-and-set that finds another value.
        if is_served and not has_effect:
            self._unchanged[node] += 1
            if self._unchanged[node] < UNCHANGED_MAX:
                return
        self._unchanged.pop(node, None)

        # A call from the time of a fault may time out after a later one has been served.
        if op < self.served.get(node, NO_OP):
            return
        if is_served:
            self.failures.pop(node, None)
            self.served[node] = op
        else:
            series = self.failures.setdefault(node, deque(maxlen=FAILURES_KEPT))
            first_began = series[0].first_began if series else began
            series.append(Failure(op, began, first_began))

    def serving_nodes(self, first_op: int) -> set[int]:
        """Return the nodes that have served an operation from ``first_op`` on, or are excused."""
        return {node for node, op in self.served.items() if op >= first_op} | self.excused_nodes

    def failing_nodes(self, since: Nanos) -> set[int]:
        """Return the nodes whose latest call has failed, and began at ``since`` or later."""
        return {node for node, series in self.failures.items() if series[-1].began >= since}

    def failures_that_count(self, first_op: int) -> list[Failure]:
        """Return the latest failures at the nodes that have served nothing from ``first_op`` on."""
        serving = self.serving_nodes(first_op)
        failures = [
            failure
            for node, series in self.failures.items()
            if node not in serving
            for failure in series
        ]
        # A kind of call is needed at several nodes, so each of its failures counts.
        return self._failures_of_key(failures, first_op) if self.is_for_key else failures

    def _failures_of_key(self, failures: list[Failure], first_op: int) -> list[Failure]:
        if self.served_op != NO_OP:
            # What failed before healing says nothing once any node has served the key again.
            since_op = min(self.served_op, first_op)
            return [failure for failure in failures if failure.op >= since_op]
        # The key has never been served.  A few failures may be all the tries that it gets.
        return failures if len(failures) >= NEW_KEY_FAILURES_MIN else []
