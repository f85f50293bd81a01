"""Apply one function to many items in parallel, in forked processes."""

from __future__ import annotations

import math
import multiprocessing
import os
import signal
from collections.abc import Callable, Generator, Iterable, Iterator
from multiprocessing.connection import Connection, wait
from typing import Any, Generic, Self, TypeVar

from hearsay.base.errors import EnvironmentFailure
from hearsay.base.garbage_collection import collect_seldom
from hearsay.base.wall_clock import deadline_after
from hearsay.system_under_test.processes.own import die_with_parent

Item = TypeVar("Item")
Result = TypeVar("Result")

_PATIENCE_S = 0.25


def spread(
    work: Callable[[Item], Result], items: Iterable[Item], jobs: int
) -> Generator[tuple[Item, Result], None, None]:
    """Apply ``work`` to ``items`` in ``jobs`` processes; yield (item, result) as each finishes.

    Closing the iterator kills the processes.  Raises the same errors as ``Pool.spread``.
    """
    with Pool(work, jobs) as pool:
        yield from pool.spread(items)


class Pool(Generic[Item, Result]):
    """A pool of ``jobs`` worker processes that apply the same function to items.

    The workers are killed when the ``with`` block ends or the calling process dies. A pool with
    ``jobs=1`` works in the calling process, unless it is given a callback for dead workers.
    """

    def __init__(
        self,
        work: Callable[[Item], Result],
        jobs: int,
        *,
        lost: Callable[[Item, WorkerEnded], Result] | None = None,
        seconds_max: float = math.inf,
        meanwhile: Callable[[], None] = lambda: None,
        has_room: Callable[[int], bool] = lambda _: True,
    ) -> None:
        """Start the processes.

        Args:
            lost: Called with (work item, error) if a process dies; returns a substitute result. A
                new process then takes over.  If it is given, a process is forked even if ``jobs``
                is 1.
            seconds_max: A process that takes longer for one item is killed.
            meanwhile: Called about every quarter of a second while items are worked on.
            has_room: Tells whether another item may begin beside this many, at least one.
        """
        self._work = work
        self._lost = lost
        self._seconds_max = seconds_max
        self._meanwhile = meanwhile
        self._has_room = has_room
        alone = jobs == 1 and lost is None
        self._workers = [] if alone else [self._worker() for _ in range(jobs)]

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for worker in self._workers:
            worker.end()

    def spread(self, items: Iterable[Item]) -> Iterator[tuple[Item, Result]]:
        """Yield every item with its result, as soon as it is done.

        Exhaust the iterator before calling this method again.  ``items`` is asked anew after each
        result, so it may run dry for a while.

        Raises:
            EnvironmentFailure: A process died (out of memory, perhaps), and the constructor was not
                given the callback ``lost`` to handle that.
            Exception: Any exception that the function ``work`` raised.
        """
        if not self._workers:
            for item in items:
                yield item, self._work(item)
            return
        waiting = iter(items)
        is_held_back = self._hand_out(waiting)
        while busy := {one.connection: one for one in self._workers if one.busy}:
            for ready in wait(list(busy), _PATIENCE_S):
                assert isinstance(ready, Connection)
                worker = busy[ready]
                item, result = self._result(worker)
                yield item, result  # Yield before taking an item: the caller may end ``items``.
                self._replace_if_ended(worker)
                is_held_back = self._hand_out(waiting)
            is_held_back = is_held_back and self._hand_out(waiting)
            for worker in self._workers:
                worker.end_if_overdue()
            self._meanwhile()

    def _hand_out(self, waiting: Iterator[Item]) -> bool:
        """Give items to the idle workers; return whether one had to wait for room."""
        for idle in (one for one in self._workers if not one.busy):
            if (busy := sum(one.busy for one in self._workers)) and not self._has_room(busy):
                return True
            idle.takes_one_of(waiting)
        return False

    def _result(self, worker: _Worker[Item, Result]) -> tuple[Item, Result]:
        try:
            return worker.result()
        except WorkerEnded as ended:
            if self._lost is None:
                raise
            assert worker.item is not None
            return worker.item, self._lost(worker.item, ended)

    def _replace_if_ended(self, worker: _Worker[Item, Result]) -> None:
        if worker.ended:
            worker.end()
            self._workers[self._workers.index(worker)] = self._worker()

    def _worker(self) -> _Worker[Item, Result]:
        return _Worker(self._work, self._seconds_max)


class WorkerEnded(EnvironmentFailure):
    """A worker process died, or was killed because it took too long."""

    def __init__(self, how: str, item: str) -> None:
        super().__init__(how, item)  # So that it can be pickled.
        self.how = how
        self._item = item

    def __str__(self) -> str:
        return f"{self.how}, while doing {self._item}"


class _Worker(Generic[Item, Result]):
    def __init__(self, work: Callable[[Item], Result], seconds_max: float) -> None:
        # A forked process has all modules and compiled kernels of this one from the start.
        context = multiprocessing.get_context("fork")
        self.connection, child_end = context.Pipe()
        self.item: Item | None = None
        self.busy = self.ended = False
        self._seconds_max = seconds_max
        self._too_late: Callable[[], bool] = lambda: False
        self._process = context.Process(
            target=_serve, args=(work, child_end, os.getpid()), daemon=True
        )
        self._process.start()
        child_end.close()

    def end_if_overdue(self) -> None:
        """Kill this worker if it is overdue.  ``result()`` will then raise ``WorkerEnded``."""
        if self.busy and self._too_late():
            self._process.kill()

    def takes_one_of(self, items: Iterator[Item]) -> None:
        """Give this worker the next of ``items`` to work on, if any is left."""
        for item in items:
            self.item = item
            self.connection.send(item)
            self.busy = True
            if self._seconds_max < math.inf:
                self._too_late = deadline_after(self._seconds_max)
            return

    def result(self) -> tuple[Item, Result]:
        """Wait for the worker's answer, and return (item, result).

        Raises ``WorkerEnded`` if the process died, and re-raises any exception from ``work``.
        """
        self.busy = False
        try:
            result, error = self.connection.recv()
        except (EOFError, OSError) as ended:
            self._process.join()
            self.ended = True
            status = self._process.exitcode
            why = f"killed after {self._seconds_max:g} s"
            if not self._too_late():
                why = f"died (status {status})"
            raise WorkerEnded(f"worker {why}", str(self.item)) from ended
        if error is not None:
            raise error
        assert self.item is not None
        return self.item, result

    def end(self) -> None:
        self._process.kill()
        self._process.join()
        self.connection.close()


def _serve(work: Callable[[Any], Any], connection: Connection, parent: int) -> None:
    die_with_parent(parent)
    # Linux shares the processors equally among sessions, and each node has its own.  In one
    # session, all workers together would get no more than a single node.
    os.setsid()
    multiprocessing.current_process().daemon = False  # Or it could have no pool of its own.
    collect_seldom()
    # The parent handles Ctrl-C, and kills this process.
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    while True:
        item = connection.recv()
        try:
            answer: tuple[Any, Exception | None] = (work(item), None)
        except Exception as error:  # noqa: BLE001  The parent raises it again.
            answer = (None, error)
        connection.send(answer)
