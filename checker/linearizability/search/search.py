"""Search for a linearization of one object's operations, in plain Python.

The algorithm is just-in-time linearization (Lowe 2017).  It goes through the events of the
history in time order and keeps the set of all *configurations* that explain the events so far.
An operation is linearized as late as possible: when it returns, each configuration that still lacks
it is extended to include it, possibly after other operations.  An operation is *open* from its
invocation to its return.  An *observer*, such as a read, changes no state; a *mutator* may.  These
rules keep the set small:

1. A configuration consists of the state, the open mutators that have taken effect, the open
   observers that still wait for a state that fits their answer (*owed*), and the number of
   indeterminate operations of each kind that have taken effect (*used*).  So memory depends on
   how many operations are open at one time, not on the length of the history.
2. Observers are linearized as soon as the state agrees with their answer.  Waiting could not help:
   they change no state, and everything before them is already linearized.
3. Indeterminate operations with equal calls are interchangeable, so they are counted.  One that
   would not change the state is not used.
4. Let A and B have the same state and the same mutators linearized. B is dropped if A has
   linearized every observer that B has, and has used no more indeterminate operations of any kind.
5. For a ``ValueModel``, ``look_ahead`` drops configurations that contradict later answers.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final, Generic, Protocol, TypeAlias, TypeVar

from hearsay.base.names import Nanos
from hearsay.checker.base import Budget
from hearsay.checker.causes import Cause
from hearsay.checker.linearizability.answer import Answer, Linearizable, NotLinearizable, Undecided
from hearsay.checker.linearizability.search.look_ahead import LookAhead
from hearsay.checker.model import Inconsistent, Model, State, ValueModel, has_values
from hearsay.histories.call import Failed, Ok, fields_of
from hearsay.histories.op import FOREVER, Op, ProcessId
from hearsay.histories.values import identity

if TYPE_CHECKING:
    from hearsay.histories.columns import Int64s

Trail: TypeAlias = "tuple[int, Trail] | None"
"""A linked list of the op indices linearized so far, newest first; None if none are recorded."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DeadEnd:
    """A state that was possible when the search got stuck, and why the next op does not fit it.

    ``state`` describes the state, and ``reason`` says why ``SearchCounterexample.op`` cannot
    follow. ``order`` has the op indices of a linearization that leads there, if the search recorded
    it. ``answer`` is that of ``Inconsistent``.
    """

    state: str
    reason: str
    order: tuple[int, ...]
    answer: str = ""


class Stretch(Protocol):
    """A time interval whose operations have no linearization, whatever the initial value.

    An operation in flight at the start of the interval may have taken effect before the start.
    """

    @property
    def ops(self) -> Sequence[Op]:
        """Return the ops by index; one that may fall outside the interval is made indeterminate."""
        ...

    @property
    def left_open(self) -> bool:
        """Return whether any check of a subset of the ops ran out of time or memory."""
        ...

    def counterexample(
        self, positions: Sequence[int], budget: Budget
    ) -> SearchCounterexample | None:
        """Try to prove that ``self.ops`` at these sorted positions are not linearizable."""
        ...


@dataclass(frozen=True, slots=True, kw_only=True)
class SearchCounterexample(NotLinearizable):
    """A search's proof of a violation: no configuration was left when ``op`` returned.

    Attributes:
        op: The operation at which the search stopped. Its own answer may be fine: a search that
            looks ahead stops as soon as it sees that a later answer cannot be explained.
        explained: Number of operations that had completed before ``op``.
        dead_ends: States that were possible at that moment, and why ``op`` fits none of them.
        nearby: An excerpt of the history that is not linearizable by itself, if one was found.
        all_ends: True if ``dead_ends`` covers all states that were possible.
    """

    op: Op
    explained: int
    dead_ends: tuple[DeadEnd, ...]
    nearby: Stretch | None = None
    all_ends: bool = True


_LANE: Final = 24
"""Bits per counter in ``_Entry.used``, which counts the linearized ops of each ``_Kind``."""

_COMPARED_AT_ONCE: Final = 32
"""Comparing this many pairs of configurations costs as much budget as making one new one."""

_LOOKS_AT_CLOCK_EVERY: Final = 256


def search(
    ops: Sequence[Op],
    model: Model[State],
    budget: Budget,
    *,
    traced: bool = False,
    looks_ahead: bool = True,
) -> Answer[SearchCounterexample]:
    """Decide whether the operations of one object are linearizable.

    Failed operations are ignored. An indeterminate one may take effect at any time after its
    invocation, or never. If one operation ends just as another begins, they count as concurrent,
    unless they belong to the same process.

    Args:
        ops: The operations, ascending by index. They must obey the laws in ``Op``'s docstring.
        model: The sequential specification of the object.
        budget: ``states_max`` bounds the configurations explored, and the work of comparing
            them.
        traced: If true, record the linearization, which takes O(n) memory.
        looks_ahead: If true, prune configurations that contradict later answers, which is much
            faster. ``SearchCounterexample.op`` is then merely where the search noticed the
            violation; otherwise it is the first completion that nothing explains.

    Cost: exponential in the number of concurrent ops that change state, linear in the history.
    """
    relevant = _relevant(ops, model)
    look_ahead = LookAhead(relevant, model) if looks_ahead and has_values(model) else None
    predecessors = _tied_predecessors(relevant)
    state = _Search(model, budget, traced=traced, look_ahead=look_ahead, tied=bool(predecessors))
    return state.run(relevant, predecessors)


def _relevant(ops: Sequence[Op], model: Model[State]) -> list[Op]:
    """Return the answered ops, and the indeterminate ones whose effect may be noticed."""
    certain = [op for op in ops if isinstance(op.outcome, Ok)]
    optional = [
        op
        for op in ops
        if not isinstance(op.outcome, Ok | Failed) and not model.observes_only(op.call, None)
    ]
    if has_values(model):
        optional = _noticed(certain, optional, model)
    return sorted([*certain, *optional], key=lambda op: op.index)


def _noticed(certain: Sequence[Op], optional: Sequence[Op], model: ValueModel) -> list[Op]:
    """Return the indeterminate ops whose value an answered op saw, directly or via a cas chain."""
    seen = {model.needs(op.call, op.outcome) for op in certain if isinstance(op.outcome, Ok)}
    installers: dict[Hashable, list[Op]] = {}
    for op in optional:
        installers.setdefault(model.installs(op.call, None), []).append(op)
    noticed: list[Op] = []
    work = [value for value in installers if value in seen]
    while work:
        for op in installers.pop(work.pop(), ()):
            noticed.append(op)
            needed = model.needs(op.call, None)
            if needed is not None:
                work.append(needed)
    return noticed


class OpenSearch(Generic[State]):
    """An incremental form of ``search``, fed one event at a time while the history still grows.

    Events must come in time order; at equal times, invocations come first. The caller must hold an
    invocation back until the op's outcome is known. Completed operations are forgotten, and each
    completion may explore up to ``budget.states_max`` configurations.
    """

    def __init__(self, model: Model[State], budget: Budget) -> None:
        self._search = _Search(model, budget, traced=False, look_ahead=None, tied=True)
        self._returned = 0

    def invoke(self, op: Op, predecessor: int | None) -> None:
        """Handle the invocation of ``op``.

        ``predecessor`` is the index of its process's previous op, if that completes at the very
        instant at which ``op`` begins.
        """
        if isinstance(op.outcome, Ok) or not self._search.observes_only(op):
            self._search.invoke(op, predecessor)

    def complete(self, op: Op) -> SearchCounterexample | Undecided | None:
        """Handle the completion of ``op``; return None if its answer can be explained.

        Otherwise return ``SearchCounterexample``, or ``Undecided`` if the budget ran out; the
        search is then over.
        """
        found = self._search.complete(op, self._returned)
        self._returned += 1
        return found


@dataclass(slots=True)
class _Kind:
    """Indeterminate operations with equal calls, which are interchangeable.

    Exception: an op that began just as its process's previous op ended must still follow that op,
    so it is a kind by itself. ``after`` is then the previous op's bit in ``_Search._bits``, else 0.
    """

    number: int
    after: int
    ops: list[Op] = field(default_factory=list)


@dataclass(frozen=True, slots=True)
class _Entry:
    """The part of a configuration that tracks read-only ops and indeterminate ops.

    ``owed`` is a bitmask of the read-only ops in flight that are not linearized yet. ``used`` packs
    one counter per group of equal indeterminate ops (``_Kind``): how many have taken effect.
    """

    owed: int
    used: int
    trail: Trail


_Where = TypeVar("_Where", bound=Hashable)
_Frontier: TypeAlias = dict[tuple[_Where, int], list[_Entry]]
"""A set of configurations, grouped by (state, bitmask of linearized state-changing ops)."""


@dataclass(slots=True)
class _Wave(Generic[State]):
    """The working data for one op's completion, when every configuration must linearize that op.

    ``bit`` stands for that op. ``goal`` holds the configurations that have linearized it,
    ``passed`` those that have not yet, and ``work`` is the queue of ``passed`` ones to expand.
    """

    bit: int
    goal: _Frontier[State] = field(default_factory=dict)
    passed: _Frontier[State] = field(default_factory=dict)
    work: list[tuple[State, int, _Entry]] = field(default_factory=list)


class _OutOfBudget(Exception):
    def __init__(self, cause: Cause) -> None:
        self.cause = cause


class _Search(Generic[State]):
    def __init__(
        self,
        model: Model[State],
        budget: Budget,
        *,
        traced: bool,
        look_ahead: LookAhead | None,
        tied: bool,
    ) -> None:
        self._model = model
        self._look_ahead = look_ahead
        self._budget = budget
        self._traced = traced
        self._explored = 0
        """The work so far: 1 per configuration made, 1 per ``_COMPARED_AT_ONCE`` comparisons."""
        self._look_at_clock = _LOOKS_AT_CLOCK_EVERY
        self._frontier: _Frontier[State] = {(model.initial, 0): [_Entry(0, 0, None)]}
        self._open: dict[int, Op] = {}
        """The ops in flight whose outcome is ok, keyed by their bits in the search's bitmasks."""
        self._mutators: dict[int, Op] = {}
        self._observers: int = 0
        self._tied = tied
        """True if some op may begin at the very instant at which its process's last op ends."""
        self._after: dict[int, int] = {}
        """Maps op B to op A (as bitmask bits) if a process began B the instant that A ended."""
        self._bits: dict[int, int] = {}
        """Maps the index of each op in flight to the bit that stands for it in bitmasks."""
        self._kinds: dict[Hashable, _Kind] = {}
        self._guards = 0

    def run(
        self, ops: Sequence[Op], predecessors: Mapping[int, int]
    ) -> Answer[SearchCounterexample]:
        returned = 0
        for is_return, op in _events(ops):
            if not is_return:
                self.invoke(op, predecessors.get(op.index))
                continue
            found = self._complete(op, returned)
            if found is not None:
                return found
            returned += 1
        trail = next(iter(self._frontier.values()))[0].trail
        return Linearizable(lambda: _as_array(_order(trail)), self._explored)

    def complete(self, op: Op, returned: int) -> SearchCounterexample | Undecided | None:
        """Handle the completion of ``op``; ``returned`` is the number of earlier completions."""
        self._explored, self._look_at_clock = 0, _LOOKS_AT_CLOCK_EVERY
        return self._complete(op, returned)

    def observes_only(self, op: Op) -> bool:
        return self._model.observes_only(op.call, None)

    def _complete(self, op: Op, returned: int) -> SearchCounterexample | Undecided | None:
        before = self._frontier
        try:
            passed = self._return(op)
        except _OutOfBudget as out:
            return Undecided(cause=out.cause, at=op.index, configurations=self._explored)
        if self._frontier:
            return None
        return SearchCounterexample(
            op=op, explained=returned, dead_ends=self._dead_ends(op, before, passed)
        )

    # -- invocations

    def invoke(self, op: Op, predecessor: int | None) -> None:
        if not isinstance(op.outcome, Ok):
            self._invoke_optional(op, predecessor)
            return
        bit = _lowest_clear(self._open)
        self._open[bit] = op
        self._bits[op.index] = bit
        if self._look_ahead is not None:
            self._look_ahead.record_invocation(op, bit)
        if predecessor is not None:
            self._after[bit] = self._bits[predecessor]
        if not self._model.observes_only(op.call, op.outcome):
            self._mutators[bit] = op
            return
        self._observers |= bit
        settled: _Frontier[State] = {}
        for (state, done), entries in self._frontier.items():
            settled[state, done] = [
                self._settle(state, done, _Entry(entry.owed | bit, entry.used, entry.trail), bit)
                for entry in entries
            ]
        self._frontier = settled

    def _invoke_optional(self, op: Op, predecessor: int | None) -> None:
        after = 0 if predecessor is None else self._bits[predecessor]
        alike = (type(op.call), *_fields(op), op.index if after else None)
        kind = self._kinds.get(alike)
        if kind is None:
            kind = self._kinds[alike] = _Kind(len(self._kinds), after)
            self._guards |= 1 << (_LANE * kind.number + _LANE - 1)
        kind.ops.append(op)

    # -- returns

    def _return(self, op: Op) -> _Frontier[State]:
        """Extend each current configuration in all ways until it includes the completing ``op``.

        Return the configurations that still lacked ``op``; they serve to explain a failure.
        """
        bit = self._bits[op.index]
        wave: _Wave[State] = _Wave(bit)
        for (state, done), entries in self._frontier.items():
            for entry in entries:
                self._arrive(wave, state, done, entry)
        for state, done, entry in wave.work:  # The list grows during the loop.
            for successor in self._successors(state, done, entry):
                self._arrive(wave, *successor)
        del self._open[bit], self._bits[op.index]
        self._mutators.pop(bit, None)
        self._observers &= ~bit
        self._forget_predecessor(bit)
        if self._look_ahead is not None:
            self._look_ahead.record_return(op, bit)
        self._frontier = wave.goal
        return wave.passed

    def _forget_predecessor(self, bit: int) -> None:
        if self._tied:
            self._after = {late: early for late, early in self._after.items() if early != bit}
            for kind in self._kinds.values():
                if kind.after == bit:
                    kind.after = 0

    def _arrive(self, wave: _Wave[State], state: State, done: int, entry: _Entry) -> None:
        """Add a configuration to ``wave``, the working data for one op's completion.

        It goes to ``wave.goal`` if it has linearized that op; otherwise it is queued for extension.
        """
        if self._linearized(done, entry) & wave.bit:
            self._keep_least(wave.goal, state, done & ~wave.bit, entry)
        elif self._keep_least(wave.passed, state, done, entry):
            wave.work.append((state, done, entry))

    def _keep_least(
        self, frontier: _Frontier[State], state: State, done: int, entry: _Entry
    ) -> bool:
        """Add a configuration unless another makes it redundant; return whether it was added."""
        entries = frontier.setdefault((state, done), [])
        self._explored += len(entries) // _COMPARED_AT_ONCE
        if any(self._covers(other, entry) for other in entries):
            return False
        entries[:] = [other for other in entries if not self._covers(entry, other)]
        entries.append(entry)
        self._explored += 1
        if self._explored > self._budget.states_max:
            raise _OutOfBudget(Cause.MEMORY_LIMIT)
        if self._explored >= self._look_at_clock:
            self._look_at_clock = self._explored + _LOOKS_AT_CLOCK_EVERY
            if self._budget.deadline():
                raise _OutOfBudget(Cause.TIME_LIMIT)
        return True

    def _covers(self, better: _Entry, worse: _Entry) -> bool:
        """Return whether the configuration ``better`` makes ``worse`` redundant.

        It does if it has linearized every read that ``worse`` has, and has used no more
        indeterminate ops of any kind. The caller ensures that they are otherwise equal.
        """
        if better.owed & ~worse.owed:
            return False
        # One subtraction compares all counters: it clears a guard bit where ``better`` used more.
        guards = self._guards
        return not better.used or ((worse.used | guards) - better.used) & guards == guards

    def _successors(
        self, state: State, done: int, entry: _Entry
    ) -> Iterable[tuple[State, int, _Entry]]:
        """Yield each configuration that follows by linearizing one more operation."""
        step = self._model.step
        linearized = self._linearized(done, entry)
        for bit, op in self._mutators.items():
            if done & bit or not self._is_ready(bit, linearized):
                continue
            assert isinstance(op.outcome, Ok), "expected an answered op, not an indeterminate one"
            after = step(state, op.call, op.outcome)
            if isinstance(after, Inconsistent):
                continue
            hidden = self._hidden_before(op, done, linearized)
            if after != state and self._is_dead(state, linearized | bit | hidden):
                continue
            trail = entry.trail
            for before in _bits_of(hidden):
                trail = self._extended(trail, self._open[before])
            moved = _Entry(entry.owed, entry.used, self._extended(trail, op))
            moved_done = done | bit | hidden
            yield after, moved_done, self._settle(after, moved_done, moved, entry.owed)
        for kind in self._kinds.values():
            taken = entry.used >> (_LANE * kind.number) & ((1 << _LANE) - 1)
            if taken == len(kind.ops) or kind.after & ~linearized:
                continue
            op = kind.ops[taken]
            after = step(state, op.call, None)
            if isinstance(after, Inconsistent) or after == state:
                continue
            if not self._is_dead(state, linearized):
                used = entry.used + (1 << (_LANE * kind.number))
                moved = _Entry(entry.owed, used, self._extended(entry.trail, op))
                yield after, done, self._settle(after, done, moved, entry.owed)

    def _is_dead(self, left: State, linearized: int) -> bool:
        return self._look_ahead is not None and self._look_ahead.is_dead(left, linearized)

    def _hidden_before(self, op: Op, done: int, linearized: int) -> int:
        """Return a bitmask of unread writes to linearize right before ``op`` overwrites them."""
        if self._look_ahead is None or not self._look_ahead.is_blind(op):
            return 0
        hidden = self._look_ahead.hidden & ~done & ~self._bits[op.index]
        if not self._after:
            return hidden
        return sum(bit for bit in _bits_of(hidden) if self._is_ready(bit, linearized))

    def _settle(self, state: State, done: int, entry: _Entry, owed: int) -> _Entry:
        """Return ``entry`` after linearizing each read in ``owed`` whose answer fits ``state``."""
        progress = True
        while owed and progress:
            progress = False
            for bit in _bits_of(owed):
                op = self._open[bit]
                assert isinstance(op.outcome, Ok), (
                    "expected an answered op, not an indeterminate one"
                )
                if not self._is_ready(bit, self._linearized(done, entry)):
                    continue
                owed &= ~bit
                if isinstance(self._model.step(state, op.call, op.outcome), Inconsistent):
                    continue
                entry = _Entry(entry.owed & ~bit, entry.used, self._extended(entry.trail, op))
                # Repeat only if ops of one process touch in time: one may be waiting for this op.
                progress = bool(self._after)
        return entry

    def _linearized(self, done: int, entry: _Entry) -> int:
        return done | (self._observers & ~entry.owed)

    def _is_ready(self, bit: int, linearized: int) -> bool:
        before = self._after.get(bit)
        return before is None or bool(linearized & before)

    def _extended(self, trail: Trail, op: Op) -> Trail:
        return (op.index, trail) if self._traced else None

    # -- failure

    def _dead_ends(
        self, op: Op, before: _Frontier[State], passed: _Frontier[State]
    ) -> tuple[DeadEnd, ...]:
        assert isinstance(op.outcome, Ok), "the search got stuck at an op that was never answered"
        ends: dict[State, DeadEnd] = {}
        for frontier in (before, passed):
            for (state, _), entries in frontier.items():
                after = self._model.step(state, op.call, op.outcome)
                if state in ends or not isinstance(after, Inconsistent):
                    continue
                ends[state] = DeadEnd(
                    state=self._model.describe(state),
                    reason=after.reason,
                    order=_order(entries[0].trail),
                    answer=after.answer,
                )
        return tuple(ends.values())


def _events(ops: Sequence[Op]) -> Iterable[tuple[bool, Op]]:
    """Return the events in time order, each as (whether it is a return, op).

    At one instant invocations come first.
    """
    events = [(op.invoked, False, position) for position, op in enumerate(ops)]
    events += [
        (op.completed, True, position)
        for position, op in enumerate(ops)
        if isinstance(op.outcome, Ok)
    ]
    events.sort()
    return ((is_return, ops[position]) for _, is_return, position in events)


def _tied_predecessors(ops: Sequence[Op]) -> dict[int, int]:
    """Map each op to its process's previous op (by index), if no time passed between the two."""
    latest: dict[ProcessId, tuple[int, Nanos]] = {}
    tied: dict[int, int] = {}
    for op in ops:
        previous = latest.get(op.process)
        if previous is not None and previous[1] >= op.invoked:
            tied[op.index] = previous[0]
        if op.completed != FOREVER:
            latest[op.process] = op.index, op.completed
    return tied


def _fields(op: Op) -> tuple[Hashable, ...]:
    return tuple(map(identity, fields_of(op.call).values()))


def _lowest_clear(used: dict[int, Op]) -> int:
    bit = 1
    while bit in used:
        bit <<= 1
    return bit


def _bits_of(mask: int) -> Iterable[int]:
    while mask:
        bit = mask & -mask
        yield bit
        mask ^= bit


def _order(trail: Trail) -> tuple[int, ...]:
    indices: list[int] = []
    while trail is not None:
        index, trail = trail
        indices.append(index)
    return tuple(reversed(indices))


def _as_array(order: Sequence[int]) -> Int64s:
    import numpy as np  # noqa: PLC0415  The import is slow, and few callers need the order.

    return np.array(order, dtype=np.int64)
