from __future__ import annotations

from pathlib import Path

import msgspec
import pytest

from hearsay.lab.shrinking.regression import read_regression, write_regression
from tests.hearsay.cli.hearsay import hearsay, hearsay_here
from tests.processes import ROOT

SHRUNK = ROOT / "system_under_test/gossip_raft/mutants/shrunk"


@pytest.mark.deep
def test_a_stored_run_that_fails_no_more_is_replaced_however_short(tmp_path: Path) -> None:
    path = tmp_path / "minority-commit.json"
    write_regression(path, msgspec.structs.replace(read_regression(SHRUNK / path.name), calls=()))
    assert not read_regression(path).fails()
    # Allow almost no time for shrinking, so that the machine's speed does not matter.
    hearsay(
        "zoo", "minority-commit", "--hunts", "1", "--shrink-seconds", "0.01", "--golden", tmp_path
    )
    assert read_regression(path).fails()


@pytest.mark.parametrize(
    ("typed", "problem"),
    [
        (("--explore", "luck"), "--explore: 'luck' is not one of random, pct"),
        (("--explore", "pct", "--live"), "--explore: pct needs simulated runs; omit --live"),
    ],
)
def test_an_explorer_that_would_change_nothing_is_refused(
    typed: tuple[str, ...], problem: str, tmp_path: Path
) -> None:
    done = hearsay_here("zoo", "stale-read", *typed, "--store", tmp_path)
    assert (done.returncode, problem in done.stderr) == (2, True), done
