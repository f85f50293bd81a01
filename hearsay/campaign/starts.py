"""Find the values with which a system cannot start, so that a campaign stops trying them."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TypeAlias

from hearsay.campaign.records import Findings, Ran
from hearsay.campaign.sampling import Value, needed_to_start
from hearsay.campaign.task import Task

_Subject: TypeAlias = tuple[int | None, Value | None]
"""The index of a campaign's ``Choices``, and one of their values; ``None`` for the defaults."""


class Starts:
    """What the runs so far say.  A value is a *suspect* if no run that had it could be made."""

    def __init__(self, tasks: Sequence[Task], findings: Findings) -> None:
        self._findings = findings
        self._probes = {_subjects(task)[-1]: task for task in tasks if task.is_probe}
        self._started: set[_Subject] = set()
        self._failed: dict[_Subject, None] = {}
        for ran in findings.ran.values():
            self.note(tasks[ran.task], ran)

    def note(self, task: Task, ran: Ran) -> None:
        if ran.verdict == "environment":
            self._failed |= dict.fromkeys(_subjects(task))
        else:
            self._started.update(_subjects(task))

    def allows(self, task: Task) -> bool:
        """Return whether ``task`` is no probe, and has no suspect among its values."""
        return not task.is_probe and not any(map(self._is_suspect, _subjects(task)[1:]))

    def probes_due(self) -> Iterator[Task]:
        """Yield the probes that try suspects alone; the defaults must have started first."""
        for (index, value), probe in self._suspects():
            is_open = probe.number not in self._findings.ran
            if is_open and (value is None or (index, None) in self._started):
                yield probe

    def dropped(self, choices: int) -> Iterator[tuple[Value | None, Ran]]:
        """Yield each value of these ``choices`` that has failed alone, with that result."""
        for (index, value), probe in self._suspects():
            if index == choices and (ran := self._findings.ran.get(probe.number)) is not None:
                yield value, ran

    def _suspects(self) -> list[tuple[_Subject, Task]]:
        return [(it, self._probes[it]) for it in self._failed if self._is_suspect(it)]

    def _is_suspect(self, subject: _Subject) -> bool:
        return subject in self._failed and subject not in self._started


def _subjects(task: Task) -> list[_Subject]:
    values = (None, *needed_to_start(task.sampled)) if task.is_random else ()
    return [(task.choices, value) for value in values]
