"""Sets that live long, with a report on the fate of every element (Jepsen's set-full).

Elements are added to a few sets, each of which is read again and again. Once an element is known to
be in a set, because it was acknowledged or somebody read it, every read that begins later must have
it.

Finds: elements that are lost for good, stale reads (an element is missing and comes back), and
elements that nobody added or that are there twice.  Elements that were never read are counted.
Misses: everything that depends on the order of two additions, because each element is checked by
itself.  In return the check needs no search, whatever the concurrency.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from hearsay.checker.by_workload.sets import SetFullChecker
from hearsay.checker.by_workload.stable_latency import METRIC_DESCRIPTIONS, stable_latencies
from hearsay.checker.interface.base import Checker
from hearsay.checker.metrics.metrics import Metric
from hearsay.histories.history import History
from hearsay.workloads.stock.sets import SetWorkload


class SetFull(SetWorkload):
    """The calls of the workload set, checked element by element."""

    name = "set-full"
    model = None
    measures = METRIC_DESCRIPTIONS

    keys_active, ops_per_key, concurrency_per_key_max = 2, 400, 1000

    @property
    def checkers(self) -> Sequence[Checker]:
        return (
            SetFullChecker(
                linearizable=not self.is_eventual,
                allow_duplicates=self.allow_duplicates,
                quiesced=self.quiet_ms > 0,
            ),
        )

    def metrics(self, history: History) -> Iterable[Metric]:
        return stable_latencies(history)


WORKLOAD: Final = SetFull()
