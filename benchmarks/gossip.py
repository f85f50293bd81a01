"""Measure what gossip earns and costs, in simulation: ``nox -s bench -- gossip --help``.

Five nodes with default settings go through each scenario with and without gossip, on the same
seeds. Without gossip, followers get entries and heartbeats only from the leader.
"""

from __future__ import annotations

import argparse
import random
from collections.abc import Mapping, Sequence
from typing import Final

from rich.console import Console
from rich.table import Table

from benchmarks.partitions import outage_s, spread
from hearsay.base.units import MS, SECOND, Nanos
from hearsay.built_in_cluster.simulated.plan import SimulatedPlan
from hearsay.built_in_cluster.simulated.run import simulate
from hearsay.nemesis.faults.disk import DiskFull
from hearsay.nemesis.faults.fault import Fault
from hearsay.nemesis.faults.network import Isolate, LossyLinks, Shun, Sieve
from hearsay.nemesis.faults.process import Kill
from hearsay.nemesis.faults.target import All, Leader, Minority, Puller
from hearsay.nemesis.links.conditions import Flapping, Slow
from hearsay.nemesis.schedules.schedule import Schedule, TimedFault, heal_at
from hearsay.options.options import RunOptions
from hearsay.system_under_test.gossip_raft.core.messages import Message
from hearsay.system_under_test.gossip_raft.simulation.cluster import (
    ClusterOptions,
    SimulatedCluster,
)
from hearsay.system_under_test.gossip_raft.simulation.network import SimulatedNetwork

FAULT_S: Final = 12
IDLE_S: Final = 10
CLUSTERS: Final = {
    "with gossip": ClusterOptions(nodes=5),
    "without": ClusterOptions(nodes=5, node={"shape": "star", "heartbeats": "plain"}),
}
SCENARIOS: Final[Mapping[str, Sequence[Fault]]] = {
    "The leader is killed": (Kill(Leader()),),
    "The leader's links are 700 ms slower": (Isolate(Leader(), how=Slow(Nanos(700 * MS))),),
    "The leader reaches two followers, and one has a full disk": (
        Shun(Minority()),
        DiskFull(Puller(), reclaims=True),
    ),
    "All links lose 60 % of their messages": (LossyLinks(All(), loss=0.6),),
    "Half of all links are cut every other 1.5 s": (Sieve(0.5, how=Flapping(Nanos(1_500 * MS))),),
}
"""The faults of each scenario. They begin 3 s apart, and the last one lasts for ``FAULT_S``."""


def longest_outage_s(cluster: ClusterOptions, faults: Sequence[Fault], seed: int) -> float:
    starts_s = range(4, 4 + 3 * len(faults), 3)
    end_s = starts_s[-1] + FAULT_S
    steps = [
        TimedFault(
            at_ns=Nanos(at_s * SECOND), duration_ns=Nanos((end_s - at_s) * SECOND), fault=fault
        )
        for at_s, fault in zip(starts_s, faults, strict=True)
    ]
    options = RunOptions(
        seed=seed,
        nodes=cluster.nodes,
        time_s=end_s + 1,
        rate_hz=30,
        concurrency=25,
        workload_options={"reads-percent": 0, "writes-percent": 100, "keys-active": 20},
    )
    schedule = Schedule(steps=(*steps, heal_at(end_s * SECOND)))
    history = simulate(
        SimulatedPlan(options=options, schedule=schedule, simulation=cluster)
    ).history()
    return outage_s(history, history.faults[len(faults) - 1])


def idle_messages_per_s(options: ClusterOptions) -> float:
    sent: list[Message] = []

    class CountingNetwork(SimulatedNetwork):
        def send(self, message: Message) -> None:
            sent.append(message)
            super().send(message)

    cluster = SimulatedCluster(options, random.Random, make_network=CountingNetwork)
    cluster.scheduler.run_for(5 * SECOND)  # The first election is not idle.
    sent.clear()
    cluster.scheduler.run_for(IDLE_S * SECOND)
    cluster.close()
    return len(sent) / IDLE_S


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seeds", type=int, default=20, help="number of runs of each cluster")
    seeds = range(parser.parse_args().seeds)

    table = Table("median (least to most)", *CLUSTERS, title="Most seconds without a write")
    for scenario, faults in SCENARIOS.items():
        outages = (
            [longest_outage_s(cluster, faults, seed) for seed in seeds]
            for cluster in CLUSTERS.values()
        )
        table.add_row(scenario, *(spread(seconds, digits=1) for seconds in outages))
    idle = (f"{idle_messages_per_s(cluster):.0f}" for cluster in CLUSTERS.values())
    table.add_row("Messages a second in an idle cluster", *idle)
    Console().print(table)


if __name__ == "__main__":
    main()
