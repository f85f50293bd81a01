"""A node that dies or never recovers is blamed, unless Hearsay may have caused that."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hearsay.base.units import Nanos
from hearsay.checker.liveness.liveness import check_liveness, has_recovered
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Inconclusive, Invalid, Valid
from hearsay.histories.cluster.event import (
    Event,
    InterferenceKind,
    LagChecked,
    LogAlarm,
    NodeDied,
    Note,
    NotRecovered,
    Wait,
)
from tests.checker.journals import failed_call
from tests.interferences import interference

CAUGHT_UP = LagChecked(time=Nanos(9), caught_up=True, detail="")
DEATH = NodeDied(time=Nanos(1), node="n0", status="exit 1", last_lines=(), exit_status=1)
NOT_READY = NodeDied(time=Nanos(1), node="n0", status="not ready within 10 s", last_lines=())
ALARM = LogAlarm(time=Nanos(1), node="n0", line="panic", pattern="panic")
NOT_CAUGHT_UP = LagChecked(time=Nanos(1), caught_up=False, detail="no node leads")
N2_LAGS = replace(NOT_CAUGHT_UP, waits=(Wait("n2", (), "it is behind", lags_since=Nanos(0)),))
NOT_RECOVERED = NotRecovered(time=Nanos(8), kind="write", since=Nanos(2), ops=(0,), timeout_ns=6)
CAN_KILL = (InterferenceKind.PAUSE, InterferenceKind.FULL_DISK, InterferenceKind.SIDE_EFFECT)


@pytest.mark.parametrize("kind", InterferenceKind)
@pytest.mark.parametrize("trouble", [DEATH, ALARM, NOT_READY, NOT_CAUGHT_UP])
def test_an_interference_explains_only_what_it_can_cause_at_that_time(
    trouble: Event, kind: InterferenceKind
) -> None:
    verdict = check_liveness([interference(kind, 0, 1), trouble, CAUGHT_UP], {})
    if trouble in (NOT_READY, NOT_CAUGHT_UP) or kind in CAN_KILL:
        assert isinstance(verdict, Inconclusive)
        assert verdict.detail.endswith(f"may not be at fault: {kind.value}")
    else:
        assert isinstance(verdict, Invalid)
    for since, until in ((0, 0), (2, 3)):
        assert isinstance(check_liveness([interference(kind, since, until), trouble], {}), Invalid)


def test_what_hearsay_did_to_one_node_does_not_explain_the_death_of_another() -> None:
    elsewhere = interference(InterferenceKind.SIDE_EFFECT, 0, 1, "n1")
    assert isinstance(check_liveness([elsewhere, DEATH, CAUGHT_UP], {}), Invalid)


@pytest.mark.parametrize(("healed_at", "others"), [(0, []), (5, ["never settles"])])
def test_only_a_death_for_good_explains_that_the_nodes_do_not_agree(
    healed_at: int, others: list[str]
) -> None:
    panic = replace(DEATH, last_lines=(ALARM.line,))
    healing = Note(time=Nanos(healed_at), text="", topic="healing")
    assert isinstance(
        verdict := check_liveness([ALARM, panic, healing, NOT_CAUGHT_UP], {}), Invalid
    )
    assert [anomaly.kind for anomaly in verdict.anomalies] == ["unexpected death", *others]


def kinds(*events: Event) -> list[str]:
    verdict = check_liveness(events, {})
    assert isinstance(verdict, Invalid)
    return sorted(anomaly.kind for anomaly in verdict.anomalies)


def cause(*events: Event) -> Cause:
    verdict = check_liveness(events, {})
    assert isinstance(verdict, Inconclusive)
    return verdict.cause


def test_a_member_must_catch_up_although_another_is_dead() -> None:
    assert kinds(DEATH, N2_LAGS) == ["never settles", "unexpected death"]


def test_failed_calls_follow_from_a_missing_leader_but_not_from_a_lagging_member() -> None:
    assert kinds(NOT_RECOVERED, NOT_CAUGHT_UP) == ["never settles"]
    assert kinds(NOT_RECOVERED, N2_LAGS) == ["never recovers", "never settles"]


def test_calls_that_never_worked_prove_no_failed_recovery() -> None:
    assert cause(replace(NOT_RECOVERED, had_served=False), CAUGHT_UP) is Cause.NOT_SERVING


def test_calls_that_failed_during_an_overload_prove_no_failed_recovery() -> None:
    overload = interference(InterferenceKind.OVERLOAD, since=0, until=8)
    assert cause(*failed_call(0, "n0"), overload, NOT_RECOVERED, CAUGHT_UP) is Cause.SIDE_EFFECT


def test_a_run_that_ended_before_the_check_of_its_lag_was_interrupted() -> None:
    assert cause() is Cause.INTERRUPTED


def test_a_valid_verdict_describes_the_final_state() -> None:
    verdict = check_liveness([replace(CAUGHT_UP, detail="n0 leads term 3")], {})
    assert isinstance(verdict, Valid)
    assert verdict.note == "1 check; n0 leads term 3"


def test_a_system_has_recovered_only_if_it_serves_and_its_nodes_have_caught_up() -> None:
    assert has_recovered([ALARM, CAUGHT_UP])
    assert not has_recovered([NOT_RECOVERED, CAUGHT_UP])
    assert not has_recovered([NOT_CAUGHT_UP])
