"""Try all schedules of a small cluster, breadth first."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import combinations
from typing import Final, NamedTuple, TypeAlias

from hearsay.checker.raft.violations import Invariant
from hearsay.system_under_test.gossip_raft.runtime.planted_bugs import CORRECT
from tests.directed.checking import LINEARIZABILITY
from tests.explore.census import (
    CensusNode,
    rests_of,
    simplify,
    with_rests,
)
from tests.explore.invariants import agreed_log, broken_invariant
from tests.explore.macro_step import (
    MacroStep,
    MacroStepEnd,
    Opening,
    endings,
)
from tests.explore.participant import NodeTemplate
from tests.explore.rest import Log, Number, Rest
from tests.zoo.mutant import Mutant

STATES_PER_LOOK: Final = 50
"""The number of states that are expanded between two checks of the budget."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Scope:
    """The bounds of a search, which determine the schedules that it tries.

    Attributes:
        entries: Clients stop writing once the logs together hold this many distinct client entries.
        terms: The highest term in which an election may be held.
        crashes: If true, check that a restarted node would read back what it has written.
        mutant: The bug that all nodes have.
    """

    nodes: int
    entries: int
    terms: int
    crashes: bool = True
    mutant: Mutant | None = None


State: TypeAlias = tuple[int, ...]
"""A cluster's state in compact form: one integer per node, sorted, then one for the committed log.

``Search`` interns each distinct ``CensusNode`` and each log as an integer. The committed log is the
longest log that was ever committed.
"""


class Transition(NamedTuple):
    """A search step and the cluster's state after it; ``broken`` names a broken rule, or is ""."""

    macro_step: MacroStep
    members: Sequence[CensusNode]
    committed: Log
    broken: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Explored:
    """The progress or result of a search.

    Attributes:
        states: The number of different states that it saw.
        macro_steps: The number of message exchanges that it ran. Each is run once, and its
            results are reused wherever the same event hits nodes in the same states.
        steps: The search has tried every schedule with at most this many steps.
        complete: True if the search is exhaustive: longer schedules reach no new state.
        broken: The rule that it found broken, or "".
        schedule: A shortest schedule that breaks it.
    """

    states: int
    macro_steps: int
    steps: int
    complete: bool = False
    broken: str = ""
    schedule: tuple[MacroStep, ...] = ()


class Search:
    """A breadth-first search. ``before`` maps each state that was reached to its predecessor."""

    def __init__(self, scope: Scope) -> None:
        self._scope = scope
        self._kind = NodeTemplate.of(scope.nodes, scope.mutant)
        self._numbers: dict[CensusNode | Log, int] = {}
        self._members: dict[int, CensusNode] = {}
        self._logs: dict[int, Log] = {}
        self._endings: dict[tuple[Opening, tuple[Rest, ...]], dict[MacroStepEnd, MacroStep]] = {}
        self._start = (CensusNode(),) * scope.nodes
        self.before: dict[State, State | None] = {self.state_of(self._start, ()): None}

    def run(self, is_over: Callable[[int], bool], notify: Callable[[Explored], None]) -> Explored:
        """Search until nothing new can be reached, or a rule is broken.

        The callback ``is_over`` gets the number of states seen so far, and can return true to stop
        early. ``notify`` is called with the progress whenever all states of one depth have been
        expanded.
        """
        with (self._scope.mutant or CORRECT).planted():
            return self._run(is_over, notify)

    def _run(self, is_over: Callable[[int], bool], notify: Callable[[Explored], None]) -> Explored:
        frontier, steps = list(self.before), 0
        while frontier:
            reached = []
            for count, state in enumerate(frontier):
                if count % STATES_PER_LOOK == 0 and is_over(len(self.before)):
                    return self._explored(steps)
                for step in self._steps(*self._cluster(state)):
                    after = self.state_of(step.members, step.committed)
                    is_new = after not in self.before
                    if is_new:
                        self.before[after] = state
                        reached.append(after)
                    broken = step.broken
                    if is_new and not broken:
                        broken = broken_invariant(step.members, step.committed)
                    if broken:
                        schedule = self._way_to(state, after, step.broken)
                        return replace(self._explored(steps), broken=broken, schedule=schedule)
            frontier, steps = reached, steps + 1
            notify(self._explored(steps))
        return replace(self._explored(steps - 1), complete=True)

    def state_of(self, members: Sequence[CensusNode], committed: Log) -> State:
        """Encode a cluster as a ``State``, dropping node names and whatever cannot matter later."""
        numbers = []
        for member in simplify(members):
            number = self._number(member)
            self._members[number] = member
            numbers.append(number)
        last = self._number(committed)
        self._logs[last] = committed
        return (*sorted(numbers), last)

    def _number(self, value: CensusNode | Log) -> int:
        return self._numbers.setdefault(value, len(self._numbers))

    def _cluster(self, state: State) -> tuple[list[CensusNode], Log]:
        return [self._members[number] for number in state[:-1]], self._logs[state[-1]]

    def _explored(self, steps: int) -> Explored:
        return Explored(states=len(self.before), macro_steps=len(self._endings), steps=steps)

    def _way_to(self, state: State, last: State, broken: str) -> tuple[MacroStep, ...]:
        """Return a schedule that leads from the initial state to ``state``, and then to ``last``.

        The search stores only the chain of states, without node names or the steps between them. To
        recover the steps, start from the initial cluster, and each time try all steps until one
        gives the next state. Only the last step breaks a rule, namely ``broken``.
        """
        way = [(last, broken)]
        at: State | None = state
        while at is not None:
            way.append((at, ""))
            at = self.before[at]
        members: Sequence[CensusNode] = self._start
        committed: Log = ()
        schedule = []
        for wanted in way[-2::-1]:
            step = next(
                step
                for step in self._steps(members, committed)
                if (self.state_of(step.members, step.committed), step.broken) == wanted
            )
            members, committed = simplify(step.members), step.committed
            schedule.append(step.macro_step)
        return tuple(schedule)

    # --- steps -----------------------------------------------------------------

    def _steps(self, members: Sequence[CensusNode], committed: Log) -> Iterator[Transition]:
        """Yield every step that the search can take from the cluster state ``members``.

        Symmetric steps are skipped. For example, if n1 and n2 are in the same state, a heartbeat
        from n0 to n1 is tried, but not one from n0 to n2.
        """
        known = set()
        for opening, group in self._groups(members, committed):
            alike = (opening, *[members[node] for node in group])
            if alike in known:
                continue
            known.add(alike)
            for ending, way in self._endings_of(members, group, opening).items():
                broken, longest = ending.broken, agreed_log(committed, ending.committed)
                if not broken and longest is None:
                    broken = Invariant.STATE_MACHINE_SAFETY.kind
                elif not broken and ending.read is not None and _lacks(ending.read, committed):
                    broken = LINEARIZABILITY
                after = with_rests(members, group, ending.rests)
                yield Transition(replace(way, members=group), after, longest or committed, broken)

    def _groups(
        self, members: Sequence[CensusNode], committed: Log
    ) -> Iterator[tuple[Opening, tuple[Number, ...]]]:
        """Yield (event, nodes that take part) for every way in which a search step can start.

        An election or a read involves a majority of the nodes, and a heartbeat involves two.
        """
        scope = self._scope
        requested = {
            (index, slot)
            for member in members
            for index, slot in enumerate(member.log)
            if slot.requested
        }
        for node, member in enumerate(members):
            others = [other for other in range(scope.nodes) if other != node]
            majorities = [(node, *some) for some in combinations(others, scope.nodes // 2)]
            if member.leads:
                yield Opening.TIME_OUT, (node,)
            elif member.term < scope.terms:
                yield from ((Opening.TIME_OUT, group) for group in majorities)
            if member.stands:
                yield from ((Opening.VOTE, group) for group in majorities)
            yield from ((Opening.CALL, (node, other)) for other in others)
            if len(requested) < scope.entries:
                yield Opening.WRITE, (node,)
            if any(slot.requested for slot in committed) and committed[-1].term != member.term:
                yield from ((Opening.READ, group) for group in majorities)

    def _endings_of(
        self, members: Sequence[CensusNode], group: Sequence[Number], opening: Opening
    ) -> dict[MacroStepEnd, MacroStep]:
        rests = rests_of(members, group)
        found = self._endings.get((opening, rests))
        if found is None:
            found = endings(self._kind, rests, opening, crashes=self._scope.crashes)
            self._endings[opening, rests] = found
        return found


def _lacks(read: Log, committed: Log) -> bool:
    """Return whether a read missed a committed client write; ``read`` is the log that it saw."""
    return any(slot.requested for slot in committed[len(read) :])
