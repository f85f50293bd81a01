"""Decide whether a priority queue is linearizable, if its items can be told apart.

Such a queue hands out its smallest item. So each dequeue needs a moment at which no smaller item
has to be in the queue. Items are processed in ascending order, and each is taken as early as
possible.

Example: item 1 is enqueued during [0, 1] and item 2 during [2, 3]. Item 2 is dequeued during [4, 9]
and item 1 during [6, 7]. Item 1 is in the queue until time 6 at least, so item 2 leaves at time 6.
If the dequeue of item 2 had ended at time 5, the history would not be linearizable.

Source of the O(n log n) bound: Lee & Mathur, "Efficient decrease-and-conquer linearizability
monitoring" (OOPSLA 2025). The criterion is derived in ``decide_keys``.
"""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from typing import Final

import numpy as np

from hearsay.checker.kernels.jit import jit
from hearsay.checker.kernels.sorting import ascending, distinct, first_from
from hearsay.checker.linearizability.answer import Answer, Undecided
from hearsay.checker.linearizability.near_linear.base import (
    PatternCounterexample,
    Rows,
    counterexample_of,
    each_once,
)
from hearsay.checker.linearizability.near_linear.items import (
    CALLS,
    EMPTY,
    FINE,
    ORDER,
    PUT,
    PUT_BY,
    SEARCH,
    TAKE,
    TAKE_BY,
    TAKE_FROM,
    answer_of,
    covering,
    empties_fit,
    moments_without,
    ops_of,
    ops_there,
    pair,
    pair_part,
)
from hearsay.checker.linearizability.near_linear.trees import last_of
from hearsay.histories.call import Value
from hearsay.histories.columns import Int64s

_HINTS: Final = {
    ORDER: "an item was taken, but a smaller one was there during the whole call",
    EMPTY: "the queue was found empty, but held an item during the whole call",
}


def decide_keys(rows: Rows) -> list[Answer[PatternCounterexample]]:
    """Decide for each key whether the operations on its priority queue are linearizable.

    Items must be all integers or all text, and each item that came out must have gone in only once.
    There may be dequeues that found nothing and indeterminate enqueues, but indeterminate dequeues
    are assumed to have taken nothing. If no linearization fits that assumption, the key is
    undecided.

    Correctness: Each item has an interval in which it is certainly in the queue: its enqueue must
    have taken effect, and its dequeue cannot have yet. During that interval no larger item can be
    dequeued. Go through the items, smallest first, and dequeue each at the first moment outside the
    intervals of all smaller items. Delaying a dequeue in this way never hinders a larger item,
    which has to wait for the same smaller items anyway. A dequeue that found nothing needs a moment
    outside all intervals.

    Cost: O(n log n), since blocked moments are skipped with a union-find structure (``last_of``).
    """
    rank = _ranks(rows)
    if rank is None:
        return [Undecided(reason="the items are neither all integers nor all strings")] * rows.keys
    codes = np.zeros(rows.keys, dtype=np.int64)
    named = np.full((rows.keys, 4), -1, dtype=np.int64)
    _decide(
        rows.starts,
        rows.kinds(*CALLS),
        rows.outcome,
        rows.invoked,
        rows.completed,
        rows.argument,
        rows.result,
        len(rows.values),
        rank,
        codes,
        named,
    )
    return [
        _answer(rows, key, rank, code, core)
        for key, (code, core) in enumerate(zip(codes.tolist(), named.tolist(), strict=True))
    ]


def _ranks(rows: Rows) -> Int64s | None:
    """Return each value's rank among the sorted items; None unless all are int or all are str."""
    named = each_once(rows.argument[rows.argument >= 0])
    values = [rows.values[number] for number in named.tolist()]
    kinds = {type(value) for value in values}
    if kinds - {int} and kinds - {str}:
        return None
    rank = np.full(len(rows.values) + 1, -1, dtype=np.int64)
    rank[named[_ascending(values)]] = np.arange(named.size)
    return rank


def _ascending(values: list[Value]) -> Int64s:
    if values and isinstance(values[0], int):  # Numpy would also take "10" for a number.
        with suppress(OverflowError):
            return np.argsort(np.array(values, dtype=np.int64), kind="stable")
    order = sorted(range(len(values)), key=values.__getitem__)  # type: ignore[arg-type]
    return np.array(order, dtype=np.int64)


def _answer(
    rows: Rows, key: int, rank: Int64s, code: int, core: list[int]
) -> Answer[PatternCounterexample]:
    violation = partial(_violation, rows, key, rank)
    return answer_of(code, core, _HINTS, violation, partial(_witness, rows, key, rank))


def _violation(
    rows: Rows, key: int, rank: Int64s, code: int, named: list[int]
) -> PatternCounterexample:
    items, _, _ = pair_part(rows, key)
    if code == EMPTY:
        return counterexample_of(ops_there(rows, items, named[0]), named, _HINTS[code])
    taken = items[:, items[TAKE] == named[0]][:, 0]
    of_item = rank[rows.argument[items[PUT]]]
    smaller = items[:, of_item < rank[rows.argument[taken[PUT]]]]
    there = covering(smaller, int(taken[TAKE_FROM]), int(taken[TAKE_BY]))
    return counterexample_of(set(ops_of(smaller, there)), [int(taken[PUT]), named[0]], _HINTS[code])


def _witness(rows: Rows, key: int, rank: Int64s) -> Int64s:
    items, empties, _ = pair_part(rows, key)
    many = items.shape[1]
    of_item = rank[rows.argument[items[PUT]]]
    moments = np.empty(many, dtype=np.int64)
    _take_up(np.ascontiguousarray(items), np.argsort(of_item, kind="stable"), moments)
    found = moments_without(rows, items, empties)
    taken = items[TAKE] >= 0
    puts = np.where(taken, np.minimum(items[PUT_BY], moments), items[PUT_BY])
    brief = taken & (puts == moments)
    ops = np.concatenate((items[PUT], items[TAKE][taken], np.array(empties, np.int64)))
    time = np.concatenate((puts, moments[taken], found))
    # At one moment, first items leave (0), then others enter and leave at once (1), then takes find
    # nothing (2), and finally items enter (3).
    step = np.concatenate((np.where(brief, 1, 3), brief[taken], np.full(len(empties), 2)))
    within = np.concatenate((of_item, of_item[taken], np.zeros(len(empties), np.int64)))
    last = np.concatenate((np.zeros(many), np.ones(taken.sum()), np.zeros(len(empties))))
    return np.asarray(ops[np.lexsort((last, within, step, time))])


@jit
def _decide(  # type: ignore[no-untyped-def]
    starts, kind, outcome, invoked, completed, argument, result, values, rank, codes, named
):
    maker = np.full(values + 1, -1, dtype=np.int64)
    taker = np.full(values + 1, -1, dtype=np.int64)
    items = np.empty((6, kind.size), dtype=np.int64)
    empties = np.empty(kind.size, dtype=np.int64)
    unsure = np.empty(kind.size, dtype=np.int64)
    for key in range(starts.size - 1):
        code, many, empty, jokers = pair(
            starts[key], starts[key + 1], kind, outcome, invoked, completed, argument, result,
            maker, taker, items, empties, unsure, named[key],
        )  # fmt: skip
        if code == FINE:
            mine = items[:, :many].copy()
            of_item = np.empty(many, dtype=np.int64)
            for item in range(many):
                of_item[item] = rank[argument[mine[PUT, item]]]
            late = _take_up(mine, ascending(of_item), np.empty(many, dtype=np.int64))
            if late >= 0:
                code, named[key, 0] = ORDER, mine[TAKE, late]
            elif not empties_fit(items, many, empties, empty, invoked, completed, named[key]):
                code = EMPTY
            if code != FINE and jokers > 0:
                code = SEARCH
        codes[key] = code


@jit
def _take_up(items, order, moments):  # type: ignore[no-untyped-def]
    """Fill ``moments`` with the earliest time at which each item can be dequeued.

    ``order`` lists the items, smallest first. Return the first item that cannot be dequeued,
    because a smaller item is in the queue during its whole dequeue call. Return -1 if there is
    none.
    """
    times = distinct(np.concatenate((items[PUT_BY], items[TAKE_FROM])))
    # ``last_of(free, i)`` is the first moment from i on at which no item handled so far has to be
    # in the queue.
    free = np.arange(times.size + 1)
    for at in range(order.size):
        item = order[at]
        end = first_from(times, items[TAKE_FROM, item])
        if items[TAKE, item] >= 0:
            moment = times[last_of(free, end)]
            if moment > items[TAKE_BY, item]:
                return item
            moments[item] = moment
        inside = last_of(free, first_from(times, items[PUT_BY, item]) + 1)
        while inside < end:
            free[inside] = inside + 1
            inside = last_of(free, inside + 1)
    return -1
