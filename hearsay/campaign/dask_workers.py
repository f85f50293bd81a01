"""Execute a campaign's jobs, such as runs, on a Dask cluster (needs the extra ``dask``).

Dask decides where a job is executed, and repeats it elsewhere if a worker is lost. Workers must see
the run store under the same path, and must have the same code.

Each job runs in a process of its own.
A Dask worker outlives campaigns, has its own current directory, and works in threads.  A live run
needs the user's code as it is today, the campaign's directory, and a main thread that may fork.
"""

from __future__ import annotations

import os
import pickle
import subprocess
import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from itertools import islice
from typing import Any, Final, Self

import msgspec
from distributed import Client, LocalCluster, wait
from distributed.scheduler import KilledWorker

from hearsay.base.errors import EnvironmentFailure
from hearsay.campaign.jobs import Item, Watch, WorkerSettings
from hearsay.campaign.records import Record
from hearsay.campaign.work import failure_record, perform, require_store
from hearsay.system_under_test.processes.own import die_with_parent

CONNECT_SECONDS: Final = 20
_PATIENCE_S: Final = 0.25


class DaskWorkers:
    """A pool made of all workers of a Dask scheduler, including those that join later.

    Leaving the context cancels unfinished items, and stops the cluster if it was started here.
    """

    def __init__(
        self, place: WorkerSettings, scheduler: str | None, jobs: int, meanwhile: Callable[[], None]
    ) -> None:
        """Connect to a scheduler, or start a cluster.

        Args:
            scheduler: "tcp://host:port"; ``None`` starts a cluster of ``jobs`` processes here.
            meanwhile: Called several times a second while items are performed.

        Raises:
            EnvironmentFailure: There is no scheduler, or it has no workers.
        """
        self._place = place
        self._meanwhile = meanwhile
        self._cluster: Any = None
        try:
            if scheduler is None:
                self._cluster = LocalCluster(
                    n_workers=jobs,
                    threads_per_worker=1,
                    host="127.0.0.1",
                    dashboard_address=None,
                )
            self._client = Client(self._cluster or scheduler, timeout=CONNECT_SECONDS)
            self._client.wait_for_workers(1, timeout=CONNECT_SECONDS)
        except (OSError, TimeoutError, ValueError) as error:
            self._end_cluster()
            problem = "cannot start a Dask cluster on this machine"
            if scheduler is not None:
                problem = f"cannot use the Dask scheduler at {scheduler}"
            raise EnvironmentFailure(f"{problem}: {error}") from error

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._client.close()
        self._end_cluster()

    @property
    def count(self) -> int:
        threads: dict[str, int] = self._client.nthreads()
        return max(1, sum(threads.values()))

    def spread(self, items: Iterable[Item]) -> Iterator[tuple[Item, Record]]:
        """Run the work items on the Dask workers, and yield (item, result) as each one finishes.

        Raises:
            EnvironmentFailure: A worker cannot work at all, for example because the directory of
                the run store is missing on its machine.
        """
        waiting = iter(items)
        handed = dict[Any, Item]()
        self._hand_out(waiting, handed)
        while handed:
            with suppress(TimeoutError):
                wait(list(handed), timeout=_PATIENCE_S, return_when="FIRST_COMPLETED")
            for future in [one for one in handed if one.done()]:
                item = handed.pop(future)
                yield item, self._record(item, future)
            self._hand_out(waiting, handed)
            self._meanwhile()

    def _hand_out(self, waiting: Iterator[Item], handed: dict[Any, Item]) -> None:
        # No item is queued: whether it fits the time limit is decided when it is taken.
        for item in islice(waiting, max(0, self.count - len(handed))):
            # ``pure=True`` would make Dask answer a repeated item from its cache.
            handed[self._client.submit(perform_apart, self._place, item, pure=False)] = item

    def _record(self, item: Item, future: Any) -> Record:
        if future.cancelled():
            raise EnvironmentFailure("the connection to the Dask scheduler was lost")
        match future.exception():
            case None:
                record: Record = future.result()
                return record
            case KilledWorker() as lost:
                # Dask tried the item on several workers, and each of them died.
                return failure_record(item, str(lost), 0.0)
            case error:
                raise error

    def _end_cluster(self) -> None:
        if self._cluster is not None:
            self._cluster.close()


def perform_apart(place: WorkerSettings, item: Item) -> Record:
    """Do what ``perform`` does; for a live run in a new process, within ``task_seconds``."""
    if isinstance(item, Watch) or not item.task.live:
        return perform(place, item)
    require_store(place)
    seconds = place.budget.task_seconds
    try:
        done = subprocess.run(  # noqa: S603  A fixed command.
            # Without -P, a user's redis.py in that folder would hide the package.
            [sys.executable, "-P", "-m", __name__, str(os.getpid())],
            input=pickle.dumps((place, item)),
            stdout=subprocess.PIPE,
            cwd=place.folder,
            timeout=seconds,
            check=True,
        )
    except subprocess.TimeoutExpired:
        return failure_record(item, f"worker killed after {seconds:g} s", seconds)
    except subprocess.CalledProcessError as error:
        return failure_record(item, f"worker died (status {error.returncode}); see its log", 0.0)
    except OSError as error:
        raise EnvironmentFailure(
            f"{place.folder}: a worker cannot enter the directory in which the campaign began"
            f" ({error.strerror}); on every machine it must have the same path"
        ) from error
    record: Record = msgspec.json.decode(done.stdout, type=Record)
    return record


def _main() -> None:
    die_with_parent(int(sys.argv[1]))
    with os.fdopen(os.dup(1), "wb") as answer:
        os.dup2(2, 1)  # The user's code may print.
        place, item = pickle.load(sys.stdin.buffer)  # noqa: S301  The parent wrote it.
        answer.write(msgspec.json.encode(perform(place, item)))


if __name__ == "__main__":
    _main()
