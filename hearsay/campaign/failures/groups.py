"""Group failed runs by their signature, and choose which to shrink and to repeat.

A run with several signatures goes by that of its headline, which is its worst harm.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from hearsay.campaign.records import CampaignResults, RerunResult, ShrinkJobResult, TaskResult
from hearsay.campaign.task import Task
from hearsay.histories.cluster.log_lines import normalize_line


@dataclass(slots=True, kw_only=True)
class Group:
    """Failed runs with the same signature; the first member is the one that is shrunk.

    If no violation was proven, ``signature`` is the verdict and its cause.
    """

    signature: str
    members: list[TaskResult] = field(default_factory=list)
    shrunk: ShrinkJobResult | None = None
    reruns: list[RerunResult] = field(default_factory=list)

    @property
    def first(self) -> TaskResult:
        return self.members[0]

    @property
    def fault_kinds(self) -> tuple[str, ...] | None:
        """Return the kinds of faults that the shrunk run has, or ``None`` if there is none."""
        return None if self.shrunk is None or self.shrunk.problem else self.shrunk.shape

    @property
    def is_fully_shrunk(self) -> bool:
        return self.shrunk is not None and not (self.shrunk.problem or self.shrunk.is_unfinished)

    @property
    def is_violation(self) -> bool:
        """Return whether a violation was proven; otherwise the runs were only inconclusive."""
        return self.first.verdict == "invalid"

    @property
    def rerun_failures(self) -> int:
        """Return how many of the repeated runs failed in the same way."""
        return sum(self.signature in rerun.found for rerun in self.reruns)


def group_findings(results: CampaignResults) -> list[Group]:
    """Group all failed runs: proven violations first, and of those the worst.

    Among equally severe groups, shrunk ones come first, and then large ones.
    """
    groups: dict[str, Group] = {}
    failures = [result for result in results.by_task.values() if result.has_failed]
    for failure in sorted(failures, key=lambda result: _shrink_priority(result, results)):
        signature = signature_of(failure)
        new = Group(signature=signature, shrunk=results.shrunk.get(failure.task))
        group = groups.setdefault(signature, new)
        group.members.append(failure)
        group.reruns += results.reruns.get(failure.task, [])

    return sorted(
        groups.values(),
        key=lambda group: (
            not group.is_violation,
            group.first.severity,
            group.fault_kinds is None,
            -len(group.members),
            group.signature,
        ),
    )


def pending_shrinks(groups: Iterable[Group], groups_max: int) -> list[TaskResult]:
    """Return the failed runs to shrink next: one of each group, until ``groups_max`` are shrunk."""
    proven = [group for group in groups if group.is_violation]
    waiting = [group.first for group in proven if group.shrunk is None]
    shrunk_count = len(proven) - len(waiting)
    return waiting[: max(groups_max - shrunk_count, 0)]


def pending_reruns(
    groups: Iterable[Group], tasks: Mapping[int, Task], reruns: int
) -> list[tuple[TaskResult, int]]:
    """Return the repetitions of failed runs that have yet to be made, as (run, attempt number).

    In each group of similar failures, only the first live run is repeated, ``reruns`` times. A
    simulated or deterministic run would give the same result.
    """
    chosen: list[tuple[TaskResult, int]] = []
    for group in groups:
        completed = {(rerun.task, rerun.attempt) for rerun in group.reruns}
        if not group.is_violation or len(completed) >= reruns:
            continue

        first = next((run for run in group.members if not tasks[run.task].is_exact), None)
        if first is not None:
            attempts = range(1, reruns + 1)
            chosen += [(first, n) for n in attempts if (first.task, n) not in completed]
    return chosen


def signature_of(failure: TaskResult) -> str:
    """Return the signature of the group to which a failed run belongs."""
    if failure.found:
        return failure.found[0]
    return f"{failure.verdict}: {normalize_line(failure.cause)}"


def _shrink_priority(failure: TaskResult, results: CampaignResults) -> tuple[int, ...]:
    """Return a sort key that puts shrunk failures first, then worse ones, then simpler ones."""
    return failure.task not in results.shrunk, failure.severity, len(failure.faults), failure.task
