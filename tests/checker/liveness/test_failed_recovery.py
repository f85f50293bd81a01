"""A failed recovery says which calls still failed, at which nodes, and why."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hearsay.base.units import SECOND, Nanos
from hearsay.checker.liveness.failed_recovery import failed_recovery_anomaly
from hearsay.histories.calls.call import Code, Indeterminate, Ok, Outcome
from hearsay.histories.cluster.event import NotRecovered
from tests.checker.journals import failed_call

WRITES_FAIL = NotRecovered(
    time=Nanos(90 * SECOND),
    service="writes",
    kind="write",
    since=Nanos(10 * SECOND),
    ops=(0, 1),
    timeout_ns=60 * SECOND,
)
CALLS = [*failed_call(0, "n0"), *failed_call(1, "n1"), *failed_call(2, "n2")]


@pytest.mark.parametrize(
    ("failure", "symptom"),
    [
        (WRITES_FAIL, "writes"),
        (replace(WRITES_FAIL, serving=1, required=3), "some nodes"),
        (replace(WRITES_FAIL, kind="", key="k3"), "some keys"),
        (replace(WRITES_FAIL, service=None), "some keys"),
    ],
)
def test_the_symptom_says_how_much_of_the_service_is_gone(
    failure: NotRecovered, symptom: str
) -> None:
    assert failed_recovery_anomaly(failure, CALLS).symptom == symptom


@pytest.mark.parametrize(
    ("failure", "part"),
    [
        (WRITES_FAIL, "n0 and n1 served no 'write' calls in the 60 s allowed for recovery"),
        (replace(WRITES_FAIL, had_served=False), "served no 'write' calls in the whole run: no"),
        (replace(WRITES_FAIL, timeout_ns=0), "could not be tried until the recovery time-out"),
        (replace(WRITES_FAIL, out_of=4), "2 of 4, against 0% before the faults"),
    ],
)
def test_the_explanation_says_how_the_calls_failed(failure: NotRecovered, part: str) -> None:
    assert part in failed_recovery_anomaly(failure, CALLS).explanation


def test_calls_that_reached_no_node_accuse_the_system() -> None:
    anomaly = failed_recovery_anomaly(WRITES_FAIL, failed_call(0, node=""))
    assert anomaly.explanation.startswith("the system served no")
    assert anomaly.nodes == ()
    assert anomaly.details == ("the last calls ended with: no",)


def test_reasons_that_differ_only_in_a_number_are_listed_once() -> None:
    calls = [
        *failed_call(0, "n0", Indeterminate("lost after 2 tries")),
        *failed_call(1, "n1", Indeterminate("lost after 3 tries")),
    ]
    anomaly = failed_recovery_anomaly(WRITES_FAIL, calls)
    assert anomaly.details == ("the last calls at n0 and n1 ended with: lost after 3 tries",)


def test_if_some_nodes_serve_the_others_may_be_standbys() -> None:
    anomaly = failed_recovery_anomaly(replace(WRITES_FAIL, serving=1, required=3), CALLS)
    assert anomaly.details[-1].endswith("set serving_nodes_min")


@pytest.mark.parametrize("outcome", [Ok(), Indeterminate("no answer", code=Code.TIMED_OUT)])
def test_calls_that_were_late_may_only_need_more_time(outcome: Outcome) -> None:
    anomaly = failed_recovery_anomaly(
        WRITES_FAIL, [*failed_call(0, "n0", outcome), *failed_call(1, "n1")]
    )
    assert anomaly.details[-1].endswith("give each more time with --timeout")
