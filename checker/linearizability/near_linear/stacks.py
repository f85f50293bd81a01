"""Decide whether a stack is linearizable, provided that its items have distinct values.

At any time one item must be at the bottom of the stack. Find an item that can be there while all
others come and go, take it away, and look at the rest in the same way.

Example: A is pushed during [0, 1] and B during [2, 3]; then A is popped during [4, 5] and B during
[6, 7]. A cannot be at the bottom, since B is still there after A was popped. Nor can B, since A was
there before B was pushed.

Sources: Abdulla, Grahn, Jonsson, Krishna & Mishra, "Efficient linearizability monitoring" (PLDI
2025), in quadratic time; Lee & Mathur, "Efficient decrease-and-conquer linearizability monitoring"
(OOPSLA 2025), in O(n log n).
"""

from __future__ import annotations

from functools import partial
from typing import Final

import numpy as np

from hearsay.checker.delta_debugging import ddmin
from hearsay.checker.jit.decorators import jit
from hearsay.checker.jit.sorting import argsort, lower_bound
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
from hearsay.checker.linearizability.near_linear.segment_trees import (
    INFINITY,
    build_max_tree,
    build_min_tree,
    find_root,
    first_zero,
    range_add,
    range_argmax,
    set_leaf,
)
from hearsay.histories.columns import Int64s

_HINTS: Final = {
    WRONG_ORDER: "none of these items can have been at the bottom of the stack",
    FALSE_EMPTY: "the stack was found empty, but held an item during the whole call",
}


def decide_keys(rows: Rows) -> list[Answer[PatternCounterexample]]:
    """Decide for each key whether the operations on its stack are linearizable.

    The algorithm covers histories in which each item that came out went in once. There may be pops
    that found nothing and indeterminate pushes, but indeterminate pops are assumed to have taken
    nothing. If no linearization fits that assumption, the key is undecided.

    Correctness: If an item's push and pop overlap in time, it can be pushed and popped at once,
    whatever else the stack holds. Every other item must be on the stack from the end of its push to
    the start of its pop. At a moment outside all these intervals the stack may as well be empty,
    because a history stays linearizable when items are left out. So such moments split the items
    into groups that can be checked separately.

    Within a group the stack is never empty, so one item is at the bottom throughout. An item
    qualifies as the bottom one if its push can be the group's first operation and its pop the last.
    It then fits around any arrangement of the other items. So remove any item that qualifies, and
    check the rest in the same way.

    Cost: O(n log n).
    """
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
        codes,
        culprits,
    )
    return [
        _answer(rows, key, code, culprits)
        for key, (code, culprits) in enumerate(zip(codes.tolist(), culprits.tolist(), strict=True))
    ]


def _answer(rows: Rows, key: int, code: int, culprits: list[int]) -> Answer[PatternCounterexample]:
    return answer_from_code(
        code, culprits, _HINTS, partial(_violation, rows, key), partial(_linearization, rows, key)
    )


def _violation(rows: Rows, key: int, code: int, culprits: list[int]) -> PatternCounterexample:
    items, _, _ = match_items_of_key(rows, key)
    if code == FALSE_EMPTY:
        return counterexample_of(
            nonempty_evidence(rows, items, culprits[0]), culprits[:1], _HINTS[code]
        )
    items = items[:, _stack_order(items)[1]]
    chosen = ddmin(
        range(items.shape[1]), lambda subset: bool(_stack_order(items[:, list(subset)])[1].size)
    )
    return counterexample_of(set(), ops_of(items, chosen), _HINTS[code])


def _stack_order(items: Int64s) -> tuple[Int64s, Int64s, Int64s]:
    """Find a legal order of pushes and pops, or some items that have no such order.

    Return three arrays:

    1. The pushes and pops in order. Item i is pushed by ``i + 1`` and popped by ``-(i + 1)``, so
       [1, 2, -2, -1] means push item 0, push item 1, pop item 1, pop item 0.
    2. The items that cannot be ordered, because none of them can lie at the bottom. Empty on
       success.
    3. A timestamp for each entry of the first array. For a push onto an empty stack, it is the last
       moment at which the stack can still be empty; for other entries, it is ``MIN_TIME``. The
       caller uses these to place the pops that found nothing.
    """
    held = np.flatnonzero(items[PUT_LATEST] < items[TAKE_EARLIEST])
    held = held[np.argsort(items[PUT_LATEST, held], kind="stable")]
    steps, empty_until = np.empty((2, 2 * held.size), dtype=np.int64)
    lasting = np.ascontiguousarray(items[:, held])
    count, low, high = _fill_stack_order(lasting, steps, empty_until)
    left = held[low:high][lasting[PUT, low:high] >= 0]
    done = steps[:count]
    items_done = held[np.abs(done) - 1]
    return np.where(done > 0, items_done + 1, -1 - items_done), left, empty_until[:count]


def _linearization(rows: Rows, key: int) -> Int64s:
    items, empty_takes, _ = match_items_of_key(rows, key)
    empty_at = empty_times(rows, items, empty_takes)
    order = np.argsort(empty_at, kind="stable")
    steps, _, empty_until = _stack_order(items)
    item = np.abs(steps) - 1
    is_push = steps > 0
    ops = np.where(is_push, items[PUT, item], items[TAKE, item])
    begins = np.where(is_push, items[PUT_EARLIEST, item], items[TAKE_EARLIEST, item])
    # Place each take that found nothing right before the first push onto an empty stack that can
    # wait until after that take.
    bottom_pushes = np.flatnonzero(empty_until != MIN_TIME)
    before = np.append(bottom_pushes, steps.size)[
        np.searchsorted(empty_until[bottom_pushes], empty_at[order])
    ]
    ops = np.insert(ops, before, np.array(empty_takes, np.int64)[order])
    time = np.maximum.accumulate(np.insert(begins, before, empty_at[order]))
    instant = np.flatnonzero(items[PUT_LATEST] >= items[TAKE_EARLIEST])
    pairs = items[[PUT, TAKE]][:, instant].T.ravel()
    ops, later = np.concatenate((ops, pairs)), np.repeat([0, 1], [ops.size, pairs.size])
    time = np.concatenate((time, np.repeat(items[TAKE_EARLIEST, instant], 2)))
    order = np.lexsort((np.arange(ops.size), later, time))
    return np.asarray(ops[order][ops[order] >= 0])


@jit
def _decide(  # type: ignore[no-untyped-def]
    starts, kind, outcome, invoked, completed, argument, result, values, codes, culprits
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
            if not empty_takes_fit(
                items, item_count, empty_takes, empty_count, invoked, completed, culprits[key]
            ):
                code = FALSE_EMPTY
            else:
                lasting = _lasting_items(items, item_count)
                steps = np.empty(2 * lasting.shape[1], dtype=np.int64)
                _, low, high = _fill_stack_order(lasting, steps, np.empty_like(steps))
                if low < high:
                    code = WRONG_ORDER
            if code != VALID and indeterminate_count > 0:
                code = NEEDS_SEARCH
        codes[key] = code


@jit
def _lasting_items(items, item_count):  # type: ignore[no-untyped-def]
    """Return the items that must stay on the stack for some time, sorted by the end of their push.

    Such an item was never popped, or its pop began after its push had ended. An item whose push and
    pop overlap needs no check: it can be pushed and popped at one instant.
    """
    order = argsort(items[PUT_LATEST, :item_count])
    lasting = np.empty((6, item_count), dtype=np.int64)
    count = 0
    for item in order:
        if items[PUT_LATEST, item] < items[TAKE_EARLIEST, item]:
            lasting[:, count] = items[:, item]
            count += 1
    return lasting[:, :count].copy()


@jit
def _fill_stack_order(items, steps, empty_until):  # type: ignore[no-untyped-def]
    """Order the pushes and pops: pick an item that can lie at the bottom, then order the rest.

    Fill ``steps`` with the order (``i + 1`` pushes item i, ``-i - 1`` pops it), and ``empty_until``
    with times (see ``_stack_order``). Picking item i sets ``items[PUT, i]`` to -1. Return (step
    count, low, high): no unpicked item in ``low:high`` can lie at the bottom; both are 0 on
    success.
    """
    item_count = items.shape[1]
    covered = np.zeros(item_count + 1, dtype=np.int64)
    reach = np.empty(item_count, dtype=np.int64)
    for item in range(item_count):
        reach[item] = lower_bound(items[PUT_LATEST], items[TAKE_EARLIEST, item])
    for item in range(item_count):
        covered[item + 1] += 1
        covered[reach[item]] -= 1
    cover, delta = build_min_tree(np.cumsum(covered[:item_count]))
    ends = build_max_tree(items[TAKE_EARLIEST])
    early = build_max_tree(-items[PUT_EARLIEST])
    bottoms = build_max_tree(np.full(item_count, MIN_TIME, dtype=np.int64))
    next_item = np.arange(item_count + 1)
    # ``work`` is a stack of tasks: (low, high) arranges a piece, and (item, -1) pops that item. A
    # piece is a range of items between two moments at which the stack may be empty.
    work = np.empty((item_count + 2, 2), dtype=np.int64)
    work[0, 0], work[0, 1], todo = 0, item_count, 1
    count, depth = 0, 0
    opened = np.zeros(item_count, dtype=np.bool_)
    while todo > 0:
        todo -= 1
        low, high = work[todo, 0], work[todo, 1]
        if high < 0:
            steps[count], empty_until[count] = -1 - low, MIN_TIME
            count, depth = count + 1, depth - 1
            continue
        low = find_root(next_item, low)
        if low >= high:
            continue
        # The stack may always be empty at the start of a piece, so do not split the piece there.
        if not opened[low]:
            opened[low] = True
            range_add(cover, delta, low, low + 1, INFINITY)
        split = first_zero(cover, delta)
        if split < high:
            work[todo, 0], work[todo, 1] = split, high
            work[todo + 1, 0], work[todo + 1, 1] = low, split
            todo += 2
            continue
        # An item can be at the bottom only if its push began by the first push's deadline.
        first = items[PUT_LATEST, low]
        while True:
            item = range_argmax(early, low, high)
            if early[early.size // 2 + item] < -first:
                break
            set_leaf(early, item, MIN_TIME)
            set_leaf(bottoms, item, items[TAKE_LATEST, item])
        bottom = range_argmax(bottoms, low, high)
        last = range_argmax(ends, low, high)
        if bottoms[bottoms.size // 2 + bottom] < items[TAKE_EARLIEST, last]:
            return count, low, high
        steps[count], empty_until[count] = bottom + 1, first if depth == 0 else MIN_TIME
        count, depth = count + 1, depth + 1
        items[PUT, bottom] = -1
        next_item[bottom] = bottom + 1
        set_leaf(ends, bottom, MIN_TIME)
        set_leaf(bottoms, bottom, MIN_TIME)
        range_add(cover, delta, bottom + 1, reach[bottom], -1)
        range_add(cover, delta, bottom, bottom + 1, INFINITY)
        work[todo, 0], work[todo, 1] = bottom, -1
        work[todo + 1, 0], work[todo + 1, 1] = low, high
        todo += 2
    return count, 0, 0
