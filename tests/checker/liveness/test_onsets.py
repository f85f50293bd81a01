"""A lack of progress is shown where it began, although it is certain only at the end of a run."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hearsay.base.units import MS, SECOND, Nanos
from hearsay.checker.liveness.onsets import fault_at_onset, faults_around_onset, with_onsets
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.proofs import Outage, Span
from hearsay.checker.verdicts.verdict import Anomaly, Inconclusive, Invalid
from hearsay.histories.history import FaultWindow, History
from hearsay.histories.op import replace_fields
from hearsay.histories.text.notation_parser import parse_history
from hearsay.report.data import span_of


def kill(node: str, began_ms: int) -> FaultWindow:
    began, ended = Nanos(began_ms * MS), Nanos((began_ms + 2000) * MS)
    return FaultWindow(kind="kill", nodes=(node,), detail="", began=began, ended=ended, evidence="")


def run(*broken: str, since_s: int = 10) -> History:
    """Return 50 s of calls, of which those that match ``broken`` fail from ``since_s`` on."""
    lines = []
    for second in range(50):
        for process, call in enumerate(("n0: write x 1", "n0: read x", "n1: write x 1")):
            has_failed = second >= since_s and any(part in call for part in broken)
            outcome = ": failed" if has_failed else " -> 1" if "read" in call else ""
            times = f"[{second}.{process} s, {second}.{process}5 s]"
            lines.append(f"{process} at {call}{outcome} {times}")
    faults = (kill("n0", 3_000), kill("n1", 9_900), kill("n0", 44_000))
    return replace(parse_history("\n".join(lines)), faults=faults)


def shown(
    kind: str, history: History, *, since_s: int = 47, at_s: int = 58, symptom: str = ""
) -> Anomaly:
    """Return an anomaly of n1 that its check dated from ``since_s`` to ``at_s``, with its onset."""
    evidence = (149,) if kind == "no-final-answer" else ()
    late = Anomaly(
        kind,
        "e",
        symptom=symptom,
        evidence=evidence,
        since=since_s * SECOND,
        at=at_s * SECOND,
        nodes=("n1",),
    )
    verdict = with_onsets(Invalid((late,)), history)
    assert isinstance(verdict, Invalid)
    return verdict.anomalies[0]


@pytest.mark.parametrize("kind", ["never settles", "never recovers", "no-final-answer", "stall"])
def test_a_lack_of_progress_is_shown_with_the_fault_that_struck_when_it_began(kind: str) -> None:
    history = run("x")
    anomaly = shown(kind, history)
    assert anomaly.headline.startswith(
        "calls began to fail at 10.000 s, after a fault (kill of n1 at 9.900 s), and "
    )
    assert span_of(anomaly, history) == Span(10 * SECOND, 9_900 * MS, 14_900 * MS)
    assert anomaly.at == 58 * SECOND, "a death in between must still come first"


@pytest.mark.parametrize(
    ("broken", "beginning"),
    [("write", "writes began to fail at 10.0"), ("n1", "calls to n1 began to fail at 10.2")],
)
def test_the_onset_is_found_if_only_some_calls_fail(broken: str, beginning: str) -> None:
    assert shown("never settles", run(broken)).headline.startswith(beginning)


@pytest.mark.parametrize(("kind", "broken"), [("never settles", ()), ("unexpected death", ("x",))])
def test_other_anomalies_stay_where_they_are(kind: str, broken: tuple[str, ...]) -> None:
    anomaly = shown(kind, run(*broken))
    assert not anomaly.headline
    assert not isinstance(anomaly.proof, Outage)


def test_an_inconclusive_run_says_since_when_the_system_did_not_serve() -> None:
    verdict = with_onsets(Inconclusive(Cause.NOT_SERVING, "no final read"), run("x"))
    assert isinstance(verdict, Inconclusive)
    assert "began to fail at 10.000 s" in verdict.detail


AT_ONSET = kill("n1", began_ms=10_400)
LONG_SKEW = replace(kill("n0", began_ms=3_000), kind="clock:skew", ended=Nanos(30 * SECOND))


@pytest.mark.parametrize(
    ("faults", "named"),
    [
        ([kill("n0", began_ms=3_000), AT_ONSET], AT_ONSET),
        ([AT_ONSET, kill("n0", began_ms=13_000)], AT_ONSET),
        ([replace(LONG_SKEW, effect=False), AT_ONSET], AT_ONSET),
        ([kill("n0", began_ms=3_000)], None),
        ([kill("n1", began_ms=7_000), AT_ONSET], AT_ONSET),
        ([kill("n0", began_ms=7_000), AT_ONSET], None),
        ([LONG_SKEW], None),
        ([LONG_SKEW, AT_ONSET], None),
        ([AT_ONSET, kill("n0", began_ms=12_000)], None),
        ([replace(AT_ONSET, effect=False)], None),
        ([kill("n1", began_ms=11_000)], None),
        ([kill("n1", began_ms=10_500)], kill("n1", began_ms=10_500)),
        ([kill("n1", began_ms=9_000)], kill("n1", began_ms=9_000)),
        ([kill("n1", began_ms=8_999)], None),
        ([kill("n0", began_ms=5_000), AT_ONSET], None),
        ([kill("n0", began_ms=8_000), AT_ONSET], None),
        ([AT_ONSET, kill("n0", began_ms=12_900)], None),
    ],
)
def test_a_headline_names_a_fault_only_if_it_alone_began_at_the_onset(
    faults: list[FaultWindow], named: FaultWindow | None
) -> None:
    assert fault_at_onset(faults, onset_ns=10 * SECOND) == named


def test_a_stall_that_began_before_all_calls_failed_is_shown_from_its_own_start() -> None:
    anomaly = shown("stall", run("x"), since_s=4)
    assert anomaly.headline.startswith("some calls began to fail at 4.000 s")


def test_successes_after_a_stall_do_not_hide_its_onset() -> None:
    history = run("x")
    recovered = replace(history, ops=(*history.ops[:90], *run().ops[90:]))  # From 30 s on.
    anomaly = shown("stall", recovered, since_s=20, at_s=29)
    assert anomaly.headline.startswith("calls began to fail at 10.000 s")
    assert anomaly.headline.endswith("and the system stalled until 29.000 s")


def test_a_failed_recovery_of_one_node_is_shown_from_its_first_failed_call() -> None:
    headline = shown("never recovers", run("n1")).headline
    assert headline.startswith("calls to n1 began to fail at 10.200 s")
    assert headline.endswith("and n1 never recovered")


@pytest.mark.parametrize("broken", [(), ("x",)])
def test_a_few_failures_at_the_end_of_the_run_do_not_date_a_failed_recovery(
    broken: tuple[str, ...],
) -> None:
    anomaly = shown("never recovers", run(*broken, since_s=48), since_s=20)
    assert anomaly.headline.startswith("some calls began to fail at 20.000 s")


def test_a_node_that_fell_silent_only_later_does_not_date_a_failed_recovery() -> None:
    anomaly = shown("never recovers", run("n1", since_s=30), since_s=20)
    assert anomaly.headline.startswith("some calls began to fail at 20.000 s")


def test_the_node_that_fell_silent_first_dates_a_failed_recovery_of_several() -> None:
    # n1 fails from 10 s on, and n0 from 48 s on.
    history = replace(run(), ops=(*run("n1").ops[:144], *run("x").ops[144:]))
    late = Anomaly("never recovers", "e", since=20 * SECOND, at=58 * SECOND, nodes=("n0", "n1"))
    verdict = with_onsets(Invalid((late,)), history)
    assert isinstance(verdict, Invalid)
    assert verdict.anomalies[0].headline.startswith("calls to n1 began to fail at 10.200 s")


def test_an_onset_without_a_fault_is_shown_with_the_three_seconds_after_it() -> None:
    anomaly = shown("stall", run("x", since_s=20))
    assert isinstance(anomaly.proof, Outage)
    assert anomaly.proof.onset == Span(20 * SECOND, 20 * SECOND, 23 * SECOND)


def test_a_silent_node_is_shown_from_its_first_failed_call() -> None:
    headline = shown("no-final-answer", run("n1")).headline
    assert headline.startswith("calls to n1 began to fail at 10.200 s")
    assert headline.endswith("and n1 never answered again")


def test_calls_that_reached_no_node_accuse_the_system() -> None:
    history = run("x")
    history = replace(history, ops=tuple(replace_fields(op, node="") for op in history.ops))
    assert shown("no-final-answer", history).headline.endswith("the system never answered again")


def test_a_node_that_never_answered_has_no_onset() -> None:
    assert not isinstance(shown("no-final-answer", run("n1", since_s=0)).proof, Outage)


def test_writes_that_failed_long_before_the_reads_date_the_onset() -> None:
    history = run("write")
    history = replace(history, ops=(*history.ops[:90], *run("x").ops[90:]))  # From 30 s on.
    assert shown("stall", history).headline.startswith("writes began to fail at 10.000 s")


@pytest.mark.parametrize("broken", [(), ("x",)])
def test_a_member_may_fall_behind_before_any_call_fails(broken: tuple[str, ...]) -> None:
    anomaly = shown("never settles", run(*broken), since_s=4, symptom="member lags")
    assert anomaly.headline.startswith("n1 last showed progress at 4.000 s")
    assert anomaly.headline.endswith("and the nodes never caught up with each other")


def test_an_anomaly_without_a_time_lasts_until_the_end_of_the_run() -> None:
    verdict = with_onsets(Invalid((Anomaly("never settles", "e"),)), run("x"))
    assert isinstance(verdict, Invalid)
    assert verdict.anomalies[0].headline.startswith("calls began to fail at 10.000 s")


def test_a_fault_that_began_before_the_last_active_one_ended_is_a_candidate() -> None:
    faults = [LONG_SKEW, AT_ONSET, kill("n0", began_ms=20_000), kill("n0", began_ms=31_000)]
    assert faults_around_onset(faults, onset_ns=10 * SECOND) == faults[:3]


@pytest.mark.parametrize(("count", "has_onset"), [(2, False), (3, True)])
def test_an_onset_needs_three_failed_calls(count: int, *, has_onset: bool) -> None:
    anomaly = shown("never settles", run("n1", since_s=50 - count))
    assert isinstance(anomaly.proof, Outage) == has_onset


def test_calls_that_began_to_fail_just_after_healing_date_a_failed_recovery() -> None:
    anomaly = shown("never recovers", run("x", since_s=47), since_s=20)
    assert anomaly.headline.startswith("calls began to fail at 47.000 s")


def failing(*reasons: tuple[str, str, int]) -> History:
    """Return a history with one good call, and then so many calls at each node that fail so."""
    failures = [(node, reason) for node, reason, count in reasons for _ in range(count)]
    lines = (
        f"{number} at {node}: write x 1: failed ({reason}) [{20 + number} s, {20 + number}.5 s]"
        for number, (node, reason) in enumerate(failures, start=1)
    )
    early = "0 at n1: write x 1: failed (early) [1 s, 2 s]\n0 at n1: write x 1 [3 s, 4 s]"
    return parse_history("\n".join((early, *lines)))


def errors_in(history: History) -> list[tuple[int, str, tuple[str, ...]]]:
    proof = shown("stall", history, since_s=21).proof
    assert isinstance(proof, Outage)
    return [(error.count, error.text, error.nodes) for error in proof.errors]


def test_a_stall_has_the_commonest_errors_of_its_own_time_and_nodes() -> None:
    history = failing(
        ("n0", "down", 9),
        ("n1", "busy", 1),
        ("n1", "sealed for 3 s", 2),
        ("n1", "sealed for 4 s", 2),
    )
    assert errors_in(history) == [(4, "sealed for … s", ("n1",)), (1, "busy", ("n1",))]


def test_a_stall_has_the_errors_of_other_nodes_if_its_own_got_no_call() -> None:
    assert errors_in(failing(("n0", "down", 2), ("n2", "down", 2))) == [(4, "down", ("n0", "n2"))]
