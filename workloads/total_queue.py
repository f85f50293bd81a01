"""One queue that is drained at the end: what went in must come out (Jepsen's total-queue).

The order does not matter, so queues without an order can be tested, too.  Every element must come
out exactly once.  Many queues promise only that it comes out at least once; for these there is
``--option duplicates=allowed``.

Finds: elements that are lost, that come out twice, or that nobody put in.
Misses: elements out of order (see queue).  A dequeue of unknown outcome may have taken an element,
so it can hide the loss of one element.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from enum import Enum
from typing import Final

from hearsay.checker.by_workload.total_queue import TotalQueueChecker
from hearsay.histories.call import Call
from hearsay.histories.formats.forms.containers import Queues
from hearsay.workloads.generators.base import Generator
from hearsay.workloads.keyed import KeyedWorkload
from hearsay.workloads.options import option
from hearsay.workloads.queue import Drain, QueueOptions, queue_call


class Duplicates(Enum):
    """The rule for elements that are dequeued more than once."""

    FORBIDDEN = "forbidden"
    ALLOWED = "allowed"


@dataclass(frozen=True, slots=True, kw_only=True)
class TotalQueueOptions(QueueOptions):
    """The options of total-queue; one queue serves for the whole run and is drained at its end."""

    keys_active: int = option(1, "number of queues in use at one time", least=1, most=10)
    ops_per_key: int = option(1_000_000, "number of calls before a new queue is used", least=1)
    concurrency_per_key_max: int = option(1000, "limit on calls in flight on one queue", least=1)
    dequeues_percent: int = option(50, "percentage of dequeues", most=100)
    duplicates: Duplicates = option(
        Duplicates.FORBIDDEN, "checker's rule for elements that are dequeued more than once"
    )

    @property
    def converges(self) -> bool:
        return self.duplicates is Duplicates.ALLOWED


def _drain_all(calls: Iterable[Call], keys_max: int) -> Generator:
    """Return the final generator, which empties all queues: an element left in would seem lost."""
    del keys_max
    count = max((int(call.key[1:]) + 1 for call in calls), default=0)
    return Drain(tuple(f"k{number}" for number in range(count)))


WORKLOAD: Final = KeyedWorkload(
    name="total-queue",
    options=TotalQueueOptions(),
    call=queue_call,
    objects=Queues(),
    judges=(TotalQueueChecker(exactly_once=True),),
    eventual=(TotalQueueChecker(),),
    last=_drain_all,
)
