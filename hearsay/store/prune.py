"""Delete old runs, so that the store does not fill the disk."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path
from typing import Final

from hearsay.base.errors import EnvironmentFailure
from hearsay.base.wall_clock import utc_now
from hearsay.store.index import UNCHECKED, UNREADABLE, RunFilter, RunIndex, RunSummary
from hearsay.store.store import RunDirectory, RunStore

MIB: Final = 2**20
GIB: Final = 2**30
LARGE_STORE_BYTES: Final = 10 * GIB
"""Once the store reaches this size, the user is told how to delete runs; a guess."""

ABANDONED_S: Final = 24 * 3600
"""Seconds without a file change after which a run that has no verdict counts as abandoned.

The value is a guess.
"""


def prune(root: Path, query: RunFilter, *, keep: int, max_bytes: int = 0) -> list[RunSummary]:
    """Delete the runs that match the filter ``query``, the oldest first, and return them.

    Failed and unchecked runs are deleted only if the filter names their verdict.  Runs in progress
    are never deleted, nor is anything that Hearsay did not make (see ``is_hearsay_run``).

    Args:
        keep: Keep this many of the latest matching runs.
        max_bytes: Stop when all runs together take at most this many bytes; 0 never stops.

    Raises:
        EnvironmentFailure: A run cannot be deleted.
    """
    store = RunStore(root)
    deleted = []
    with closing(RunIndex(root)) as index:
        index.refresh()
        # Folders that Hearsay did not make are never deleted, so they do not count.
        unreadable = index.search(RunFilter(verdict=UNREADABLE))
        foreign = (run for run in unreadable if not RunDirectory(root / run.name).is_hearsay_run())
        size_bytes = index.size_bytes() - sum(run.size for run in foreign)

        for run in reversed(index.search(query)[keep:]):
            if size_bytes <= max_bytes:
                break
            directory = RunDirectory(root / run.name)
            if _can_delete(directory, run, query):
                store.delete(directory)
                if directory.path.exists():
                    raise EnvironmentFailure(f"{directory.path}: cannot be deleted")
                deleted.append(run)
                size_bytes -= run.size
        index.refresh()
    return deleted


def _can_delete(directory: RunDirectory, run: RunSummary, query: RunFilter) -> bool:
    if not directory.is_hearsay_run():
        return False
    if directory.verdict.exists():
        is_asked_for = run.verdict == query.verdict
        return run.verdict == "valid" or is_asked_for
    # Its campaign may have been killed after it had recorded a violation.
    return query.verdict == UNCHECKED and _is_abandoned(directory)


def _is_abandoned(directory: RunDirectory) -> bool:
    latest = max((file.st_mtime for file in directory.file_stats()), default=0.0)
    return utc_now().timestamp() - latest > ABANDONED_S
