"""Messages that must spread to all nodes (Maelstrom's broadcast).

Each message is an element that a client adds to a set. Clients read the set from any node. That
node may be behind, so an element may appear late, or show at one node but not yet at another. After
some calls, clients move on to a new set.  At the end, once all faults are healed, every set is read
from every node.

Finds: elements that are missing for good although they were acknowledged or seen, elements that
nobody added, and duplicates.
Misses: the order of messages.  How late an element appears is measured, and checked only if you set
a limit (set-full requires it to appear immediately).
"""

from __future__ import annotations

import random
from collections.abc import Iterable, Sequence
from typing import Final

from hearsay.checker.by_workload.sets import SetFullChecker
from hearsay.checker.by_workload.stable_latency import METRIC_DESCRIPTIONS, stable_latencies
from hearsay.checker.interface.base import Checker
from hearsay.checker.metrics.metrics import Metric
from hearsay.histories.calls.call import Add, Call, Read
from hearsay.histories.formats.codecs.containers import SetCodec
from hearsay.histories.history import History
from hearsay.workloads.base import Workload
from hearsay.workloads.generators.base import Generator
from hearsay.workloads.generators.final_reads import read_all, read_once, reads_of
from hearsay.workloads.keyed import QUIET_MS_HELP, Duplicates
from hearsay.workloads.options import option
from hearsay.workloads.shapes import ELEMENTS
from hearsay.workloads.stock.sets_full import SetFull


class Broadcast(Workload):
    """The broadcast workload: each message is an element added to one of the sets k0, k1 ..."""

    name = "broadcast"
    answers = {Read: ELEMENTS, Add: None}
    codec = SetCodec()
    acknowledged_min, observed_min = 20, 10
    measures = METRIC_DESCRIPTIONS

    reads_percent: int = option(40, "percentage of reads", most=100)
    calls_per_set: int = option(400, "number of calls on a set before a new set is used", least=1)
    duplicates: Duplicates = option(
        Duplicates.FORBIDDEN, "checker's rule for messages that one read lists more than once"
    )
    quiet_ms: int = option(0, QUIET_MS_HELP)

    @property
    def quiet_s(self) -> float:
        return self.quiet_ms / 1000

    @property
    def checkers(self) -> Sequence[Checker]:
        allow_duplicates = self.duplicates is Duplicates.ALLOWED
        return (SetFullChecker(allow_duplicates=allow_duplicates, quiesced=self.quiet_ms > 0),)

    def metrics(self, history: History) -> Iterable[Metric]:
        return stable_latencies(history)

    def generator(self, rng: random.Random) -> Generator:
        one_set = SetFull()
        one_set.keys_active, one_set.ops_per_key = 1, self.calls_per_set
        one_set.reads_percent = self.reads_percent
        return one_set.generator(rng)

    def final_generator(self, calls: Sequence[Call]) -> Generator:
        reads = reads_of(calls)
        return read_once(reads) if self.quiet_ms else read_all(reads)


WORKLOAD: Final = Broadcast()
