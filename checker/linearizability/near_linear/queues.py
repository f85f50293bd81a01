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

from hearsay.checker.kernels.jit import jit
from hearsay.checker.kernels.sorting import ascending
from hearsay.checker.linearizability.answer import Answer
from hearsay.checker.linearizability.near_linear.base import (
    START,
    PatternCounterexample,
    Rows,
    counterexample_of,
)
from hearsay.checker.linearizability.near_linear.items import (
    CALLS,
    EMPTY,
    FINE,
    ORDER,
    PUT,
    PUT_BY,
    PUT_FROM,
    SEARCH,
    TAKE,
    TAKE_BY,
    TAKE_FROM,
    UNTAKEN,
    answer_of,
    empties_fit,
    moments_without,
    ops_of,
    ops_there,
    pair,
    pair_part,
)
from hearsay.histories.columns import Int64s

_HINTS: Final = {
    ORDER: "one item went in before the other, but came out after it",
    UNTAKEN: "the second item went in later, but was taken while the first stayed in the queue",
    EMPTY: "the queue was found empty, but held an item during the whole call",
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
    return _decide_keys(rows, fifo=True)


def decide_unordered_keys(rows: Rows) -> list[Answer[PatternCounterexample]]:
    """Decide for each key whether the operations on its unordered queue are linearizable.

    Correctness: Without order, items do not block each other. The only constraint is that a dequeue
    that found nothing needs a moment at which the queue can be empty.

    Cost: O(n log n).
    """
    return _decide_keys(rows, fifo=False)


def _decide_keys(rows: Rows, *, fifo: bool) -> list[Answer[PatternCounterexample]]:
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
        fifo,
        codes,
        named,
    )
    return [
        _answer(rows, key, fifo, code, core)
        for key, (code, core) in enumerate(zip(codes.tolist(), named.tolist(), strict=True))
    ]


def _answer(
    rows: Rows, key: int, fifo: bool, code: int, core: list[int]
) -> Answer[PatternCounterexample]:
    if code == SEARCH and fifo and _is_explained(rows, key):
        code = FINE
    return answer_of(
        code, core, _HINTS, partial(_violation, rows, key), partial(_witness, rows, key, fifo)
    )


def _violation(rows: Rows, key: int, code: int, named: list[int]) -> PatternCounterexample:
    evidence: set[int] = set()
    items, _, unsure = pair_part(rows, key)
    if code == EMPTY:
        evidence |= ops_there(rows, items, named[0])
    if code == UNTAKEN and unsure:
        needy, deadlines, behind = _needy(items, np.empty((2, 0), np.int64))
        last = int(np.flatnonzero(items[PUT, needy] == named[0])[0])
        evidence |= set(ops_of(items, [*needy[: last + 1], *behind[: last + 1]]))
        evidence |= {at for at in unsure if rows.invoked[at] <= deadlines[last]}
    return counterexample_of(evidence, named, _HINTS[code])


def _needy(items: Int64s, found_nothing: Int64s) -> tuple[list[int], list[int], list[int]]:
    """Find the items that must have left the queue although no answered dequeue returned them.

    ``found_nothing``, shape (2, m), has the start and end times of dequeues that found nothing.

    Return three parallel lists, sorted by deadline. The first has the items, and the second the
    deadline by which each must have left. The third has the cause of each deadline: an item behind
    it that was dequeued, or -1 for a dequeue that found nothing.
    """
    gone = np.flatnonzero(items[TAKE] >= 0)
    shows = np.concatenate((gone, np.full(found_nothing.shape[1], -1)))
    begins = np.concatenate((items[PUT_FROM, gone], found_nothing[0]))
    ends = np.concatenate((items[TAKE_BY, gone], found_nothing[1]))
    by_begin = np.argsort(begins, kind="stable")
    shows, begins, ends = shows[by_begin], begins[by_begin], ends[by_begin]
    # ``first[i]`` is the take that ended first, among those from i on.
    first = np.empty(shows.size, dtype=np.int64)
    best = -1
    for at in range(shows.size - 1, -1, -1):
        if best < 0 or ends[at] < ends[best]:
            best = at
        first[at] = best
    stays = np.flatnonzero(items[TAKE] < 0)
    after = np.searchsorted(begins, items[PUT_BY, stays], side="right")
    stays, after = stays[after < shows.size], after[after < shows.size]
    behind, deadlines = shows[first[after]], ends[first[after]]
    order = np.lexsort((items[PUT_BY, stays], deadlines))
    return stays[order].tolist(), deadlines[order].tolist(), behind[order].tolist()


def _supposed(rows: Rows, key: int) -> tuple[Int64s, list[int], list[int]]:
    """Guess which item each indeterminate dequeue removed.

    If nobody received item a, but item b behind it was dequeued, then a must have left by that
    time. The earliest indeterminate dequeues are matched to the items with the earliest such
    deadlines.

    Return (``items`` with these matches filled in, the dequeues that found nothing, the
    indeterminate dequeues that remain unmatched). ``items`` has one column per item: see ``PUT``.
    """
    items, empties, unsure = pair_part(rows, key)
    found_nothing = np.stack((rows.invoked[empties], rows.completed[empties]))
    needy = _needy(items, found_nothing)[0]
    for item, at in zip(needy, unsure, strict=False):
        items[TAKE, item] = at
        items[TAKE_FROM, item] = max(rows.invoked[at], items[PUT_FROM, item])
    return np.ascontiguousarray(items), empties, unsure[len(needy) :]


def _is_explained(rows: Rows, key: int) -> bool:
    """Guess which items the indeterminate dequeues took; return whether that explains all answers.

    ``_supposed`` makes the guess. False does not prove a violation, since another guess may work.
    """
    items, empties, unsure = _supposed(rows, key)
    many = items.shape[1]
    named = np.empty(4, dtype=np.int64)
    times = (rows.invoked, rows.completed)
    return bool(
        _overtaken(items, many, named) == FINE
        and _left_behind(items, many, np.array(unsure, np.int64), len(unsure), rows.invoked, named)[
            1
        ]
        == 0
        and empties_fit(items, many, np.array(empties, np.int64), len(empties), *times, named)
    )


def _witness(rows: Rows, key: int, fifo: bool) -> Int64s:
    items, empties, _ = _supposed(rows, key) if fifo else pair_part(rows, key)
    many = items.shape[1]
    moments = moments_without(rows, items, empties)
    if fifo:
        segment = np.searchsorted(np.sort(moments), items[TAKE_FROM], side="left")
        puts, takes = np.empty((2, many), dtype=np.int64)
        order = _line_up(np.ascontiguousarray(items))
        order = order[np.argsort(segment[order], kind="stable")]
        _settle(order, segment, np.sort(moments), items, puts, takes)
        rank = np.empty(many, dtype=np.int64)
        rank[order] = np.arange(many)
    else:
        takes = items[TAKE_FROM]
        puts = np.minimum(items[PUT_BY], takes)
        rank = np.arange(many)
        segment = np.searchsorted(np.sort(moments), takes, side="left")
    taken = items[TAKE] >= 0
    ops = np.concatenate((items[PUT], items[TAKE][taken], np.array(empties, np.int64)))
    time = np.concatenate((puts, takes[taken], moments))
    part = np.concatenate((segment, segment[taken], np.searchsorted(np.sort(moments), moments)))
    step = np.repeat([0, 1, 2], [many, taken.sum(), len(empties)])
    within = np.concatenate((rank, rank[taken], np.arange(len(empties))))
    return np.asarray(ops[np.lexsort((within, step, part, time))])


@jit
def _decide(  # type: ignore[no-untyped-def]
    starts, kind, outcome, invoked, completed, argument, result, values, fifo, codes, named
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
        needy = 0
        if code == FINE and fifo:
            code = _overtaken(items, many, named[key])
            if code == FINE:
                code, needy = _left_behind(items, many, unsure, jokers, invoked, named[key])
        if code == FINE and empty > 0:
            if needy > 0 or not empties_fit(
                items, many, empties, empty, invoked, completed, named[key]
            ):
                code = EMPTY if jokers == 0 else SEARCH
        codes[key] = code


@jit
def _overtaken(items, many, named):  # type: ignore[no-untyped-def]
    """Return the violation ``ORDER`` if an item overtook another in the queue, else ``FINE``."""
    order = ascending(items[PUT_BY, :many])
    at, last = 0, -1
    for item in range(many):
        while at < many and items[PUT_BY, order[at]] < items[PUT_FROM, item]:
            before = order[at]
            if items[TAKE, before] >= 0 and (
                last < 0 or items[TAKE_FROM, before] > items[TAKE_FROM, last]
            ):
                last = before
            at += 1
        if last >= 0 and items[TAKE_FROM, last] > items[TAKE_BY, item]:
            named[0], named[1] = items[PUT, last], items[PUT, item]
            named[2], named[3] = items[TAKE, item], items[TAKE, last]
            return ORDER
    return FINE


@jit
def _left_behind(items, many, unsure, jokers, invoked, named):  # type: ignore[no-untyped-def]
    """Check that indeterminate dequeues can account for all items that vanished from the queue.

    An item vanished if no answered dequeue returned it, although an item behind it came out. Return
    (code, number of vanished items). The code is ``FINE``, or the violation ``UNTAKEN``.
    """
    # ``earliest[i]`` is the item whose take ended first, among the items from i on.
    earliest = np.empty(many + 1, dtype=np.int64)
    earliest[many] = -1
    for item in range(many - 1, -1, -1):
        earliest[item] = earliest[item + 1]
        if items[TAKE, item] >= 0 and (
            earliest[item] < 0 or items[TAKE_BY, item] < items[TAKE_BY, earliest[item]]
        ):
            earliest[item] = item
    needy = np.empty(many, dtype=np.int64)
    deadline = np.empty(many, dtype=np.int64)
    behind = np.empty(many, dtype=np.int64)
    count = 0
    for item in range(many):
        if items[TAKE, item] < 0:
            left, right = 0, many
            while left < right:
                middle = (left + right) // 2
                if items[PUT_FROM, middle] > items[PUT_BY, item]:
                    right = middle
                else:
                    left = middle + 1
            if earliest[left] >= 0:
                needy[count], behind[count] = item, earliest[left]
                deadline[count] = items[TAKE_BY, earliest[left]]
                count += 1
    order = ascending(deadline[:count])
    for at in range(count):
        item = order[at]
        if at >= jokers or invoked[unsure[at]] > deadline[item]:
            named[0], named[1] = items[PUT, needy[item]], items[PUT, behind[item]]
            named[2] = items[TAKE, behind[item]]
            return UNTAKEN, count
    return FINE, count


@jit
def _line_up(items):  # type: ignore[no-untyped-def]
    """Return the items in a FIFO order that agrees with the times of all enqueues and dequeues.

    This is a topological sort. An item is ready once all items that certainly went in or came out
    before it have been placed.
    """
    many = items.shape[1]
    done = np.zeros(many, dtype=np.bool_)
    # ``met`` counts the orders (of puts, of takes) that allow an item next; at 2 it is ready.
    met = np.zeros(many, dtype=np.int64)
    order = np.empty(many, dtype=np.int64)
    ready = np.empty(many, dtype=np.int64)
    waiting, count = 0, 0
    begins = (ascending(items[PUT_FROM]), ascending(items[TAKE_FROM]))
    ends = (ascending(items[PUT_BY]), ascending(items[TAKE_BY]))
    begun, ended = np.zeros(2, dtype=np.int64), np.zeros(2, dtype=np.int64)
    while count < many:
        for side in range(2):
            first = PUT_FROM if side == 0 else TAKE_FROM
            last = PUT_BY if side == 0 else TAKE_BY
            while done[ends[side][ended[side]]]:
                ended[side] += 1
            limit = items[last, ends[side][ended[side]]]
            while begun[side] < many and items[first, begins[side][begun[side]]] <= limit:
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
def _settle(order, segment, moments, items, puts, takes):  # type: ignore[no-untyped-def]
    """Give each item the earliest enqueue time (``puts``) and dequeue time (``takes``) possible.

    Items must enter and leave in the sequence given by ``order``. ``moments`` has the sorted times
    at which the queue must be empty. ``segment[item]`` says how many of these times come before the
    item's enqueue.
    """
    put, take = START, START
    for at in range(order.size):
        item = order[at]
        if segment[item] > 0:
            put = max(put, moments[segment[item] - 1])
        put = max(put, items[PUT_FROM, item])
        take = max(take, put, items[TAKE_FROM, item])
        puts[item], takes[item] = put, take
