"""The fault "clock-cut" breaks leases, and mixed reads show whether other reads suffer from it."""

from __future__ import annotations

import pytest

from hearsay.built_in_cluster.simulated.exploration.swarm import sample_plan
from hearsay.built_in_cluster.simulated.run import simulate
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.verdict import Invalid
from hearsay.options.options import GivenOptions
from hearsay.system_under_test.gossip_raft.core.messages import Consistency
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.runtime.planted_bugs import PlantedBug


class SharesLease(Rules):
    """After the first lease read, all reads rely on the lease."""

    was_called = False

    def may_use_lease(self, consistency: Consistency) -> bool:
        self.was_called |= consistency is Consistency.LEASE
        return self.was_called


@pytest.mark.full
@pytest.mark.parametrize(
    ("reads", "rules", "is_stale", "seeds"),
    [
        ("lease", Rules, True, 20),
        ("mixed", Rules, False, 2),
        ("mixed", SharesLease, True, 20),
        ("linearizable", SharesLease, False, 2),
        pytest.param("mixed", Rules, False, 20, marks=pytest.mark.soak),
        pytest.param("linearizable", SharesLease, False, 20, marks=pytest.mark.soak),
    ],
)
def test_only_checked_reads_that_use_the_lease_are_stale(
    reads: str, rules: type[Rules], is_stale: bool, seeds: int
) -> None:
    mutant = PlantedBug(name="test", summary="", rules=rules)
    given: GivenOptions = {
        "workload": "register",
        "nodes": 3,
        "faults": ("clock-cut",),
        "reads": reads,
    }
    verdicts = (
        simulate(sample_plan(seed, given), mutant).verdict(Budget()) for seed in range(seeds)
    )
    assert any(isinstance(verdict, Invalid) for verdict in verdicts) == is_stale


@pytest.mark.parametrize(
    ("fault", "reads"),
    [("clock-cut", {"linearizable"}), ("clock:drift", {"linearizable", "lease"})],
)
def test_seeds_choose_no_lease_reads_for_given_faults_that_break_leases(
    fault: str, reads: set[str]
) -> None:
    assert {sample_plan(seed, {"faults": (fault,)}).options.reads for seed in range(20)} == reads
