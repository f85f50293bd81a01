"""The drawing keeps the order of calls and answers, and nothing in it overlaps."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hearsay.histories.calls.call import Indeterminate, Ok, Read, Write
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER, Op
from hearsay.report.html.op_diagram import OPS_MAX, Bar, culprit_index, layout_ops
from tests.hearsay.report.synthetic import Shape, synthetic_history
from tests.ops import op_of


def op(index: int, process: int, invoked: int, completed: int) -> Op:
    if completed == FOREVER:
        call, lost = Write("x", index), Indeterminate("timed out")
        return op_of(index, process, call, lost, (invoked, completed))
    return op_of(index, process, Read("x"), Ok(1), (invoked, completed))


def right(bar: Bar) -> float:
    return bar.x + bar.width


@pytest.mark.parametrize("seed", range(5))
def test_order_of_calls_and_answers_is_the_order_on_paper(seed: int) -> None:
    history = synthetic_history(seed, Shape(ops=30, seconds=1.0, clients=4))
    evidence = [op.index for op in history.ops]
    drawing = layout_ops(history, evidence)
    assert drawing is not None
    bars = dict(zip(evidence, drawing.bars, strict=True))
    for a in history.ops:
        for b in history.ops:
            if a.completed < b.invoked:
                assert right(bars[a.index]) < bars[b.index].x
            elif b.invoked < a.completed != FOREVER:
                assert bars[b.index].x < right(bars[a.index])


def test_no_two_bars_share_a_place_and_all_fit_the_paper() -> None:
    history = synthetic_history(3, Shape(ops=30, seconds=1.0, clients=4))
    drawing = layout_ops(history, range(30))
    assert drawing is not None
    for number, a in enumerate(drawing.bars):
        assert right(a) <= drawing.width
        assert a.y < drawing.height
        for b in drawing.bars[:number]:
            assert a.y != b.y or right(b) < a.x or right(a) < b.x


def test_the_last_answer_is_the_offending_one() -> None:
    ops = (op(0, 0, 0, FOREVER), op(1, 1, 5, 30), op(2, 2, 6, 20))
    assert culprit_index(ops) == 1
    drawing = layout_ops(History.of(ops), (0, 1, 2))
    assert drawing is not None
    assert [bar.css for bar in drawing.bars] == ["open", "offending", ""]
    assert drawing.guides == (drawing.bars[1].x, right(drawing.bars[1]))


def test_without_an_answer_nothing_is_offending() -> None:
    assert culprit_index([op(0, 0, 0, FOREVER)]) is None
    drawing = layout_ops(History.of([op(0, 0, 0, FOREVER)]), (0,))
    assert drawing is not None
    assert drawing.guides == ()


def test_long_evidence_keeps_what_completed_last_and_counts_the_rest() -> None:
    ops = [op(i, 0, i * 10, i * 10 + 5) for i in range(OPS_MAX + 3)]
    drawing = layout_ops(History.of(ops), range(len(ops)))
    assert drawing is not None
    assert len(drawing.bars) == OPS_MAX
    assert drawing.left_out == 3
    assert drawing.bars[-1].css == "offending"


def test_evidence_from_elsewhere_draws_nothing() -> None:
    assert layout_ops(History.of([op(0, 0, 0, 1)]), (7,)) is None


def test_the_culprit_is_marked_even_if_another_operation_ends_later() -> None:
    history = History.of([op(0, 0, 0, 5), op(1, 1, 1, 9)])
    marked, by_default = layout_ops(history, (0, 1), 0), layout_ops(history, (0, 1))
    assert marked is not None
    assert by_default is not None
    assert marked.guides[1] < by_default.guides[1]


def test_a_row_names_the_node_that_was_asked_if_that_is_known() -> None:
    nodes = ("n0", "n2", "", "n0")
    ops = (replace(op(i, 4, 2 * i, 2 * i + 1), node=node) for i, node in enumerate(nodes))
    drawing = layout_ops(History(tuple(ops)), range(len(nodes)))
    assert drawing is not None
    assert [row.text for row in drawing.rows] == ["process 4 at n0", "process 4 at n2", "process 4"]
    assert all(bar.x > drawing.left for bar in drawing.bars)
