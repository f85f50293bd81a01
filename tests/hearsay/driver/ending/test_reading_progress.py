"""When what the final reads lack is lost, and when it may only be late or unread."""

from __future__ import annotations

import pytest

from hearsay.base.units import Nanos
from hearsay.driver.ending.reading_progress import BACKLOG, INCOMPLETE_READS, ReadingProgress
from hearsay.histories.calls.call import Dequeue, Ok, Poll, Read


def some_progress() -> ReadingProgress:
    return ReadingProgress(advanced_at=Nanos(0), deadline=Nanos(10))


def test_something_new_at_the_deadline_is_a_backlog() -> None:
    progress = some_progress()
    progress.record("n0", Read("k"), Ok(1), range(1), Nanos(9))
    progress.record("n0", Read("k"), Ok(1), range(1, 2), Nanos(10))
    assert progress.uncertainty() is None

    progress.record("n1", Read("k"), Ok(1), range(2, 3), Nanos(10))
    assert progress.uncertainty() == BACKLOG


@pytest.mark.parametrize(
    ("empty_from", "delivered", "is_incomplete"),
    [
        ([0], [], False),
        ([5], [4], False),
        ([5], [5], True),
        ([5], [7, 2], True),
        ([5, 8], [7], True),
        ([None], [7], False),
    ],
)
def test_an_empty_poll_is_no_end_if_its_node_delivers_from_that_offset_on(
    *, empty_from: list[int | None], delivered: list[int], is_incomplete: bool
) -> None:
    progress = some_progress()
    for start in empty_from:
        progress.record("n0", Poll("k", start), Ok(()), range(1), Nanos(1))
    for offset in delivered:
        progress.record("n0", Poll("k"), Ok((offset, "a")), range(1), Nanos(1))
    assert progress.uncertainty() == (INCOMPLETE_READS if is_incomplete else None)


@pytest.mark.parametrize(
    ("node", "op", "is_incomplete"), [("n0", 8, False), ("n0", 9, True), ("n1", 9, False)]
)
def test_an_empty_dequeue_is_no_end_if_one_that_began_after_it_delivers_at_its_node(
    *, node: str, op: int, is_incomplete: bool
) -> None:
    progress = some_progress()
    progress.record("n0", Dequeue("q"), Ok(), range(7, 9), Nanos(1))
    progress.record(node, Dequeue("q"), Ok(1), range(op, 12), Nanos(2))
    assert progress.uncertainty() == (INCOMPLETE_READS if is_incomplete else None)
