"""Tests of ``hearsay simulate``: the campaign that it makes, and stopping before the last seed."""

from __future__ import annotations

import re
import signal
import subprocess
from pathlib import Path
from typing import Final

import pytest

from hearsay.base.exit_codes import ExitCode
from hearsay.built_in_cluster.simulated.exploration.systematic_runs import CASES
from hearsay.built_in_cluster.simulated.plan import read_plan
from hearsay.store.store import RunStore
from tests.commands import command, hearsay, hearsay_here
from tests.processes import ROOT, TIMEOUT_S

FAILING: Final = ("--workload", "register", "--bug", "stale-read", "--time", "3")
"""Options with which a run fails quickly, whatever its seed."""


@pytest.mark.full
def test_second_interrupt_still_reports_what_was_checked(tmp_path: Path) -> None:
    # SIGINT can arrive twice when somebody interrupts the whole process group.
    process = subprocess.Popen(
        command(
            "simulate",
            "--seeds",
            "0..99999",
            "--failures",
            "1000",
            "--jobs",
            "2",
            *FAILING,
            "--store",
            tmp_path,
        ),
        cwd=ROOT,
        stdout=subprocess.PIPE,
        text=True,
    )
    assert process.stdout is not None
    try:
        assert "100,000 runs" in process.stdout.readline()
        first = process.stdout.readline()
        assert "A run failed" in first, "a seed that fails is reported at once"
        process.send_signal(signal.SIGINT)
        process.send_signal(signal.SIGINT)
        message = process.stdout.read()
        assert process.wait(TIMEOUT_S) == ExitCode.INVALID
    finally:
        process.kill()
        process.communicate()
    assert re.search(r"Invalid: .*runs? failed", message)
    assert "was interrupted with " in message


@pytest.mark.full
def test_no_run_is_left_half_checked_when_enough_have_failed(tmp_path: Path) -> None:
    # Several runs may be under way when the last failure comes.
    done = hearsay(
        *("simulate", "--seeds", "0..99999", "--jobs", "2", "--failures", "1"),
        *(*FAILING, "-v", "--keep", "--store", tmp_path),
    )
    assert done.returncode == ExitCode.INVALID, done
    runs = list(RunStore(tmp_path).runs())
    assert 1 <= len(runs) < 99999
    assert all(run.verdict.exists() for run in runs)
    assert (f" of {len(runs)} runs" if len(runs) > 1 else "the only run") in done.stdout
    assert "Diagnosis" in done.stdout, "the proof of the first failure is shown"
    assert f"had failed, so the campaign left out {100_000 - len(runs):,} runs" in done.stdout


@pytest.mark.full
def test_seeds_form_a_campaign_whose_failures_can_be_repeated(tmp_path: Path) -> None:
    options = (*FAILING, "--explore", "alone", "--store", tmp_path)
    done = hearsay("simulate", "--seeds", "5", *options)
    assert done.returncode == ExitCode.INVALID, done
    assert done.stdout.startswith("This runs only the seed 5; --seeds 0..4 runs 5 seeds.")
    (page,) = tmp_path.glob("campaigns/simulate/*/summary.html")
    assert f"summary {page}" in done.stdout
    run = RunStore(tmp_path).find("latest-failed")
    assert run.read_record().command.endswith(" --explore alone")
    assert read_plan(run).options.faults == CASES[5]


@pytest.mark.parametrize(
    ("typed", "problem"),
    [
        (("--seeds", "0..1000000"), "--seeds: '0..1000000' holds more than 1,000,000 seeds"),
        (
            ("--explore", "luck"),
            "--explore: 'luck' is not one of random, alone, pairs, long, aged, branches, resizes,"
            " degraded, workloads",
        ),
    ],
)
def test_wrong_option_starts_no_campaign(
    typed: tuple[str, ...], problem: str, tmp_path: Path
) -> None:
    done = hearsay_here("simulate", *typed, "--store", tmp_path)
    assert (done.returncode, done.stderr) == (2, f"hearsay: {problem}\n")
    assert not list(tmp_path.iterdir())
