"""The picture of a cycle shows the steps of each transaction, and arrows between the right ones."""

from __future__ import annotations

import xml.etree.ElementTree as ET
from pathlib import Path

import pytest

import hearsay
from hearsay.checker.transactions.check import check
from hearsay.checker.verdicts.proofs import Dependency, Transactions
from hearsay.checker.verdicts.verdict import Anomaly, Invalid
from hearsay.histories.history import History
from hearsay.histories.text.notation_parser import parse_history
from hearsay.report.html.cycle_boxes import Box, boxes_of
from hearsay.report.html.cycles import draw_cycle, names_in_cycle
from tests.checker.transactions.test_blind_writes import FRACTURED
from tests.checker.transactions.test_check import LISTS, LONG_FORK

_SVG = "{http://www.w3.org/2000/svg}"


def _texts(svg: str | None) -> list[str]:
    root = ET.fromstring(svg or "")  # noqa: S314  Hearsay wrote this XML.
    return [text.text or "" for text in root.iter(f"{_SVG}text")]


def _found(text: str) -> tuple[Anomaly, History]:
    history = parse_history(text)
    verdict = check(history)
    assert isinstance(verdict, Invalid)
    return verdict.anomalies[0], history


def _boxes(one: str, other: str, kind: str) -> list[Box]:
    """Return the boxes of two transactions, with an edge on x and a real-time edge back."""
    history = parse_history(f"0: txn {one} [0, 9]\n1: txn {other} [1, 9]")
    cycle = (
        Dependency(earlier=0, later=1, kind=kind, key="x", why=""),
        Dependency(earlier=1, later=0, kind="realtime", key="", why=""),
    )
    return boxes_of(
        cycle, history, names_in_cycle(Anomaly("", "", proof=Transactions((0, 1), cycle)))
    )


@pytest.mark.parametrize(
    ("kind", "one", "other", "ends"),
    [
        (
            "wr",
            "{ append x 1; append y 7; append x 2 }",
            "{ read y; read x; read x } -> [2] | [] | [1, 2]",
            ("append x 2", "read x -> [1, 2]"),
        ),
        (
            "rw",
            "{ read y; read x } -> [] | [1]",
            "{ append x 1; append x 2; append x 3 }",
            ("read x -> [1] without 2", "append x 2"),
        ),
        (
            "rw",
            "{ read x } -> 1",
            "{ write x 2; write x 3 }",
            ("read x -> 1, not 3", "write x 3"),
        ),
        (
            "ww",
            "{ append x 1; append x 2 }",
            "{ append x 3; append x 4 }",
            ("append x 2", "append x 3"),
        ),
        (
            "ww",
            "{ send x 7; send x 8 } -> 1 | 3",
            "{ send x 9 } -> 2",
            ("send x 7 -> offset 1", "send x 9 -> offset 2"),
        ),
        (
            "wr",
            "{ send x 7; send x 8 } -> 8 | 9",
            "{ poll x } -> [8, 7]",
            ("send x 7 -> offset 8", "poll x -> [7]"),
        ),
    ],
)
def test_an_arrow_joins_the_very_steps(
    kind: str, one: str, other: str, ends: tuple[str, str]
) -> None:
    first, second = _boxes(one, other, kind)
    assert (first.lines[first.out_line], second.lines[second.in_line]) == ends
    assert (second.out_line, first.in_line) == (0, 0), "real time concerns whole transactions"


def test_a_long_transaction_and_a_long_list_are_cut_down_to_what_the_arrow_needs() -> None:
    others = "; ".join(f"append y {n}" for n in range(20))
    first, _ = _boxes(
        f"{{ {others}; read x; {others} }} -> {list(range(50))}", "{ append x 50 }", "rw"
    )
    assert first.lines[1:] == (
        *("... 20 more steps", "read x -> [0, ..., 48, 49] without 50", "... 20 more steps"),
    )


def test_a_cycle_is_drawn_with_its_transactions_and_dependencies() -> None:
    texts = _texts(draw_cycle(*_found(LONG_FORK)))
    assert {"append x 1", "append y 1"} <= set(texts)
    assert [text[:2] for text in texts if text[0] == "T"] == ["T1", "T2", "T3", "T4"]
    assert sorted(text for text in texts if text[:2] in {"rw", "wr"}) == [
        *("rw x", "rw y", "wr x", "wr y")
    ]


def test_drawing_escapes_the_text_of_a_history() -> None:
    svg = draw_cycle(*_found(LISTS["write-skew"].replace(" x", ' "<script>"')))
    assert "<script>" not in (svg or "")
    assert any("<script>" in text for text in _texts(svg))


def test_anomaly_without_a_cycle_has_no_picture() -> None:
    assert draw_cycle(*_found(LISTS["garbage-read"])) is None


def test_of_two_writes_in_either_order_both_cycles_are_drawn(tmp_path: Path) -> None:
    history = parse_history(FRACTURED.partition("3: write z")[0])
    hearsay.check(history, workload="wr", consistency_model="serializable", draw=tmp_path)
    one, other = (_texts(path.read_text()) for path in sorted(tmp_path.iterdir()))
    assert {"ww x", "ww y"} <= set(one)
    assert {"wr x", "rw y"} <= set(other)


def test_arrows_touch_the_steps_of_transactions_on_a_named_store() -> None:
    anomaly, history = _found(
        "0: txn bank { read x; append y 1 } -> [] [0, 9]\n"
        "1: txn bank { read y; append x 2 } -> [] [1, 9]\n"
        "2: txn bank { read x; read y } -> [2] | [1] [10, 11]"
    )
    texts = _texts(draw_cycle(anomaly, history))
    assert {"read x -> [] without 2", "read y -> [] without 1", "rw bank/x"} <= set(texts)
