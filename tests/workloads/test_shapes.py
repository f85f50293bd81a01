"""The shapes of answers let every content pass, and nothing of another form."""

from __future__ import annotations

from typing import Any

import pytest

from hearsay import Call, Dequeue, Poll, Put, Read, Shape, Txn, Write, freeze
from hearsay.histories.calls.call import Ok
from hearsay.histories.journal.pairing import pair_events
from hearsay.options.options import RunOptions
from hearsay.workloads.catalogue import WORKLOADS
from hearsay.workloads.shapes import has_shape, shapes_of
from tests.hearsay.memory_cluster import Behaviour, run_in_memory

READ = Read("x")


@pytest.mark.parametrize("workload", WORKLOADS)
def test_correct_answers_have_the_declared_shapes(workload: str) -> None:
    options = RunOptions(seed=1, workload=workload, faults=(), time_s=1, concurrency=3)
    history, shapes = (
        pair_events(run_in_memory(options, Behaviour())),
        shapes_of(WORKLOADS[workload].answers),
    )
    assert {type(op.call) for op in history} == set(shapes)
    for op in history:
        assert not isinstance(op.outcome, Ok) or has_shape(shapes, op.call, op.outcome.values), op


@pytest.mark.parametrize(
    ("workload", "call", "right", "wrong"),
    [
        ("register", READ, ["garbage"], [[1]]),
        ("register", Write("x", 1), [], [1]),
        ("set", READ, [[1, 1, "garbage"]], [1]),
        ("list", READ, [None], [[[1]]]),
        ("versioned-kv", READ, [[7, 99]], [7]),
        ("versioned-kv", Put("x", 1, 0), [], [1]),
        ("queue", Dequeue("x"), [], [None]),
        ("log", READ, [[0, 5, 5]], [[None, 1]]),
        ("append", Txn("", (READ, READ)), [[1], None], [[1], 1]),
        ("wr", Txn("", (READ, Write("x", 1))), [1], [1, None]),
        ("kafka", Txn("", (Poll("x", 0),)), [[4, 1, 2, 1]], [[[0, 1], [1, 2]]]),
    ],
)
def test_stock_shape_concerns_form_only(workload: str, call: Call, right: Any, wrong: Any) -> None:
    shapes = shapes_of(WORKLOADS[workload].answers)
    assert has_shape(shapes, call, freeze(right))
    assert not has_shape(shapes, call, freeze(wrong))


@pytest.mark.parametrize(
    ("declared", "right", "wrong"),
    [
        (bool, False, 0),
        (int | None, None, "1"),
        (bytes, b"a", "YQ=="),
        (list[str], ["a"], "a"),
        (set[int], {1}, {"a"}),
        (dict[str, list[int]], {"a": [1]}, {"a": 1}),
        (tuple[str, int], ["a", 1], ["a"]),
        (Shape("[a, b]", "a pair", lambda pair: len(pair) == 2), [1, 2], 1),
    ],
)
def test_type_is_a_shape(declared: Any, right: object, wrong: object) -> None:
    shapes = shapes_of({Read: declared})
    assert has_shape(shapes, READ, (freeze(right),))
    assert not has_shape(shapes, READ, (freeze(wrong),))
    assert not has_shape(shapes, READ, ())
