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
from typing import Final, NamedTuple

import numpy as np

from hearsay.checker.linearizability.search.compiled.problem import (
    ANY,
    EXPIRE,
    INVOKE,
    LANE_MEMBERS_MAX,
    NO_OP,
    REGISTER,
    RETURN,
    Problem,
)
from hearsay.histories.columns.columns import Bools, Int32s, Int64s, UInt8s
from hearsay.histories.op import FOREVER

_NEVER: Final = 2**31 - 1
"""An event number later than all real ones, for an event that never comes."""
_UNOBSERVED: Final = -1
"""An event number earlier than all real ones, for an effect that nobody sees."""
_ENDLESS_WRITES: Final = _NEVER
"""A number of writes that is never reached, so rule 7 (``breadth_first.py``) does not apply."""
_NO_GROUP: Final = -1
_EARLY_MAX: Final = 8
"""A limit on the answered writes that straddle the start of an excerpt of the history.

Such a write (or compare-and-set) took effect either before or during the excerpt (see
``cut_excerpt``). The search tries both cases, so each write doubles its work. If there are more
than this, they are all treated as indeterminate instead. The number is a guess.
"""


class NeedAndPut(NamedTuple):
    """The state that a kind of op requires, and the one that it leaves; see ``problem.py``."""

    need: int
    put: int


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

    An op's *position* is its index in the arrays that have one entry per op.

    Attributes:
        kind: A number shared by ops with the same call and answer.
        need, put, call_id: Arrays with one entry per kind instead of per op: see ``Problem``.
        early: True for an op that was in flight when this excerpt of a history began, and so may
            have taken effect before it.
        value_count: The number of distinct values of a register, which are numbered from 0.
        known_steps: The precomputed state transitions, if any.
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
    known_steps: KnownSteps | None = None

    def select(self, positions: Int64s) -> Operations:
        return replace(
            self,
            invoked=self.invoked[positions],
            completed=self.completed[positions],
            early=self.early[positions],
            process=self.process[positions],
            kind=self.kind[positions],
            observer=self.observer[positions],
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class Layout:
    """A history, converted to the arrays (``problem``) that the breadth-first JIT function reads.

    ``positions`` maps each op of ``problem`` to its position in the original ``Operations``. A
    configuration needs room for ``slots`` answered ops in flight, and for ``lanes`` counters, each
    for a group of equal indeterminate ops.
    """

    problem: Problem
    positions: Int64s
    slots: int
    lanes: int


class ExcerptOps(NamedTuple):
    """The ``operations`` of an excerpt, and their ``positions`` in the whole history."""

    positions: Int64s
    operations: Operations


def cut_excerpt(
    operations: Operations, center_op: int, invocations_before: int, completions_after: int
) -> ExcerptOps:
    """Cut a short excerpt out of the history, around the completion of the op at ``center_op``.

    An op in flight at the start is allowed to take effect before the excerpt; one in flight at the
    end counts as indeterminate. If the excerpt has no linearization from any initial value, the
    whole history has none.
    """
    center = operations.completed[center_op]
    returns = np.sort(operations.completed[operations.completed != FOREVER])
    end = returns[min(np.searchsorted(returns, center) + completions_after, returns.size - 1)]
    begun = np.flatnonzero(operations.invoked <= center)
    start = operations.invoked[begun[max(0, begun.size - invocations_before)]]
    inside = (operations.invoked >= start) & (operations.invoked <= end)
    is_answered = inside & (operations.completed <= end)

    # Observers that cross either end are left out. Mutators stay, as early or as indeterminate.
    is_mutator = operations.observer == 0
    open_at_start = (operations.invoked < start) & (operations.completed >= start) & is_mutator
    early = open_at_start & (operations.completed <= end)
    if np.count_nonzero(early) > _EARLY_MAX:
        early[:] = False
    indeterminate = (open_at_start & ~early) | (inside & ~is_answered & is_mutator)

    positions = np.flatnonzero(is_answered | early | indeterminate)
    part = operations.select(positions)
    # An op that crosses either end of the excerpt gets its own process, to free it from process
    # order.
    fresh = np.iinfo(np.int64).max - np.arange(positions.size)
    cut = replace(
        part,
        completed=np.where(indeterminate[positions], FOREVER, part.completed),
        early=early[positions],
        process=np.where((indeterminate | early)[positions], fresh, part.process),
    )
    return ExcerptOps(positions, cut)


def lay_out(operations: Operations, *, look_ahead: bool) -> Layout:
    """Convert the operations to the arrays that the breadth-first JIT function reads.

    Args:
        operations: The history of one object, as numbers.
        look_ahead: If true, use later answers to prune the search (registers only). A violation may
            then be reported at an earlier op than the first one with an impossible answer.
    """
    is_answered = operations.completed != FOREVER
    positions = np.flatnonzero(is_answered | (operations.observer == 0))
    part = operations.select(positions)
    invoked_at, returned_at = _events(part)
    observable_until = _observable_until(part, invoked_at, returned_at)
    # An indeterminate op is left out if it is invoked too late for any op to notice its effect.
    useful = (returned_at != _NEVER) | (invoked_at < observable_until)
    if not useful.all():
        positions = positions[useful]
        part = part.select(np.flatnonzero(useful))
        invoked_at, returned_at = _events(part)
        observable_until = _observable_until(part, invoked_at, returned_at)
    return _assemble(
        part, positions, invoked_at, returned_at, observable_until, look_ahead=look_ahead
    )


def _observable_until(part: Operations, invoked_at: Int32s, returned_at: Int32s) -> Int32s:
    """Return for each op the last event (by number) at which its effect could be observed."""
    if part.mode != REGISTER:
        return np.full(part.kind.size, _NEVER, dtype=np.int32)
    put = part.put[part.kind]
    return np.where(put == ANY, _UNOBSERVED, _seen_until(part, invoked_at, returned_at)[put])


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
    previous op for each such op, and ``NO_OP`` for all others.
    """
    predecessor = np.full(part.process.size, NO_OP, dtype=np.int32)
    order = np.argsort(part.process, kind="stable")
    earlier, later = order[:-1], order[1:]
    tied = (part.process[earlier] == part.process[later]) & (
        part.completed[earlier] >= part.invoked[later]
    )
    predecessor[later[tied]] = earlier[tied]
    return predecessor


def _assemble(
    part: Operations,
    positions: Int64s,
    invoked_at: Int32s,
    returned_at: Int32s,
    observable_until: Int32s,
    *,
    look_ahead: bool,
) -> Layout:
    """Build the ``Layout``; its arrays of moments have event numbers."""
    predecessor = _tied_predecessors(part)
    has_successor = np.zeros(predecessor.size, dtype=np.uint8)
    has_successor[predecessor[predecessor != NO_OP]] = 1
    is_answered = returned_at != _NEVER
    groups = _groups(is_answered, part.kind, predecessor, observable_until)
    slot_or_lane, lane_of_group = _assign_slots_and_lanes(invoked_at, returned_at, groups)
    event_type, event_subject = _merge_events(invoked_at, returned_at, groups.expiry, lane_of_group)

    # Only a register has the tables for rules 6 and 7 of ``breadth_first.py``.
    writes_by_return = np.full(part.kind.size, _ENDLESS_WRITES, dtype=np.int32)
    reader_offset = min_writes_by_return = np.zeros(0, dtype=np.int32)
    is_unread = np.zeros(part.kind.size, dtype=np.uint8)
    if part.mode == REGISTER:
        writes_by_return, reader_offset, min_writes_by_return = _look_ahead(
            part, invoked_at, returned_at
        )
        is_unread = _unread_writes(part, invoked_at, returned_at)
    if not look_ahead:
        writes_by_return[:] = _ENDLESS_WRITES
        min_writes_by_return[:] = _ENDLESS_WRITES

    problem = Problem(
        event_type=event_type,
        event_subject=event_subject,
        kind=part.kind,
        is_answered=is_answered.astype(np.uint8),
        observer=part.observer,
        slot_or_lane=slot_or_lane,
        return_event=returned_at,
        predecessor=predecessor,
        has_successor=has_successor,
        is_unread=is_unread,
        writes_by_return=writes_by_return,
        group=groups.of_op,
        need=part.need,
        put=part.put,
        call_id=part.call_id,
        reader_offset=reader_offset,
        min_writes_by_return=min_writes_by_return,
        member_offset=groups.member_offset,
        members=groups.members,
    )
    slots = int(slot_or_lane[is_answered].max(initial=-1)) + 1
    lanes = int(lane_of_group.max(initial=-1)) + 1
    return Layout(problem=problem, positions=positions, slots=slots, lanes=lanes)


def _assign_slots_and_lanes(
    invoked_at: Int32s, returned_at: Int32s, groups: _Groups
) -> tuple[Int32s, Int32s]:
    """Return the slot or lane of each op, and the lane of each group."""
    first_members = groups.members[groups.member_offset[:-1]]
    lane_of_group = _allocate(invoked_at[first_members], groups.expiry)

    answered = np.flatnonzero(returned_at != _NEVER)
    slot_or_lane = np.empty(invoked_at.size, dtype=np.int32)
    slot_or_lane[answered] = _allocate(invoked_at[answered], returned_at[answered])
    slot_or_lane[groups.members] = lane_of_group[groups.of_op[groups.members]]
    return slot_or_lane, lane_of_group


def _merge_events(
    invoked_at: Int32s, returned_at: Int32s, expiry: Int32s, lane_of_group: Int32s
) -> tuple[UInt8s, Int32s]:
    """Return the types and subjects of all invocations, returns and expiries, in time order."""
    answered = np.flatnonzero(returned_at != _NEVER)
    expiring = np.flatnonzero(expiry != _NEVER)
    times = (invoked_at, returned_at[answered], expiry[expiring])
    types = np.repeat([INVOKE, RETURN, EXPIRE], [array.size for array in times])
    subjects = np.concatenate((np.arange(invoked_at.size), answered, lane_of_group[expiring]))
    order = np.argsort(np.concatenate(times), kind="stable")
    return types[order].astype(np.uint8), subjects[order].astype(np.int32)


def _seen_until(part: Operations, invoked_at: Int32s, returned_at: Int32s) -> Int32s:
    """Return for each register value the last event up to which some op may still see it.

    Usually that is the last completion of an op that saw the value. But if 2 is seen up to event
    90, an indeterminate "cas 1 to 2" invoked before then may have seen 1 as late as event 90.
    """
    need, put = part.need[part.kind], part.put[part.kind]
    seen_until = np.full(part.value_count, _UNOBSERVED, dtype=np.int32)
    answered = (returned_at != _NEVER) & (need != ANY)
    np.maximum.at(seen_until, need[answered], returned_at[answered])

    # Go from latest to earliest, so that one pass usually follows a whole compare-and-set chain.
    links = np.flatnonzero((returned_at == _NEVER) & (need != ANY) & (put != ANY))[::-1]
    swaps = [(int(invoked_at[op]), int(need[op]), int(put[op])) for op in links]
    latest: list[int] = seen_until.tolist()
    changed = True
    while changed:
        changed = False
        for invoked, needed, installed in swaps:
            if invoked < latest[installed] and latest[needed] < latest[installed]:
                latest[needed] = latest[installed]
                changed = True
    return np.array(latest, dtype=np.int32)


class _Groups(NamedTuple):
    """The groups of indeterminate ops with equal calls.

    Attributes:
        of_op: The group of each op; ``_NO_GROUP`` for an answered one.
        member_offset: The offset at which each group begins in ``members``.
        members: The ops of all groups.
        expiry: For each group, the last event that may observe its effect.
    """

    of_op: Int32s
    member_offset: Int32s
    members: Int32s
    expiry: Int32s


def _groups(
    is_answered: Bools, kind: Int32s, predecessor: Int32s, observable_until: Int32s
) -> _Groups:
    """Group the indeterminate ops; one that must wait for its predecessor is a group of its own."""
    current: dict[int, int] = {}
    groups: list[list[int]] = []
    for op in np.flatnonzero(~is_answered).tolist():
        op_kind = int(kind[op])
        is_tied = predecessor[op] != NO_OP
        group_id = current.get(op_kind)
        if is_tied or group_id is None or len(groups[group_id]) == LANE_MEMBERS_MAX:
            group_id = len(groups)
            groups.append([])
            if not is_tied:
                current[op_kind] = group_id
        groups[group_id].append(op)

    group = np.full(kind.size, _NO_GROUP, dtype=np.int32)
    for number, ops in enumerate(groups):
        group[ops] = number
    member_offset = np.cumsum([0, *map(len, groups)], dtype=np.int32)
    members = np.array([op for ops in groups for op in ops], dtype=np.int32)
    last_members = [ops[-1] for ops in groups]
    return _Groups(group, member_offset, members, expiry=observable_until[last_members])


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


def _pack(values: Int64s, numbers: Int32s | Int64s | int) -> Int64s:
    """Pack (value, number) pairs into integers that sort by value, and then by number."""
    return (values << 32) + numbers


def _unpack(pairs: Int64s) -> tuple[Int64s, Int64s]:
    return pairs >> 32, pairs & 0xFFFF_FFFF


def _suffix_minima(array: Int32s | Int64s) -> Int64s:
    """Return the minimum of each entry and all later ones: 2 1 3 gives 1 1 3."""
    return np.minimum.accumulate(array[::-1], dtype=np.int64)[::-1]


def _look_ahead(
    part: Operations, invoked_at: Int32s, returned_at: Int32s
) -> tuple[Int32s, Int32s, Int32s]:
    """Compute the tables that tell the search when it must not overwrite a register's value.

    It must not if a later read returned that value, and no write can restore it before that read
    completes (rule 7 in ``breadth_first.py``). Return three arrays, which ``Problem`` describes:
    ``writes_by_return``, ``reader_offset`` and ``min_writes_by_return``.
    """
    need, put = part.need[part.kind], part.put[part.kind]
    readers = np.flatnonzero((need != ANY) & (returned_at != _NEVER))
    readers = readers[np.argsort(need[readers], kind="stable")]
    values = need[readers]

    # Count the writes of each reader's value that are invoked before the reader returns.
    writes = np.sort(_pack(put, invoked_at))
    counts = np.searchsorted(writes, _pack(values, returned_at[readers]))
    counts -= np.searchsorted(writes, _pack(values, 0))
    writes_by_return = np.full(need.size, _ENDLESS_WRITES, dtype=np.int32)
    writes_by_return[readers] = counts

    # Pairs with a later value are larger, so each value gets minima of its own: the values 5 5 5 7
    # with the counts 2 1 3 0 give 1 1 3 0.
    _, minima = _unpack(_suffix_minima(_pack(values, counts)))
    # One more offset is for the extra value of ``decide_from_any_value``, and one marks the end.
    reader_offset = np.searchsorted(values, np.arange(part.value_count + 2))
    return writes_by_return, reader_offset.astype(np.int32), minima.astype(np.int32)


def _unread_writes(part: Operations, invoked_at: Int32s, returned_at: Int32s) -> UInt8s:
    """Return for each op whether it is an answered write (not a cas) that no op can have seen.

    A write A is certainly overwritten once a write that began after A ended has ended too. So an op
    can have seen A only if it began before that moment, ended after A began, and saw A's value.
    """
    need, put = part.need[part.kind], part.put[part.kind]
    overwritten_at = _overwritten_at(put, invoked_at, returned_at)

    # Sort the ops by the value that they need, and then by invocation.  Among the readers of A's
    # value that began before it was overwritten, find the one that ends last.
    order = np.argsort(need, kind="stable")
    begun_count = np.searchsorted(_pack(need, invoked_at)[order], _pack(put, overwritten_at))
    running_maxima = np.maximum.accumulate(_pack(need, returned_at)[order])
    value, end = _unpack(np.append(ANY, running_maxima)[begun_count])
    # If A's value has no such reader, that maximum belongs to a smaller value.
    last_reader_end = np.where(value == put, end, _UNOBSERVED)

    is_blind = (need == ANY) & (put != ANY) & (returned_at != _NEVER)
    return np.array(is_blind & (last_reader_end < invoked_at), dtype=np.uint8)


def _overwritten_at(put: Int64s, invoked_at: Int32s, returned_at: Int32s) -> Int64s:
    """Return for each op the earliest completion among the writes that began after it ended."""
    write_ends = np.append(np.where(put != ANY, returned_at, _NEVER), _NEVER)
    first_later_op = np.searchsorted(invoked_at, returned_at)
    return _suffix_minima(write_ends)[first_later_op]
