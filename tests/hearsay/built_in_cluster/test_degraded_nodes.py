"""The live cluster serves while a minority of its nodes is degraded."""

from __future__ import annotations

from contextlib import nullcontext
from pathlib import Path

import pytest

import hearsay
from hearsay.base.names import NodeId
from hearsay.base.seeds import derive_rng
from hearsay.base.units import MS, SECOND
from hearsay.built_in_cluster.simulated.exploration.degradations import SCENARIOS, Degradations
from hearsay.checker.liveness.stalls import STALLS
from hearsay.checker.verdicts.verdict import Invalid, Valid
from hearsay.nemesis.schedules.schedule import Schedule, heal_at
from tests.tiers import full_after, soak_after
from tests.zoo.process import planted_live

ELECTION_MS = 500
LASTING_S = 10
"""With that election time-out, the cluster may stall for 7 s."""
FULL_LEADER_SEED = [scenario for scenario, _ in SCENARIOS].index(Degradations.full_leader)
LATER_SEEDS = [seed for seed in range(2, 32) if seed % len(SCENARIOS) < 6]
"""In the last two scenarios the healthy nodes are no majority; only a simulation has a limit."""

pytestmark = pytest.mark.live


def degraded_run(seed: int, store: Path, bug: str | None = None) -> hearsay.RunResult:
    """Run the scenario that ``--explore degraded`` has for ``seed``, on real processes."""
    scenario, sizes = SCENARIOS[seed % len(SCENARIOS)]
    nodes = [NodeId(f"n{number}") for number in range(min(sizes))]
    sampler = Degradations(
        rng=derive_rng(seed, "degraded"),
        nodes=nodes,
        election_ns=ELECTION_MS * MS,
        lasting_ns=LASTING_S * SECOND,
    )
    faults = scenario(sampler)
    end_ns = max(fault.end_ns for fault in faults)

    with planted_live(bug) if bug else nullcontext():
        return hearsay.run(
            nodes=len(nodes),
            schedule=Schedule(steps=(*faults, heal_at(end_ns))),
            time=end_ns / SECOND + 1,
            rate=30,
            concurrency=15,
            seed=seed,
            set={"election_timeout_ms": ELECTION_MS},
            bug=bug,
            store=store,
        )


@pytest.mark.parametrize("seed", [*full_after(0, range(2)), *soak_after(0, LATER_SEEDS)])
def test_the_healthy_nodes_serve(seed: int, tmp_path: Path) -> None:
    run = degraded_run(seed, tmp_path)
    assert isinstance(run.verdicts[STALLS], Valid)
    assert run


@pytest.mark.full
@pytest.mark.usefixtures("zoo")
def test_a_leader_that_stays_with_a_full_disk_stalls_the_cluster(tmp_path: Path) -> None:
    run = degraded_run(FULL_LEADER_SEED, tmp_path, "full-leader-stays")
    assert isinstance(run.verdicts[STALLS], Invalid)
