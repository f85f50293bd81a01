"""A lack of progress counts only if it remains without what Hearsay itself did."""

from __future__ import annotations

from collections.abc import Callable
from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from hearsay.base.units import Nanos
from hearsay.checker.verdicts.blame import Blame
from hearsay.checker.verdicts.verdict import Anomaly, Inconclusive, Invalid, Verdict
from hearsay.histories.calls.call import Ok
from hearsay.histories.cluster.event import (
    Event,
    Interference,
    InterferenceKind,
    JournalHeader,
    NotRecovered,
)
from hearsay.histories.history import History
from hearsay.histories.journal.pairing import pair_events
from hearsay.histories.op import FOREVER
from hearsay.histories.text.notation_parser import parse_history
from tests.checker.journals import failed_call
from tests.interferences import interference, paused

VIOLATION = Invalid((Anomaly("too-slow", "a call was too slow"),))


def overload(node: str = "") -> Interference:
    """Return an overload that overlaps every ``failed_call``."""
    return interference(InterferenceKind.OVERLOAD, since=0, until=5, node=node)


def client_not_ready(op: int) -> Interference:
    return replace(interference(InterferenceKind.CLIENT, since=0, until=5), op=op)


def of_failed_recovery(
    *interferences: Interference, serving: int = 1, required: int = 3
) -> Interference | None:
    """Blame a failed recovery that rests on the calls 0 and 1 at n1, and on call 2 at n2."""
    calls = [
        event for op, node in enumerate(["n1", "n1", "n2", "n0"]) for event in failed_call(op, node)
    ]
    failure = NotRecovered(
        time=Nanos(9), since=Nanos(2), ops=(0, 1, 2), serving=serving, required=required
    )
    return Blame([*calls, *interferences]).of_failed_recovery(failure)


def test_a_node_that_hearsay_left_alone_still_proves_a_failed_recovery() -> None:
    assert of_failed_recovery(overload("n1")) is None


def test_a_failed_recovery_is_not_proved_if_enough_nodes_may_be_healthy() -> None:
    assert of_failed_recovery(overload("n1"), required=2) == overload("n1")


def test_a_failed_recovery_is_not_proved_if_hearsay_affected_every_failed_call() -> None:
    assert of_failed_recovery(overload("n1"), overload("n2"), serving=0) == overload("n1")


def test_a_node_may_be_healthy_only_if_hearsay_affected_all_its_failed_calls() -> None:
    assert of_failed_recovery(client_not_ready(0), required=2) is None
    assert of_failed_recovery(client_not_ready(0), client_not_ready(1), required=2) is not None


def test_the_trouble_of_a_client_and_that_of_a_node_add_up() -> None:
    assert of_failed_recovery(overload("n1"), client_not_ready(2), serving=0) is not None


def test_a_failure_without_any_calls_is_not_blamed_on_hearsay() -> None:
    failure = NotRecovered(time=Nanos(9), since=Nanos(2), ops=())
    assert Blame([overload()]).of_failed_recovery(failure) is None


def test_the_trouble_of_one_client_does_not_explain_replication_lag() -> None:
    assert Blame([client_not_ready(0)]).of_delay(Nanos(3)) is None


def test_the_overload_of_any_node_may_explain_replication_lag() -> None:
    assert Blame([overload("n1")]).of_delay(Nanos(3)) == overload("n1")


def forbid_calls(history: History) -> Verdict | None:
    return VIOLATION if history.ops else None


@pytest.mark.parametrize(("is_progress", "verdict"), [(True, Inconclusive), (False, Invalid)])
def test_only_a_check_of_progress_leaves_out_the_affected_calls(
    *, is_progress: bool, verdict: type
) -> None:
    events: list[Event] = [JournalHeader(), *failed_call(0, "n0"), overload()]
    found = Blame(events).check(forbid_calls, pair_events(events), is_progress=is_progress)
    assert type(found) is verdict


def test_a_call_that_succeeded_during_an_overload_is_not_left_out() -> None:
    events: list[Event] = [JournalHeader(), *failed_call(0, "n0", outcome=Ok()), overload()]
    assert Blame(events).check(forbid_calls, pair_events(events), is_progress=True) is VIOLATION


def test_the_verdict_names_the_interference_that_affected_a_call() -> None:
    elsewhere = interference(InterferenceKind.SIDE_EFFECT, since=0, until=5, node="n1")
    events: list[Event] = [JournalHeader(), *failed_call(0, "n0"), overload("n0"), elsewhere]
    verdict = Blame(events).check(forbid_calls, pair_events(events), is_progress=True)
    assert isinstance(verdict, Inconclusive)
    assert verdict.detail.endswith("may not be at fault: overload")


def limit_latency(limit_ns: int) -> Callable[[History], Verdict | None]:
    def check(history: History) -> Verdict | None:
        is_late = any(op.completed - op.invoked > limit_ns for op in history.ops)
        return VIOLATION if is_late else None

    return check


@pytest.mark.parametrize(
    ("trouble", "verdict"),
    [
        (paused(since=12, until=18), Inconclusive),
        (paused(since=12, until=14), Invalid),
        (paused(since=30, until=40), Invalid),
        (interference(InterferenceKind.OVERLOAD, since=12, until=18), Invalid),
    ],
)
def test_a_time_limit_does_not_count_the_pauses_of_hearsay(
    trouble: Interference, verdict: type
) -> None:
    history = parse_history("0: write x 1 [10, 20]")
    found = Blame([trouble]).check(limit_latency(limit_ns=5), history, is_progress=False)
    assert type(found) is verdict


def test_cutting_out_a_pause_moves_neither_earlier_calls_nor_an_unknown_end() -> None:
    history = parse_history("0: write x 1: unknown [10, ?]")
    check = Mock(return_value=VIOLATION)
    Blame([paused(since=30, until=40)]).check(check, history, is_progress=False)

    (op,) = check.call_args.args[0].ops
    assert op.invoked == 10
    assert op.completed == FOREVER


def test_cutting_out_a_pause_keeps_the_order_of_the_calls_within_it() -> None:
    history = parse_history("0: write x 1 [10, 200]\n1: read x -> nil [300, 2000]")
    check = Mock(return_value=VIOLATION)
    Blame([paused(since=100, until=1000)]).check(check, history, is_progress=False)

    write, read = check.call_args.args[0].ops
    assert write.completed < read.invoked


def test_a_check_is_repeated_only_for_a_violation_with_an_interference() -> None:
    history = parse_history("0: write x 1 [10, 20]")
    passes, fails = Mock(return_value=None), Mock(return_value=VIOLATION)
    assert Blame([paused(since=12, until=18)]).check(passes, history, is_progress=True) is None
    assert Blame([]).check(fails, history, is_progress=True) is VIOLATION
    assert passes.call_count == fails.call_count == 1


@pytest.mark.parametrize(("time", "is_blamed"), [(9, False), (10, True), (20, True), (21, False)])
def test_an_interference_explains_only_what_happened_during_it(time: int, is_blamed: bool) -> None:
    blame = Blame([client_not_ready(0), paused(10, 20)])
    assert blame.of_delay(Nanos(time)) == (paused(10, 20) if is_blamed else None)
