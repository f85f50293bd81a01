"""Learn from the runs of a campaign how long the next job takes, and which sizes suit a run."""

from __future__ import annotations

from collections import defaultdict
from statistics import median_high
from typing import Final

from hearsay.campaign.records import TaskResult
from hearsay.campaign.sampling.rates import RateLimits
from hearsay.campaign.sampling.run_durations import durations_for
from hearsay.campaign.sampling.values import TIME
from hearsay.campaign.spec import Spec
from hearsay.campaign.task import LIVE_OVERHEAD_S, Task
from hearsay.campaign.workers.jobs import CanaryJob, CheckJob, Job, RerunJob, RunJob, ShrinkJob
from hearsay.checker.metrics.impact import Impact

_SHRINK_USEFUL_MIN_S: Final = 5.0
"""Shrinking begins only if at least this much time is left; a guess."""


class Estimates:
    """What the runs so far tell about the next ones."""

    def __init__(self, spec: Spec) -> None:
        self._budget = spec.budget
        self._overheads_s: list[float] = []
        """The seconds that each live run took beyond what was expected."""
        self._slowest_s = [0.0] * len(spec.matrix)
        """The duration in seconds of the slowest run of each matrix that is not random."""
        self._rates = RateLimits()
        self._impacts: dict[str, Impact] = defaultdict(Impact)

    def record(self, task: Task, result: TaskResult) -> None:
        if task.live and result.impact is not None:
            self._impacts[task.configuration] += result.impact

        if result.is_overloaded:
            self._rates.record_overload(task)  # The next run will not take as long as this one.
            return
        if task.live:
            # A run of 300 s that was cut short, or that failed after 10 s, does not show that the
            # next one will take less than its time under load.
            self._overheads_s.append(max(result.seconds - task.expected_seconds, -LIVE_OVERHEAD_S))
        if not task.is_random:
            self._slowest_s[task.matrix] = max(self._slowest_s[task.matrix], result.seconds)

    def impact_for(self, task: Task) -> Impact:
        """Return what faults have done so far in the live runs with the task's configuration."""
        return self._impacts[task.configuration]

    def sizes_for(self, task: Task, seconds_left: float) -> dict[str, float]:
        """Return the *sizes* that suit the system: the rate, length and failover time of a run.

        If failovers have taken 10 s, for example, a run of 15 s is lengthened.
        """
        if task.earlier_failure is not None:  # With other times, it would have other faults.
            return {}

        durations = durations_for(
            task,
            self.impact_for(task).attempts,
            seconds_left=min(seconds_left, self._budget.task_seconds / 2),
            may_lengthen=not _user_chose_time(task),
        )
        return self._rates.options_for(task) | durations

    def expected_s(self, job: Job) -> float:
        match job:
            case ShrinkJob():
                return min(self._budget.shrink_s, _SHRINK_USEFUL_MIN_S)
            case RunJob(task=task) | RerunJob(task=task) if task.live:
                usual_s = task.expected_seconds + median_high(self._overheads_s or [0.0])
                return max(usual_s, self._slowest_s[task.matrix])
            case RunJob(task=task) | RerunJob(task=task):
                return self._slowest_s[task.matrix] or task.expected_seconds
            case CanaryJob() | CheckJob():
                return 0.0


def _user_chose_time(task: Task) -> bool:
    if task.is_random:  # Its ``explicit`` also has the sampled time.
        return TIME in task.fixed
    return "time_s" in task.explicit
