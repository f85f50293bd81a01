"""Delete old runs, so that the store does not fill the disk."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path
from typing import Final

from hearsay.base.errors import EnvironmentFailure
from hearsay.base.wall_clock import utc_now
from hearsay.runs.index import UNREADABLE, RunFilter, RunIndex, RunSummary
from hearsay.runs.store import RunDirectory, RunStore

MIB: Final = 2**20
GIB: Final = 2**30
LARGE: Final = 10 * GIB
"""Once the store reaches this size, the user is told how to delete runs."""

ABANDONED_S: Final = 24 * 3600
"""Seconds without a file change after which a run that has no verdict counts as abandoned."""


def prune(root: Path, which: RunFilter, *, keep: int, size_max: int = 0) -> list[RunSummary]:
    """Delete the runs that match the filter ``which``, the oldest first, and return them.

    Failed runs are deleted only if the filter names their verdict.  Runs in progress are never
    deleted, nor is anything that Hearsay did not make (see ``RunDirectory.is_ours``).

    Args:
        keep: Keep this many of the latest matching runs.
        size_max: Stop when all runs together take at most this many bytes.

    Raises:
        EnvironmentFailure: A run cannot be deleted.
    """
    store = RunStore(root)
    deleted = []
    with closing(RunIndex(root)) as index:
        index.refresh()
        unreadable = index.search(RunFilter(verdict=UNREADABLE))
        foreign = (run for run in unreadable if not RunDirectory(root / run.name).is_ours())
        size = index.size() - sum(run.size for run in foreign)
        for run in reversed(index.search(which)[keep:]):
            if size <= size_max:
                break
            directory = RunDirectory(root / run.name)
            if _can_go(directory, run, which):
                store.forget(directory)
                if directory.path.exists():
                    raise EnvironmentFailure(f"{directory.path}: cannot be deleted")
                deleted.append(run)
                size -= run.size
        index.refresh()
    return deleted


def _can_go(directory: RunDirectory, run: RunSummary, which: RunFilter) -> bool:
    if not directory.is_ours():
        return False
    if directory.verdict.exists():
        return run.verdict in ("valid", which.verdict)
    latest = max((file.st_mtime for file in directory.files()), default=0.0)
    return utc_now().timestamp() - latest > ABANDONED_S
