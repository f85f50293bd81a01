"""Compare how clusters serve in partial failures: ``nox -s bench -- partitions --help``.

Each run has five nodes with election time-outs of 1 to 2 s. One goes through the three partitions
of Ng, Haridi and Carbone (EuroSys 2023), and another through three cases with a degraded node. The
systems take turns, seed by seed. The etcd on ``PATH`` runs with pre-vote; like the built-in
cluster, it also has check quorum.
"""

from __future__ import annotations

import argparse
import statistics
import tempfile
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise, product
from pathlib import Path
from typing import Any, Final, NamedTuple, TypeAlias

from rich.console import Console
from rich.table import Table

import hearsay
from hearsay.analysis.stored_run import analyze
from hearsay.base.names import NodeId
from hearsay.base.units import MS, SECOND, Nanos
from hearsay.built_in_cluster.system import GossipRaft
from hearsay.checker.interface.base import Budget
from hearsay.histories.calls.call import Ok, Write
from hearsay.histories.cluster.poll import StatusPoll
from hearsay.histories.cluster.trace import Committed
from hearsay.histories.history import FaultWindow, History
from hearsay.histories.journal.journal import read_polls
from hearsay.nemesis.faults.disk import DiskFull
from hearsay.nemesis.faults.fault import Fault
from hearsay.nemesis.faults.membership import TransferLeadership
from hearsay.nemesis.faults.network import Hub, Isolate, Shun
from hearsay.nemesis.faults.target import Follower, Held, Leader, Named
from hearsay.nemesis.links.conditions import Slow
from hearsay.nemesis.schedules.schedule import Schedule, TimedFault, heal_at
from hearsay.store.store import RunDirectory
from hearsay.system_under_test.databases.etcd import Etcd

Outages: TypeAlias = Mapping[tuple[str, str], Sequence[float]]
"""The longest time without a write in each run, in seconds, by scenario and system."""

PARTITION_S: Final = 8
LOAD: Final[Mapping[str, Any]] = {"nodes": 5, "concurrency": 25, "rate": 100}
"""Many clients keep trying every node."""


class Series(NamedTuple):
    """The faults of one run; ``scenarios`` names those that are measured, by their numbers."""

    schedule: Schedule
    timeout: str
    scenarios: Mapping[int, str]


def _step(at_ms: int, duration_ms: int, fault: Fault) -> TimedFault:
    return TimedFault(at_ns=Nanos(at_ms * MS), duration_ns=Nanos(duration_ms * MS), fault=fault)


def _named(*nodes: str) -> Named:
    return Named(tuple(map(NodeId, nodes)))


PARTITIONS: Final = Series(
    Schedule(
        steps=(
            _step(1_000, 4_000, Shun(Follower())),
            _step(7_000, 1_000 * PARTITION_S, Hub(Follower())),
            _step(19_000, 2_600, Isolate(Follower())),
            _step(21_500, 1_000 * PARTITION_S, Hub(Held(), isolates_leader=True)),
            heal_at(30 * SECOND),
        )
    ),
    timeout="500ms",
    scenarios={
        0: "The leader and one follower cannot reach each other",
        1: "Only the links of one follower work",
        3: "The same, but that follower is behind and the leader is lost",
    },
)
DEGRADATIONS: Final = Series(
    Schedule(
        steps=(
            _step(1_000, 1_000 * PARTITION_S, Isolate(Leader(), how=Slow(Nanos(300 * MS)))),
            _step(11_000, 1_000 * PARTITION_S, DiskFull(Leader())),
            _step(25_000, 1_000, TransferLeadership(_named("n0"))),
            _step(27_000, 3_000 + 1_000 * PARTITION_S, Shun(_named("n3", "n4"))),
            # With the room that it reclaims, n1 goes on answering. Otherwise it would fall silent,
            # and the leader would step down for lack of a majority.
            _step(30_000, 1_000 * PARTITION_S, DiskFull(_named("n1"), reclaims=True)),
            heal_at(38 * SECOND),
        )
    ),
    timeout="2s",  # A write through a slow leader is slow, but counts.
    scenarios={
        0: "The leader's links are 300 ms slower",
        1: "The leader's disk is full",
        4: "The leader reaches two followers, and one of them has a full disk",
    },
)
SCENARIOS: Final = (*PARTITIONS.scenarios.values(), *DEGRADATIONS.scenarios.values())


class WithoutGossip(GossipRaft):
    """The built-in cluster, in which followers get entries and heartbeats only from the leader."""

    def topology(self) -> dict[str, int | str]:
        return {"shape": "star", "heartbeats": "plain"}


def outage_s(history: History, fault: FaultWindow) -> float:
    """Return the longest time in which no write was acknowledged while ``fault`` was active."""
    writes = (op for op in history.ops if isinstance(op.call, Write) and isinstance(op.outcome, Ok))
    during = sorted(op.completed for op in writes if fault.began < op.completed < fault.ended)
    return max(b - a for a, b in pairwise((fault.began, *during, fault.ended))) / SECOND


def lag_entries(run: RunDirectory, fault: FaultWindow) -> int:
    """Return the most committed entries that one node had and another lacked during ``fault``."""
    commits: list[tuple[int, str, int]]
    if run.polls.exists():
        polls = (poll for poll in read_polls(run.polls) if isinstance(poll, StatusPoll))
        commits = [(poll.answered, poll.node, poll.status.commit_index or 0) for poll in polls]
    else:
        traces = analyze(run, Budget(), with_workload=False).traces
        events = ((node, event) for node in traces for event in traces[node])
        commits = [
            (event.at, node, event.index) for node, event in events if isinstance(event, Committed)
        ]
    latest, lag = dict[str, int](), 0
    for at_ns, node, index in sorted(commits):
        latest[node] = index
        if fault.began < at_ns < fault.ended:
            lag = max(lag, max(latest.values()) - min(latest.values()))
    return lag


def picture(outages: Outages, systems: Sequence[str]) -> Iterator[str]:
    """Yield the lines of an SVG file with a bar for each median, and a dot for each run.

    Its colors can be read on a light page and on a dark one.
    """
    left, per_s, y = 210, 56, 0
    height = len(SCENARIOS) * (36 + 22 * len(systems)) + 8
    yield f'<svg xmlns="http://www.w3.org/2000/svg" width="780" height="{height}"'
    yield '  font-family="system-ui, sans-serif" font-size="14" fill="#768390">'
    for scenario in SCENARIOS:
        y += 36
        yield f'<text y="{y - 12}" font-weight="bold">{scenario}</text>'
        for system, color in zip(systems, ("#2f81f7", "#a371f7", "#db6d28"), strict=True):
            seconds = outages[scenario, system]
            median_s = statistics.median(seconds)
            label = "no write at all" if min(seconds) > PARTITION_S - 0.5 else f"{median_s:.1f} s"
            yield f'<text x="{left - 10}" y="{y + 12}" text-anchor="end">{system}</text>'
            yield f'<g fill="{color}" fill-opacity="0.5" transform="translate({left} {y})">'
            yield f'<rect width="{median_s * per_s:.0f}" height="15"/>'
            yield "".join(f'<circle cx="{run_s * per_s:.0f}" cy="7.5" r="3"/>' for run_s in seconds)
            yield "</g>"
            yield f'<text x="{left + max(seconds) * per_s + 10:.0f}" y="{y + 12}">{label}</text>'
            y += 22
    yield "</svg>"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seeds", type=int, default=5, help="number of runs of each system")
    parser.add_argument("--picture", type=Path, help="write the results to this SVG file")
    arguments = parser.parse_args()
    etcd_version = Etcd().describe_version().split()[2]
    systems: dict[str, dict[str, Any]] = {
        "gossip-Raft": {},
        "the same without gossip": {"system": WithoutGossip()},
        f"etcd {etcd_version}": {"system": "etcd", "set": {"pre_vote": True}},
    }
    outages, lags = defaultdict(list), defaultdict(list)
    console = Console()
    for seed, (name, options) in product(range(arguments.seeds), systems.items()):
        for series in (PARTITIONS, DEGRADATIONS):
            with tempfile.TemporaryDirectory(prefix="hearsay-benchmark-") as store:
                run = hearsay.run(
                    **options,
                    **LOAD,
                    time=series.schedule.steps[-1].at_ns / SECOND + 1,
                    timeout=series.timeout,
                    seed=seed,
                    schedule=series.schedule,
                    store=store,
                )
                faults = {fault.number: fault for fault in run.history.faults}
                assert run.directory is not None, run
                for number, scenario in series.scenarios.items():
                    outages[scenario, name].append(outage_s(run.history, faults[number]))
                if series is PARTITIONS:
                    lags[name].append(lag_entries(run.directory, faults[0]))
                assert not run.anomalies, run
        console.print(f"seed {seed}, {name}: done")

    table = Table("median (least to most)", *systems, title="Most seconds without a write")
    for scenario in SCENARIOS:
        table.add_row(scenario, *(spread(outages[scenario, name], digits=1) for name in systems))
    lag = "Most entries that a node lacks in the first scenario"
    table.add_row(lag, *(spread(lags[name], digits=0) for name in systems))
    console.print(table)
    if arguments.picture:
        arguments.picture.write_text("\n".join((*picture(outages, [*systems]), "")))


def spread(values: Sequence[float], *, digits: int) -> str:
    least, median, most = (f"{pick(values):.{digits}f}" for pick in (min, statistics.median, max))
    return f"{median} ({least} to {most})"


if __name__ == "__main__":
    main()
