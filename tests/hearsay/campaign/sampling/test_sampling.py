"""A campaign of random live runs: what it chooses, in which order, and how it checks them."""

from __future__ import annotations

import dataclasses
import random
import shlex
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import islice, pairwise
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from hearsay.base.errors import BadInput
from hearsay.base.units import SECOND, Nanos
from hearsay.built_in_cluster.adapter.tuning import LIVE_VALUES
from hearsay.campaign.coordinator import CannotRun, Coordinator
from hearsay.campaign.opening import open_campaign
from hearsay.campaign.records import TOLERATED, CampaignResults, Record, ShrinkJobResult, TaskResult
from hearsay.campaign.sampling.choices import choices_for
from hearsay.campaign.sampling.sampling import sample
from hearsay.campaign.sampling.values import DEFAULT, TIMEOUT, Choices
from hearsay.campaign.spec import check_task, choices_of, default_spec, read_spec, tasks_of
from hearsay.campaign.summary.coverage import coverage_of
from hearsay.campaign.summary.summary import Summary, is_finished, summarize
from hearsay.campaign.task import Task
from hearsay.campaign.workers import job_runner
from hearsay.campaign.workers.jobs import Job, RunJob, ShrinkJob, WorkerSettings
from hearsay.cli.web.campaign_page import render_campaign_page
from hearsay.histories.cluster.event import FaultBegan, FaultEnded
from hearsay.histories.text.notation_parser import parse_history
from hearsay.nemesis.faults.custom import Custom
from hearsay.nemesis.faults.fault import kind_of
from hearsay.nemesis.faults.membership import RemoveNode
from hearsay.nemesis.faults.network import Partition
from hearsay.nemesis.faults.process import Kill
from hearsay.nemesis.faults.target import AnyNode
from hearsay.nemesis.kinds.catalogue import Catalogue
from hearsay.nemesis.kinds.kinds import (
    FAULT_KINDS,
    KINDS,
    SAMPLE_NODES,
    FaultKind,
    FaultSeries,
    fixed_templates,
    without_variant,
)
from hearsay.nemesis.planning.plan import plan
from hearsay.nemesis.schedules.schedule import TimedFault
from hearsay.store.store import RunStore
from hearsay.worlds.live.plan import resolve
from hearsay.worlds.live.world import LIVE
from tests.checker.verdicts.verdicts import valid
from tests.commands import hearsay
from tests.hearsay.campaign.findings import failing, shrunk, task_result
from tests.hearsay.campaign.test_coordinator import Nobody
from tests.hearsay.worlds.live.test_shrink import steps_of
from tests.hearsay.worlds.live.test_shrink import store as store  # noqa: PLC0414  A fixture.
from tests.processes import ROOT

SYSTEM = """
from hearsay import Campaign, Defaults, System, fault

class Store(System):
    workloads = ("register", "append", "set-full")
    campaign = Campaign(nodes=(1, 5), variants={{"batch_size": (1, 8), "weak": (True,)}})
    batch_size: int = 8
    weak: bool = False
    @property
    def promises(self): return "snapshot-isolation" if self.weak else ""
    def command(self, node): return ["true"]
    def connect(self, node): raise NotImplementedError
    @fault
    def tidy(self, node): "Compact."
    {more}

system = Store()
"""
PLAIN = 'campaign, workloads = Campaign(), ("register",)'


def system_in(folder: Path, more: str = "") -> str:
    path = folder / "random_store.py"
    path.write_text(SYSTEM.format(more=more))
    return str(path)


def random_tasks(system: str, runs: int = 40, **typed: Any) -> tuple[Task, ...]:
    spec, _ = default_spec({"system": system, "seed": 7, **typed}, runs)
    return tuple(task for task in tasks_of(spec, 0, choices_of(spec)) if not task.is_startup_check)


def values(tasks: Iterable[Task], field: str) -> set[Any]:
    return {task.given.get(field) for task in tasks}


def kinds(tasks: Iterable[Task]) -> set[str]:
    return {kind for task in tasks for kind in task.given["faults"]}


@pytest.mark.deep
def test_the_first_runs_cover_what_matters_and_all_can_be_made(tmp_path: Path) -> None:
    tasks = random_tasks(system_in(tmp_path), 50)
    first = tasks[:16]
    assert kinds(first) >= {"partition", "kill", "pause", "power", "crash", "kill:all", "tidy"}
    assert () in values(first, "faults")
    assert values(first, "workload") == {"register", "append", "set-full"}
    assert values(first, "at_events") == {None, True}
    assert values(first, "operation_timeout_ms") == {1000, 8000}
    assert values(first, "nodes") >= {1, 3}
    assert "roaming" in [task.given.get("workload_options", {}).get("clients") for task in first]
    assert kinds(first[:4]) >= {"partition", "power"}
    assert any("batch_size" not in task.given.get("settings", {}) for task in first)
    assert any("weak" in task.given.get("settings", {}) for task in tasks)
    assert 5 in values(tasks, "nodes")
    assert kinds(tasks).isdisjoint({"damage", "crash:torn", "lossy", "membership"})
    spec, _ = default_spec({"system": system_in(tmp_path), "seed": 7}, 50)
    for task in tasks_of(spec, 0, choices_of(spec)):
        check_task(task)


def first_runs(seed: int, count: int) -> list[dict[str, str]]:
    """Return the first runs for a system with all faults, a small variant and a weak one."""
    names = [name for name in (*FAULT_KINDS, "compact") if not name.startswith("upgrade")]
    choices = Choices(
        fixed={"workload": "register"},
        values={
            "faults": ("none", *names),
            "nodes": ("3", "4", "5"),
            "at_leader": ("no", "yes"),
            "set small": ("yes", DEFAULT),
            "set weak": ("yes", DEFAULT),
        },
        kinds={kind: (kind,) for kind in names},
        conflicts=tuple(
            (("nodes", "3"), ("faults", f"partition:{shape}")) for shape in ("hub", "ring")
        ),
        tuning=("set small",),
        knows_leader=True,
    )
    return list(islice(sample(choices, random.Random(seed)), count))


def planned_steps(seed: int, run: dict[str, str]) -> Sequence[TimedFault]:
    """Return the faults of a ``run`` that presses on the leader of a system that is quick."""
    compactions = FaultSeries(faults=(Custom(AnyNode(), "compact"),), period_ns=SECOND, active_ns=0)
    own = {"compact": FaultKind("", fixed_templates(compactions))}
    steps = plan(
        random.Random(seed),
        run["faults"].split(","),
        SAMPLE_NODES[: int(run["nodes"])],
        Nanos(int(run["time"]) * SECOND),
        is_paced=True,
        scale=0.3,
        at_once=2,
        at_leader=True,
        catalogue=Catalogue(kinds={**FAULT_KINDS, **own}),
    ).fault_steps
    return steps[:STEPS_PER_RUN]


STEPS_PER_RUN = 25
"""A live run waits for failovers, and so gets only this far in its plan."""


@pytest.mark.parametrize("seed", range(60))
def test_the_first_ten_runs_reach_every_family_and_the_rare_states(seed: int) -> None:
    runs = first_runs(seed, 10)
    families = {without_variant(kind) for run in runs for kind in run["faults"].split(",")}
    assert families >= {*KINDS, "compact"} - {"upgrade"}
    pressing = [run for run in runs if run["at_leader"] == "yes"]
    assert len(pressing) == 6
    assert "4" in {run["nodes"] for run in pressing}
    plans = [planned_steps(10 * seed + number, run) for number, run in enumerate(pressing)]
    pairs = [pair for steps in plans for pair in pairwise(steps)]
    assert any(
        isinstance(one.fault, RemoveNode)
        and isinstance(other.fault, Partition)
        and other.at_ns < one.end_ns
        for one, other in pairs
    )
    assert any(
        isinstance(one.fault, Custom) and other.fault == Kill(one.fault.target)
        for one, other in pairs
    )


def test_another_seed_tries_other_faults() -> None:
    assert len({tuple(run["faults"] for run in first_runs(seed, 10)) for seed in range(10)}) == 10


@pytest.mark.parametrize("seed", range(3))
def test_every_fourth_run_has_the_default_settings(seed: int) -> None:
    runs = first_runs(seed, 12)
    assert [run["set small"] for run in runs] == ["yes", "yes", "yes", DEFAULT] * 3
    assert {run["set weak"] for run in runs} == {"yes", DEFAULT}


def test_the_first_run_loses_the_leader_in_every_way() -> None:
    (run,) = first_runs(1, 1)
    steps = [step for step in planned_steps(1, run) if step.is_required]
    assert sorted(kind_of(step.fault) for step in steps) == [
        "kill",
        "membership:transfer",
        "partition:isolate",
        "partition:one-way",
        "partition:one-way",
        "pause",
    ]


def test_a_variant_with_another_guarantee_is_not_preferred(tmp_path: Path) -> None:
    (choices,) = choices_of(default_spec({"system": system_in(tmp_path)}, 10)[0])
    assert choices.tuning == ("set batch_size",)


@pytest.mark.deep
def test_a_system_with_versions_is_upgraded_early_and_often(tmp_path: Path) -> None:
    tasks = random_tasks(system_in(tmp_path, 'versions = ("1", "2")'), 30)
    assert kinds(tasks[:4]) >= {"upgrade", "upgrade:rolling"}
    assert sum(any("upgrade" in kind for kind in kinds([task])) for task in tasks) >= 10


def test_the_operations_of_a_system_come_early_and_then_meet_other_faults() -> None:
    tasks = random_tasks("etcd", 45, workload="register")
    assert kinds(tasks[:16]) >= {"membership:remove", "compact", "defragment", "snapshot"}
    overlapping = [task for task in tasks if task.given.get("at_once")]
    assert kinds(overlapping) >= {"membership:transfer", "compact", "defragment", "snapshot"}


@pytest.mark.parametrize(("limit", "counts"), [("", {None, 90}), ("clients_max=8", {None})])
def test_bursts_get_as_many_clients_as_the_system_accepts(
    tmp_path: Path, limit: str, counts: set[int | None]
) -> None:
    tasks = random_tasks(system_in(tmp_path, PLAIN.replace("()", f"({limit})")), 20)
    assert values(tasks, "concurrency") == counts
    assert all(
        ("--overload" in task.command()) == (task.options.concurrency == 90) for task in tasks
    )


@pytest.mark.deep
def test_a_file_gives_the_same_runs_and_another_seed_others(tmp_path: Path) -> None:
    system, file = system_in(tmp_path, PLAIN), tmp_path / "nightly.toml"
    matrix = f'world = "live"\nrandomize = true\nsystem = "{system}"\nseeds = "7..46"'
    file.write_text(f"[budget]\nseconds = 40\n[[matrix]]\n{matrix}")
    spec, _ = read_spec(file)
    tasks = random_tasks(system)
    assert tasks_of(spec, 0, choices_of(spec))[: len(tasks)] == tasks
    others = random_tasks(system, seed=8)
    assert [task.sampled for task in others] != [task.sampled for task in tasks]


def test_what_the_user_gives_is_not_varied(tmp_path: Path) -> None:
    fixed = {"faults": "partition", "time": 5, "rate": 7, "workload": "append"}
    tasks = random_tasks(
        system_in(tmp_path),
        set=["batch-size=3", "weak=no"],
        option=["clients=pinned"],
        **fixed,  # type: ignore[arg-type]
    )
    for field, value in (("faults", ("partition",)), ("time_s", 5), ("rate_hz", 7)):
        assert values(tasks, field) == {value}
    for task in tasks:
        assert task.given["settings"] == {"batch-size": "3", "weak": "no"}
        assert task.given["workload_options"] == {"clients": "pinned"}
    assert values(tasks, "nodes") == {3, 5}, "a single node has no partitions"


def test_a_fault_that_needs_more_nodes_than_usual_gets_them(tmp_path: Path) -> None:
    tasks = random_tasks(
        system_in(
            tmp_path, f"{PLAIN}; defaults = Defaults(nodes=1); campaign = Campaign(nodes=(2,))"
        ),
        10,
    )
    assert values((task for task in tasks if "partition" in task.given["faults"]), "nodes") == {2}


@pytest.mark.parametrize(("nodes", "is_tried"), [(5, True), (3, False)])
def test_a_system_with_five_nodes_soon_meets_a_hub(
    tmp_path: Path, nodes: int, is_tried: bool
) -> None:
    tasks = random_tasks(system_in(tmp_path, PLAIN), 20, nodes=nodes)
    assert ("partition:hub" in kinds(tasks)) == is_tried


@pytest.mark.deep
def test_calls_never_get_less_time_than_the_system_asks_for(tmp_path: Path) -> None:
    tasks = random_tasks(system_in(tmp_path, "defaults = Defaults(timeout_ms=3000)"))
    assert values(tasks, "operation_timeout_ms") == {3000, 8000}


@pytest.mark.parametrize(
    ("limit_s", "timeouts"),
    [(60, ("8000ms", "1000ms")), (10, ("2500ms", "1000ms")), (2, ("1000ms",))],
)
def test_clients_call_again_several_times_within_the_limit_for_stalls(
    tmp_path: Path, limit_s: int, timeouts: tuple[str, ...]
) -> None:
    system = system_in(tmp_path, f"{PLAIN}; stall_max_s = {limit_s}")
    assert choices_for({"system": system, "faults": "pause"}).values[TIMEOUT] == timeouts


@pytest.mark.deep
def test_nothing_beyond_the_promise_is_random_tasks(tmp_path: Path) -> None:
    more = 'campaign = Campaign(tolerates="pause".__eq__); promises = "sequential"; workloads = ()'
    tasks = random_tasks(system_in(tmp_path, more))
    assert kinds(tasks) == {"pause"}
    assert values(tasks, "workload") == {"register"}
    assert not any("clients" in task.given.get("workload_options", {}) for task in tasks)
    tasks = random_tasks("maelstrom", set=["bin=true"], workload="echo")
    assert "kill" not in kinds(tasks)
    assert values(tasks, "operation_timeout_ms") == {5000}, "a time-out would count against it"


@pytest.mark.parametrize(
    ("more", "problem"),
    [
        (
            'campaign = Campaign(variants={"colour": (1,)})',
            "variants stands for --set colour: Store has no such option",
        ),
        (
            'campaign = Campaign(variants={"batch_size": ("many",)})',
            "stands for --set batch_size: 'many' is not",
        ),
        ('campaign = Campaign(variants={"batch_size": 1})', "it must give options a tuple"),
        ("campaign = Campaign(nodes=(0,))", "not a tuple of numbers of nodes"),
        ("campaign = Campaign(nodes=3)", "needs a comma"),
    ],
)
def test_a_wrong_declaration_is_named(tmp_path: Path, more: str, problem: str) -> None:
    with pytest.raises(BadInput, match=problem):
        random_tasks(system_in(tmp_path, more))


@dataclass(slots=True)
class Workers:
    """Fake workers that give each run the result of ``outcome``."""

    outcome: Callable[[int], TaskResult]
    count: int = 1

    def imap_unordered(self, items: Iterable[Job]) -> Iterator[tuple[Job, Record]]:
        for item in items:
            assert isinstance(item, RunJob | ShrinkJob)
            number = item.task.number
            yield item, self.outcome(number) if isinstance(item, RunJob) else shrunk(number, "kill")


def conducted(folder: Path, outcome: Callable[[int], TaskResult]) -> Summary:
    spec, text = default_spec({"system": system_in(folder, PLAIN)}, 10)
    spec = replace(spec, budget=replace(spec.budget, seconds=None))
    directory, record = open_campaign(folder / "runs", None, spec, text)
    with directory:
        coordinator = Coordinator(directory, record, Workers(outcome), Nobody())
        ending = coordinator.run()
    return summarize(
        "x/1",
        record,
        coordinator.tasks,
        coordinator.results,
        coordinator.groups(),
        end_reason=ending,
        ended="",
        seconds=1,
    )


@pytest.mark.deep
@pytest.mark.parametrize(
    ("verdict", "runs", "code"),
    [(TOLERATED, 4, 0), ("no-effect", 4, 0), (TOLERATED, 6, 3), ("environment", 1, 4)],
)
def test_a_few_inconclusive_runs_leave_a_campaign_valid(
    tmp_path: Path, verdict: str, runs: int, code: int
) -> None:
    assert (
        conducted(tmp_path, lambda n: task_result(n, verdict if n < runs else "valid")).exit_code
        == code
    )


@pytest.mark.deep
def test_an_error_in_the_users_code_stays_bad_input_in_a_campaign(tmp_path: Path) -> None:
    broken = replace(task_result(1, "environment"), is_bad_input=True)
    assert conducted(tmp_path, lambda n: broken if n == 1 else task_result(n)).exit_code == 2


@pytest.mark.deep
def test_a_kind_of_fault_is_missing_only_if_no_run_has_injected_it(tmp_path: Path) -> None:
    results = {
        0: failing(0, "partition:isolate"),
        1: task_result(1, TOLERATED, faults=("power",)),
        2: replace(task_result(2, faults=("kill",)), requested_faults=("kill:all", "pause")),
    }
    summary = conducted(tmp_path, lambda number: results.get(number, task_result(number)))
    (coverage,) = summary.coverage
    assert {"pause", "kill:loop"} <= {*coverage.not_injected}
    assert not {"partition", "power", "kill", "kill:all"} & {*coverage.not_injected}
    assert (
        "crash:torn, damage</td><td>the system must declare Files(tolerates_damage=...)"
        in render_campaign_page(summary)
    )
    assert summary.groups[0].shape == ("kill",)


@pytest.mark.deep
def test_a_matrix_covers_its_workload_and_the_kinds_of_its_variants_for_the_others(
    tmp_path: Path,
) -> None:
    matrix = '[[matrix]]\nworld = "live"\nrandomize = true\nseeds = "1"\n'
    pooled = 'workload = "log"\nfault_pool = ["kill:once"]\n'
    (file := tmp_path / "two.toml").write_text(matrix + pooled + matrix)
    choices = choices_of(spec := read_spec(file)[0])
    tasks = tasks_of(spec, 1, choices)
    first = next(task.number for task in tasks if task.choices_index == 0)
    result = replace(
        task_result(first, faults=("kill",)), workload="log", requested_faults=("kill:once",)
    )
    (coverage,) = coverage_of(choices, tasks, CampaignResults(by_task={first: result}))
    assert coverage.reached["workload"] == ("log",)
    assert "workload" not in coverage.not_reached
    assert not {"kill:once", "kill"} & {*coverage.not_injected}


@pytest.mark.deep
def test_an_interrupted_campaign_keeps_its_runs_though_the_system_changed(tmp_path: Path) -> None:
    spec, text = default_spec({"system": system_in(tmp_path, PLAIN)}, 10)
    directory, first = open_campaign(tmp_path / "runs", None, spec, text)
    directory.close()
    (tmp_path / "other").mkdir()
    other, _ = default_spec(
        {"system": system_in(tmp_path / "other", "campaign = Campaign(nodes=())")}, 10
    )
    directory, resumed = open_campaign(tmp_path / "runs", None, other, text, resume=True)
    directory.close()
    assert resumed == first


@pytest.mark.deep
@pytest.mark.parametrize(
    ("fault", "effect", "verdict"),
    [
        ("tidy", None, "invalid"),
        ("tidy", False, "invalid"),
        ("pause", None, TOLERATED),
        ("", None, "inconclusive"),
    ],
)
def test_a_run_is_kept_unless_valid(
    store: RunStore,
    monkeypatch: pytest.MonkeyPatch,
    *,
    fault: str,
    effect: bool | None,
    verdict: str,
) -> None:
    spec, text = default_spec({"system": "tidied.py", "faults": fault or "none"}, 10)
    directory, record = open_campaign(store.root, None, spec, text)
    directory.close()
    task = tasks_of(spec, 0, record.choices)[0]
    made = steps_of(store, LIVE, resolve(task.options))
    began = (event for event in made.events if isinstance(event, FaultBegan))
    ended = (
        FaultEnded(time=event.time, fault=event.fault, evidence="", effect=effect)
        for event in began
    )
    recovered = {**made.verdicts, "liveness": valid()}
    made = dataclasses.replace(made, events=(*made.events, *ended), verdicts=recovered)
    calls = "0: read x -> 7 [1, 2]\n1: read x: failed [3, 4]\n2: write x 1: unknown [5, ?]"
    made = dataclasses.replace(made, history=parse_history(calls))
    monkeypatch.setattr(job_runner, "make_run", lambda *_, **__: made)
    settings = WorkerSettings(
        store=str(store.root), campaign=directory.name, keep="failures", budget=spec.budget
    )
    result = job_runner.run_job(settings, RunJob(task=task))
    assert isinstance(result, TaskResult)
    assert (result.verdict, result.has_failed) == (verdict, True)
    assert result.calls == 1, "only a successful call counts as checked"
    assert (store.root / result.run / "journal.jsonl").is_file()


@pytest.mark.deep
def test_a_system_that_cannot_start_ends_the_campaign(tmp_path: Path) -> None:
    missing = task_result(0, "environment", cause="try: apt install store")
    with pytest.raises(CannotRun) as stuck:
        conducted(tmp_path, lambda number: replace(missing, task=number, is_bad_input=True))
    assert isinstance(stuck.value.error, BadInput)
    assert str(stuck.value.error) == "try: apt install store"


@pytest.mark.deep
def test_a_failure_of_any_system_is_shrunk_live(store: RunStore) -> None:
    spec, text = default_spec({"system": "tidied.py", "faults": "tidy"}, 10)
    directory, record = open_campaign(store.root, None, spec, text)
    directory.close()
    settings = WorkerSettings(
        store=str(store.root), campaign=directory.name, keep="failures", budget=spec.budget
    )
    task, failed = tasks_of(spec, 0, record.choices)[0], store.find("latest").path
    name = f"{failed.parent.name}/{failed.name}"
    result = job_runner.run_job(
        settings,
        ShrinkJob(
            task=task, signature="linearizable: nonlinearizable: value-from-nowhere", run=name
        ),
    )
    assert isinstance(result, ShrinkJobResult)
    assert (result.problem, result.shape) == ("", ("tidy",))
    assert (store.root / result.run / "schedule.toml").is_file()


@pytest.mark.deep
@pytest.mark.live
def test_a_missing_server_is_reported_once_and_leaves_nothing_to_resume(tmp_path: Path) -> None:
    system = system_in(tmp_path, "def command(self, node): raise OSError('apt install store')")
    done = hearsay("campaign", "--system", system, "--nodes", "1", "--store", tmp_path / "runs")
    assert done.returncode == 2, done
    assert (done.stdout + done.stderr).count("apt install store") == 1
    (directory,) = tmp_path.glob("runs/campaigns/*/*")
    assert is_finished(directory)
    assert "apt install store" in (directory / "summary.md").read_text()


@pytest.mark.deep
@pytest.mark.live
def test_a_valid_run_names_the_campaign(tmp_path: Path) -> None:
    system = (str(ROOT / "tests/system_under_test/sets_on_disk.py"), "--set", "syncs=no")
    more = ("--workload", "set", "--nodes", "1", "--faults", "none", "--time", "2")
    done = hearsay("run", *system, *more, "--store", tmp_path)
    assert done.returncode == 0, done
    hint = f"hearsay campaign {shlex.quote(system[0])} --workload set --set syncs=no --nodes 1"
    assert f"{hint}\n" in done.stdout


POOL = '[[matrix]]\nworld = "live"\nrandomize = true\nseeds = "1..45"\nfault_pool = {}\n'


def pooled(tmp_path: Path, pool: str, **typed: Any) -> list[Task]:
    (file := tmp_path / "pool.toml").write_text(POOL.format(pool))
    spec, _ = read_spec(file, typed)
    return [task for task in tasks_of(spec, 0, choices_of(spec)) if not task.is_startup_check]


@pytest.mark.deep
def test_a_pool_is_tried_in_mixes_with_its_first_kind_and_variant_by_variant(
    tmp_path: Path,
) -> None:
    tasks = pooled(tmp_path, '["pause", "disk", "crash:torn"]', system=system_in(tmp_path))
    mixes = [task.given["faults"] for task in tasks]
    variants = {"disk:full", "disk:quota", "disk:slow", "disk:read-only", "disk:fail-sync"}
    assert kinds(tasks[:2]) == kinds(tasks) == {"pause", *variants}  # It tolerates no damage.
    assert {first for first, *others in mixes if others} == {"pause"}
    alone = {kind for kind, *others in mixes if not others}
    assert alone >= variants


@pytest.mark.deep
def test_the_first_runs_of_a_pool_try_every_value_of_every_setting(tmp_path: Path) -> None:
    first = pooled(tmp_path, '["partition", "kill"]')[:8]
    for name, texts in LIVE_VALUES.items():
        assert {getattr(task.system(), name) for task in first} >= set(texts)
    assert all(f"--set {name}=" in first[0].command() for name in first[0].given["settings"])


@pytest.mark.deep
def test_faults_on_the_command_line_replace_a_pool(tmp_path: Path) -> None:
    assert kinds(pooled(tmp_path, '["partition"]', faults="pause")) == {"pause"}


@pytest.mark.parametrize(
    ("pool", "problem"),
    [
        ("[]", "is empty"),
        ('["partitoin"]', "did you mean partition"),
        ('["kill"]\nfaults = "kill"', "neither faults"),
    ],
)
def test_a_wrong_pool_is_named_with_its_line(tmp_path: Path, pool: str, problem: str) -> None:
    with pytest.raises(BadInput, match=rf"pool.toml:5: .*fault_pool: .*{problem}"):
        pooled(tmp_path, pool)


@pytest.mark.parametrize("setting", ["fanout=many", "fanuot=1"])
def test_a_wrong_setting_is_blamed_on_where_it_was_given(tmp_path: Path, setting: str) -> None:
    with pytest.raises(BadInput, match=r"^--set fan"):
        pooled(tmp_path, '["kill"]\nset = "log_keep=1"', set=[setting])
    with pytest.raises(BadInput, match=r"pool.toml:\d: .*--set fan"):
        pooled(tmp_path, f'["kill"]\nset = "{setting}"', set=["log_keep=1"])


@pytest.mark.deep
@pytest.mark.parametrize("typed", [{}, {"faults": "clock:rate"}, {"reads": "lease"}])
def test_leases_never_meet_clocks_of_the_wrong_rate(tmp_path: Path, typed: dict[str, str]) -> None:
    tasks = pooled(tmp_path, '["kill", "clock:rate"]', **typed)
    leased = [task for task in tasks if task.given.get("reads") == "lease"]
    assert "clock:rate" not in kinds(leased)
    assert bool(leased) != ("faults" in typed)
    assert (leased == tasks) == ("reads" in typed)


@pytest.mark.deep
@pytest.mark.parametrize("kind", ["clock", "clock:rate"])
def test_clocks_get_a_wrong_rate_only_if_that_is_named(tmp_path: Path, kind: str) -> None:
    assert ("clock:rate" in kinds(pooled(tmp_path, f'["{kind}"]'))) == (kind == "clock:rate")
