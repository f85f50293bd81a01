"""Print hashes of a few simulated runs, when this module is run with ``python -m``.

``simulated/test_run.py`` runs this in two processes with different values of ``PYTHONHASHSEED``.
The hashes must agree, except for runs with deliberately nondeterministic nodes (``PLANTED``).
"""

from __future__ import annotations

import json
import random
import sys
import time
from collections.abc import Iterator
from hashlib import blake2b

from hearsay.base.units import Nanos
from hearsay.built_in_cluster.simulated.exploration.swarm import sample_plan
from hearsay.built_in_cluster.simulated.run import SimulationResult, simulate
from hearsay.histories.journal.journal import encode_event
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.runtime.planted_bugs import PlantedBug

SEEDS = 2


class LooksAtSetOrder(Rules):
    def election_timeout(self, shortest: Nanos, longest: Nanos, rng: random.Random) -> Nanos:
        first = next(iter({str(number) for number in range(1000)}))
        return Nanos(super().election_timeout(shortest, longest, rng) + int(first))


class LooksAtWallClock(Rules):
    def has_expired(self, expires_in: Nanos | None) -> bool:
        del expires_in
        return time.process_time_ns() // 1_000 % 7 == 0


PLANTED = {"nothing": Rules, "set order": LooksAtSetOrder, "wall clock": LooksAtWallClock}


def lines(simulated: SimulationResult) -> Iterator[bytes]:
    """Yield the journal and the traces as they would be written."""
    yield from map(encode_event, simulated.events)
    for node, events in simulated.traces.items():
        yield node.encode()
        yield from map(encode_event, events)


def digest(planted: str) -> str:
    """Return a hash of a few simulated runs whose nodes use the class ``PLANTED[planted]``."""
    mutant = PlantedBug(name=planted, summary="", rules=PLANTED[planted])
    message = blake2b()
    for seed in range(SEEDS if planted == "nothing" else 1):
        for line in lines(simulate(sample_plan(seed, {"time_s": 5.0}), mutant)):
            message.update(line + b"\n")
    return message.hexdigest()


if __name__ == "__main__":
    sys.stdout.write(json.dumps({planted: digest(planted) for planted in PLANTED}))
