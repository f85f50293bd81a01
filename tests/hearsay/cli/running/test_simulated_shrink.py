"""``hearsay shrink`` on stored runs: what it produces, and what it refuses."""

from __future__ import annotations

import shlex
from pathlib import Path

import pytest

from hearsay.built_in_cluster.simulated.exploration.swarm import sample_plan
from hearsay.built_in_cluster.simulated.run import simulate
from hearsay.built_in_cluster.simulated.shrinking.regression import read_regression
from hearsay.store.provenance import new_record
from hearsay.store.store import RunDirectory, RunStore
from tests.commands import hearsay_here
from tests.hearsay.stored import store_run
from tests.processes import python

PLAIN = {"workload": "register", "nodes": 3, "faults": (), "time_s": 5.0, "reads": "linearizable"}


def stored(store: Path, bug: str | None) -> RunDirectory:
    return store_run(store, simulate(sample_plan(1, {**PLAIN, "bug": bug})))


@pytest.mark.full
def test_a_failing_run_becomes_a_small_one_with_a_test_that_passes(tmp_path: Path) -> None:
    first = stored(tmp_path, "stale-read")
    done = hearsay_here("shrink", "latest", "--store", tmp_path)
    assert done.returncode == 1, done
    run = RunStore(tmp_path).find("latest-failed")
    regression = read_regression(run.shrunk)
    assert regression.steps <= 4
    for line in regression.story:
        assert f"  {line}\n" in done.stdout
    assert run.report.exists()
    assert shlex.split(run.read_record().command) == ["hearsay", "shrink", str(first.path)]
    assert "1 passed" in python("-m", "pytest", "-q", run.regression_test)
    again = hearsay_here("replay", run.path, "--store", tmp_path)
    assert "The replay is identical" in again.stdout, again


@pytest.mark.deep
def test_a_valid_run_is_nothing_to_shrink(tmp_path: Path) -> None:
    stored(tmp_path, None)
    done = hearsay_here("shrink", "latest", "--store", tmp_path)
    assert done.returncode == 2, done
    assert "nothing to shrink" in done.stderr
    assert len(done.stderr.splitlines()) == 1, done.stderr


def test_a_live_run_must_be_checked_before_it_is_shrunk(tmp_path: Path) -> None:
    plan = sample_plan(1, PLAIN)
    run = RunStore(tmp_path).create(new_record(plan.options, "hearsay run --seed 1", (), 17))
    done = hearsay_here("shrink", "latest", "--store", tmp_path)
    assert done.returncode == 2, done
    assert f"was not checked yet; to check it: hearsay check {run.path}" in done.stderr


@pytest.mark.deep
def test_an_anomaly_that_the_run_does_not_show_is_refused(tmp_path: Path) -> None:
    stored(tmp_path, "stale-read")
    wanted = ("--anomaly", "raft: log matching")
    done = hearsay_here("shrink", "latest", *wanted, "--store", tmp_path)
    assert done.returncode == 2, done
    assert "linearizable: nonlinearizable" in done.stderr


def test_a_budget_of_nothing_is_refused(tmp_path: Path) -> None:
    for option in ("--budget", "--runs"):
        done = hearsay_here("shrink", "latest", option, "0", "--store", tmp_path)
        assert done.returncode == 2, done
        assert option in done.stderr
