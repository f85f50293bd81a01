"""Search a store of runs in one call."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path

from hearsay.store.index import ALL_RUNS, RunFilter, RunIndex, RunSummary


def search_runs(root: Path, which: RunFilter = ALL_RUNS, *, limit: int = -1) -> list[RunSummary]:
    """Update the index of the store at ``root``, and return the matching runs, newest first."""
    with closing(RunIndex(root)) as index:
        index.refresh()
        return index.search(which, limit=limit)
