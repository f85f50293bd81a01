"""The version of the whole store must not go back in real time, where reads must be fresh."""

from __future__ import annotations

import pickle

import pytest

import hearsay
from hearsay import Call, Ok, Read, Write
from hearsay.base.units import Nanos
from hearsay.checker.verdicts.verdict import Invalid
from hearsay.histories.cluster.event import Completed
from hearsay.histories.journal.journal import decode_event, encode_event
from hearsay.histories.op import Op, ProcessId
from hearsay.system_under_test.programs.client_lines import decode_answer
from tests.ops import op_of


def calls_with_read(version: int, began: int) -> list[Op]:
    """Return writes of x and y, and a read of x whose value is right in any case."""
    calls: list[tuple[Call, Ok, tuple[int, int]]] = [
        (Write("x", 1), Ok(version=5), (0, 10)),
        (Write("y", 1), Ok(version=6), (20, 30)),
        (Read("x"), Ok(1, version=version), (began, 50)),
    ]
    return [op_of(index, index, *call) for index, call in enumerate(calls)]


@pytest.mark.parametrize(
    ("version", "began", "word"), [(5, 31, "invalid"), (5, 30, "valid"), (6, 31, "valid")]
)
def test_write_to_another_key_shows_a_stale_read(version: int, began: int, word: str) -> None:
    result = hearsay.check(calls_with_read(version, began))
    assert result.word == word
    if isinstance(verdict := result.verdicts["versions"], Invalid):
        assert verdict.anomalies[0].evidence == (1, 2)


def test_versions_may_go_back_where_reads_may_be_stale() -> None:
    result = hearsay.check(calls_with_read(5, 31), consistency_model="sequential")
    assert result
    assert "versions" not in result.verdicts


@pytest.mark.parametrize("answer", [1, (1, 2), ((1, 2), b"x")])
def test_version_survives_the_journal_and_other_processes(answer: object) -> None:
    outcome = Ok(answer, version=7)
    event = Completed(time=Nanos(1), op=0, process=ProcessId(0), outcome=outcome)
    decoded = decode_event(encode_event(event))
    assert isinstance(decoded, Completed)
    assert repr(decoded.outcome) == repr(pickle.loads(pickle.dumps(outcome))) == repr(outcome)  # noqa: S301  Our own.
    assert outcome == Ok(answer)


def test_client_program_reports_a_version() -> None:
    _, outcome = decode_answer(b'{"id": 1, "type": "ok", "values": [3], "version": 9}')
    assert repr(outcome) == "Ok(3, version=9)"


def test_outcomes_differ_by_their_answers_and_not_by_their_versions() -> None:
    outcomes = [Ok(3, version=9), Ok(3), Ok(4, version=9)]
    assert [outcome == Ok(3, version=8) for outcome in outcomes] == [True, True, False]
    assert [outcome != Ok(3, version=8) for outcome in outcomes] == [False, False, True]
