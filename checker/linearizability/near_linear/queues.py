"""Decide whether a FIFO queue or an unordered queue is linearizable.

The items must have distinct values. A FIFO queue has a linearization unless one item went in before
another and came out after it, or a dequeue found nothing while some item had to be in the queue. In
an unordered queue, only the latter is a violation.

Example: 1 is put in during [0, 1] and 2 during [2, 3]; 2 is taken in [4, 5] and 1 in [6, 7]. Only
a queue without order does that.

Sources: Gibbons, Bruno & Phillips, "Post-mortem black-box correctness tests for basic parallel
data structures" (SPAA 1999); Henzinger, Sezgin & Vafeiadis, "Aspect-oriented linearizability
proofs" (CONCUR 2013).
"""

from __future__ import annotations

from functools import partial
from typing import Final

import numpy as np

from hearsay.checker.jit.decorators import jit
from hearsay.checker.jit.sorting import argsort
from hearsay.checker.linearizability.answer import Answer
from hearsay.checker.linearizability.near_linear.base import (
    MIN_TIME,
    PatternCounterexample,
    Rows,
    counterexample_of,
)
from hearsay.checker.linearizability.near_linear.items import (
    CALLS,
    FALSE_EMPTY,
    NEEDS_SEARCH,
    PUT,
    PUT_EARLIEST,
    PUT_LATEST,
    SKIPPED,
    TAKE,
    TAKE_EARLIEST,
    TAKE_LATEST,
    VALID,
    WRONG_ORDER,
    answer_from_code,
    empty_takes_fit,
    empty_times,
    match_items,
    match_items_of_key,
    nonempty_evidence,
    ops_of,
)
from hearsay.histories.columns import Int64s

_HINTS: Final = {
    WRONG_ORDER: "one item went in before the other, but came out after it",
    SKIPPED: "the second item went in later, but was taken while the first stayed in the queue",
    FALSE_EMPTY: "the queue was found empty, but held an item during the whole call",
}


def decide_keys(rows: Rows) -> list[Answer[PatternCounterexample]]:
    """Decide for each key whether the operations on its FIFO queue are linearizable.

    The algorithm covers histories in which every dequeued value was enqueued only once. Enqueues
    and dequeues may be indeterminate, and dequeues may find nothing. A key that has both
    indeterminate dequeues and dequeues that found nothing may be left undecided.

    Correctness: Write a < b if real time puts the enqueue of item a before that of b, or its
    dequeue before that of b. A FIFO order exists unless < has a cycle. If a < b and c < d both come
    from enqueues (or both from dequeues), then a < d or c < b, as for any time intervals. Either is
    a shortcut through a cycle with both steps. So a shortest cycle has just one step of each kind:
    some item went in before another and came out after it.

    A dequeue that found nothing needs a moment at which no item has to be in the queue. Each item
    can then be placed wholly before or wholly after that moment, without contradicting <.

    If an item was never seen to leave, but an item behind it was, an indeterminate dequeue must
    have removed it. That dequeue has a deadline: it must have begun before any later item's dequeue
    ended. The earliest indeterminate dequeues are assigned to the items with the earliest
    deadlines.

    Cost: O(n log n).
    """
    return _decide_keys(rows, is_fifo=True)


def decide_unordered_keys(rows: Rows) -> list[Answer[PatternCounterexample]]:
    """Decide for each key whether the operations on its unordered queue are linearizable.

    Correctness: Without order, items do not block each other. The only constraint is that a dequeue
    that found nothing needs a moment at which the queue can be empty.

    Cost: O(n log n).
    """
    return _decide_keys(rows, is_fifo=False)


def _decide_keys(rows: Rows, *, is_fifo: bool) -> list[Answer[PatternCounterexample]]:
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
        is_fifo,
        codes,
        culprits,
    )
    return [
        _answer(rows, key, is_fifo, code, culprits)
        for key, (code, culprits) in enumerate(zip(codes.tolist(), culprits.tolist(), strict=True))
    ]


def _answer(
    rows: Rows, key: int, is_fifo: bool, code: int, culprits: list[int]
) -> Answer[PatternCounterexample]:
    if code == NEEDS_SEARCH and is_fifo and _assignment_fits(rows, key):
        code = VALID
    return answer_from_code(
        code,
        culprits,
        _HINTS,
        partial(_violation, rows, key),
        partial(_linearization, rows, key, is_fifo),
    )


def _violation(rows: Rows, key: int, code: int, culprits: list[int]) -> PatternCounterexample:
    evidence: set[int] = set()
    items, _, indeterminate_takes = match_items_of_key(rows, key)
    if code == FALSE_EMPTY:
        evidence |= nonempty_evidence(rows, items, culprits[0])
    if code == SKIPPED and indeterminate_takes:
        vanished, deadlines, behind = _vanished_items(items, np.empty((2, 0), np.int64))
        last = int(np.flatnonzero(items[PUT, vanished] == culprits[0])[0])
        evidence |= set(ops_of(items, [*vanished[: last + 1], *behind[: last + 1]]))
        evidence |= {i for i in indeterminate_takes if rows.invoked[i] <= deadlines[last]}
    return counterexample_of(evidence, culprits, _HINTS[code])


def _vanished_items(items: Int64s, empty_spans: Int64s) -> tuple[list[int], list[int], list[int]]:
    """Find the items that must have left the queue although no answered dequeue returned them.

    ``empty_spans``, shape (2, m), has the start and end times of dequeues that found nothing.

    Return three parallel lists, sorted by deadline. The first has the items, and the second the
    deadline by which each must have left. The third has the cause of each deadline: an item behind
    it that was dequeued, or -1 for a dequeue that found nothing.
    """
    taken = np.flatnonzero(items[TAKE] >= 0)
    causes = np.concatenate((taken, np.full(empty_spans.shape[1], -1)))
    begins = np.concatenate((items[PUT_EARLIEST, taken], empty_spans[0]))
    ends = np.concatenate((items[TAKE_LATEST, taken], empty_spans[1]))
    by_begin = np.argsort(begins, kind="stable")
    causes, begins, ends = causes[by_begin], begins[by_begin], ends[by_begin]
    # ``first[i]`` is the take that ended first, among those from i on.
    first = np.empty(causes.size, dtype=np.int64)
    best = -1
    for i in range(causes.size - 1, -1, -1):
        if best < 0 or ends[i] < ends[best]:
            best = i
        first[i] = best
    untaken = np.flatnonzero(items[TAKE] < 0)
    after = np.searchsorted(begins, items[PUT_LATEST, untaken], side="right")
    untaken, after = untaken[after < causes.size], after[after < causes.size]
    behind, deadlines = causes[first[after]], ends[first[after]]
    order = np.lexsort((items[PUT_LATEST, untaken], deadlines))
    return untaken[order].tolist(), deadlines[order].tolist(), behind[order].tolist()


def _assign_indeterminate_takes(rows: Rows, key: int) -> tuple[Int64s, list[int], list[int]]:
    """Guess which item each indeterminate dequeue removed.

    If nobody received item a, but item b behind it was dequeued, then a must have left by that
    time. The earliest indeterminate dequeues are matched to the items with the earliest such
    deadlines.

    Return (``items`` with these matches filled in, the dequeues that found nothing, the
    indeterminate dequeues that remain unmatched). ``items`` has one column per item: see ``PUT``.
    """
    items, empty_takes, indeterminate_takes = match_items_of_key(rows, key)
    empty_spans = np.stack((rows.invoked[empty_takes], rows.completed[empty_takes]))
    vanished = _vanished_items(items, empty_spans)[0]
    for item, i in zip(vanished, indeterminate_takes, strict=False):
        items[TAKE, item] = i
        items[TAKE_EARLIEST, item] = max(rows.invoked[i], items[PUT_EARLIEST, item])
    return np.ascontiguousarray(items), empty_takes, indeterminate_takes[len(vanished) :]


def _assignment_fits(rows: Rows, key: int) -> bool:
    """Guess which items the indeterminate dequeues took; return whether that explains all answers.

    ``_assign_indeterminate_takes`` makes the guess. False does not prove a violation, since another
    guess may work.
    """
    items, empty_takes, indeterminate_takes = _assign_indeterminate_takes(rows, key)
    item_count = items.shape[1]
    culprits = np.empty(4, dtype=np.int64)
    times = (rows.invoked, rows.completed)
    if _check_fifo(items, item_count, culprits) != VALID:
        return False
    unmatched = np.array(indeterminate_takes, np.int64)
    _, vanished_count = _check_vanished(
        items, item_count, unmatched, len(unmatched), rows.invoked, culprits
    )
    return bool(
        vanished_count == 0
        and empty_takes_fit(
            items, item_count, np.array(empty_takes, np.int64), len(empty_takes), *times, culprits
        )
    )


def _linearization(rows: Rows, key: int, is_fifo: bool) -> Int64s:
    items, empty_takes, _ = (
        _assign_indeterminate_takes(rows, key) if is_fifo else match_items_of_key(rows, key)
    )
    item_count = items.shape[1]
    empty_at = empty_times(rows, items, empty_takes)
    if is_fifo:
        segment = np.searchsorted(np.sort(empty_at), items[TAKE_EARLIEST], side="left")
        puts, takes = np.empty((2, item_count), dtype=np.int64)
        order = _fifo_order(np.ascontiguousarray(items))
        order = order[np.argsort(segment[order], kind="stable")]
        _assign_times(order, segment, np.sort(empty_at), items, puts, takes)
        rank = np.empty(item_count, dtype=np.int64)
        rank[order] = np.arange(item_count)
    else:
        takes = items[TAKE_EARLIEST]
        puts = np.minimum(items[PUT_LATEST], takes)
        rank = np.arange(item_count)
        segment = np.searchsorted(np.sort(empty_at), takes, side="left")
    taken = items[TAKE] >= 0
    ops = np.concatenate((items[PUT], items[TAKE][taken], np.array(empty_takes, np.int64)))
    time = np.concatenate((puts, takes[taken], empty_at))
    part = np.concatenate((segment, segment[taken], np.searchsorted(np.sort(empty_at), empty_at)))
    step = np.repeat([0, 1, 2], [item_count, taken.sum(), len(empty_takes)])
    within = np.concatenate((rank, rank[taken], np.arange(len(empty_takes))))
    return np.asarray(ops[np.lexsort((within, step, part, time))])


@jit
def _decide(  # type: ignore[no-untyped-def]
    starts, kind, outcome, invoked, completed, argument, result, values, is_fifo, codes, culprits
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
        vanished = 0
        if code == VALID and is_fifo:
            code = _check_fifo(items, item_count, culprits[key])
            if code == VALID:
                code, vanished = _check_vanished(
                    items,
                    item_count,
                    indeterminate_takes,
                    indeterminate_count,
                    invoked,
                    culprits[key],
                )
        if code == VALID and empty_count > 0:
            if vanished > 0 or not empty_takes_fit(
                items, item_count, empty_takes, empty_count, invoked, completed, culprits[key]
            ):
                code = FALSE_EMPTY if indeterminate_count == 0 else NEEDS_SEARCH
        codes[key] = code


@jit
def _check_fifo(items, item_count, culprits):  # type: ignore[no-untyped-def]
    """Return ``WRONG_ORDER`` if an item overtook another in the queue, else ``VALID``."""
    order = argsort(items[PUT_LATEST, :item_count])
    i, last = 0, -1
    for item in range(item_count):
        while i < item_count and items[PUT_LATEST, order[i]] < items[PUT_EARLIEST, item]:
            before = order[i]
            if items[TAKE, before] >= 0 and (
                last < 0 or items[TAKE_EARLIEST, before] > items[TAKE_EARLIEST, last]
            ):
                last = before
            i += 1
        if last >= 0 and items[TAKE_EARLIEST, last] > items[TAKE_LATEST, item]:
            culprits[0], culprits[1] = items[PUT, last], items[PUT, item]
            culprits[2], culprits[3] = items[TAKE, item], items[TAKE, last]
            return WRONG_ORDER
    return VALID


@jit
def _check_vanished(items, item_count, indeterminate_takes, indeterminate_count, invoked, culprits):  # type: ignore[no-untyped-def]
    """Check that indeterminate dequeues can account for all items that vanished from the queue.

    An item vanished if no answered dequeue returned it, although an item behind it came out. Return
    (code, number of vanished items). The code is ``VALID``, or the violation ``SKIPPED``.
    """
    # ``earliest[i]`` is the item whose take ended first, among the items from i on.
    earliest = np.empty(item_count + 1, dtype=np.int64)
    earliest[item_count] = -1
    for item in range(item_count - 1, -1, -1):
        earliest[item] = earliest[item + 1]
        if items[TAKE, item] >= 0 and (
            earliest[item] < 0 or items[TAKE_LATEST, item] < items[TAKE_LATEST, earliest[item]]
        ):
            earliest[item] = item
    vanished = np.empty(item_count, dtype=np.int64)
    deadline = np.empty(item_count, dtype=np.int64)
    behind = np.empty(item_count, dtype=np.int64)
    count = 0
    for item in range(item_count):
        if items[TAKE, item] < 0:
            left, right = 0, item_count
            while left < right:
                middle = (left + right) // 2
                if items[PUT_EARLIEST, middle] > items[PUT_LATEST, item]:
                    right = middle
                else:
                    left = middle + 1
            if earliest[left] >= 0:
                vanished[count], behind[count] = item, earliest[left]
                deadline[count] = items[TAKE_LATEST, earliest[left]]
                count += 1
    order = argsort(deadline[:count])
    for i in range(count):
        item = order[i]
        if i >= indeterminate_count or invoked[indeterminate_takes[i]] > deadline[item]:
            culprits[0], culprits[1] = items[PUT, vanished[item]], items[PUT, behind[item]]
            culprits[2] = items[TAKE, behind[item]]
            return SKIPPED, count
    return VALID, count


@jit
def _fifo_order(items):  # type: ignore[no-untyped-def]
    """Return the items in a FIFO order that agrees with the times of all enqueues and dequeues.

    This is a topological sort. An item is ready once all items that certainly went in or came out
    before it have been placed.
    """
    item_count = items.shape[1]
    done = np.zeros(item_count, dtype=np.bool_)
    # ``met`` counts the orders (of puts, of takes) that allow an item next; at 2 it is ready.
    met = np.zeros(item_count, dtype=np.int64)
    order = np.empty(item_count, dtype=np.int64)
    ready = np.empty(item_count, dtype=np.int64)
    waiting, count = 0, 0
    begins = (argsort(items[PUT_EARLIEST]), argsort(items[TAKE_EARLIEST]))
    ends = (argsort(items[PUT_LATEST]), argsort(items[TAKE_LATEST]))
    begun, ended = np.zeros(2, dtype=np.int64), np.zeros(2, dtype=np.int64)
    while count < item_count:
        for side in range(2):
            first = PUT_EARLIEST if side == 0 else TAKE_EARLIEST
            last = PUT_LATEST if side == 0 else TAKE_LATEST
            while done[ends[side][ended[side]]]:
                ended[side] += 1
            limit = items[last, ends[side][ended[side]]]
            while begun[side] < item_count and items[first, begins[side][begun[side]]] <= limit:
                item = begins[side][begun[side]]
                begun[side] += 1
                met[item] += 1
                if met[item] == 2:
                    ready[waiting] = item
                    waiting += 1
        waiting -= 1
        item = ready[waiting]
        done[item] = True
        order[count] = item
        count += 1
    return order


@jit
def _assign_times(order, segment, empty_at, items, puts, takes):  # type: ignore[no-untyped-def]
    """Give each item the earliest enqueue time (``puts``) and dequeue time (``takes``) possible.

    Items must enter and leave in the sequence given by ``order``. ``empty_at`` has the sorted times
    at which the queue must be empty. ``segment[item]`` says how many of these times come before the
    item's enqueue.
    """
    put, take = MIN_TIME, MIN_TIME
    for i in range(order.size):
        item = order[i]
        if segment[item] > 0:
            put = max(put, empty_at[segment[item] - 1])
        put = max(put, items[PUT_EARLIEST, item])
        take = max(take, put, items[TAKE_EARLIEST, item])
        puts[item], takes[item] = put, take
