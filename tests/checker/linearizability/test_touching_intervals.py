"""A process's operations stay ordered even if one begins at the instant the previous one ends."""

from __future__ import annotations

import random

import pytest

from hearsay.checker.interface.base import Budget
from hearsay.checker.linearizability.answer import Linearizable, SearchCounterexample
from hearsay.checker.linearizability.check import check
from hearsay.checker.linearizability.search.breadth_first import search_breadth_first
from hearsay.checker.linearizability.search.compiled.search import search_compiled
from hearsay.checker.models.register import CasRegister
from hearsay.checker.verdicts.verdict import Valid
from hearsay.histories.calls.call import Call, Ok, Outcome, Read, Write
from hearsay.histories.history import History
from hearsay.histories.text.notation_parser import parse_history
from tests.ops import op_of, print_history

MODEL = CasRegister()

CALLED_AT_ONCE = """
    0: write x 1      [0, 20]
    1: write x 1      [0, 20]
    1: write x 2      [20, 30]
    2: read x -> 2    [20, 25]
    2: read x -> 1    [26, 30]
"""
"""A valid history in which two equal writes, with equal intervals, cannot be swapped.

The reads need the order 1, 2, 1. Process 1 wrote its 1 before its 2, so only process 0's write can
be the last one. The timestamps alone do not show that, because the intervals touch at time 20.
"""


def test_like_writes_are_not_swapped_where_one_is_followed_at_the_instant_it_ends() -> None:
    history = parse_history(CALLED_AT_ONCE)
    assert isinstance(search_compiled(history.ops, MODEL, Budget()), Linearizable)
    assert isinstance(search_breadth_first(history.ops, MODEL, Budget()), Linearizable)
    assert isinstance(check(history, MODEL), Valid)


def touching_history(rng: random.Random) -> History:
    """Make a history with many equal timestamps: back-to-back writes, and one reader."""
    planned: list[tuple[int, int, int, Call, Outcome]] = []
    for process in range(rng.randrange(2, 4)):
        now = 0
        for _ in range(rng.randrange(1, 3)):
            ends = now + rng.randrange(1, 3)
            planned.append((now, process, ends, Write("x", rng.choice((1, 1, 2))), Ok()))
            now = ends
    now = rng.randrange(3)
    for _ in range(rng.randrange(2, 4)):
        ends = now + rng.randrange(2)
        planned.append((now, 9, ends, Read("x"), Ok(rng.choice((1, 2)))))
        now = ends + rng.randrange(2)
    planned.sort(key=lambda op: op[0])
    return History(
        tuple(
            op_of(index, process, call, outcome, (invoked, ends))
            for index, (invoked, process, ends, call, outcome) in enumerate(planned)
        )
    )


@pytest.mark.deep
def test_both_searches_agree_where_intervals_touch(histories: int) -> None:
    rng = random.Random("touching")
    of_each_sort = [0, 0]
    for _ in range(20 * histories):
        history = touching_history(rng)
        slow = search_breadth_first(history.ops, MODEL, Budget())
        assert isinstance(slow, Linearizable | SearchCounterexample)
        fast = search_compiled(history.ops, MODEL, Budget())
        assert type(fast) is type(slow), print_history(history)
        of_each_sort[isinstance(slow, Linearizable)] += 1
    assert min(of_each_sort) > histories
