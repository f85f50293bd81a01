"""Measure how many simulated runs it takes to catch each bug of the zoo, and what catches it.

Three of every four runs have the faults that the zoo lists as triggers of the bug, as if somebody
suspected such a bug. The fourth is drawn without that knowledge.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from statistics import median
from typing import Final

from hearsay.built_in_cluster.simulated.exploration.explorers import Explorer
from hearsay.built_in_cluster.simulated.exploration.swarm import sample_plan
from hearsay.built_in_cluster.simulated.plan import SimulatedPlan
from hearsay.built_in_cluster.simulated.run import simulate
from hearsay.checker.interface.base import Budget
from hearsay.store.verdict_file import anomaly_labels
from hearsay.system_under_test.gossip_raft.runtime.planted_bugs import CORRECT as NO_MUTANT
from tests.zoo.catalogue import ZOO
from tests.zoo.guided_swarm import plan_for_mutant

CORRECT: Final = "correct"
"""Used instead of a bug's name for the control group, whose nodes are correct."""

SEEDS_PER_HUNT: Final = 100_000
"""Number of seeds reserved for each hunt, so that no two hunts share one."""


@dataclass(frozen=True, slots=True, kw_only=True)
class HuntBudget:
    """The limits of one hunt: it starts no new run after this many runs or CPU seconds."""

    runs_max: int = 300
    seconds_max: float = 60.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Hunt:
    """The result of one hunt for one bug.

    Attributes:
        bug: The bug's name, or ``CORRECT``.
        seed: The seed of the run that caught the bug; ``None`` if none did.
        found: "checker: kind" for each kind of anomaly in that run.
        runs: The number of runs tried, including that one.
        virtual_ns: Simulated time of all runs together.
        seconds: CPU time of the hunt.
        false_alarms: Invalid runs that did not count, since they are invalid with correct nodes,
            too.
        plan: The plan of the run that caught the bug.
    """

    bug: str
    seed: int | None
    found: tuple[str, ...]
    runs: int
    virtual_ns: int
    seconds: float
    false_alarms: int = 0
    plan: SimulatedPlan | None = None

    @property
    def caught(self) -> bool:
        return self.seed is not None


@dataclass(frozen=True, slots=True, kw_only=True)
class HuntSummary:
    """The results of all hunts for one bug.

    ``runs``, ``virtual_s`` and ``seconds`` are medians over all hunts. A hunt that missed the bug
    contributes the runs and time that it used before giving up.
    """

    bug: str
    hunts: tuple[Hunt, ...]

    @property
    def caught(self) -> int:
        return sum(hunt.caught for hunt in self.hunts)

    @property
    def found(self) -> tuple[str, ...]:
        """Return each "checker: kind" that caught the bug in some hunt, the most frequent first."""
        counts: dict[str, int] = {}
        for hunt in self.hunts:
            for name in hunt.found:
                counts[name] = counts.get(name, 0) + 1
        return tuple(sorted(counts, key=lambda name: -counts[name]))

    @property
    def runs(self) -> float:
        return median(hunt.runs for hunt in self.hunts)

    @property
    def virtual_s(self) -> float:
        return median(hunt.virtual_ns for hunt in self.hunts) / 1e9

    @property
    def seconds(self) -> float:
        return median(hunt.seconds for hunt in self.hunts)

    @property
    def is_unexpected(self) -> bool:
        """Return whether the hunts did worse than expected.

        With correct nodes, that means that some run was invalid. With a bug that random runs should
        find, it means that more than half of the hunts missed the bug.
        """
        if self.bug == CORRECT:
            return self.caught > 0
        return ZOO[self.bug].found_by_random_runs and self.caught * 2 < len(self.hunts)


def hunt(
    bug: str,
    number: int,
    budget: HuntBudget,
    spent: Callable[[], float],
    checking: Callable[[], Budget],
    *,
    explorers: Iterable[Explorer] = (sample_plan,),
) -> Hunt:
    """Simulate runs on nodes with ``bug`` until one catches it or ``budget`` is used up.

    Args:
        number: Chooses the seeds; each hunt for the same bug has a different number.
        spent: Returns the CPU seconds that this process has used so far.
        checking: Returns the budget of the checkers for one run.
        explorers: They choose the runs, one after the other; each has the whole ``budget``.
    """
    mutant = None if bug == CORRECT else ZOO[bug]
    first, began, virtual_ns, runs = number * SEEDS_PER_HUNT, spent(), 0, 0
    found: tuple[str, ...] = ()
    false_alarms = 0
    plan: SimulatedPlan | None = None
    for explorer in explorers:
        deadline = spent() + budget.seconds_max
        for seed in range(first, first + budget.runs_max):
            guided = seed % 4 != 1
            simulated = simulate(plan_for_mutant(seed, mutant, guided=guided, explorer=explorer))
            found = anomaly_labels(simulated.verdicts(checking()))
            virtual_ns += simulated.time
            runs += 1
            if found and mutant is not None and _blames_correct(simulated.plan, checking()):
                found, false_alarms = (), false_alarms + 1
            plan = simulated.plan if found else None
            if found or spent() >= deadline:
                break
        if found:
            break
    return Hunt(
        bug=bug,
        seed=None if plan is None else plan.options.seed,
        found=found,
        runs=runs,
        virtual_ns=virtual_ns,
        seconds=spent() - began,
        false_alarms=false_alarms,
        plan=plan,
    )


def _blames_correct(plan: SimulatedPlan, checking: Budget) -> bool:
    return bool(anomaly_labels(simulate(plan, NO_MUTANT).verdicts(checking)))


def rows_of(hunts: Iterable[Hunt]) -> list[HuntSummary]:
    """Group hunts by bug, in the zoo's order; hunts on correct nodes come last."""
    by_bug: dict[str, list[Hunt]] = {}
    for one in hunts:
        by_bug.setdefault(one.bug, []).append(one)
    order = [bug for bug in (*ZOO, CORRECT) if bug in by_bug]
    return [HuntSummary(bug=bug, hunts=tuple(by_bug[bug])) for bug in order]
