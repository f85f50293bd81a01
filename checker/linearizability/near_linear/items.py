"""Compute when each item must have been in its queue, stack or priority queue.

The algorithms for all three containers share these kernels. They match each item's *put* (enqueue)
with its *take* (dequeue), so items must have distinct values. The result is an array named
``items``, with one column per item; its six rows are described at ``PUT``.

Example: 7 is put in during [0, 10] and taken during [4, 6]. The put took effect by time 6, since
the take had ended by then, and 7 was taken no earlier than time 4. As 4 is earlier than 6,
there is no moment at which 7 certainly was in the container: it may have been taken right after it
was put in.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Final

import numpy as np

from hearsay.checker.kernels.jit import jit
from hearsay.checker.kernels.sorting import ascending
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

PUT, TAKE, PUT_FROM, PUT_BY, TAKE_FROM, TAKE_BY = range(6)
"""Row indices of the array ``items``, which has one column per item.

PUT and TAKE hold the operations that put the item in and took it out (-1 for none). PUT_FROM and
PUT_BY hold the earliest and latest time at which the put can have taken effect; TAKE_FROM and
TAKE_BY hold the same for the take.

An item is put in before it is taken, so PUT_BY is capped at TAKE_BY, and TAKE_FROM is at least
PUT_FROM. The item must be in the container strictly between PUT_BY and TAKE_FROM. TAKE_FROM is
FOREVER if the item was never taken.
"""

FINE, PHANTOM, TAKEN_TWICE, EARLY, AMBIGUOUS, FOREIGN, ORDER, EMPTY, UNTAKEN, SEARCH = range(10)
"""The result codes of checking one queue, stack or priority queue.

FINE means that no violation was found. AMBIGUOUS, FOREIGN and SEARCH mean undecided; ``REASONS``
says why. The others are violations: see ``HINTS``, and for ORDER (items left in the wrong order),
EMPTY (wrongly found empty) and UNTAKEN (an item was skipped), the module of each data type.
"""

REASONS: Final = {
    AMBIGUOUS: "cannot tell which enqueue a dequeued item came from: several had that value",
    FOREIGN: "the history has an operation other than enqueue and dequeue",
    SEARCH: "the verdict depends on which items the indeterminate dequeues took",
}
HINTS: Final = {
    PHANTOM: "the item that was taken had never been added",
    TAKEN_TWICE: "an item was added only once, but taken twice",
    EARLY: "the item was taken before it was put in",
}

CALLS: Final = ("enqueue", "dequeue")
_PUT_CALL, _TAKE_CALL = range(2)


@jit
def pair(  # type: ignore[no-untyped-def]
    low, high, kind, outcome, invoked, completed, argument, result,
    maker, taker, items, empties, unsure, named,
):  # fmt: skip
    """Match each enqueue (put) in the rows ``low:high`` with the dequeue (take) of the same item.

    Fill ``items`` in the order of the puts, ``empties`` with the takes that found nothing, and
    ``unsure`` with the indeterminate takes. Leave out indeterminate puts of items that nobody
    took, since they need not have happened. ``maker`` and ``taker`` are scratch arrays indexed by
    value; they must be filled with -1, and are reset to -1 afterwards.

    Returns:
        A code, and the numbers of entries filled in ``items``, ``empties`` and ``unsure``. The code
        is ``FINE`` or a key of ``REASONS`` or ``HINTS``. The ops at fault are written to ``named``.
    """
    code = FINE
    many = 0
    empty = 0
    jokers = 0
    for at in range(low, high):
        if outcome[at] == FAILED:
            continue
        if kind[at] == _TAKE_CALL:
            if outcome[at] != OK:
                unsure[jokers] = at
                jokers += 1
            elif result[at] < 0:
                empties[empty] = at
                empty += 1
            elif taker[result[at]] >= 0:
                if code == FINE:
                    code = TAKEN_TWICE
                    named[0], named[1], named[2] = -1, taker[result[at]], at
            else:
                taker[result[at]] = at
        elif kind[at] < 0:
            code = FOREIGN
    for at in range(low, high):
        if kind[at] == _PUT_CALL and outcome[at] != FAILED:
            taken = taker[argument[at]]
            if taken >= 0 and maker[argument[at]] >= 0:
                code = AMBIGUOUS
            maker[argument[at]] = at
            if taken < 0 and outcome[at] != OK:
                continue
            items[PUT, many], items[TAKE, many] = at, taken
            items[PUT_FROM, many], items[PUT_BY, many] = invoked[at], completed[at]
            items[TAKE_FROM, many], items[TAKE_BY, many] = FOREVER, FOREVER
            if taken >= 0:
                items[PUT_BY, many] = min(completed[at], completed[taken])
                items[TAKE_FROM, many] = max(invoked[at], invoked[taken])
                items[TAKE_BY, many] = completed[taken]
                if completed[taken] < invoked[at] and code == FINE:
                    code, named[0], named[1] = EARLY, at, taken
            many += 1
    if code in (FINE, EARLY, TAKEN_TWICE):
        for at in range(low, high):
            if kind[at] == _TAKE_CALL and outcome[at] == OK and result[at] >= 0:
                if maker[result[at]] < 0:
                    code, named[0] = PHANTOM, at
                    break
    if code == TAKEN_TWICE:
        named[0] = maker[result[named[1]]]
    # An op without an argument or result has the index -1, so the spare last entry is reset too.
    for at in range(low, high):
        maker[argument[at]] = -1
        taker[result[at]] = -1
    return code, many, empty, jokers


@jit
def stretches(items, many, bounds):  # type: ignore[no-untyped-def]
    """Fill ``bounds`` with the intervals of time in which the queue or stack cannot be empty.

    ``bounds[0]`` holds their beginnings and ``bounds[1]`` their ends, both exclusive. They are
    ascending and disjoint. Return how many there are.
    """
    count = 0
    for item in ascending(items[PUT_BY, :many]):
        begin, end = items[PUT_BY, item], items[TAKE_FROM, item]
        if begin >= end:
            continue
        if count > 0 and begin < bounds[1, count - 1]:
            bounds[1, count - 1] = max(bounds[1, count - 1], end)
        else:
            bounds[0, count], bounds[1, count] = begin, end
            count += 1
    return count


@jit
def gap_from(time, bounds, count):  # type: ignore[no-untyped-def]
    """Return the earliest moment from ``time`` on at which the queue or stack may be empty.

    The first ``count`` columns of ``bounds`` are the intervals in which it cannot be empty, as
    computed by ``stretches``.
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
def empties_fit(items, many, empties, empty, invoked, completed, named):  # type: ignore[no-untyped-def]
    """Return whether the container can have been empty during each dequeue that found nothing."""
    bounds = np.empty((2, many), dtype=np.int64)
    count = stretches(items, many, bounds)
    for at in range(empty):
        row = empties[at]
        if gap_from(invoked[row], bounds, count) > completed[row]:
            named[0] = row
            return False
    return True


def pair_part(rows: Rows, key: int) -> tuple[Int64s, list[int], list[int]]:
    """Match the enqueues of one key with the dequeues that returned their items.

    Return the ``items`` array (one column per item, see ``PUT``), the dequeues that found nothing,
    and the indeterminate dequeues. Ops are given as indices into ``rows``.
    """
    low, high = rows.span(key)
    by_value = np.full((2, len(rows.values) + 1), -1, dtype=np.int64)
    items = np.empty((6, high - low), dtype=np.int64)
    empties, unsure = np.empty((2, high - low), dtype=np.int64)
    _, many, empty, jokers = pair(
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
        empties,
        unsure,
        np.empty(4, dtype=np.int64),
    )
    return items[:, :many], empties[:empty].tolist(), unsure[:jokers].tolist()


def answer_of(
    code: int,
    core: list[int],
    hints: Mapping[int, str],
    violation: Callable[[int, list[int]], PatternCounterexample],
    witness: Callable[[], Int64s],
) -> Answer[PatternCounterexample]:
    """Convert a kernel's result code for one key to an ``Answer``.

    Args:
        code: The code that the kernel returned.
        core: The indices of the ops that contradict each other, padded with -1.
        hints: Maps the violation codes of the caller's own algorithm to their messages.
        violation: Builds the ``PatternCounterexample`` for those codes, from ``code`` and the
            unpadded ``core``.
        witness: A callback that computes the linearization, used if the code is ``FINE``.
    """
    named = [at for at in core if at >= 0]
    if code == FINE:
        return Linearizable(witness)
    if code in REASONS:
        return Undecided(reason=REASONS[code])
    if code in hints:
        return violation(code, named)
    # The other codes come from ``pair``; the ops in ``core`` are enough to prove them.
    return counterexample_of(set(), named, HINTS[code])


def moments_without(rows: Rows, items: Int64s, empties: list[int]) -> Int64s:
    """Return the first moment in each dequeue of ``empties`` at which the queue may be empty."""
    bounds = np.empty((2, items.shape[1]), dtype=np.int64)
    count = stretches(items, items.shape[1], bounds)
    return np.array([gap_from(int(rows.invoked[at]), bounds, count) for at in empties], np.int64)


def ops_there(rows: Rows, items: Int64s, empty: int) -> set[int]:
    """Return the ops that prove that the container held an item throughout one dequeue.

    ``empty`` is the index of that dequeue, which found nothing.
    """
    begin, end = int(rows.invoked[empty]), int(rows.completed[empty])
    return set(ops_of(items, covering(items, begin, end)))


def covering(items: Int64s, begin: int, end: int) -> list[int]:
    """Choose a few items that prove that a queue or stack was never empty in ``begin..end``.

    At each of those times, at least one chosen item was certainly in it. Return their column
    numbers in ``items``.

    Raises:
        ValueError: The items leave a gap.
    """
    starts, ends = items[PUT_BY], items[TAKE_FROM]
    order = np.argsort(starts, kind="stable")
    chosen: list[int] = []
    time, at, best = begin, 0, -1
    while time <= end:
        while at < order.size and starts[order[at]] < time:
            if best < 0 or ends[order[at]] > ends[best]:
                best = int(order[at])
            at += 1
        if best < 0 or ends[best] <= time:
            raise ValueError(f"expected an item in the container at time {time}, but found none")
        chosen.append(best)
        time = int(ends[best])
    return chosen


def ops_of(items: Int64s, chosen: Sequence[int]) -> list[int]:
    """Return the enqueues and dequeues of the ``chosen`` items."""
    return [int(at) for item in chosen for at in items[[PUT, TAKE], item] if at >= 0]
