"""The built-in cluster, seen only through its statuses and logs."""

from __future__ import annotations

import pytest

from benchmarks.levels import judge, polled
from hearsay.checker.verdict import Valid
from hearsay.lab.exploration.swarm import draw_plan
from hearsay.lab.simulated.run import simulate
from tests.sampling import deep_after


@pytest.mark.parametrize("seed", deep_after(1, range(5)))
def test_correct_nodes_are_valid_and_undisturbed(seed: int) -> None:
    plan = draw_plan(seed, {"nodes": 3, "time_s": 6.0})
    run, polls = polled(plan)
    assert isinstance(verdict := judge(run, polls), Valid), verdict
    assert run.events == simulate(plan).events
