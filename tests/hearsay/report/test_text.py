"""Tests of how commands describe verdicts."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

import pytest

from hearsay.base.units import Nanos
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.diagnosis import Diagnosis
from hearsay.checker.verdicts.verdict import Anomaly, Inconclusive, Invalid, InvariantScope, Verdict
from hearsay.histories.cluster.event import Event, FaultBegan, FaultEnded, JournalHeader, Note
from hearsay.histories.text.notation_parser import parse_history
from hearsay.report.text import (
    explanation_lines,
    failure_lines,
    ineffective_fault_lines,
)
from tests.checker.verdicts.verdicts import valid

HISTORY = parse_history("\n".join(f"0: write x {n} [{2 * n}, {2 * n + 1}]" for n in range(40)))


def anomaly(kind: str, *evidence: int, details: tuple[str, ...] = ()) -> Anomaly:
    return Anomaly(
        kind=kind, source="Somebody 1990", evidence=evidence, explanation="why", details=details
    )


def screen(verdicts: Mapping[str, Verdict]) -> list[str]:
    return failure_lines(verdicts, HISTORY, "hearsay check it --verbose")


def test_a_screen_has_the_first_violation_and_says_how_to_see_the_others() -> None:
    late = replace(anomaly("lost", 1), at=9)
    early = replace(anomaly("found", 3), at=2, headline="3 was found")
    diagnosed = Invalid((early,), diagnoses={early: Diagnosis("n0 had it")})
    proof = [
        "  These operations alone prove it:",
        "    op 3: process 0: write x 3: ok  [events 6, 7]",
        "  Diagnosis: n0 had it.",
    ]
    assert screen({"b": diagnosed}) == proof
    assert screen({"a": Invalid((late,)), "b": diagnosed}) == [
        *proof,
        f"  Also: {late.explanation.capitalize()}.",
        "more    hearsay check it --verbose",
    ]


def test_a_screen_has_few_lines_and_cuts_no_message() -> None:
    long = "and so on, " * 200 + "to the end"
    large = replace(
        anomaly("unknown", *range(40), details=("d" * 999,) * 99),
        why=long,
        hint=long,
        rule=long,
    )
    for variant in (large, replace(large, evidence=(), proof=None)):
        lines = screen({"b": Invalid((variant,), diagnoses={variant: Diagnosis(long)})})
        assert len(lines) <= 16
        assert sum(line.lower().endswith(f"{long}.") for line in lines) == 4
        assert lines[-1] == "more    hearsay check it --verbose"


@pytest.mark.parametrize(
    ("before", "error", "after"),
    [
        (["Traceback (most recent call last):", *["  File ..."] * 12], "KeyError: 'k3'", []),
        (["info: serving"] * 12, "KeyError: 'k3'", ["info: closing"] * 4),
        (["info: serving"] * 6, "panic: no entry", ["goroutine 1 [running]:", *["\tmain.go"] * 12]),
    ],
)
def test_a_screen_has_the_line_that_names_the_error(
    before: list[str], error: str, after: list[str]
) -> None:
    died = anomaly("unexpected death", details=(*before, error, *after))
    lines = screen({"liveness": Invalid((died,))})
    assert f"    {error}" in lines
    assert any("lines left out" in line for line in lines)


def test_faults_without_effect_are_named_and_the_others_counted() -> None:
    events: list[Event] = [JournalHeader(faults=("kill n0",) * 20)]
    events.append(Note(time=Nanos(0), text="was left out, which is a warning", fault=0))
    for fault in range(1, 13):
        events.append(FaultBegan(time=Nanos(0), fault=fault, kind="kill", nodes=(), detail=""))
        events.append(FaultEnded(time=Nanos(0), fault=fault, evidence="it was down", effect=False))
    first, *_, last = ineffective_fault_lines(events)
    assert first == "fault 1 (kill n0) had no effect: it was down"
    assert last == "2 more faults had no effect"


def test_a_valid_verdict_shows_what_each_checker_has_checked() -> None:
    result = {"reads": valid("3 reads"), "raft": valid("9 events")}
    assert list(explanation_lines(result, HISTORY)) == ["  reads: 3 reads", "  raft: 9 events"]
    assert not failure_lines(result, HISTORY)


def test_an_anomaly_is_named_explained_and_proven() -> None:
    lines = list(explanation_lines({"a": valid(), "b": Invalid((anomaly("lost", 3),))}, HISTORY))
    assert lines == [
        "lost (Somebody 1990), found by the checker 'b':",
        "  why",
        "  (the signature: b: lost)",
        "  These operations alone prove it:",
        "    op 3: process 0: write x 3: ok  [events 6, 7]",
    ]


def test_of_many_operations_the_first_and_the_last_are_shown() -> None:
    lines = list(explanation_lines({"b": Invalid((anomaly("lost", *range(30)),))}, HISTORY))
    shown = [line.split(":")[0].strip() for line in lines[4:]]
    last = [f"op {index}" for index in range(20, 30)]
    assert shown == ["op 0", "op 1", "... 18 more operations, then", *last]


def test_of_many_anomalies_the_first_of_each_kind_is_shown_in_full() -> None:
    found = Invalid((*[anomaly("lost", 1)] * 5, anomaly("found", 2)))
    lines = list(explanation_lines({"b": found}, HISTORY))
    assert sum(line.startswith("lost (") for line in lines) == 1
    assert sum(line.startswith("found (") for line in lines) == 1
    assert "  And 4 more like it (--json prints their evidence):" in lines
    assert lines.count("    Why") == 1, "equal headlines are shown once"


def test_long_lines_are_shortened_in_the_middle() -> None:
    found = Invalid((anomaly("lost", details=("begin" + "-" * 2000 + "end",)),))
    line = list(explanation_lines({"b": found}, HISTORY))[-1]
    assert len(line) == 1_000
    assert line.startswith("    begin--")
    assert line.endswith("--end")


def test_no_number_is_cut_in_two() -> None:
    found = Invalid((anomaly("lost", details=(str([1234567] * 200),)),))
    line = list(explanation_lines({"b": found}, HISTORY))[-1]
    assert {word.strip("[],") for word in line.split()} == {"1234567", "..."}


def test_unchecked_invariants_are_counted_below_a_valid_verdict_and_named_by_explain() -> None:
    scope = InvariantScope(checked=("a",), unchecked={"b": "logs", "c": "logs"})
    result = {"reads": valid(), "raft": replace(valid(), scope=scope)}
    assert failure_lines(result, HISTORY) == [
        "  1 invariant of the replicated log held; 2 could not be checked."
    ]
    assert "  Not checked: b, c (needs logs)." in explanation_lines(result, HISTORY)


def test_the_reason_of_the_overall_verdict_is_not_repeated() -> None:
    verdicts = {name: Inconclusive(Cause.NOTHING_TO_CHECK, f"no {name}") for name in "ab"}
    assert list(explanation_lines(verdicts, HISTORY)) == ["b: inconclusive, nothing to check: no b"]
