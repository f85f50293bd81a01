"""Plan the runs of a campaign batch by batch, so that a million seeds need little memory."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from hearsay.campaign.failures.earlier_failures import with_retries
from hearsay.campaign.records import CampaignRecord
from hearsay.campaign.spec import seeds_after, tasks_of
from hearsay.campaign.task import Task


class Planner:
    """Keeps the planned runs ahead of those that have begun.

    For example, ``seeds = "0..999999"`` begins with the runs of the seeds 0 to 9,999.  When that of
    seed 5,000 begins, the next 10,000 are planned.  Each batch is planned for all matrices at once,
    so that the number of a run does not depend on which matrix is faster.  A resumed campaign
    relies on that, since it knows its results only by those numbers.
    """

    def __init__(self, record: CampaignRecord) -> None:
        self._record = record
        self._batch = 0
        first = tasks_of(record.spec, record.first_fresh, record.choices)
        self.tasks: Final = with_retries(first, record.earlier, record.choices)
        """The runs that are planned so far, by their numbers.  This list only grows."""
        self._last_runs: set[int] = set()
        """The numbers of the runs at whose beginning the next batch is due."""
        self.unplanned: list[tuple[Task, int]] = []
        """A run for each combination of options, and how many like it are not planned yet."""
        self._look_ahead(self.tasks)

    @property
    def unplanned_count(self) -> int:
        return sum(count for _, count in self.unplanned)

    def plan_beyond(self, number: int) -> bool:
        """Plan ahead of the run ``number``, which has begun; return whether that has added runs."""
        count_before = len(self.tasks)
        while self.unplanned and (number >= len(self.tasks) or number in self._last_runs):
            self._batch += 1
            record, start = self._record, len(self.tasks)
            batch = tasks_of(record.spec, record.first_fresh, record.choices, self._batch)
            self.tasks.extend(replace(task, number=start + task.number) for task in batch)
            self._look_ahead(self.tasks[start:])
        return len(self.tasks) > count_before

    def _look_ahead(self, batch: list[Task]) -> None:
        self._last_runs = set()
        self.unplanned = []
        for runs, seed_count in self._unfinished_matrices(batch):
            # The very last run would not do, because a campaign skips the runs that are of no use.
            self._last_runs.update(task.number for task in runs[len(runs) // 2 :])
            one_of_each = {repr(task.fixed): task for task in runs}
            self.unplanned += [(task, seed_count) for task in one_of_each.values()]

    def _unfinished_matrices(self, batch: list[Task]) -> Iterator[tuple[list[Task], int]]:
        """For each matrix with seeds left, yield its runs in ``batch`` and that number of seeds."""
        for index, matrix in enumerate(self._record.spec.matrix):
            if seed_count := seeds_after(matrix, self._batch):
                own = (task for task in batch if task.matrix == index)
                new = (task for task in own if task.earlier_failure is None)
                yield [task for task in new if not task.is_startup_check], seed_count
