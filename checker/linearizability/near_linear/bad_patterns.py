"""Find violations that involve a value written only once, even if a register's other values repeat.

If only one write can have installed a value, the register holds that value during one period of
time, whatever the rest of the history is like (Gibbons & Korach 1997). Three things are therefore
impossible: to see a value that nothing installed, to see a value before its only write began,
and to write one value while the register must hold another.

Example: write 1 in [0, 1], write 2 in [2, 3], write 2 again in [4, 5], read 1 in [6, 7]. The
register must hold 1 from time 1 to time 6, but the first write of 2 lies within.
"""

from __future__ import annotations

from typing import Final

import numpy as np

from hearsay.checker.linearizability.near_linear.base import (
    FAILED,
    OK,
    PatternCounterexample,
    Rows,
    counterexample_of,
)
from hearsay.histories.columns import Int64s

_READ, _WRITE, _CAS = range(3)

_UNWRITTEN: Final = "nothing wrote the value that was seen"
_READ_BEFORE_WRITE: Final = "the value was seen before its only write began"
_WRITE_IN_ZONE: Final = "another value was written while the register must have held the value seen"


def find_bad_pattern(rows: Rows, key: int, initial: int) -> PatternCounterexample | None:
    """Return a violation on ``key`` that needs no search to prove, or None if none is found.

    It looks for a value that nobody wrote, a value seen before its only write began, and a write
    during a time when the register must have held another value.

    ``initial`` is the index of the initial value in ``rows.values``, or negative if it is not among
    them. Cost: O(n log n).
    """
    low, high = rows.span(key)
    kind, outcome = rows.kinds("read", "write", "cas")[low:high], rows.outcome[low:high]
    argument, invoked = rows.argument[low:high], rows.invoked[low:high]
    completed, result = rows.completed[low:high], rows.result[low:high]
    value_count = len(rows.values)
    may_install = ((kind == _WRITE) | (kind == _CAS)) & (outcome != FAILED)
    read_value = np.where((outcome == OK) & ((kind == _READ) | (kind == _CAS)), result, -1)
    all_readers = np.flatnonzero(read_value >= 0)
    sources = np.bincount(argument[may_install & (argument >= 0)], minlength=value_count)
    if initial >= 0:
        sources[initial] += 1
    unwritten = all_readers[sources[read_value[all_readers]] == 0]
    if unwritten.size:
        return _violation(low, [int(unwritten[0])], _UNWRITTEN)
    # ``writer[v]`` is the write of ``v`` if that write is its only source, and -1 otherwise.
    writer = np.full(value_count, -1, dtype=np.int64)
    writes = np.flatnonzero(may_install & (kind == _WRITE) & (argument >= 0))
    writer[argument[writes]] = writes
    writer[sources != 1] = -1
    readers = all_readers[writer[read_value[all_readers]] >= 0]
    readers = readers[np.argsort(completed[readers], kind="stable")]
    early = readers[completed[readers] < invoked[writer[read_value[readers]]]]
    if early.size:
        return _violation(
            low, [int(writer[read_value[early[0]]]), int(early[0])], _READ_BEFORE_WRITE
        )
    return _find_write_in_zone(
        low, kind, outcome, argument, read_value, invoked, completed, writer, readers
    )


def _find_write_in_zone(
    low: int,
    kind: Int64s,
    outcome: Int64s,
    argument: Int64s,
    read_value: Int64s,
    invoked: Int64s,
    completed: Int64s,
    writer: Int64s,
    readers: Int64s,
) -> PatternCounterexample | None:
    """Return a violation if a whole write ran while the register must have held another value.

    For example: write 1, write 2, read 1, one after the other, with no other write of 1.

    The arrays describe the ops of one key, which begin at position ``low`` of the ``Rows``.
    ``writer[v]`` is the index of the write of ``v`` if ``v`` was written exactly once, else -1.
    ``readers`` has the indices of the ops that saw such a value, in order of completion.
    """
    answered = np.flatnonzero((kind == _WRITE) & (outcome == OK))
    seen, at = np.unique(read_value[readers], return_index=True)
    if not seen.size or not answered.size:
        return None
    # The register must hold a value during its *zone*: from the first completion (of the op
    # ``begins``) to the last invocation (of the op ``ends``) among the ops on that value.
    begins = writer[seen]
    begins = np.where(completed[readers[at]] < completed[begins], readers[at], begins)
    by_invocation = readers[np.argsort(-invoked[readers], kind="stable")]
    ends = by_invocation[np.unique(read_value[by_invocation], return_index=True)[1]]
    order = np.argsort(completed[begins], kind="stable")
    begins, ends, seen = begins[order], ends[order], seen[order]
    # ``longest[i]`` is the zone that ends last among the zones 0 to i.
    until = invoked[ends]
    latest = np.maximum.accumulate(until)
    longest = np.maximum.accumulate(np.where(until == latest, np.arange(until.size), 0))
    position = np.searchsorted(completed[begins], invoked[answered], side="left") - 1
    zone = longest[np.maximum(position, 0)]
    inside = (
        (position >= 0) & (until[zone] > completed[answered]) & (seen[zone] != argument[answered])
    )
    if not inside.any():
        return None
    found = int(np.flatnonzero(inside)[0])
    first, last = int(begins[zone[found]]), int(ends[zone[found]])
    culprits = [first, int(answered[found]), last]
    return _violation(low, culprits, _WRITE_IN_ZONE, int(writer[seen[zone[found]]]))


def _violation(low: int, culprits: list[int], hint: str, *extra: int) -> PatternCounterexample:
    return counterexample_of({at + low for at in extra}, [at + low for at in culprits], hint)
