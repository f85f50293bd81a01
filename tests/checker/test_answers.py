from __future__ import annotations

from dataclasses import replace

import pytest

from hearsay.checker.answers import check_answers
from hearsay.checker.verdict import Inconclusive, Valid
from hearsay.histories.notation import parse_history
from hearsay.histories.op import Nanos

ANSWERED = "0: write x 1 [1, 2]\n1: read x -> 1 [3, 4]\n"


def test_a_kind_of_call_that_was_answered_once_is_enough() -> None:
    verdict = check_answers(parse_history(ANSWERED + "2: write x 2: unknown [5, ?]"))
    assert isinstance(verdict, Valid)


@pytest.mark.parametrize("ended", ["unknown (broke) [5, ?]", "failed (broke) [5, 6]"])
def test_a_kind_of_call_that_never_was_leaves_the_run_unknown(ended: str) -> None:
    verdict = check_answers(parse_history(f"{ANSWERED}2: cas x 1 -> 2: {ended}"))
    assert isinstance(verdict, Inconclusive)
    assert verdict.detail == ("none of 1 calls of 'cas' was answered; most frequent reason: broke")


def test_a_history_without_calls_is_not_valid() -> None:
    assert isinstance(check_answers(parse_history("")), Inconclusive)


@pytest.mark.parametrize(
    "ended", ["unknown (no such table) [9, ?]", "failed (no such table) [9, 10]"]
)
def test_last_reads_that_are_all_in_vain_leave_the_run_unknown(ended: str) -> None:
    history = parse_history(f"{ANSWERED}2: read x: {ended}")
    assert isinstance(check_answers(history), Valid)
    verdict = check_answers(replace(history, last_reads_from=Nanos(8)))
    assert isinstance(verdict, Inconclusive)
    assert verdict.detail == (
        "none of the 1 final reads was answered, though every fault was healed;"
        " most frequent reason: no such table"
    )
    assert isinstance(check_answers(replace(history, last_reads_from=Nanos(3))), Valid)


def test_last_dequeues_that_are_all_in_vain_leave_the_run_unknown() -> None:
    text = "0: enqueue q 1 [1, 2]\n0: dequeue q -> 1 [3, 4]\n0: dequeue q: failed (hangs) [8, 9]"
    history = parse_history(text)
    assert isinstance(check_answers(replace(history, last_reads_from=Nanos(8))), Inconclusive)
    assert isinstance(check_answers(replace(history, last_reads_from=Nanos(3))), Valid)
