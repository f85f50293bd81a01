"""Search for a linearization breadth first, in plain Python.

Unlike the depth-first search, this one knows all possible states at each moment. So it can follow a
run while that is under way, and it can say why an answer is impossible.

The algorithm is just-in-time linearization (Lowe 2017).  It goes through the events of the
history in time order and keeps the set of all *configurations* that explain the events so far.
An operation is linearized as late as possible: when it returns, each configuration that still lacks
it is extended to include it, possibly after other operations.  An operation is *open* from its
invocation to its return.  An *observer*, such as a read, changes no state; a *mutator* may.  These
rules keep the set small:

1. A configuration consists of the state, the open mutators that have taken effect, the open
   observers that still wait for a state that fits their answer (*pending*), and the number of
   indeterminate operations of each kind that have taken effect (*used*).  So memory depends on
   how many operations are open at one time, not on the length of the history.
2. Observers are linearized as soon as the state agrees with their answer.  Waiting could not help:
   they change no state, and everything before them is already linearized.
3. Indeterminate operations with equal calls are interchangeable, so they are counted.  One that
   would not change the state is not used.
4. Let A and B have the same state and the same mutators linearized. B is dropped if A has
   linearized every observer that B has, and has used no more indeterminate operations of any kind.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from hearsay.checker.interface.base import Budget
from hearsay.checker.interface.model import Inconsistent, Model
from hearsay.checker.linearizability.answer import (
    Answer,
    DeadEnd,
    Linearizable,
    SearchCounterexample,
    Undecided,
)
from hearsay.checker.linearizability.search.operations import (
    Trail,
    kind_of,
    relevant_ops,
    tied_predecessors,
    unwind,
)
from hearsay.checker.verdicts.causes import Cause
from hearsay.histories.calls.call import Ok
from hearsay.histories.op import Op

_LANE_BITS: Final = 24
"""Bits per counter in ``_Entry.used``: room for millions of equal indeterminate ops."""
_LANE_MASK: Final = (1 << _LANE_BITS) - 1
_LANE_GUARD: Final = 1 << (_LANE_BITS - 1)
"""The top bit of a counter; see ``_Search._dominates``."""

_NO_PREDECESSOR: Final = 0

_COMPARISONS_PER_STATE: Final = 32
"""Comparing this many pairs of configurations costs as much budget as making one; a guess."""

_STATES_PER_DEADLINE_CHECK: Final = 256
"""The search asks whether its time is up after this many configurations; a guess."""


def search_breadth_first[State](
    ops: Sequence[Op], model: Model[State], budget: Budget
) -> Answer[SearchCounterexample]:
    """Decide whether the operations of one object are linearizable.

    Failed operations are ignored. An indeterminate one may take effect at any time after its
    invocation, or never. If one operation ends just as another begins, they count as concurrent,
    unless they belong to the same process.

    Args:
        ops: The operations, ascending by index. They must be as ``Op``'s docstring demands.
        model: The sequential specification of the object.
        budget: ``states_max`` bounds the configurations explored, and the work of comparing
            them.

    Cost: exponential in the number of concurrent ops that change state, linear in the history.
    """
    relevant = relevant_ops(ops, model)
    predecessors = tied_predecessors(relevant)
    search = _Search(model, budget, traced=True, has_ties=bool(predecessors))
    return search.run(relevant, predecessors)


class IncrementalSearch[State]:
    """An incremental form of the search, fed one event at a time while the history still grows.

    Events must come in time order; at equal times, invocations come first. The caller must hold an
    invocation back until the op's outcome is known. Completed operations are forgotten, and each
    completion may explore up to ``budget.states_max`` configurations.
    """

    def __init__(self, model: Model[State], budget: Budget) -> None:
        self._search = _Search(model, budget, traced=False, has_ties=True)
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
        found = self._search.complete_with_fresh_budget(op, self._returned)
        self._returned += 1
        return found


@dataclass(slots=True)
class _IndeterminateGroup:
    """Indeterminate operations with equal calls, which are interchangeable.

    Exception: an op that began just as its process's previous op ended must still follow that op,
    so it forms its own group. ``predecessor_bit`` is then the previous op's bit in
    ``_Search._bits``. The group's counter begins at the bit ``shift`` of ``_Entry.used``.
    """

    shift: int
    predecessor_bit: int
    ops: list[Op] = field(default_factory=list)


@dataclass(frozen=True, slots=True)
class _Entry:
    """The part of a configuration that tracks observers and indeterminate ops.

    ``pending_observers`` is a bitmask of the observers in flight that are not linearized yet.
    ``used`` packs one counter per group of equal indeterminate ops (``_IndeterminateGroup``): how
    many have taken effect.
    """

    pending_observers: int
    used: int
    trail: Trail


type _Frontier[State] = dict[tuple[State, int], list[_Entry]]
"""A set of configurations, grouped by (state, bitmask of linearized mutators)."""


@dataclass(slots=True)
class _Expansion[State]:
    """The working data for one op's completion, when every configuration must linearize that op.

    ``bit`` stands for that op. ``including`` holds the configurations that have linearized it, and
    ``lacking`` the others. ``work`` is the queue of the lacking ones to expand.
    """

    bit: int
    including: _Frontier[State] = field(default_factory=dict)
    lacking: _Frontier[State] = field(default_factory=dict)
    work: list[tuple[State, int, _Entry]] = field(default_factory=list)


class _OutOfBudget(Exception):
    def __init__(self, cause: Cause) -> None:
        self.cause = cause


class _Search[State]:
    """The configurations that explain the events so far, and the ops that are open.

    A configuration is passed as ``state, done, entry``, where ``done`` is the bitmask of the open
    mutators that have taken effect. Linearizations are recorded only if ``traced`` is true.
    """

    def __init__(
        self, model: Model[State], budget: Budget, *, traced: bool, has_ties: bool
    ) -> None:
        self._model = model
        self._budget = budget
        self._traced = traced
        self._explored = 0
        """The work so far: 1 per configuration, 1 per ``_COMPARISONS_PER_STATE`` comparisons."""
        self._next_deadline_check = _STATES_PER_DEADLINE_CHECK
        start = _Entry(pending_observers=0, used=0, trail=None)
        self._frontier: _Frontier[State] = {(model.initial, 0): [start]}
        self._in_flight: dict[int, Op] = {}
        """The ops in flight whose outcome is ok, keyed by their bits in the search's bitmasks."""
        self._mutators: dict[int, Op] = {}
        self._observers: int = 0
        self._has_ties = has_ties
        """True if some op may begin at the very instant at which its process's last op ends."""
        self._predecessors: dict[int, int] = {}
        """Maps op B to op A (as bitmask bits) if a process began B the instant that A ended."""
        self._bits: dict[int, int] = {}
        """Maps the index of each op in flight to the bit that stands for it in bitmasks."""
        self._groups: dict[Hashable, _IndeterminateGroup] = {}
        self._guards = 0
        """A bitmask of the top bit of each counter in ``_Entry.used``; see ``_dominates``."""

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
        return Linearizable(unwind(trail), self._explored)

    def complete_with_fresh_budget(
        self, op: Op, returned: int
    ) -> SearchCounterexample | Undecided | None:
        """Handle the completion of ``op``; ``returned`` is the number of earlier completions."""
        self._explored, self._next_deadline_check = 0, _STATES_PER_DEADLINE_CHECK
        return self._complete(op, returned)

    def observes_only(self, op: Op) -> bool:
        return self._model.observes_only(op.call, None)

    def _complete(self, op: Op, returned: int) -> SearchCounterexample | Undecided | None:
        before = self._frontier
        try:
            lacking = self._linearize_returning_op(op)
        except _OutOfBudget as error:
            return Undecided(cause=error.cause, op_index=op.index, configurations=self._explored)
        if self._frontier:
            return None
        return SearchCounterexample(
            op=op,
            explained=returned,
            dead_ends=self._dead_ends(op, before, lacking),
            configurations=self._explored,
        )

    # -- invocations

    def invoke(self, op: Op, predecessor: int | None) -> None:
        if not isinstance(op.outcome, Ok):
            self._invoke_indeterminate(op, predecessor)
            return
        bit = _lowest_free_bit(self._in_flight)
        self._in_flight[bit] = op
        self._bits[op.index] = bit
        if predecessor is not None:
            self._predecessors[bit] = self._bits[predecessor]
        if not self._model.observes_only(op.call, op.outcome):
            self._mutators[bit] = op
            return

        # An observer is linearized at once in each configuration whose state fits it (rule 2).
        self._observers |= bit
        settled: _Frontier[State] = {}
        for (state, done), entries in self._frontier.items():
            new_entries: list[_Entry] = []
            for entry in entries:
                waiting = _Entry(entry.pending_observers | bit, entry.used, entry.trail)
                new_entries.append(self._linearize_observers(state, done, waiting, untried=bit))
            settled[state, done] = new_entries
        self._frontier = settled

    def _invoke_indeterminate(self, op: Op, predecessor: int | None) -> None:
        predecessor_bit = _NO_PREDECESSOR if predecessor is None else self._bits[predecessor]
        # An op that must wait for the previous op of its process gets a group of its own.
        signature = kind_of(op, self._model) if predecessor is None else op.index
        group = self._groups.get(signature)
        if group is None:
            shift = _LANE_BITS * len(self._groups)
            group = self._groups[signature] = _IndeterminateGroup(shift, predecessor_bit)
            self._guards |= _LANE_GUARD << shift
        group.ops.append(op)

    # -- returns

    def _linearize_returning_op(self, op: Op) -> _Frontier[State]:
        """Extend each current configuration in all ways until it includes the completing ``op``.

        Return the configurations that still lacked ``op``; they serve to explain a failure.
        """
        bit = self._bits[op.index]
        expansion: _Expansion[State] = _Expansion(bit)
        for (state, done), entries in self._frontier.items():
            for entry in entries:
                self._visit(expansion, state, done, entry)
        for state, done, entry in expansion.work:  # The list grows during the loop.
            for successor in self._successors(state, done, entry):
                self._visit(expansion, *successor)

        del self._in_flight[bit], self._bits[op.index]
        self._mutators.pop(bit, None)
        self._observers &= ~bit
        self._forget_predecessor(bit)
        self._frontier = expansion.including
        return expansion.lacking

    def _forget_predecessor(self, bit: int) -> None:
        if self._has_ties:
            self._predecessors = {
                late: early for late, early in self._predecessors.items() if early != bit
            }
            for group in self._groups.values():
                if group.predecessor_bit == bit:
                    group.predecessor_bit = _NO_PREDECESSOR

    def _visit(self, expansion: _Expansion[State], state: State, done: int, entry: _Entry) -> None:
        """Add a configuration to ``expansion``, the working data for one op's completion.

        It goes to ``expansion.including`` if it has linearized that op; otherwise it is queued
        for extension.
        """
        if self._linearized(done, entry) & expansion.bit:
            self._add_unless_dominated(expansion.including, state, done & ~expansion.bit, entry)
        elif self._add_unless_dominated(expansion.lacking, state, done, entry):
            expansion.work.append((state, done, entry))

    def _add_unless_dominated(
        self, frontier: _Frontier[State], state: State, done: int, entry: _Entry
    ) -> bool:
        """Add a configuration unless another makes it redundant; return whether it was added."""
        entries = frontier.setdefault((state, done), [])
        self._explored += len(entries) // _COMPARISONS_PER_STATE
        if any(self._dominates(other, entry) for other in entries):
            return False
        entries[:] = [other for other in entries if not self._dominates(entry, other)]
        entries.append(entry)

        self._explored += 1
        if self._explored > self._budget.states_max:
            raise _OutOfBudget(Cause.MEMORY_LIMIT)
        if self._explored >= self._next_deadline_check:
            self._next_deadline_check = self._explored + _STATES_PER_DEADLINE_CHECK
            if self._budget.deadline():
                raise _OutOfBudget(Cause.TIME_LIMIT)
        return True

    def _dominates(self, better: _Entry, worse: _Entry) -> bool:
        """Return whether the configuration ``better`` makes ``worse`` redundant.

        It does if it has linearized every observer that ``worse`` has, and has used no more
        indeterminate ops of any kind. The caller ensures that they are otherwise equal.
        """
        if better.pending_observers & ~worse.pending_observers:
            return False
        # One subtraction compares all counters: it clears a guard bit where ``better`` used more.
        # With counters of 4 bits, 1|001 - 0|001 = 1|000 keeps it, and 1|001 - 0|010 = 0|111 not.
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
            next_entry = _Entry(
                entry.pending_observers, entry.used, self._extend_trail(entry.trail, op)
            )
            settled = self._linearize_observers(
                after, done | bit, next_entry, entry.pending_observers
            )
            yield after, done | bit, settled

        # Try the next unused op of each group of indeterminate ops (rule 3).
        for group in self._groups.values():
            taken = (entry.used >> group.shift) & _LANE_MASK
            is_exhausted = taken == len(group.ops)
            must_wait = group.predecessor_bit & ~linearized
            if is_exhausted or must_wait:
                continue
            op = group.ops[taken]
            after = step(state, op.call, None)
            if isinstance(after, Inconsistent) or after == state:
                continue
            used = entry.used + (1 << group.shift)
            next_entry = _Entry(entry.pending_observers, used, self._extend_trail(entry.trail, op))
            yield (
                after,
                done,
                self._linearize_observers(after, done, next_entry, entry.pending_observers),
            )

    def _linearize_observers(self, state: State, done: int, entry: _Entry, untried: int) -> _Entry:
        """Return ``entry`` after linearizing each observer in ``untried`` that fits ``state``."""
        needs_another_pass = True
        while untried and needs_another_pass:
            needs_another_pass = False
            for bit in _bits_of(untried):
                op = self._in_flight[bit]
                assert isinstance(op.outcome, Ok), "only answered ops are in flight"
                if not self._is_ready(bit, self._linearized(done, entry)):
                    continue
                untried &= ~bit
                if isinstance(self._model.step(state, op.call, op.outcome), Inconsistent):
                    continue
                entry = _Entry(
                    entry.pending_observers & ~bit, entry.used, self._extend_trail(entry.trail, op)
                )
                # Repeat only if ops of one process touch in time: one may be waiting for this op.
                needs_another_pass = bool(self._predecessors)
        return entry

    def _linearized(self, done: int, entry: _Entry) -> int:
        """Return the bitmask of the open ops, mutators and observers, that have taken effect."""
        return done | (self._observers & ~entry.pending_observers)

    def _is_ready(self, bit: int, linearized: int) -> bool:
        """Return whether the op ``bit`` need not wait for the previous op of its process."""
        before = self._predecessors.get(bit)
        return before is None or bool(linearized & before)

    def _extend_trail(self, trail: Trail, op: Op) -> Trail:
        return (op, trail) if self._traced else None

    # -- failure

    def _dead_ends(
        self, op: Op, before: _Frontier[State], lacking: _Frontier[State]
    ) -> tuple[DeadEnd, ...]:
        assert isinstance(op.outcome, Ok), "the search got stuck at an op that was never answered"
        ends: dict[State, DeadEnd] = {}
        for frontier in (before, lacking):
            for (state, _), entries in frontier.items():
                after = self._model.step(state, op.call, op.outcome)
                if state in ends or not isinstance(after, Inconsistent):
                    continue
                ends[state] = DeadEnd(
                    state=self._model.describe(state),
                    reason=after.reason,
                    order=tuple(op.index for op in unwind(entries[0].trail)),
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


def _lowest_free_bit(used: dict[int, Op]) -> int:
    bit = 1
    while bit in used:
        bit <<= 1
    return bit


def _bits_of(mask: int) -> Iterable[int]:
    while mask:
        bit = mask & -mask
        yield bit
        mask ^= bit
