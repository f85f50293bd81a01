"""The rules for committed offsets: what breaks them, and the correct designs that they allow."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hearsay.base.units import Nanos
from hearsay.checker.by_workload.kafka import KafkaChecker
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.verdict import Inconclusive, Invalid, Valid, Verdict
from hearsay.histories.text.notation_parser import parse_history

POLLED = """
    9 at a: txn { send x 7; send y 7 } -> 1 | 1   [0, 1]
    9 at a: txn { poll x } -> [1, 7]              [2, 3]
"""
FINAL = 100


def check(narrative: str) -> Verdict:
    """Check calls such as "a commit x 5, b list x 5", one after the other; "end" begins the last.

    A commit that ends in "?" is never answered, and one that ends in "!" is refused.
    """
    lines, time = [], 10
    for process, text in enumerate(narrative.split(", "), start=10):
        time += 2
        match text.split():
            case ["end"]:
                time = FINAL
                continue
            case [node, "list", log, offset]:
                what = f"txn {{ list-committed {log} }} -> {offset} [{time}, {time + 1}]"
            case [node, "commit", log, offset, "?"]:
                what = f"txn {{ commit {log} {offset} }}: unknown [{time}, ?]"
            case [node, _, log, offset, *refused]:
                outcome = "failed" if refused else "ok"
                what = f"txn {{ commit {log} {offset} }}: {outcome} [{time}, {time + 1}]"
            case _:
                raise AssertionError(text)
        lines.append(f"{process} at {node}: {what}")
    history = parse_history(POLLED + "\n".join(lines))
    return KafkaChecker().check(replace(history, last_reads_from=Nanos(FINAL)), Budget())


@pytest.mark.parametrize(
    ("steps", "kind", "evidence"),
    [
        ("a list x 999999", "uncommitted-offset", (2,)),
        ("a commit x 5, a commit x 6, a list x 8", "uncommitted-offset", (3, 4)),
        ("a commit x 5, a commit x 9, b list x 8", "uncommitted-offset", (3, 4)),
        ("a list x 5, a commit x 5", "uncommitted-offset", (2,)),
        ("a commit y 5, a list x 5", "uncommitted-offset", (3,)),
        ('a commit x 5, a list x "5"', "uncommitted-offset", (3,)),
        ("a commit x 5, a list x nil", "lost-commit", (2, 3)),
        ("a commit x 5, a list x 0", "lost-commit", (2, 3)),
        ("a commit x 3, a commit x 5, a list x 3", "lost-commit", (3, 4)),
        ("b commit x 5, end, b list x nil", "lost-commit", (2, 3)),
        ("b commit x 5, a list x 5, a list x nil", "nonmonotonic-commit", (3, 4)),
        ("b commit x 3, b commit x 5, a list x 5, a list x 3", "nonmonotonic-commit", (4, 5)),
    ],
)
def test_wrong_offset_is_named_with_its_evidence(
    steps: str, kind: str, evidence: tuple[int, ...]
) -> None:
    verdict = check(steps)
    assert isinstance(verdict, Invalid)
    assert [(anomaly.kind, anomaly.evidence) for anomaly in verdict.anomalies] == [(kind, evidence)]


LEGAL = {
    "none yet": "a list x nil, a list x 1, a list x 0, a list x -1, a commit x 1",
    "the offset after it": "a commit x 5, a list x 6",
    "overwritten": "a commit x 5, a list x 5, a commit x 3, a list x 3",
    "overwritten, then raised by gossip": "a commit x 5, a commit x 8, a commit x 2, a list x 5",
    "the maximum": "a commit x 5, a commit x 3, a list x 5",
    "a commit that arrives late": "a commit x 3 ?, a commit x 5, a list x 5, a list x 3",
    "a commit that never arrives": "a commit x 3, a commit x 5 ?, a list x 3",
    "a commit that is refused halfway": "a commit x 3, a commit x 5 !, a list x 5",
    "stale at another node": "a commit x 5, a list x 5, end, b list x nil",
    "unordered at two nodes": "a commit x 3, b commit x 5, b list x 5, end, b list x 3",
    "a replica that catches up": "b commit x 5, b list x nil, end, b list x 5",
    "zero stands for none": "a commit x 0, a list x nil",
}


@pytest.mark.parametrize("design", LEGAL)
def test_legal_offset_is_valid(design: str) -> None:
    assert isinstance(check(LEGAL[design]), Valid)


def test_commits_that_are_all_refused_prove_nothing() -> None:
    verdict = check("a commit x 1 !, a list x nil")
    assert isinstance(verdict, Inconclusive)
    assert "no acknowledged commits" in str(verdict)
