"""An answered call that has changed nothing does not show that a system can write."""

from __future__ import annotations

import pytest

from hearsay.histories.calls.call import Call, CompareAndSet, Dequeue, Ok
from hearsay.histories.calls.op_classes import class_of


@pytest.mark.parametrize(
    ("call", "answer", "expected"),
    [
        (CompareAndSet("x", 1, 2), Ok(1), "writes"),
        (CompareAndSet("x", 1, 2), Ok(3), None),
        (CompareAndSet("x", 1, 2), Ok(True), None),
        (Dequeue("q"), Ok(0), "writes"),
        (Dequeue("q"), Ok(), None),
        (Dequeue("q"), Ok(None), None),
    ],
)
def test_only_a_change_counts_as_a_write(call: Call, answer: Ok, expected: str | None) -> None:
    assert class_of(call, answer) == expected
