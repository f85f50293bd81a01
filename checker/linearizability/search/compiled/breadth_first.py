"""Go through the events of a history, and keep the configurations that explain them.

The events are invocations and completions. Each configuration is stored as a *row* of 64-bit words;
the package's docstring has a picture and an example. Pruning rules keep the number of rows small.
Rules 1 to 4 are those of the search in Python (``search/breadth_first.py``); these are added:

5. If operations in flight have the same effect, the one that returns first is linearized first, and
   an answered one before an indeterminate one.
6. An answered write whose value no op can have read is *hidden*: it is linearized right before the
   next *blind* operation, one that replaces the value whatever it was.
7. A value is not overwritten if some op still has to see it and no op can write it again.
8. An indeterminate "write 5" can do anything that an indeterminate "cas 1 to 5" can.  So of two
   otherwise equal rows, the one that has used up the cas is kept, and the one that has used up the
   write is dropped.

The JIT function can pause between any two rows and resume later: it keeps all its state in arrays,
and computing a row's successors twice does no harm.

A row is ``[state, done..., pending..., used...]``. Each answered op in flight has a *slot*: a bit
in ``done`` if it may change the state (a *mutator*), or in ``pending`` if it only reads (an
*observer*). Equal indeterminate ops share a *lane*, a 16-bit counter in ``used``.

The *frontier* has the rows that explain the events so far. When an op completes, they are copied to
the *pool*, and extended there until they include that op. Those *goals* become the next frontier. A
row's *trail* is the order of ops that led to it.
"""

from __future__ import annotations

from typing import Final

import numpy as np

from hearsay.base.jit import inner_jit, jit
from hearsay.checker.linearizability.search.compiled.expand import expand, is_linearized, is_ready
from hearsay.checker.linearizability.search.compiled.problem import (
    ANY,
    CONTINUE,
    EVENT,
    EXPANDED,
    EXPIRE,
    EXPLORED,
    FINISHED,
    FRONTIER_SIZE,
    GOAL,
    GOALS,
    IN_EXPANSION,
    INVOKE,
    LACKS_OP,
    LANE_MEMBERS_MAX,
    MISSES,
    MUTATORS,
    NEW_ROW,
    NO_LANE,
    NO_OP,
    OBSERVERS,
    PAUSED,
    POOL_FULL,
    POOL_SIZE,
    REGISTER,
    RETURNED,
    SEEDED,
    STAMP,
    STEPS_MISSING,
    STUCK,
    TABLE,
    TIED,
    TRAILS,
    TRAILS_FULL,
    TRUNCATED,
    TRUNCATING,
    UNLIMITED_WIDTH,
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
    pending_start,
    step,
    word_of,
)

_TRIES_PER_GOAL: Final = 64
"""A beam tries this many rows for each one that it may keep, and drops the rest; a guess."""


@inner_jit
def _add_in_flight(mode: int, problem: Problem, window: Window, op: int) -> None:
    """Add a newly invoked op to ``window``, the record of the ops in flight."""
    slot = problem.slot_or_lane[op]
    if mode == REGISTER:
        kind = problem.kind[op]
        if problem.put[kind] != ANY:
            window.write_count[problem.put[kind]] += 1
        if problem.is_answered[op] and problem.need[kind] != ANY:
            window.read_count[problem.need[kind]] += 1
    if not problem.is_answered[op]:
        _add_to_lane(mode, problem, window, op)
        return

    window.slot_op[slot] = op
    word = word_of(slot)
    bit = bit_of(slot)
    if problem.predecessor[op] != NO_OP:
        window.masks[TIED, word] |= bit
    if problem.observer[op]:
        window.masks[OBSERVERS, word] |= bit
        return
    _order_equal_mutators(problem, window, op)
    window.masks[MUTATORS, word] |= bit
    if problem.is_unread[op]:
        window.masks[UNREAD, word] |= bit


@inner_jit
def _add_to_lane(mode: int, problem: Problem, window: Window, op: int) -> None:
    """Count the indeterminate ``op`` in its lane, and open the lane if it is the first."""
    lane = problem.slot_or_lane[op]
    if window.lane_op[lane] == NO_OP:
        window.lane_op[lane] = op
        if mode == REGISTER:
            _find_substitutes(problem, window, lane)
    window.lane_count[lane] += 1


@inner_jit
def _order_equal_mutators(problem: Problem, window: Window, op: int) -> None:
    """Note which goes first: ``op``, or each other mutator of its kind in flight (rule 5)."""
    for slot in range(window.slot_op.size):
        other = np.int64(window.slot_op[slot])
        if other == NO_OP or problem.kind[other] != problem.kind[op]:
            continue
        if other == op or problem.observer[other]:
            continue
        returns_first = problem.return_event[op] < problem.return_event[other]
        first, second = (op, other) if returns_first else (other, op)

        # The rule may move ``first`` before ``second``, which must not break process order.
        if problem.predecessor[first] == NO_OP and not problem.has_successor[second]:
            first_slot, second_slot = problem.slot_or_lane[first], problem.slot_or_lane[second]
            window.must_follow[second_slot, word_of(first_slot)] |= bit_of(first_slot)


@inner_jit
def _find_substitutes(problem: Problem, window: Window, lane: int) -> None:
    """Note which indeterminate writes can stand in for which other ops, now that ``lane`` is new.

    "Write 5" can do whatever "cas 1 to 5" can, so ``window.substitute_lane`` maps the lane of the
    cas to the lane of the write (rule 8). Ops that must wait for an earlier op of their process are
    left out.
    """
    op = window.lane_op[lane]
    if problem.predecessor[op] != NO_OP:
        return
    is_write = problem.need[problem.kind[op]] == ANY
    for other in range(window.lane_op.size):
        other_op = window.lane_op[other]
        if other_op == NO_OP or problem.predecessor[other_op] != NO_OP:
            continue
        if problem.put[problem.kind[other_op]] != problem.put[problem.kind[op]]:
            continue
        if is_write:
            window.substitute_lane[other] = lane
        elif problem.need[problem.kind[other_op]] == ANY:
            window.substitute_lane[lane] = other


@inner_jit
def _remove_in_flight(problem: Problem, window: Window, op: int) -> None:
    """Remove a completed op from ``window``, the record of the ops in flight."""
    slot = problem.slot_or_lane[op]
    window.slot_op[slot] = NO_OP
    word = word_of(slot)
    mask = ~bit_of(slot)
    for which in range(window.masks.shape[0]):
        window.masks[which, word] &= mask
    for other in range(window.slot_op.size):
        window.must_follow[other, word] &= mask
    for i in range(window.must_follow.shape[1]):
        window.must_follow[slot, i] = 0


@inner_jit
def _invoke(mode: int, problem: Problem, window: Window, memory: Memory, op: int) -> int:
    """Handle the invocation of ``op``; if it is read-only, linearize it wherever it fits already.

    Return ``CONTINUE`` on success. Two other results mean that nothing was done, and that the call
    must be repeated: ``TRAILS_FULL`` asks for more room to record linearizations, and
    ``STEPS_MISSING`` for state transitions from the Python model.
    """
    scalars = memory.scalars
    observer = problem.is_answered[op] and problem.observer[op]
    slot = np.int64(problem.slot_or_lane[op])
    words = window.masks.shape[1]
    kind = problem.kind[op]
    if observer:
        if memory.trail_op.size - scalars[TRAILS] < scalars[FRONTIER_SIZE]:
            return TRAILS_FULL
        # Look for missing steps before changing anything, as this call is then repeated.
        if mode == TABLE:
            for i in range(scalars[FRONTIER_SIZE]):
                step(mode, problem, memory, memory.frontier[i, STATE], kind)  # It records a miss.
                if scalars[MISSES]:
                    return STEPS_MISSING

    _add_in_flight(mode, problem, window, op)
    if not observer:
        return CONTINUE

    # Mark the observer as pending in each row, and clear that bit again where its answer fits.
    index = pending_start(words) + word_of(slot)
    bit = bit_of(slot)
    for i in range(scalars[FRONTIER_SIZE]):
        memory.frontier[i, index] |= bit
        if problem.predecessor[op] != NO_OP and not is_ready(
            problem, window, slot, memory.frontier[i]
        ):
            continue
        after = step(mode, problem, memory, memory.frontier[i, STATE], kind)
        if after >= 0:
            memory.frontier[i, index] &= ~bit
            memory.frontier_trail[i] = append_to_trail(
                memory, np.int64(memory.frontier_trail[i]), op
            )
    return CONTINUE


@inner_jit
def _free_lane(window: Window, lane: int) -> None:
    """Remove a lane (a group of equal indeterminate ops) from the record of the ops in flight."""
    window.lane_op[lane] = NO_OP
    window.lane_count[lane] = 0
    for other in range(window.substitute_lane.size):
        if other == lane or window.substitute_lane[other] == lane:
            window.substitute_lane[other] = NO_LANE


@inner_jit
def _expire_lane(window: Window, memory: Memory, lane: int) -> None:
    """Forget a lane (a group of equal indeterminate ops) that can no longer affect any answer.

    Each configuration counts how many of these ops took effect. Reset that counter for a new lane.
    """
    _free_lane(window, lane)
    index = lane_index(window.masks.shape[1], lane)
    mask = ~(np.int64(LANE_MEMBERS_MAX) << lane_shift(lane))
    for i in range(memory.scalars[FRONTIER_SIZE]):
        memory.frontier[i, index] &= mask


@inner_jit
def _seed_pool(problem: Problem, window: Window, memory: Memory, op: int) -> bool:
    """Begin to handle the completion of ``op``: copy the current configurations to the work list.

    The work list is ``memory.pool``. Return false if the list is full.
    """
    scalars = memory.scalars
    if not scalars[IN_EXPANSION]:
        scalars[IN_EXPANSION] = 1
        scalars[SEEDED] = scalars[EXPANDED] = scalars[POOL_SIZE] = scalars[GOALS] = 0
        scalars[STAMP] += 1
    words = window.masks.shape[1]
    slot = problem.slot_or_lane[op]
    row = memory.scratch[NEW_ROW]
    while scalars[SEEDED] < scalars[FRONTIER_SIZE]:
        copy(row, memory.frontier[scalars[SEEDED]])
        # Clear the bit of the returning op: every surviving row has linearized it, and its slot
        # will be reused.
        flag = GOAL if is_linearized(problem, window, op, row) else LACKS_OP
        if flag == GOAL:
            row[DONE_START + word_of(slot)] &= ~bit_of(slot)
        i = insert(window, memory, row, flag, words)
        if i == NO_ROOM:
            return False
        if i >= 0:
            memory.pool_trail[i] = memory.frontier_trail[scalars[SEEDED]]
        scalars[SEEDED] += 1
    return True


@inner_jit
def _is_linearized_everywhere(problem: Problem, window: Window, memory: Memory, op: int) -> bool:
    """Return whether ``op`` has taken effect in all current configurations."""
    for i in range(memory.scalars[FRONTIER_SIZE]):
        if not is_linearized(problem, window, op, memory.frontier[i]):
            return False
    return True


@inner_jit
def _linearize(
    mode: int, problem: Problem, window: Window, memory: Memory, op: int, width: int, pause_at: int
) -> int:
    """Extend each configuration in all possible ways to include ``op``, which is now completing.

    The results replace the current configurations. Return ``CONTINUE`` on success, ``STUCK`` if
    there are no results, or another status code if the JIT function must stop early. It pauses
    once ``scalars[EXPLORED]`` has reached ``pause_at``.
    """
    scalars = memory.scalars
    if not _seed_pool(problem, window, memory, op):
        return POOL_FULL
    status = _expand_pool(mode, problem, window, memory, op, width, pause_at)
    if status != CONTINUE:
        return status
    if not scalars[GOALS]:
        return STUCK

    rows = 0
    for i in range(scalars[POOL_SIZE]):
        if memory.pool_flag[i] == GOAL:
            copy(memory.frontier[rows], memory.pool[i])
            memory.frontier_trail[rows] = memory.pool_trail[i]
            rows += 1
    scalars[FRONTIER_SIZE] = rows
    scalars[IN_EXPANSION] = 0
    return CONTINUE


@inner_jit
def _expand_pool(
    mode: int, problem: Problem, window: Window, memory: Memory, op: int, width: int, pause_at: int
) -> int:
    """Expand the rows of the pool that lack ``op``; return ``CONTINUE``, or why it must pause."""
    scalars = memory.scalars
    # Expanding one row adds at most this many entries to ``trail_op``.
    trail_entries = (window.slot_op.size + window.lane_op.size + 1) * (window.slot_op.size + 2)
    while scalars[EXPANDED] < scalars[POOL_SIZE]:
        i = scalars[EXPANDED]
        if memory.pool_flag[i] == LACKS_OP:
            is_beam_full = scalars[GOALS] >= width or i >= _TRIES_PER_GOAL * width
            if width != UNLIMITED_WIDTH and is_beam_full:  # Drop the remaining rows.
                if not scalars[TRUNCATED]:  # The engine saves the frontier, then calls again.
                    return TRUNCATING
                break
            if scalars[EXPLORED] >= pause_at:
                return PAUSED
            if memory.trail_op.size - scalars[TRAILS] < trail_entries:
                return TRAILS_FULL
            if not expand(mode, problem, window, memory, i, op):
                return POOL_FULL
            if scalars[MISSES]:
                return STEPS_MISSING
        scalars[EXPANDED] += 1
    return CONTINUE


@inner_jit
def _clear_slot(problem: Problem, memory: Memory, op: int) -> None:
    """Clear the bit of a completed op in all configurations, which have all linearized it already.

    Distinct configurations stay distinct, so there are no duplicates to remove.
    """
    index = DONE_START + word_of(problem.slot_or_lane[op])
    mask = ~bit_of(problem.slot_or_lane[op])
    for i in range(memory.scalars[FRONTIER_SIZE]):
        memory.frontier[i, index] &= mask


@jit
def advance(
    mode: int,
    problem: Problem,
    window: Window,
    memory: Memory,
    width: int,
    work_max: int,
    until: int,
) -> int:
    """Advance the search; return why it stopped, as a status code of ``problem.py``.

    Args:
        width: The beam width. When an op completes, stop once this many configurations explain its
            answer, unless it is ``UNLIMITED_WIDTH``.
        work_max: Pause after making this many configurations.
        until: Pause before the event (invocation, completion or expiry) with this number.
    """
    scalars = memory.scalars
    pause_at = scalars[EXPLORED] + work_max
    last = problem.event_type.size
    while scalars[EVENT] < last:
        if scalars[EVENT] == until:
            return PAUSED
        subject = np.int64(problem.event_subject[scalars[EVENT]])
        status = CONTINUE
        if problem.event_type[scalars[EVENT]] == INVOKE:
            status = _invoke(mode, problem, window, memory, subject)
        elif problem.event_type[scalars[EVENT]] == EXPIRE:
            _expire_lane(window, memory, subject)
        else:
            # Usually all rows have linearized the op already, and no new row is needed.
            if scalars[IN_EXPANSION] or not _is_linearized_everywhere(
                problem, window, memory, subject
            ):
                status = _linearize(mode, problem, window, memory, subject, width, pause_at)
            else:
                _clear_slot(problem, memory, subject)
            if status == CONTINUE:
                scalars[RETURNED] += 1
                _remove_in_flight(problem, window, subject)
        if status != CONTINUE:
            return status
        scalars[EVENT] += 1
    return FINISHED


@jit
def rebuild_window(mode: int, problem: Problem, window: Window, event: int) -> None:
    """Fill the empty ``window`` with the ops in flight just before event number ``event``."""
    for i in range(event):
        subject = np.int64(problem.event_subject[i])
        if problem.event_type[i] == INVOKE:
            _add_in_flight(mode, problem, window, subject)
        elif problem.event_type[i] == EXPIRE:
            _free_lane(window, subject)
        else:
            _remove_in_flight(problem, window, subject)
