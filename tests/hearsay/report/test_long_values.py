"""Evidence names the element of a long list or set that is wrong, and prints no value in full."""

from __future__ import annotations

import pytest

from hearsay.checker.by_workload.log import LogChecker
from hearsay.checker.interface.base import Budget
from hearsay.checker.linearizability.check import check
from hearsay.checker.models.sequences import AppendList
from hearsay.checker.models.sets import SetModel
from hearsay.checker.transactions.check import check as check_transactions
from hearsay.checker.verdicts.verdict import Invalid, Valid, Verdict
from hearsay.histories.history import History
from hearsay.histories.text.abridging import abridge, describe_difference
from hearsay.histories.text.notation_parser import parse_history
from hearsay.report.html.page import render
from hearsay.report.text import explanation_lines
from tests.hearsay.report.synthetic import report_of

ALL = list(range(100, 140))
SWAPPED = [*ALL[:10], 111, 110, *ALL[12:]]
RACE = ("1: append k 1 [500, 600]", "2: append k 2 [500, 600]")
REMOVAL = "1: remove k 110 -> true [500, 600]"


def _read(elements: list[int], at: int = 700) -> str:
    return f"9: read k -> {elements} [{at}, {at + 1}]"


def _without(*gone: int) -> list[int]:
    return [element for element in ALL if element not in gone]


def _history(verb: str, lines: tuple[str, ...]) -> History:
    added = (f"0: {verb} k {element} [{2 * element}, {2 * element + 1}]" for element in ALL)
    return parse_history("\n".join((*added, *lines)))


@pytest.mark.parametrize(
    ("verb", "lines", "message", "shown"),
    [
        ("append", (_read(_without(110)),), "a list without 110", "139] (without 110)"),
        ("append", (_read(SWAPPED),), "111 before 110", "109, 111, 110, 112"),
        (
            "append",
            (*RACE, _read([*ALL, 1, 2]), _read([*ALL, 2, 1], 800)),
            "read 2 at position 41",
            "139, 2, 1]",
        ),
        ("add", (_read([*ALL[:9], 7, *ALL[9:]]),), "shows 7", "108, 7, 109"),
        ("add", (_read([7, *ALL]), "1: add k 7 [800, 801]"), "add it only at", "[7, 100, ..."),
        ("add", (_read([7, *ALL]), "1: add k 7: failed [1, 2]"), "as failed", "[7, 100, ..."),
        ("add", (_read([*ALL, 110]),), "110 appears twice", "109, 110, 111"),
        ("add", (REMOVAL, _read(ALL)), "had removed it", "109, 110, 111"),
        ("add", (REMOVAL, _read(_without(110, 112))), "a set without 112", "(without 112)"),
    ],
)
def test_a_wrong_read_is_reported_by_its_wrong_element(
    verb: str, lines: tuple[str, ...], message: str, shown: str
) -> None:
    history = _history(verb, lines)
    verdict = check(history, AppendList()) if verb == "append" else check(history, SetModel())
    assert isinstance(verdict, Invalid)
    assert len(verdict.anomalies[0].evidence) <= 3
    verdicts: dict[str, Verdict] = {"linearizable": verdict}
    text = "\n".join(explanation_lines(verdicts, history))
    page = render(report_of(history, verdicts)).partition('id="over-time"')[0]
    for output in (text, page):
        assert message in output
        assert shown in output
        assert "124, 125" not in output


def test_legal_long_reads_are_not_blamed_for_a_later_wrong_answer() -> None:
    valid = (_read(ALL, 550), REMOVAL, _read(_without(110)), "1: add k 110 [800, 801]")
    assert isinstance(check(_history("add", valid), SetModel()), Valid)
    history = _history("add", (*valid, _read(ALL, 850), "3: contains k 120 -> false [900, 901]"))
    verdict = check(history, SetModel())
    assert isinstance(verdict, Invalid)
    assert verdict.anomalies[0].culprit == history.ops[-1].index


def test_a_wrong_short_read_is_blamed_before_a_later_long_one() -> None:
    history = _history("append", (_read([101, 100], 203), _read([101, 100, *ALL[2:]])))
    verdict = check(history, AppendList())
    assert isinstance(verdict, Invalid)
    assert verdict.anomalies[0].culprit == next(op.index for op in history.ops if op.process == 9)


def test_transactions_that_disagree_on_a_long_list_are_shown_where_they_do() -> None:
    verdict = check_transactions(_history("append", (_read(ALL), _read(SWAPPED, 800))))
    assert isinstance(verdict, Invalid)
    (anomaly,) = (anomaly for anomaly in verdict.anomalies if anomaly.kind == "incompatible-order")
    assert anomaly.explanation.endswith("position 11, with 111 and 110")
    assert "109 111 110" in anomaly.details[0]
    assert "109 110 111" in anomaly.details[1]


def test_a_log_is_shown_around_the_entry_in_which_two_reads_differ() -> None:
    batches = (
        f"0: txn {{ append k {element} }} [{2 * element}, {2 * element + 1}]" for element in ALL
    )
    history = parse_history("\n".join((*batches, _read([0, *ALL]), _read([0, *SWAPPED], 800))))
    text = "\n".join(explanation_lines({"log": LogChecker().check(history, Budget())}, history))
    assert "110 in one, 111 in the other" in text
    assert "109, 111, 110, 112" in text
    assert "124, 125" not in text


@pytest.mark.parametrize(
    ("seen", "message"),
    [
        (_without(110), "lacks 110"),
        (ALL[:30], "lacks 130, 131, 132 and 7 more"),
        ([7, *ALL[1:]], "lacks 100 and has 7 in excess"),
        ([*ALL, 110], "has 2 of 110, not 1"),
        (SWAPPED, "has 111 at position 11, not 110"),
    ],
)
def test_a_difference_names_the_elements(seen: list[int], message: str) -> None:
    assert describe_difference(seen, ALL) == message


def test_a_short_list_is_printed_whole() -> None:
    assert abridge((1, 2, 3, 4, 5), ["9"]) == "[1, 2, 3, 4, 5]"
