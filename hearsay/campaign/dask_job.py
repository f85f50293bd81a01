"""Perform one job of a Dask worker in a process of its own.

A Dask worker outlives campaigns, has its own current directory, and works in threads.  A live run
needs the user's code as it is today, the campaign's directory, and a main thread that may fork.
"""

from __future__ import annotations

import os
import pickle
import subprocess
import sys

import msgspec

from hearsay.base.errors import EnvironmentFailure
from hearsay.campaign.jobs import Item, Watch, WorkerSettings
from hearsay.campaign.records import Record
from hearsay.campaign.work import failure_record, perform, require_store
from hearsay.system_under_test.processes.own import die_with_parent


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
