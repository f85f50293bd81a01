"""Decide whether a register is linearizable, if each value that was seen was installed only once.

The operations on one value form a *zone*, from the first completion to the last invocation among
them. If that completion precedes that invocation (a *forward* zone), the register must hold the
value all the time between them; otherwise (a *backward* zone) one moment between them is enough.
The history is not linearizable if two zones each have to precede the other. A compare-and-set joins
the zones of the value that it replaced and the value that it installed.

Example, with [start, end] times: write 1 in [0, 10], write 2 in [20, 30], read 1 in [40, 50]. The
register must hold 1 from time 10 to time 40, which leaves no moment for the 2.

Sources: Gibbons & Korach, "Testing shared memories", SIAM J. Comput. 26 (1997); zones after Golab,
Li & Shah, "Analyzing consistency properties for fun and profit" (PODC 2011).
"""

from __future__ import annotations

from typing import Final

import numpy as np

from hearsay.checker.kernels.jit import inner_jit, jit
from hearsay.checker.linearizability.answer import Answer, Linearizable, Undecided
from hearsay.checker.linearizability.near_linear.bad_patterns import counterexample
from hearsay.checker.linearizability.near_linear.base import (
    FAILED,
    OK,
    START,
    UNKNOWN,
    PatternCounterexample,
    Rows,
    counterexample_of,
)
from hearsay.histories.call import Scalar
from hearsay.histories.columns import Int64s

_READ, _WRITE, _CAS = range(3)

# Codes for what the kernel found on a key.
_FINE, _PHANTOM, _CLAIMS, _CYCLE, _INSIDE, _ZONES, _TWICE, _FOREIGN, _SILENT = range(9)

_REASONS: Final = {
    _TWICE: "cannot tell which write an operation saw: its value has several possible sources",
    _FOREIGN: "the history has an operation that a register does not support",
    _SILENT: "a read or compare-and-set did not return the value that it found",
}
_HINTS: Final = {
    _PHANTOM: "nothing wrote the value that was seen",
    _CLAIMS: "both compare-and-sets replaced the same value, which was written only once",
    _CYCLE: "these compare-and-sets form a cycle: each needs the value that another one wrote",
    _INSIDE: "the second operation ended before the first began, but the values imply the opposite",
    _ZONES: "each of the two values would have to come before the other",
}


def decide_keys(rows: Rows, initial: Scalar = None) -> list[Answer[PatternCounterexample]]:
    """Decide for each key whether the operations on its register are linearizable.

    The algorithm covers reads, writes, and compare-and-sets that return the value they found. Each
    value that was seen must have only one possible source; otherwise the algorithm can still find
    some violations (see ``counterexample``), but cannot prove linearizability.

    Correctness: An operation that saw a value follows the one that installed it, without another
    installation in between. A compare-and-set follows all operations that saw the value it
    replaced. So the operations on values that are linked by compare-and-sets form one block, and
    their order within it is known, except among reads of one value. That order must not contradict
    real time. A single pass over the block checks this.

    It remains to order the blocks. Let f(A) be the earliest completion and s(A) the latest
    invocation within block A. Then A must precede B if f(A) < s(B). An order exists unless this
    relation has a cycle, and it is enough to look for cycles of two blocks. To see why, take any
    cycle, and let A be its block with the least f. Every other block B in it has a predecessor P,
    so f(A) <= f(P) < s(B). Thus A must precede all of them, even its own predecessor.

    If nobody saw what an indeterminate operation installed, it can be left out. Otherwise it did
    happen, and so did whatever installed the value that it found.

    Cost: O(n log n), for one binary search per value; all else is O(n).
    """
    kind = rows.kinds("read", "write", "cas")
    first = rows.number_of(initial)
    if rows.keys == 1 and _is_ambiguous(rows, kind, first):
        return [_answer(rows, 0, first, _TWICE, [])]
    codes = np.zeros(rows.keys, dtype=np.int64)
    named = np.full((rows.keys, 4), -1, dtype=np.int64)
    _decide(
        rows.starts,
        kind,
        rows.outcome,
        rows.invoked,
        rows.completed,
        rows.argument,
        rows.expected,
        rows.result,
        len(rows.values),
        first,
        codes,
        named,
    )
    return [
        _answer(rows, key, first, code, core)
        for key, (code, core) in enumerate(zip(codes.tolist(), named.tolist(), strict=True))
    ]


def _is_ambiguous(rows: Rows, kind: Int64s, first: int) -> bool:
    """Return whether some op saw a value that may have been written more than once.

    The kernel ``_decide`` also detects this, but checking here first can spare us compiling it.
    Return False if the history has an unsupported operation or answer, which the kernel reports.
    """
    seeing = (rows.outcome == OK) & (kind != _WRITE)
    if (kind < 0).any() or (rows.result[seeing] < 0).any():
        return False
    found = np.where(rows.outcome == OK, rows.result, rows.expected)
    swaps = (kind == _CAS) & (found == rows.expected) & (rows.expected != rows.argument)
    installs = ((kind == _WRITE) | swaps) & (rows.outcome != FAILED) & (rows.argument >= 0)
    makers = np.bincount(rows.argument[installs], minlength=len(rows.values))
    if first >= 0:
        makers[first] += 1
    return bool((makers[rows.result[seeing]] > 1).any())


def _answer(
    rows: Rows, key: int, first: int, code: int, core: list[int]
) -> Answer[PatternCounterexample]:
    if code == _FINE:
        return Linearizable(lambda: _witness(rows, key, first))
    if code == _TWICE:
        return counterexample(rows, key, first) or Undecided(reason=_REASONS[code])
    if code in _REASONS:
        return Undecided(reason=_REASONS[code])
    return _violation(rows, key, first, code, core)


def _violation(
    rows: Rows, key: int, first: int, code: int, core: list[int]
) -> PatternCounterexample:
    """Return a counterexample; ``core`` has the indices of its ops, ``code`` the reason.

    The evidence must be a violation by itself, so more ops are added to it. Each op that saw a
    value brings in the write of that value. Each indeterminate write brings in an op that saw its
    value, as proof that it happened.
    """
    low, high = rows.span(key)
    kind, outcome = rows.kinds("read", "write", "cas")[low:high], rows.outcome[low:high]
    argument, expected = rows.argument[low:high], rows.expected[low:high]
    answered = outcome == OK
    sees = np.where(answered, rows.result[low:high], expected)
    swaps = (kind == _CAS) & (sees == expected) & (expected != argument)
    installs = ((kind == _WRITE) | swaps) & (outcome != FAILED)
    maker = np.full(len(rows.values) + 1, -1, dtype=np.int64)
    maker[argument[installs]] = np.flatnonzero(installs)
    named = [at - low for at in core if at >= 0]
    evidence: set[int] = set()
    work = list(named)
    while work:
        at = work.pop()
        if at in evidence:
            continue
        evidence.add(at)
        if kind[at] != _WRITE and sees[at] != first and maker[sees[at]] >= 0:
            work.append(int(maker[sees[at]]))
        if outcome[at] == UNKNOWN:
            readers = (kind != _WRITE) & (sees == argument[at]) & (answered | installs)
            certain = readers & answered
            work.extend(np.flatnonzero(certain)[:1].tolist() or np.flatnonzero(readers).tolist())
    return counterexample_of(
        {at + low for at in evidence}, [at + low for at in named], _HINTS[code]
    )


def _witness(rows: Rows, key: int, first: int) -> Int64s:
    low, high = rows.span(key)
    kind = rows.kinds("read", "write", "cas")
    point = np.full((high - low, 4), -1, dtype=np.int64)
    _place(
        low,
        high,
        kind,
        rows.outcome,
        rows.invoked,
        rows.completed,
        rows.argument,
        rows.expected,
        rows.result,
        len(rows.values),
        first,
        point,
    )
    order = np.lexsort((point[:, 3], point[:, 2], point[:, 1], point[:, 0]))
    return np.asarray(order[point[order, 3] >= 0] + low)


@jit
def _decide(  # type: ignore[no-untyped-def]
    starts, kind, outcome, invoked, completed, argument, expected, result, values, first,
    codes, named,
):  # fmt: skip
    scratch = np.full((6, values + 3), -1, dtype=np.int64)
    zones = np.empty((5, kind.size), dtype=np.int64)
    for key in range(starts.size - 1):
        low, high = starts[key], starts[key + 1]
        code = _index(
            low, high, kind, outcome, completed, argument, expected, result,
            first, scratch, named[key],
        )  # fmt: skip
        if code == _FINE:
            code = _walk(
                low, high, kind, outcome, invoked, completed, argument, expected, first,
                scratch, zones, named[key],
            )  # fmt: skip
        if code == _FINE:
            code = _compare(low, high, invoked, zones, named[key])
        codes[key] = code
        _forget(low, high, argument, expected, result, scratch)


# The rows of ``scratch``, which has a column for each value. They hold an op that saw the value
# (_SEEN), the op that installed it (_MAKER), the number of such ops minus one (_MAKERS), the op
# that replaced it (_CLAIM), its first read to complete (_EARLIEST) and its last read to be invoked
# (_LATEST). The last two columns are for the value numbers -1 (no value) and -2 (an initial value
# that no operation names).
_SEEN, _MAKER, _MAKERS, _CLAIM, _EARLIEST, _LATEST = range(6)


@inner_jit
def _forget(low, high, argument, expected, result, scratch):  # type: ignore[no-untyped-def]
    for at in range(low, high):
        for row in range(6):
            scratch[row, argument[at]] = -1
            scratch[row, expected[at]] = -1
            scratch[row, result[at]] = -1


@inner_jit
def _index(  # type: ignore[no-untyped-def]
    low, high, kind, outcome, completed, argument, expected, result, first, scratch, named
):
    """Fill ``scratch`` with the operations that wrote, replaced and saw each value.

    Return ``_FINE`` if each value that was seen was written exactly once, and replaced by at most
    one compare-and-set. Otherwise return another code; the output array ``named`` then receives the
    indices of any offending ops.
    """
    seen, maker, makers = scratch[_SEEN], scratch[_MAKER], scratch[_MAKERS]
    claim, earliest, latest = scratch[_CLAIM], scratch[_EARLIEST], scratch[_LATEST]
    work = np.empty(high - low + 1, dtype=np.int64)
    todo = 0
    for at in range(low, high):
        if outcome[at] == FAILED:
            continue
        if kind[at] < 0:
            return _FOREIGN
        answered = outcome[at] == OK
        if answered and kind[at] != _WRITE:
            value = result[at]
            if value < 0:
                return _SILENT
            if seen[value] < 0:
                seen[value] = at
                work[todo] = value
                todo += 1
        installs = kind[at] == _WRITE
        if kind[at] == _CAS:
            found = result[at] if answered else expected[at]
            installs = found == expected[at] and expected[at] != argument[at]
        if installs:
            makers[argument[at]] += 1
            maker[argument[at]] = at
        elif answered:
            value = result[at]
            if earliest[value] < 0 or completed[at] < completed[earliest[value]]:
                earliest[value] = at
            latest[value] = at
    while todo > 0:
        todo -= 1
        value = work[todo]
        # ``makers`` counts from -1, and the initial value counts as installed once.
        if makers[value] > 0 or (value == first and makers[value] >= 0):
            return _TWICE
        if value == first:
            continue
        at = maker[value]
        if at < 0:
            named[0] = seen[value]
            return _PHANTOM
        # Since its value was seen, the compare-and-set happened and saw what it expected.
        if kind[at] == _CAS and seen[expected[at]] < 0:
            seen[expected[at]] = at
            work[todo] = expected[at]
            todo += 1
    for at in range(low, high):
        if kind[at] == _CAS and outcome[at] != FAILED and expected[at] != argument[at]:
            if outcome[at] == OK:
                happened = result[at] == expected[at]
            else:
                happened = seen[argument[at]] >= 0
            if happened:
                if claim[expected[at]] >= 0:
                    named[0], named[1] = claim[expected[at]], at
                    return _CLAIMS
                claim[expected[at]] = at
    return _FINE


@inner_jit
def _walk(  # type: ignore[no-untyped-def]
    low, high, kind, outcome, invoked, completed, argument, expected, first,
    scratch, zones, named,
):  # fmt: skip
    """Check the order of ops within each chain; return ``_FINE`` or the code of a violation.

    A *chain* is a write, the compare-and-sets that build on it, and the reads of their values. For
    example: write 1, read 1, cas 1 to 2, read 2. Real time must not contradict that order.

    The output ``zones`` has one column per op. Rows 0 to 2 describe a whole chain, and are set in
    the column of the op that began last in that chain:

    - Row 0: the chain's first op to complete (-2 in columns that describe no chain).
    - Row 1: the time of that completion.
    - Row 2: the chain's write. The initial value counts as written by op -1 at the time ``START``.

    Rows 3 and 4 are set for each write and cas: its chain's write, and its position in the chain.
    """
    seen, claim = scratch[_SEEN], scratch[_CLAIM]
    earliest, latest = scratch[_EARLIEST], scratch[_LATEST]
    for at in range(low, high):
        zones[0, at] = -2
    for start in range(low - 1, high):
        if start < low:
            if first < 0 or seen[first] < 0:
                continue
            root, value = -1, first
        else:
            root, value = start, argument[start]
            if kind[root] != _WRITE or outcome[root] == FAILED:
                continue
            if seen[value] < 0 and outcome[root] != OK:
                continue
        at = root
        head = -1
        tail = -1
        depth = 0
        while True:
            if at >= 0:
                if tail >= 0 and completed[at] < invoked[tail]:
                    named[0], named[1] = tail, at
                    return _INSIDE
                if tail < 0 or invoked[at] > invoked[tail]:
                    tail = at
                if head < 0 or completed[at] < completed[head]:
                    head = at
                zones[3, at], zones[4, at] = root, depth
            if seen[value] < 0:
                break
            reader = earliest[value]
            if reader >= 0:
                if tail >= 0 and completed[reader] < invoked[tail]:
                    named[0], named[1] = tail, reader
                    return _INSIDE
                if tail < 0 or invoked[latest[value]] > invoked[tail]:
                    tail = latest[value]
                if head < 0 or completed[reader] < completed[head]:
                    head = reader
            at = claim[value]
            if at < 0:
                break
            claim[value] = -1
            value = argument[at]
            depth += 1
        zones[0, tail], zones[1, tail], zones[2, tail] = head, completed[head], root
        if root < 0:
            zones[0, tail], zones[1, tail] = -1, START
    # A compare-and-set that no chain reached belongs to a cycle of compare-and-sets.
    for at in range(low, high):
        if kind[at] == _CAS and claim[expected[at]] == at:
            named[0] = at
            return _CYCLE
    return _FINE


@inner_jit
def _compare(low, high, invoked, zones, named):  # type: ignore[no-untyped-def]
    """Return the violation ``_ZONES`` if two chains must each precede the other, else ``_FINE``.

    A *chain* is a write and the ops that depend on its value. Let f be its first completion and s
    its last invocation. If f < s, the register must hold the chain's values from f to s: a *forward
    zone*. Otherwise one moment between s and f is enough: a *backward zone*. Forward zones must not
    overlap, and no backward zone may lie inside a forward zone.
    """
    ends = np.empty(high - low, dtype=np.int64)
    forward = 0
    for tail in range(low, high):
        if zones[0, tail] != -2 and zones[1, tail] < invoked[tail]:
            if forward > 0 and zones[1, tail] < invoked[ends[forward - 1]]:
                before = ends[forward - 1]
                named[0], named[1] = zones[0, before], before
                named[2], named[3] = zones[0, tail], tail
                return _ZONES
            ends[forward] = tail
            forward += 1
    for tail in range(low, high):
        if zones[0, tail] != -2 and zones[1, tail] >= invoked[tail]:
            around = _first_ending_after(zones[1, tail], ends, forward, invoked)
            if around < forward and zones[1, ends[around]] < invoked[tail]:
                outer = ends[around]
                named[0], named[1] = zones[0, outer], outer
                named[2], named[3] = zones[0, tail], tail
                return _ZONES
    return _FINE


@inner_jit
def _first_ending_after(time, ends, forward, invoked):  # type: ignore[no-untyped-def]
    left, right = 0, forward
    while left < right:
        middle = (left + right) // 2
        if invoked[ends[middle]] > time:
            right = middle
        else:
            left = middle + 1
    return left


@jit
def _place(  # type: ignore[no-untyped-def]
    low, high, kind, outcome, invoked, completed, argument, expected, result, values, first,
    point,
):  # fmt: skip
    """Fill ``point`` with a four-part sort key for each op; sorting by it gives a linearization.

    A *chain* is a write and the ops that depend on its value; these stay together. If all its ops
    overlap, a chain can happen in one instant. Otherwise it spans a period, and is called *forward*
    (Gibbons & Korach's term). The four parts are:

    1. The chain's time: its first completion if it is forward, else its last invocation. If that
       invocation falls within the period of a forward chain, the end of that period is used.
    2. 1 for a forward chain, else 0.
    3. The chain's number.
    4. The op's rank within the chain, or -1 if the op is left out of the linearization.
    """
    scratch = np.full((6, values + 3), -1, dtype=np.int64)
    zones = np.empty((5, kind.size), dtype=np.int64)
    named = np.empty(4, dtype=np.int64)
    _index(low, high, kind, outcome, completed, argument, expected, result, first, scratch, named)
    maker, claim = scratch[_MAKER], scratch[_CLAIM]
    happened = np.zeros(high - low, dtype=np.bool_)
    for at in range(low, high):
        if kind[at] == _CAS:
            happened[at - low] = claim[expected[at]] == at
        elif kind[at] == _WRITE and outcome[at] != FAILED:
            happened[at - low] = outcome[at] == OK or scratch[_SEEN, argument[at]] >= 0
    _walk(
        low, high, kind, outcome, invoked, completed, argument, expected, first,
        scratch, zones, named,
    )  # fmt: skip
    time = np.empty(high - low + 1, dtype=np.int64)
    forward = np.zeros(high - low + 1, dtype=np.bool_)
    ends = np.empty(high - low, dtype=np.int64)
    count = 0
    for tail in range(low, high):
        if zones[0, tail] != -2 and zones[1, tail] < invoked[tail]:
            chain = zones[2, tail] - low if zones[2, tail] >= 0 else high - low
            time[chain], forward[chain] = zones[1, tail], True
            ends[count] = tail
            count += 1
    for tail in range(low, high):
        if zones[0, tail] != -2 and zones[1, tail] >= invoked[tail]:
            around = _first_ending_after(invoked[tail], ends, count, invoked)
            moved = invoked[tail]
            if around < count and zones[1, ends[around]] < invoked[tail]:
                moved = invoked[ends[around]]
            time[zones[2, tail] - low] = moved
    for at in range(low, high):
        if kind[at] == _WRITE or (kind[at] == _CAS and happened[at - low]):
            if not happened[at - low]:
                continue
            root = zones[3, at]
            depth = 2 * zones[4, at]
        elif outcome[at] == OK:
            root, depth = -1, 1
            if result[at] != first:
                root = zones[3, maker[result[at]]]
                depth = 2 * zones[4, maker[result[at]]] + 1
        else:
            continue
        chain = root - low if root >= 0 else high - low
        point[at - low, 0], point[at - low, 1] = time[chain], int(forward[chain])
        point[at - low, 2], point[at - low, 3] = chain, depth
