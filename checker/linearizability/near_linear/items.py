"""Compute when each item must have been in its queue, stack or priority queue.

The algorithms for all three containers share these JIT functions. They match each item's *put*
(enqueue) with its *take* (dequeue), so items must have distinct values. The result is an array
named ``items``, with one column per item; its six rows are described at ``PUT``.

Example: 7 is put in during [0, 10] and taken during [4, 6]. The put took effect by time 6, since
the take had ended by then, and 7 was taken no earlier than time 4. As 4 is earlier than 6,
there is no moment at which 7 certainly was in the container: it may have been taken right after it
was put in.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Final

import numpy as np

from hearsay.checker.jit.decorators import jit
from hearsay.checker.jit.sorting import argsort
from hearsay.checker.linearizability.answer import Answer, Linearizable, Undecided
from hearsay.checker.linearizability.near_linear.base import (
    FAILED,
    OK,
    PatternCounterexample,
    Rows,
    counterexample_of,
)
from hearsay.histories.columns import Int64s
from hearsay.histories.op import FOREVER

PUT, TAKE, PUT_EARLIEST, PUT_LATEST, TAKE_EARLIEST, TAKE_LATEST = range(6)
"""Row indices of the array ``items``, which has one column per item.

PUT and TAKE hold the operations that put the item in and took it out (-1 for none). PUT_EARLIEST
and PUT_LATEST hold the earliest and latest time at which the put can have taken effect;
TAKE_EARLIEST and TAKE_LATEST hold the same for the take.

An item is put in before it is taken, so PUT_LATEST is capped at TAKE_LATEST, and TAKE_EARLIEST is
at least PUT_EARLIEST. The item must be in the container strictly between PUT_LATEST and
TAKE_EARLIEST. TAKE_EARLIEST is FOREVER if the item was never taken.
"""

(
    VALID,
    NEVER_PUT,
    TAKEN_TWICE,
    TAKEN_EARLY,
    AMBIGUOUS,
    UNSUPPORTED,
    WRONG_ORDER,
    FALSE_EMPTY,
    SKIPPED,
    NEEDS_SEARCH,
) = range(10)
"""The result codes of checking one queue, stack or priority queue.

VALID means that no violation was found. The keys of ``UNDECIDED_REASONS`` mean undecided. The
others are violations: see ``HINTS`` here, and ``_HINTS`` in the module of each data type.
"""

UNDECIDED_REASONS: Final = {
    AMBIGUOUS: "cannot tell which enqueue a dequeued item came from: several had that value",
    UNSUPPORTED: "the history has an operation other than enqueue and dequeue",
    NEEDS_SEARCH: "the verdict depends on which items the indeterminate dequeues took",
}
HINTS: Final = {
    NEVER_PUT: "the item that was taken had never been added",
    TAKEN_TWICE: "an item was added only once, but taken twice",
    TAKEN_EARLY: "the item was taken before it was put in",
}

CALLS: Final = ("enqueue", "dequeue")
_PUT_CALL, _TAKE_CALL = range(2)


@jit
def match_items(  # type: ignore[no-untyped-def]
    low, high, kind, outcome, invoked, completed, argument, result,
    putter, taker, items, empty_takes, indeterminate_takes, culprits,
):  # fmt: skip
    """Match each enqueue (put) in the rows ``low:high`` with the dequeue (take) of the same item.

    Fill ``items`` in the order of the puts, ``empty_takes`` with the takes that found nothing, and
    ``indeterminate_takes`` with the indeterminate takes. Leave out indeterminate puts of items that
    nobody took, since they need not have happened. ``putter`` and ``taker`` are scratch arrays
    indexed by value; they must be filled with -1, and are reset to -1 afterwards.

    Returns:
        A code, and the numbers of entries filled in ``items``, ``empty_takes`` and
        ``indeterminate_takes``. The code is ``VALID`` or a key of ``UNDECIDED_REASONS`` or
        ``HINTS``. The ops at fault are written to ``culprits``.
    """
    code = VALID
    item_count = 0
    empty_count = 0
    indeterminate_count = 0
    for i in range(low, high):
        if outcome[i] == FAILED:
            continue
        if kind[i] == _TAKE_CALL:
            if outcome[i] != OK:
                indeterminate_takes[indeterminate_count] = i
                indeterminate_count += 1
            elif result[i] < 0:
                empty_takes[empty_count] = i
                empty_count += 1
            elif taker[result[i]] >= 0:
                if code == VALID:
                    code = TAKEN_TWICE
                    culprits[0], culprits[1], culprits[2] = -1, taker[result[i]], i
            else:
                taker[result[i]] = i
        elif kind[i] < 0:
            code = UNSUPPORTED
    for i in range(low, high):
        if kind[i] == _PUT_CALL and outcome[i] != FAILED:
            taken = taker[argument[i]]
            if taken >= 0 and putter[argument[i]] >= 0:
                code = AMBIGUOUS
            putter[argument[i]] = i
            if taken < 0 and outcome[i] != OK:
                continue
            items[PUT, item_count], items[TAKE, item_count] = i, taken
            items[PUT_EARLIEST, item_count], items[PUT_LATEST, item_count] = (
                invoked[i],
                completed[i],
            )
            items[TAKE_EARLIEST, item_count], items[TAKE_LATEST, item_count] = FOREVER, FOREVER
            if taken >= 0:
                items[PUT_LATEST, item_count] = min(completed[i], completed[taken])
                items[TAKE_EARLIEST, item_count] = max(invoked[i], invoked[taken])
                items[TAKE_LATEST, item_count] = completed[taken]
                if completed[taken] < invoked[i] and code == VALID:
                    code, culprits[0], culprits[1] = TAKEN_EARLY, i, taken
            item_count += 1
    if code in (VALID, TAKEN_EARLY, TAKEN_TWICE):
        for i in range(low, high):
            if kind[i] == _TAKE_CALL and outcome[i] == OK and result[i] >= 0:
                if putter[result[i]] < 0:
                    code, culprits[0] = NEVER_PUT, i
                    break
    if code == TAKEN_TWICE:
        culprits[0] = putter[result[culprits[1]]]
    # An op without an argument or result has the index -1, so the spare last entry is reset too.
    for i in range(low, high):
        putter[argument[i]] = -1
        taker[result[i]] = -1
    return code, item_count, empty_count, indeterminate_count


@jit
def nonempty_intervals(items, item_count, bounds):  # type: ignore[no-untyped-def]
    """Fill ``bounds`` with the intervals of time in which the queue or stack cannot be empty.

    ``bounds[0]`` holds their beginnings and ``bounds[1]`` their ends, both exclusive. They are
    ascending and disjoint. Return how many there are.
    """
    count = 0
    for item in argsort(items[PUT_LATEST, :item_count]):
        begin, end = items[PUT_LATEST, item], items[TAKE_EARLIEST, item]
        if begin >= end:
            continue
        if count > 0 and begin < bounds[1, count - 1]:
            bounds[1, count - 1] = max(bounds[1, count - 1], end)
        else:
            bounds[0, count], bounds[1, count] = begin, end
            count += 1
    return count


@jit
def next_empty_time(time, bounds, count):  # type: ignore[no-untyped-def]
    """Return the earliest moment from ``time`` on at which the queue or stack may be empty.

    The first ``count`` columns of ``bounds`` are the intervals in which it cannot be empty, as
    computed by ``nonempty_intervals``.
    """
    left, right = 0, count
    while left < right:
        middle = (left + right) // 2
        if bounds[1, middle] > time:
            right = middle
        else:
            left = middle + 1
    if left < count and bounds[0, left] < time:
        return bounds[1, left]
    return time


@jit
def empty_takes_fit(items, item_count, empty_takes, empty_count, invoked, completed, culprits):  # type: ignore[no-untyped-def]
    """Return whether the container can have been empty during each dequeue that found nothing."""
    bounds = np.empty((2, item_count), dtype=np.int64)
    count = nonempty_intervals(items, item_count, bounds)
    for i in range(empty_count):
        row = empty_takes[i]
        if next_empty_time(invoked[row], bounds, count) > completed[row]:
            culprits[0] = row
            return False
    return True


def match_items_of_key(rows: Rows, key: int) -> tuple[Int64s, list[int], list[int]]:
    """Match the enqueues of one key with the dequeues that returned their items.

    Return the ``items`` array (one column per item, see ``PUT``), the dequeues that found nothing,
    and the indeterminate dequeues. Ops are given as indices into ``rows``.
    """
    low, high = rows.span(key)
    by_value = np.full((2, len(rows.values) + 1), -1, dtype=np.int64)
    items = np.empty((6, high - low), dtype=np.int64)
    empty_takes, indeterminate_takes = np.empty((2, high - low), dtype=np.int64)
    _, item_count, empty_count, indeterminate_count = match_items(
        low,
        high,
        rows.kinds(*CALLS),
        rows.outcome,
        rows.invoked,
        rows.completed,
        rows.argument,
        rows.result,
        by_value[0],
        by_value[1],
        items,
        empty_takes,
        indeterminate_takes,
        np.empty(4, dtype=np.int64),
    )
    return (
        items[:, :item_count],
        empty_takes[:empty_count].tolist(),
        indeterminate_takes[:indeterminate_count].tolist(),
    )


def answer_from_code(
    code: int,
    contradicting: list[int],
    hints: Mapping[int, str],
    violation: Callable[[int, list[int]], PatternCounterexample],
    witness: Callable[[], Int64s],
) -> Answer[PatternCounterexample]:
    """Convert a JIT function's result code for one key to an ``Answer``.

    Args:
        code: The code that the JIT function returned.
        contradicting: The indices of the ops that contradict each other, padded with -1.
        hints: Maps the violation codes of the caller's own algorithm to their messages.
        violation: Builds the ``PatternCounterexample`` for those codes, from ``code`` and the
            unpadded ``contradicting``.
        witness: A callback that computes the linearization, used if the code is ``VALID``.
    """
    culprits = [i for i in contradicting if i >= 0]
    if code == VALID:
        return Linearizable(witness)
    if code in UNDECIDED_REASONS:
        return Undecided(reason=UNDECIDED_REASONS[code])
    if code in hints:
        return violation(code, culprits)
    # The other codes come from ``match_items``; the ops in ``contradicting`` are enough to prove
    # them.
    return counterexample_of(set(), culprits, HINTS[code])


def empty_times(rows: Rows, items: Int64s, empty_takes: list[int]) -> Int64s:
    """Return the first time in each dequeue of ``empty_takes`` at which the queue may be empty."""
    bounds = np.empty((2, items.shape[1]), dtype=np.int64)
    count = nonempty_intervals(items, items.shape[1], bounds)
    return np.array(
        [next_empty_time(int(rows.invoked[i]), bounds, count) for i in empty_takes], np.int64
    )


def nonempty_evidence(rows: Rows, items: Int64s, empty_take: int) -> set[int]:
    """Return the ops that prove that the container held an item throughout one dequeue.

    ``empty_take`` is the index of that dequeue, which found nothing.
    """
    begin, end = int(rows.invoked[empty_take]), int(rows.completed[empty_take])
    return set(ops_of(items, covering_items(items, begin, end)))


def covering_items(items: Int64s, begin: int, end: int) -> list[int]:
    """Choose a few items that prove that a queue or stack was never empty in ``begin..end``.

    At each of those times, at least one chosen item was certainly in it. Return their column
    numbers in ``items``.

    Raises:
        ValueError: The items leave a gap.
    """
    starts, ends = items[PUT_LATEST], items[TAKE_EARLIEST]
    order = np.argsort(starts, kind="stable")
    chosen: list[int] = []
    time, i, best = begin, 0, -1
    while time <= end:
        while i < order.size and starts[order[i]] < time:
            if best < 0 or ends[order[i]] > ends[best]:
                best = int(order[i])
            i += 1
        if best < 0 or ends[best] <= time:
            raise ValueError(f"expected an item in the container at time {time}, but found none")
        chosen.append(best)
        time = int(ends[best])
    return chosen


def ops_of(items: Int64s, chosen: Sequence[int]) -> list[int]:
    """Return the enqueues and dequeues of the ``chosen`` items."""
    return [int(i) for item in chosen for i in items[[PUT, TAKE], item] if i >= 0]
