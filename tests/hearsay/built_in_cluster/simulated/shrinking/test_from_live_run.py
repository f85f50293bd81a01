"""A stored live run can be repeated live, or as a simulated run that makes the same calls."""

from __future__ import annotations

from itertools import islice
from pathlib import Path

import pytest
from msgspec.structs import replace

from hearsay.base.errors import BadInput
from hearsay.base.exit_codes import ExitCode
from hearsay.base.units import Nanos
from hearsay.built_in_cluster.simulated.run import simulate
from hearsay.built_in_cluster.simulated.shrinking.from_live_run import (
    plan_from_live_run,
    reseeded_plans,
)
from hearsay.cli.running.replay import replay_run
from hearsay.histories.cluster.event import Invoked, JournalHeader
from hearsay.histories.journal.journal import JournalWriter, read_journal
from hearsay.options.options import RunOptions
from hearsay.store.provenance import new_record
from hearsay.store.store import RunDirectory, RunStore
from tests.commands import caught_live, hearsay, hearsay_here

pytestmark = [pytest.mark.live, pytest.mark.deep]


@pytest.fixture(scope="module")
def store(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Make a store with one live run that is invalid."""
    path = tmp_path_factory.mktemp("store")
    # A follower that is cut off answers stale reads for seconds, so a replay cannot miss them.
    # A leader would not do: after a split vote, the others may write nothing until it is back.
    faults = tmp_path_factory.mktemp("schedule") / "faults.toml"
    faults.write_text(
        '[[fault]]\nat = "1.5 s"\nlasts = "3 s"\nkind = "partition:isolate"\ntarget = "follower"'
    )
    options = ("--bug", "stale-read", "--time", "6", "--seed", "4")
    caught_live(path, *options, "--schedule", str(faults))
    return path


@pytest.fixture(scope="module")
def live(store: Path) -> RunDirectory:
    (run,) = RunStore(store).runs()
    return run


def calls_of(run: RunDirectory) -> list[tuple[int, object]]:
    events = read_journal(run.journal).events
    return [(event.time, event.call) for event in events if isinstance(event, Invoked)]


def test_the_closest_simulated_run_makes_the_calls_of_the_live_one(live: RunDirectory) -> None:
    plan = plan_from_live_run(live, live.read_record())
    assert plan.script is not None
    requested = [(call.at_ns, call.call) for call in plan.script.calls]
    assert len(requested) > 20
    late = calls_of(live)[0][0] - requested[0][0]
    assert [(time + late, call) for time, call in requested] == calls_of(live)[: len(requested)]
    simulated = [event for event in simulate(plan).events if isinstance(event, Invoked)]
    made = [event.call for event in simulated[: len(requested)]]
    assert sorted(map(repr, made)) == sorted(repr(call) for _, call in requested)


def test_a_live_run_may_take_any_time_to_begin(live: RunDirectory, tmp_path: Path) -> None:
    slow = RunDirectory(tmp_path)
    slow.schedule.write_bytes(live.schedule.read_bytes())
    opened, *events = read_journal(live.journal).events
    assert isinstance(opened, JournalHeader)
    with JournalWriter(slow.journal, opened) as journal:
        for event in events:
            assert not isinstance(event, JournalHeader)
            journal.write(replace(event, time=Nanos(event.time + 60 * 10**9)))
    record = live.read_record()
    assert plan_from_live_run(slow, record).script == plan_from_live_run(live, record).script


def test_other_worlds_differ_in_their_luck_only(live: RunDirectory) -> None:
    first, second, third = islice(reseeded_plans(plan_from_live_run(live, live.read_record())), 3)
    assert len({first.options.seed, second.options.seed, third.options.seed}) == 3
    assert first.script == second.script == third.script
    assert first.schedule == second.schedule


@pytest.mark.full
def test_a_live_run_is_replayed_live_and_simulated_and_shrunk(
    store: Path, live: RunDirectory
) -> None:
    again = hearsay("replay", live.path, "--store", store)
    assert again.returncode == ExitCode.INVALID, again
    latest = RunStore(store).find("latest")
    assert latest.path != live.path
    assert latest.schedule.read_bytes() == live.schedule.read_bytes()
    assert latest.read_record().options == live.read_record().options
    assert latest.read_record().world is None

    simulated = hearsay("replay", live.path, "--simulated", "--store", store)
    assert simulated.returncode == ExitCode.INVALID, simulated
    exact = RunStore(store).find("latest")
    assert exact.read_record().world is not None
    repeated = hearsay("replay", exact.path, "--store", store)
    assert "The replay is identical" in repeated.stdout

    shrunk = hearsay("shrink", live.path, "--store", store)
    assert shrunk.returncode == ExitCode.INVALID, shrunk
    assert len(calls_of(RunStore(store).find("latest"))) <= 12


def test_live_trials_take_over_if_no_simulated_run_fails(
    live: RunDirectory, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(
        "hearsay.built_in_cluster.simulated.shrinking.simplify.reseeded_plans", lambda _: iter(())
    )
    done = hearsay_here("shrink", live.path, "--runs", "1", "--jobs", "1", "--store", tmp_path)
    assert " in 1 trial" in done.stdout, done


def test_a_simulated_run_is_simulated_already(tmp_path: Path) -> None:
    options = ("--seeds", "1", "--time", "5", "--jobs", "1", "--keep", "--store", tmp_path)
    kept = hearsay_here("simulate", *options)
    assert kept.returncode in {ExitCode.VALID, ExitCode.INCONCLUSIVE}
    done = hearsay_here("replay", "latest", "--simulated", "--store", tmp_path)
    assert done.returncode == ExitCode.BAD_INPUT
    assert "is already a simulated run" in done.stderr


def test_run_that_cannot_be_simulated_is_refused_with_the_reason(tmp_path: Path) -> None:
    run = RunStore(tmp_path).create(new_record(RunOptions(seed=1, system="etcd"), "", (), 17))
    with pytest.raises(BadInput, match="tested etcd, but only the built-in cluster"):
        replay_run(run, tmp_path, in_simulator=True)
