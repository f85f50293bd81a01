"""The insert checker: if two clients find a key empty and insert, one must be refused."""

from __future__ import annotations

import pytest

from hearsay.checker.by_workload.insert import InsertChecker
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.verdict import Inconclusive, Invalid, Valid, Verdict
from hearsay.histories.text.notation_parser import parse_history

FIRST = "0: txn { read k.a; read k.b; append k.a 1 } -> [] | [] [0, 5]\n"


def checked(text: str) -> Verdict:
    return InsertChecker().check(parse_history(text), Budget())


@pytest.mark.parametrize("cell", ["k.a", "k.b"])
def test_two_who_found_nothing_are_one_too_many(cell: str) -> None:
    verdict = checked(FIRST + f"1: txn {{ read k.a; read k.b; append {cell} 2 }} -> [] | [] [0, 5]")
    assert isinstance(verdict, Invalid)
    assert [anomaly.kind for anomaly in verdict.anomalies] == ["G2"]
    assert verdict.anomalies[0].evidence == (0, 1)


@pytest.mark.parametrize("outcome", ["-> [1] | []", ": failed (too late)"])
def test_whoever_comes_too_late_shows_that_the_key_is_guarded(outcome: str) -> None:
    second = f"1: txn {{ read k.a; read k.b; append k.b 2 }} {outcome} [6, 7]"
    assert isinstance(checked(FIRST + second), Valid)


def test_readers_who_insert_nothing_are_checked_as_well() -> None:
    refused = "0: txn { read k.a; read k.b; append k.a 1 }: failed (too late) [0, 5]\n"
    verdict = checked(refused + "1: txn { read k.a; read k.b } -> [1] | [] [6, 7]")
    assert isinstance(verdict, Invalid)
    assert [anomaly.kind for anomaly in verdict.anomalies] == ["G1a"]


def test_a_history_whose_serializability_is_undecided_is_not_valid() -> None:
    again = "1: txn { read k.a; read k.b; append k.a 1 } -> [1] | [] [6, 7]"
    verdict = InsertChecker().check(parse_history(FIRST + again), Budget(deadline=lambda: True))
    assert isinstance(verdict, Inconclusive)
    assert isinstance(checked(FIRST + again), Valid)


def test_without_a_second_client_or_without_a_first_nothing_is_known() -> None:
    other = "1: txn { read j.a; read j.b; append j.b 2 }: failed (no leader) [6, 7]"
    assert isinstance(checked(FIRST), Inconclusive)
    assert isinstance(checked(FIRST + other), Inconclusive)
    assert isinstance(
        checked(FIRST + "1: txn { read k.a; read k.b } -> [] | [] [6, 7]"), Inconclusive
    )
