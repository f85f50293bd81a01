"""Run the compiled search, and decide how many configurations it keeps.

The JIT functions return to this module when they need more memory, or a state transition from the
Python model.

A *configuration* is a state of the model, together with the operations that have taken effect. The
search keeps only a few of them (the *beam*), and saves them now and then as a *checkpoint*. Suppose
that it gets stuck, with no configuration that explains the next answer, after it has dropped some:

  1. It goes back 1 checkpoint, and tries again with a width of 64 instead of 16.
  2. If it gets no further, it goes back 4 checkpoints with 256, then 16 with 1,024, and so on.
  3. For a register, it also checks *excerpts*: short intervals around that answer. One that is
     impossible from any initial value proves the violation.
  4. At last it starts again from where it first dropped a configuration, with ever wider beams.

In the arrays, a configuration is a *row*, the current ones are the *frontier*, and new ones are
made in the *pool*. A *trail* is the order of ops that led to a row.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import Final

import numpy as np

from hearsay.checker.interface.base import Budget
from hearsay.checker.linearizability.search.compiled import breadth_first
from hearsay.checker.linearizability.search.compiled.answer import (
    CompiledAnswer,
    CompiledCounterexample,
    CompiledDeadEnd,
    CompiledOrder,
    CompiledUndecided,
)
from hearsay.checker.linearizability.search.compiled.layout import (
    Layout,
    Operations,
    cut_excerpt,
    lay_out,
)
from hearsay.checker.linearizability.search.compiled.problem import (
    EMPTY_KEY,
    EMPTY_TRAIL,
    EVENT,
    EXPLORED,
    FINISHED,
    FRONTIER_SIZE,
    IN_EXPANSION,
    LANES_PER_WORD,
    MASK_COUNT,
    MISSES,
    NO_LANE,
    NO_OP,
    PAUSED,
    POOL_FULL,
    POOL_SIZE,
    REGISTER,
    RETURNED,
    SCALAR_COUNT,
    SCRATCH_ROWS,
    STEPS_MISSING,
    STUCK,
    TRAILS,
    TRAILS_FULL,
    TRUNCATED,
    TRUNCATING,
    UNLIMITED_WIDTH,
    Memory,
    Window,
)
from hearsay.checker.linearizability.search.compiled.rows import (
    DONE_START,
    STATE,
    bit_of,
    compact_trails,
    lanes_start,
    rehash,
    word_of,
)
from hearsay.checker.linearizability.search.compiled.steps import (
    INITIAL_STEPS,
    MISSES_MAX,
    MODEL_STEP_COST,
    Transition,
    add_known_steps,
    add_missing_steps,
)
from hearsay.checker.verdicts.causes import Cause
from hearsay.histories.columns.columns import Int32s, Int64s

_TO_THE_END: Final = -1
"""In place of the event at which to pause."""

# The numbers below are guesses, unless their comments give a time.
_INITIAL_WIDTH: Final = 16
"""The initial beam width: how many configurations the search keeps after each completion."""
_WIDTH_FACTOR: Final = 4
"""The factor by which the beam width grows each time that a stuck search retries."""
_ATTEMPTS: Final = 4
"""The number of times that a stuck search retries from a checkpoint, with more configurations."""
_ATTEMPTS_BEFORE_EXCERPTS: Final = 3
"""After this many dead ends without progress, try to prove a violation without a full search."""
_REWIND_FACTOR: Final = 4
"""A stuck search goes back 1 checkpoint, then 4, then 16: this is the factor between retries."""
_EXCERPT_SIZES: Final = (4, 12, 32, 128, 512, 2048)
"""The sizes, in ops, of the history excerpts to check around the op where the search is stuck."""
_EXCERPT_STATES_MAX: Final = 20_000
"""The most configurations to keep at one time, on one excerpt."""
_EXCERPT_WORK_MAX: Final = 200_000
"""The most configurations to try on one excerpt of the history; they take about 0.1 s."""
_CHECKPOINT_EVENTS: Final = 256
"""The number of events between two checkpoints, to which a stuck search can go back."""
_CHECKPOINT_EVENTS_MAX: Final = 1024
"""The search pauses at least once per this many events, to save a copy of its configurations."""
_EASY_ROWS: Final = 4
"""A search that holds at most this many configurations is doing well, and saves them less often."""
_INITIAL_ROWS: Final = 1 << 12
"""The pool begins with room for this many rows."""
_INITIAL_TRAILS: Final = 1 << 18
"""The trails begin with room for at least this many entries."""
_INITIAL_EXPANSIONS: Final = 4
"""They also begin with room for expanding at least this many rows."""
WORK_QUANTUM: Final = 1 << 17
"""The deadline is checked after this many configurations, which take tens of milliseconds."""
_WORK_PER_STATE: Final = 50
"""A search gives up after trying ``_WORK_PER_STATE * Budget.states_max`` configurations in all."""


def decide(
    operations: Operations,
    budget: Budget,
    *,
    step: Transition | None = None,
    look_ahead: bool = True,
    on_work: Callable[[int], None] | None = None,
) -> CompiledAnswer:
    """Decide whether these operations of one object are linearizable.

    This is a beam search: it drops all but a few configurations, and retries with more if it gets
    stuck. A violation is proven only if the search gets stuck without having dropped any.

    Args:
        operations: The history of one object, as numbers.
        budget: ``states_max`` and ``bytes_max`` bound what is kept at one time.
        step: The step function of the model, if ``operations.mode`` is ``TABLE``.
        look_ahead: See ``lay_out``.
        on_work: Is called while the search makes little progress, with the work since its last
            call, in configurations.
    """
    layout = lay_out(operations, look_ahead=look_ahead)
    search = _BeamSearch(
        layout,
        operations,
        [operations.initial],
        budget,
        work_max=_WORK_PER_STATE * budget.states_max,
        step=step,
        look_ahead=look_ahead,
        on_work=on_work,
    )
    return search.answer()


def decide_from_any_value(
    part: Operations, budget: Budget, *, look_ahead: bool = True
) -> CompiledAnswer:
    """Decide whether an excerpt of a register's history is linearizable from some initial value.

    An op marked in ``part.early`` was in flight when the excerpt began, so it may be done already.
    """
    layout = lay_out(part, look_ahead=look_ahead)
    budget = budget.with_states_max(_EXCERPT_STATES_MAX)
    needed = np.unique(part.need[part.kind])
    # ``part.value_count`` stands for every value that no op needs to see.
    initial = [*needed[needed >= 0].tolist(), part.value_count]
    search = _BeamSearch(layout, part, initial, budget, work_max=_EXCERPT_WORK_MAX)
    search.seed_early_ops(layout.problem.slot_or_lane[part.early[layout.positions]].tolist())
    return search.exact_answer()


@dataclass(frozen=True, slots=True, kw_only=True)
class _Checkpoint:
    """The configurations (``frontier``) just before ``event``.

    ``is_exact`` is true if the beam search had not dropped any configuration up to that point.
    """

    event: int
    returned: int
    frontier: Int64s
    trail: Int32s
    is_exact: bool


@dataclass(slots=True)
class _Retries:
    """The dead ends of a beam search; ``attempts`` counts those since it last got further."""

    attempts: int = 0
    farthest_event: int = 0

    @property
    def width(self) -> int:
        return int(_INITIAL_WIDTH * _WIDTH_FACTOR**self.attempts)

    def note_progress(self, event: int) -> None:
        if event > self.farthest_event:  # It has got past the hard place, so a narrow beam will do.
            self.attempts = 0

    def note_dead_end(self, event: int) -> None:
        self.note_progress(event)
        self.attempts += 1
        self.farthest_event = max(self.farthest_event, event)


class _OutOfBudget(Exception):
    def __init__(self, cause: Cause) -> None:
        self.cause = cause


class _BeamSearch:
    """One breadth-first beam search: the JIT function's arrays, and checkpoints to retry from.

    It begins in any of the states ``initial``, and gives up once it has tried ``work_max``
    configurations. The other arguments are as for ``decide``.
    """

    def __init__(
        self,
        layout: Layout,
        operations: Operations,
        initial: Sequence[int],
        budget: Budget,
        *,
        work_max: int,
        step: Transition | None = None,
        look_ahead: bool = True,
        on_work: Callable[[int], None] | None = None,
    ) -> None:
        self._layout = layout
        self._operations = operations
        self._mode = operations.mode
        self._budget = budget
        self._work_max = work_max
        self._step = step
        self._look_ahead = look_ahead
        self._on_work = on_work

        self._mask_words = max(1, (layout.slots + 63) // 64)
        lane_words = (layout.lanes + LANES_PER_WORD - 1) // LANES_PER_WORD
        self._row_words = lanes_start(self._mask_words) + lane_words
        self._window = _new_window(layout, self._mask_words)
        self._memory = add_known_steps(_new_memory(self._row_words, layout), operations.known_steps)
        while self._memory.pool.shape[0] < len(initial):
            self._memory = _with_empty_rows(self._memory, 2 * self._memory.pool.shape[0])
        self._memory.frontier[: len(initial), STATE] = initial
        self._memory.scalars[FRONTIER_SIZE] = len(initial)

        self._exact_checkpoint = self._capture()
        """The last saved point of the search before the beam first dropped a configuration."""
        self._checkpoints = [self._exact_checkpoint]

    def seed_early_ops(self, slots: Sequence[int]) -> None:
        """Allow for ops that may have taken effect before this excerpt of the history began.

        Start from every subset of them. ``slots`` has each one's bit position in a configuration.
        """
        for slot in slots:
            rows = int(self._memory.scalars[FRONTIER_SIZE])
            with_op_done = self._memory.frontier[:rows].copy()
            with_op_done[:, DONE_START + word_of(slot)] |= bit_of(slot)
            while self._memory.pool.shape[0] < 2 * rows:
                larger = _with_empty_rows(self._memory, 2 * self._memory.pool.shape[0])
                larger.frontier[:rows] = self._memory.frontier[:rows]
                self._memory = larger
            self._memory.frontier[rows : 2 * rows] = with_op_done
            self._memory.scalars[FRONTIER_SIZE] = 2 * rows

    def answer(self) -> CompiledAnswer:
        """Run a beam search that widens whenever it gets stuck, and return the answer."""
        try:
            return self._search()
        except _OutOfBudget as error:
            return self._undecided(error.cause)

    def exact_answer(self) -> CompiledAnswer:
        """Search without ever dropping a configuration, and return the answer."""
        try:
            return self._answer_for(self._advance(UNLIMITED_WIDTH, until=_TO_THE_END))
        except _OutOfBudget as error:
            return self._undecided(error.cause)

    @property
    def _event(self) -> int:
        return int(self._memory.scalars[EVENT])

    def _is_certain(self, status: int) -> bool:
        """Return whether the search is over; a dead end proves nothing if rows were dropped."""
        return status == FINISHED or (status == STUCK and not self._memory.scalars[TRUNCATED])

    def _search(self) -> CompiledAnswer:
        """Take the steps that the module's docstring lists."""
        retries = _Retries()
        interval = _CHECKPOINT_EVENTS
        while True:
            width = retries.width
            next_checkpoint = (self._event // interval + 1) * interval
            status = self._advance(width, until=next_checkpoint)
            if self._is_certain(status):
                return self._answer_for(status)

            if status == PAUSED:
                self._save_checkpoint()
                interval = self._next_interval(interval)
                retries.note_progress(self._event)
                continue

            # The search is stuck, but perhaps only because it has dropped configurations.
            retries.note_dead_end(self._event)
            tries_excerpts = (
                retries.attempts == _ATTEMPTS_BEFORE_EXCERPTS and self._mode == REGISTER
            )
            if tries_excerpts and (proof := self._refute_by_excerpt()):
                return proof
            if retries.attempts > _ATTEMPTS:
                return self._search_exhaustively(width)

            steps_back = min(_REWIND_FACTOR ** (retries.attempts - 1), len(self._checkpoints))
            self._restore(self._checkpoints[-steps_back])
            interval = _CHECKPOINT_EVENTS

    def _next_interval(self, interval: int) -> int:
        """Return the number of events until the next checkpoint."""
        is_easy = self._memory.scalars[FRONTIER_SIZE] <= _EASY_ROWS
        return min(2 * interval, _CHECKPOINT_EVENTS_MAX) if is_easy else _CHECKPOINT_EVENTS

    def _search_exhaustively(self, width: int) -> CompiledAnswer:
        """Search again, with an ever wider beam, until the result is certain.

        Each attempt starts at the last checkpoint that still had all configurations.
        """
        while True:
            width *= _WIDTH_FACTOR
            if width > self._budget.states_max:
                width = UNLIMITED_WIDTH
            self._restore(self._exact_checkpoint)
            status = self._advance(width, until=_TO_THE_END)
            if self._is_certain(status):
                return self._answer_for(status)

    def _refute_by_excerpt(self) -> CompiledCounterexample | None:
        """Look for a violation in short excerpts around the completion where the search is stuck.

        With look-ahead, a later answer may be the cause, so the excerpts extend past that
        completion. Without it, they end there, and the proof names that op.
        """
        history, stuck_op = self._operations, self._current_position()
        for size in _EXCERPT_SIZES:
            completions_after = size if self._look_ahead else 0
            excerpt = cut_excerpt(history, stuck_op, size, completions_after)
            found = decide_from_any_value(excerpt.operations, self._budget)
            if not isinstance(found, CompiledCounterexample):
                continue
            if not self._look_ahead:
                return replace(self._counterexample(), has_all_dead_ends=False)
            position = int(excerpt.positions[found.position])
            returned = int(np.count_nonzero(history.completed < history.completed[position]))
            return replace(found, position=position, returned=returned, excerpt=excerpt)
        return None

    def _advance(self, width: int, until: int) -> int:
        """Run the JIT function up to the event ``until``; return its status code.

        Supply memory and state transitions on demand. ``width`` is the beam width.
        """
        while True:
            status = breadth_first.advance(
                self._mode,
                self._layout.problem,
                self._window,
                self._memory,
                width,
                WORK_QUANTUM,
                until,
            )
            scalars = self._memory.scalars
            if status in {FINISHED, STUCK} or (status == PAUSED and scalars[EVENT] == until):
                return int(status)

            # The JIT function has stopped early. Give it what it lacks, and call it again.
            work = 0
            if status == POOL_FULL:
                self._grow_pool()
            elif status == TRAILS_FULL:
                self._compact_or_grow_trails()
            elif status == STEPS_MISSING:
                work = MODEL_STEP_COST * int(scalars[MISSES])
                self._fill_missing_steps()
            elif status == TRUNCATING:
                # This is the last point with all configurations, so save it before any is dropped.
                self._exact_checkpoint = self._capture()
                self._checkpoints = [self._exact_checkpoint]
                scalars[TRUNCATED] = 1
            else:
                assert status == PAUSED, "all other statuses are handled above"
                work = WORK_QUANTUM

            if scalars[EXPLORED] > self._work_max:
                raise _OutOfBudget(Cause.MEMORY_LIMIT)
            if self._on_work is not None:
                self._on_work(work)
            if self._budget.deadline():
                raise _OutOfBudget(Cause.TIME_LIMIT)

    # -- going back

    def _save_checkpoint(self) -> None:
        """Take a checkpoint before the current event, and discard obsolete checkpoints."""
        while self._checkpoints and self._checkpoints[-1].event >= self._event:
            self._checkpoints.pop()
        self._checkpoints.append(self._capture())
        if not self._memory.scalars[TRUNCATED]:
            self._checkpoints = self._checkpoints[-1:]
            self._exact_checkpoint = self._checkpoints[0]

    def _capture(self) -> _Checkpoint:
        memory = self._memory
        rows = int(memory.scalars[FRONTIER_SIZE])
        return _Checkpoint(
            event=int(memory.scalars[EVENT]),
            returned=int(memory.scalars[RETURNED]),
            frontier=memory.frontier[:rows].copy(),
            trail=memory.frontier_trail[:rows].copy(),
            is_exact=not memory.scalars[TRUNCATED],
        )

    def _restore(self, checkpoint: _Checkpoint) -> None:
        memory = self._memory
        rows = checkpoint.trail.size
        memory.scalars[EVENT] = checkpoint.event
        memory.scalars[RETURNED] = checkpoint.returned
        memory.scalars[FRONTIER_SIZE] = rows
        memory.scalars[IN_EXPANSION] = False
        memory.scalars[TRUNCATED] = not checkpoint.is_exact
        memory.frontier[:rows] = checkpoint.frontier
        memory.frontier_trail[:rows] = checkpoint.trail
        self._window = _new_window(self._layout, self._mask_words)
        breadth_first.rebuild_window(
            self._mode, self._layout.problem, self._window, checkpoint.event
        )

    # -- memory

    def _grow_pool(self) -> None:
        memory = self._memory
        rows = memory.pool.shape[0]
        if rows >= self._budget.states_max or self._bytes_needed(2 * rows) > self._budget.bytes_max:
            raise _OutOfBudget(Cause.MEMORY_LIMIT)
        used = int(memory.scalars[POOL_SIZE])
        kept = int(memory.scalars[FRONTIER_SIZE])
        larger = _with_empty_rows(memory, min(2 * rows, max(self._budget.states_max, 1)))
        larger.frontier[:kept] = memory.frontier[:kept]
        larger.frontier_trail[:kept] = memory.frontier_trail[:kept]
        larger.pool[:used] = memory.pool[:used]
        larger.pool_trail[:used] = memory.pool_trail[:used]
        larger.pool_flag[:used] = memory.pool_flag[:used]
        self._memory = larger
        rehash(larger, self._mask_words)

    def _bytes_needed(self, row_count: int) -> int:
        # A row is in the frontier and in the pool, and the 40 bytes cover the other arrays per row.
        return row_count * (2 * 8 * self._row_words + 40) + 8 * self._memory.trail_op.size

    def _compact_or_grow_trails(self) -> None:
        memory = self._memory
        checkpoints = [self._exact_checkpoint, *self._checkpoints]
        roots = np.concatenate([checkpoint.trail for checkpoint in checkpoints])
        compact_trails(memory, roots)
        start = 0
        for checkpoint in checkpoints:
            checkpoint.trail[:] = roots[start : start + checkpoint.trail.size]
            start += checkpoint.trail.size

        # Double the room, unless compacting has freed more than half of it.
        size = memory.trail_op.size
        if 2 * int(memory.scalars[TRAILS]) < size:
            return
        if self._bytes_needed(memory.pool.shape[0]) + 8 * size > self._budget.bytes_max:
            raise _OutOfBudget(Cause.MEMORY_LIMIT)
        self._memory = memory._replace(
            trail_op=np.concatenate([memory.trail_op, np.zeros_like(memory.trail_op)]),
            trail_parent=np.concatenate([memory.trail_parent, np.zeros_like(memory.trail_parent)]),
        )

    def _fill_missing_steps(self) -> None:
        assert self._step is not None, "no model to ask for a missing state transition"
        self._memory = add_missing_steps(self._memory, self._layout.problem.need.size, self._step)

    # -- answers

    def _answer_for(self, status: int) -> CompiledAnswer:
        if status == STUCK:
            return self._counterexample()
        order = self._trail(int(self._memory.frontier_trail[0]))
        return CompiledOrder(order, int(self._memory.scalars[EXPLORED]))

    def _undecided(self, cause: Cause) -> CompiledUndecided:
        explored = int(self._memory.scalars[EXPLORED])
        return CompiledUndecided(
            cause=cause, position=self._current_position(), configurations=explored
        )

    def _counterexample(self) -> CompiledCounterexample:
        memory = self._memory
        ends: dict[int, tuple[int, ...]] = {}
        for i in range(int(memory.scalars[POOL_SIZE])):
            state = int(memory.pool[i, STATE])
            if state not in ends:
                # Each order costs O(n). Only explanations need them, and those never look ahead.
                ends[state] = () if self._look_ahead else self._trail(int(memory.pool_trail[i]))
        return CompiledCounterexample(
            position=self._current_position(),
            returned=int(memory.scalars[RETURNED]),
            configurations=int(memory.scalars[EXPLORED]),
            dead_ends=tuple(CompiledDeadEnd(state, order) for state, order in ends.items()),
        )

    def _trail(self, trail: int) -> tuple[int, ...]:
        ops: list[int] = []
        while trail != EMPTY_TRAIL:
            ops.append(int(self._memory.trail_op[trail]))
            trail = int(self._memory.trail_parent[trail])
        return tuple(self._layout.positions[ops[::-1]].tolist())

    def _current_position(self) -> int:
        """Return the position of the op whose event the search has reached."""
        return int(self._layout.positions[self._layout.problem.event_subject[self._event]])


def _new_window(layout: Layout, mask_words: int) -> Window:
    slots = layout.slots
    values = layout.problem.reader_offset.size
    return Window(
        slot_op=np.full(slots, NO_OP, dtype=np.int32),
        must_follow=np.zeros((slots, mask_words), dtype=np.int64),
        masks=np.zeros((MASK_COUNT, mask_words), dtype=np.int64),
        lane_op=np.full(layout.lanes, NO_OP, dtype=np.int32),
        lane_count=np.zeros(layout.lanes, dtype=np.int32),
        substitute_lane=np.full(layout.lanes, NO_LANE, dtype=np.int32),
        spare_writes=np.zeros(layout.lanes, dtype=np.int32),
        write_count=np.zeros(values, dtype=np.int32),
        read_count=np.zeros(values, dtype=np.int32),
    )


def _new_memory(row_words: int, layout: Layout) -> Memory:
    # This is an upper bound of what ``breadth_first._expand_pool`` needs to expand one row.
    trail_entries = (64 * ((layout.slots + 63) // 64) + layout.lanes + 2) ** 2
    trails = max(_INITIAL_TRAILS, _INITIAL_EXPANSIONS * trail_entries)
    return Memory(
        scalars=np.zeros(SCALAR_COUNT, dtype=np.int64),
        frontier=np.zeros((_INITIAL_ROWS, row_words), dtype=np.int64),
        frontier_trail=np.full(_INITIAL_ROWS, EMPTY_TRAIL, dtype=np.int32),
        pool=np.zeros((_INITIAL_ROWS, row_words), dtype=np.int64),
        pool_trail=np.full(_INITIAL_ROWS, EMPTY_TRAIL, dtype=np.int32),
        pool_next=np.zeros(_INITIAL_ROWS, dtype=np.int32),
        pool_flag=np.zeros(_INITIAL_ROWS, dtype=np.uint8),
        heads=np.zeros(2 * _INITIAL_ROWS, dtype=np.int32),
        stamps=np.full(2 * _INITIAL_ROWS, -1, dtype=np.int32),
        trail_op=np.zeros(trails, dtype=np.int32),
        trail_parent=np.zeros(trails, dtype=np.int32),
        step_keys=np.full(INITIAL_STEPS, EMPTY_KEY, dtype=np.int64),
        step_values=np.zeros(INITIAL_STEPS, dtype=np.int64),
        misses=np.zeros(MISSES_MAX, dtype=np.int64),
        scratch=np.zeros((SCRATCH_ROWS, row_words), dtype=np.int64),
    )


def _with_empty_rows(memory: Memory, row_count: int) -> Memory:
    """Return ``memory`` with new, empty arrays that have room for ``row_count`` configurations."""
    buckets = 1
    while buckets < 2 * row_count:
        buckets *= 2
    row_words = memory.pool.shape[1]
    return memory._replace(
        frontier=np.zeros((row_count, row_words), dtype=np.int64),
        frontier_trail=np.full(row_count, EMPTY_TRAIL, dtype=np.int32),
        pool=np.zeros((row_count, row_words), dtype=np.int64),
        pool_trail=np.full(row_count, EMPTY_TRAIL, dtype=np.int32),
        pool_next=np.zeros(row_count, dtype=np.int32),
        pool_flag=np.zeros(row_count, dtype=np.uint8),
        heads=np.zeros(buckets, dtype=np.int32),
        stamps=np.full(buckets, -1, dtype=np.int32),
    )
