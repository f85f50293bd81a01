"""Vary a shrunk plan, so that it tells the same story although the nodes' timing has changed.

A shrunk plan fits the first election of its own seed. Say n1 won that at 0.25 s, and the plan is::

    0.26 s  client 1 writes, through n1
    0.27 s  isolate n1 for 0.3 s

If n2 wins at 0.31 s, with another seed or other code, this plan tests nothing. So the name of a
node stands for its role in the first term, and times count from that election::

    0.32 s  client 2 writes, through n2
    0.33 s  isolate n2 for 0.3 s
"""

from __future__ import annotations

import random
from collections.abc import Iterator
from itertools import count, pairwise
from typing import Final

from msgspec import Struct

from hearsay.base.names import NodeId
from hearsay.base.seeds import derive_rng
from hearsay.base.units import MS, SECOND
from hearsay.built_in_cluster.simulated.plan import SimulatedPlan
from hearsay.built_in_cluster.simulated.shrinking.simpler_plans import (
    event_times_ns,
    retime,
    rotate_nodes,
    with_seed,
)
from hearsay.system_under_test.gossip_raft.simulation.cluster import SimulatedCluster

ELECTION_MAX_NS: Final = 5 * SECOND
"""The time within which a cluster that is left alone is expected to elect its first leader.

The value is a guess.
"""

STRETCHES: Final = (0.5, 1.0, 1.0, 1.0, 1.5, 2.0, 4.0)
"""The factors for the time between two steps.

Shrinking has left each wait barely long enough for today's time-outs, so more of them grow than
shrink. Many stay, because two steps may have to race.  The values are guesses.
"""


class Election(Struct, frozen=True):
    """The winner of an election, and the time of its victory, rounded up to a millisecond."""

    leader: NodeId
    at_ns: int


def first_election(plan: SimulatedPlan) -> Election | None:
    """Return the election that the plan's cluster holds if it is left alone; ``None`` if none."""
    cluster = SimulatedCluster(plan.simulation, lambda name: plan.options.rng("world", name))
    try:
        while cluster.scheduler.now < ELECTION_MAX_NS:
            cluster.scheduler.run_for(MS)
            for node, status in cluster.statuses().items():
                if status.role == "leader":
                    return Election(node, cluster.scheduler.now)
        return None
    finally:
        cluster.close()


def variations(plan: SimulatedPlan, election: Election | None) -> Iterator[SimulatedPlan]:
    """Yield ``plan``, which was made for ``election``, for its own seed and for all later ones.

    The first is ``plan`` itself, unless the code has changed.  In every second one after it, the
    waits between the steps are stretched, too.
    """
    yield _fit(plan, election)
    for number in count(1):
        seed = plan.options.seed + number
        paced = plan if number % 2 else _stretch(plan, election, derive_rng(seed, "stretches"))
        yield _fit(with_seed(paced, seed), election)


def _fit(plan: SimulatedPlan, old: Election | None) -> SimulatedPlan:
    """Move the steps of ``plan`` from the ``old`` first election to the one that it has now."""
    if old is None or (new := first_election(plan)) is None or new == old:
        return plan
    nodes = plan.simulation.node_names
    rotated = rotate_nodes(plan, nodes.index(new.leader) - nodes.index(old.leader))
    return retime(rotated, lambda time_ns: max(0, time_ns + new.at_ns - old.at_ns))


def _stretch(plan: SimulatedPlan, election: Election | None, rng: random.Random) -> SimulatedPlan:
    """Multiply each wait after ``election`` by one of the ``STRETCHES``."""
    start_ns = 0 if election is None else election.at_ns
    times = (start_ns, *(time_ns for time_ns in event_times_ns(plan) if time_ns > start_ns))
    delays = {
        later: int((later - earlier) * (rng.choice(STRETCHES) - 1) / MS) * MS
        for earlier, later in pairwise(times)
    }
    return retime(plan, lambda time: time + sum(ns for at, ns in delays.items() if at <= time))
