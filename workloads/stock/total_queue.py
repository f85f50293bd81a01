"""One queue that is drained at the end: what went in must come out (Jepsen's total-queue).

The order does not matter, so queues without an order can be tested, too.  Every element must come
out exactly once.  Many queues promise only that it comes out at least once; for these there is
``--option duplicates=allowed``.

Finds: elements that are lost, that come out twice, or that nobody put in.
Misses: elements out of order (see queue).  A dequeue of unknown outcome may have taken an element,
so it can hide the loss of one element.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from hearsay.checker.by_workload.total_queue import TotalQueueChecker
from hearsay.checker.interface.base import Checker
from hearsay.workloads.keyed import Duplicates
from hearsay.workloads.options import option
from hearsay.workloads.stock.queue import QueueWorkload


class TotalQueue(QueueWorkload):
    """One queue that serves for the whole run, in any order."""

    name = "total-queue"
    model = None

    keys_active: int = option(1, "number of queues in use at one time", least=1, most=10)
    ops_per_key: int = option(1_000_000, "number of calls before a new queue is used", least=1)
    concurrency_per_key_max: int = option(1000, "limit on calls in flight on one queue", least=1)
    dequeues_percent = 50
    duplicates: Duplicates = option(
        Duplicates.FORBIDDEN, "checker's rule for elements that are dequeued more than once"
    )

    @property
    def checkers(self) -> Sequence[Checker]:
        return (TotalQueueChecker(exactly_once=self.duplicates is Duplicates.FORBIDDEN),)


WORKLOAD: Final = TotalQueue()
