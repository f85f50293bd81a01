"""Tests of ``hearsay simulate``: its progress output, and stopping before the last seed."""

from __future__ import annotations

import re
import signal
import subprocess
from dataclasses import replace
from io import StringIO
from pathlib import Path
from typing import Final

import pytest
from rich.console import Console

from hearsay.exit_codes import ExitCode
from hearsay.histories.quantities import format_count
from hearsay.lab.cli.simulate import (
    JudgedSeed,
    SeedTotals,
    SimulateOptions,
    Trial,
    describe_cost,
    remark_on_one_seed,
    show,
)
from hearsay.lab.exploration.swarm import draw_plan
from hearsay.lab.simulated.cost import START_S, expected_seconds
from hearsay.report.text import SCREEN_ROWS
from hearsay.runs.store import RunStore
from tests.hearsay.cli.hearsay import command, hearsay
from tests.processes import ROOT, TIMEOUT_S

PLAN: Final = draw_plan(0, {})
FAILING: Final = ("--workload", "append", "--bug", "read-skew", "--time", "3")
"""Options with which a run fails quickly, whatever its seed."""
VALID: Final = JudgedSeed(
    seed=0,
    code=ExitCode.VALID,
    verdict="valid",
    sentence="Valid",
    run=None,
    command="",
    steps=1,
    virtual_ns=1,
    ops=1,
    faults={},
    reasons=(),
    states=frozenset(),
)


@pytest.mark.deep
def test_second_interrupt_still_reports_what_was_judged(tmp_path: Path) -> None:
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
        assert " should take about " in process.stdout.readline()
        first = process.stdout.readline()
        assert first.startswith("seed "), "a seed that fails is told of at once"
        process.send_signal(signal.SIGINT)
        process.send_signal(signal.SIGINT)
        said = process.stdout.read()
        assert process.wait(TIMEOUT_S) == ExitCode.INVALID
    finally:
        process.kill()
        process.communicate()
    assert re.search(r"\d seeds?: ", said)
    assert "interrupted" in said


@pytest.mark.deep
def test_no_run_is_left_half_judged_when_enough_have_failed(tmp_path: Path) -> None:
    # Several runs may be under way when the last failure comes.
    done = hearsay(
        *("simulate", "--seeds", "0..99999", "--jobs", "2", "--failures", "1"),
        *(*FAILING, "--keep", "--store", tmp_path),
    )
    assert done.returncode == ExitCode.INVALID, done
    runs = list(RunStore(tmp_path).runs())
    assert 1 <= len(runs) < 99999
    assert f"{format_count(len(runs), 'seed')}: " in done.stdout
    assert all(run.verdict.exists() for run in runs)
    assert done.stdout.startswith("100,000 seeds on ")
    screen = done.stdout.splitlines()[-SCREEN_ROWS:]
    assert any(" invalid; the first is seed " in line for line in screen)
    assert any("Rule broken at" in line for line in screen)
    assert [line.split()[0] for line in screen[-2:]] == ["report", "repeat"]


def test_single_number_is_reported_as_one_seed() -> None:
    said = "This runs only the seed 5; --seeds 0..4 runs 5 seeds."
    assert remark_on_one_seed("5") == said
    assert [remark_on_one_seed(text) for text in ("0", "1", "5..5", "0..4")] == [""] * 4


def test_without_a_terminal_it_tells_how_far_it_is() -> None:
    said = StringIO()
    results = ((Trial(seed, PLAN), replace(VALID, seed=seed)) for seed in range(1_000))
    assert not show(Console(file=said), results, 1_000, SeedTotals())
    tenths = [f"{number:,} of 1,000 seeds: {number:,} valid" for number in range(100, 1_001, 100)]
    assert said.getvalue().splitlines() == tenths


@pytest.mark.parametrize(
    ("seeds", "said"),
    [
        ("7", r"1 seed on 2 cores should take about \d s"),
        ("0..999", r"1,000 seeds on 2 cores should take about \d min, unless failures .*"),
        ("0..99999", r"100,000 seeds on 2 cores should take about \d+ h, unless failures .*"),
    ],
)
def test_it_says_how_long_it_expects_to_take(seeds: str, said: str) -> None:
    chosen = SimulateOptions(
        given={}, seeds=seeds, jobs=2, explore="random", failures_max=10, keep=False
    )
    assert re.fullmatch(said, describe_cost(chosen, 2))


def test_the_estimate_follows_the_plans_and_the_cores() -> None:
    def work(runs: int, cores: int, **given: float) -> float:
        plan = draw_plan(0, {"nodes": 3, "time_s": 10.0, "rate_hz": 20.0, **given})
        return expected_seconds([plan], runs, cores) - START_S

    assert work(100, 1) == pytest.approx(4 * work(100, 4))
    assert work(1, 1) == work(1, 4), "one run cannot be shared"
    assert min(work(1, 1, nodes=5), work(1, 1, time_s=20.0), work(1, 1, rate_hz=50.0)) > work(1, 1)
