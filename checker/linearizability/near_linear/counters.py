"""Decide whether a counter that never decreases is linearizable.

The counter's value (the *sum*) only grows, so it orders the operations that return it. Between
neighboring sums there may be a gap, which must be filled by increments that did not return a sum.
The gaps are filled in order, each with the increments that ended first.

Example, with time intervals in brackets: reads return 0 in [1, 2], 1 in [4, 5] and 2 in [6, 7]; two
increments by 1 do not return their sums, one in [0, 3] and one in [0, 9]. The one that ended first
fills the gap from 0 to 1, and the other one the gap from 1 to 2.
"""

from __future__ import annotations

from typing import Final

import numpy as np

from hearsay.checker.delta_debugging import ddmin
from hearsay.checker.kernels.jit import inner_jit, jit
from hearsay.checker.kernels.sorting import ascending, distinct, first_from
from hearsay.checker.linearizability.answer import Answer, Linearizable, Undecided
from hearsay.checker.linearizability.near_linear.base import (
    FAILED,
    OK,
    START,
    PatternCounterexample,
    Rows,
    counterexample_of,
)
from hearsay.histories.columns import Int64s
from hearsay.histories.op import FOREVER

_CALLS: Final = ("read", "increment")
_READ, _INCREMENT = range(2)
_SUM_MAX: Final = 2**60  # Sums of larger numbers might not fit into 64 bits.

_FINE, _FOREIGN, _FALLS, _AMOUNTS, _BELOW, _TWICE, _PASSED, _LATE, _SHORT, _LOST = range(10)
_REASONS: Final = {
    _FOREIGN: "the history has an operation that a counter of integers does not support",
    _FALLS: "this algorithm cannot handle a negative increment",
    _AMOUNTS: "cannot order increments that returned no value and add different amounts",
}
_HINTS: Final = {
    _BELOW: "the counter is below its initial value",
    _TWICE: "these two increments both raised the counter to the same value",
    _PASSED: "the increment jumped over a counter value that another operation saw",
    _LATE: "one operation ended before the other began, yet shows a larger counter value",
    _SHORT: "too few increments had begun in time to reach this counter value",
    _LOST: "the counter value lacks an increment that had ended before the value was asked for",
}

# The roles of a row: irrelevant (_NONE), saw the sum (_SEEN), incremented and returned the sum
# (_TOLD), incremented and returned no sum (_FREE), or added 0 and returned no sum (_IDLE), which
# fits anywhere.
_NONE, _SEEN, _TOLD, _FREE, _IDLE = range(5)


def decide_keys(rows: Rows, initial: int | None = None) -> list[Answer[PatternCounterexample]]:
    """Decide for each key whether the operations on its counter are linearizable.

    The algorithm covers reads, and increments that are not negative. Some increments return the new
    value and some do not. If the latter are needed to explain a rise, they must all add the same
    amount; otherwise the key is left undecided.

    Correctness: Call the value of the counter its *sum*. It only grows, so the operations that
    returned a sum are ordered by it. One pass checks that this order agrees with real time.

    Between two neighboring sums there is a *gap*, unless an increment that returned its sum leads
    from one to the other. Each gap needs a known number of the increments that returned no sum. The
    gap after the last sum can hold any number of them.

    An increment does not fit into a gap if something after the gap ended before the increment
    began, or if something before the gap began after the increment had ended. So each increment
    fits into a consecutive range of gaps. The gaps are filled in order, each with the increments
    that ended first (earliest deadline first). This fails only if no assignment exists, and it
    keeps the real-time order of the increments. An indeterminate increment may be left over.

    Cost: O(n log n).
    """
    codes, named, level = _codes(rows, initial)
    return [
        _answer(rows, key, initial, level, code, core)
        for key, (code, core) in enumerate(zip(codes.tolist(), named.tolist(), strict=True))
    ]


def _codes(rows: Rows, initial: int | None) -> tuple[Int64s, Int64s, Int64s]:
    amount, total, fits = _numbers(rows)
    codes = np.zeros(rows.keys, dtype=np.int64)
    named = np.full((rows.keys, 2), -1, dtype=np.int64)
    level = np.empty(rows.row.size, dtype=np.int64)
    _decide(
        *(rows.starts, rows.kinds(*_CALLS), rows.outcome, rows.invoked, rows.completed),
        *(amount, total, fits, initial or 0, codes, named, level),
    )
    return codes, named, level


def _numbers(rows: Rows) -> tuple[Int64s, Int64s, Int64s]:
    """Return three arrays that give, for each op, the integers in its call and its answer.

    1. The amount that it adds.
    2. The counter value that it returned.
    3. A flag: 0 if its amount or returned value is not a usable integer, else 1.

    The first two hold ``FOREVER`` for a number that is absent, not an integer, or too large.
    """
    values = [
        value if type(value) is int and abs(value) < _SUM_MAX else FOREVER for value in rows.values
    ]
    number = np.array([*values, FOREVER], dtype=np.int64)
    amount, total = number[rows.argument], number[rows.result]
    increments = rows.kinds(*_CALLS) == _INCREMENT
    told = (rows.outcome == OK) & (rows.result >= 0)
    fits = ~(increments & (amount == FOREVER)) & ~(told & (total == FOREVER))
    return amount, total, fits.astype(np.int64)


def _answer(
    rows: Rows, key: int, initial: int | None, level: Int64s, code: int, core: list[int]
) -> Answer[PatternCounterexample]:
    if code == _FINE:
        return Linearizable(lambda: _witness(rows, key, level))
    if code in _REASONS:
        return Undecided(reason=_REASONS[code])
    return _violation(rows, key, initial, code, core)


def _violation(
    rows: Rows, key: int, initial: int | None, code: int, core: list[int]
) -> PatternCounterexample:
    """Build the proof of a violation; ``code`` is its kind, and ``core`` has the ops at fault.

    Some kinds need more ops as evidence: the increments that may have taken effect earlier, and a
    minimal set of reads.
    """
    low, high = rows.span(key)
    named = [at for at in core if at >= 0]
    if code in (_BELOW, _PASSED):
        return counterexample_of(set(), named, _HINTS[code])
    kind, outcome = rows.kinds(*_CALLS)[low:high], rows.outcome[low:high]
    increments = np.flatnonzero((kind == _INCREMENT) & (outcome != FAILED)) + low
    reads = [at for at in named if kind[at - low] == _READ]
    if code in (_SHORT, _LOST):

        def fails(some: tuple[int, ...]) -> bool:
            chosen = np.union1d(increments, np.array(some, np.int64))
            part = rows.only(chosen, np.array([0, chosen.size]))
            return int(_codes(part, initial)[0][0]) not in (_FINE, *_REASONS)

        reads = (np.flatnonzero((kind == _READ) & (outcome == OK)) + low).tolist()
        reads = [*ddmin(reads, fails)]
        named = reads or named
    told = increments[(rows.result[increments] >= 0) & (rows.outcome[increments] == OK)]
    seers = {*reads, *(told.tolist() if code in (_SHORT, _LOST) else named)}
    until = max(int(rows.completed[at]) for at in seers)
    while True:
        begun = told[rows.invoked[told] <= until]
        later = int(rows.completed[begun].max(initial=until))
        if later == until:
            break
        until = later
    return counterexample_of(
        {*reads, *increments[rows.invoked[increments] <= until].tolist()}, named, _HINTS[code]
    )


def _witness(rows: Rows, key: int, level: Int64s) -> Int64s:
    low, high = rows.span(key)
    mine, invoked = level[low:high], rows.invoked[low:high]
    order = np.argsort(mine, kind="stable")
    order = order[mine[order] >= 0]
    time = np.maximum.accumulate(invoked[order])
    idle = np.flatnonzero(mine == _ANYWHERE)
    merged = np.lexsort(
        (np.repeat([0, 1], [order.size, idle.size]), np.concatenate((time, invoked[idle])))
    )
    return np.asarray(low + np.concatenate((order, idle))[merged])


_NOWHERE: Final = -1
_ANYWHERE: Final = -2


@jit
def _decide(  # type: ignore[no-untyped-def]
    starts, kind, outcome, invoked, completed, amount, total, fits, initial, codes, named, level
):
    for key in range(starts.size - 1):
        low, high = starts[key], starts[key + 1]
        role = np.zeros(high - low, dtype=np.int64)
        code, unit = _roles(
            low, high, kind, outcome, amount, total, fits, initial, role, named[key]
        )
        if code == _FINE:
            code = _decide_key(
                low, high, role, outcome, invoked, completed, amount, total, initial, unit,
                named[key], level,
            )  # fmt: skip
        codes[key] = code


@inner_jit
def _roles(low, high, kind, outcome, amount, total, fits, initial, role, named):  # type: ignore[no-untyped-def]
    """Record in ``role`` what each of the ops ``low:high`` reveals about the counter.

    For example, a read is ``_SEEN``, an increment that returned the new value is ``_TOLD``, and one
    that returned nothing is ``_FREE``.

    Returns:
        code: ``_FINE``, or the problem that was found.
        unit: The amount added by each increment that returned nothing. It is 0 if there are no such
            increments, and -1 if their amounts differ.
    """
    unit = 0
    for at in range(low, high):
        if outcome[at] == FAILED or (outcome[at] != OK and kind[at] == _READ):
            continue
        if kind[at] < 0 or fits[at] == 0:
            return _FOREIGN, unit
        told = outcome[at] == OK and total[at] != FOREVER
        if kind[at] == _READ:
            if not told:
                return _FOREIGN, unit
            role[at - low] = _SEEN
        elif amount[at] < 0:
            return _FALLS, unit
        elif told:
            role[at - low] = _TOLD if amount[at] > 0 else _SEEN
        elif amount[at] == 0:
            role[at - low] = _IDLE if outcome[at] == OK else _NONE
        else:
            role[at - low] = _FREE
            unit = amount[at] if unit in (0, amount[at]) else -1
    for at in range(low, high):
        if role[at - low] in (_SEEN, _TOLD):
            before = total[at] - amount[at] if role[at - low] == _TOLD else total[at]
            if before < initial:
                named[0] = at
                return _BELOW, unit
    return _FINE, unit


@jit
def _decide_key(  # type: ignore[no-untyped-def]
    low, high, role, outcome, invoked, completed, amount, total, initial, unit, named, level
):
    """Decide whether one counter is linearizable; return ``_FINE`` or the code of a problem.

    Also fill ``level``, by which the ops can be sorted into a linearization. Ops that saw the p-th
    smallest counter value get ``2 * p``. The increments that lead from there to the next value get
    ``2 * p + 1``.
    """
    seen = np.empty(2 * (high - low) + 1, dtype=np.int64)
    seen[0], many = initial, 1
    for at in range(low, high):
        level[at] = _ANYWHERE if role[at - low] == _IDLE else _NOWHERE
        if role[at - low] in (_SEEN, _TOLD):
            seen[many], many = total[at], many + 1
        if role[at - low] == _TOLD:
            seen[many], many = total[at] - amount[at], many + 1
    sums = distinct(seen[:many])
    link = np.full(sums.size, -1, dtype=np.int64)
    earliest = np.full(2 * sums.size, -1, dtype=np.int64)
    latest = np.full(2 * sums.size, -1, dtype=np.int64)
    for at in range(low, high):
        if role[at - low] not in (_SEEN, _TOLD):
            continue
        position = first_from(sums, total[at])
        level[at] = 2 * position
        if role[at - low] == _TOLD:
            level[at] = 2 * position - 1
            if link[position - 1] >= 0:
                named[0], named[1] = link[position - 1], at
                return _TWICE
            link[position - 1] = at
        if earliest[level[at]] < 0 or completed[at] < completed[earliest[level[at]]]:
            earliest[level[at]] = at
        latest[level[at]] = at
    # An increment that returned its sum must start from the next smaller sum.
    for at in range(low, high):
        if role[at - low] == _TOLD and sums[(level[at] - 1) // 2] != total[at] - amount[at]:
            for other in range(low, high):
                if other != at and role[other - low] in (_SEEN, _TOLD):
                    after = total[other]
                    before = after - amount[other] if role[other - low] == _TOLD else after
                    for each in (before, after):
                        if total[at] - amount[at] < each < total[at]:
                            named[0], named[1] = at, other
                            return _PASSED
    code = _in_time(sums.size, earliest, latest, invoked, completed, named)
    if code != _FINE:
        return code
    return _fill(
        low, high, role, outcome, invoked, completed, unit, sums, link, earliest, latest,
        named, level,
    )  # fmt: skip


@inner_jit
def _in_time(sums, earliest, latest, invoked, completed, named):  # type: ignore[no-untyped-def]
    tail = -1
    for each in range(2 * sums):
        if latest[each] >= 0:
            if tail >= 0 and completed[earliest[each]] < invoked[tail]:
                named[0], named[1] = tail, earliest[each]
                return _LATE
            if tail < 0 or invoked[latest[each]] > invoked[tail]:
                tail = latest[each]
    return _FINE


@inner_jit
def _fill(  # type: ignore[no-untyped-def]
    low, high, role, outcome, invoked, completed, unit, sums, link, earliest, latest, named, level
):
    """Explain each rise of the counter by increments that did not return the new value.

    ``sums`` has the observed values, ascending. If they are 2 and 5, and ``unit`` is 1, three such
    increments must fit into the *gap* between them. For an increment placed in the gap after
    ``sums[p]``, set its entry in ``level`` (its rank in the linearization) to ``2 * p + 1``. Return
    ``_FINE``, or an error code if no placement was found.
    """
    gaps = sums.size
    # Each gap gets the last invocation among the operations before it, and the first completion
    # among those after it. An increment fits in if it ended no earlier than that invocation and
    # began no later than that completion.
    begun = np.full(gaps, START, dtype=np.int64)
    ended = np.full(gaps, FOREVER, dtype=np.int64)
    time = START
    for each in range(2 * gaps - 1):
        if latest[each] >= 0:
            time = max(time, invoked[latest[each]])
        if each % 2 == 0:
            begun[each // 2] = time
    time = FOREVER
    for each in range(2 * gaps - 1, 1, -1):
        if earliest[each] >= 0:
            time = min(time, completed[earliest[each]])
        if each % 2 == 0:
            ended[each // 2 - 1] = time
    # The heap holds increments that have begun, by the rank of their completion.
    by_end = ascending(completed[low:high])
    rank = np.empty(high - low, dtype=np.int64)
    rank[by_end] = np.arange(high - low)
    heap = np.empty(high - low + 1, dtype=np.int64)
    waiting, following = 0, low
    for gap in range(gaps):
        needed = 0
        if gap + 1 < gaps:
            if link[gap] >= 0:
                continue
            if unit < 0:
                return _AMOUNTS
            needed = (sums[gap + 1] - sums[gap]) // max(unit, 1)
            if unit == 0 or (sums[gap + 1] - sums[gap]) % unit != 0:
                return _SHORT
        while following < high and (
            role[following - low] != _FREE or invoked[following] <= ended[gap]
        ):
            if role[following - low] == _FREE:
                _push(heap, waiting, rank[following - low])
                waiting += 1
            following += 1
        while waiting > 0 and (needed > 0 or gap + 1 == gaps):
            at = low + by_end[heap[0]]
            if completed[at] < begun[gap]:
                named[0] = at
                return _LOST
            if gap + 1 == gaps and outcome[at] != OK:
                break
            _pop(heap, waiting)
            waiting -= 1
            level[at] = 2 * gap + 1
            needed -= 1
        if needed > 0 and gap + 1 < gaps:
            return _SHORT
        if waiting > 0 and completed[low + by_end[heap[0]]] < begun[gap]:
            named[0] = low + by_end[heap[0]]
            return _LOST
    return _FINE


@inner_jit
def _push(heap, size, number):  # type: ignore[no-untyped-def]
    at = size
    while at > 0 and heap[(at - 1) // 2] > number:
        heap[at] = heap[(at - 1) // 2]
        at = (at - 1) // 2
    heap[at] = number


@inner_jit
def _pop(heap, size):  # type: ignore[no-untyped-def]
    number = heap[size - 1]
    at = 0
    while 2 * at + 1 < size - 1:
        child = 2 * at + 1
        if child + 1 < size - 1 and heap[child + 1] < heap[child]:
            child += 1
        if heap[child] >= number:
            break
        heap[at] = heap[child]
        at = child
    heap[at] = number
