"""Search depth first, as Porcupine does, alongside the breadth-first search.

This is the algorithm of Wing & Gong (1993) with the memoization of Lowe (2017): linearize any
operation that may come next, go on from there, and go back where nothing can follow.  It is the
faster search if its early choices are good; ``engine.py`` alternates the two.

An operation may come next if it was invoked before the first return of an operation that is not
linearized yet.  That return is the *deadline*.  A read-only operation is linearized as soon as the
state fits its answer, since that cannot do harm; so only the order of the others is searched.

A row
-----

Answered operations are numbered in the order of invocation.  One configuration is a row of words:

      0       1       2 ... W+1                             W+2 ...
    +-------+-------+-------------------------------------+---------------------------------------+
    | state | first | done                                | used                                  |
    +-------+-------+-------------------------------------+---------------------------------------+

* ``first`` is the number of the first operation that is not linearized yet.
* ``done`` has W words of bits.  Bit ``i % (64 * W)`` is set if a later operation i is linearized.
* ``used`` has one word for each *group* (indeterminate operations with equal calls).  It counts
  how many of them have taken effect.

An operation cannot be linearized yet if it began after operation number ``first`` ended. So
``done`` is a ring buffer, sized for the most invocations that occur while one operation is open.

An example
----------

A register holds nil.  There are three answered operations.  Below, "--2" means only bit 2 is set.

    0  write 1      |-----------|
    1  write 2        |-----------------|
    2  read -> 1              |-------------|           time -->

    row                      deadline
    nil, first 0, done ---   return of 0   The read does not fit yet.  Try 0 next:
    1,   first 1, done --2   return of 1   The read fits already.  Now 1 must follow:
    2,   first 3                           All are linearized, in the order 0, 2, 1.

Had operation 2 read 3, no order could include it, so every attempt would end at its return at the
latest.  The search reports the latest deadline that it reached as the first impossible answer.
"""

from __future__ import annotations

from typing import Final

import numpy as np

from hearsay.checker.base import Budget
from hearsay.checker.jit.decorators import noalloc_inner_jit, noalloc_jit
from hearsay.checker.linearizability.answer import Answer, Linearizable
from hearsay.checker.linearizability.search.compiled.counterexample import (
    CompiledCounterexample,
    count_completed_before,
)
from hearsay.checker.linearizability.search.compiled.layout import Operations, lay_out_dfs
from hearsay.checker.linearizability.search.compiled.problem import (
    DEADLINE,
    DEPTH,
    EXPLORED,
    FINISHED,
    MISSES,
    PAUSED,
    POOL_FULL,
    POOL_SIZE,
    SCALAR_COUNT,
    STEPS_MISSING,
    STUCK,
    DfsMemory,
    DfsProblem,
)
from hearsay.checker.linearizability.search.compiled.rows import bit_of, copy, mix, step
from hearsay.checker.linearizability.search.compiled.steps import (
    INITIAL_STEPS,
    MISSES_MAX,
    MODEL_STEP_COST,
    Step,
    add_known_steps,
    add_missing_steps,
)
from hearsay.histories.columns import Int64s
from hearsay.histories.op import FOREVER

# The offsets of the parts of a row, in words: see the picture above.
_STATE: Final = 0
_FIRST: Final = 1
_DONE: Final = 2
"""The index, in a configuration's array of words, where the bitmask of linearized ops begins."""
_NEVER: Final = 2**31 - 1
_INITIAL_ROWS: Final = 1 << 10


class DepthFirst:
    """A depth-first search that does a given amount of work at a time, and can be resumed."""

    def __init__(self, operations: Operations, budget: Budget, step: Step | None) -> None:
        self._problem = problem = lay_out_dfs(operations)
        self._operations = operations
        self._mode = operations.mode
        self._is_full = False
        self._budget = budget
        self._step = step
        words = _DONE + problem.bits.size // 64 + problem.member_offset.size - 1
        depth = problem.invoke_event.size + problem.member_invoke_event.size + 1
        memory = DfsMemory(
            scalars=np.zeros(SCALAR_COUNT, dtype=np.int64),
            pool=np.empty((_INITIAL_ROWS, words), dtype=np.int64),
            deadline=np.empty(_INITIAL_ROWS, dtype=np.int32),
            buckets=np.zeros(2 * _INITIAL_ROWS, dtype=np.int32),
            path=np.empty(depth, dtype=np.int32),
            choice=np.empty(depth, dtype=np.int32),
            step_keys=np.full(INITIAL_STEPS, -1, dtype=np.int64),
            step_values=np.zeros(INITIAL_STEPS, dtype=np.int64),
            misses=np.zeros(MISSES_MAX, dtype=np.int64),
            scratch=np.zeros(words, dtype=np.int64),
        )
        memory.scratch[_STATE] = operations.initial
        self._memory = add_known_steps(memory, operations.steps)

    def answer_within(self, work: int) -> Answer[CompiledCounterexample] | None:
        """Advance the search for a while; return the answer, or None if there is none yet.

        ``work`` is the number of configurations to try. Each call of the Python model counts as
        ``MODEL_STEP_COST`` configurations.
        """
        scalars = self._memory.scalars
        until = int(scalars[EXPLORED]) + work
        while not self._is_full:
            status = advance(self._mode, self._problem, self._memory, until)
            if status == STEPS_MISSING:
                assert self._step is not None, "no model to ask for a missing state transition"
                until -= MODEL_STEP_COST * int(scalars[MISSES])
                self._memory = add_missing_steps(self._memory, self._problem.need.size, self._step)
            elif status == POOL_FULL:
                self._is_full = not self._try_grow()
            elif status == FINISHED:
                return Linearizable(lambda: np.zeros(0, dtype=np.int64), int(scalars[EXPLORED]))
            else:
                return self._counterexample() if status == STUCK else None
        return None

    def _try_grow(self) -> bool:
        """Try to make room for four times as many configurations; return False if over budget."""
        old = self._memory
        rows, words = old.pool.shape
        if (
            4 * rows > self._budget.states_max
            or 4 * rows * (8 * words + 12) > self._budget.bytes_max
        ):
            return False
        self._memory = old._replace(
            pool=np.empty((4 * rows, words), dtype=np.int64),
            deadline=np.empty(4 * rows, dtype=np.int32),
            buckets=np.zeros(8 * rows, dtype=np.int32),
        )
        self._memory.pool[:rows] = old.pool
        self._memory.deadline[:rows] = old.deadline
        _rehash(self._memory)
        return True

    def _counterexample(self) -> CompiledCounterexample:
        """Return the proof of a violation after the search has tried all configurations.

        The proof names the earliest completion that no configuration got past.
        """
        memory, operations = self._memory, self._operations
        rows = int(memory.scalars[POOL_SIZE])
        latest = memory.scalars[DEADLINE]
        ends = memory.pool[:rows][memory.deadline[:rows] == latest, _STATE]
        answered = np.flatnonzero(operations.completed != FOREVER)
        row = int(answered[self._problem.return_event == latest][0])
        return CompiledCounterexample(
            row=row,
            returned=count_completed_before(operations, row),
            configurations=int(memory.scalars[EXPLORED]),
            dead_ends=tuple((state, ()) for state in np.unique(ends).tolist()),
        )


@noalloc_inner_jit
def _is_done(problem: DfsProblem, row: Int64s, op: int) -> bool:
    i = op % problem.bits.size
    return op < row[_FIRST] or row[_DONE + (i >> 6)] & bit_of(i) != 0


@noalloc_inner_jit
def _flip(problem: DfsProblem, row: Int64s, op: int) -> None:
    """Flip the bit that marks ``op`` as linearized in the configuration ``row``.

    The bits form a ring buffer. Once all earlier ops are linearized too, ``_linearize_reads`` flips
    this bit back, so that a later op can use it.
    """
    i = op % problem.bits.size
    row[_DONE + (i >> 6)] ^= bit_of(i)


@noalloc_inner_jit
def _linearize_reads(mode: int, problem: DfsProblem, memory: DfsMemory, row: Int64s) -> int:
    """Linearize every read-only op whose answer fits the state of the configuration ``row``.

    Return its *deadline*: the event number of the earliest completion among the ops that are still
    not linearized.
    """
    deadline = np.int64(_NEVER)
    op = row[_FIRST]
    while op < problem.invoke_event.size and problem.invoke_event[op] < deadline:
        if not _is_done(problem, row, op):
            before = np.int64(problem.predecessor[op])
            if (
                problem.observer[op]
                and (before < 0 or _is_done(problem, row, before))
                and step(mode, problem, memory, row[_STATE], problem.op_kind[op]) >= 0
            ):
                _flip(problem, row, op)
            else:
                deadline = min(deadline, np.int64(problem.return_event[op]))
        # Free the bit at once: this loop may go on to an op that has the same one in the ring.
        if op == row[_FIRST] and _is_done(problem, row, op):
            _flip(problem, row, op)
            row[_FIRST] += 1
        op += 1
    return deadline


@noalloc_inner_jit
def _find_bucket(memory: DfsMemory, row: Int64s) -> int:
    """Return the hash table index that holds the configuration ``row``, or where it would go."""
    key = np.int64(0)
    for word in range(row.size):
        key = mix(key ^ row[word])
    mask = memory.buckets.size - 1
    i = key & mask
    while memory.buckets[i]:
        known = memory.buckets[i] - 1
        word = 0
        while word < row.size and memory.pool[known, word] == row[word]:
            word += 1
        if word == row.size:
            return i
        i = (i + 1) & mask
    return i


@noalloc_jit
def _rehash(memory: DfsMemory) -> None:
    """Enter all configurations of ``memory.pool`` into the empty hash table ``memory.buckets``."""
    for i in range(memory.scalars[POOL_SIZE]):
        memory.buckets[_find_bucket(memory, memory.pool[i])] = i + 1


@noalloc_inner_jit
def _try_answered(mode: int, problem: DfsProblem, memory: DfsMemory, i: int, op: int) -> bool:
    """Try to linearize the answered ``op`` next; return false if it cannot come next.

    Start from the configuration ``memory.pool[i]``, and write the result to ``memory.scratch``.
    """
    row = memory.pool[i]
    before = np.int64(problem.predecessor[op])
    if problem.observer[op] or _is_done(problem, row, op):
        return False
    if before >= 0 and not _is_done(problem, row, before):
        return False
    after = step(mode, problem, memory, row[_STATE], problem.op_kind[op])
    if after < 0:
        return False
    copy(memory.scratch, row)
    memory.scratch[_STATE] = after
    _flip(problem, memory.scratch, op)
    return True


@noalloc_inner_jit
def _try_group(mode: int, problem: DfsProblem, memory: DfsMemory, i: int, group: int) -> bool:
    """Try to linearize one more op of ``group``, a set of indeterminate ops with equal calls.

    Start from the configuration ``memory.pool[i]``, and write the result to ``memory.scratch``.
    Return false if no op of the group can come next, or if it would not change the state.
    """
    row = memory.pool[i]
    word = row.size - (problem.member_offset.size - 1) + group
    member = problem.member_offset[group] + row[word]
    if (
        member == problem.member_offset[group + 1]
        or problem.member_invoke_event[member] > memory.deadline[i]
    ):
        return False
    before = np.int64(problem.member_predecessor[member])
    if before >= 0 and not _is_done(problem, row, before):
        return False
    after = step(mode, problem, memory, row[_STATE], problem.member_kind[member])
    if after < 0 or after == row[_STATE]:
        return False
    copy(memory.scratch, row)
    memory.scratch[_STATE] = after
    memory.scratch[word] += 1
    return True


@noalloc_inner_jit
def _push(memory: DfsMemory, bucket: int, deadline: int) -> None:
    """Record the configuration ``memory.scratch`` as visited, and push it onto the search stack."""
    scalars = memory.scalars
    i, depth = scalars[POOL_SIZE], scalars[DEPTH]
    copy(memory.pool[i], memory.scratch)
    memory.deadline[i] = deadline
    memory.buckets[bucket] = i + 1
    memory.path[depth] = i
    memory.choice[depth] = memory.scratch[_FIRST]
    scalars[POOL_SIZE], scalars[DEPTH] = i + 1, depth + 1
    scalars[DEADLINE] = max(scalars[DEADLINE], deadline)


@noalloc_inner_jit
def _next_successor(mode: int, problem: DfsProblem, memory: DfsMemory) -> int:
    """Build the next configuration to visit, in ``memory.scratch``; backtrack where necessary.

    The new configuration is the top of the search stack plus one op; answered ops are tried before
    indeterminate ones. Return ``FINISHED`` once it is built (the search itself goes on), ``STUCK``
    if nothing is left to try, or ``STEPS_MISSING`` if the caller must first get a state transition
    from the Python model. ``mode`` is the type of model: ``REGISTER``, ``COUNTER`` or ``TABLE``.
    """
    scalars, answered = memory.scalars, problem.invoke_event.size
    while scalars[DEPTH]:
        top = scalars[DEPTH] - 1
        i, choice = np.int64(memory.path[top]), np.int64(memory.choice[top])
        if choice < answered and problem.invoke_event[choice] > memory.deadline[i]:
            choice = np.int64(answered)
        if choice == answered + problem.member_offset.size - 1:
            scalars[DEPTH] = top
            continue
        if choice < answered:
            can_follow = _try_answered(mode, problem, memory, i, choice)
        else:
            can_follow = _try_group(mode, problem, memory, i, choice - answered)
        memory.choice[top] = choice
        if scalars[MISSES]:
            return STEPS_MISSING
        if can_follow:
            return FINISHED
        memory.choice[top] = choice + 1
    return STUCK


@noalloc_jit
def advance(mode: int, problem: DfsProblem, memory: DfsMemory, until: int) -> int:
    """Advance the search; return why it stopped, as a status code of ``problem.py``.

    On the first call, ``memory.scratch`` must hold the initial configuration. The search pauses
    when its total count of configurations reaches ``until``.
    """
    scalars = memory.scalars
    while scalars[EXPLORED] < until:
        if scalars[POOL_SIZE]:
            status = _next_successor(mode, problem, memory)
            if status != FINISHED:
                return status
        deadline = _linearize_reads(mode, problem, memory, memory.scratch)
        if scalars[MISSES]:
            return STEPS_MISSING
        if memory.scratch[_FIRST] == problem.invoke_event.size:
            return FINISHED
        bucket = _find_bucket(memory, memory.scratch)
        if not memory.buckets[bucket] and scalars[POOL_SIZE] == memory.pool.shape[0]:
            return POOL_FULL
        if scalars[DEPTH]:  # The JIT function lacked neither steps nor memory: no retry is needed.
            memory.choice[scalars[DEPTH] - 1] += 1
        if not memory.buckets[bucket]:
            _push(memory, bucket, deadline)
        scalars[EXPLORED] += 1
    return PAUSED
