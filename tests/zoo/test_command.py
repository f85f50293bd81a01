from __future__ import annotations

import math
import subprocess
import sys
from pathlib import Path

import msgspec
import pytest

from hearsay.built_in_cluster.simulated.shrinking.regression import (
    read_regression,
    write_regression,
)
from tests.processes import ROOT, TIMEOUT_S
from tests.zoo.renewal import SHRUNK, Renewal, failing_plan, renew_shrunk_run

pytestmark = pytest.mark.full


def zoo(*arguments: str | Path) -> subprocess.CompletedProcess[str]:
    """Run what ``nox -s zoo`` runs."""
    command = [sys.executable, "-m", "tests.zoo", *arguments]
    return subprocess.run(
        command, cwd=ROOT, capture_output=True, text=True, timeout=TIMEOUT_S, check=False
    )


def test_only_a_stored_run_that_fails_no_more_is_replaced(tmp_path: Path) -> None:
    path = tmp_path / "stale-read.json"
    stale = msgspec.structs.replace(read_regression(SHRUNK / path.name), calls=(), seeds=2)
    write_regression(path, stale)
    assert renew_shrunk_run(path, (), math.inf) is Renewal.LOST
    assert renew_shrunk_run(path, [failing_plan("stale-read")], math.inf) is Renewal.REPLACED
    renewed = read_regression(path)
    assert renewed.fails()
    assert renew_shrunk_run(path, (), math.inf) is Renewal.CURRENT
    assert read_regression(path) == renewed


def test_hunts_and_directed_schedules_are_counted() -> None:
    hunted = zoo("stale-read", "--hunts", "1")
    assert hunted.returncode == 0, hunted
    assert "random search caught 1 of 1 bug; directed schedules caught 1" in hunted.stdout


@pytest.mark.parametrize(
    ("typed", "problem"),
    [
        (
            ("--explore", "luck"),
            "--explore: 'luck' is not one of random, alone, pairs, long, aged, branches, resizes",
        ),
        (("--explore", "pairs", "--live"), "--explore: pairs needs simulated runs; omit --live"),
    ],
)
def test_an_explorer_that_would_change_nothing_is_refused(
    typed: tuple[str, ...], problem: str, tmp_path: Path
) -> None:
    done = zoo("stale-read", *typed, "--store", tmp_path)
    assert (done.returncode, problem in done.stderr) == (2, True), done
