"""A healthy follower must keep up with a healthy neighbor, but with no other node."""

from __future__ import annotations

import pytest

from hearsay.base.units import SECOND
from hearsay.checker.liveness.followers import check_followers, long_periods
from hearsay.checker.liveness.guarantee import Guarantee
from hearsay.checker.verdicts.verdict import Invalid, Valid
from hearsay.histories.cluster.roles import Roles
from hearsay.histories.cluster.trace import Committed
from tests.checker.journals import ClusterEvent, at, fault

GUARANTEE = Guarantee(
    roles=Roles.of(("n0", "n1", "n2")), stall_max_ns=4 * SECOND, tolerates_partial_partitions=True
)
SHUNNED = fault("partition:shun", "n2", cuts="02 20")


@pytest.mark.parametrize(
    ("faults", "others_commit_s", "n2_commits_s", "verdict"),
    [
        pytest.param(SHUNNED, 3, 6.9, Valid, id="in time"),
        pytest.param(SHUNNED, 3, 7.1, Invalid, id="late"),
        pytest.param(SHUNNED, 1, 5.9, Valid, id="the time counts from the fault"),
        pytest.param(SHUNNED, 1, 6.1, Invalid, id="behind from the start"),
        pytest.param(SHUNNED, 7.5, 20, Invalid, id="the time is up just before the fault ends"),
        pytest.param(SHUNNED, 8, 20, Valid, id="the fault ends first"),
        pytest.param(fault("partition:halves", "n2", cuts="02 12"), 3, 13, Valid, id="cut off"),
        pytest.param(fault("partition:slow", "n2", cuts="02 12"), 3, 13, Valid, id="slow links"),
        pytest.param(fault("disk:full", "n2"), 3, 13, Valid, id="degraded"),
        pytest.param(fault("disk:full", "n0"), 3, 13, Invalid, id="another node is degraded"),
    ],
)
def test_a_follower_stays_current(
    faults: list[ClusterEvent], others_commit_s: float, n2_commits_s: float, verdict: type
) -> None:
    times_s = {"n0": others_commit_s, "n1": others_commit_s, "n2": n2_commits_s}
    traces = {node: [Committed(at(second), 7, 1, None, "")] for node, second in times_s.items()}
    periods = long_periods(faults, GUARANTEE)
    assert isinstance(check_followers(periods, traces, GUARANTEE), verdict)


def test_a_lag_is_dated_from_the_commit_of_the_neighbor() -> None:
    traces = {"n0": [Committed(at(3), 1, 1, None)], "n1": []}
    periods = long_periods(fault("kill", "n2", span=(3, 7.5)), GUARANTEE)
    verdict = check_followers(periods, traces, GUARANTEE)
    assert isinstance(verdict, Invalid)
    (anomaly,) = verdict.anomalies
    assert (anomaly.nodes, anomaly.since, anomaly.at) == (("n1",), at(3), at(7))


@pytest.mark.parametrize(
    "faults",
    [fault("kill", "n0", span=(2, 6)), fault("kill", "n0", "n1")],
    ids=["too short", "no majority"],
)
def test_nothing_is_demanded(faults: list[ClusterEvent]) -> None:
    assert not long_periods(faults, GUARANTEE)
