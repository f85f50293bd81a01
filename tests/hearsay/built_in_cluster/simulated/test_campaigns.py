"""Simulated clusters stay safe and recover under heavy faults; clusters with a bug are caught.

Each ``Campaign`` here is a hand-picked mix of frequent faults, aimed at one part of the protocol.
Its test also checks that the runs really used that part. Runs with entirely random plans are tested
in ``tests/hearsay/built_in_cluster/simulated/test_run.py``.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

import pytest

from hearsay.base.units import Nanos
from hearsay.built_in_cluster.simulated.run import SimulationResult
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.verdict import Invalid
from hearsay.histories.calls.call import Ok
from hearsay.histories.cluster.event import Completed, FaultBegan, FaultEnded
from hearsay.histories.cluster.trace import Booted, NodeEvent, SnapshotInstalled
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.runtime.planted_bugs import PlantedBug
from tests.system_under_test.gossip_raft.campaign import COMPACTING, Campaign
from tests.system_under_test.gossip_raft.watched import QUICK
from tests.tiers import soak_after
from tests.zoo.catalogue import CATALOGUE

SEEDS_PER_BUG: Final = 40


ATTACKED: Final = Campaign(faults=("partition", "kill", "crash", "lossy"))
PARTITIONED: Final = Campaign(nodes=3, faults=("partition",))
CRASHING: Final = Campaign(nodes=3, faults=("kill", "crash"))
REPEATING: Final = Campaign(nodes=3, faults=("lossy",))
WIPED: Final = Campaign(nodes=3, faults=("disk", "damage", "crash"), node=COMPACTING)
OUTDATED: Final = Campaign(
    nodes=3, faults=("lossy",), node={**COMPACTING, "snapshot_entries_max": 1, "log_keep": 0}
)
"""Nodes take snapshots all the time, and a bad network delivers old ones late or twice."""
CHURNING: Final = Campaign(nodes=5, faults=("membership", "partition", "crash"), node=COMPACTING)
LEASING: Final = Campaign(
    nodes=3,
    faults=("partition:isolate", "clock:drift"),
    workload="register",
    reads="lease",
    node=QUICK,
)


class NeverLapses(Rules):
    """Buggy rules: a leader that hears from no other node keeps leading and serving reads."""

    def has_active_quorum(self, contacts: int, voter_count: int) -> bool:
        del contacts, voter_count
        return True

    def lease_duration(self, follower_lease: Nanos, clock_drift_max_ppm: int) -> Nanos:
        del clock_drift_max_ppm
        return Nanos(10 * follower_lease)


NEVER_LAPSES: Final = PlantedBug(name="never-lapses", summary="", rules=NeverLapses)


def events_of(runs: Sequence[SimulationResult], kind: type[NodeEvent]) -> list[NodeEvent]:
    """Return all events of one kind from the nodes' traces."""
    return [
        event
        for simulated in runs
        for trace in simulated.traces.values()
        for event in trace
        if isinstance(event, kind)
    ]


@pytest.mark.cpu_allowance(5)
@pytest.mark.parametrize(
    "campaign", [ATTACKED, WIPED, CHURNING], ids=lambda history: history.faults[0]
)
def test_a_correct_cluster_survives_one_run(campaign: Campaign) -> None:
    campaign.survived(1)


@pytest.mark.full
def test_a_correct_cluster_survives_loss_crashes_and_partitions(depth: int) -> None:
    runs = ATTACKED.survived(5 * depth)
    faults = {e.kind for run in runs for e in run.events if isinstance(e, FaultBegan)}
    assert faults >= {
        "partition:isolate",
        "partition:one-way",
        "partition:halves",
        "kill",
        "crash",
        "lossy",
    }, faults


@pytest.mark.full
def test_a_cluster_that_compacts_and_loses_disks_survives_as_well(depth: int) -> None:
    runs = WIPED.survived(4 * depth)
    assert len(events_of(runs, SnapshotInstalled)) > len(runs)
    recovered = [e for e in events_of(runs, Booted) if isinstance(e, Booted) and e.recovering]
    assert len(recovered) > len(runs) / 2


@pytest.mark.full
def test_a_cluster_survives_changes_of_its_members_under_crashes_and_partitions(
    depth: int,
) -> None:
    runs = CHURNING.survived(4 * depth)
    began = [e.detail for run in runs for e in run.events if isinstance(e, FaultBegan)]
    ended = [e.evidence for run in runs for e in run.events if isinstance(e, FaultEnded)]
    assert sum("was removed" in detail for detail in began) >= len(runs) / 2
    assert sum("was added" in evidence for evidence in ended) >= len(runs) / 2
    assert sum("leadership was handed over" in detail for detail in began) >= len(runs) // 5
    assert len(events_of(runs, SnapshotInstalled)) > len(runs)


@pytest.mark.full
def test_reads_by_lease_are_never_stale_while_clocks_drift_within_bounds(depth: int) -> None:
    runs = LEASING.survived(4 * depth)
    assert sum(
        isinstance(e, Completed) and isinstance(e.outcome, Ok) for run in runs for e in run.events
    ) > 100 * len(runs)


@pytest.mark.full
@pytest.mark.parametrize(
    "node",
    [
        {"heartbeats": "plain", "shape": "star"},
        {"shape": "star"},
        {"children_max": 1},
        {"children_max": 2, "depth_max": 3},
    ],
    ids=["plain", "star", "line", "tree"],
)
def test_every_topology_survives_loss(node: dict[str, int | str | None], depth: int) -> None:
    # A star rejects ``children_max``, so unset it unless the topology gives its own.
    replace(ATTACKED, node={"children_max": None, **node}).survived(2 * depth)


@pytest.mark.full
@pytest.mark.parametrize(
    ("mutant", "campaign", "symptom"),
    soak_after(
        5,
        [
            (CATALOGUE["stale-read"], replace(LEASING, reads="linearizable"), "nonlinearizable"),
            (NEVER_LAPSES, LEASING, "nonlinearizable"),
            (CATALOGUE["minority-commit"], PARTITIONED, "acknowledged entries are kept"),
            (CATALOGUE["no-dedup"], REPEATING, "duplicate-elements"),
            (CATALOGUE["forgets-vote"], CRASHING, "terms never go back"),
            (CATALOGUE["any-branch-commit"], PARTITIONED, "one committed log"),
            (CATALOGUE["forgets-the-wipe"], WIPED, "recovery"),
            (CATALOGUE["snapshot-index-ahead"], WIPED, "a snapshot equals the replayed log"),
            (CATALOGUE["compacts-beyond-commit"], WIPED, "a snapshot equals the replayed log"),
            (CATALOGUE["older-snapshot-installed"], OUTDATED, "commit points never go back"),
            (CATALOGUE["changes-before-own-commit"], CHURNING, "one membership change at a time"),
            (CATALOGUE["removed-still-counted"], replace(CHURNING, nodes=4), "commit rule"),
        ],
    ),
    ids=lambda of: of.name if isinstance(of, PlantedBug) else "",
)
def test_a_bug_is_found_by_its_symptom_within_a_few_seeds(
    mutant: PlantedBug, campaign: Campaign, symptom: str
) -> None:
    # The other bugs of the zoo have directed schedules: see tests/zoo/transcripts.
    for seed in range(SEEDS_PER_BUG):
        verdict = campaign.run(seed, mutant).verdict(Budget())
        if isinstance(verdict, Invalid) and symptom in {a.kind for a in verdict.anomalies}:
            return
    pytest.fail(f"{mutant.name} went unnoticed")
