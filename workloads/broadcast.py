"""Messages that must spread to all nodes (Maelstrom's broadcast).

Each message is an element that a client adds to a set. Clients read the set from any node. That
node may be behind, so an element may appear late, or show at one node but not yet at another. After
some calls, clients move on to a new set.  At the end, once all faults are healed, every set is read
from every node.

Finds: elements that are missing for good although they were acknowledged or seen, elements that
nobody added, and duplicates.
Misses: how late an element appears (set-full requires it to appear immediately), and the order of
messages.
"""

from __future__ import annotations

import random
from collections.abc import Iterable
from dataclasses import dataclass
from functools import partial
from typing import Final

from hearsay.checker.base import Checker
from hearsay.checker.by_workload.sets import SetFullChecker
from hearsay.checker.vacuity import VacuityChecker
from hearsay.histories.call import Add, Call, Read
from hearsay.histories.formats.codec import Codec
from hearsay.histories.formats.codecs.containers import Sets
from hearsay.workloads.generators.base import Generator
from hearsay.workloads.generators.draws import draws_from
from hearsay.workloads.generators.final_reads import read_all
from hearsay.workloads.keyed import Duplicates, MixOptions, keyed_calls, keys_of, reads_and
from hearsay.workloads.options import option


@dataclass(frozen=True, slots=True, kw_only=True)
class BroadcastOptions:
    """The options of broadcast, in which each message is an element that is added to a set."""

    reads_percent: int = option(40, "percentage of reads", most=100)
    calls_per_set: int = option(400, "number of calls on a set before a new set is used", least=1)
    duplicates: Duplicates = option(
        Duplicates.FORBIDDEN, "checker's rule for messages that one read lists more than once"
    )


@dataclass(frozen=True, slots=True)
class Broadcast:
    """The broadcast workload: each message is an element added to one of the sets k0, k1 ..."""

    options: BroadcastOptions = BroadcastOptions()
    name: str = "broadcast"
    codec: Codec = Sets()

    def generator(self, rng: random.Random) -> Generator:
        mix = MixOptions(
            keys_active=1,
            ops_per_key=self.options.calls_per_set,
            concurrency_per_key_max=1000,
            reads_percent=self.options.reads_percent,
        )
        call = reads_and(lambda key, _: Add(key.name, key.unique))
        return keyed_calls(mix, partial(call, mix), draws_from(rng))

    def final_generator(self, calls: Iterable[Call]) -> Generator:
        return read_all(map(Read, keys_of(calls)), may_lag=True)

    def checkers(self) -> tuple[Checker, ...]:
        return (
            SetFullChecker(may_repeat=self.options.duplicates is Duplicates.ALLOWED),
            VacuityChecker(acknowledged_min=50, observed_min=10, concurrency_min=2),
        )


WORKLOAD: Final = Broadcast()
