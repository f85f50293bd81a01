from __future__ import annotations

import pytest

import hearsay
from hearsay.checker.verdicts.concurrent_writes import SHOWN_MAX
from hearsay.checker.verdicts.proofs import Operations
from hearsay.histories.text.notation_parser import parse_history

STALE = "0: write x 1 [10 s, 11 s]\n1: read x -> nil [20 s, 25 s]"


def concurrent_in(*others: str) -> list[int]:
    """Return the processes of the writes that are named beside the stale read."""
    lines = (f"{process}: {call}" for process, call in enumerate(others, start=2))
    history = parse_history("\n".join((STALE, *lines)))
    proof = hearsay.check(history, model="register").anomalies[0].proof
    assert isinstance(proof, Operations)
    return [history.op(index).process for index in proof.concurrent]


@pytest.mark.parametrize(
    ("other", "is_named"),
    [
        ("write x 2 [19 s, 21 s]", True),
        ("write x 2 [24 s, 29 s]", True),
        ("write x 2: unknown [19 s, ?]", True),
        ("write x 2: unknown [1 s, ?]", False),
        ("write x 2: failed [19 s, 21 s]", False),
        ("write x 2 [26 s, 29 s]", False),
        ("write y 2 [19 s, 21 s]", False),
        ("read x -> 1 [19 s, 26 s]", False),
    ],
)
def test_a_wrong_answer_has_the_writes_that_may_have_changed_its_key_meanwhile(
    other: str, *, is_named: bool
) -> None:
    assert concurrent_in(other) == ([2] if is_named else [])


def test_of_many_writes_the_answered_ones_are_named() -> None:
    unknown = [f"write x {value}: unknown [22 s, ?]" for value in range(3, 13)]
    named = concurrent_in("write x 2 [19 s, 21 s]", *unknown)
    assert (named[0], len(named)) == (2, SHOWN_MAX)


def test_the_write_is_printed_below_the_proof_but_is_no_evidence() -> None:
    result = hearsay.check(parse_history(f"{STALE}\n2: write x 2 [24 s, 29 s]"), model="register")
    assert result.anomalies[0].evidence == (0, 1)
    assert str(result).splitlines()[4:6] == [
        "  This write was under way during op 1:",
        "    op 2: process 2: write x 2: ok  [24.000 s, 29.000 s]",
    ]


def test_the_calls_of_one_client_do_not_overlap_even_if_they_touch() -> None:
    lines = ("0: write x 3 [3 s, 5 s]", "0: read x -> 9 [5 s, 6 s]", "0: write x 4 [6 s, 7 s]")
    proof = hearsay.check(parse_history("\n".join(lines)), model="register").anomalies[0].proof
    assert isinstance(proof, Operations)
    assert proof.concurrent == ()
