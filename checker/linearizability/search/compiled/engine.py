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
made in the *pool*. A *trail* is the order of ops that led to a row. ``_row_of`` and the answers use
"row" in another sense: an op's position in ``Operations``.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import Final

import numpy as np

from hearsay.checker.interface.base import Budget
from hearsay.checker.linearizability.answer import Undecided
from hearsay.checker.linearizability.search.compiled import breadth_first
from hearsay.checker.linearizability.search.compiled.answer import (
    CompiledAnswer,
    CompiledCounterexample,
    CompiledOrder,
)
from hearsay.checker.linearizability.search.compiled.layout import (
    KnownSteps,
    Layout,
    Operations,
    cut_excerpt,
    lay_out,
)
from hearsay.checker.linearizability.search.compiled.problem import (
    EVENT,
    EXPLORED,
    FINISHED,
    FRONTIER_SIZE,
    IN_EXPANSION,
    LANES_PER_WORD,
    MISSES,
    PAUSED,
    POOL_FULL,
    POOL_SIZE,
    REGISTER,
    RETURNED,
    SCALAR_COUNT,
    STEPS_MISSING,
    STUCK,
    TRAILS,
    TRAILS_FULL,
    TRUNCATED,
    TRUNCATING,
    Memory,
    Window,
)
from hearsay.checker.linearizability.search.compiled.rows import compact_trails, rehash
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
_EXCERPT_WORK_MAX: Final = 200_000
"""The most configurations to try on one excerpt of the history; they take about 0.1 s."""
_CHECKPOINT_EVENTS: Final = 256
"""The number of events between two checkpoints, to which a stuck search can go back."""
_CHECKPOINT_EVENTS_MAX: Final = 1024
"""The search pauses at least once per this many events, to save a copy of its configurations."""
_EASY_ROWS: Final = 4
"""A search that holds at most this many configurations is doing well, and saves them less often."""
_INITIAL_ROWS: Final = 1 << 12
_INITIAL_TRAILS: Final = 1 << 18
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
    run = _BeamSearch(layout, operations.mode, [operations.initial], budget, step, on_work)
    run.load_steps(operations.steps)
    if operations.mode == REGISTER:
        run.full_history = operations
    run.look_ahead = look_ahead
    return run.answer()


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
    run = _BeamSearch(layout, part.mode, initial, budget, step=None, on_work=None)
    run.seed_early_ops(layout.problem.slot[part.early[layout.rows]].tolist())
    run.work_max = _EXCERPT_WORK_MAX
    return run.exact_answer()


@dataclass(frozen=True, slots=True, kw_only=True)
class _Snapshot:
    """A checkpoint of the search: the configurations (``frontier``) just before ``event``.

    ``is_exact`` is true if the beam search had not dropped any configuration up to that point.
    """

    event: int
    returned: int
    frontier: Int64s
    trail: Int32s
    is_exact: bool


class _OutOfBudget(Exception):
    def __init__(self, cause: Cause) -> None:
        self.cause = cause


class _BeamSearch:
    """One breadth-first beam search: the JIT function's arrays, and checkpoints to retry from."""

    def __init__(
        self,
        layout: Layout,
        mode: int,
        initial: Sequence[int],
        budget: Budget,
        step: Transition | None,
        on_work: Callable[[int], None] | None,
    ) -> None:
        self._layout = layout
        self._mode = mode
        self._budget = budget
        self._step = step
        self._on_work = on_work
        words = max(1, (layout.slots + 63) // 64)
        self._row_words = 1 + 2 * words + (layout.lanes + LANES_PER_WORD - 1) // LANES_PER_WORD
        self._words = words
        self._window = _new_window(layout, words)
        self._memory = _new_memory(self._row_words, layout)
        while self._memory.pool.shape[0] < len(initial):
            self._memory = _with_rows(self._memory, 2 * self._memory.pool.shape[0])
        self._memory.frontier[: len(initial), 0] = initial
        self._memory.scalars[FRONTIER_SIZE] = len(initial)
        self.work_max = _WORK_PER_STATE * budget.states_max
        """The search gives up once it has tried this many configurations."""
        self.full_history: Operations | None = None
        """The full history, for trying quick proofs of a violation; set only for registers."""
        self.look_ahead = True
        """True if the search looks ahead at later answers."""
        self._excerpt_proof: CompiledCounterexample | None = None
        self._exact_snapshot = self._snapshot()
        """The last saved point of the search before the beam first dropped a configuration."""
        self._snapshots = [self._exact_snapshot]

    def seed_early_ops(self, slots: Sequence[int]) -> None:
        """Allow for ops that may have taken effect before this excerpt of the history began.

        Start from every subset of them. ``slots`` has each one's bit position in a configuration.
        """
        for slot in slots:
            rows = int(self._memory.scalars[FRONTIER_SIZE])
            done = self._memory.frontier[:rows].copy()
            done[:, 1 + (slot >> 6)] |= np.int64(1) << np.int64(slot & 63)
            while self._memory.pool.shape[0] < 2 * rows:
                larger = _with_rows(self._memory, 2 * self._memory.pool.shape[0])
                larger.frontier[:rows] = self._memory.frontier[:rows]
                self._memory = larger
            self._memory.frontier[rows : 2 * rows] = done
            self._memory.scalars[FRONTIER_SIZE] = 2 * rows

    def load_steps(self, steps: KnownSteps | None) -> None:
        """Load the model's precomputed state transitions, unless ``steps`` is None."""
        self._memory = add_known_steps(self._memory, steps)

    def answer(self) -> CompiledAnswer:
        """Run a beam search that widens whenever it gets stuck, and return the answer."""
        return self._run(self._search)

    def exact_answer(self) -> CompiledAnswer:
        """Search without ever dropping a configuration, and return the answer."""
        return self._run(lambda: self._advance(width=0, until=-1))

    def _run(self, search: Callable[[], int]) -> CompiledAnswer:
        try:
            status = search()
        except _OutOfBudget as error:
            scalars = self._memory.scalars
            return Undecided(
                cause=error.cause,
                op_index=self._row_of(int(scalars[EVENT])),
                configurations=int(scalars[EXPLORED]),
            )
        if status == FINISHED:
            order = self._trail(int(self._memory.frontier_trail[0]))
            return CompiledOrder(order, int(self._memory.scalars[EXPLORED]))
        return self._excerpt_proof or self._counterexample()

    def _search(self) -> int:
        """Run the beam search; return ``FINISHED``, or ``STUCK`` for a proven violation.

        A dead end proves nothing if configurations were dropped on the way. The search then retries
        from a recent checkpoint with a wider beam, and as a last resort calls
        ``_search_exhaustively``.
        """
        width = _INITIAL_WIDTH
        attempts = 0  # The number of dead ends since the search last got past ``farthest``.
        farthest = 0  # The latest event at which it has got stuck.
        interval = _CHECKPOINT_EVENTS
        while True:
            event = int(self._memory.scalars[EVENT])
            status = self._advance(width, until=(event // interval + 1) * interval)
            event = int(self._memory.scalars[EVENT])
            if status == FINISHED or (status == STUCK and not self._memory.scalars[TRUNCATED]):
                return status

            if status == PAUSED:
                self._checkpoint()
                is_easy = self._memory.scalars[FRONTIER_SIZE] <= _EASY_ROWS
                interval = (
                    min(2 * interval, _CHECKPOINT_EVENTS_MAX) if is_easy else _CHECKPOINT_EVENTS
                )
                # The search has got past the place where it was stuck, so a narrow beam will do.
                if event > farthest:
                    width, attempts = _INITIAL_WIDTH, 0
                continue

            # The search is stuck, but perhaps only because it has dropped configurations.
            interval = _CHECKPOINT_EVENTS
            attempts = attempts + 1 if event <= farthest else 1
            farthest = max(farthest, event)
            if attempts == _ATTEMPTS_BEFORE_EXCERPTS and self.full_history is not None:
                self._excerpt_proof = self._refute_by_excerpt(
                    self.full_history, self._row_of(event)
                )
                if self._excerpt_proof is not None:
                    return STUCK
            if attempts > _ATTEMPTS:
                return self._search_exhaustively(width)

            width = _INITIAL_WIDTH * _WIDTH_FACTOR**attempts
            checkpoints_back = min(_REWIND_FACTOR ** (attempts - 1), len(self._snapshots))
            self._restore(self._snapshots[-checkpoints_back])

    def _search_exhaustively(self, width: int) -> int:
        """Search again, with an ever wider beam, until the result is certain.

        Each attempt starts at the last checkpoint that still had all configurations. Return
        ``FINISHED`` if there is a linearization, or ``STUCK`` for a proven violation.
        """
        while True:
            width *= _WIDTH_FACTOR
            if width > self._budget.states_max:
                width = 0  # Keep all configurations.
            self._restore(self._exact_snapshot)
            status = self._advance(width, until=-1)
            if status == FINISHED or not self._memory.scalars[TRUNCATED]:
                return status

    def _refute_by_excerpt(self, history: Operations, row: int) -> CompiledCounterexample | None:
        """Look for a violation in short excerpts of the history; return its proof, or None.

        The search is stuck at the completion of op number ``row``. With look-ahead
        (``look_ahead``), a later answer may be the cause, so the excerpts extend past that
        completion. Without it, they end there, and the proof names that op.
        """
        for size in _EXCERPT_SIZES:
            rows, part = cut_excerpt(history, row, size, size_after=size if self.look_ahead else 0)
            found = decide_from_any_value(part, self._budget)
            if not isinstance(found, CompiledCounterexample):
                continue
            if not self.look_ahead:
                return replace(self._counterexample(), has_all_dead_ends=False)
            stuck_row = int(rows[found.row])
            returned = int(np.count_nonzero(history.completed < history.completed[stuck_row]))
            return replace(found, row=stuck_row, returned=returned, excerpt=(rows, part))
        return None

    def _advance(self, width: int, until: int) -> int:
        """Run the JIT function up to event ``until`` (-1: the end); return its status code.

        Supply memory and state transitions on demand. ``width`` is the beam width; 0 is unlimited.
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
                self._exact_snapshot = self._snapshot()
                self._snapshots = [self._exact_snapshot]
                scalars[TRUNCATED] = 1
            else:
                assert status == PAUSED, "all other statuses are handled above"
                work = WORK_QUANTUM

            if scalars[EXPLORED] > self.work_max:
                raise _OutOfBudget(Cause.MEMORY_LIMIT)
            if self._on_work is not None:
                self._on_work(work)
            if self._budget.deadline():
                raise _OutOfBudget(Cause.TIME_LIMIT)

    # -- going back

    def _checkpoint(self) -> None:
        """Take a checkpoint before the current event, and discard obsolete checkpoints."""
        event = int(self._memory.scalars[EVENT])
        while self._snapshots and self._snapshots[-1].event >= event:
            self._snapshots.pop()
        self._snapshots.append(self._snapshot())
        if not self._memory.scalars[TRUNCATED]:
            self._snapshots = self._snapshots[-1:]
            self._exact_snapshot = self._snapshots[0]

    def _snapshot(self) -> _Snapshot:
        memory = self._memory
        rows = int(memory.scalars[FRONTIER_SIZE])
        return _Snapshot(
            event=int(memory.scalars[EVENT]),
            returned=int(memory.scalars[RETURNED]),
            frontier=memory.frontier[:rows].copy(),
            trail=memory.frontier_trail[:rows].copy(),
            is_exact=not memory.scalars[TRUNCATED],
        )

    def _restore(self, snapshot: _Snapshot) -> None:
        memory = self._memory
        rows = snapshot.trail.size
        memory.scalars[[EVENT, RETURNED, FRONTIER_SIZE]] = snapshot.event, snapshot.returned, rows
        memory.scalars[[IN_EXPANSION, TRUNCATED]] = 0, not snapshot.is_exact
        memory.frontier[:rows] = snapshot.frontier
        memory.frontier_trail[:rows] = snapshot.trail
        self._window = _new_window(self._layout, self._words)
        breadth_first.rebuild_window(self._mode, self._layout.problem, self._window, snapshot.event)

    # -- memory

    def _grow_pool(self) -> None:
        memory = self._memory
        rows = memory.pool.shape[0]
        if rows >= self._budget.states_max or self._bytes_needed(2 * rows) > self._budget.bytes_max:
            raise _OutOfBudget(Cause.MEMORY_LIMIT)
        used = int(memory.scalars[POOL_SIZE])
        kept = int(memory.scalars[FRONTIER_SIZE])
        larger = _with_rows(memory, min(2 * rows, max(self._budget.states_max, 1)))
        larger.frontier[:kept] = memory.frontier[:kept]
        larger.frontier_trail[:kept] = memory.frontier_trail[:kept]
        larger.pool[:used] = memory.pool[:used]
        larger.pool_trail[:used] = memory.pool_trail[:used]
        larger.pool_flag[:used] = memory.pool_flag[:used]
        self._memory = larger
        rehash(larger, self._words)

    def _bytes_needed(self, row_count: int) -> int:
        # A row is in the frontier and in the pool, and the 40 bytes cover the other arrays per row.
        return row_count * (2 * 8 * self._row_words + 40) + 8 * self._memory.trail_op.size

    def _compact_or_grow_trails(self) -> None:
        memory = self._memory
        snapshots = [self._exact_snapshot, *self._snapshots]
        roots = np.concatenate([snapshot.trail for snapshot in snapshots])
        compact_trails(memory, roots)
        start = 0
        for snapshot in snapshots:
            snapshot.trail[:] = roots[start : start + snapshot.trail.size]
            start += snapshot.trail.size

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

    def _counterexample(self) -> CompiledCounterexample:
        memory = self._memory
        ends: dict[int, tuple[int, ...]] = {}
        for i in range(int(memory.scalars[POOL_SIZE])):
            state = int(memory.pool[i, 0])
            if state not in ends:
                # Each order costs O(n). Only explanations need them, and those never look ahead.
                ends[state] = () if self.look_ahead else self._trail(int(memory.pool_trail[i]))
        return CompiledCounterexample(
            row=self._row_of(int(memory.scalars[EVENT])),
            returned=int(memory.scalars[RETURNED]),
            configurations=int(memory.scalars[EXPLORED]),
            dead_ends=tuple(ends.items()),
        )

    def _trail(self, trail: int) -> tuple[int, ...]:
        ops: list[int] = []
        while trail >= 0:
            ops.append(int(self._memory.trail_op[trail]))
            trail = int(self._memory.trail_parent[trail])
        return tuple(self._layout.rows[ops[::-1]].tolist())

    def _row_of(self, event: int) -> int:
        return int(self._layout.rows[self._layout.problem.event_op[event]])


def _new_window(layout: Layout, words: int) -> Window:
    slots = layout.slots
    values = layout.problem.reader_offset.size
    return Window(
        slot_op=np.full(slots, -1, dtype=np.int32),
        preferred=np.zeros((slots, words), dtype=np.int64),
        masks=np.zeros((4, words), dtype=np.int64),
        lane_op=np.full(layout.lanes, -1, dtype=np.int32),
        lane_count=np.zeros(layout.lanes, dtype=np.int32),
        lane_writer=np.full(layout.lanes, -1, dtype=np.int32),
        slack=np.zeros(layout.lanes, dtype=np.int32),
        write_count=np.zeros(values, dtype=np.int32),
        read_count=np.zeros(values, dtype=np.int32),
    )


def _new_memory(row_words: int, layout: Layout) -> Memory:
    # The JIT function needs at least this much room for orders to expand a single row.
    trail_entries = (64 * ((layout.slots + 63) // 64) + layout.lanes + 2) ** 2
    trails = max(_INITIAL_TRAILS, 4 * trail_entries)
    return Memory(
        scalars=np.zeros(SCALAR_COUNT, dtype=np.int64),
        frontier=np.zeros((_INITIAL_ROWS, row_words), dtype=np.int64),
        frontier_trail=np.full(_INITIAL_ROWS, -1, dtype=np.int32),
        pool=np.zeros((_INITIAL_ROWS, row_words), dtype=np.int64),
        pool_trail=np.full(_INITIAL_ROWS, -1, dtype=np.int32),
        pool_next=np.zeros(_INITIAL_ROWS, dtype=np.int32),
        pool_flag=np.zeros(_INITIAL_ROWS, dtype=np.uint8),
        heads=np.zeros(2 * _INITIAL_ROWS, dtype=np.int32),
        stamps=np.full(2 * _INITIAL_ROWS, -1, dtype=np.int32),
        trail_op=np.zeros(trails, dtype=np.int32),
        trail_parent=np.zeros(trails, dtype=np.int32),
        step_keys=np.full(INITIAL_STEPS, -1, dtype=np.int64),
        step_values=np.zeros(INITIAL_STEPS, dtype=np.int64),
        misses=np.zeros(MISSES_MAX, dtype=np.int64),
        scratch=np.zeros((5, row_words), dtype=np.int64),
    )


def _with_rows(memory: Memory, row_count: int) -> Memory:
    """Return ``memory`` with new, empty arrays that have room for ``row_count`` configurations."""
    size = 1
    while size < 2 * row_count:
        size *= 2
    width = memory.pool.shape[1]
    return memory._replace(
        frontier=np.zeros((row_count, width), dtype=np.int64),
        frontier_trail=np.full(row_count, -1, dtype=np.int32),
        pool=np.zeros((row_count, width), dtype=np.int64),
        pool_trail=np.full(row_count, -1, dtype=np.int32),
        pool_next=np.zeros(row_count, dtype=np.int32),
        pool_flag=np.zeros(row_count, dtype=np.uint8),
        heads=np.zeros(size, dtype=np.int32),
        stamps=np.full(size, -1, dtype=np.int32),
    )
