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

from hearsay.checker.jit.decorators import inner_jit, jit
from hearsay.checker.linearizability.answer import Answer, Linearizable, Undecided
from hearsay.checker.linearizability.near_linear.bad_patterns import find_bad_pattern
from hearsay.checker.linearizability.near_linear.base import (
    FAILED,
    MIN_TIME,
    OK,
    UNKNOWN,
    PatternCounterexample,
    Rows,
    counterexample_of,
)
from hearsay.histories.call import Scalar
from hearsay.histories.columns import Int64s

_READ, _WRITE, _CAS = range(3)

# Codes for what the JIT function found on a key.
(
    _VALID,
    _UNWRITTEN,
    _DOUBLE_CAS,
    _CYCLE,
    _CHAIN_ORDER,
    _ZONE_CONFLICT,
    _AMBIGUOUS,
    _UNSUPPORTED,
    _NO_RESULT,
) = range(9)

_REASONS: Final = {
    _AMBIGUOUS: "cannot tell which write an operation saw: its value has several possible sources",
    _UNSUPPORTED: "the history has an operation that a register does not support",
    _NO_RESULT: "a read or compare-and-set did not return the value that it found",
}
_HINTS: Final = {
    _UNWRITTEN: "nothing wrote the value that was seen",
    _DOUBLE_CAS: "both compare-and-sets replaced the same value, which was written only once",
    _CYCLE: "these compare-and-sets form a cycle: each needs the value that another one wrote",
    _CHAIN_ORDER: (
        "the second operation ended before the first began, but the values imply the opposite"
    ),
    _ZONE_CONFLICT: "each of the two values would have to come before the other",
}


def decide_keys(rows: Rows, initial: Scalar = None) -> list[Answer[PatternCounterexample]]:
    """Decide for each key whether the operations on its register are linearizable.

    The algorithm covers reads, writes, and compare-and-sets that return the value they found. Each
    value that was seen must have only one possible source; otherwise the algorithm can still find
    some violations (see ``find_bad_pattern``), but cannot prove linearizability.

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
    initial_id = rows.value_index(initial)
    if rows.key_count == 1 and _is_ambiguous(rows, kind, initial_id):
        return [_answer(rows, 0, initial_id, _AMBIGUOUS, [])]
    codes = np.zeros(rows.key_count, dtype=np.int64)
    culprits = np.full((rows.key_count, 4), -1, dtype=np.int64)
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
        initial_id,
        codes,
        culprits,
    )
    return [
        _answer(rows, key, initial_id, code, culprits)
        for key, (code, culprits) in enumerate(zip(codes.tolist(), culprits.tolist(), strict=True))
    ]


def _is_ambiguous(rows: Rows, kind: Int64s, initial_id: int) -> bool:
    """Return whether some op saw a value that may have been written more than once.

    The JIT function ``_decide`` also detects this, but checking here first can spare us compiling
    it. Return False if the history has an unsupported operation or answer, which the JIT function
    reports.
    """
    is_reader = (rows.outcome == OK) & (kind != _WRITE)
    if (kind < 0).any() or (rows.result[is_reader] < 0).any():
        return False
    found = np.where(rows.outcome == OK, rows.result, rows.expected)
    swaps = (kind == _CAS) & (found == rows.expected) & (rows.expected != rows.argument)
    installs = ((kind == _WRITE) | swaps) & (rows.outcome != FAILED) & (rows.argument >= 0)
    writers = np.bincount(rows.argument[installs], minlength=len(rows.values))
    if initial_id >= 0:
        writers[initial_id] += 1
    return bool((writers[rows.result[is_reader]] > 1).any())


def _answer(
    rows: Rows, key: int, initial_id: int, code: int, culprits: list[int]
) -> Answer[PatternCounterexample]:
    if code == _VALID:
        return Linearizable(lambda: _linearization(rows, key, initial_id))
    if code == _AMBIGUOUS:
        return find_bad_pattern(rows, key, initial_id) or Undecided(reason=_REASONS[code])
    if code in _REASONS:
        return Undecided(reason=_REASONS[code])
    return _violation(rows, key, initial_id, code, culprits)


def _violation(
    rows: Rows, key: int, initial_id: int, code: int, contradicting: list[int]
) -> PatternCounterexample:
    """Return a counterexample; ``contradicting`` has the indices of its ops, ``code`` the reason.

    The evidence must be a violation by itself, so more ops are added to it. Each op that saw a
    value brings in the write of that value. Each indeterminate write brings in an op that saw its
    value, as proof that it happened.
    """
    low, high = rows.span(key)
    kind, outcome = rows.kinds("read", "write", "cas")[low:high], rows.outcome[low:high]
    argument, expected = rows.argument[low:high], rows.expected[low:high]
    answered = outcome == OK
    read_value = np.where(answered, rows.result[low:high], expected)
    swaps = (kind == _CAS) & (read_value == expected) & (expected != argument)
    installs = ((kind == _WRITE) | swaps) & (outcome != FAILED)
    writer = np.full(len(rows.values) + 1, -1, dtype=np.int64)
    writer[argument[installs]] = np.flatnonzero(installs)
    culprits = [i - low for i in contradicting if i >= 0]
    evidence: set[int] = set()
    work = list(culprits)
    while work:
        i = work.pop()
        if i in evidence:
            continue
        evidence.add(i)
        if kind[i] != _WRITE and read_value[i] != initial_id and writer[read_value[i]] >= 0:
            work.append(int(writer[read_value[i]]))
        if outcome[i] == UNKNOWN:
            readers = (kind != _WRITE) & (read_value == argument[i]) & (answered | installs)
            certain = readers & answered
            work.extend(np.flatnonzero(certain)[:1].tolist() or np.flatnonzero(readers).tolist())
    return counterexample_of({i + low for i in evidence}, [i + low for i in culprits], _HINTS[code])


def _linearization(rows: Rows, key: int, initial_id: int) -> Int64s:
    low, high = rows.span(key)
    kind = rows.kinds("read", "write", "cas")
    sort_key = np.full((high - low, 4), -1, dtype=np.int64)
    _fill_sort_keys(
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
        initial_id,
        sort_key,
    )
    order = np.lexsort((sort_key[:, 3], sort_key[:, 2], sort_key[:, 1], sort_key[:, 0]))
    return np.asarray(order[sort_key[order, 3] >= 0] + low)


@jit
def _decide(  # type: ignore[no-untyped-def]
    starts, kind, outcome, invoked, completed, argument, expected, result, value_count, initial_id,
    codes, culprits,
):  # fmt: skip
    scratch = np.full((6, value_count + 3), -1, dtype=np.int64)
    zones = np.empty((5, kind.size), dtype=np.int64)
    for key in range(starts.size - 1):
        low, high = starts[key], starts[key + 1]
        code = _index_values(
            low, high, kind, outcome, completed, argument, expected, result,
            initial_id, scratch, culprits[key],
        )  # fmt: skip
        if code == _VALID:
            code = _check_chains(
                low, high, kind, outcome, invoked, completed, argument, expected, initial_id,
                scratch, zones, culprits[key],
            )  # fmt: skip
        if code == _VALID:
            code = _check_zones(low, high, invoked, zones, culprits[key])
        codes[key] = code
        _reset_scratch(low, high, argument, expected, result, scratch)


# The rows of ``scratch``, which has a column for each value. They hold an op that saw the value
# (_SEEN), the op that installed it (_WRITER), the number of such ops minus one (_EXTRA_WRITERS),
# the op that replaced it (_REPLACER), its first read to complete (_EARLIEST) and its last read to
# be invoked (_LATEST). The last two columns are for the value numbers -1 (no value) and -2 (an
# initial value that no operation names).
_SEEN, _WRITER, _EXTRA_WRITERS, _REPLACER, _EARLIEST, _LATEST = range(6)


@inner_jit
def _reset_scratch(low, high, argument, expected, result, scratch):  # type: ignore[no-untyped-def]
    for i in range(low, high):
        for row in range(6):
            scratch[row, argument[i]] = -1
            scratch[row, expected[i]] = -1
            scratch[row, result[i]] = -1


@inner_jit
def _index_values(  # type: ignore[no-untyped-def]
    low, high, kind, outcome, completed, argument, expected, result, initial_id, scratch, culprits
):
    """Fill ``scratch`` with the operations that wrote, replaced and saw each value.

    Return ``_VALID`` if each value that was seen was written exactly once, and replaced by at most
    one compare-and-set. Otherwise return another code; the output array ``culprits`` then receives
    the indices of any offending ops.
    """
    seen, writer, writers = scratch[_SEEN], scratch[_WRITER], scratch[_EXTRA_WRITERS]
    replacer, earliest, latest = scratch[_REPLACER], scratch[_EARLIEST], scratch[_LATEST]
    work = np.empty(high - low + 1, dtype=np.int64)
    todo = 0
    for i in range(low, high):
        if outcome[i] == FAILED:
            continue
        if kind[i] < 0:
            return _UNSUPPORTED
        answered = outcome[i] == OK
        if answered and kind[i] != _WRITE:
            value = result[i]
            if value < 0:
                return _NO_RESULT
            if seen[value] < 0:
                seen[value] = i
                work[todo] = value
                todo += 1
        installs = kind[i] == _WRITE
        if kind[i] == _CAS:
            found = result[i] if answered else expected[i]
            installs = found == expected[i] and expected[i] != argument[i]
        if installs:
            writers[argument[i]] += 1
            writer[argument[i]] = i
        elif answered:
            value = result[i]
            if earliest[value] < 0 or completed[i] < completed[earliest[value]]:
                earliest[value] = i
            latest[value] = i
    while todo > 0:
        todo -= 1
        value = work[todo]
        # ``writers`` counts from -1, and the initial value counts as installed once.
        if writers[value] > 0 or (value == initial_id and writers[value] >= 0):
            return _AMBIGUOUS
        if value == initial_id:
            continue
        i = writer[value]
        if i < 0:
            culprits[0] = seen[value]
            return _UNWRITTEN
        # Since its value was seen, the compare-and-set happened and saw what it expected.
        if kind[i] == _CAS and seen[expected[i]] < 0:
            seen[expected[i]] = i
            work[todo] = expected[i]
            todo += 1
    for i in range(low, high):
        if kind[i] == _CAS and outcome[i] != FAILED and expected[i] != argument[i]:
            if outcome[i] == OK:
                happened = result[i] == expected[i]
            else:
                happened = seen[argument[i]] >= 0
            if happened:
                if replacer[expected[i]] >= 0:
                    culprits[0], culprits[1] = replacer[expected[i]], i
                    return _DOUBLE_CAS
                replacer[expected[i]] = i
    return _VALID


@inner_jit
def _check_chains(  # type: ignore[no-untyped-def]
    low, high, kind, outcome, invoked, completed, argument, expected, initial_id,
    scratch, zones, culprits,
):  # fmt: skip
    """Check the order of ops within each chain; return ``_VALID`` or the code of a violation.

    A *chain* is a write, the compare-and-sets that build on it, and the reads of their values. For
    example: write 1, read 1, cas 1 to 2, read 2. Real time must not contradict that order.

    The output ``zones`` has one column per op. Rows 0 to 2 describe a whole chain, and are set in
    the column of the op that began last in that chain:

    - Row 0: the chain's first op to complete (-2 in columns that describe no chain).
    - Row 1: the time of that completion.
    - Row 2: the chain's write. The initial value counts as written by op -1 at the time
      ``MIN_TIME``.

    Rows 3 and 4 are set for each write and cas: its chain's write, and its position in the chain.
    """
    seen, replacer = scratch[_SEEN], scratch[_REPLACER]
    earliest, latest = scratch[_EARLIEST], scratch[_LATEST]
    for i in range(low, high):
        zones[0, i] = -2
    for start in range(low - 1, high):
        if start < low:
            if initial_id < 0 or seen[initial_id] < 0:
                continue
            root, value = -1, initial_id
        else:
            root, value = start, argument[start]
            if kind[root] != _WRITE or outcome[root] == FAILED:
                continue
            if seen[value] < 0 and outcome[root] != OK:
                continue
        i = root
        head = -1
        tail = -1
        depth = 0
        while True:
            if i >= 0:
                if tail >= 0 and completed[i] < invoked[tail]:
                    culprits[0], culprits[1] = tail, i
                    return _CHAIN_ORDER
                if tail < 0 or invoked[i] > invoked[tail]:
                    tail = i
                if head < 0 or completed[i] < completed[head]:
                    head = i
                zones[3, i], zones[4, i] = root, depth
            if seen[value] < 0:
                break
            reader = earliest[value]
            if reader >= 0:
                if tail >= 0 and completed[reader] < invoked[tail]:
                    culprits[0], culprits[1] = tail, reader
                    return _CHAIN_ORDER
                if tail < 0 or invoked[latest[value]] > invoked[tail]:
                    tail = latest[value]
                if head < 0 or completed[reader] < completed[head]:
                    head = reader
            i = replacer[value]
            if i < 0:
                break
            replacer[value] = -1
            value = argument[i]
            depth += 1
        zones[0, tail], zones[1, tail], zones[2, tail] = head, completed[head], root
        if root < 0:
            zones[0, tail], zones[1, tail] = -1, MIN_TIME
    # A compare-and-set that no chain reached belongs to a cycle of compare-and-sets.
    for i in range(low, high):
        if kind[i] == _CAS and replacer[expected[i]] == i:
            culprits[0] = i
            return _CYCLE
    return _VALID


@inner_jit
def _check_zones(low, high, invoked, zones, culprits):  # type: ignore[no-untyped-def]
    """Return ``_ZONE_CONFLICT`` if two chains must each precede the other, else ``_VALID``.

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
                culprits[0], culprits[1] = zones[0, before], before
                culprits[2], culprits[3] = zones[0, tail], tail
                return _ZONE_CONFLICT
            ends[forward] = tail
            forward += 1
    for tail in range(low, high):
        if zones[0, tail] != -2 and zones[1, tail] >= invoked[tail]:
            enclosing = _first_ending_after(zones[1, tail], ends, forward, invoked)
            if enclosing < forward and zones[1, ends[enclosing]] < invoked[tail]:
                outer = ends[enclosing]
                culprits[0], culprits[1] = zones[0, outer], outer
                culprits[2], culprits[3] = zones[0, tail], tail
                return _ZONE_CONFLICT
    return _VALID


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
def _fill_sort_keys(  # type: ignore[no-untyped-def]
    low, high, kind, outcome, invoked, completed, argument, expected, result,
    value_count, initial_id,
    sort_key,
):  # fmt: skip
    """Fill ``sort_key`` with a four-part sort key for each op; sorting by it gives a linearization.

    A *chain* is a write and the ops that depend on its value; these stay together. If all its ops
    overlap, a chain can happen in one instant. Otherwise it spans a period, and is called *forward*
    (Gibbons & Korach's term). The four parts are:

    1. The chain's time: its first completion if it is forward, else its last invocation. If that
       invocation falls within the period of a forward chain, the end of that period is used.
    2. 1 for a forward chain, else 0.
    3. The chain's number.
    4. The op's rank within the chain, or -1 if the op is left out of the linearization.
    """
    scratch = np.full((6, value_count + 3), -1, dtype=np.int64)
    zones = np.empty((5, kind.size), dtype=np.int64)
    culprits = np.empty(4, dtype=np.int64)
    _index_values(
        low,
        high,
        kind,
        outcome,
        completed,
        argument,
        expected,
        result,
        initial_id,
        scratch,
        culprits,
    )
    writer, replacer = scratch[_WRITER], scratch[_REPLACER]
    happened = np.zeros(high - low, dtype=np.bool_)
    for i in range(low, high):
        if kind[i] == _CAS:
            happened[i - low] = replacer[expected[i]] == i
        elif kind[i] == _WRITE and outcome[i] != FAILED:
            happened[i - low] = outcome[i] == OK or scratch[_SEEN, argument[i]] >= 0
    _check_chains(
        low, high, kind, outcome, invoked, completed, argument, expected, initial_id,
        scratch, zones, culprits,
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
            enclosing = _first_ending_after(invoked[tail], ends, count, invoked)
            moved = invoked[tail]
            if enclosing < count and zones[1, ends[enclosing]] < invoked[tail]:
                moved = invoked[ends[enclosing]]
            time[zones[2, tail] - low] = moved
    for i in range(low, high):
        if kind[i] == _WRITE or (kind[i] == _CAS and happened[i - low]):
            if not happened[i - low]:
                continue
            root = zones[3, i]
            depth = 2 * zones[4, i]
        elif outcome[i] == OK:
            root, depth = -1, 1
            if result[i] != initial_id:
                root = zones[3, writer[result[i]]]
                depth = 2 * zones[4, writer[result[i]]] + 1
        else:
            continue
        chain = root - low if root >= 0 else high - low
        sort_key[i - low, 0], sort_key[i - low, 1] = time[chain], int(forward[chain])
        sort_key[i - low, 2], sort_key[i - low, 3] = chain, depth
