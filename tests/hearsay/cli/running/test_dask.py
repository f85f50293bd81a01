"""A campaign on a real Dask cluster on loopback, one of whose workers is killed."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.commands import hearsay
from tests.hearsay.campaign.findings import written
from tests.hearsay.cli.running.test_campaign import (
    SIMULATED,
    after_runs,
    check_complete,
    started,
)
from tests.hearsay.store.searching import search_runs
from tests.processes import ROOT

pytestmark = pytest.mark.live

LIVE = """\
canary = "none"
keep = "all"

[[matrix]]
world = "live"
time = [5]
rate = 20  # A campaign is inconclusive if a busy machine makes far fewer calls than planned.
schedule = "faults.toml"
seeds = "1"

[[matrix]]
world = "live"
system = "docs/store/system.py"  # The workers have another current directory.
nodes = 1
time = 2
faults = "none"
seeds = "1"
"""


class Cluster:
    """A Dask scheduler and two workers, each a process of its own."""

    def __init__(self, folder: Path, stack: ExitStack) -> None:
        self._folder = folder
        self._stack = stack
        scheduler = self._start(
            "scheduler", "--host", "127.0.0.1", "--port", "0", "--no-dashboard", "--no-show"
        )
        self.address = self._wait_for_output(scheduler, "Scheduler at:").split()[-1]
        options = ("--nthreads", "1", "--no-nanny", "--no-dashboard", "--host", "127.0.0.1")
        self.workers = [
            self._start("worker", self.address, *options, "--local-directory", str(folder))
            for _ in range(2)
        ]
        for worker in self.workers:
            self._wait_for_output(worker, "Registered to:")

    def _start(self, role: str, *arguments: str) -> subprocess.Popen[str]:
        start = [sys.executable, "-m", f"distributed.cli.dask_{role}", *arguments]
        process = subprocess.Popen(
            start,
            cwd=self._folder,
            stderr=subprocess.PIPE,
            text=True,
            env={**os.environ, "PYTHONPATH": str(ROOT)},
        )
        self._stack.callback(self._end, process)
        return process

    @staticmethod
    def _end(process: subprocess.Popen[str]) -> None:
        process.kill()
        process.communicate()

    @staticmethod
    def _wait_for_output(process: subprocess.Popen[str], text: str) -> str:
        assert process.stderr is not None
        for line in process.stderr:
            if text in line:
                return line.strip()
        raise AssertionError(f"the process ended before it said {text!r}")


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[Cluster]:
    with ExitStack() as stack:
        yield Cluster(tmp_path, stack)


@pytest.mark.full
def test_a_worker_killed_in_the_middle_loses_nothing_and_nothing_counts_twice(
    tmp_path: Path, cluster: Cluster
) -> None:
    file = written(tmp_path, SIMULATED)
    process = started(
        "campaign", file, "--scheduler", cluster.address, "--store", tmp_path / "runs"
    )
    victim = cluster.workers[0]
    message = after_runs(
        2,
        process,
        tmp_path,
        lambda: victim.send_signal(signal.SIGKILL),
    )
    assert victim.wait(10) == -signal.SIGKILL
    assert process.returncode == 1, message
    check_complete(tmp_path)


@pytest.mark.full
def test_live_runs_are_made_by_dask_workers(tmp_path: Path, cluster: Cluster) -> None:
    # If the leader were cut off, an election could leave so short a run with too few answers.
    fault = '[[fault]]\nat = 1.5\nlasts = 1\nkind = "partition:isolate"\ntarget = "follower"'
    (tmp_path / "faults.toml").write_text(fault)
    file = written(tmp_path, LIVE)
    arguments = (file, "--scheduler", cluster.address, "--store", tmp_path / "runs")
    done = hearsay("campaign", *arguments, cwd=ROOT)
    assert done.returncode == 0, done
    assert [run.verdict for run in search_runs(tmp_path / "runs")] == ["valid", "valid"]


@pytest.mark.full
def test_a_cluster_is_started_here_if_requested(tmp_path: Path) -> None:
    file = written(
        tmp_path, 'canary = "none"\n' + SIMULATED.replace("0..2", "0").replace("[10]", "[5]")
    )
    done = hearsay("campaign", file, "--dask", "--jobs", "1", "--store", tmp_path / "runs")
    assert done.returncode in {1, 3}, done
    (summary,) = (tmp_path / "runs" / "campaigns" / "small").glob("*/summary.json")
    assert json.loads(summary.read_text())["ending"] == "complete"


@pytest.mark.full
def test_a_scheduler_that_is_not_there_is_the_environments_fault(tmp_path: Path) -> None:
    file = written(tmp_path, SIMULATED)
    arguments = ("campaign", file, "--scheduler", "tcp://127.0.0.1:1", "--store", tmp_path / "runs")
    done = hearsay(*arguments)
    assert done.returncode == 4, done
    assert "cannot use the Dask scheduler at tcp://127.0.0.1:1: " in done.stderr
