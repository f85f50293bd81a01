"""``shrink_live`` keeps its best run and nothing else, and counts only the run's own failure.

The runs here are stories: no process is started.
"""

from __future__ import annotations

import runpy
from dataclasses import replace
from itertools import chain
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from hearsay.base.errors import EnvironmentFailure
from hearsay.base.units import Nanos
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Anomaly, Inconclusive, Invalid
from hearsay.histories.calls.call import Ok, Read
from hearsay.histories.cluster.event import Completed, FaultBegan, Invoked
from hearsay.histories.journal.journal import JournalWriter
from hearsay.histories.op import ProcessId
from hearsay.nemesis.faults.damage import FlipBit
from hearsay.nemesis.faults.disk import PowerLoss
from hearsay.nemesis.faults.fault import Fault, kind_of
from hearsay.nemesis.faults.target import All, AnyNode
from hearsay.nemesis.schedules import schedule as schedules
from hearsay.nemesis.schedules.schedule import Schedule, heal_at
from hearsay.planning.journal_header import journal_header
from hearsay.shrinking.candidate import reductions
from hearsay.store.incomplete import EarlyEnd, Incomplete
from hearsay.store.provenance import new_record
from hearsay.store.store import RunStore
from hearsay.worlds.live import shrink
from hearsay.worlds.live.plan import LivePlan, live_options, resolve
from hearsay.worlds.live.world import LIVE
from hearsay.worlds.run_result import RunResult, analyze_run
from tests.hearsay.shrinking.runs import ns, step, symptom

SYSTEM = """
from hearsay import Campaign, Defaults, System, fault

class Store(System):
    defaults = Defaults(nodes=1)
    colour: str = "red"
    def command(self, node): return ["true"]
    def connect(self, node): raise NotImplementedError
    @fault
    def tidy(self, node): "Forget everything."

system = Store()
"""


def steps_of(
    store: RunStore, _world: object, spec: LivePlan, *_: object, **__: object
) -> RunResult:
    """Store a run whose last read finds a value that nobody wrote, if the store was tidied."""
    options, schedule = spec.options, spec.schedule
    run = store.create(new_record(options, options.command(), (), 0))
    run.schedule.write_bytes(schedules.encode(schedule))
    kinds = [kind_of(step.fault) for step in schedule.fault_steps]
    end, process = Nanos(schedule.steps[-1].at_ns), ProcessId(0)
    with JournalWriter(run.journal, journal_header(options, schedule)) as journal:
        for number, (planned, kind) in enumerate(zip(schedule.steps, kinds, strict=False)):
            time = Nanos(planned.at_ns)
            journal.write(FaultBegan(time=time, fault=number, kind=kind, nodes=("n0",), detail=""))
        journal.write(Invoked(time=end, op=0, process=process, call=Read("x")))
        found = Ok(7 if "tidy" in kinds else None)
        journal.write(Completed(time=Nanos(end + 1), op=0, process=process, outcome=found))
    return analyze_run(store, run, Budget(), save=store.root.name == "runs")


@pytest.fixture
def store(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> RunStore:
    """Return a store with one failed run, in the current directory beside its system."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(shrink, "make_run", steps_of)
    Path("tidied.py").write_text(SYSTEM)
    given = {"system": "tidied.py", "nodes": 1, "faults": ("tidy", "pause"), "concurrency": 1}
    options = live_options(1, {**given, "settings": {"colour": "blue"}})
    runs = RunStore(tmp_path / "runs")
    steps_of(runs, LIVE, resolve(options))
    return runs


def shrunk(store: RunStore, runs_max: int = 8, **more: Any) -> shrink.ShrinkResult:
    return shrink.shrink_live(LIVE, store, store.find("latest"), runs_max=runs_max, jobs=1, **more)


def visible(store: RunStore) -> list[str]:
    return sorted(path.name for path in store.root.iterdir() if path.name != ".gitignore")


@pytest.mark.cpu_allowance(2)
def test_the_result_is_one_run_with_a_command_and_a_test(
    store: RunStore, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    found = shrunk(store)
    assert found.best is not None
    assert [kind_of(step.fault) for step in found.best.steps] == ["tidy"]
    assert (found.end_reason, found.is_measured) == ("it reached the limit of --runs", True)
    assert found.best_counts.failures == found.best_counts.completed > 1
    assert len(list(store.runs())) == 2
    assert visible(store) == ["latest", "latest-failed", "register"]
    result = store.find("latest-failed")
    assert f"--schedule {result.schedule_toml} " in result.read_record().command
    assert 'kind = "tidy"' in result.schedule_toml.read_text()

    # The test is moved into another checkout, and run from elsewhere.
    (tmp_path / "other" / "tests").mkdir(parents=True)
    Path("tidied.py").rename("other/tidied.py")
    moved = result.regression_test.rename(tmp_path / "other" / "tests" / "test_it.py")
    test = runpy.run_path(str(moved))["test_no_nonlinearizable_value_from_nowhere_anomaly"]
    options = test.pytestmark[0].kwargs

    def run(*, schedule: Path) -> RunResult | None:
        system = options["system"].partition(":")[0]
        assert Path(system).resolve() == tmp_path / "other" / "tidied.py"
        assert schedule.read_text() in result.schedule_toml.read_text()
        assert options["set"] == {"colour": "blue"}
        return found.run

    with pytest.raises(pytest.fail.Exception, match=r"(?s)Invalid.*report\.html.*as before"):
        test(Mock(judge=run), tmp_path, monkeypatch)


@pytest.mark.deep
def test_the_best_so_far_is_stored_at_once_and_survives_an_interruption(store: RunStore) -> None:
    def interrupt(now: shrink.ShrinkResult) -> None:
        if now.best is not None:
            assert store.find("latest-failed").schedule_toml.exists()
            raise KeyboardInterrupt

    found = shrunk(store, on_progress=interrupt)
    assert (found.end_reason, found.is_measured) == ("it was interrupted", False)
    assert found.run is not None
    assert found.run.directory == store.find("latest-failed")


def test_a_single_job_begins_no_trial_that_would_overrun_the_limit(store: RunStore) -> None:
    found = shrunk(store, seconds=1)
    assert (found.end_reason, found.total.completed) == ("its --budget was spent", 0)


def test_trials_that_a_killed_shrinking_has_left_are_removed(store: RunStore) -> None:
    (store.root / ".hearsay-trials-old" / "3").mkdir(parents=True)
    shrunk(store, 1)
    assert visible(store) == ["latest", "latest-failed", "register"]


@pytest.mark.deep
@pytest.mark.parametrize(
    "change",
    [
        {"incomplete": Incomplete("a node could not be killed", EarlyEnd.ABORTED)},
        {"verdicts": {"linearizable": Inconclusive(Cause.CHECKER_CRASHED, "oops")}},
    ],
)
def test_trouble_is_no_failure(
    store: RunStore, monkeypatch: pytest.MonkeyPatch, change: dict[str, Any]
) -> None:
    monkeypatch.setattr(shrink, "make_run", lambda *a, **k: replace(steps_of(*a, **k), **change))
    with pytest.raises(EnvironmentFailure, match="no trial reached a verdict"):
        shrunk(store, 2)
    assert len(list(store.runs())) == 1


@pytest.mark.deep
@pytest.mark.parametrize(
    "other",
    [
        {"liveness": Invalid((Anomaly("unexpected death", "n0 died"),))},
        {"linearizable": Invalid((Anomaly("nonlinearizable", "old", symptom="stale-read"),))},
    ],
)
def test_another_signature_is_no_failure(
    store: RunStore, monkeypatch: pytest.MonkeyPatch, other: dict[str, Invalid]
) -> None:
    monkeypatch.setattr(
        shrink, "make_run", lambda *a, **k: replace(steps_of(*a, **k), verdicts=other)
    )
    found = shrunk(store, 2)
    assert (found.best, found.total.passes) == (None, 2)


@pytest.mark.parametrize(
    ("declared", "fault", "kinds", "sizes"),
    [
        ("campaign = Campaign(nodes=(2,))", PowerLoss(All()), {"power", "kill"}, {1, 2, 3}),
        ("campaign = Campaign(tolerates='kill'.__ne__)", PowerLoss(All()), {"power"}, {1, 3}),
        ("defaults = Defaults(nodes=3)", FlipBit(AnyNode()), {"damage:flip-bit", "kill"}, {3}),
        ("defaults = Defaults(nodes=3)", PowerLoss(All()), {"power", "kill"}, {3}),
    ],
)
def test_trials_have_only_faults_and_sizes_that_the_system_declares(
    store: RunStore, declared: str, fault: Fault, kinds: set[str], sizes: set[int]
) -> None:
    Path("declaring.py").write_text(SYSTEM.replace("    colour", f"    {declared}\n    colour"))
    options = live_options(1, {"system": "declaring.py", "nodes": 3, "faults": ()})
    steps_of(store, LIVE, resolve(options, Schedule(steps=(step(1, 1, fault), heal_at(ns(3))))))
    spec, failed = shrink._load_original(store.find("latest"))
    forms = chain(*reductions(failed, symptom(failed, ns(3))).values())
    possible = [form for form in forms if shrink._is_supported(spec, failed, form)]
    assert {kind_of(one.fault) for form in possible for one in form.steps} == kinds
    assert {form.node_count for form in possible} == sizes


@pytest.mark.deep
def test_the_last_trial_repeats_the_original_if_nothing_smaller_failed(
    store: RunStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    original = store.find("latest").read_schedule()

    def make_run(runs: RunStore, _world: object, spec: LivePlan, *_: object) -> RunResult:
        schedule = spec.schedule
        if schedule.fault_steps != original.steps[:-1]:
            schedule = Schedule(steps=schedule.steps[-1:])
        return steps_of(runs, LIVE, replace(spec, schedule=schedule))

    monkeypatch.setattr(shrink, "make_run", make_run)
    found = shrunk(store, runs_max=2)
    assert found.best == found.original
