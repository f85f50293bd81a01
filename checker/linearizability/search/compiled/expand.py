"""Compute the successors of a row (a configuration) by linearizing one more operation.

The package's docstring shows the layout of a row. "Rule 5" and the like are the pruning rules
listed in ``breadth_first.py``.

In short, ``row[0]`` is the state. Then come ``words`` words with a bit for each answered write in
flight that has taken effect, and as many with a bit for each read that has not. An op's bit
position is its *slot*. The rest of the row has the *lanes*: 16-bit counters, four to a word, of how
many of some equal indeterminate ops have taken effect. ``window`` has the ops in flight.
"""

from __future__ import annotations

import numpy as np

from hearsay.base.jit import inner_jit
from hearsay.checker.linearizability.search.compiled.problem import (
    ANY,
    GOAL,
    LANE_BITS,
    LANE_MEMBERS_MAX,
    MUTATORS,
    PENDING,
    REGISTER,
    TIED,
    UNREAD,
    Memory,
    Problem,
    Window,
)
from hearsay.checker.linearizability.search.compiled.rows import (
    NO_ROOM,
    append_to_trail,
    bit_of,
    copy,
    insert,
    lowest_bit,
    step,
)
from hearsay.histories.columns.columns import Int64s


@inner_jit
def is_ready(problem: Problem, window: Window, slot: int, row: Int64s) -> bool:
    """Return whether the op in ``slot`` need not wait for the previous op of its process.

    It must wait until that op (``Problem.predecessor``) has taken effect in the configuration
    ``row``. A *slot* is the bit position of an op in flight.
    """
    before = np.int64(problem.predecessor[window.slot_op[slot]])
    return before < 0 or is_linearized(problem, window, before, row)


@inner_jit
def is_linearized(problem: Problem, window: Window, op: int, row: Int64s) -> bool:
    """Return whether ``op``, already invoked, has taken effect in the configuration ``row``."""
    slot = problem.slot[op]
    if window.slot_op[slot] != op:  # It has returned, so every row has linearized it.
        return True
    words = window.masks.shape[1]
    if problem.observer[op]:
        return row[1 + words + (slot >> 6)] & bit_of(slot) == 0
    return row[1 + (slot >> 6)] & bit_of(slot) != 0


@inner_jit
def _linearize_reads(
    mode: int, problem: Problem, window: Window, memory: Memory, row: Int64s
) -> None:
    """Linearize every read-only op in flight whose answer fits the configuration ``row``.

    This is rule 2 in ``search/breadth_first.py``.
    """
    words = window.masks.shape[1]
    again = True
    while again:
        again = False
        for word in range(words):
            pending_reads = row[1 + words + word]
            while pending_reads:
                slot = word * 64 + lowest_bit(pending_reads)
                pending_reads &= pending_reads - 1  # This clears the lowest bit.
                tied = window.masks[TIED, word] & bit_of(slot) != 0
                if tied and not is_ready(problem, window, slot, row):
                    continue
                after = step(mode, problem, memory, row[0], problem.kind[window.slot_op[slot]])
                if after >= 0:
                    row[1 + words + word] &= ~bit_of(slot)
                    # Another pass is needed if an op of the same process may be waiting for this
                    # one.  Assume so if there are over 64 slots: an extra pass does no harm.
                    again = again or window.masks[TIED, 0] != 0 or words > 1


@inner_jit
def _has_pending_write(problem: Problem, window: Window, row: Int64s, value: int) -> bool:
    """Return whether some write of ``value`` is in flight and not yet linearized in ``row``."""
    words = window.masks.shape[1]
    for word in range(words):
        pending = window.masks[MUTATORS, word] & ~row[1 + word]
        while pending:
            slot = word * 64 + lowest_bit(pending)
            pending &= pending - 1
            if problem.put[problem.kind[window.slot_op[slot]]] == value:
                return True
    for lane in range(window.lane_op.size):
        op = window.lane_op[lane]
        if op >= 0 and problem.put[problem.kind[op]] == value:
            used = (
                row[1 + 2 * words + (lane >> 2)] >> np.int64(LANE_BITS * (lane & 3))
                & LANE_MEMBERS_MAX
            )
            if used < window.lane_count[lane]:
                return True
    return False


@inner_jit
def _is_dead_end(problem: Problem, window: Window, row: Int64s, overwritten: int) -> bool:
    """Return whether the configuration ``row`` is doomed because it has overwritten a value.

    ``overwritten`` is that value. The result is true if some op still has to see it, and no op can
    write it again before that op completes (rule 7 in ``breadth_first.py``).
    """
    # ``prior_writes <= installed`` means that no further write of the value is invoked before the
    # op returns, so the op depends on the writes invoked so far.
    # Suppose that 5 is overwritten after two writes of 5 were invoked. A read of 5 with two prior
    # writes can then never succeed, unless one of the two has yet to take effect. Look first at the
    # readers that are not invoked yet, and then at those in flight.
    installed = window.write_count[overwritten]
    next_reader = problem.reader_offset[overwritten] + window.read_count[overwritten]
    wanted = (
        next_reader < problem.reader_offset[overwritten + 1]
        and problem.min_prior_writes[next_reader] <= installed
    )
    words = window.masks.shape[1]
    for word in range(words):
        waiting = row[1 + words + word] | (window.masks[MUTATORS, word] & ~row[1 + word])
        while waiting and not wanted:
            op = window.slot_op[word * 64 + lowest_bit(waiting)]
            waiting &= waiting - 1
            wanted = (
                problem.need[problem.kind[op]] == overwritten
                and problem.prior_writes[op] <= installed
            )
    return wanted and not _has_pending_write(problem, window, row, overwritten)


@inner_jit
def _linearize_unread_writes(problem: Problem, window: Window, row: Int64s) -> None:
    """Mark all unread writes in flight as linearized in the configuration ``row``.

    A write is unread if no op can have seen its value. The caller is about to linearize a write
    that overwrites them, so they do no harm here and need not be tried later (``breadth_first.py``,
    rule 6).
    """
    for word in range(window.masks.shape[1]):
        unread = window.masks[UNREAD, word] & ~row[1 + word]
        if window.masks[TIED, word] & unread:
            rest = unread & window.masks[TIED, word]
            while rest:
                slot = word * 64 + lowest_bit(rest)
                rest &= rest - 1
                if not is_ready(problem, window, slot, row):
                    unread &= ~bit_of(slot)
        row[1 + word] |= unread


@inner_jit
def _extend_trail(
    window: Window, memory: Memory, trail: int, first: int, old: Int64s, new: Int64s
) -> int:
    """Record the ops that took effect between the configurations ``old`` and ``new``.

    They are the ops whose bits differ between ``old[first:]`` and ``new[first:]``, in one bitmask.
    So ``first`` selects either the ops that may change the state, or the read-only ops.

    The ops are appended to a linked list in ``memory``, in the order of invocation. ``trail`` is
    the index of the list's last entry; return the index of its new last entry.
    """
    last = -1
    while True:
        least = np.int64(2**31)
        for word in range(window.masks.shape[1]):
            changed = old[first + word] ^ new[first + word]
            while changed:
                op = np.int64(window.slot_op[word * 64 + lowest_bit(changed)])
                changed &= changed - 1
                if last < op < least:
                    least = op
        if least == 2**31:
            return trail
        last = least
        trail = append_to_trail(memory, trail, least)


@inner_jit
def _add_successor(
    mode: int,
    problem: Problem,
    window: Window,
    memory: Memory,
    source: int,
    op: int,
    after: int,
    returning_op: int,
) -> bool:
    """Finish a new configuration and add it to ``memory.pool``; return false if the pool is full.

    The caller has built it in ``memory.scratch[0]``, by applying ``op`` to ``memory.pool[source]``.
    ``after`` is the resulting state. The read-only ops that fit this state are linearized too.
    """
    words = window.masks.shape[1]
    row = memory.scratch[0]
    before, settled = memory.scratch[1], memory.scratch[2]
    copy(before, row)
    row[0] = after
    _linearize_reads(mode, problem, window, memory, row)
    copy(settled, row)

    flag = PENDING
    if is_linearized(problem, window, returning_op, row):
        flag = GOAL
        slot = problem.slot[returning_op]
        row[1 + (slot >> 6)] &= ~bit_of(slot)
    i = insert(window, memory, row, flag, words)
    if i >= 0:
        # Record the order: first the hidden writes (rule 6), then ``op``, and then the observers.
        trail = np.int64(memory.pool_trail[source])
        hidden = memory.scratch[3]
        copy(hidden, before)
        if problem.is_answered[op]:
            slot = problem.slot[op]
            hidden[1 + (slot >> 6)] &= ~bit_of(slot)
        trail = _extend_trail(window, memory, trail, np.int64(1), memory.pool[source], hidden)
        trail = append_to_trail(memory, trail, op)
        memory.pool_trail[i] = _extend_trail(window, memory, trail, 1 + words, before, settled)
    return i != NO_ROOM


@inner_jit
def expand(
    mode: int, problem: Problem, window: Window, memory: Memory, i: int, returning_op: int
) -> bool:
    """Extend the configuration ``memory.pool[i]`` by one op, in every possible way.

    Add the results to ``memory.pool``, and return false if the pool is full. ``returning_op`` is
    the op whose completion is being processed.
    """
    words = window.masks.shape[1]
    row = memory.scratch[0]
    for word in range(words):
        pending = window.masks[MUTATORS, word] & ~memory.pool[i, 1 + word]
        while pending:
            slot = word * 64 + lowest_bit(pending)
            pending &= pending - 1
            if not _is_first_of_kind(window, memory.pool[i], slot):
                continue
            op = window.slot_op[slot]
            tied = window.masks[TIED, word] & bit_of(slot) != 0
            if tied and not is_ready(problem, window, slot, memory.pool[i]):
                continue

            kind = problem.kind[op]
            state = memory.pool[i, 0]
            after = step(mode, problem, memory, state, kind)
            if after < 0:
                continue

            # Build the new row. A blind write hides the unread ones before it (rule 6).
            copy(row, memory.pool[i])
            if mode == REGISTER and problem.need[kind] == ANY:
                _linearize_unread_writes(problem, window, row)
            row[1 + word] |= bit_of(slot)
            if mode == REGISTER and after != state and _is_dead_end(problem, window, row, state):
                continue
            if not _add_successor(mode, problem, window, memory, i, op, after, returning_op):
                return False
    return _expand_lanes(mode, problem, window, memory, i, returning_op)


@inner_jit
def _is_first_of_kind(window: Window, row: Int64s, slot: int) -> bool:
    """Return whether the op in ``slot`` may come next among the waiting ops of its kind.

    Among ops with the same call and answer, the first to complete goes first (``breadth_first.py``,
    rule 5).
    """
    for word in range(window.masks.shape[1]):
        if window.preferred[slot, word] & ~row[1 + word]:
            return False
    return True


@inner_jit
def _expand_lanes(
    mode: int, problem: Problem, window: Window, memory: Memory, i: int, returning_op: int
) -> bool:
    """Extend the configuration ``memory.pool[i]`` by each indeterminate op that can come next.

    Add the results to ``memory.pool``. Return false if the pool is full.
    """
    words = window.masks.shape[1]
    row = memory.scratch[0]
    for lane in range(window.lane_op.size):
        op = window.lane_op[lane]
        if op < 0:
            continue
        lane_word = 1 + 2 * words + (lane >> 2)
        shift = np.int64(LANE_BITS * (lane & 3))
        used = memory.pool[i, lane_word] >> shift & LANE_MEMBERS_MAX
        if used >= window.lane_count[lane]:
            continue  # All ops of this lane have taken effect already.
        before = np.int64(problem.predecessor[op])
        if before >= 0 and not is_linearized(problem, window, before, memory.pool[i]):
            continue

        kind = problem.kind[op]
        state = memory.pool[i, 0]
        after = step(mode, problem, memory, state, kind)
        if after < 0 or after == state:
            continue  # It does not fit, or it would change nothing (rule 3).
        if _has_answered_equivalent(mode, problem, window, memory, i, op, after):
            continue

        # Build the new row. A blind write hides the unread ones before it (rule 6).
        copy(row, memory.pool[i])
        if mode == REGISTER and problem.need[kind] == ANY:
            _linearize_unread_writes(problem, window, row)
        row[lane_word] += np.int64(1) << shift
        if mode == REGISTER and _is_dead_end(problem, window, row, state):
            continue
        member = problem.members[problem.member_offset[problem.group[op]] + used]
        if not _add_successor(mode, problem, window, memory, i, member, after, returning_op):
            return False
    return True


@inner_jit
def _has_answered_equivalent(
    mode: int, problem: Problem, window: Window, memory: Memory, i: int, op: int, after: int
) -> bool:
    """Return whether an answered op can do the job of the indeterminate ``op``.

    It must have the same call, be able to come next in the configuration ``memory.pool[i]``, and
    lead to the same state, ``after``. The answered op is then preferred (rule 5 in
    ``breadth_first.py``).
    """
    row = memory.pool[i]
    for word in range(window.masks.shape[1]):
        pending = window.masks[MUTATORS, word] & ~row[1 + word]
        while pending:
            slot = word * 64 + lowest_bit(pending)
            pending &= pending - 1
            kind = problem.kind[window.slot_op[slot]]
            if problem.call_id[kind] != problem.call_id[problem.kind[op]]:
                continue
            reached = step(mode, problem, memory, row[0], kind)
            if reached == after and is_ready(problem, window, slot, row):
                return True
    return False
