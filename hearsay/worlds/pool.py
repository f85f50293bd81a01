"""Apply one function to many items in parallel, in forked processes."""

from __future__ import annotations

import math
import multiprocessing
import os
import signal
from collections.abc import Callable, Generator, Iterable, Iterator
from multiprocessing.connection import Connection, wait
from typing import Any, Self

from hearsay.base.errors import EnvironmentFailure
from hearsay.base.garbage_collection import relax_gc
from hearsay.base.wall_clock import deadline_after
from hearsay.system_under_test.programs.processes.parent import (
    allow_fork_with_threads,
    die_with_parent,
)

_POLL_INTERVAL_S = 0.25
"""How long the pool waits for a result before it calls ``on_tick``; a guess."""


def imap_unordered[Item, Result](
    work: Callable[[Item], Result], items: Iterable[Item], jobs: int
) -> Generator[tuple[Item, Result]]:
    """Apply ``work`` to ``items`` in ``jobs`` processes; yield (item, result) as each finishes.

    Closing the iterator kills the processes.  Raises the same errors as ``Pool.imap_unordered``.
    """
    with Pool(work, jobs) as pool:
        yield from pool.imap_unordered(items)


class Pool[Item, Result]:
    """A pool of ``jobs`` worker processes that apply the same function to items.

    The workers are killed when the ``with`` block ends or the calling process dies. A pool with
    ``jobs=1`` works in the calling process, unless it is given a callback for dead workers.
    """

    def __init__(
        self,
        work: Callable[[Item], Result],
        jobs: int,
        *,
        on_worker_death: Callable[[Item, WorkerDied], Result] | None = None,
        timeout_s: Callable[[Item], float] = lambda _: math.inf,
        on_tick: Callable[[], None] = lambda: None,
        has_capacity: Callable[[int], bool] = lambda _: True,
    ) -> None:
        """Start the processes.

        Args:
            on_worker_death: Called with (work item, error) if a process dies; returns a substitute
                result. A new process then takes over.  If it is given, a process is forked even if
                ``jobs`` is 1.
            timeout_s: Returns the time for an item; a process that takes longer is killed.
            on_tick: Called about every quarter of a second while items are worked on.
            has_capacity: Gets the number of busy workers, and returns whether one more may begin.
                It is not asked while none is busy.
        """
        self._work = work
        self._on_worker_death = on_worker_death
        self._timeout_s = timeout_s
        self._on_tick = on_tick
        self._has_capacity = has_capacity
        in_process = jobs == 1 and on_worker_death is None
        self._workers = [] if in_process else [self._spawn_worker() for _ in range(jobs)]

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()

    def kill(self) -> None:
        """End all workers, and wait until they are gone."""
        for worker in self._workers:
            worker.kill()

    def imap_unordered(self, items: Iterable[Item]) -> Iterator[tuple[Item, Result]]:
        """Yield every item with its result, as soon as it is done.

        ``items`` is asked again after each result, so it may run dry for a while.  If the iterator
        is abandoned, the next call also yields the items that are still being worked on.

        Raises:
            EnvironmentFailure: A process died (out of memory, perhaps), and the constructor was not
                given the callback ``on_worker_death`` to handle that.
            Exception: Any exception that the function ``work`` raised.
        """
        if not self._workers:
            for item in items:
                yield item, self._work(item)
            return

        waiting = iter(items)
        is_throttled = self._dispatch(waiting)
        while busy := {worker.connection: worker for worker in self._workers if worker.busy}:
            for ready in wait(list(busy), _POLL_INTERVAL_S):
                assert isinstance(ready, Connection)
                worker = busy[ready]
                item, result = self._result(worker)
                yield item, result  # Yield before taking an item: the caller may end ``items``.
                is_throttled = self._dispatch(waiting)

            if is_throttled:
                is_throttled = self._dispatch(waiting)
            for worker in self._workers:
                worker.kill_if_overdue()
            self._on_tick()

    def _dispatch(self, waiting: Iterator[Item]) -> bool:
        """Give items to the idle workers; return whether one had to wait for room."""
        self._replace_dead_workers()
        for idle in (worker for worker in self._workers if not worker.busy):
            busy_count = sum(worker.busy for worker in self._workers)
            if busy_count and not self._has_capacity(busy_count):
                return True
            idle.submit_next(waiting)
        return False

    def _result(self, worker: _Worker[Item, Result]) -> tuple[Item, Result]:
        try:
            return worker.result()
        except WorkerDied as cause:
            if self._on_worker_death is None:
                raise
            assert worker.item is not None
            return worker.item, self._on_worker_death(worker.item, cause)

    def _replace_dead_workers(self) -> None:
        for index, worker in enumerate(self._workers):
            if worker.is_dead and not worker.busy:
                worker.kill()
                self._workers[index] = self._spawn_worker()

    def _spawn_worker(self) -> _Worker[Item, Result]:
        return _Worker(self._work, self._timeout_s)


class WorkerDied(EnvironmentFailure):
    """A worker process died, or was killed because it took too long."""

    def __init__(self, reason: str, item: str) -> None:
        super().__init__(reason, item)  # So that it can be pickled.
        self.reason = reason
        self._item = item

    def __str__(self) -> str:
        return f"{self.reason}, while doing {self._item}"


class _Worker[Item, Result]:
    """A forked process that works on one item at a time, and the pipe that leads to it."""

    def __init__(self, work: Callable[[Item], Result], timeout_s: Callable[[Item], float]) -> None:
        # A forked process has all modules and compiled code of this one from the start.
        context = multiprocessing.get_context("fork")
        self.connection, child_end = context.Pipe()
        self.item: Item | None = None
        self.busy = self.is_dead = False
        self._timeout_s = timeout_s
        self._is_overdue: Callable[[], bool] = lambda: False
        self._process = context.Process(
            target=_serve, args=(work, child_end, os.getpid()), daemon=True
        )
        allow_fork_with_threads()
        self._process.start()
        child_end.close()

    def kill_if_overdue(self) -> None:
        """Kill this worker if it is overdue.  ``result()`` will then raise ``WorkerDied``."""
        has_answered = self.connection.poll()
        if self.busy and not has_answered and self._is_overdue():
            self._process.kill()
            self.is_dead = True  # It must not get another item, even if it has just answered.

    def submit_next(self, items: Iterator[Item]) -> None:
        """Give this worker the next of ``items`` to work on, if any is left."""
        try:
            item = next(items)
        except StopIteration:
            return
        self.item = item
        self.connection.send(item)
        self.busy = True
        if (timeout_s := self._timeout_s(item)) < math.inf:
            self._is_overdue = deadline_after(timeout_s)

    def result(self) -> tuple[Item, Result]:
        """Wait for the worker's answer, and return (item, result).

        Raises ``WorkerDied`` if the process died, and re-raises any exception from ``work``.
        """
        assert self.item is not None
        self.busy = False
        try:
            result, error = self.connection.recv()
        except (EOFError, OSError) as cause:
            self._process.join()
            self.is_dead = True
            if self._is_overdue():
                reason = f"killed after {self._timeout_s(self.item):g} s"
            else:
                reason = f"died (status {self._process.exitcode})"
            raise WorkerDied(f"worker {reason}", str(self.item)) from cause
        if error is not None:
            raise error
        return self.item, result

    def kill(self) -> None:
        self._process.kill()
        self._process.join()
        self.connection.close()


def _serve(work: Callable[[Any], Any], connection: Connection, parent: int) -> None:
    die_with_parent(parent)
    # Linux shares the processors equally among sessions, and each node has its own.  In one
    # session, all workers together would get no more than a single node.
    os.setsid()
    multiprocessing.current_process().daemon = False  # Or it could have no pool of its own.
    relax_gc()  # This also keeps us from finalizing the parent's garbage, which may crash.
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
