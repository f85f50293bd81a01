"""Find the values with which a system cannot start, so that a campaign stops trying them."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TypeAlias

from hearsay.campaign.records import CampaignResults, TaskResult
from hearsay.campaign.sampling.values import OptionValue, startup_values
from hearsay.campaign.task import Task

_ProbeKey: TypeAlias = tuple[int | None, OptionValue | None]
"""The index of a campaign's ``Choices``, and one of their values; ``None`` for the defaults."""


class StartupTracker:
    """Tracks which runs could start.  A value is a *suspect* if no run that had it could."""

    def __init__(self, tasks: Sequence[Task], results: CampaignResults) -> None:
        self._findings = results
        self._probes = {_probe_keys(task)[-1]: task for task in tasks if task.is_probe}
        self._started: set[_ProbeKey] = set()
        self._failed: dict[_ProbeKey, None] = {}
        for result in results.by_task.values():
            self.record(tasks[result.task], result)

    def record(self, task: Task, result: TaskResult) -> None:
        if result.verdict == "environment":
            self._failed |= dict.fromkeys(_probe_keys(task))
        else:
            self._started.update(_probe_keys(task))

    def allows(self, task: Task) -> bool:
        """Return whether ``task`` is no probe, and has no suspect among its values."""
        return not task.is_probe and not any(map(self._is_suspect, _probe_keys(task)[1:]))

    def probes_due(self) -> Iterator[Task]:
        """Yield the probes that try suspects alone; the defaults must have started first."""
        for (index, value), probe in self._suspects():
            is_pending = probe.number not in self._findings.by_task
            if is_pending and (value is None or (index, None) in self._started):
                yield probe

    def dropped(self, choices: int) -> Iterator[tuple[OptionValue | None, TaskResult]]:
        """Yield each value of these ``choices`` that has failed alone, with that result."""
        for (index, value), probe in self._suspects():
            if (
                index == choices
                and (result := self._findings.by_task.get(probe.number)) is not None
            ):
                yield value, result

    def _suspects(self) -> list[tuple[_ProbeKey, Task]]:
        return [(it, self._probes[it]) for it in self._failed if self._is_suspect(it)]

    def _is_suspect(self, key: _ProbeKey) -> bool:
        return key in self._failed and key not in self._started


def _probe_keys(task: Task) -> list[_ProbeKey]:
    values = (None, *startup_values(task.sampled)) if task.is_random else ()
    return [(task.choices_index, value) for value in values]
