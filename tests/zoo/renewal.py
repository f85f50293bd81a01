"""``nox -s zoo -- --renew``: bring the stored files up to date after a deliberate change."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Iterable
from contextlib import suppress
from enum import Enum
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from msgspec.structs import replace

from hearsay.base.errors import BadInput
from hearsay.base.wall_clock import cpu_deadline_after
from hearsay.built_in_cluster.simulated.plan import SimulatedPlan
from hearsay.built_in_cluster.simulated.shrinking.regression import (
    Regression,
    read_regression,
    regression_of,
    write_regression,
)
from hearsay.built_in_cluster.simulated.world import SimulatedWorld
from hearsay.store.store import RunStore
from hearsay.worlds.make_run import make_run
from hearsay.worlds.world import ShrinkOptions
from tests.processes import ROOT

SHRUNK: Final = Path(__file__).parent / "shrunk"
"""The directory of shrunk runs, one file for each bug."""


class Renewal(Enum):
    """The result of renewing one shrunk run."""

    CURRENT = "still shows its bug"
    MOVED = "now begins with a replay that shows its bug"
    REPLACED = "was replaced by a new run"
    LOST = "does not show its bug, and no hunt found it; try more --hunts or a larger --budget"


def failing_plan(bug: str) -> SimulatedPlan:
    """Return the first replay of the shrunk run of ``bug`` that shows it."""
    regression = read_regression(SHRUNK / f"{bug}.json")
    plan = next(filter(regression.shows_in, regression.replays()), None)
    assert plan is not None, f"no replay shows {bug} any more; to renew: nox -s zoo -- --renew"
    return plan


def renew_shrunk_run(path: Path, caught: Iterable[SimulatedPlan], seconds: float) -> Renewal:
    """Make the run in ``path`` fail in its first replay, which keeps the tests quick.

    If no replay fails, shrink the first plan of ``caught`` that can be shrunk.
    The replays may take ``seconds`` of CPU time, and so may shrinking.
    """
    if path.exists():
        stored, is_out_of_time = read_regression(path), cpu_deadline_after(seconds)
        for number, plan in enumerate(stored.replays()):
            if stored.shows_in(plan):
                if number == 0:
                    return Renewal.CURRENT
                moved = regression_of(plan, stored.failure)
                write_regression(path, replace(moved, seeds=stored.seeds))
                return Renewal.MOVED
            if is_out_of_time():
                break
    for plan in caught:
        if (made := _shrink(plan, seconds)) is not None:
            write_regression(path, made)
            return Renewal.REPLACED
    return Renewal.LOST


def _shrink(plan: SimulatedPlan, seconds: float) -> Regression | None:
    """Return the regression test that ``hearsay shrink`` makes of a failing plan, if it can."""
    world = SimulatedWorld()
    with TemporaryDirectory() as scratch, suppress(BadInput):
        store = RunStore(Path(scratch))
        failed = make_run(store, world, plan).directory
        assert failed is not None
        shrunk = world.simplify(store, failed, ShrinkOptions(seconds=seconds)).run
        if shrunk is not None and shrunk.directory is not None:
            return read_regression(shrunk.directory.shrunk)
    return None


def rewrite_golden_files(jobs: int) -> bool:
    """Rewrite the transcripts and the other golden files; return whether their tests passed."""
    selection = ("-m", "golden and (deep or not deep or full or soak)")
    command = (sys.executable, "-m", "pytest", "-q", "--rewrite", "-n", str(jobs), *selection)
    return subprocess.run(command, cwd=ROOT, check=False).returncode == 0
