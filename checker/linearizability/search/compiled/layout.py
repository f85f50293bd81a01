"""Turn encoded operations into the events that the JIT function goes through.

Everything that depends only on time is computed here once, in O(n log n). Invocations and
completions (the *events*) are numbered in time order. Each answered op gets a *slot* (a bit
position in a configuration), and each group of equal indeterminate ops a *lane* (a counter). For a
register, further tables tell the search whether a later read still needs a value, and whether a
later write can supply it.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Final

import numpy as np

from hearsay.checker.jit.decorators import inner_jit, jit
from hearsay.checker.linearizability.search.compiled.problem import (
    ANY,
    EXPIRE,
    INVOKE,
    LANE_MEMBERS_MAX,
    REGISTER,
    RETURN,
    DfsProblem,
    Problem,
)
from hearsay.histories.columns import Bools, Int32s, Int64s, UInt8s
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
        object_id: Each op's object number, if several objects are checked together.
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
    object_id: Int32s | None = None

    def select(self, rows: Int64s) -> Operations:
        return Operations(
            mode=self.mode,
            initial=self.initial,
            invoked=self.invoked[rows],
            completed=self.completed[rows],
            early=self.early[rows],
            process=self.process[rows],
            kind=self.kind[rows],
            observer=self.observer[rows],
            need=self.need,
            put=self.put,
            call_id=self.call_id,
            value_count=self.value_count,
            steps=self.steps,
            object_id=None if self.object_id is None else self.object_id[rows],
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


def concatenate_objects(operations: Operations, rows: Int64s, objects: Int64s) -> Operations:
    """Join several objects' histories into one that is linearizable exactly if all are.

    The objects' ops are shifted to disjoint time ranges, with an extra op in between that restores
    the initial state. ``rows`` has the indices of the ops, which must all be answered. ``objects``
    has their object numbers, and must be ascending.
    """
    part = operations.select(rows)
    # Times are replaced by counts of invocations, so that shifting them cannot overflow.
    shift = objects * (operations.kind.size + 1)
    invoked = shift + np.searchsorted(operations.invoked, part.invoked) + 1
    completed = shift + np.searchsorted(operations.invoked, part.completed, side="right")
    firsts = np.flatnonzero(np.diff(objects)) + 1
    return replace(
        part,
        invoked=np.insert(invoked, firsts, shift[firsts]),
        completed=np.insert(completed, firsts, shift[firsts]),
        early=np.insert(part.early, firsts, False),
        process=np.insert(part.process, firsts, 0),
        kind=np.insert(part.kind, firsts, part.need.size),
        observer=np.insert(part.observer, firsts, 0),
        need=np.append(part.need, ANY),
        put=np.append(part.put, part.initial),
        call_id=np.append(part.call_id, np.int32(-1)),
        object_id=None,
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
    return _assemble(part, rows, invoked_at, returned_at, until, look_ahead)


def lay_out_dfs(operations: Operations) -> DfsProblem:
    """Convert the operations to the arrays that the depth-first JIT function reads."""
    rows = np.flatnonzero((operations.completed != FOREVER) | (operations.observer == 0))
    part = operations if rows.size == operations.kind.size else operations.select(rows)
    begun, ended = _events(part)
    is_answered = ended != _NEVER
    # An op's predecessor in its process is always answered: an indeterminate op ends its process.
    number = np.append(np.cumsum(is_answered, dtype=np.int32) - 1, np.int32(-1))
    after = number[_tied_predecessors(part)]
    answered = np.flatnonzero(is_answered)
    none = np.zeros(part.kind.size, dtype=np.int32)
    _, member_offset, members, _ = _groups(is_answered.astype(np.uint8), part.kind, after, none)
    invoked = begun[answered]
    # While an op is open, only those invoked before its return can be linearized.
    span = np.searchsorted(invoked, ended[answered]) - np.arange(answered.size)
    return DfsProblem(
        invoke_event=invoked,
        return_event=ended[answered],
        predecessor=after[answered],
        op_kind=part.kind[answered],
        observer=part.observer[answered],
        member_offset=member_offset,
        member_invoke_event=begun[members],
        member_predecessor=after[members],
        member_kind=part.kind[members],
        need=part.need,
        put=part.put,
        bits=np.zeros((int(span.max(initial=1)) + 63) // 64 * 64, dtype=np.uint8),
    )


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
    invoked_at = np.empty(part.invoked.size, dtype=np.int32)
    returned_at = np.full(part.invoked.size, _NEVER, dtype=np.int32)
    _number_events(part.invoked, part.completed, order, invoked_at, returned_at)
    return invoked_at, returned_at


@jit
def _number_events(
    invoked: Int64s, completed: Int64s, order: Int64s, invoked_at: Int32s, returned_at: Int32s
) -> None:
    """Number all invocations and completions in time order.

    The numbers are written to the output arrays ``invoked_at`` and ``returned_at``. ``order`` lists
    the answered ops in order of completion.
    """
    begun = 0
    for ended in range(order.size):
        op = order[ended]
        while begun < invoked.size and invoked[begun] <= completed[op]:
            invoked_at[begun] = begun + ended
            begun += 1
        returned_at[op] = begun + ended
    for op in range(begun, invoked.size):
        invoked_at[op] = op + order.size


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
    look_ahead: bool,
) -> Layout:
    after = _tied_predecessors(part)
    followed = np.zeros(after.size, dtype=np.uint8)
    followed[after[after >= 0]] = 1
    is_answered = (returned_at != _NEVER).astype(np.uint8)
    group, member_offset, members, expiry = _groups(is_answered, part.kind, after, until)
    event_type, event_op, slot, sizes = _allocate_slots(
        invoked_at, returned_at, is_answered, group, expiry
    )
    prior_writes = np.full(part.kind.size, _NEVER, dtype=np.int32)
    reader_offset = min_prior_writes = np.zeros(0, dtype=np.int32)
    is_unread = np.zeros(part.kind.size, dtype=np.uint8)
    if part.mode == REGISTER:
        prior_writes, reader_offset, min_prior_writes = _look_ahead(
            part, is_answered, event_type, event_op
        )
        is_unread = _unread_writes(part, event_type, event_op, invoked_at, returned_at)
    if not look_ahead:
        prior_writes[:] = _NEVER
        min_prior_writes[:] = _NEVER
    problem = Problem(
        event_type=event_type,
        event_op=event_op,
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
    return Layout(problem=problem, rows=rows, slots=int(sizes[0]), lanes=int(sizes[1]))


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
    changes = [(int(invoked_at[op]), int(need[op]), int(put[op])) for op in links]
    latest: list[int] = until.tolist()
    changed = True
    while changed:
        changed = False
        for invoked, needed, installed in changes:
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


def _allocate_slots(
    invoked_at: Int32s, returned_at: Int32s, is_answered: UInt8s, group: Int32s, expiry: Int32s
) -> tuple[UInt8s, Int32s, Int32s, Int32s]:
    """Decide where a configuration keeps track of each op, and list the events of the search.

    An answered op gets a *slot* (a bit position), and a group of indeterminate ops a *lane* (a
    counter). Both are reused. The events are invocations, completions, and the freeing of lanes.

    Return four arrays: the type of each event, the op of each event, the slot or lane of each op,
    and [number of slots, number of lanes].
    """
    returning = np.flatnonzero(is_answered)
    events = np.zeros(invoked_at.size + returning.size, dtype=np.int32)
    events[invoked_at] = np.arange(invoked_at.size)
    events[returned_at[returning]] = ~returning
    event_type = np.zeros(events.size + expiry.size, dtype=np.uint8)
    event_op = np.zeros(events.size + expiry.size, dtype=np.int32)
    slot = np.full(invoked_at.size, -1, dtype=np.int32)
    lane_of = np.full(expiry.size, -1, dtype=np.int32)
    used = np.zeros((2, invoked_at.size + 1), dtype=np.uint8)
    sizes = np.zeros(2, dtype=np.int32)
    ends = np.argsort(expiry, kind="stable")
    count = _fill_slots(
        events, is_answered, group, expiry, ends, used, event_type, event_op, slot, lane_of, sizes
    )
    return event_type[:count], event_op[:count], slot, sizes


@jit
def _fill_slots(
    events: Int32s,
    is_answered: UInt8s,
    group: Int32s,
    expiry: Int32s,
    ends: Int64s,
    used: UInt8s,
    event_type: UInt8s,
    event_op: Int32s,
    slot: Int32s,
    lane_of: Int32s,
    sizes: Int32s,
) -> int:
    """List the events, and give each op its position in a configuration; return the event count.

    An answered op gets a free bit (a *slot*). Indeterminate ops with equal calls share a counter (a
    *lane*). The last five arguments receive the results. ``events`` lists the ops in the order of
    their events: ``op`` for an invocation, and ``~op`` for a completion.
    """
    count, ended = 0, 0
    for i in range(events.size):
        op = np.int64(events[i])
        if op < 0:
            op = ~op
            used[0, slot[op]] = 0
            event_type[count], event_op[count] = RETURN, op
        else:
            if is_answered[op]:
                slot[op] = _first_free(used[0], sizes, 0)
            else:
                if lane_of[group[op]] < 0:
                    lane_of[group[op]] = _first_free(used[1], sizes, 1)
                slot[op] = lane_of[group[op]]
            event_type[count], event_op[count] = INVOKE, op
        count += 1
        while ended < expiry.size and expiry[ends[ended]] <= i:
            lane = lane_of[ends[ended]]
            if lane >= 0:
                used[1, lane] = 0
                event_type[count], event_op[count] = EXPIRE, lane
                count += 1
            ended += 1
    return count


@inner_jit
def _first_free(used: UInt8s, sizes: Int32s, which: int) -> int:
    """Reserve and return the lowest free index of ``used``; keep ``sizes[which]`` above it."""
    free = 0
    while used[free]:
        free += 1
    used[free] = 1
    sizes[which] = max(sizes[which], free + 1)
    return free


def _look_ahead(
    part: Operations, is_answered: UInt8s, event_type: UInt8s, event_op: Int32s
) -> tuple[Int32s, Int32s, Int32s]:
    """Compute the tables that tell the search when it must not overwrite a register's value.

    It must not if a later read returned that value, and no write can restore it before that read
    completes (rule 8 in ``breadth_first.py``). Return three arrays, which ``Problem`` describes:
    ``prior_writes``, ``reader_offset`` and ``min_prior_writes``.
    """
    need, put = part.need[part.kind], part.put[part.kind]
    need[is_answered == 0] = ANY
    readers = np.bincount(need[need != ANY], minlength=part.value_count + 1)
    reader_offset = np.concatenate(([0], np.cumsum(readers))).astype(np.int32)
    prior_writes = np.full(need.size, _NEVER, dtype=np.int32)
    min_prior_writes = np.full(reader_offset[-1], _NEVER, dtype=np.int32)
    _fill_look_ahead(event_type, event_op, need, put, reader_offset, prior_writes, min_prior_writes)
    return prior_writes, reader_offset, min_prior_writes


@jit
def _fill_look_ahead(
    event_type: UInt8s,
    event_op: Int32s,
    need: Int64s,
    put: Int64s,
    reader_offset: Int32s,
    prior_writes: Int32s,
    min_prior_writes: Int32s,
) -> None:
    """Count for each read the writes that it may have seen; a cas counts as a read and a write.

    For a read of 5, ``prior_writes`` receives the number of writes of 5 invoked before the read
    ended. ``min_prior_writes`` receives the suffix minima: if the reads of 5 have the counts 2, 1,
    3, it gets 1, 1, 3. That tells the search whether some future read of 5 depends on the writes
    invoked so far.
    """
    installed = np.zeros(reader_offset.size, dtype=np.int32)
    for i in range(event_type.size):
        op = np.int64(event_op[i])
        if event_type[i] == INVOKE and put[op] != ANY:
            installed[put[op]] += 1
        elif event_type[i] == RETURN and need[op] != ANY:
            prior_writes[op] = installed[need[op]]
    free = reader_offset[1:].copy()
    latest = np.full(reader_offset.size, _NEVER, dtype=np.int32)
    # Backwards, as ``min_prior_writes`` covers an op and all later ones that need the same value.
    for reader in range(need.size - 1, -1, -1):
        if need[reader] != ANY:
            value = np.int64(need[reader])
            latest[value] = min(latest[value], prior_writes[reader])
            free[value] -= 1
            min_prior_writes[free[value]] = latest[value]


def _unread_writes(
    part: Operations,
    event_type: UInt8s,
    event_op: Int32s,
    invoked_at: Int32s,
    returned_at: Int32s,
) -> UInt8s:
    """Return for each op whether it is an answered write (not a cas) that no op can have seen.

    To see the value, an op must return after the write was invoked, and must be invoked before the
    value was certainly overwritten.
    """
    need, put = part.need[part.kind], part.put[part.kind]
    is_unread = np.zeros(need.size, dtype=np.uint8)
    _mark_unread_writes(
        event_type, event_op, need, put, invoked_at, returned_at, part.value_count, is_unread
    )
    return is_unread


@jit
def _mark_unread_writes(
    event_type: UInt8s,
    event_op: Int32s,
    need: Int64s,
    put: Int64s,
    invoked_at: Int32s,
    returned_at: Int32s,
    value_count: int,
    is_unread: UInt8s,
) -> None:
    """Mark in ``is_unread`` the answered writes (not compare-and-sets) that no op can have seen.

    A write A is certainly overwritten once a write that began after A ended has ended too. So an op
    can have seen A only if it began before that moment, ended after A began, and saw A's value.
    """
    needed_until = np.full(value_count + 1, -1, dtype=np.int32)
    waiting = np.empty(need.size, dtype=np.int32)
    first, count = 0, 0
    for i in range(event_type.size):
        op = np.int64(event_op[i])
        if event_type[i] == INVOKE and need[op] != ANY:
            needed_until[need[op]] = max(needed_until[need[op]], returned_at[op])
        elif event_type[i] == RETURN and put[op] != ANY:
            while first < count and returned_at[waiting[first]] < invoked_at[op]:
                blind = np.int64(waiting[first])
                is_unread[blind] = needed_until[put[blind]] < invoked_at[blind]
                first += 1
            if need[op] == ANY:
                waiting[count] = op
                count += 1
    for i in range(first, count):
        blind = np.int64(waiting[i])
        is_unread[blind] = needed_until[put[blind]] < invoked_at[blind]
