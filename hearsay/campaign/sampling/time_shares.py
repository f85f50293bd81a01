"""Share a campaign's time among its matrices, by the time that their runs really take.  No I/O."""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Iterable, Iterator, Sequence

from hearsay.campaign.spec import Matrix
from hearsay.campaign.task import Task


class TimeShares:
    """Decides whose run comes next: that of the matrix which has had least, given its ``share``.

    The time is divided between the live and the simulated matrices first, and then within each of
    these two worlds. So a matrix that has made all its runs leaves its time to its own world.
    """

    def __init__(self, matrices: Sequence[Matrix]) -> None:
        self._matrices = matrices
        self._measured_s = [0.0] * len(matrices)
        self._measured_count = [0] * len(matrices)
        self._running: dict[int, Task] = {}
        self._start_count = 0

    def in_turn(self, tasks: Iterable[Task]) -> Iterator[Task]:
        """Yield ``tasks``, each when it is asked for; those of one matrix keep their order."""
        queues: dict[int, deque[Task]] = defaultdict(deque)
        for task in tasks:
            queues[task.matrix].append(task)
        while queues:
            matrix_index = min(queues, key=lambda matrix: self._rank(queues[matrix][0]))

            # The matrix keeps its turn until one of its runs begins.  At the end of a campaign, the
            # caller skips thousands that do not fit, and ranking each would take most of a minute.
            queue, start_count = queues[matrix_index], self._start_count
            while queue and self._start_count == start_count:
                yield queue.popleft()
            if not queue:
                del queues[matrix_index]

    def on_start(self, task: Task) -> None:
        self._start_count += 1
        # The retries of earlier failures run first.  If their time counted, their matrix would then
        # rank last, and the budget might end before its first new run.
        if task.earlier_failure is None:
            self._running[task.number] = task

    def on_end(self, task: Task, seconds: float) -> None:
        self._running.pop(task.number, None)
        if task.earlier_failure is None:
            self._measured_s[task.matrix] += seconds
            self._measured_count[task.matrix] += 1

    def _rank(self, task: Task) -> tuple[float, float]:
        """Return the seconds per share that the task's world, and its matrix, have had."""
        own = self._matrices[task.matrix]
        shares = {
            matrix_index: matrix.share
            for matrix_index, matrix in enumerate(self._matrices)
            if matrix.world == own.world
        }
        world_load = sum(map(self._spent_s, shares)) / sum(shares.values())

        # At the start, all matrices have had 0 s.  Counting half of the next run lets large shares
        # and short runs go first, so that a long run of a small share does not hold them up.
        own_load = (self._spent_s(task.matrix) + self._expected_s(task) / 2) / own.share
        return world_load, own_load

    def _spent_s(self, matrix_index: int) -> float:
        """Return the seconds that a matrix has had, with the whole of its runs under way."""
        running = (task for task in self._running.values() if task.matrix == matrix_index)
        return self._measured_s[matrix_index] + sum(map(self._expected_s, running))

    def _expected_s(self, task: Task) -> float:
        count = self._measured_count[task.matrix]
        return self._measured_s[task.matrix] / count if count else task.expected_seconds
