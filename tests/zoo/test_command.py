from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import msgspec
import pytest

from hearsay.lab.shrinking.regression import read_regression, write_regression
from tests.processes import ROOT, TIMEOUT_S
from tests.zoo.command import SHRUNK

pytestmark = pytest.mark.deep


def zoo(*arguments: str | Path) -> subprocess.CompletedProcess[str]:
    """Run what ``nox -s zoo`` runs."""
    command = [sys.executable, "-m", "tests.zoo", *arguments]
    return subprocess.run(
        command, cwd=ROOT, capture_output=True, text=True, timeout=TIMEOUT_S, check=False
    )


@pytest.mark.full
def test_a_stored_run_that_fails_no_more_is_replaced_however_short(tmp_path: Path) -> None:
    path = tmp_path / "stale-read.json"
    write_regression(path, msgspec.structs.replace(read_regression(SHRUNK / path.name), calls=()))
    assert not read_regression(path).fails()
    # Allow almost no time for shrinking, so that the machine's speed does not matter.
    zoo("stale-read", "--hunts", "1", "--shrink-budget", "0.01", "--golden", tmp_path)
    assert read_regression(path).fails()


def test_hunts_and_directed_schedules_are_counted() -> None:
    hunted = zoo("stale-read", "--hunts", "1")
    assert hunted.returncode == 0, hunted
    assert "random search caught 1 of 1 bug; directed schedules caught 1" in hunted.stdout


@pytest.mark.parametrize(
    ("typed", "problem"),
    [
        (
            ("--explore", "luck"),
            "--explore: 'luck' is not one of random, pct, alone, pairs, long, aged, branches,"
            " resizes",
        ),
        (("--explore", "pct", "--live"), "--explore: pct needs simulated runs; omit --live"),
    ],
)
def test_an_explorer_that_would_change_nothing_is_refused(
    typed: tuple[str, ...], problem: str, tmp_path: Path
) -> None:
    done = zoo("stale-read", *typed, "--store", tmp_path)
    assert (done.returncode, problem in done.stderr) == (2, True), done
