"""Tests with fake workers of what an ending campaign does with the runs that are under way."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from xml.etree import ElementTree as ET

import pytest
from msgspec.structs import replace

from hearsay.base.errors import BadInput, EnvironmentFailure
from hearsay.campaign.coordinator import CannotRun, Coordinator
from hearsay.campaign.ending.deadline import AFTER_SIGNAL_S, WITHOUT_SIGNAL_S, EndDeadline
from hearsay.campaign.ending.reserve import Reserve
from hearsay.campaign.failures.earlier_failures import read_failures
from hearsay.campaign.opening import open_campaign
from hearsay.campaign.records import CampaignDirectory, EndReason, Record
from hearsay.campaign.spec import read_spec
from hearsay.campaign.summary import wording
from hearsay.campaign.summary.summary import Summary, read_summary
from hearsay.campaign.workers.job_runner import failure_record
from hearsay.campaign.workers.jobs import CheckJob, Job, RunJob
from hearsay.campaign.workers.run_notes import RunNote
from hearsay.cli.running import campaign_end
from hearsay.cli.running.campaign_console import CampaignConsole
from hearsay.cli.running.campaign_end import CampaignEnd, Exports
from hearsay.options.options import RunOptions
from hearsay.store.provenance import new_record
from hearsay.store.store import RunDirectory, RunStore
from tests.commands import hearsay_here
from tests.hearsay.campaign.findings import failing, task_result, written
from tests.hearsay.campaign.test_coordinator import Nobody

TEXT = """\
canary = "none"
budget = {groups = 0, reruns = 0}
[[matrix]]
world = "live"
faults = "none"
seeds = "1..2"
"""


@dataclass
class Night:
    """A campaign of two runs, whose jobs get their records from a function."""

    folder: Path
    outcome: Callable[[RunJob | CheckJob], Record] = lambda job: task_result(job.task.number)
    count: int = 1
    text: str = TEXT
    jobs: list[Job] = field(default_factory=list)
    messages: list[str] = field(default_factory=list)

    def imap_unordered(self, items: Iterable[Job]) -> Iterator[tuple[Job, Record]]:
        for job in items:
            assert isinstance(job, RunJob | CheckJob)
            self.jobs.append(job)
            yield job, self.outcome(job)

    def begin_run(self, job: RunJob | CheckJob) -> str:
        """Store a run and its note, as a worker does; return its name."""
        record = new_record(RunOptions(seed=1), "", (), 0, campaign=self.directory.name)
        run = RunStore(self.directory.store).create(record)
        note = RunNote(task=job.task.number, run=run.name, sizes={"time_s": 77})
        self.coordinator.notes.write(note)
        return run.name

    def run(self) -> int:
        """Make or resume the campaign, and return its exit code."""
        file, store = written(self.folder, self.text), self.folder / "runs"
        self.directory, record = open_campaign(
            store, file, *read_spec(file), resume=True, on_note=self.messages.append
        )
        with self.directory, Reserve(self.directory.path) as reserve:
            self.coordinator = Coordinator(self.directory, record, self, Nobody())
            end = CampaignEnd(self.directory, record, self.coordinator)
            end.run()
            self.coordinator.wind_down()
            self.coordinator.close()
            exports = Exports(junit=self.folder / "junit.xml", markdown=self.folder / "step.md")
            end.write(reserve, exports, self.folder / "failures.json")
        return end.report(CampaignConsole(), store, verbose=False)

    @property
    def summary(self) -> Summary:
        return read_summary(self.directory.path)


@pytest.fixture
def night(tmp_path: Path) -> Night:
    return Night(tmp_path)


ERRORS = [
    (EnvironmentFailure("the workers are lost"), 4),
    (BadInput("it is wrong"), 2),
    (ZeroDivisionError("our bug"), 4),
]


@pytest.mark.parametrize(("error", "code"), ERRORS)
@pytest.mark.parametrize("has_violation", [False, True])
def test_an_error_ends_the_campaign_with_a_summary_and_a_violation_outranks_it(
    night: Night,
    capsys: pytest.CaptureFixture[str],
    *,
    error: Exception,
    code: int,
    has_violation: bool,
) -> None:
    def outcome(job: RunJob | CheckJob) -> Record:
        if job.task.number:
            raise error
        return failing(0) if has_violation else task_result(0)

    night.outcome = outcome
    assert night.run() == night.summary.exit_code == (1 if has_violation else code)
    assert len(read_failures(night.folder / "failures.json")) == has_violation
    exported = [(night.folder / name).read_text() for name in ("junit.xml", "step.md")]
    assert all(str(error) in text for text in (*exported, capsys.readouterr().err))

    resumed = Night(night.folder)
    assert resumed.run() == has_violation
    assert (len(resumed.jobs), resumed.messages) == (1, [])


def test_a_system_that_does_not_start_gets_a_summary_but_is_not_resumed(night: Night) -> None:
    def outcome(job: RunJob | CheckJob) -> Record:
        if job.task.number:
            raise CannotRun(task_result(1, "environment", cause="no server"))
        return failure_record(job, "no server", 1)

    night.outcome = outcome
    assert (night.run(), night.summary.ending) == (4, EndReason.CANNOT_RUN)
    assert (again := Night(night.folder)).run() == 0
    assert again.messages == ["There is nothing to resume, so a new campaign begins."]
    assert night.directory.summary.exists()


@pytest.mark.parametrize("broken", ["summarize", "render_campaign_page", "write_tests"])
def test_a_bug_in_writing_the_results_hides_no_violation(
    night: Night, monkeypatch: pytest.MonkeyPatch, broken: str
) -> None:
    monkeypatch.setattr(campaign_end, broken, lambda *_, **__: 1 / 0)
    night.outcome = lambda job: failing(job.task.number)
    assert night.run() == 1
    assert read_failures(night.folder / "failures.json")
    assert all(
        "register/0" in (night.folder / name).read_text() for name in ("junit.xml", "step.md")
    )


def test_the_run_of_a_worker_that_died_is_checked_with_its_own_options(night: Night) -> None:
    def outcome(job: RunJob | CheckJob) -> Record:
        if isinstance(job, CheckJob):
            return replace(failing(job.task.number), run=job.run)
        if job.task.number:
            return task_result(1)
        night.begin_run(job)
        return failure_record(job, "worker died", 0)

    night.outcome = outcome
    assert (night.run(), night.summary.counts["environment"]) == (1, 0)
    (kept,) = read_failures(night.folder / "failures.json")
    assert kept.durations == {"time_s": 77}
    assert not (night.directory.path / "under-way").exists()


@pytest.mark.parametrize("can_check", [False, True])
def test_a_stopped_run_is_kept_and_named_and_its_task_is_left_to_resume(
    night: Night, *, can_check: bool
) -> None:
    def outcome(job: RunJob | CheckJob) -> Record:
        if isinstance(job, RunJob):
            night.begin_run(job)
            night.coordinator.deadline.on_signal()
        elif can_check:
            return task_result(0, "inconclusive", run=job.run)
        return failure_record(job, "worker died", 0)

    night.outcome = outcome
    assert night.run() == 3
    assert wording.headline(night.summary) == "Inconclusive: no run came to its end."
    (stopped,) = night.summary.stopped
    run = RunDirectory(night.directory.store / stopped.run)
    assert run.is_hearsay_run()
    assert stopped.command == ("" if can_check else run.command("check"))
    for file in (night.directory.page, night.directory.markdown, night.directory.junit):
        assert (stopped.command or stopped.run) in file.read_text()

    def resumed_outcome(job: RunJob | CheckJob) -> Record:
        if isinstance(job, CheckJob):
            return task_result(0, "inconclusive", run=job.run)
        return task_result(job.task.number)

    resumed = Night(night.folder, resumed_outcome)
    assert resumed.run() == 0
    assert [type(job) for job in resumed.jobs] == [CheckJob] * (not can_check) + [RunJob] * 2
    assert run.is_hearsay_run()


def test_a_stopped_run_that_showed_a_known_failure_counts_for_that_entry(night: Night) -> None:
    (night.folder / "known.toml").write_text('[[known]]\nsignature = "a: b"\nreason = "old"\n')
    night.text = f'known = "known.toml"\n{TEXT}'

    def outcome(job: RunJob | CheckJob) -> Record:
        night.coordinator.deadline.on_signal()
        return replace(task_result(0, "inconclusive", run=night.begin_run(job)), known=(0,))

    night.outcome = outcome
    assert night.run() == 3
    (known,), (stopped,) = night.summary.known, night.summary.stopped
    assert (known.size, known.run) == (1, stopped.run)
    assert "only known failures" in night.directory.markdown.read_text()


def test_a_checked_run_whose_record_found_no_room_is_not_called_unchecked(
    night: Night, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(*_: object) -> None:
        raise EnvironmentFailure("the disk is full")

    monkeypatch.setattr(CampaignDirectory, "append", fail)
    night.outcome = lambda job: replace(
        failing(0), run=job.run if isinstance(job, CheckJob) else night.begin_run(job)
    )
    assert (night.run(), night.summary.stopped) == (1, ())


def test_a_new_campaign_names_the_runs_that_a_killed_one_has_left(night: Night) -> None:
    runs = []

    def outcome(job: RunJob | CheckJob) -> Record:
        runs.append(night.begin_run(job))
        if job.task.number:
            raise SystemExit  # As with SIGKILL, nothing more is written.
        return replace(failing(0), run=runs[0])

    night.outcome = outcome
    with pytest.raises(SystemExit):
        night.run()

    other = Night(night.folder, text=f"# It has changed.\n{TEXT}")
    assert other.run() == 0
    assert "was killed" in other.messages[-1]
    assert [run in other.messages[-1] for run in runs] == [True, True]


@pytest.mark.parametrize("name", ["register/other", "../outside/register/other"])
def test_a_note_leads_only_to_a_run_of_its_campaign(night: Night, name: str) -> None:
    def outcome(job: RunJob | CheckJob) -> Record:
        if not job.task.number:
            campaign = night.directory.name if name.startswith("..") else "another/1"
            (run := RunDirectory(night.directory.store / name)).path.mkdir(parents=True)
            run.write_record(new_record(RunOptions(seed=1), "", (), 0, campaign=campaign))
            night.coordinator.notes.write(RunNote(task=0, run=name))
        return task_result(job.task.number)

    night.outcome = outcome
    assert night.run() == 0
    assert [type(job) for job in night.jobs] == [RunJob, RunJob]


def test_resuming_says_why_an_unfinished_campaign_cannot_go_on(night: Night) -> None:
    night.run()
    night.directory.summary.unlink()
    night.directory.record.write_text("{")
    (again := Night(night.folder)).run()
    (message,) = again.messages
    assert str(night.directory.record) in message
    assert "nothing to resume" not in message


@pytest.mark.parametrize(
    ("signals_s", "end_s"),
    [
        ([], WITHOUT_SIGNAL_S),
        ([0], AFTER_SIGNAL_S),
        ([0, 0.1], AFTER_SIGNAL_S),
        ([0, 0.1, 2], 2),
        ([10], 10 + AFTER_SIGNAL_S),
        ([29], WITHOUT_SIGNAL_S),
    ],
)
def test_signals_shorten_the_time_for_checks(signals_s: list[float], end_s: float) -> None:
    times_s = [0.0]
    deadline = EndDeadline(lambda: times_s[-1])
    deadline.on_search_over()
    for at_s in signals_s:
        times_s.append(at_s)
        deadline.on_signal()
    assert times_s[-1] + deadline.seconds_left == pytest.approx(end_s)


UNREADABLE = ['{"schema_version": 99, "failures": []}', '[{"signature": "rare-bug"}]', "", "[{"]


@pytest.mark.parametrize("text", UNREADABLE)
def test_kept_failures_that_cannot_be_read_are_refused_and_left_as_they_are(
    tmp_path: Path, text: str
) -> None:
    (kept := tmp_path / "runs/campaigns/small.failures.json").parent.mkdir(parents=True)
    kept.write_text(text)
    done = hearsay_here("campaign", written(tmp_path, TEXT), "--junit", "junit.xml", cwd=tmp_path)
    assert done.returncode == 2, done
    (error,) = done.stderr.splitlines()
    assert all(part in error for part in (kept.name, "move it away", "cache"))
    assert kept.name in (tmp_path / "junit.xml").read_text()
    assert (kept.read_text(), list(kept.parent.iterdir())) == (text, [kept])


@pytest.mark.parametrize("has_violation", [False, True])
def test_kept_failures_that_become_unreadable_are_left_as_they_are(
    night: Night, *, has_violation: bool
) -> None:
    (kept := night.folder / "failures.json").write_text(UNREADABLE[0])
    if has_violation:
        night.outcome = lambda job: failing(job.task.number)
    assert night.run() == night.summary.exit_code == (1 if has_violation else 2)
    assert kept.read_text() == UNREADABLE[0]
    suite = ET.parse(night.folder / "junit.xml").getroot()[0]  # noqa: S314  Trusted XML.
    assert suite.attrib["failures" if has_violation else "errors"] == "1"
