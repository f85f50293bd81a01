"""Search depth first, as Porcupine does, alongside the breadth-first search.

This is the algorithm of Wing & Gong (1993) with the memoization of Lowe (2017): linearize any
operation that may come next, go on from there, and go back where nothing can follow.  It is the
faster search if its early guesses are good; ``engine.py`` alternates the two.

An operation may come next if it was invoked before the first return of an operation that is not
linearized yet.  That return is the *deadline*.  A read-only operation is linearized as soon as the
state fits its answer, since that cannot do harm; so only the order of the others is guessed.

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
    nil, first 0, done ---   return of 0   The read does not fit yet.  Guess that 0 comes next:
    1,   first 1, done --2   return of 1   The read fits already.  Now 1 must follow:
    2,   first 3                           All are linearized, in the order 0, 2, 1.

Had operation 2 read 3, no order could include it, so every attempt would end at its return at the
latest.  The search reports the latest deadline that it reached as the first impossible answer.
"""

from __future__ import annotations

from typing import Final

import numpy as np

from hearsay.checker.base import Budget
from hearsay.checker.kernels.jit import bare_inner_jit, bare_jit
from hearsay.checker.linearizability.answer import Answer, Linearizable
from hearsay.checker.linearizability.search.compiled.counterexample import (
    CompiledCounterexample,
    ended_before,
)
from hearsay.checker.linearizability.search.compiled.layout import Operations, lay_out_guess
from hearsay.checker.linearizability.search.compiled.problem import (
    DEADLINE,
    DEPTH,
    EXPLORED,
    FINISHED,
    FULL,
    MISSES,
    PAUSED,
    POOL,
    SCALARS,
    STEPS_MISSING,
    STUCK,
    Guess,
    Tried,
)
from hearsay.checker.linearizability.search.compiled.rows import bit_of, copy, mix, step
from hearsay.checker.linearizability.search.compiled.steps import (
    MISSES_MAX,
    STEP_COSTS,
    STEPS_AT_FIRST,
    Step,
    with_known,
    with_steps,
)
from hearsay.histories.columns import Int64s
from hearsay.histories.op import FOREVER

# The offsets of the parts of a row, in words: see the picture above.
_STATE: Final = 0
_FIRST: Final = 1
_DONE: Final = 2
"""The index, in a configuration's array of words, where the bitmask of linearized ops begins."""
_NEVER: Final = 2**31 - 1
_ROWS_AT_FIRST: Final = 1 << 10


class DepthFirst:
    """A depth-first search that does a given amount of work at a time, and can be resumed."""

    def __init__(self, operations: Operations, budget: Budget, step: Step | None) -> None:
        self._guess = guess = lay_out_guess(operations)
        self._operations = operations
        self._mode = operations.mode
        self._is_full = False
        self._budget = budget
        self._step = step
        words = _DONE + guess.bits.size // 64 + guess.member_from.size - 1
        depth = guess.begun.size + guess.member_begun.size + 1
        tried = Tried(
            scalars=np.zeros(SCALARS, dtype=np.int64),
            pool=np.empty((_ROWS_AT_FIRST, words), dtype=np.int64),
            deadline=np.empty(_ROWS_AT_FIRST, dtype=np.int32),
            places=np.zeros(2 * _ROWS_AT_FIRST, dtype=np.int32),
            path=np.empty(depth, dtype=np.int32),
            choice=np.empty(depth, dtype=np.int32),
            step_keys=np.full(STEPS_AT_FIRST, -1, dtype=np.int64),
            step_values=np.zeros(STEPS_AT_FIRST, dtype=np.int64),
            misses=np.zeros(MISSES_MAX, dtype=np.int64),
            scratch=np.zeros(words, dtype=np.int64),
        )
        tried.scratch[_STATE] = operations.initial
        self._tried = with_known(tried, operations.steps)

    def answer_within(self, work: int) -> Answer[CompiledCounterexample] | None:
        """Advance the search for a while; return the answer, or None if there is none yet.

        ``work`` is the number of configurations to try. Each call of the Python model counts as
        ``STEP_COSTS`` configurations.
        """
        scalars = self._tried.scalars
        until = int(scalars[EXPLORED]) + work
        while not self._is_full:
            status = advance(self._mode, self._guess, self._tried, until)
            if status == STEPS_MISSING:
                assert self._step is not None, "no model to ask for a missing state transition"
                until -= STEP_COSTS * int(scalars[MISSES])
                self._tried = with_steps(self._tried, self._guess.need.size, self._step)
            elif status == FULL:
                self._is_full = not self._has_grown()
            elif status == FINISHED:
                return Linearizable(lambda: np.zeros(0, dtype=np.int64), int(scalars[EXPLORED]))
            else:
                return self._refuted() if status == STUCK else None
        return None

    def _has_grown(self) -> bool:
        """Try to make room for four times as many configurations; return False if over budget."""
        old = self._tried
        rows, words = old.pool.shape
        if (
            4 * rows > self._budget.states_max
            or 4 * rows * (8 * words + 12) > self._budget.bytes_max
        ):
            return False
        self._tried = old._replace(
            pool=np.empty((4 * rows, words), dtype=np.int64),
            deadline=np.empty(4 * rows, dtype=np.int32),
            places=np.zeros(8 * rows, dtype=np.int32),
        )
        self._tried.pool[:rows] = old.pool
        self._tried.deadline[:rows] = old.deadline
        _find_places(self._tried)
        return True

    def _refuted(self) -> CompiledCounterexample:
        """Return the proof of a violation after the search has tried all configurations.

        The proof names the earliest completion that no configuration got past.
        """
        tried, operations = self._tried, self._operations
        rows = int(tried.scalars[POOL])
        latest = tried.scalars[DEADLINE]
        ends = tried.pool[:rows][tried.deadline[:rows] == latest, _STATE]
        answered = np.flatnonzero(operations.completed != FOREVER)
        row = int(answered[self._guess.ended == latest][0])
        return CompiledCounterexample(
            row=row,
            returned=ended_before(operations, row),
            configurations=int(tried.scalars[EXPLORED]),
            ends=tuple((state, ()) for state in np.unique(ends).tolist()),
        )


@bare_inner_jit
def _is_done(guess: Guess, row: Int64s, op: int) -> bool:
    at = op % guess.bits.size
    return op < row[_FIRST] or row[_DONE + (at >> 6)] & bit_of(at) != 0


@bare_inner_jit
def _flip(guess: Guess, row: Int64s, op: int) -> None:
    """Flip the bit that marks ``op`` as linearized in the configuration ``row``.

    The bits form a ring buffer. Once all earlier ops are linearized too, ``_settle`` flips this bit
    back, so that a later op can use it.
    """
    at = op % guess.bits.size
    row[_DONE + (at >> 6)] ^= bit_of(at)


@bare_inner_jit
def _settle(mode: int, guess: Guess, tried: Tried, row: Int64s) -> int:
    """Linearize every read-only op whose answer fits the state of the configuration ``row``.

    Return its *deadline*: the event number of the earliest completion among the ops that are still
    not linearized.
    """
    deadline = np.int64(_NEVER)
    op = row[_FIRST]
    while op < guess.begun.size and guess.begun[op] < deadline:
        if not _is_done(guess, row, op):
            before = np.int64(guess.after[op])
            if (
                guess.observer[op]
                and (before < 0 or _is_done(guess, row, before))
                and step(mode, guess, tried, row[_STATE], guess.op_kind[op]) >= 0
            ):
                _flip(guess, row, op)
            else:
                deadline = min(deadline, np.int64(guess.ended[op]))
        # Free the bit at once: this loop may go on to an op that has the same one in the ring.
        if op == row[_FIRST] and _is_done(guess, row, op):
            _flip(guess, row, op)
            row[_FIRST] += 1
        op += 1
    return deadline


@bare_inner_jit
def _place(tried: Tried, row: Int64s) -> int:
    """Return the hash table index that holds the configuration ``row``, or where it would go."""
    key = np.int64(0)
    for word in range(row.size):
        key = mix(key ^ row[word])
    last = tried.places.size - 1
    at = key & last
    while tried.places[at]:
        known = tried.places[at] - 1
        word = 0
        while word < row.size and tried.pool[known, word] == row[word]:
            word += 1
        if word == row.size:
            return at
        at = (at + 1) & last
    return at


@bare_jit
def _find_places(tried: Tried) -> None:
    """Enter all configurations of ``tried.pool`` into the empty hash table ``tried.places``."""
    for at in range(tried.scalars[POOL]):
        tried.places[_place(tried, tried.pool[at])] = at + 1


@bare_inner_jit
def _follow_answered(mode: int, guess: Guess, tried: Tried, at: int, op: int) -> bool:
    """Try to linearize the answered ``op`` next; return false if it cannot come next.

    Start from the configuration ``tried.pool[at]``, and write the result to ``tried.scratch``.
    """
    row = tried.pool[at]
    before = np.int64(guess.after[op])
    if guess.observer[op] or _is_done(guess, row, op):
        return False
    if before >= 0 and not _is_done(guess, row, before):
        return False
    after = step(mode, guess, tried, row[_STATE], guess.op_kind[op])
    if after < 0:
        return False
    copy(tried.scratch, row)
    tried.scratch[_STATE] = after
    _flip(guess, tried.scratch, op)
    return True


@bare_inner_jit
def _follow_group(mode: int, guess: Guess, tried: Tried, at: int, group: int) -> bool:
    """Try to linearize one more op of ``group``, a set of indeterminate ops with equal calls.

    Start from the configuration ``tried.pool[at]``, and write the result to ``tried.scratch``.
    Return false if no op of the group can come next, or if it would not change the state.
    """
    row = tried.pool[at]
    place = row.size - (guess.member_from.size - 1) + group
    member = guess.member_from[group] + row[place]
    if member == guess.member_from[group + 1] or guess.member_begun[member] > tried.deadline[at]:
        return False
    before = np.int64(guess.member_after[member])
    if before >= 0 and not _is_done(guess, row, before):
        return False
    after = step(mode, guess, tried, row[_STATE], guess.member_kind[member])
    if after < 0 or after == row[_STATE]:
        return False
    copy(tried.scratch, row)
    tried.scratch[_STATE] = after
    tried.scratch[place] += 1
    return True


@bare_inner_jit
def _enter(tried: Tried, place: int, deadline: int) -> None:
    """Record the configuration ``tried.scratch`` as visited, and push it onto the search stack."""
    scalars = tried.scalars
    at, depth = scalars[POOL], scalars[DEPTH]
    copy(tried.pool[at], tried.scratch)
    tried.deadline[at] = deadline
    tried.places[place] = at + 1
    tried.path[depth] = at
    tried.choice[depth] = tried.scratch[_FIRST]
    scalars[POOL], scalars[DEPTH] = at + 1, depth + 1
    scalars[DEADLINE] = max(scalars[DEADLINE], deadline)


@bare_inner_jit
def _choose(mode: int, guess: Guess, tried: Tried) -> int:
    """Build the next configuration to visit, in ``tried.scratch``; backtrack where necessary.

    The new configuration is the top of the search stack plus one op; answered ops are tried before
    indeterminate ones. Return ``FINISHED`` once it is built (the search itself goes on), ``STUCK``
    if nothing is left to try, or ``STEPS_MISSING`` if the caller must first get a state transition
    from the Python model. ``mode`` is the type of model: ``REGISTER``, ``COUNTER`` or ``TABLE``.
    """
    scalars, answered = tried.scalars, guess.begun.size
    while scalars[DEPTH]:
        top = scalars[DEPTH] - 1
        at, choice = np.int64(tried.path[top]), np.int64(tried.choice[top])
        if choice < answered and guess.begun[choice] > tried.deadline[at]:
            choice = np.int64(answered)
        if choice == answered + guess.member_from.size - 1:
            scalars[DEPTH] = top
            continue
        if choice < answered:
            can_follow = _follow_answered(mode, guess, tried, at, choice)
        else:
            can_follow = _follow_group(mode, guess, tried, at, choice - answered)
        tried.choice[top] = choice
        if scalars[MISSES]:
            return STEPS_MISSING
        if can_follow:
            return FINISHED
        tried.choice[top] = choice + 1
    return STUCK


@bare_jit
def advance(mode: int, guess: Guess, tried: Tried, until: int) -> int:
    """Advance the search; return why it stopped, as a status code of ``problem.py``.

    On the first call, ``tried.scratch`` must hold the initial configuration. The search pauses when
    its total count of configurations reaches ``until``.
    """
    scalars = tried.scalars
    while scalars[EXPLORED] < until:
        if scalars[POOL]:
            status = _choose(mode, guess, tried)
            if status != FINISHED:
                return status
        deadline = _settle(mode, guess, tried, tried.scratch)
        if scalars[MISSES]:
            return STEPS_MISSING
        if tried.scratch[_FIRST] == guess.begun.size:
            return FINISHED
        place = _place(tried, tried.scratch)
        if not tried.places[place] and scalars[POOL] == tried.pool.shape[0]:
            return FULL
        if scalars[DEPTH]:  # The kernel lacked neither steps nor memory: no retry is needed.
            tried.choice[scalars[DEPTH] - 1] += 1
        if not tried.places[place]:
            _enter(tried, place, deadline)
        scalars[EXPLORED] += 1
    return PAUSED
