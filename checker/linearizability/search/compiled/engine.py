"""Run the compiled searches, and decide how many configurations they keep.

The kernels return to this module when they need more memory, or a state transition from the Python
model. The depth-first search goes first, and then alternates with the breadth-first search until
one of them finishes. A *traced* search, which records the linearization, is breadth first only.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import Final, assert_never

import numpy as np

from hearsay.checker.base import Budget
from hearsay.checker.causes import Cause
from hearsay.checker.linearizability.answer import Answer, Linearizable, Undecided
from hearsay.checker.linearizability.search.compiled import kernel
from hearsay.checker.linearizability.search.compiled.counterexample import (
    CompiledCounterexample,
    ended_before,
)
from hearsay.checker.linearizability.search.compiled.depth_first import DepthFirst
from hearsay.checker.linearizability.search.compiled.layout import (
    KnownSteps,
    Layout,
    Operations,
    lay_out,
    one_after_another,
    stretch,
)
from hearsay.checker.linearizability.search.compiled.problem import (
    EVENT,
    EXPLORED,
    FINISHED,
    FULL,
    IN_WAVE,
    LANES_PER_WORD,
    MISSES,
    PAUSED,
    POOL,
    REGISTER,
    RETURNED,
    ROWS,
    SCALARS,
    STEPS_MISSING,
    STUCK,
    TRAILS,
    TRAILS_FULL,
    TRUNCATED,
    TRUNCATING,
    Memory,
    Window,
)
from hearsay.checker.linearizability.search.compiled.rows import compact, rehash
from hearsay.checker.linearizability.search.compiled.steps import (
    MISSES_MAX,
    STEP_COSTS,
    STEPS_AT_FIRST,
    Step,
    with_known,
    with_steps,
)
from hearsay.histories.columns import Int32s, Int64s
from hearsay.histories.op import FOREVER

_FIRST_WIDTH: Final = 16
"""The initial beam width: how many configurations the search keeps after each completion."""
_WIDER: Final = 4
"""The factor by which the beam width grows each time that a stuck search retries."""
_ATTEMPTS: Final = 4
"""The number of times that a stuck search retries from a checkpoint, with more configurations."""
_ATTEMPTS_BEFORE_NEARBY: Final = 3
"""After this many dead ends without progress, try to prove a violation without a full search."""
_FARTHER: Final = 4
"""A stuck search goes back 1 checkpoint, then 4, then 16: this is the factor between retries."""
_NEARBY_SIZES: Final = (4, 12, 32, 128, 512, 2048)
"""The sizes, in ops, of the history excerpts to check around the op where the search is stuck."""
_NEARBY_STATES_MAX: Final = 20_000
_NEARBY_WORK_MAX: Final = 200_000
"""The most configurations to try on one excerpt of the history; they take about 0.1 s."""
_EVENTS_BETWEEN: Final = 256
"""The number of events between two checkpoints, to which a stuck search can go back."""
_EVENTS_BETWEEN_MAX: Final = 1024
"""The search pauses at least once per this many events, to save a copy of its configurations."""
_EASY_ROWS: Final = 4
"""A search that holds at most this many configurations is doing well, and saves them less often."""
_ROWS_AT_FIRST: Final = 1 << 12
_TRAILS_AT_FIRST: Final = 1 << 18
WORK: Final = 1 << 17
"""The deadline is checked after this many configurations, which take tens of milliseconds."""
GUESSES_PER_OP: Final = 4
"""The depth-first search's head start over the breadth-first search, in configurations per op."""
_LEAD_MAX: Final = 100 * STEP_COSTS
"""The searches also take turns after this much work of a Python model, whose calls may be slow."""
_WORK_PER_STATE: Final = 50
"""A search gives up after trying ``_WORK_PER_STATE * Budget.states_max`` configurations in all."""


def decide(
    operations: Operations,
    budget: Budget,
    *,
    step: Step | None = None,
    traced: bool = False,
    look_ahead: bool = True,
) -> Answer[CompiledCounterexample]:
    """Decide whether these operations of one object are linearizable.

    This is a beam search: it drops all but a few configurations, and retries with more if it gets
    stuck. A violation is proven only if the search gets stuck without having dropped any.

    Args:
        operations: The history of one object, as numbers.
        budget: ``states_max`` and ``bytes_max`` bound what is kept at one time.
        step: The step function of the model, if ``operations.mode`` is ``TABLE``.
        traced: If true, record the linearization.
        look_ahead: See ``lay_out``.
    """
    if operations.part is not None:
        return _decide_each(operations, operations.part, budget, traced=traced)
    rival = None if traced else DepthFirst(operations, budget, step)
    if rival is not None:
        guessed = rival.answer_within(GUESSES_PER_OP * operations.kind.size)
        if guessed is not None:
            return guessed
    layout = lay_out(operations, look_ahead=look_ahead)
    run = _Run(layout, operations.mode, [operations.initial], budget, step, traced)
    run.know(operations.steps)
    run.rival = rival
    if operations.mode == REGISTER:
        run.whole = operations
    run.foresees = look_ahead
    return run.answer()


def _decide_each(
    operations: Operations, part: Int32s, budget: Budget, *, traced: bool
) -> Answer[CompiledCounterexample]:
    """Judge several objects separately, and return the worst answer, without a linearization.

    ``part`` has the object number of each op. For most objects, setting up a search costs more than
    running it. So one short depth-first search tries many objects together. If it finds no
    linearization, the group is halved, down to single objects.
    """
    assert not traced, "objects that are judged separately have no joint linearization to record"
    explored = 0
    undecided: Undecided | None = None
    of_op = part.astype(np.int64)
    count = int(of_op.max(initial=0)) + 1
    # An indeterminate op would overlap all later objects, so its object is judged last, and alone.
    of_op[np.isin(of_op, of_op[operations.completed == FOREVER])] += count
    pending = [np.argsort(of_op, kind="stable")] if of_op.size else []
    while pending:
        rows = pending.pop()
        objects = of_op[rows]
        if objects[0] == objects[-1]:
            answer = decide(replace(operations.only(rows), part=None), budget)
        elif objects[-1] < count and (guessed := _guessed(operations, rows, objects, budget)):
            answer = guessed
        else:
            middle = np.searchsorted(objects, (objects[0] + objects[-1]) // 2, side="right")
            pending += [rows[middle:], rows[:middle]]
            continue
        match answer:
            case CompiledCounterexample(row=row):
                row = int(rows[row])
                returned = ended_before(operations, row)
                return replace(answer, row=row, returned=returned, ends=(), all_ends=False)
            case Undecided(at=row):
                undecided = undecided or replace(answer, at=int(rows[row]))
            case Linearizable(configurations=configurations):
                explored += configurations
            case _:
                assert_never(answer)
    return undecided or Linearizable(lambda: np.zeros(0, dtype=np.int64), explored)


def _guessed(
    operations: Operations, rows: Int64s, objects: Int64s, budget: Budget
) -> Linearizable | None:
    """Try briefly to linearize several objects in one depth-first search; None if that fails."""
    chain = one_after_another(operations, rows, objects)
    answer = DepthFirst(chain, budget, None).answer_within(GUESSES_PER_OP * chain.kind.size)
    return answer if isinstance(answer, Linearizable) else None


def decide_from_any_value(
    part: Operations, budget: Budget, *, look_ahead: bool = True
) -> Answer[CompiledCounterexample]:
    """Decide whether an excerpt of a register's history is linearizable from some initial value.

    An op marked in ``part.early`` was in flight when the excerpt began, so it may be done already.
    """
    layout = lay_out(part, look_ahead=look_ahead)
    budget = replace(budget, states_max=min(budget.states_max, _NEARBY_STATES_MAX))
    needed = np.unique(part.need[part.kind])
    # ``part.values`` stands for every value that no op needs to see.
    initial = [*needed[needed >= 0].tolist(), part.values]
    run = _Run(layout, part.mode, initial, budget, None, traced=False)
    run.already(layout.problem.slot[part.early[layout.rows]].tolist())
    run.work_max = _NEARBY_WORK_MAX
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


class _Won(Exception):
    """The depth-first search finished before the breadth-first search."""

    def __init__(self, answer: Answer[CompiledCounterexample]) -> None:
        self.answer = answer


class _OutOfBudget(Exception):
    def __init__(self, cause: Cause) -> None:
        self.cause = cause


class _Run:
    """One breadth-first beam search: the kernel's arrays, and checkpoints to retry from."""

    def __init__(
        self,
        layout: Layout,
        mode: int,
        initial: Sequence[int],
        budget: Budget,
        step: Step | None,
        traced: bool,
    ) -> None:
        self._layout = layout
        self._mode = mode
        self._budget = budget
        self._step = step
        self._traced = traced
        words = max(1, (layout.slots + 63) // 64)
        self._row_words = 1 + 2 * words + (layout.lanes + LANES_PER_WORD - 1) // LANES_PER_WORD
        self._words = words
        self._window = _new_window(layout, words)
        self._memory = _new_memory(self._row_words, layout, traced)
        while self._memory.pool.shape[0] < len(initial):
            self._memory = _with_rows(self._memory, 2 * self._memory.pool.shape[0])
        self._memory.frontier[: len(initial), 0] = initial
        self._memory.scalars[ROWS] = len(initial)
        self.work_max = _WORK_PER_STATE * budget.states_max
        """The search gives up once it has tried this many configurations."""
        self.whole: Operations | None = None
        """The full history, for trying quick proofs of a violation; set only for registers."""
        self.rival: DepthFirst | None = None
        """The depth-first search that takes turns with this breadth-first search."""
        self._lead = 0
        """The work done since the last turn of ``rival``, in configurations."""
        self.foresees = True
        """True if the search looks ahead at later answers."""
        self._shown: CompiledCounterexample | None = None
        self._exact = self._snapshot()
        """The last saved point of the search before the beam first dropped a configuration."""
        self._snapshots = [self._exact]

    def already(self, slots: Sequence[int]) -> None:
        """Allow for ops that may have taken effect before this excerpt of the history began.

        Start from every subset of them. ``slots`` has each one's bit position in a configuration.
        """
        for slot in slots:
            rows = int(self._memory.scalars[ROWS])
            done = self._memory.frontier[:rows].copy()
            done[:, 1 + (slot >> 6)] |= np.int64(1) << np.int64(slot & 63)
            while self._memory.pool.shape[0] < 2 * rows:
                larger = _with_rows(self._memory, 2 * self._memory.pool.shape[0])
                larger.frontier[:rows] = self._memory.frontier[:rows]
                self._memory = larger
            self._memory.frontier[rows : 2 * rows] = done
            self._memory.scalars[ROWS] = 2 * rows

    def know(self, steps: KnownSteps | None) -> None:
        """Load the model's precomputed state transitions, unless ``steps`` is None."""
        self._memory = with_known(self._memory, steps)

    def answer(self) -> Answer[CompiledCounterexample]:
        """Run a beam search that widens whenever it gets stuck, and return the answer."""
        return self._answered(self._probe)

    def exact_answer(self) -> Answer[CompiledCounterexample]:
        """Search without ever dropping a configuration, and return the answer."""
        return self._answered(lambda: self._advance(0, until=-1))

    def _answered(self, search: Callable[[], int]) -> Answer[CompiledCounterexample]:
        try:
            status = search()
        except _Won as won:
            return won.answer
        except _OutOfBudget as out:
            scalars = self._memory.scalars
            return Undecided(
                cause=out.cause,
                at=self._row_of(int(scalars[EVENT])),
                configurations=int(scalars[EXPLORED]),
            )
        if status == FINISHED:
            order = self._order(0) if self._traced else ()
            explored = int(self._memory.scalars[EXPLORED])
            return Linearizable(lambda: np.array(order, dtype=np.int64), explored)
        return self._shown or self._refuted()

    def _probe(self) -> int:
        """Run the beam search; return ``FINISHED``, or ``STUCK`` for a proven violation.

        A dead end proves nothing if configurations were dropped on the way. The search then retries
        from a recent checkpoint with a wider beam, and as a last resort calls ``_thoroughly``.
        """
        width = _FIRST_WIDTH
        attempts = 0
        farthest = 0
        apart = _EVENTS_BETWEEN
        while True:
            event = int(self._memory.scalars[EVENT])
            status = self._advance(width, until=(event // apart + 1) * apart)
            event = int(self._memory.scalars[EVENT])
            if status == FINISHED or (status == STUCK and not self._memory.scalars[TRUNCATED]):
                return status
            if status == PAUSED:
                self._remember()
                is_easy = self._memory.scalars[ROWS] <= _EASY_ROWS
                apart = min(2 * apart, _EVENTS_BETWEEN_MAX) if is_easy else _EVENTS_BETWEEN
                if event > farthest:
                    width, attempts = _FIRST_WIDTH, 0
                continue
            apart = _EVENTS_BETWEEN
            attempts = attempts + 1 if event <= farthest else 1
            farthest = max(farthest, event)
            if attempts == _ATTEMPTS_BEFORE_NEARBY and self.whole is not None:
                self._shown = self._refuted_nearby(self.whole, self._row_of(event))
                if self._shown is not None:
                    return STUCK
            if attempts > _ATTEMPTS:
                return self._thoroughly(width)
            width = _FIRST_WIDTH * _WIDER**attempts
            self._restore(self._snapshots[-min(_FARTHER ** (attempts - 1), len(self._snapshots))])

    def _thoroughly(self, width: int) -> int:
        """Search again, with an ever wider beam, until the result is certain.

        Each attempt starts at the last checkpoint that still had all configurations. Return
        ``FINISHED`` if there is a linearization, or ``STUCK`` for a proven violation.
        """
        while True:
            width = width * _WIDER if 0 < width * _WIDER <= self._budget.states_max else 0
            self._restore(self._exact)
            status = self._advance(width, until=-1)
            if status == FINISHED or not self._memory.scalars[TRUNCATED]:
                return status

    def _refuted_nearby(self, whole: Operations, row: int) -> CompiledCounterexample | None:
        """Look for a violation in short excerpts of the history; return its proof, or None.

        The search is stuck at the completion of op number ``row``. With look-ahead (``foresees``),
        a later answer may be the cause, so the excerpts extend past that completion. Without it,
        they end there, and the proof names that op.
        """
        for size in _NEARBY_SIZES:
            rows, part = stretch(whole, row, size, beyond=size if self.foresees else 0)
            found = decide_from_any_value(part, self._budget)
            if not isinstance(found, CompiledCounterexample):
                continue
            if not self.foresees:
                return replace(self._refuted(), all_ends=False)
            counterexample = int(rows[found.row])
            returned = ended_before(whole, counterexample)
            return replace(found, row=counterexample, returned=returned, within=(rows, part))
        return None

    def _advance(self, width: int, until: int) -> int:
        """Run the kernel up to event ``until`` (-1: the end); return its status code.

        Supply memory and state transitions on demand. ``width`` is the beam width; 0 is unlimited.
        """
        while True:
            status = kernel.advance(
                self._mode,
                self._layout.problem,
                self._window,
                self._memory,
                width,
                WORK,
                until,
                self._traced,
            )
            scalars = self._memory.scalars
            if status in {FINISHED, STUCK} or (status == PAUSED and scalars[EVENT] == until):
                return int(status)
            if status == FULL:
                self._grow_pool()
            elif status == TRAILS_FULL:
                self._make_room_for_trails()
            elif status == STEPS_MISSING:
                self._lead += STEP_COSTS * int(scalars[MISSES])
                self._learn_steps()
            elif status == TRUNCATING:
                self._exact = self._snapshot()
                self._snapshots = [self._exact]
                scalars[TRUNCATED] = 1
            else:
                assert status == PAUSED, "all other statuses are handled above"
                self._lead += WORK
            if scalars[EXPLORED] > self.work_max:
                raise _OutOfBudget(Cause.MEMORY_LIMIT)
            if self.rival is not None and (status == PAUSED or self._lead >= _LEAD_MAX):
                guessed = self.rival.answer_within(self._lead)
                self._lead = 0
                if guessed is not None:
                    raise _Won(guessed)
            if self._budget.deadline():
                raise _OutOfBudget(Cause.TIME_LIMIT)

    # -- going back

    def _remember(self) -> None:
        """Take a checkpoint before the current event, and discard obsolete checkpoints."""
        event = int(self._memory.scalars[EVENT])
        while self._snapshots and self._snapshots[-1].event >= event:
            self._snapshots.pop()
        self._snapshots.append(self._snapshot())
        if not self._memory.scalars[TRUNCATED]:
            self._snapshots = self._snapshots[-1:]
            self._exact = self._snapshots[0]

    def _snapshot(self) -> _Snapshot:
        memory = self._memory
        rows = int(memory.scalars[ROWS])
        return _Snapshot(
            event=int(memory.scalars[EVENT]),
            returned=int(memory.scalars[RETURNED]),
            frontier=memory.frontier[:rows].copy(),
            trail=memory.frontier_trail[:rows].copy(),
            is_exact=not memory.scalars[TRUNCATED],
        )

    def _restore(self, kept: _Snapshot) -> None:
        memory = self._memory
        rows = kept.trail.size
        memory.scalars[[EVENT, RETURNED, ROWS]] = kept.event, kept.returned, rows
        memory.scalars[[IN_WAVE, TRUNCATED]] = 0, not kept.is_exact
        memory.frontier[:rows] = kept.frontier
        memory.frontier_trail[:rows] = kept.trail
        self._window = _new_window(self._layout, self._words)
        kernel.replay(self._mode, self._layout.problem, self._window, kept.event)

    # -- memory

    def _grow_pool(self) -> None:
        memory = self._memory
        rows = memory.pool.shape[0]
        if rows >= self._budget.states_max or self._bytes(2 * rows) > self._budget.bytes_max:
            raise _OutOfBudget(Cause.MEMORY_LIMIT)
        used = int(memory.scalars[POOL])
        kept = int(memory.scalars[ROWS])
        larger = _with_rows(memory, min(2 * rows, max(self._budget.states_max, 1)))
        larger.frontier[:kept] = memory.frontier[:kept]
        larger.frontier_trail[:kept] = memory.frontier_trail[:kept]
        larger.pool[:used] = memory.pool[:used]
        larger.pool_trail[:used] = memory.pool_trail[:used]
        larger.pool_flag[:used] = memory.pool_flag[:used]
        self._memory = larger
        rehash(larger, self._words)

    def _bytes(self, rows: int) -> int:
        return rows * (2 * 8 * self._row_words + 40) + 8 * self._memory.trail_op.size

    def _make_room_for_trails(self) -> None:
        memory = self._memory
        others = [self._exact, *self._snapshots]
        roots = np.concatenate([kept.trail for kept in others])
        compact(memory, roots)
        start = 0
        for kept in others:
            kept.trail[:] = roots[start : start + kept.trail.size]
            start += kept.trail.size
        size = memory.trail_op.size
        if 2 * int(memory.scalars[TRAILS]) < size:
            return
        if self._bytes(memory.pool.shape[0]) + 8 * size > self._budget.bytes_max:
            raise _OutOfBudget(Cause.MEMORY_LIMIT)
        self._memory = memory._replace(
            trail_op=np.concatenate([memory.trail_op, np.zeros_like(memory.trail_op)]),
            trail_parent=np.concatenate([memory.trail_parent, np.zeros_like(memory.trail_parent)]),
        )

    def _learn_steps(self) -> None:
        assert self._step is not None, "no model to ask for a missing state transition"
        self._memory = with_steps(self._memory, self._layout.problem.need.size, self._step)

    # -- answers

    def _refuted(self) -> CompiledCounterexample:
        memory = self._memory
        ends: dict[int, tuple[int, ...]] = {}
        for at in range(int(memory.scalars[POOL])):
            state = int(memory.pool[at, 0])
            if state not in ends:
                ends[state] = self._trail(int(memory.pool_trail[at])) if self._traced else ()
        return CompiledCounterexample(
            row=self._row_of(int(memory.scalars[EVENT])),
            returned=int(memory.scalars[RETURNED]),
            configurations=int(memory.scalars[EXPLORED]),
            ends=tuple(ends.items()),
        )

    def _order(self, at: int) -> tuple[int, ...]:
        return self._trail(int(self._memory.frontier_trail[at]))

    def _trail(self, trail: int) -> tuple[int, ...]:
        ops: list[int] = []
        while trail >= 0:
            ops.append(int(self._memory.trail_op[trail]))
            trail = int(self._memory.trail_parent[trail])
        return tuple(int(row) for row in self._layout.rows[ops[::-1]])

    def _row_of(self, event: int) -> int:
        return int(self._layout.rows[self._layout.problem.event_op[event]])


def _new_window(layout: Layout, words: int) -> Window:
    slots = layout.slots
    values = layout.problem.needer_from.size
    return Window(
        slot_op=np.full(slots, -1, dtype=np.int32),
        better=np.zeros((slots, words), dtype=np.int64),
        masks=np.zeros((4, words), dtype=np.int64),
        lane_op=np.full(layout.lanes, -1, dtype=np.int32),
        lane_count=np.zeros(layout.lanes, dtype=np.int32),
        lane_writer=np.full(layout.lanes, -1, dtype=np.int32),
        slack=np.zeros(layout.lanes, dtype=np.int32),
        installed=np.zeros(values, dtype=np.int32),
        needed=np.zeros(values, dtype=np.int32),
    )


def _new_memory(row_words: int, layout: Layout, traced: bool) -> Memory:
    # The kernel needs at least this much room for orders to expand a single row.
    room = (64 * ((layout.slots + 63) // 64) + layout.lanes + 2) ** 2
    trails = max(_TRAILS_AT_FIRST, 4 * room) if traced else 1
    return Memory(
        scalars=np.zeros(SCALARS, dtype=np.int64),
        frontier=np.zeros((_ROWS_AT_FIRST, row_words), dtype=np.int64),
        frontier_trail=np.full(_ROWS_AT_FIRST, -1, dtype=np.int32),
        pool=np.zeros((_ROWS_AT_FIRST, row_words), dtype=np.int64),
        pool_trail=np.full(_ROWS_AT_FIRST, -1, dtype=np.int32),
        pool_next=np.zeros(_ROWS_AT_FIRST, dtype=np.int32),
        pool_flag=np.zeros(_ROWS_AT_FIRST, dtype=np.uint8),
        heads=np.zeros(2 * _ROWS_AT_FIRST, dtype=np.int32),
        stamps=np.full(2 * _ROWS_AT_FIRST, -1, dtype=np.int32),
        trail_op=np.zeros(trails, dtype=np.int32),
        trail_parent=np.zeros(trails, dtype=np.int32),
        step_keys=np.full(STEPS_AT_FIRST, -1, dtype=np.int64),
        step_values=np.zeros(STEPS_AT_FIRST, dtype=np.int64),
        misses=np.zeros(MISSES_MAX, dtype=np.int64),
        scratch=np.zeros((5, row_words), dtype=np.int64),
    )


def _with_rows(memory: Memory, rows: int) -> Memory:
    """Return ``memory`` with new, empty arrays that have room for ``rows`` configurations."""
    size = 1
    while size < 2 * rows:
        size *= 2
    width = memory.pool.shape[1]
    return memory._replace(
        frontier=np.zeros((rows, width), dtype=np.int64),
        frontier_trail=np.full(rows, -1, dtype=np.int32),
        pool=np.zeros((rows, width), dtype=np.int64),
        pool_trail=np.full(rows, -1, dtype=np.int32),
        pool_next=np.zeros(rows, dtype=np.int32),
        pool_flag=np.zeros(rows, dtype=np.uint8),
        heads=np.zeros(size, dtype=np.int32),
        stamps=np.full(size, -1, dtype=np.int32),
    )
