"""A checker that knows only empty objects gets the initial state as calls, which nobody sees."""

from __future__ import annotations

import pytest

from hearsay.checker.interface.initial_state import check_with_initial_calls, prepend_initial_calls
from hearsay.checker.verdicts.proofs import (
    Dependency,
    Operations,
    Proof,
    Transactions,
)
from hearsay.checker.verdicts.verdict import Anomaly, Invalid
from hearsay.histories.history import History
from hearsay.histories.initial_state import with_initial_state
from hearsay.histories.op import FOREVER, INITIAL_STATE
from hearsay.histories.text.notation_parser import parse_history


def begun(start: int = 0) -> History:
    text = f"0: read x -> 5 [{start}, 4]\n1: write x 6: unknown [5, ?]"
    return with_initial_state(parse_history(text), {"x": 5}, {"read", "write"})


def cycle(one: int, other: int) -> tuple[Dependency, ...]:
    pairs = ((one, other), (other, one))
    return tuple(Dependency(earlier=a, later=b, kind="ww", key="x", why="") for a, b in pairs)


@pytest.mark.parametrize(
    ("start", "times"), [(0, [(1, 5), (6, FOREVER)]), (1, [(1, 4), (5, FOREVER)])]
)
def test_the_added_calls_end_before_all_others_begin(
    start: int, times: list[tuple[int, int]]
) -> None:
    extended = prepend_initial_calls(begun(start))
    assert [(op.invoked, op.completed) for op in extended.ops] == [(0, 0), *times]
    assert [(op.index, op.process) for op in extended.ops] == [(0, INITIAL_STATE), (1, 0), (2, 1)]
    assert [op.who for op in extended.ops] == ["the initial state", "process 0", "process 1"]
    assert prepend_initial_calls(extended) == extended


@pytest.mark.parametrize(
    ("found", "shown"),
    [
        (Operations((1, 2), order=(2,), culprit=1), Operations((0, 1), order=(1,), culprit=0)),
        (Operations((0, 2), order=(0,), culprit=0), Operations((1,))),
        (Transactions((1, 2), cycle(1, 2)), Transactions((0, 1), cycle(0, 1))),
        (Transactions((0, 2), cycle(0, 2)), Transactions((1,))),
        (None, None),
    ],
)
def test_a_verdict_names_only_the_operations_of_the_history(
    found: Proof | None, shown: Proof | None
) -> None:
    verdict = check_with_initial_calls(begun(), lambda _: Invalid((Anomaly("k", "", proof=found),)))
    assert verdict == Invalid((Anomaly("k", "", proof=shown),))
