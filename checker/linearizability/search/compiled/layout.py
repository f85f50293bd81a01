"""Turn encoded operations into the events that the JIT function goes through.

Everything that depends only on time is computed here once, in O(n log n). Invocations and
completions (the *events*) are numbered in time order. Each answered op gets a *slot* (a bit
position in a configuration), and each group of equal indeterminate ops a *lane* (a counter). For a
register, further tables tell the search whether a later read still needs a value, and whether a
later write can supply it.

For a register, ``need`` is the value that an op must find and ``put`` the value that it writes;
either may be ``ANY``. An *observer* changes no state, and a *mutator* may.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from heapq import heappop, heappush
from typing import Final

import numpy as np

from hearsay.checker.linearizability.search.compiled.problem import (
    ANY,
    EXPIRE,
    INVOKE,
    LANE_MEMBERS_MAX,
    REGISTER,
    RETURN,
    Problem,
)
from hearsay.histories.columns.columns import Bools, Int32s, Int64s, UInt8s
from hearsay.histories.op import FOREVER

_NEVER: Final = 2**31 - 1
"""An event number later than all real ones, for an event that never comes."""
_EARLY_MAX: Final = 8
"""A limit on the answered writes that straddle the start of an excerpt of the history.

Such a write (or compare-and-set) took effect either before or during the excerpt (see
``cut_excerpt``). The search tries both cases, so each write doubles its work. If there are more
than this, they are all treated as indeterminate instead.
"""


@dataclass(frozen=True, slots=True)
class KnownSteps:
    """A model's precomputed state transitions, as a table from keys to next states.

    Ops with the same call and answer are of one *kind*. The key of a state and a kind is ``state *
    number_of_kinds + kind``. ``values[i]`` is the next state for ``keys[i]``, and ``default`` is
    the next state for all keys that are not listed.
    """

    keys: Int64s
    values: Int64s
    default: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Operations:
    """The operations of one object that did not fail, as arrays, ascending by invocation.

    An op's *row* is its index in the arrays that have one entry per op.

    Attributes:
        kind: A number shared by ops with the same call and answer.
        need, put, call_id: Arrays with one entry per kind instead of per op: see ``Problem``.
        early: True for an op that was in flight when this excerpt of a history began, and so may
            have taken effect before it.
        value_count: The number of distinct values of a register, which are numbered from 0.
        steps: The precomputed state transitions, if any.
    """

    mode: int
    initial: int
    invoked: Int64s
    completed: Int64s
    early: Bools
    process: Int64s
    kind: Int32s
    observer: UInt8s
    need: Int64s
    put: Int64s
    call_id: Int32s
    value_count: int
    steps: KnownSteps | None = None

    def select(self, rows: Int64s) -> Operations:
        return replace(
            self,
            invoked=self.invoked[rows],
            completed=self.completed[rows],
            early=self.early[rows],
            process=self.process[rows],
            kind=self.kind[rows],
            observer=self.observer[rows],
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class Layout:
    """A history, converted to the arrays (``problem``) that the breadth-first JIT function reads.

    ``rows`` maps each op of ``problem`` to its index in the original ``Operations``. A
    configuration needs room for ``slots`` answered ops in flight, and for ``lanes`` counters, each
    for a group of equal indeterminate ops.
    """

    problem: Problem
    rows: Int64s
    slots: int
    lanes: int


def cut_excerpt(
    operations: Operations, last: int, size: int, size_after: int
) -> tuple[Int64s, Operations]:
    """Cut a short excerpt out of the history; return its op indices and its ops.

    It surrounds the completion of the op with index ``last``. ``size`` is the number of invocations
    to include before that completion, and ``size_after`` the number of completions after it. An op
    in flight at the start is allowed to take effect before the excerpt; one in flight at the end
    counts as indeterminate. If the excerpt has no linearization from any initial value, the whole
    history has none.
    """
    middle = operations.completed[last]
    returns = np.sort(operations.completed[operations.completed != FOREVER])
    end = returns[min(np.searchsorted(returns, middle) + size_after, returns.size - 1)]
    before = np.flatnonzero(operations.invoked <= middle)
    start = operations.invoked[before[-min(size, before.size)]]
    inside = (operations.invoked >= start) & (operations.invoked <= end)
    is_answered = inside & (operations.completed <= end)

    # Observers that cross either end are left out. Mutators stay, as early or as indeterminate.
    is_mutator = operations.observer == 0
    open_at_start = (operations.invoked < start) & (operations.completed >= start) & is_mutator
    early = open_at_start & (operations.completed <= end)
    if np.count_nonzero(early) > _EARLY_MAX:
        early[:] = False
    indeterminate = (open_at_start & ~early) | (inside & ~is_answered & is_mutator)

    rows = np.flatnonzero(is_answered | early | indeterminate)
    part = operations.select(rows)
    # An op that crosses either end of the excerpt gets its own process, to free it from process
    # order.
    fresh = np.iinfo(np.int64).max - np.arange(rows.size)
    return rows, replace(
        part,
        completed=np.where(indeterminate[rows], FOREVER, part.completed),
        early=early[rows],
        process=np.where((indeterminate | early)[rows], fresh, part.process),
    )


def lay_out(operations: Operations, *, look_ahead: bool) -> Layout:
    """Convert the operations to the arrays that the breadth-first JIT function reads.

    Args:
        operations: The history of one object, as numbers.
        look_ahead: If true, use later answers to prune the search (registers only). A violation may
            then be reported at an earlier op than the first one with an impossible answer.
    """
    is_answered = operations.completed != FOREVER
    rows = np.flatnonzero(is_answered | (operations.observer == 0))
    part = operations.select(rows)
    invoked_at, returned_at = _events(part)
    until = _observable_until(part, invoked_at, returned_at)
    # An indeterminate op is left out if it is invoked too late for any op to notice its effect.
    useful = (returned_at != _NEVER) | (invoked_at < until)
    if not useful.all():
        rows = rows[useful]
        part = part.select(np.flatnonzero(useful))
        invoked_at, returned_at = _events(part)
        until = _observable_until(part, invoked_at, returned_at)
    return _assemble(part, rows, invoked_at, returned_at, until, look_ahead=look_ahead)


def _observable_until(part: Operations, invoked_at: Int32s, returned_at: Int32s) -> Int32s:
    """Return for each op the last event (by number) at which its effect could be observed."""
    if part.mode != REGISTER:
        return np.full(part.kind.size, _NEVER, dtype=np.int32)
    until = _seen_until(part, invoked_at, returned_at)
    # An op that writes nothing has ``put == ANY`` (-1), so it gets the last entry, -1: never.
    return until[part.put[part.kind]]


def _events(part: Operations) -> tuple[Int32s, Int32s]:
    """Number all invocations and completions (the *events*) in time order.

    Return two arrays with one entry per op: the number of its invocation, and that of its
    completion (``_NEVER`` if it has none). At equal times, invocations come first.
    """
    returning = np.flatnonzero(part.completed != FOREVER)
    order = returning[np.argsort(part.completed[returning], kind="stable")]
    completed = part.completed[order]
    # An event's number is the count of the invocations and completions before it.
    invoked_at = np.arange(part.invoked.size) + np.searchsorted(completed, part.invoked)
    returned_at = np.full(part.invoked.size, _NEVER, dtype=np.int32)
    returned_at[order] = np.arange(order.size) + np.searchsorted(part.invoked, completed, "right")
    return invoked_at.astype(np.int32), returned_at


def _tied_predecessors(part: Operations) -> Int32s:
    """Find the ops that began at the very instant at which their process's previous op ended.

    Timestamps alone would let the search swap the two. Return an array with the index of the
    previous op for each such op, and -1 for all others.
    """
    after = np.full(part.process.size, -1, dtype=np.int32)
    order = np.argsort(part.process, kind="stable")
    earlier, later = order[:-1], order[1:]
    tied = (part.process[earlier] == part.process[later]) & (
        part.completed[earlier] >= part.invoked[later]
    )
    after[later[tied]] = earlier[tied]
    return after


def _assemble(
    part: Operations,
    rows: Int64s,
    invoked_at: Int32s,
    returned_at: Int32s,
    until: Int32s,
    *,
    look_ahead: bool,
) -> Layout:
    """Build the ``Layout``; ``invoked_at``, ``returned_at`` and ``until`` are event numbers."""
    after = _tied_predecessors(part)
    followed = np.zeros(after.size, dtype=np.uint8)
    followed[after[after >= 0]] = 1

    # Give each answered op a slot, and each group of indeterminate ops a lane.
    is_answered = (returned_at != _NEVER).astype(np.uint8)
    group, member_offset, members, expiry = _groups(is_answered, part.kind, after, until)
    answered = np.flatnonzero(is_answered)
    lane = _allocate(invoked_at[members[member_offset[:-1]]], expiry)
    slot = np.empty(after.size, dtype=np.int32)
    slot[answered] = _allocate(invoked_at[answered], returned_at[answered])
    slot[members] = lane[group[members]]

    # Merge the invocations, the returns and the expiries of lanes into one list of events.
    expiring = np.flatnonzero(expiry != _NEVER)
    times = (invoked_at, returned_at[answered], expiry[expiring])
    order = np.argsort(np.concatenate(times), kind="stable")
    event_type = np.repeat([INVOKE, RETURN, EXPIRE], [array.size for array in times])[order]
    event_op = np.concatenate((np.arange(after.size), answered, lane[expiring]))[order]

    # Only a register has the tables for rules 6 and 7 of ``breadth_first.py``.
    prior_writes = np.full(part.kind.size, _NEVER, dtype=np.int32)
    reader_offset = min_prior_writes = np.zeros(0, dtype=np.int32)
    is_unread = np.zeros(part.kind.size, dtype=np.uint8)
    if part.mode == REGISTER:
        prior_writes, reader_offset, min_prior_writes = _look_ahead(part, invoked_at, returned_at)
        is_unread = _unread_writes(part, invoked_at, returned_at)
    # With endless writes still to come, no value is ever gone for good, so rule 7 never applies.
    if not look_ahead:
        prior_writes[:] = _NEVER
        min_prior_writes[:] = _NEVER

    problem = Problem(
        event_type=event_type.astype(np.uint8),
        event_op=event_op.astype(np.int32),
        kind=part.kind,
        is_answered=is_answered,
        observer=part.observer,
        slot=slot,
        return_event=returned_at,
        predecessor=after,
        has_successor=followed,
        is_unread=is_unread,
        prior_writes=prior_writes,
        group=group,
        need=part.need,
        put=part.put,
        call_id=part.call_id,
        reader_offset=reader_offset,
        min_prior_writes=min_prior_writes,
        member_offset=member_offset,
        members=members,
    )
    slots = int(slot[group < 0].max(initial=-1)) + 1
    lanes = int(slot[group >= 0].max(initial=-1)) + 1
    return Layout(problem=problem, rows=rows, slots=slots, lanes=lanes)


def _seen_until(part: Operations, invoked_at: Int32s, returned_at: Int32s) -> Int32s:
    """Return for each register value the last event up to which some op may still see it.

    Usually that is the last completion of an op that saw the value. But if 2 is seen up to event
    90, an indeterminate "cas 1 to 2" invoked before then may have seen 1 as late as event 90. The
    array ends with an extra -1 ("never"), so that it can also be indexed with ``ANY``, which is -1.
    """
    need, put = part.need[part.kind], part.put[part.kind]
    until = np.full(part.value_count + 1, -1, dtype=np.int32)
    answered = (returned_at != _NEVER) & (need != ANY)
    np.maximum.at(until, need[answered], returned_at[answered])

    # Go from latest to earliest, so that one pass usually follows a whole compare-and-set chain.
    links = np.flatnonzero((returned_at == _NEVER) & (need != ANY) & (put != ANY))[::-1]
    swaps = [(int(invoked_at[op]), int(need[op]), int(put[op])) for op in links]
    latest: list[int] = until.tolist()
    changed = True
    while changed:
        changed = False
        for invoked, needed, installed in swaps:
            if invoked < latest[installed] and latest[needed] < latest[installed]:
                latest[needed] = latest[installed]
                changed = True
    return np.array(latest, dtype=np.int32)


def _groups(
    is_answered: UInt8s, kind: Int32s, after: Int32s, until: Int32s
) -> tuple[Int32s, Int32s, Int32s, Int32s]:
    """Group the indeterminate ops with equal calls, so that the search can count them per group.

    An op that must wait for an earlier op of its process is a group of its own. Return four arrays:

    1. Each op's group, or -1 for an answered op.
    2. The offset at which each group begins in the third array.
    3. The ops of all groups.
    4. For each group, the number of the last invocation or completion that may observe its effect.
    """
    current: dict[int, int] = {}
    groups: list[list[int]] = []
    for op in np.flatnonzero(is_answered == 0).tolist():
        op_kind = int(kind[op])
        is_tied = after[op] >= 0
        group_id = current.get(op_kind)
        if is_tied or group_id is None or len(groups[group_id]) == LANE_MEMBERS_MAX:
            group_id = len(groups)
            groups.append([])
            if not is_tied:
                current[op_kind] = group_id
        groups[group_id].append(op)

    group = np.full(kind.size, -1, dtype=np.int32)
    for number, ops in enumerate(groups):
        group[ops] = number
    member_offset = np.cumsum([0, *map(len, groups)], dtype=np.int32)
    members = np.array([op for ops in groups for op in ops], dtype=np.int32)
    return group, member_offset, members, until[[ops[-1] for ops in groups]]


def _allocate(starts: Int32s, ends: Int32s) -> Int32s:
    """Give each interval the lowest number that no overlapping one has; ``starts`` is ascending."""
    numbers: list[int] = []
    free: list[int] = []
    taken: list[tuple[int, int]] = []
    for start, end in zip(starts.tolist(), ends.tolist(), strict=True):
        while taken and taken[0][0] < start:
            heappush(free, heappop(taken)[1])
        numbers.append(heappop(free) if free else len(taken))
        heappush(taken, (end, numbers[-1]))
    return np.array(numbers, dtype=np.int32)


def _pair(values: Int64s, numbers: Int32s | Int64s | int) -> Int64s:
    """Pack pairs into integers that sort by value first, so that one search serves all values.

    It also lets one running minimum or maximum serve all values: over pairs that are grouped by
    ascending value, a maximum from the left or a minimum from the right starts afresh at each.
    """
    return (values << 32) + numbers


def _look_ahead(
    part: Operations, invoked_at: Int32s, returned_at: Int32s
) -> tuple[Int32s, Int32s, Int32s]:
    """Compute the tables that tell the search when it must not overwrite a register's value.

    It must not if a later read returned that value, and no write can restore it before that read
    completes (rule 7 in ``breadth_first.py``). Return three arrays, which ``Problem`` describes:
    ``prior_writes``, ``reader_offset`` and ``min_prior_writes``. If the reads of 5 have 2, 1 and 3
    prior writes, their minima are 1, 1 and 3.
    """
    need, put = part.need[part.kind], part.put[part.kind]
    readers = np.flatnonzero((need != ANY) & (returned_at != _NEVER))
    readers = readers[np.argsort(need[readers], kind="stable")]
    values = need[readers]

    # Count the writes of each reader's value that are invoked before the reader returns.
    writes = np.sort(_pair(put, invoked_at))
    counts = np.searchsorted(writes, _pair(values, returned_at[readers]))
    counts -= np.searchsorted(writes, _pair(values, 0))
    prior_writes = np.full(need.size, _NEVER, dtype=np.int32)
    prior_writes[readers] = counts

    minima = np.minimum.accumulate(_pair(values, counts)[::-1])[::-1] - _pair(values, 0)
    reader_offset = np.searchsorted(values, np.arange(part.value_count + 2))
    return prior_writes, reader_offset.astype(np.int32), minima.astype(np.int32)


def _unread_writes(part: Operations, invoked_at: Int32s, returned_at: Int32s) -> UInt8s:
    """Return for each op whether it is an answered write (not a cas) that no op can have seen.

    A write A is certainly overwritten once a write that began after A ended has ended too. So an op
    can have seen A only if it began before that moment, ended after A began, and saw A's value.
    """
    need, put = part.need[part.kind], part.put[part.kind]
    write_ends = np.append(np.where(put != ANY, returned_at, _NEVER), _NEVER)
    earliest_end = np.minimum.accumulate(write_ends[::-1])[::-1]
    overwritten_at = earliest_end[np.searchsorted(invoked_at, returned_at)]

    # Among the readers of A's value that began before that moment, find the one that ends last.
    order = np.argsort(need, kind="stable")
    begun = np.searchsorted(_pair(need, invoked_at)[order], _pair(put, overwritten_at))
    latest_end = np.append(-1, np.maximum.accumulate(_pair(need, returned_at)[order]))[begun]

    is_blind = (need == ANY) & (put != ANY) & (returned_at != _NEVER)
    return np.array(is_blind & (latest_end < _pair(put, invoked_at)), dtype=np.uint8)
