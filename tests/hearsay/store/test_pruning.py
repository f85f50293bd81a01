"""Pruning deletes the runs that need not be kept, oldest first, and nothing else."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Inconclusive, Verdict
from hearsay.options.options import RunOptions
from hearsay.store.index import RunFilter
from hearsay.store.prune import ABANDONED_S, MIB, prune
from hearsay.store.store import RunDirectory
from tests.checker.verdicts.verdicts import valid
from tests.hearsay.store.searching import search_runs
from tests.hearsay.store.test_index import INVALID, stored


def made(root: Path, day: int, verdict: Verdict | None) -> RunDirectory:
    """Store a run of just over 1 MiB that began on this ``day`` of January 2026 (also its seed)."""
    run = stored(root, RunOptions(seed=day), verdict, f"2026-01-{day:02}T00:00:00Z")
    run.journal.write_bytes(os.urandom(MIB))
    return run


@pytest.fixture
def store(tmp_path: Path) -> Path:
    root = tmp_path / "runs"
    made(root, 1, valid())
    made(root, 2, INVALID)
    made(root, 3, Inconclusive(Cause.TIME_LIMIT, "60 s"))
    made(root, 4, None)
    for day in (5, 6, 7):
        made(root, day, valid())
    return root


def seeds(root: Path) -> list[int]:
    return sorted(run.seed for run in search_runs(root))


def test_valid_runs_go_and_failures_stay(store: Path) -> None:
    deleted = prune(store, RunFilter(), keep=2)
    assert [run.seed for run in deleted] == [1, 5]
    assert seeds(store) == [2, 3, 4, 6, 7]
    assert not (store / deleted[0].name).exists()


def test_a_run_under_way_stays_and_an_abandoned_one_goes_only_on_request(store: Path) -> None:
    unchecked = RunFilter(verdict="not checked")
    (run,) = search_runs(store, unchecked)
    assert prune(store, unchecked, keep=0) == []
    files = [path for path in (store / run.name).rglob("*") if path.is_file()]
    long_ago = files[0].stat().st_mtime - 2 * ABANDONED_S
    for path in files:
        os.utime(path, (long_ago, long_ago))
    os.utime(files[0])
    assert prune(store, unchecked, keep=0) == [], "one file has just changed"
    os.utime(files[0], (long_ago, long_ago))
    assert [run.seed for run in prune(store, RunFilter(), keep=3)] == [1]
    assert [run.seed for run in prune(store, unchecked, keep=0)] == [4]


def test_only_as_many_go_as_are_too_large(store: Path) -> None:
    assert prune(store, RunFilter(), keep=0, max_bytes=100 * MIB) == []
    deleted = prune(store, RunFilter(), keep=0, max_bytes=6 * MIB)
    assert [run.seed for run in deleted] == [1, 5]


def test_failures_go_if_their_verdict_is_requested(store: Path) -> None:
    assert [run.seed for run in prune(store, RunFilter(verdict="invalid"), keep=0)] == [2]
    assert seeds(store) == [1, 3, 4, 5, 6, 7]
