"""Looking at a simulated run does not depend on today's simulator."""

from __future__ import annotations

import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from hearsay.analysis.stored_run import analyze
from hearsay.base.exit_codes import ExitCode
from hearsay.base.units import SECOND
from hearsay.built_in_cluster.simulated import guarantees
from hearsay.built_in_cluster.simulated.plan import SimulatedPlan
from hearsay.built_in_cluster.simulated.run import simulate
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.verdict import Invalid, Valid
from hearsay.nemesis.schedules.schedule import Schedule, heal_at
from hearsay.options.options import RunOptions
from hearsay.store.store import RunDirectory
from hearsay.system_under_test.gossip_raft.simulation.cluster import ClusterOptions
from tests.commands import hearsay_here
from tests.hearsay.stored import store_run
from tests.tiers import full_after

pytestmark = pytest.mark.deep

NOT_MADE_AGAIN = "The messages cannot be made again"


@pytest.fixture
def run(tmp_path: Path) -> RunDirectory:
    options = RunOptions(seed=1, time_s=4, rate_hz=30, faults=())
    schedule = Schedule(steps=(heal_at(4 * SECOND),))
    plan = SimulatedPlan(options=options, schedule=schedule, simulation=ClusterOptions(nodes=3))
    return store_run(tmp_path / "runs", simulate(plan))


def edit(run: RunDirectory, change: Callable[[Any], object]) -> None:
    record = json.loads(run.record.read_text())
    change(record)
    run.record.write_text(json.dumps(record))


def test_the_messages_of_an_unchanged_simulator_are_made_again(run: RunDirectory) -> None:
    assert hearsay_here("check", run.path).returncode == ExitCode.VALID
    assert "Messages sent within two seconds" in run.report.read_text()
    assert NOT_MADE_AGAIN not in run.report.read_text()


@pytest.mark.parametrize(
    "change",
    full_after(
        2,
        [
            lambda record: record["world"]["node"].update(lost_setting=1),
            lambda record: record["world"]["node"].update(shape="ring"),
            lambda record: record["world"].update(network="another"),
            lambda record: record["options"].update(bug="lost-bug"),
            lambda record: record["options"].update(seed=2),
        ],
    ),
    ids=["setting", "value", "network", "planted bug", "other run"],
)
def test_a_run_that_the_simulator_cannot_make_is_shown_without_its_messages(
    run: RunDirectory, change: Callable[[Any], object], tmp_path: Path
) -> None:
    edit(run, change)

    for verb, *options in (("check",), ("log",), ("export", "--out", str(tmp_path / "out"))):
        done = hearsay_here(verb, run.path, *options)
        assert done.returncode == ExitCode.VALID, done
    assert NOT_MADE_AGAIN in run.report.read_text()


def test_a_run_is_checked_by_its_own_limits(
    run: RunDirectory, monkeypatch: pytest.MonkeyPatch
) -> None:
    # A later cluster promises to elect a leader at once.
    monkeypatch.setattr(guarantees, "_election_rounds", lambda *_: 0)
    assert isinstance(analyze(run, Budget()).verdicts["availability"], Valid)

    edit(run, lambda record: record["guarantees"]["time_limits"].update(election_ns=1))
    assert isinstance(analyze(run, Budget()).verdicts["availability"], Invalid)
