"""The echo checker: an answer must equal what was sent."""

from __future__ import annotations

from hearsay.checker.by_workload.echo import EchoChecker
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.verdict import Inconclusive, Invalid, Valid, Verdict
from hearsay.histories.text.notation_parser import parse_history


def checked(text: str) -> Verdict:
    return EchoChecker().check(parse_history(text), Budget())


def test_an_echo_is_what_was_sent() -> None:
    right = '0: txn { write e "a"; read e } -> "a" [0, 1]\n'
    assert isinstance(checked(right), Valid)
    for wrong in ('"b"', "nil", '["a"]'):
        verdict = checked(right + f'0: txn {{ write e "a"; read e }} -> {wrong} [2, 3]')
        assert isinstance(verdict, Invalid)
        assert verdict.anomalies[0].evidence == (1,)


def test_no_echo_at_all_proves_nothing() -> None:
    assert isinstance(checked("0: txn { write e 1; read e }: unknown (lost) [0, ?]"), Inconclusive)
