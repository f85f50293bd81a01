"""Tests of how commands describe verdicts."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

import pytest

from hearsay.checker.verdict import Anomaly, Cause, Inconclusive, Invalid, InvariantScope, Verdict
from hearsay.histories.cluster.event import Opened
from hearsay.histories.notation import parse_history
from hearsay.report.text import explanation_lines, failure_lines, fault_lines, verdict_lines
from tests.checker.verdicts import valid

HISTORY = parse_history("\n".join(f"0: write x {n} [{2 * n}, {2 * n + 1}]" for n in range(40)))


def anomaly(kind: str, *evidence: int, details: tuple[str, ...] = ()) -> Anomaly:
    return Anomaly(
        kind=kind, source="Somebody 1990", evidence=evidence, explanation="why", details=details
    )


def screen(verdicts: Mapping[str, Verdict], width: int = 120, rows_max: int = 17) -> list[str]:
    return failure_lines(verdicts, HISTORY, "hearsay explain it", width=width, rows_max=rows_max)


def test_a_screen_has_the_first_violation_and_says_how_to_see_the_others() -> None:
    late = replace(anomaly("lost", 1), at=9)
    early = replace(anomaly("found", 3), at=2, headline="3 was found", diagnosis="n0 had it")
    verdicts = {"a": Invalid((late, late)), "b": Invalid((early, replace(early, at=3)))}
    assert screen(verdicts) == [
        "  why",
        "  These operations alone prove it:",
        "    op 3: process 0: write x 3: ok  [events 6, 7]",
        "  Diagnosis: n0 had it.",
        "All 4 violations: hearsay explain it",
    ]
    verdicts["a"] = Invalid((late, late), more=1_996)
    *_, others = screen(verdicts)
    assert others == "The first 4 of 2,000 violations: hearsay explain it"


def test_a_screen_says_which_rule_was_broken_when_and_where() -> None:
    found = replace(anomaly("commit rule"), at=1_348_023_000, nodes=("n0", "n3"))
    (line,) = screen({"raft": Invalid((found,))})
    assert line.startswith("  Rule broken at 1.348 s on n0, n3: a leader may commit an entry only")


@pytest.mark.parametrize(("width", "rows_max"), [(120, 17), (80, 17), (80, 10)])
def test_the_largest_violation_fits_on_a_screen(width: int, rows_max: int) -> None:
    large = replace(
        anomaly("nonlinearizable", *range(40), details=("d" * 999,) * 99),
        explanation="e" * 9_999,
        headline="h",
        diagnosis="w" * 999,
        nodes=("n0", "n1"),
    )
    few = replace(large, evidence=(), details=("d" * 999,) * 3)
    for each in (large, replace(large, evidence=()), few):
        lines = screen({"b": Invalid((each, each))}, width, rows_max)
        assert sum(-(-len(line) // width) for line in lines) <= rows_max


def test_a_screen_keeps_the_end_of_a_traceback() -> None:
    logged = ("Traceback (most recent call last):", *["  File ..."] * 8, "KeyError: 'k3'")
    verdicts = {"liveness": Invalid((anomaly("unexpected death", details=logged),))}
    lines = screen(verdicts)
    assert "    ... 4 lines left out ..." in lines
    assert lines[-2:] == ["    KeyError: 'k3'", "The whole proof: hearsay explain it"]


def test_faults_without_effect_are_named_and_the_others_counted() -> None:
    planned = Opened(faults=("kill n0", "cut n1", "pause n2"))
    assert list(fault_lines([planned], 1)) == [
        "  fault 0 (kill n0) never began",
        "  ... and 2 more faults had no effect",
    ]


def test_a_valid_verdict_tells_what_each_checker_has_judged() -> None:
    judged = {"reads": valid("3 reads"), "raft": valid("9 events")}
    assert list(explanation_lines(judged, HISTORY)) == ["  reads: 3 reads", "  raft: 9 events"]
    assert not list(verdict_lines(judged, HISTORY))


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
    assert lines.count("    Why") == 4


def test_long_lines_are_shortened_in_the_middle() -> None:
    found = Invalid((anomaly("lost", details=("begin" + "-" * 1000 + "end",)),))
    line = list(explanation_lines({"b": found}, HISTORY))[-1]
    assert len(line) == 240
    assert line.startswith("    begin--")
    assert line.endswith("--end")


def test_no_number_is_cut_in_two() -> None:
    found = Invalid((anomaly("lost", details=(str([1234567] * 100),)),))
    line = list(explanation_lines({"b": found}, HISTORY))[-1]
    assert {word.strip("[],") for word in line.split()} == {"1234567", "..."}


def test_unchecked_invariants_are_counted_below_a_valid_verdict() -> None:
    scope = InvariantScope(checked=("a",), unchecked={"b": "logs", "c": "logs"})
    judged = {"reads": valid(), "raft": replace(valid(), scope=scope)}
    assert list(verdict_lines(judged, HISTORY)) == [
        "  invariants checked: a",
        "  not checked: 2 others; 'hearsay explain' says what is missing",
    ]
    assert "  not checked: b, c (needs logs)" in explanation_lines(judged, HISTORY)


def test_the_reason_of_the_overall_verdict_is_not_repeated() -> None:
    verdicts = {name: Inconclusive(Cause.NOTHING_TO_CHECK, f"no {name}") for name in "ab"}
    assert list(explanation_lines(verdicts, HISTORY)) == ["b: inconclusive, nothing to check: no b"]
