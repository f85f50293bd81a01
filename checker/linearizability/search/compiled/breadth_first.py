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
*observer*). Equal indeterminate ops share a *lane*, a 16-bit counter in ``used``. With ``words``
words in each mask, slot s is in the word ``1 + (s >> 6)`` or ``1 + words + (s >> 6)``, and lane l
is in ``1 + 2 * words + (l >> 2)``.

The *frontier* has the rows that explain the events so far. When an op completes, they are copied to
the *pool*, and extended there until they include that op. Those *goals* become the next frontier. A
row's *trail* is the order of ops that led to it.
"""

from __future__ import annotations

import numpy as np

from hearsay.base.jit import inner_jit, jit
from hearsay.checker.linearizability.search.compiled.expand import expand, is_linearized, is_ready
from hearsay.checker.linearizability.search.compiled.problem import (
    ANY,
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
    LANE_BITS,
    MISSES,
    MUTATORS,
    OBSERVERS,
    PAUSED,
    PENDING,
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
    step,
)


@inner_jit
def _add_in_flight(mode: int, problem: Problem, window: Window, op: int) -> None:
    """Add a newly invoked op to ``window``, the record of the ops in flight."""
    slot = problem.slot[op]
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
    word = slot >> 6
    bit = bit_of(slot)
    if problem.predecessor[op] >= 0:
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
    lane = problem.slot[op]
    if window.lane_op[lane] < 0:
        window.lane_op[lane] = op
        if mode == REGISTER:
            _find_writers(problem, window, lane)
    window.lane_count[lane] += 1


@inner_jit
def _order_equal_mutators(problem: Problem, window: Window, op: int) -> None:
    """Note which goes first: ``op``, or each other mutator of its kind in flight (rule 5)."""
    # Rule 5 swaps two ops of one kind.  The swap must not break process order: the op that moves
    # earlier must have no predecessor (``predecessor``), and the other no successor
    # (``has_successor``).
    slot = problem.slot[op]
    for other in range(window.slot_op.size):
        other_op = window.slot_op[other]
        if other_op < 0 or other_op == op or problem.kind[other_op] != problem.kind[op]:
            continue
        if problem.observer[other_op]:
            continue
        if problem.return_event[other_op] < problem.return_event[op]:
            if problem.predecessor[other_op] < 0 and not problem.has_successor[op]:
                window.preferred[slot, other >> 6] |= bit_of(other)
        elif problem.predecessor[op] < 0 and not problem.has_successor[other_op]:
            window.preferred[other, slot >> 6] |= bit_of(slot)


@inner_jit
def _find_writers(problem: Problem, window: Window, lane: int) -> None:
    """Note which indeterminate writes can stand in for which other ops, now that ``lane`` is new.

    A lane is a group of indeterminate ops with equal calls. "Write 5" can do whatever "cas 1 to 5"
    can, so ``window.lane_writer`` maps the lane of the cas to the lane of the write (rule 8 in the
    module's docstring). Ops that must wait for an earlier op of their process are left out.
    """
    op = window.lane_op[lane]
    if problem.predecessor[op] >= 0:
        return
    is_write = problem.need[problem.kind[op]] == ANY
    for other in range(window.lane_op.size):
        other_op = window.lane_op[other]
        if other_op < 0 or problem.predecessor[other_op] >= 0:
            continue
        if problem.put[problem.kind[other_op]] != problem.put[problem.kind[op]]:
            continue
        if is_write:
            window.lane_writer[other] = lane
        elif problem.need[problem.kind[other_op]] == ANY:
            window.lane_writer[lane] = other


@inner_jit
def _remove_in_flight(problem: Problem, window: Window, op: int) -> None:
    """Remove a completed op from ``window``, the record of the ops in flight."""
    slot = problem.slot[op]
    window.slot_op[slot] = -1
    word = slot >> 6
    mask = ~bit_of(slot)
    for row in range(window.masks.shape[0]):
        window.masks[row, word] &= mask
    for other in range(window.slot_op.size):
        window.preferred[other, word] &= mask
    for i in range(window.preferred.shape[1]):
        window.preferred[slot, i] = 0


@inner_jit
def _invoke(mode: int, problem: Problem, window: Window, memory: Memory, op: int) -> int:
    """Handle the invocation of ``op``; if it is read-only, linearize it wherever it fits already.

    Return ``FINISHED`` on success. Two other results mean that nothing was done, and that the call
    must be repeated: ``TRAILS_FULL`` asks for more room to record linearizations, and
    ``STEPS_MISSING`` for state transitions from the Python model.
    """
    scalars = memory.scalars
    observer = problem.is_answered[op] and problem.observer[op]
    slot = np.int64(problem.slot[op])
    words = window.masks.shape[1]
    kind = problem.kind[op]
    if observer:
        if memory.trail_op.size - scalars[TRAILS] < scalars[FRONTIER_SIZE]:
            return TRAILS_FULL
        # Look for missing steps before changing anything, as this call is then repeated.
        if mode == TABLE:
            for i in range(scalars[FRONTIER_SIZE]):
                # The result is never read: the call only records a miss.
                memory.scratch[4, 0] = step(mode, problem, memory, memory.frontier[i, 0], kind)
                if scalars[MISSES]:
                    return STEPS_MISSING

    _add_in_flight(mode, problem, window, op)
    if not observer:
        return FINISHED

    # Mark the observer as pending in each row, and clear that bit again where its answer fits.
    word = 1 + words + (slot >> 6)
    bit = bit_of(slot)
    for i in range(scalars[FRONTIER_SIZE]):
        memory.frontier[i, word] |= bit
        if problem.predecessor[op] >= 0 and not is_ready(problem, window, slot, memory.frontier[i]):
            continue
        after = step(mode, problem, memory, memory.frontier[i, 0], kind)
        if after >= 0:
            memory.frontier[i, word] &= ~bit
            memory.frontier_trail[i] = append_to_trail(
                memory, np.int64(memory.frontier_trail[i]), op
            )
    return FINISHED


@inner_jit
def _free_lane(window: Window, lane: int) -> None:
    """Remove a lane (a group of equal indeterminate ops) from the record of the ops in flight."""
    window.lane_op[lane] = -1
    window.lane_count[lane] = 0
    for other in range(window.lane_writer.size):
        if other == lane or window.lane_writer[other] == lane:
            window.lane_writer[other] = -1


@inner_jit
def _expire_lane(window: Window, memory: Memory, lane: int) -> None:
    """Forget a lane (a group of equal indeterminate ops) that can no longer affect any answer.

    Each configuration counts how many of these ops took effect. Reset that counter for a new lane.
    """
    _free_lane(window, lane)
    word = 1 + 2 * window.masks.shape[1] + (lane >> 2)
    mask = ~(np.int64(0xFFFF) << np.int64(LANE_BITS * (lane & 3)))
    for i in range(memory.scalars[FRONTIER_SIZE]):
        memory.frontier[i, word] &= mask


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
    slot = problem.slot[op]
    row = memory.scratch[0]
    while scalars[SEEDED] < scalars[FRONTIER_SIZE]:
        copy(row, memory.frontier[scalars[SEEDED]])
        # Clear the bit of the returning op: every surviving row has linearized it, and its slot
        # will be reused.
        flag = GOAL if is_linearized(problem, window, op, row) else PENDING
        if flag == GOAL:
            row[1 + (slot >> 6)] &= ~bit_of(slot)
        i = insert(window, memory, row, flag, words)
        if i == NO_ROOM:
            return False
        if i >= 0:
            memory.pool_trail[i] = memory.frontier_trail[scalars[SEEDED]]
        scalars[SEEDED] += 1
    return True


@inner_jit
def _is_done(problem: Problem, window: Window, memory: Memory, op: int) -> bool:
    """Return whether ``op`` has taken effect in all current configurations."""
    for i in range(memory.scalars[FRONTIER_SIZE]):
        if not is_linearized(problem, window, op, memory.frontier[i]):
            return False
    return True


@inner_jit
def _linearize(
    mode: int, problem: Problem, window: Window, memory: Memory, op: int, width: int, limit: int
) -> int:
    """Extend each configuration in all possible ways to include ``op``, which is now completing.

    The results replace the current configurations. Return ``FINISHED`` on success, ``STUCK`` if
    there are no results, or another status code if the JIT function must stop early.
    """
    scalars = memory.scalars
    if not _seed_pool(problem, window, memory, op):
        return POOL_FULL
    status = _expand_pool(mode, problem, window, memory, op, width, limit)
    if status != FINISHED:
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
    return FINISHED


@inner_jit
def _expand_pool(
    mode: int, problem: Problem, window: Window, memory: Memory, op: int, width: int, limit: int
) -> int:
    """Expand the rows of the pool that lack ``op``; return ``FINISHED``, or why it must pause."""
    scalars = memory.scalars
    # Expanding one row adds at most this many entries to ``trail_op``.
    trail_entries = (window.slot_op.size + window.lane_op.size + 1) * (window.slot_op.size + 2)
    while scalars[EXPANDED] < scalars[POOL_SIZE]:
        i = scalars[EXPANDED]
        if memory.pool_flag[i] == PENDING:
            # Drop the remaining rows once enough were found, or too many were tried.
            if width and (scalars[GOALS] >= width or i >= 64 * width):
                if not scalars[TRUNCATED]:  # The engine saves the frontier, then calls again.
                    return TRUNCATING
                break
            if scalars[EXPLORED] >= limit:
                return PAUSED
            if memory.trail_op.size - scalars[TRAILS] < trail_entries:
                return TRAILS_FULL
            if not expand(mode, problem, window, memory, i, op):
                return POOL_FULL
            if scalars[MISSES]:
                return STEPS_MISSING
        scalars[EXPANDED] += 1
    return FINISHED


@inner_jit
def _clear_slot(problem: Problem, memory: Memory, op: int) -> None:
    """Clear the bit of a completed op in all configurations, which have all linearized it already.

    Distinct configurations stay distinct, so there are no duplicates to remove.
    """
    word = 1 + (problem.slot[op] >> 6)
    mask = ~bit_of(problem.slot[op])
    for i in range(memory.scalars[FRONTIER_SIZE]):
        memory.frontier[i, word] &= mask


@jit
def advance(
    mode: int, problem: Problem, window: Window, memory: Memory, width: int, work: int, until: int
) -> int:
    """Advance the search; return why it stopped, as a status code of ``problem.py``.

    Args:
        width: The beam width. When an op completes, stop once this many configurations explain its
            answer; 0 means find all.
        work: Pause after making this many configurations.
        until: Pause before the event (invocation, completion or expiry) with this number.
    """
    scalars = memory.scalars
    limit = scalars[EXPLORED] + work
    last = problem.event_type.size
    while scalars[EVENT] < last:
        if scalars[EVENT] == until:
            return PAUSED
        op = np.int64(problem.event_op[scalars[EVENT]])
        status = FINISHED
        if problem.event_type[scalars[EVENT]] == INVOKE:
            status = _invoke(mode, problem, window, memory, op)
        elif problem.event_type[scalars[EVENT]] == EXPIRE:
            # For this type of event, ``op`` is the number of a lane.
            _expire_lane(window, memory, op)
        else:
            # Usually all rows have linearized the op already, and no new row is needed.
            if scalars[IN_EXPANSION] or not _is_done(problem, window, memory, op):
                status = _linearize(mode, problem, window, memory, op, width, limit)
            else:
                _clear_slot(problem, memory, op)
            if status == FINISHED:
                scalars[RETURNED] += 1
                _remove_in_flight(problem, window, op)
        if status != FINISHED:
            return status
        scalars[EVENT] += 1
    return FINISHED


@jit
def rebuild_window(mode: int, problem: Problem, window: Window, event: int) -> None:
    """Fill the empty ``window`` with the ops in flight just before event number ``event``."""
    for i in range(event):
        op = np.int64(problem.event_op[i])
        if problem.event_type[i] == INVOKE:
            _add_in_flight(mode, problem, window, op)
        elif problem.event_type[i] == EXPIRE:
            # For this type of event, ``op`` is the number of a lane.
            _free_lane(window, op)
        else:
            _remove_in_flight(problem, window, op)
