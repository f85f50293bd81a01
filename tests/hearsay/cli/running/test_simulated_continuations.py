"""Tests of ``hearsay replay --then`` and ``hearsay bisect`` on simulated runs."""

from __future__ import annotations

import re
import shlex
from pathlib import Path

import pytest
from msgspec import structs

from hearsay.base.errors import BadInput
from hearsay.base.exit_codes import ExitCode
from hearsay.base.stored_data import formats
from hearsay.base.stored_data.documents import (
    read_document,
)
from hearsay.built_in_cluster.simulated.exploration.swarm import sample_plan
from hearsay.built_in_cluster.simulated.run import simulate
from hearsay.cli.running.continuations import run_continuations
from hearsay.shrinking.bisection import Bisection
from hearsay.store.provenance import new_record
from hearsay.store.store import RunDirectory, RunStore
from tests.commands import hearsay_here
from tests.hearsay.stored import store_run

BAD_SEED = 16
"""The seed of a continuation in which a node first learns of a new term from an answer."""


def stored(store: Path) -> RunDirectory:
    """Store a simulated run that passes, although it has the bug ``answers-without-term``."""
    given = {"workload": "register", "nodes": 3, "faults": ("partition:isolate",), "time_s": 5.0}
    plan = sample_plan(2, {**given, "rate_hz": 50.0, "bug": "answers-without-term"})
    return store_run(store, simulate(plan))


@pytest.mark.full
def test_continuations_that_fail_are_counted_and_can_be_repeated(tmp_path: Path) -> None:
    run = stored(tmp_path)
    seeds = f"{BAD_SEED - 1}..{BAD_SEED}"
    here = ("--jobs", "1", "--store", tmp_path)
    done = hearsay_here("replay", run.path.name, "--until", "0.5", "--then", seeds, *here)
    assert done.returncode == ExitCode.INVALID, done
    assert "1 of 2 continuations that branch off at 0.5 s fail: higher terms win 1" in done.stdout
    (command,) = re.findall("repeat  hearsay (.*)", done.stdout)
    failed = RunStore(tmp_path).find("latest-failed")

    again = hearsay_here(*shlex.split(command), "--store", tmp_path)
    repeated = RunStore(tmp_path).find("latest-failed")
    _planted_bug, headline, *_ = again.stdout.splitlines()
    assert f"seed {BAD_SEED}: {headline}" == done.stdout.splitlines()[0]
    assert repeated.path != failed.path
    assert repeated.journal.read_bytes() == failed.journal.read_bytes()

    exactly = hearsay_here("replay", failed.path.name, "--store", tmp_path)
    assert f"The replay is identical to {failed.path.name} (journal " in exactly.stdout


@pytest.mark.deep
def test_impossible_moments_and_seeds_are_refused(tmp_path: Path) -> None:
    run = stored(tmp_path)
    for until, then, problem in (
        ("60", "0", r"--until: .* ends after \d+\.\d+ s"),
        ("3s", "9..1", "--then: .* is an empty range"),
        (None, "0", "--then: needs --until"),
    ):
        with pytest.raises(BadInput, match=problem):
            run_continuations(run, tmp_path, until=until, then=then, jobs=1)


def test_a_live_run_has_no_other_continuations(tmp_path: Path) -> None:
    options = sample_plan(1, {"time_s": 5.0}).options
    run = RunStore(tmp_path).create(new_record(options, "hearsay run --seed 1", (), 17))
    with pytest.raises(BadInput, match=f"hearsay replay {run.path} --simulated"):
        run_continuations(run, tmp_path, until="1", then=None, jobs=1)


@pytest.mark.deep
def test_a_continuation_with_another_past_gets_no_verdict(tmp_path: Path) -> None:
    run = stored(tmp_path)
    record = run.read_record()
    run.write_record(structs.replace(record, options=record.options.with_branch(10**9, 1)))
    done = hearsay_here("replay", "--until", "3.2", "--then", "0", "--store", tmp_path)
    assert done.returncode == ExitCode.ENVIRONMENT, done
    assert "differs from the original" in done.stderr
    assert list(RunStore(tmp_path).runs()) == [run]


@pytest.mark.full
def test_a_bisection_finds_the_fault_that_a_bug_needs(tmp_path: Path) -> None:
    given = {"workload": "register", "nodes": 3, "faults": ("damage:wipe",), "time_s": 4.0}
    plan = sample_plan(2, {**given, "rate_hz": 20.0, "bug": "forgets-the-wipe"})
    run = store_run(tmp_path, simulated := simulate(plan))
    hearsay_here("check", run.path, "--store", tmp_path)
    assert 'id="continuations"' not in run.report.read_text()
    done = hearsay_here("bisect", "--jobs", "2", "--store", tmp_path)
    assert done.returncode == ExitCode.INVALID, done
    begin_ns, end_ns = read_document(run.bisection, formats.BISECTION, Bisection).interval_ns() or (
        0,
        0,
    )
    assert begin_ns <= simulated.history().faults[0].began <= end_ns
    assert "fault 0 begins: damage:wipe" in run.report.read_text().partition('id="interval"')[2]
    assert list(RunStore(tmp_path).runs()) == [run]
