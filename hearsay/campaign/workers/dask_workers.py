"""Execute a campaign's jobs, such as runs, on a Dask cluster (needs the extra ``dask``).

Dask decides where a job is executed, and repeats it elsewhere if a worker is lost. Workers must see
the run store under the same path, and must have the same code.

A job with a live run gets a new process.  That is because a Dask worker has old imports, its own
current directory, and only threads, while a live run needs today's code, the campaign's directory
and a main thread.  Simulated runs and the canary run in the worker's thread.
"""

from __future__ import annotations

import os
import pickle
import subprocess
import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, suppress
from itertools import islice
from typing import Any, Final, Self

import msgspec
from distributed import Client, LocalCluster, wait
from distributed.scheduler import KilledWorker

from hearsay.base.errors import EnvironmentFailure
from hearsay.campaign.records import Record
from hearsay.campaign.workers.job_runner import failure_record, require_store, run_job
from hearsay.campaign.workers.jobs import CanaryJob, Job, WorkerSettings
from hearsay.system_under_test.programs.processes.parent import die_with_parent

CONNECT_TIMEOUT_S: Final = 20
"""The scheduler and its first worker must answer within this time; a guess."""
_POLL_INTERVAL_S: Final = 0.25


class DaskWorkers:
    """A pool made of all workers of a Dask scheduler, including those that join later.

    Leaving the context cancels unfinished jobs, and stops the cluster if it was started here.
    """

    def __init__(
        self,
        settings: WorkerSettings,
        scheduler: str | None,
        process_count: int,
        on_tick: Callable[[], None],
    ) -> None:
        """Connect to a scheduler, or start a cluster.

        Args:
            scheduler: "tcp://host:port"; ``None`` starts a cluster on this machine.
            on_tick: Called several times a second while jobs are performed.

        Raises:
            EnvironmentFailure: There is no scheduler, or it has no workers.
        """
        self._settings = settings
        self._on_tick = on_tick
        self._in_flight: dict[Any, Job] = {}
        self._resources = ExitStack()
        try:
            cluster: Any = scheduler
            if scheduler is None:
                cluster = LocalCluster(
                    n_workers=process_count,
                    threads_per_worker=1,
                    host="127.0.0.1",
                    dashboard_address=None,
                )
                self._resources.callback(cluster.close)
            self._client = Client(cluster, timeout=CONNECT_TIMEOUT_S)
            self._resources.callback(self._client.close)
            self._client.wait_for_workers(1, timeout=CONNECT_TIMEOUT_S)
            if scheduler is None:
                self._client.run(os.setsid)  # Or Ctrl-C would end the workers before their checks.
        except (OSError, TimeoutError, ValueError) as error:
            self._resources.close()
            problem = "cannot start a Dask cluster on this machine"
            if scheduler is not None:
                problem = f"cannot use the Dask scheduler at {scheduler}"
            raise EnvironmentFailure(f"{problem}: {error}") from error

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._resources.close()

    def kill(self) -> None:
        """Give up the unfinished jobs.  Dask cannot end one that has begun."""
        self._in_flight.clear()

    @property
    def count(self) -> int:
        threads: dict[str, int] = self._client.nthreads()
        return max(1, sum(threads.values()))

    def imap_unordered(self, jobs: Iterable[Job]) -> Iterator[tuple[Job, Record]]:
        """Run the jobs on the Dask workers, and yield (job, result) as each one finishes.

        Raises:
            EnvironmentFailure: A worker cannot work at all, for example because the directory of
                the run store is missing on its machine.
        """
        waiting = iter(jobs)
        in_flight = self._in_flight  # An abandoned call leaves its jobs to the next.
        self._submit(waiting, in_flight)
        while in_flight:
            with suppress(TimeoutError):
                wait(list(in_flight), timeout=_POLL_INTERVAL_S, return_when="FIRST_COMPLETED")
            for future in [future for future in in_flight if future.done()]:
                job = in_flight.pop(future)
                yield job, self._result_of(job, future)
            self._submit(waiting, in_flight)
            self._on_tick()

    def _submit(self, waiting: Iterator[Job], in_flight: dict[Any, Job]) -> None:
        # No job is queued: whether it fits the time limit is decided when it is taken.
        for job in islice(waiting, max(0, self.count - len(in_flight))):
            # ``pure=True`` would make Dask answer a repeated job from its cache.
            future = self._client.submit(run_job_on_worker, self._settings, job, pure=False)
            in_flight[future] = job

    def _result_of(self, job: Job, future: Any) -> Record:
        if future.cancelled():
            raise EnvironmentFailure("the connection to the Dask scheduler was lost")
        match future.exception():
            case None:
                record: Record = future.result()
                return record
            case KilledWorker() as lost:
                # Dask tried the job on several workers, and each of them died.
                return failure_record(job, str(lost), 0.0)
            case error:
                raise error


def run_job_on_worker(settings: WorkerSettings, job: Job) -> Record:
    """Do what ``run_job`` does; for a live run in a new process, within its time-out."""
    if isinstance(job, CanaryJob) or not job.task.live:
        return run_job(settings, job)
    require_store(settings)
    seconds = settings.budget.timeout_s(job)
    try:
        process = subprocess.run(  # noqa: S603  A fixed command.
            # Without -P, a user's redis.py in that folder would hide the package.
            [sys.executable, "-P", "-m", __name__, str(os.getpid())],
            input=pickle.dumps((settings, job)),
            stdout=subprocess.PIPE,
            cwd=settings.folder,
            timeout=seconds,
            check=True,
        )
    except subprocess.TimeoutExpired:
        return failure_record(job, f"worker killed after {seconds:g} s", seconds)
    except subprocess.CalledProcessError as error:
        return failure_record(job, f"worker died (status {error.returncode}); see its log", 0.0)
    except OSError as error:
        raise EnvironmentFailure(
            f"{settings.folder}: a worker cannot enter the directory in which the campaign began"
            f" ({error.strerror}); on every machine it must have the same path"
        ) from error
    record: Record = msgspec.json.decode(process.stdout, type=Record)
    return record


def _main() -> None:
    die_with_parent(int(sys.argv[1]))
    with os.fdopen(os.dup(1), "wb") as output:
        os.dup2(2, 1)  # The user's code may print.
        settings, job = pickle.load(sys.stdin.buffer)  # noqa: S301  The parent wrote it.
        output.write(msgspec.json.encode(run_job(settings, job)))


if __name__ == "__main__":
    _main()
