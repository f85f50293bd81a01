"""Choose which simulated run to try next.

There are three explorers: one draws plans at random, one mutates plans that reached new abstract
states, and one delays messages by random priorities. An explorer's choices depend only on the seeds
and on the results of earlier runs, taken in the order of their seeds: not on the number or speed of
worker processes.
"""

from __future__ import annotations

import random
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import ClassVar, Final, TypeAlias, TypeVar

from msgspec import structs

from hearsay.errors import BadInput
from hearsay.lab.exploration.swarm import refit
from hearsay.lab.simulated.run import Plan
from hearsay.limits import not_one_of
from hearsay.nemesis.fault import BumpClock, DriftClock, Fault, SkewClock, StrobeClock
from hearsay.nemesis.kinds import DRIFT_PPM
from hearsay.nemesis.mutation import mutate
from hearsay.nemesis.schedule import Schedule
from hearsay.runs.options import RunOptions
from hearsay.seeds import derive
from hearsay.system_under_test.gossip_raft.core.messages import Consistency
from hearsay.system_under_test.gossip_raft.simulation.priorities import PriorityOptions
from hearsay.system_under_test.names import MS, NodeId

Fresh: TypeAlias = Callable[[int], Plan]
"""A function that draws a new plan from a seed, independently of earlier runs."""
Result = TypeVar("Result")

STREAMS: Final = (
    "workload",
    "pace",
    "injection",
    "world/nodes",
    "world/network",
    "world/disks",
    "world/clocks",
)
"""The names of all random streams of a simulated run."""
MACHINERY: Final = ("node", "network", "disk", "clock")
"""Fields of ``WorldOptions`` that must be replaced together when a plan is mutated.

They are drawn to fit each other: time-outs fit links and disks, batch sizes fit links, and leases
fit the drift of clocks.
"""


@dataclass(frozen=True, slots=True)
class Trial:
    """The plan that an explorer chose for a seed."""

    seed: int
    plan: Plan


class Explorer(ABC):
    """A strategy that chooses the plan for each seed.

    An explorer learns from finished runs in batches. ``generation`` is the batch size, or ``None``
    if it never learns. Within a batch, the order of the runs does not matter.
    """

    generation: ClassVar[int | None] = None

    def __init__(self, fresh: Fresh) -> None:
        self._fresh = fresh

    @abstractmethod
    def plan(self, seed: int) -> Plan:
        """Return the run to try for ``seed``."""

    def learn(self, trial: Trial, states: frozenset[int]) -> None:
        """Learn which abstract states one run visited; runs are reported in the order of seeds."""
        raise NotImplementedError


def explore(
    explorer: Explorer,
    seeds: Sequence[int],
    run: Callable[[Iterable[Trial]], Iterable[tuple[Trial, Result]]],
    states: Callable[[Result], frozenset[int]],
) -> Iterator[tuple[Trial, Result]]:
    """Try every seed with the plan that ``explorer`` chooses, and yield the results as they come.

    Args:
        run: Runs the trials, in any order.
        states: Returns the abstract states that a run visited, from which the explorer learns.
    """
    size = explorer.generation or len(seeds)
    for begin in range(0, len(seeds), size):
        lessons: list[tuple[Trial, frozenset[int]]] = []
        generation = (Trial(seed, explorer.plan(seed)) for seed in seeds[begin : begin + size])
        for trial, result in run(generation):
            if explorer.generation is not None:
                lessons.append((trial, states(result)))
            yield trial, result
        for trial, visited in sorted(lessons, key=lambda lesson: lesson[0].seed):
            explorer.learn(trial, visited)


class RandomSearch(Explorer):
    """Draws a new plan from each seed."""

    def plan(self, seed: int) -> Plan:
        return self._fresh(seed)


class PrioritySearch(Explorer):
    """Draws a new plan from each seed, in which messages have random priorities.

    The priorities apply only until the faults are healed; see ``simulation.priorities``.
    """

    def plan(self, seed: int) -> Plan:
        plan, rng = self._fresh(seed), derive(seed, "priorities")
        healed_ns = plan.schedule.steps[-1].at_ns
        if not healed_ns:
            return plan
        priorities = PriorityOptions(
            by_node=rng.random() < 0.5,
            changes=rng.choice((0, 1, 2, 4, 8, 16)),
            delay_max_ns=rng.choice((50, 200, 800, 3000)) * MS,
            until_ns=healed_ns,
        )
        network = replace(plan.world.network, priorities=priorities)
        return replace(plan, world=replace(plan.world, network=network))


@dataclass(frozen=True, slots=True)
class _Member:
    """A plan that is kept for mutation, because its run reached abstract states never seen before.

    ``found`` lists some of those states.
    """

    plan: Plan
    found: tuple[int, ...]


class CoverageSearch(Explorer):
    """Makes new plans by randomly changing (mutating) plans that discovered new abstract states.

    This is greybox fuzzing (AFL) with plans as inputs and abstract states in place of branches. A
    plan is more likely to be mutated if other runs rarely visit the states that it discovered. The
    cluster size is picked at random first: large clusters have so many more states that they would
    otherwise crowd out the small ones.
    """

    generation: ClassVar[int | None] = 16
    FRESH: Final = 0.3
    """Share of the seeds that get a newly drawn plan instead of a mutated one."""
    CORPUS_MAX: Final = 64
    """At most this many plans per cluster size are kept as candidates for mutation."""
    FOUND_MAX: Final = 64
    """The search remembers at most this many of the abstract states that one plan discovered."""

    def __init__(self, fresh: Fresh) -> None:
        super().__init__(fresh)
        self._visits: Counter[int] = Counter()
        self._corpus: dict[int, list[_Member]] = {}

    def plan(self, seed: int) -> Plan:
        fresh, rng = self._fresh(seed), derive(seed, "exploration")
        corpus = self._corpus.get(fresh.options.nodes, [])
        if not corpus or rng.random() < self.FRESH:
            return fresh
        first, second = rng.choices(corpus, [self._rarity(member) for member in corpus], k=2)
        other = fresh if rng.random() < 0.5 else second.plan
        plan = parent = _descendant(first.plan, seed)
        for _ in range(rng.choice((1, 1, 2, 3, 5))):
            plan = _mutated(rng, plan, other, fresh)
        # Mutations may leave a plan without faults unchanged; reseed it rather than run it twice.
        return plan if plan != parent else _reseeded(rng, plan, fresh)

    def learn(self, trial: Trial, states: frozenset[int]) -> None:
        new = sorted(states - self._visits.keys())
        self._visits.update(states)
        if not new:
            return
        corpus = self._corpus.setdefault(trial.plan.options.nodes, [])
        corpus.append(_Member(trial.plan, tuple(new[: self.FOUND_MAX])))
        if len(corpus) > self.CORPUS_MAX:
            corpus.remove(min(corpus, key=self._rarity))

    def _rarity(self, member: _Member) -> float:
        return sum(1 / self._visits[state] for state in member.found)


def explorer_of(name: str) -> type[Explorer]:
    """Return the search strategy that ``--explore`` selects by this name.

    Raises:
        BadInput: There is none.
    """
    try:
        return EXPLORERS[name]
    except KeyError:
        raise BadInput(f"--explore: {not_one_of(name, EXPLORERS)}") from None


EXPLORERS: Final[dict[str, type[Explorer]]] = {
    "random": RandomSearch,
    "coverage": CoverageSearch,
    "pct": PrioritySearch,
}


def _descendant(plan: Plan, seed: int) -> Plan:
    """Return a copy of ``plan`` that has the seed ``seed``, yet gives exactly the same run.

    Runs are identified by seed, so a variant of a plan needs a new one. Here the new seed is only a
    label: every random number generator is still seeded as in ``plan``.
    """
    options = plan.options
    reseeded = {name: options.reseeded.get(name, options.seed) for name in STREAMS}
    return replace(plan, options=structs.replace(options, seed=seed, reseeded=reseeded))


def _mutated(rng: random.Random, plan: Plan, other: Plan, fresh: Plan) -> Plan:
    """Return ``plan`` with one random change.

    Usually the faults change, with ``other`` as a source of new ones. Otherwise a seed, a part of
    the world or a client option is copied from ``fresh``, a newly drawn plan.
    """
    match rng.random():
        case chance if chance < 0.65:
            suitable = _suitable(other.schedule, plan.options)
            nodes = [NodeId(f"n{number}") for number in range(plan.options.nodes)]
            return replace(plan, schedule=mutate(rng, plan.schedule, suitable, nodes))
        case chance if chance < 0.8:
            return _reseeded(rng, plan, fresh)
        case chance if chance < 0.93:
            parts = rng.choice((MACHINERY, MACHINERY, MACHINERY, ("rare",)))
            drawn = {part: getattr(fresh.world, part) for part in parts}
            return refit(replace(plan, world=replace(plan.world, **drawn)))
        case _:
            field = rng.choice(("concurrency", "rate_hz", "operation_timeout_ms"))
            options = structs.replace(plan.options, **{field: getattr(fresh.options, field)})
            return refit(replace(plan, options=options))


def _reseeded(rng: random.Random, plan: Plan, fresh: Plan) -> Plan:
    reseeded = {**plan.options.reseeded, rng.choice(STREAMS): fresh.options.seed}
    return replace(plan, options=structs.replace(plan.options, reseeded=reseeded))


def _suitable(schedule: Schedule, options: RunOptions) -> Schedule:
    """Return ``schedule``; if the run uses lease reads, drop the clock faults that break leases."""
    kept = [step for step in schedule.steps if _suits(step.fault, options)]
    return structs.replace(schedule, steps=tuple(kept))


def _suits(fault: Fault, options: RunOptions) -> bool:
    leases = options.reads == Consistency.LEASE.value
    match fault:
        case BumpClock() | SkewClock() | StrobeClock():
            return not leases
        case DriftClock(ppm=ppm):
            return not leases or abs(ppm) <= DRIFT_PPM
        case _:
            return True
