"""Decide which of the runs that have not failed stay in the store.  No I/O.

A run with a known failure, or one whose faults had no effect, does not fail the campaign by itself.
But the latter may make it inconclusive, and the user then needs a run that shows why.  There may be
hundreds of either kind, so only the first few of each *sort* are kept.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterable, Sequence
from typing import Final

from hearsay.campaign.records import KNOWN, NO_EFFECT, TaskResult
from hearsay.campaign.task import Task
from hearsay.checker.metrics.impact import Impact

ALIKE_RUNS_KEPT_MAX: Final = 3
"""The number of runs of one sort that stay in the store; a guess."""


def is_redundant(new: TaskResult, earlier: Iterable[TaskResult], tasks: Sequence[Task]) -> bool:
    """Return whether ``new`` has not failed, and enough kept runs show all that it shows."""
    if not new.run or not (sorts := _sorts_of(new, tasks[new.task])):
        return False
    kept = (result for result in earlier if result.run)
    counts = Counter(sort for result in kept for sort in _sorts_of(result, tasks[result.task]))
    return all(counts[sort] >= ALIKE_RUNS_KEPT_MAX for sort in sorts)


def _sorts_of(result: TaskResult, task: Task) -> set[Hashable]:
    """Return what the run is an example of; nothing for a run that is kept in any case."""
    if result.verdict == KNOWN:
        return {result.known}
    if result.verdict not in (NO_EFFECT, "valid"):
        return set()

    # Three runs in which a clock fault missed must not crowd out the one that evaded a partition.
    impact = result.impact or Impact()
    unmet_goals = (goal for goal, is_met in result.goals.items() if not is_met)
    gaps = (result.verdict, *impact.bypassed, *impact.ineffective, *unmet_goals)
    return {(task.options.system, task.live, gap) for gap in gaps}
