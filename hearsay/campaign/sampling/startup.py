"""Find the values with which a system cannot start, so that a campaign stops trying them.

Suppose that a run with nodes=5 and batch_size=1 does not start, and that neither value has been in
a run that did.  Both are then *suspects*.  Runs with a suspect wait, while a short *startup check*
tries each suspect alone.  If the check of batch_size=1 fails, that value is dropped.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from hearsay.campaign.records import CampaignResults, TaskResult
from hearsay.campaign.sampling.values import OptionValue, startup_values
from hearsay.campaign.task import Task


class _Factor(NamedTuple):
    """One ``value`` of the ``Choices`` with this index; ``None`` stands for their defaults."""

    choices_index: int | None
    value: OptionValue | None

    @property
    def is_defaults(self) -> bool:
        return self.value is None


class StartupTracker:
    """Tracks which runs could start.  A value is a suspect if no run that had it could."""

    def __init__(self, tasks: Sequence[Task], results: CampaignResults) -> None:
        self._results = results
        # ``startup_checks`` puts the value that a check tries last.
        self._checks = {_factors_of(task)[-1]: task for task in tasks if task.is_startup_check}
        self._in_started_run: set[_Factor] = set()
        self._in_failed_run: dict[_Factor, None] = {}  # An ordered set.
        for result in results.by_task.values():
            self.record(tasks[result.task], result)

    def record(self, task: Task, result: TaskResult) -> None:
        if result.verdict == "environment":
            self._in_failed_run |= dict.fromkeys(_factors_of(task))
        else:
            self._in_started_run.update(_factors_of(task))

    def allows(self, task: Task) -> bool:
        """Return whether ``task`` is an ordinary run, and has no suspect among its values."""
        if task.is_startup_check:
            return False
        # The defaults are part of every run, and never hold one back.
        return not any(
            self._is_suspect(factor) for factor in _factors_of(task) if not factor.is_defaults
        )

    def checks_due(self) -> Iterator[Task]:
        """Yield the checks that try suspects alone; the defaults must have started first."""
        for suspect in self._suspects():
            check = self._checks[suspect]
            if check.number in self._results.by_task:
                continue
            defaults = _Factor(suspect.choices_index, value=None)
            if suspect.is_defaults or defaults in self._in_started_run:
                yield check

    def dropped(self, choices_index: int) -> Iterator[tuple[OptionValue | None, TaskResult]]:
        """Yield each value of these ``Choices`` that has failed alone, with that result."""
        for suspect in self._suspects():
            result = self._results.by_task.get(self._checks[suspect].number)
            if suspect.choices_index == choices_index and result is not None:
                yield suspect.value, result

    def _suspects(self) -> list[_Factor]:
        return list(filter(self._is_suspect, self._in_failed_run))

    def _is_suspect(self, factor: _Factor) -> bool:
        return factor in self._in_failed_run and factor not in self._in_started_run


def _factors_of(task: Task) -> list[_Factor]:
    """Return all that may keep a random run from starting: the defaults, and then its values."""
    if not task.is_random:
        return []
    return [_Factor(task.choices_index, value) for value in (None, *startup_values(task.sampled))]
