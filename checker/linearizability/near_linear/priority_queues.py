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

from hearsay.checker.jit.decorators import jit
from hearsay.checker.jit.sorting import argsort, lower_bound, unique
from hearsay.checker.linearizability.answer import Answer, Undecided
from hearsay.checker.linearizability.near_linear.base import (
    PatternCounterexample,
    Rows,
    counterexample_of,
    unique_indices,
)
from hearsay.checker.linearizability.near_linear.items import (
    CALLS,
    FALSE_EMPTY,
    NEEDS_SEARCH,
    PUT,
    PUT_LATEST,
    TAKE,
    TAKE_EARLIEST,
    TAKE_LATEST,
    VALID,
    WRONG_ORDER,
    answer_from_code,
    covering_items,
    empty_takes_fit,
    empty_times,
    match_items,
    match_items_of_key,
    nonempty_evidence,
    ops_of,
)
from hearsay.checker.linearizability.near_linear.segment_trees import find_root
from hearsay.histories.call import Value
from hearsay.histories.columns import Int64s

_HINTS: Final = {
    WRONG_ORDER: "an item was taken, but a smaller one was there during the whole call",
    FALSE_EMPTY: "the queue was found empty, but held an item during the whole call",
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

    Cost: O(n log n), since blocked moments are skipped with a union-find structure (``find_root``).
    """
    rank = _ranks(rows)
    if rank is None:
        return [
            Undecided(reason="the items are neither all integers nor all strings")
        ] * rows.key_count
    codes = np.zeros(rows.key_count, dtype=np.int64)
    culprits = np.full((rows.key_count, 4), -1, dtype=np.int64)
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
        culprits,
    )
    return [
        _answer(rows, key, rank, code, culprits)
        for key, (code, culprits) in enumerate(zip(codes.tolist(), culprits.tolist(), strict=True))
    ]


def _ranks(rows: Rows) -> Int64s | None:
    """Return each value's rank among the sorted items; None unless all are int or all are str."""
    used = unique_indices(rows.argument[rows.argument >= 0])
    values = [rows.values[number] for number in used.tolist()]
    kinds = {type(value) for value in values}
    if kinds - {int} and kinds - {str}:
        return None
    rank = np.full(len(rows.values) + 1, -1, dtype=np.int64)
    rank[used[_argsort(values)]] = np.arange(used.size)
    return rank


def _argsort(values: list[Value]) -> Int64s:
    if values and isinstance(values[0], int):  # Numpy would also take "10" for a number.
        with suppress(OverflowError):
            return np.argsort(np.array(values, dtype=np.int64), kind="stable")
    order = sorted(range(len(values)), key=values.__getitem__)  # type: ignore[arg-type]
    return np.array(order, dtype=np.int64)


def _answer(
    rows: Rows, key: int, rank: Int64s, code: int, culprits: list[int]
) -> Answer[PatternCounterexample]:
    violation = partial(_violation, rows, key, rank)
    return answer_from_code(
        code, culprits, _HINTS, violation, partial(_linearization, rows, key, rank)
    )


def _violation(
    rows: Rows, key: int, rank: Int64s, code: int, culprits: list[int]
) -> PatternCounterexample:
    items, _, _ = match_items_of_key(rows, key)
    if code == FALSE_EMPTY:
        return counterexample_of(
            nonempty_evidence(rows, items, culprits[0]), culprits, _HINTS[code]
        )
    taken = items[:, items[TAKE] == culprits[0]][:, 0]
    item_rank = rank[rows.argument[items[PUT]]]
    smaller = items[:, item_rank < rank[rows.argument[taken[PUT]]]]
    blockers = covering_items(smaller, int(taken[TAKE_EARLIEST]), int(taken[TAKE_LATEST]))
    return counterexample_of(
        set(ops_of(smaller, blockers)), [int(taken[PUT]), culprits[0]], _HINTS[code]
    )


def _linearization(rows: Rows, key: int, rank: Int64s) -> Int64s:
    items, empty_takes, _ = match_items_of_key(rows, key)
    item_count = items.shape[1]
    item_rank = rank[rows.argument[items[PUT]]]
    take_times = np.empty(item_count, dtype=np.int64)
    _schedule_takes(np.ascontiguousarray(items), np.argsort(item_rank, kind="stable"), take_times)
    empty_at = empty_times(rows, items, empty_takes)
    taken = items[TAKE] >= 0
    puts = np.where(taken, np.minimum(items[PUT_LATEST], take_times), items[PUT_LATEST])
    instant = taken & (puts == take_times)
    ops = np.concatenate((items[PUT], items[TAKE][taken], np.array(empty_takes, np.int64)))
    time = np.concatenate((puts, take_times[taken], empty_at))
    # At one moment, first items leave (0), then others enter and leave at once (1), then takes find
    # nothing (2), and finally items enter (3).
    step = np.concatenate((np.where(instant, 1, 3), instant[taken], np.full(len(empty_takes), 2)))
    within = np.concatenate((item_rank, item_rank[taken], np.zeros(len(empty_takes), np.int64)))
    last = np.concatenate((np.zeros(item_count), np.ones(taken.sum()), np.zeros(len(empty_takes))))
    return np.asarray(ops[np.lexsort((last, within, step, time))])


@jit
def _decide(  # type: ignore[no-untyped-def]
    starts, kind, outcome, invoked, completed, argument, result, values, rank, codes, culprits
):
    putter = np.full(values + 1, -1, dtype=np.int64)
    taker = np.full(values + 1, -1, dtype=np.int64)
    items = np.empty((6, kind.size), dtype=np.int64)
    empty_takes = np.empty(kind.size, dtype=np.int64)
    indeterminate_takes = np.empty(kind.size, dtype=np.int64)
    for key in range(starts.size - 1):
        code, item_count, empty_count, indeterminate_count = match_items(
            starts[key], starts[key + 1], kind, outcome, invoked, completed, argument, result,
            putter, taker, items, empty_takes, indeterminate_takes, culprits[key],
        )  # fmt: skip
        if code == VALID:
            key_items = items[:, :item_count].copy()
            item_rank = np.empty(item_count, dtype=np.int64)
            for item in range(item_count):
                item_rank[item] = rank[argument[key_items[PUT, item]]]
            late = _schedule_takes(
                key_items, argsort(item_rank), np.empty(item_count, dtype=np.int64)
            )
            if late >= 0:
                code, culprits[key, 0] = WRONG_ORDER, key_items[TAKE, late]
            elif not empty_takes_fit(
                items, item_count, empty_takes, empty_count, invoked, completed, culprits[key]
            ):
                code = FALSE_EMPTY
            if code != VALID and indeterminate_count > 0:
                code = NEEDS_SEARCH
        codes[key] = code


@jit
def _schedule_takes(items, order, take_times):  # type: ignore[no-untyped-def]
    """Fill ``take_times`` with the earliest time at which each item can be dequeued.

    ``order`` lists the items, smallest first. Return the first item that cannot be dequeued,
    because a smaller item is in the queue during its whole dequeue call. Return -1 if there is
    none.
    """
    times = unique(np.concatenate((items[PUT_LATEST], items[TAKE_EARLIEST])))
    # ``find_root(free, i)`` is the first moment from i on at which no item handled so far has to be
    # in the queue.
    free = np.arange(times.size + 1)
    for i in range(order.size):
        item = order[i]
        end = lower_bound(times, items[TAKE_EARLIEST, item])
        if items[TAKE, item] >= 0:
            take_time = times[find_root(free, end)]
            if take_time > items[TAKE_LATEST, item]:
                return item
            take_times[item] = take_time
        inside = find_root(free, lower_bound(times, items[PUT_LATEST, item]) + 1)
        while inside < end:
            free[inside] = inside + 1
            inside = find_root(free, inside + 1)
    return -1
