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

    def in_turn(self, tasks: Iterable[Task]) -> Iterator[Task]:
        """Yield ``tasks``, each when it is asked for; those of one matrix keep their order."""
        queues: dict[int, deque[Task]] = defaultdict(deque)
        for task in tasks:
            queues[task.matrix].append(task)
        while queues:
            number = min(queues, key=lambda it: (self._world_load(it), self._load([it])))
            yield queues[number].popleft()
            if not queues[number]:
                del queues[number]

    def on_start(self, task: Task) -> None:
        self._running[task.number] = task

    def on_end(self, task: Task, seconds: float) -> None:
        self._running.pop(task.number, None)
        self._measured_s[task.matrix] += seconds
        self._measured_count[task.matrix] += 1

    def _world_load(self, number: int) -> float:
        world = self._matrices[number].world
        return self._load([it for it, matrix in enumerate(self._matrices) if matrix.world == world])

    def _load(self, numbers: Sequence[int]) -> float:
        """Return the seconds per share that some matrices have had, runs under way included."""
        seconds = sum(self._measured_s[number] for number in numbers)
        for task in self._running.values():
            if task.matrix in numbers:
                count = self._measured_count[task.matrix]
                seconds += self._measured_s[task.matrix] / count if count else task.expected_seconds
        return seconds / sum(self._matrices[number].share for number in numbers)
