"""Tests with fake workers of how a campaign hands out work, records results, and resumes."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, assert_never

import pytest
from msgspec.structs import replace

from hearsay.campaign.coordinator import (
    Coordinator,
)
from hearsay.campaign.ending.reserve import Reserve
from hearsay.campaign.kept_runs import ALIKE_RUNS_KEPT_MAX
from hearsay.campaign.opening import open_campaign
from hearsay.campaign.records import (
    TOLERATED,
    CampaignDirectory,
    CampaignRecord,
    CanaryResult,
    EndReason,
    Record,
)
from hearsay.campaign.spec import read_spec
from hearsay.campaign.summary import wording
from hearsay.campaign.summary.summary import Summary, planned_tasks, summarize
from hearsay.campaign.task import Task
from hearsay.campaign.workers.jobs import (
    CampaignBudget,
    CanaryJob,
    CheckJob,
    Job,
    RerunJob,
    RunJob,
    ShrinkJob,
)
from hearsay.cli.running.campaign_end import CampaignEnd, Exports
from tests.hearsay.campaign.findings import again, failing, shrunk, task_result
from tests.processes import ROOT

STORE = ROOT / "docs" / "store" / "system.py"
TEXT = """\
[budget]
reruns = 2

[[matrix]]
world = "simulated"
seeds = "0..7"

[[matrix]]
world = "live"
time = [5]
seeds = "1..2"
"""


def result_of(item: Job) -> Record:
    """Return a made-up result for ``item``.

    A simulated run passes, and a live run fails. The repetition of a run (``RerunJob``) fails only
    if its attempt number is odd.
    """
    match item:
        case RunJob(task=task) if task.live:
            return failing(task.number, "kill")
        case RunJob(task=task) | CheckJob(task=task):
            return task_result(task.number)
        case RerunJob(task=task, attempt=attempt):
            return again(task.number, attempt, found="raft: two leaders" if attempt % 2 else "")
        case ShrinkJob(task=task):
            return shrunk(task.number, "kill")
        case CanaryJob(bug=bug):
            return CanaryResult(bug=bug, seed=1, found=("raft: x",), runs=2, seconds=1.0)
        case _:
            assert_never(item)


@dataclass(slots=True)
class PretendingWorkers:
    """Fake workers that run nothing: for each item they call ``before``, then make up a result."""

    before: Callable[[Job], None] = lambda _: None
    count: int = 1
    did: list[Job] = field(default_factory=list)

    def imap_unordered(self, items: Iterable[Job]) -> Iterator[tuple[Job, Record]]:
        for item in items:
            self.before(item)
            self.did.append(item)
            yield item, result_of(item)


class Nobody:
    def on_phase(self, phase: str, total: int) -> None: ...

    def on_record(self, record: Record) -> None: ...


@pytest.fixture
def file(tmp_path: Path) -> Path:
    path = tmp_path / "small.toml"
    path.write_text(TEXT)
    return path


def opened(file: Path, *, resume: bool = True) -> tuple[CampaignDirectory, CampaignRecord]:
    spec, text = read_spec(file)
    return open_campaign(file.parent / "runs", file, spec, text, resume=resume)


def numbers(items: Iterable[Job]) -> list[int]:
    return [item.task.number for item in items if isinstance(item, RunJob)]


def test_everything_is_done_once_and_failures_are_looked_into(file: Path) -> None:
    directory, record = opened(file)
    workers = PretendingWorkers()
    with directory:
        coordinator = Coordinator(directory, record, workers, Nobody())
        assert coordinator.run() is EndReason.COMPLETE
    assert isinstance(workers.did[0], CanaryJob)
    assert sorted(numbers(workers.did)) == list(range(10))
    (group,) = coordinator.groups()
    assert (len(group.members), group.rerun_failures, len(group.reruns)) == (2, 1, 2)
    assert (group.signature, group.fault_kinds) == ("raft: two leaders", ("kill",))
    assert sum(isinstance(item, ShrinkJob) for item in workers.did) == 1


@pytest.mark.parametrize("groups", [0, 1])
def test_failing_fast_ends_the_search_at_the_first_violation(file: Path, groups: int) -> None:
    file.write_text("fail_fast = true\n" + TEXT.replace("reruns = 2", f"groups = {groups}"))
    directory, record = opened(file)
    workers = PretendingWorkers()
    with directory:
        assert Coordinator(directory, record, workers, Nobody()).run() is EndReason.ENOUGH_FAILURES
    runs = [job.task.live for job in workers.did if isinstance(job, RunJob)]
    assert runs == [False, True], "live runs fail"
    assert [type(job) for job in workers.did[3:]] == [ShrinkJob] * groups


def test_a_campaign_that_fails_fast_shrinks_even_if_its_time_is_over(
    file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail_late(job: Job) -> None:
        if isinstance(job, RunJob) and job.task.live:
            monkeypatch.setattr(Coordinator, "elapsed_s", 200.0)

    file.write_text("fail_fast = true\n" + TEXT.replace("reruns = 2", "seconds = 100"))
    directory, record = opened(file)
    workers = PretendingWorkers(before=fail_late)
    with directory:
        coordinator = Coordinator(directory, record, workers, Nobody())
        assert coordinator.run() is EndReason.ENOUGH_FAILURES
        coordinator.check_deadline()
    assert isinstance(last := workers.did[-1], ShrinkJob)
    assert last.seconds_left is None


@pytest.mark.parametrize("when", range(0, 15, 2))
def test_a_campaign_goes_on_wherever_it_was_broken_off(file: Path, when: int) -> None:
    def interrupts(_: Job) -> None:
        if len(first.did) == when:
            coordinator.deadline.on_signal()

    first = PretendingWorkers(before=interrupts)
    directory, record = opened(file)
    with directory:
        coordinator = Coordinator(directory, record, first, Nobody())
        broken_off = when < 14
        assert (coordinator.run() is EndReason.INTERRUPTED) == broken_off
    second = PretendingWorkers()
    directory, same = opened(file)
    with directory:
        assert same == record
        coordinator = Coordinator(directory, same, second, Nobody())
        assert coordinator.run() is EndReason.COMPLETE
    done = [*first.did, *second.did]
    assert len(done) == 14, "1 canary, 10 runs, 2 more to rate and 1 shrinking"
    assert sorted(numbers(done)) == list(range(10))


@pytest.mark.deep
def test_a_campaign_is_resumed_only_on_request_and_with_the_same_file(file: Path) -> None:
    first, record = opened(file)
    first.close()
    fresh, _ = opened(file, resume=False)
    fresh.close()
    assert fresh.path != first.path
    file.write_text(TEXT + "# changed\n")
    changed, other = opened(file)
    changed.close()
    assert changed.path not in {first.path, fresh.path}
    assert other.text != record.text


@pytest.mark.parametrize("is_rebuilt", [False, True])
def test_a_campaign_is_not_resumed_with_a_rebuilt_server(file: Path, *, is_rebuilt: bool) -> None:
    (server := file.with_name("server")).touch()
    first, _ = opened(file)
    with first:
        first.append(replace(task_result(0, "valid"), programs=(str(server),)))
    began_s = server.stat().st_ctime + (-1 if is_rebuilt else 1)
    os.utime(first.record, (began_s, began_s))
    second, _ = opened(file)
    second.close()
    assert (second.path != first.path) == is_rebuilt


def test_a_campaign_that_somebody_conducts_is_left_to_them(
    file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("hearsay.campaign.opening.LOCK_WAIT_S", 0)
    first, _ = opened(file)
    with first:
        second, _ = opened(file)
        second.close()
    assert second.path != first.path


def test_no_run_begins_that_would_not_end_in_time(file: Path) -> None:
    file.write_text(TEXT.replace("reruns = 2", "seconds = 4"))
    directory, record = opened(file)
    workers = PretendingWorkers()
    with directory:
        coordinator = Coordinator(directory, record, workers, Nobody())
        assert coordinator.run() is EndReason.BUDGET_SPENT
    live = [item for item in workers.did if isinstance(item, RunJob) and item.task.live]
    assert len(live) == 1, "a live run takes more than 4 s, so only the required one is made"
    assert len(numbers(workers.did)) == 9


@pytest.mark.deep
def test_the_shortest_campaign_still_injects_faults(file: Path) -> None:
    matrix = f'world = "live"\nsystem = "{STORE}"\nrandomize = true\nseeds = "1..9"'
    file.write_text(f"[budget]\nseconds = 1\n[[matrix]]\n{matrix}")
    directory, record = opened(file)
    workers = PretendingWorkers()
    with directory:
        coordinator = Coordinator(directory, record, workers, Nobody())
        coordinator.run()
    (made,) = (item.task for item in workers.did if isinstance(item, RunJob))
    assert made.given["faults"]
    assert planned_tasks(coordinator.tasks, coordinator.results) == [made]


@pytest.mark.parametrize(("keep", "kept"), [("failures", ALIKE_RUNS_KEPT_MAX + 1), ("all", 10)])
def test_few_runs_of_a_known_failure_are_kept(
    file: Path, monkeypatch: pytest.MonkeyPatch, keep: str, kept: int
) -> None:
    def spread(items: Iterable[Job]) -> Iterator[tuple[Job, Record]]:
        for item in items:
            assert isinstance(item, RunJob)
            number = item.task.number
            yield (
                item,
                replace(task_result(number, "known", run=f"r/{number}"), known=(number // 9,)),
            )

    file.write_text(f'canary = "none"\nkeep = "{keep}"\n{TEXT}')
    directory, record = opened(file)
    monkeypatch.setattr(PretendingWorkers, "imap_unordered", staticmethod(spread))
    with directory:
        Coordinator(directory, record, PretendingWorkers(), Nobody()).run()
        assert len(directory.read_findings().run_names) == kept


def test_runs_are_expected_to_take_as_long_as_they_did(file: Path) -> None:
    file.write_text(TEXT.replace("reruns = 2", "seconds = 60"))
    directory, record = opened(file)
    with directory:
        directory.append(replace(task_result(0), seconds=50.0))
        workers = PretendingWorkers()
        coordinator = Coordinator(directory, record, workers, Nobody())
        assert coordinator.run() is EndReason.BUDGET_SPENT
    assert not [item for item in workers.did if isinstance(item, RunJob) and not item.task.live]


@pytest.mark.parametrize(("budget_s", "left_out"), [(20, 1), (30, 0)])
def test_a_simulated_run_of_a_given_length_is_expected_to_take_that_long(
    file: Path, budget_s: int, left_out: int
) -> None:
    matrix = '[[matrix]]\nworld = "simulated"\nseeds = {fresh = 2}\n'
    summary = summary_of(file, f"{matrix}{matrix}time = 25", budget_s=budget_s)
    assert len(summary.left_out) == left_out


def test_examining_failures_ends_when_the_time_is_up(
    file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file.write_text(TEXT.replace("reruns = 2", "reruns = 3\nseconds = 1000"))
    workers = PretendingWorkers()

    def now(_: Coordinator) -> float:
        return 500.0 * sum(isinstance(item, RerunJob) for item in workers.did)

    monkeypatch.setattr(Coordinator, "elapsed_s", property(now))
    directory, record = opened(file)
    with directory:
        assert Coordinator(directory, record, workers, Nobody()).run() is EndReason.BUDGET_SPENT
    assert [type(item) for item in workers.did[-4:]] == [RunJob, ShrinkJob, RerunJob, RerunJob]


def test_a_short_campaign_shrinks_without_waiting_for_its_last_run(
    file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    matrix = f'world = "live"\nsystem = "{STORE}"\ntime = 5\nseeds = "1..9"'
    file.write_text(f'[budget]\nseconds = "3m"\n[[matrix]]\n{matrix}')
    workers, phases = PretendingWorkers(), list[int]()
    watcher = Nobody()
    monkeypatch.setattr(watcher, "on_phase", lambda *_: phases.append(len(workers.did)))
    monkeypatch.setattr(
        Coordinator, "elapsed_s", property(lambda _: min(150, 150 * len(workers.did)))
    )
    directory, record = opened(file)
    with directory:
        Coordinator(directory, record, workers, watcher).run()
    first, second = workers.did[: phases[2]]  # The phases are the canary, the runs and the rest.
    assert isinstance(first, RunJob)
    assert isinstance(second, ShrinkJob)
    assert second.seconds_left == 28


def test_no_time_is_reserved_for_a_shrinking_that_will_not_fit(
    file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    matrix = f'world = "live"\nsystem = "{STORE}"\ntime = 1\nseeds = "1..2"'
    file.write_text(f"[budget]\nseconds = 120\nshrink_seconds = 60\n[[matrix]]\n{matrix}")
    monkeypatch.setattr(Coordinator, "elapsed_s", property(lambda _: 50.0))
    workers = PretendingWorkers()
    directory, record = opened(file)
    with directory:
        directory.append(replace(failing(0, "kill"), seconds=30))
        Coordinator(directory, record, workers, Nobody()).run()
    assert any(isinstance(item, RunJob) for item in workers.did[:1])


@pytest.mark.parametrize(("run_s", "is_shrunk"), [(1.0, True), (30.0, False)])
def test_a_live_failure_is_shrunk_only_if_ten_trials_fit(
    file: Path, monkeypatch: pytest.MonkeyPatch, run_s: float, *, is_shrunk: bool
) -> None:
    matrix = f'world = "live"\nsystem = "{STORE}"\ntime = 1\nseeds = "1"'
    file.write_text(f"[budget]\nseconds = 100\n[[matrix]]\n{matrix}")
    monkeypatch.setattr(Coordinator, "elapsed_s", property(lambda _: 70.0))
    workers = PretendingWorkers()
    directory, record = opened(file)
    with directory:
        directory.append(replace(failing(0, "kill"), seconds=run_s))
        Coordinator(directory, record, workers, Nobody()).run()
    assert any(isinstance(item, ShrinkJob) for item in workers.did) == is_shrunk


@pytest.mark.deep
@pytest.mark.parametrize(("budget_s", "share"), [(100, 1.02), (100, 2), (1, 20)])
def test_a_run_that_outlasts_the_budget_still_counts(
    file: Path, monkeypatch: pytest.MonkeyPatch, budget_s: int, share: float
) -> None:
    matrix = f'world = "live"\nsystem = "{STORE}"\nrandomize = true\nseeds = {{fresh = 1}}'
    file.write_text(f"[budget]\nseconds = {budget_s}\n[[matrix]]\n{matrix}")

    def waits(_: Job) -> None:
        monkeypatch.setattr(Coordinator, "elapsed_s", property(lambda _: share * budget_s))
        coordinator.check_deadline()

    directory, record = opened(file)
    with directory:
        coordinator = Coordinator(directory, record, PretendingWorkers(before=waits), Nobody())
        assert coordinator.run() is EndReason.BUDGET_SPENT
    assert len(coordinator.results.by_task) == 1


@pytest.mark.parametrize(("seconds", "shrink_s"), [(None, 60), (90, 60), (1800, 360), (7200, 1440)])
def test_the_time_for_shrinking_grows_with_the_budget(seconds: int | None, shrink_s: int) -> None:
    budget = CampaignBudget(seconds=seconds)
    job = ShrinkJob(task=Task.of(0, {}, live=True), signature="", run="")
    assert budget.timeout_s(job) > budget.shrink_s == shrink_s
    assert replace(budget, shrink_seconds=5).shrink_s == 5


def test_time_spent_before_counts(file: Path) -> None:
    file.write_text(TEXT.replace("reruns = 2", "seconds = 3000"))
    directory, record = opened(file)
    slow = CanaryResult(bug="stale-read", seed=1, found=("x",), runs=1, seconds=2999.0)
    with directory:
        directory.append(slow)
        workers = PretendingWorkers()
        coordinator = Coordinator(directory, record, workers, Nobody())
        assert coordinator.run() is EndReason.BUDGET_SPENT
    assert sorted(numbers(workers.did)) == [0, 8], "only the required run of each world"


@pytest.mark.parametrize(
    ("seeds", "ending", "runs"),
    [("{fresh = 9}", EndReason.COMPLETE, 1), ('"1..9"', EndReason.BUDGET_SPENT, 9)],
)
def test_only_the_first_of_the_fresh_seeds_must_fit_into_the_time(
    file: Path, seeds: str, ending: EndReason, runs: int
) -> None:
    file.write_text(f'[budget]\nseconds = 500\n[[matrix]]\nworld = "simulated"\nseeds = {seeds}')
    directory, record = opened(file)
    with directory:
        directory.append(replace(task_result(0), at=500.0))
        coordinator = Coordinator(directory, record, PretendingWorkers(), Nobody())
        assert coordinator.run() is ending
    assert len(planned_tasks(coordinator.tasks, coordinator.results)) == runs


def live_matrix(options: str, system: Path = STORE) -> str:
    return f'[[matrix]]\nworld = "live"\nsystem = "{system}"\nseeds = {{fresh = 2}}\n{options}\n'


def summary_of(
    file: Path, matrices: str, *, budget_s: int, verdict: str = "valid", **fields: Any
) -> Summary:
    """Return the summary of a campaign whose runs take no time, and all have this result."""

    class Workers(PretendingWorkers):
        def imap_unordered(self, items: Iterable[Job]) -> Iterator[tuple[Job, Record]]:
            for item in items:
                assert isinstance(item, RunJob)
                yield item, replace(task_result(item.task.number, verdict), **fields)

    file.write_text(f'canary = "none"\n[budget]\nseconds = {budget_s}\n{matrices}')
    directory, record = opened(file, resume=False)
    with directory:
        coordinator = Coordinator(directory, record, Workers(), Nobody())
        ending = coordinator.run()
    tasks, results = coordinator.tasks, coordinator.results
    return summarize("small/1", record, tasks, results, [], end_reason=ending, ended="", seconds=1)


@pytest.mark.cpu_allowance(2)
@pytest.mark.parametrize("randomize", ["true", "false"])
def test_a_campaign_without_time_makes_one_run_and_lists_what_it_left_out(
    file: Path, randomize: str
) -> None:
    matrices = "".join(
        live_matrix(f"randomize = {randomize}\n{options}")
        for options in ('faults = "none"', 'faults = "kill"\nrate = [40, 60]')
    )
    summary = summary_of(file, matrices, budget_s=1)
    assert (summary.done, summary.exit_code, summary.ending) == (1, 0, EndReason.BUDGET_SPENT)
    assert wording.left_out_lines(summary) == [
        "Left out of matrix 1: live system.py faults=none",
        "Left out of matrix 2: live system.py faults=kill rate=60.0",
    ]

    with_time = summary_of(file, matrices, budget_s=1000)
    assert (with_time.done, with_time.ending, with_time.left_out) == (6, EndReason.COMPLETE, ())


def test_a_run_shows_how_long_those_of_other_matrices_will_take(file: Path) -> None:
    matrices = live_matrix("time = 4") + live_matrix("time = 5")
    assert summary_of(file, matrices, budget_s=10, seconds=5.0).left_out == ()
    assert summary_of(file, matrices, budget_s=10, seconds=9.5).left_out != ()


def test_a_resumed_campaign_repeats_an_interrupted_run_however_late_it_is(
    file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def interrupts(job: Job) -> None:
        if numbers([job]) == [9]:
            first.deadline.on_signal()
            first.check_deadline()

    file.write_text(TEXT.replace("reruns = 2", "seconds = 100\ngroups = 0\nreruns = 0"))
    directory, record = opened(file)
    with directory:
        first = Coordinator(directory, record, PretendingWorkers(before=interrupts), Nobody())
        end = CampaignEnd(directory, record, first)
        end.run()
        with Reserve(directory.path) as reserve:
            end.write(reserve, Exports(junit=None, markdown=None), None)

    monkeypatch.setattr(Coordinator, "elapsed_s", 99.9)
    workers = PretendingWorkers()
    directory, record = opened(file)
    with directory:
        Coordinator(directory, record, workers, Nobody()).run()
    assert numbers(workers.did) == [9]


@pytest.mark.parametrize(("budget_s", "code"), [(1, 3), (1000, 0)])
def test_a_campaign_is_not_valid_for_a_system_that_got_no_run(
    file: Path, budget_s: int, code: int
) -> None:
    other = file.with_name("other.py")
    other.write_text(STORE.read_text())
    matrices = live_matrix('faults = "kill"') + live_matrix('faults = "kill"', other)
    assert summary_of(file, matrices, budget_s=budget_s).exit_code == code


@pytest.mark.cpu_allowance(2)
def test_a_campaign_that_overloads_its_system_begins_no_further_run_after_its_time(
    file: Path,
) -> None:
    matrix = live_matrix('randomize = true\nfaults = "none"')
    summary = summary_of(file, matrix, budget_s=1, verdict=TOLERATED, is_overloaded=True)
    assert (summary.done, summary.exit_code) == (1, 3)
    assert "give it more time" in wording.headline(summary)
