"""The fault "pause-cut" leaves a deposed leader nothing but its clock to go by."""

from __future__ import annotations

import pytest

from hearsay.built_in_cluster.simulated.exploration.swarm import sample_plan
from hearsay.built_in_cluster.simulated.run import simulate
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.verdict import Invalid, Valid
from hearsay.options.options import GivenOptions
from tests.zoo.catalogue import CATALOGUE


@pytest.mark.full
def test_only_a_leader_that_misses_the_end_of_its_lease_answers_stale_reads() -> None:
    given: GivenOptions = {
        "workload": "register",
        "nodes": 3,
        "faults": ("pause-cut",),
        "reads": "lease",
    }
    plans, bug = (sample_plan(seed, given) for seed in range(20)), CATALOGUE["lease-after-sleep"]
    failing = (plan for plan in plans if isinstance(simulate(plan, bug).verdict(Budget()), Invalid))
    assert isinstance(simulate(next(failing)).verdict(Budget()), Valid)
