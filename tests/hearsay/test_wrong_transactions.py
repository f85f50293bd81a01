"""Wrong executors of transactions are caught, and the anomaly gets its proper name."""

from __future__ import annotations

import pytest

from hearsay.built_in_cluster.simulated.exploration.swarm import sample_plan
from hearsay.built_in_cluster.simulated.run import simulate
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.verdict import Invalid, Valid

pytestmark = pytest.mark.deep


@pytest.mark.full
@pytest.mark.parametrize(
    ("bug", "names"),
    [
        ("read-skew", {"G-single"}),
        ("read-committed", {"lost-update", "write-skew"}),
    ],
)
@pytest.mark.usefixtures("zoo")
def test_a_wrong_executor_is_caught_by_name(bug: str, names: set[str]) -> None:
    found: set[str] = set()
    for seed in range(20):
        plan = sample_plan(seed, {"workload": "append", "faults": (), "bug": bug, "rate_hz": 50.0})
        verdict = simulate(plan).verdicts(Budget())["transactions"]
        if isinstance(verdict, Invalid):
            found |= {anomaly.kind for anomaly in verdict.anomalies}
        if names <= found:
            return
    pytest.fail(f"{names - found} went unnoticed")


def test_the_correct_executor_is_strict_serializable() -> None:
    given = {"workload": "append", "faults": ("partition", "kill"), "rate_hz": 50.0, "nodes": 3}
    assert isinstance(simulate(sample_plan(1, given)).verdicts(Budget())["transactions"], Valid)
