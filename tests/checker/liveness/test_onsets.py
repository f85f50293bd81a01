"""A hang is shown where it began, although it is certain only at the end of the run."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hearsay.base.units import MS, SECOND, Nanos
from hearsay.checker.liveness.onsets import with_onsets
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Anomaly, AnomalySpan, Inconclusive, Invalid
from hearsay.histories.history import FaultWindow, History
from hearsay.histories.text.notation_parser import parse_history
from hearsay.report.data import span_of


def kill(node: str, began_ms: int) -> FaultWindow:
    began, ended = Nanos(began_ms * MS), Nanos((began_ms + 2000) * MS)
    return FaultWindow(kind="kill", nodes=(node,), detail="", began=began, ended=ended, evidence="")


def run(*broken: str) -> History:
    """Return 50 s of calls, in which those fail from 10 s on whose line has any of ``broken``."""
    lines = []
    for second in range(50):
        for process, call in enumerate(("n0: write x 1", "n0: read x", "n1: write x 1")):
            has_failed = second >= 10 and any(part in call for part in broken)
            outcome = ": failed" if has_failed else " -> 1" if "read" in call else ""
            times = f"[{second}.{process} s, {second}.{process}5 s]"
            lines.append(f"{process} at {call}{outcome} {times}")
    faults = (kill("n0", 3_000), kill("n1", 9_900), kill("n0", 44_000))
    return replace(parse_history("\n".join(lines)), faults=faults)


def shown(kind: str, history: History) -> Anomaly:
    evidence = (149,) if kind == "no-final-answer" else ()
    late = Anomaly(kind, "e", evidence=evidence, since=47 * SECOND, at=58 * SECOND, nodes=("n1",))
    verdict = with_onsets(Invalid((late,)), history)
    assert isinstance(verdict, Invalid)
    return verdict.anomalies[0]


@pytest.mark.parametrize("kind", ["never settles", "never recovers", "no-final-answer", "stall"])
def test_a_hang_is_shown_with_the_fault_that_struck_when_it_began(kind: str) -> None:
    history = run("x")
    anomaly = shown(kind, history)
    assert anomaly.headline.startswith(
        "calls began to fail at 10.000 s, after a fault (kill of n1 at 9.900 s), and "
    )
    assert span_of(anomaly, history) == AnomalySpan(10 * SECOND, 9_900 * MS, 14_900 * MS)
    assert anomaly.at == 58 * SECOND, "a death in between must still come first"


@pytest.mark.parametrize(
    ("broken", "beginning"),
    [("write", "writes began to fail at 10.0"), ("n1", "calls to n1 began to fail at 10.2")],
)
def test_a_hang_of_only_some_calls_is_found_too(broken: str, beginning: str) -> None:
    assert shown("never settles", run(broken)).headline.startswith(beginning)


@pytest.mark.parametrize(("kind", "broken"), [("never settles", ()), ("unexpected death", ("x",))])
def test_other_anomalies_stay_where_they_are(kind: str, broken: tuple[str, ...]) -> None:
    anomaly = shown(kind, run(*broken))
    assert (anomaly.headline, anomaly.span) == ("", None)


def test_an_inconclusive_run_says_since_when_the_system_did_not_serve() -> None:
    verdict = with_onsets(Inconclusive(Cause.NOT_SERVING, "no final read"), run("x"))
    assert isinstance(verdict, Inconclusive)
    assert "began to fail at 10.000 s" in verdict.detail
