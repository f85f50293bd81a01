"""Decide which failed runs of a campaign to shrink and repeat, and how much time that needs."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import islice
from typing import Final

from hearsay.campaign.failures.groups import Group, group_findings, pending_reruns, pending_shrinks
from hearsay.campaign.records import CampaignResults, TaskResult
from hearsay.campaign.task import Task
from hearsay.campaign.workers.jobs import CampaignBudget, Job, RerunJob, ShrinkJob
from hearsay.worlds.live.shrink import default_jobs
from hearsay.worlds.world_choice import shrinks_in_simulator

# These numbers are guesses.
TRIALS_MIN: Final = 10
"""A live run is shrunk only if there is time for this many trials; else the search goes on."""
SHRINK_MARGIN_S: Final = 2.0
"""Shrinking ends this long before the time limit, since its result must still be stored."""
_FAILURES_SAMPLED_MAX: Final = 100
"""This many invalid runs are enough to estimate the number of their causes."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Triage:
    """The work that the failures of a campaign call for, at one moment."""

    budget: CampaignBudget
    tasks: Sequence[Task]
    results: CampaignResults
    worker_count: int
    seconds_left: float

    def jobs(self) -> list[Job]:
        """Return the jobs that shrink failed runs, and then those that repeat them."""
        groups = group_findings(self.results)
        chosen = self._shrinkable(groups, self.seconds_left)
        trials_each = max(1, self._trials_at_once() // max(1, len(chosen)))
        shrinks = [self._shrink_job(result, trials_each) for result in chosen]

        tasks = {task.number: task for task in self.tasks}
        reruns = [
            RerunJob(task=tasks[result.task], attempt=attempt)
            for result, attempt in pending_reruns(groups, tasks, self.budget.reruns)
        ]
        return [*shrinks, *reruns]

    def first_shrink(self) -> ShrinkJob | None:
        """Return the shrinking of the first failure that needs one, however late it is."""
        pending = pending_shrinks(group_findings(self.results), self.budget.groups)
        return self._shrink_job(pending[0], self._trials_at_once()) if pending else None

    def reserved_s(self) -> float:
        """Return the seconds to reserve for shrinking and repeating the failures found so far."""
        budget = self.budget
        if not budget.reserve_s:
            return 0.0
        # Reserve no time for a failure whose live trials would not fit into the reserve anyway.
        available_s = min(budget.reserve_s - SHRINK_MARGIN_S, self.seconds_left)
        chosen = self._shrinkable(group_findings(self._first_invalid_runs()), available_s)

        needed_s = 0.0
        for result in chosen:
            task = self.tasks[result.task]
            # Live trials keep all workers busy.
            busy_workers = 1 if shrinks_in_simulator(task.options) else self.worker_count
            needed_s += budget.shrink_s * busy_workers + budget.reruns * task.expected_seconds
        return min(budget.reserve_s, needed_s / self.worker_count)

    def _shrink_job(self, result: TaskResult, trials_at_once: int) -> ShrinkJob:
        task = self.tasks[result.task]
        return ShrinkJob(task=task, signature=result.found[0], run=result.run, jobs=trials_at_once)

    def _trials_at_once(self) -> int:
        """Return how many live trials all shrinking together may make at the same time."""
        return min(self.worker_count, default_jobs())

    def _shrinkable(self, groups: list[Group], seconds: float) -> list[TaskResult]:
        """Return the failed runs to shrink, as far as their live trials fit into ``seconds``."""
        chosen = []
        for result in pending_shrinks(groups, self.budget.groups):
            needed_s = 0.0
            if not shrinks_in_simulator(self.tasks[result.task].options):
                trials_s = TRIALS_MIN * result.seconds / self._trials_at_once()
                needed_s = min(trials_s, self.budget.shrink_s)

            if needed_s <= seconds:
                chosen.append(result)
                seconds -= needed_s
        return chosen

    def _first_invalid_runs(self) -> CampaignResults:
        invalid = (run for run in self.results.by_task.values() if run.verdict == "invalid")
        by_task = {run.task: run for run in islice(invalid, _FAILURES_SAMPLED_MAX)}
        return CampaignResults(by_task=by_task, shrunk=self.results.shrunk)
