"""If the nodes do not catch up with each other, the anomaly says who waited for whom."""

from __future__ import annotations

from hearsay.base.units import SECOND
from hearsay.checker.liveness.replication_lag import lag_anomaly
from hearsay.checker.verdicts.verdict import Anomaly
from hearsay.histories.cluster.event import LagChecked, Wait
from hearsay.histories.cluster.trace import NodeEvent, RoleChanged, Voted
from tests.checker.journals import at, fault


def failed_check(*waits: Wait) -> LagChecked:
    return LagChecked(
        time=at(72), caught_up=False, detail="the logs differ", waits=waits, timeout_ns=60 * SECOND
    )


def anomaly_of(*waits: Wait) -> Anomaly:
    """Return the anomaly of a run whose last fault ended at 12 s."""
    check = failed_check(*waits)
    faults = [*fault("kill", "n1", span=(0, 1)), *fault("kill", "n1", span=(2, 12), number=1)]
    return lag_anomaly(check, [*faults, check], traces={})


def test_the_node_at_the_end_of_a_chain_of_waits_is_blamed() -> None:
    anomaly = anomaly_of(Wait("n2", ("n1",), "it pulls"), Wait("n1", (), "its disk is full"))
    assert anomaly.explanation == (
        "the nodes did not catch up with each other in the 60 s allowed for recovery"
        " (recovery_timeout_s): the logs differ"
    )
    assert anomaly.nodes == ("n1",)
    assert anomaly.details == ("n2 waits for n1: it pulls", "n1: its disk is full")


def test_nodes_that_wait_for_each_other_are_all_blamed() -> None:
    anomaly = anomaly_of(Wait("n2", ("n1",), "it pulls"), Wait("n1", ("n2",), "it pulls"))
    assert anomaly.nodes == ("n2", "n1")


def test_a_lag_begins_when_a_status_first_showed_it() -> None:
    anomaly = anomaly_of(*(Wait(f"n{k}", (), "it is behind", lags_since=at(k)) for k in (5, 6)))
    assert anomaly.symptom == "member lags"
    assert anomaly.since == at(5)


def test_a_lag_that_no_status_showed_counts_from_the_end_of_the_faults() -> None:
    anomaly = anomaly_of(Wait("n2", (), "it is behind"))
    assert anomaly.symptom == ""
    assert anomaly.since == at(12)


def test_the_last_elections_and_pre_votes_are_described() -> None:
    trace: list[NodeEvent] = [
        RoleChanged(at=0, role="pre_candidate", term=1),
        RoleChanged(at=1, role="candidate", term=2),
        Voted(at=1, term=2, candidate="n0"),
        RoleChanged(at=2, role="pre_candidate", term=2),
    ]
    assert lag_anomaly(failed_check(), [], {"n0": trace}).details == (
        "term 2: n0 campaigned; votes: n0 for n0; nobody won",
        "term 2: n0 asked for pre-votes",
    )
