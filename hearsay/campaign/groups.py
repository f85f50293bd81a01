"""Group failed runs by their signature, and turn the groups into pytest files.

A run with several signatures goes by the first: the later ones are often its consequences.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from hearsay.campaign.records import Findings, Ran, RanAgain, Shrunk
from hearsay.campaign.task import Task
from hearsay.histories.cluster.log_lines import without_numbers


@dataclass(slots=True, kw_only=True)
class Group:
    """Failed runs with the same signature; the first member is the one that is shrunk.

    If no violation was proven, ``signature`` is the verdict and its cause.
    """

    signature: str
    members: list[Ran] = field(default_factory=list)
    shrunk: Shrunk | None = None
    again: list[RanAgain] = field(default_factory=list)

    @property
    def first(self) -> Ran:
        return self.members[0]

    @property
    def shape(self) -> tuple[str, ...] | None:
        """Return the kinds of faults that the shrunk run has, or ``None`` if there is none."""
        return None if self.shrunk is None or self.shrunk.problem else self.shrunk.shape

    @property
    def proven(self) -> bool:
        """Return whether a violation was proven; otherwise the runs were only inconclusive."""
        return self.first.verdict == "invalid"

    @property
    def failed_again(self) -> int:
        """Return how many of the repeated runs failed in the same way."""
        return sum(self.signature in one.found for one in self.again)


def group_findings(findings: Findings) -> list[Group]:
    """Group all failed runs: proven violations first, then shrunk ones, then the largest groups."""
    groups: dict[str, Group] = {}
    failures = [ran for ran in findings.ran.values() if ran.has_failed]
    for failure in sorted(failures, key=lambda ran: _best_first(ran, findings)):
        signature = signature_of(failure)
        new = Group(signature=signature, shrunk=findings.shrunk.get(failure.task))
        group = groups.setdefault(signature, new)
        group.members.append(failure)
        group.again += findings.again.get(failure.task, [])
    return sorted(
        groups.values(),
        key=lambda it: (not it.proven, it.shape is None, -len(it.members), it.signature),
    )


def to_shrink(groups: Iterable[Group], groups_max: int) -> list[Ran]:
    """Return the failed runs to shrink next: one of each group, until ``groups_max`` are shrunk."""
    proven = [group for group in groups if group.proven]
    waiting = [group.first for group in proven if group.shrunk is None]
    return waiting[: max(groups_max - (len(proven) - len(waiting)), 0)]


def to_run_again(
    groups: Iterable[Group], tasks: Mapping[int, Task], reruns: int
) -> list[tuple[Ran, int]]:
    """Return the repetitions of failed runs that have yet to be made, as (run, attempt number).

    In each group of similar failures, only the first live run is repeated, ``reruns`` times. A
    simulated or deterministic run would give the same result.
    """
    chosen: list[tuple[Ran, int]] = []
    for group in groups:
        made = {(one.task, one.attempt) for one in group.again}
        live = [ran for ran in group.members if tasks[ran.task].live and group.proven]
        chosen += [
            (ran, attempt)
            for ran in live[:1]
            if not tasks[ran.task].is_deterministic
            for attempt in range(1, reruns + 1)
            if (ran.task, attempt) not in made and len(made) < reruns
        ]
    return chosen


def signature_of(failure: Ran) -> str:
    """Return the signature of the group to which a failed run belongs."""
    if failure.found:
        return failure.found[0]
    return f"{failure.verdict}: {without_numbers(failure.cause)}"


def _best_first(failure: Ran, findings: Findings) -> tuple[bool, int, int]:
    """Return a sort key that puts already shrunk failures first, then those with fewer faults."""
    return failure.task not in findings.shrunk, len(failure.faults), failure.task
