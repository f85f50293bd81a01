"""Compute the successors of a row (a configuration) by linearizing one more operation.

The package's docstring shows the layout of a row. "Rule 5" and the like are the pruning rules
listed in ``breadth_first.py``.

``words`` is the number of words in each of a row's two masks, ``done`` and ``pending``. ``window``
has the ops in flight.
"""

from __future__ import annotations

from typing import Final

import numpy as np

from hearsay.base.jit import inner_jit
from hearsay.checker.linearizability.search.compiled.problem import (
    AFTER_OBSERVERS,
    ANY,
    BEFORE_OBSERVERS,
    BEFORE_OP,
    GOAL,
    LACKS_OP,
    MUTATORS,
    NEW_ROW,
    NO_OP,
    REGISTER,
    TIED,
    UNREAD,
    Memory,
    Problem,
    Window,
)
from hearsay.checker.linearizability.search.compiled.rows import (
    DONE_START,
    NO_ROOM,
    STATE,
    append_to_trail,
    bit_of,
    copy,
    insert,
    lane_index,
    lane_shift,
    lowest_bit,
    pending_start,
    step,
    used_in_lane,
    word_of,
)
from hearsay.histories.columns.columns import Int64s

_AFTER_ALL_OPS: Final = 2**31


@inner_jit
def is_ready(problem: Problem, window: Window, slot: int, row: Int64s) -> bool:
    """Return whether the op in ``slot`` need not wait for the previous op of its process.

    It must wait until that op (``Problem.predecessor``) has taken effect in the configuration
    ``row``. A *slot* is the bit position of an op in flight.
    """
    predecessor = np.int64(problem.predecessor[window.slot_op[slot]])
    return predecessor == NO_OP or is_linearized(problem, window, predecessor, row)


@inner_jit
def is_linearized(problem: Problem, window: Window, op: int, row: Int64s) -> bool:
    """Return whether ``op``, already invoked, has taken effect in the configuration ``row``."""
    slot = problem.slot_or_lane[op]
    if window.slot_op[slot] != op:  # It has returned, so every row has linearized it.
        return True
    words = window.masks.shape[1]
    if problem.observer[op]:
        return (row[pending_start(words) + word_of(slot)] & bit_of(slot)) == 0
    return (row[DONE_START + word_of(slot)] & bit_of(slot)) != 0


@inner_jit
def _linearize_observers(
    mode: int, problem: Problem, window: Window, memory: Memory, row: Int64s
) -> None:
    """Linearize every observer in flight whose answer fits the configuration ``row``.

    This is rule 2 in ``search/breadth_first.py``.
    """
    words = window.masks.shape[1]
    # With more than one word, assume ties without looking: an extra pass does no harm.
    may_have_ties = words > 1 or window.masks[TIED, 0] != 0
    again = True
    while again:
        again = False
        for word in range(words):
            pending = row[pending_start(words) + word]
            while pending:
                slot = word * 64 + lowest_bit(pending)
                pending &= pending - 1  # This clears the lowest bit.
                tied = (window.masks[TIED, word] & bit_of(slot)) != 0
                if tied and not is_ready(problem, window, slot, row):
                    continue
                after = step(mode, problem, memory, row[STATE], problem.kind[window.slot_op[slot]])
                if after >= 0:
                    row[pending_start(words) + word] &= ~bit_of(slot)
                    again = may_have_ties  # An op of the same process may be waiting for this one.


@inner_jit
def _has_undone_write(problem: Problem, window: Window, row: Int64s, value: int) -> bool:
    """Return whether some write of ``value`` is in flight and not yet linearized in ``row``."""
    words = window.masks.shape[1]
    for word in range(words):
        undone = window.masks[MUTATORS, word] & ~row[DONE_START + word]
        while undone:
            slot = word * 64 + lowest_bit(undone)
            undone &= undone - 1
            if problem.put[problem.kind[window.slot_op[slot]]] == value:
                return True
    for lane in range(window.lane_op.size):
        op = window.lane_op[lane]
        if op == NO_OP or problem.put[problem.kind[op]] != value:
            continue
        if used_in_lane(row, words, lane) < window.lane_count[lane]:
            return True
    return False


@inner_jit
def _is_dead_end(problem: Problem, window: Window, row: Int64s, overwritten: int) -> bool:
    """Return whether the configuration ``row`` is doomed because it has overwritten a value.

    ``overwritten`` is that value. The result is true if some op still has to see it, and no op can
    write it again before that op completes (rule 7 in ``breadth_first.py``).
    """
    # Suppose that 5 is overwritten after two writes of 5 were invoked. A read of 5 that returns
    # before a third is invoked can then never succeed, unless one of the two is still undone.
    writes_so_far = window.write_count[overwritten]
    next_reader = problem.reader_offset[overwritten] + window.read_count[overwritten]
    later_reader_needs_it = (
        next_reader < problem.reader_offset[overwritten + 1]
        and problem.min_writes_by_return[next_reader] <= writes_so_far
    )
    if later_reader_needs_it or _open_reader_needs(problem, window, row, overwritten):
        return not _has_undone_write(problem, window, row, overwritten)
    return False


@inner_jit
def _open_reader_needs(problem: Problem, window: Window, row: Int64s, value: int) -> bool:
    """Return whether an op in flight must still see ``value``, before any new write of it comes."""
    writes_so_far = window.write_count[value]
    words = window.masks.shape[1]
    for word in range(words):
        undone = window.masks[MUTATORS, word] & ~row[DONE_START + word]
        waiting = row[pending_start(words) + word] | undone
        while waiting:
            op = window.slot_op[word * 64 + lowest_bit(waiting)]
            waiting &= waiting - 1
            needs_value = problem.need[problem.kind[op]] == value
            if needs_value and problem.writes_by_return[op] <= writes_so_far:
                return True
    return False


@inner_jit
def _linearize_unread_writes(problem: Problem, window: Window, row: Int64s) -> None:
    """Mark all unread writes in flight as linearized in the configuration ``row``.

    A write is unread if no op can have seen its value. The caller is about to linearize a write
    that overwrites them, so they do no harm here and need not be tried later (``breadth_first.py``,
    rule 6).
    """
    for word in range(window.masks.shape[1]):
        to_hide = window.masks[UNREAD, word] & ~row[DONE_START + word]
        tied = to_hide & window.masks[TIED, word]
        while tied:
            slot = word * 64 + lowest_bit(tied)
            tied &= tied - 1
            if not is_ready(problem, window, slot, row):
                to_hide &= ~bit_of(slot)
        row[DONE_START + word] |= to_hide


@inner_jit
def _extend_trail(
    window: Window, memory: Memory, trail: int, mask_start: int, old: Int64s, new: Int64s
) -> int:
    """Append the ops whose bits differ between two rows to ``trail``; return the longer trail.

    ``mask_start`` is the word at which the mask to compare begins: ``done`` or ``pending``.
    """
    # Append them in the order of invocation.  This is a selection sort, as nothing may allocate.
    last_op = NO_OP
    while True:
        next_op = np.int64(_AFTER_ALL_OPS)
        for word in range(window.masks.shape[1]):
            changed = old[mask_start + word] ^ new[mask_start + word]
            while changed:
                op = np.int64(window.slot_op[word * 64 + lowest_bit(changed)])
                changed &= changed - 1
                if last_op < op < next_op:
                    next_op = op
        if next_op == _AFTER_ALL_OPS:
            return trail
        trail = append_to_trail(memory, trail, next_op)
        last_op = next_op


@inner_jit
def _add_successor(
    mode: int,
    problem: Problem,
    window: Window,
    memory: Memory,
    source: int,
    op: int,
    new_state: int,
    returning_op: int,
) -> bool:
    """Finish a new configuration and add it to ``memory.pool``; return false if the pool is full.

    The caller has built its masks and counters in ``memory.scratch[NEW_ROW]``, by applying ``op``
    to ``memory.pool[source]``. The observers that fit ``new_state`` are linearized too.
    """
    words = window.masks.shape[1]
    row = memory.scratch[NEW_ROW]
    copy(memory.scratch[BEFORE_OBSERVERS], row)
    row[STATE] = new_state
    _linearize_observers(mode, problem, window, memory, row)
    copy(memory.scratch[AFTER_OBSERVERS], row)

    flag = LACKS_OP
    if is_linearized(problem, window, returning_op, row):
        flag = GOAL
        slot = problem.slot_or_lane[returning_op]
        row[DONE_START + word_of(slot)] &= ~bit_of(slot)
    added = insert(window, memory, row, flag, words)
    if added < 0:
        return added != NO_ROOM

    # Record the order: first the hidden writes (rule 6), then ``op``, and then the observers.
    before_op = memory.scratch[BEFORE_OP]
    before_observers = memory.scratch[BEFORE_OBSERVERS]
    after_observers = memory.scratch[AFTER_OBSERVERS]
    copy(before_op, before_observers)
    if problem.is_answered[op]:
        slot = problem.slot_or_lane[op]
        before_op[DONE_START + word_of(slot)] &= ~bit_of(slot)

    done, pending = np.int64(DONE_START), pending_start(words)
    trail = np.int64(memory.pool_trail[source])
    trail = _extend_trail(window, memory, trail, done, memory.pool[source], before_op)
    trail = append_to_trail(memory, trail, op)
    trail = _extend_trail(window, memory, trail, pending, before_observers, after_observers)
    memory.pool_trail[added] = trail
    return True


@inner_jit
def expand(
    mode: int, problem: Problem, window: Window, memory: Memory, source: int, returning_op: int
) -> bool:
    """Extend the configuration ``memory.pool[source]`` by one op, in every possible way.

    Add the results to ``memory.pool``, and return false if the pool is full. ``returning_op`` is
    the op whose completion is being processed.
    """
    words = window.masks.shape[1]
    row = memory.scratch[NEW_ROW]
    for word in range(words):
        undone = window.masks[MUTATORS, word] & ~memory.pool[source, DONE_START + word]
        while undone:
            slot = word * 64 + lowest_bit(undone)
            undone &= undone - 1
            if not _is_first_of_kind(window, memory.pool[source], slot):
                continue
            op = window.slot_op[slot]
            tied = (window.masks[TIED, word] & bit_of(slot)) != 0
            if tied and not is_ready(problem, window, slot, memory.pool[source]):
                continue

            kind = problem.kind[op]
            state = memory.pool[source, STATE]
            new_state = step(mode, problem, memory, state, kind)
            if new_state < 0:
                continue

            # Build the new row. A blind write hides the unread ones before it (rule 6).
            copy(row, memory.pool[source])
            if mode == REGISTER and problem.need[kind] == ANY:
                _linearize_unread_writes(problem, window, row)
            row[DONE_START + word] |= bit_of(slot)
            if (
                mode == REGISTER
                and new_state != state
                and _is_dead_end(problem, window, row, state)
            ):
                continue
            if not _add_successor(
                mode, problem, window, memory, source, op, new_state, returning_op
            ):
                return False
    return _expand_lanes(mode, problem, window, memory, source, returning_op)


@inner_jit
def _is_first_of_kind(window: Window, row: Int64s, slot: int) -> bool:
    """Return whether the op in ``slot`` may come next among the waiting ops of its kind.

    Among ops with the same call and answer, the first to complete goes first (``breadth_first.py``,
    rule 5).
    """
    for word in range(window.masks.shape[1]):
        if window.must_follow[slot, word] & ~row[DONE_START + word]:
            return False
    return True


@inner_jit
def _expand_lanes(
    mode: int, problem: Problem, window: Window, memory: Memory, source: int, returning_op: int
) -> bool:
    """Extend the configuration ``memory.pool[source]`` by each indeterminate op that can come next.

    Add the results to ``memory.pool``. Return false if the pool is full.
    """
    words = window.masks.shape[1]
    row = memory.scratch[NEW_ROW]
    for lane in range(window.lane_op.size):
        op = window.lane_op[lane]
        if op == NO_OP:
            continue
        used = used_in_lane(memory.pool[source], words, lane)
        if used >= window.lane_count[lane]:
            continue  # All ops of this lane have taken effect already.
        predecessor = np.int64(problem.predecessor[op])
        if predecessor != NO_OP and not is_linearized(
            problem, window, predecessor, memory.pool[source]
        ):
            continue

        kind = problem.kind[op]
        state = memory.pool[source, STATE]
        new_state = step(mode, problem, memory, state, kind)
        if new_state < 0 or new_state == state:
            continue  # It does not fit, or it would change nothing (rule 3).
        if _has_answered_equivalent(mode, problem, window, memory, source, op, new_state):
            continue

        # Build the new row. A blind write hides the unread ones before it (rule 6).
        copy(row, memory.pool[source])
        if mode == REGISTER and problem.need[kind] == ANY:
            _linearize_unread_writes(problem, window, row)
        row[lane_index(words, lane)] += np.int64(1) << lane_shift(lane)
        if mode == REGISTER and _is_dead_end(problem, window, row, state):
            continue
        member = problem.members[problem.member_offset[problem.group[op]] + used]
        if not _add_successor(
            mode, problem, window, memory, source, member, new_state, returning_op
        ):
            return False
    return True


@inner_jit
def _has_answered_equivalent(
    mode: int,
    problem: Problem,
    window: Window,
    memory: Memory,
    source: int,
    op: int,
    new_state: int,
) -> bool:
    """Return whether an answered op can do the job of the indeterminate ``op``.

    It must have the same call, be able to come next in ``memory.pool[source]``, and lead to the
    same ``new_state``. The answered op is then preferred (rule 5 in ``breadth_first.py``).
    """
    row = memory.pool[source]
    for word in range(window.masks.shape[1]):
        undone = window.masks[MUTATORS, word] & ~row[DONE_START + word]
        while undone:
            slot = word * 64 + lowest_bit(undone)
            undone &= undone - 1
            kind = problem.kind[window.slot_op[slot]]
            if problem.call_id[kind] != problem.call_id[problem.kind[op]]:
                continue
            reached = step(mode, problem, memory, row[STATE], kind)
            if reached == new_state and is_ready(problem, window, slot, row):
                return True
    return False
