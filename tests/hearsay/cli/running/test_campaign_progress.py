"""A user who watches a campaign can tell how far it is, and what its overdue runs wait for."""

from __future__ import annotations

import re
from datetime import UTC, datetime
from pathlib import Path
from unittest.mock import Mock

import pytest

from hearsay.campaign.records import CampaignResults, TaskResult
from hearsay.campaign.task import Task
from hearsay.campaign.workers.jobs import CampaignBudget, RunJob
from hearsay.campaign.workers.run_notes import CHECKING, RunNote
from hearsay.cli.running import campaign_progress
from hearsay.cli.running.campaign_console import CampaignConsole
from hearsay.cli.running.campaign_progress import CampaignProgress


def coordinator_with(limit_s: int | None) -> Mock:
    coordinator = Mock(
        elapsed_s=0, tasks=(), results=CampaignResults(), under_way=[], is_winding_down=False
    )
    coordinator.spec.budget = CampaignBudget(seconds=limit_s)
    coordinator.planner.unplanned_count = 0
    return coordinator


def with_one_run(
    monkeypatch: pytest.MonkeyPatch, limit_s: int | None, stage: str | None, *, live: bool = True
) -> Mock:
    """Return a coordinator whose run of 10 s began at 0, and is in ``stage`` until 50 or 130."""
    coordinator = coordinator_with(limit_s)
    coordinator.under_way = [(RunJob(task=Task.of(7, {"time_s": 10}, live=live)), 0.0)]
    note = RunNote(task=0, run="register/1", stage=stage or "", deadlines=(130, 50))
    coordinator.notes.read.return_value = [] if stage is None else [note]
    monkeypatch.setattr(
        campaign_progress, "utc_now", lambda: datetime.fromtimestamp(coordinator.elapsed_s, UTC)
    )
    return coordinator


@pytest.fixture
def _narrow_terminal(monkeypatch: pytest.MonkeyPatch) -> None:
    for name, value in {
        "FORCE_COLOR": "1",
        "NO_COLOR": "1",
        "TERM": "xterm",
        "COLUMNS": "40",
    }.items():
        monkeypatch.setenv(name, value)


@pytest.mark.parametrize(("limit", "stage"), [(600, "running"), (None, "running, 1 of 9 done")])
def test_progress_is_a_line_a_minute_even_if_no_run_ends(
    limit: int | None, stage: str, capsys: pytest.CaptureFixture[str]
) -> None:
    coordinator = coordinator_with(limit)
    screen = CampaignProgress(CampaignConsole(), Path())
    screen.attach(coordinator, None)
    screen.on_phase("running", 9)
    screen.on_record(Mock(TaskResult, verdict="valid", has_failed=False))
    for coordinator.elapsed_s in (1, 59, 61, 62, 119, 120):
        screen.on_tick()
    lines = [f"{time} {stage}: 1 valid" for time in ("0:01:01", "0:02:00")]
    assert capsys.readouterr().out.splitlines()[1:] == lines


def test_the_console_says_once_why_a_campaign_goes_on_after_its_time(
    capsys: pytest.CaptureFixture[str],
) -> None:
    coordinator = coordinator_with(10)
    screen = CampaignProgress(CampaignConsole(), Path())
    screen.attach(coordinator, None)
    ticks = ((9, "shrink"), (11, ""), (12, "run"), (13, "run"), (14, "shrink"), (15, "shrink"))
    for coordinator.elapsed_s, work in ticks:
        coordinator.has_runs_under_way = work == "run"
        coordinator.is_examining_failure = work == "shrink"
        screen.on_tick()
    _, runs, shrinking = " ".join(capsys.readouterr().out.split()).split("The time is up")
    assert "already failing" in runs
    assert "being shrunk" in shrinking


@pytest.mark.usefixtures("_narrow_terminal")
def test_a_terminal_gets_one_line_with_a_bar_that_fills_with_time(
    capsys: pytest.CaptureFixture[str],
) -> None:
    coordinator = coordinator_with(180)
    coordinator.elapsed_s = 90
    screen = CampaignProgress(CampaignConsole(), Path())
    screen.attach(coordinator, None)
    with screen.line:
        screen.on_phase("a phase with a name that is too long", 1)
        screen.on_tick()
    shown = capsys.readouterr().out
    assert "0:01:30 a phase with a…" in shown
    assert max(map(len, re.findall("━+", shown))) == 8, "half of the bar"


@pytest.mark.usefixtures("_narrow_terminal")
@pytest.mark.parametrize(
    ("limit_s", "elapsed_s", "stage", "live", "wait"),
    [
        (None, 15, "FINAL", True, None),
        (12, 15, "FINAL", True, "waiting for the final reads to be complete, for at most 35 s"),
        (None, 30, "RECOVERING", True, "to serve all calls, for at most 20 s"),
        (600, 60, "MAIN", True, "waiting for its calls and faults to end, for at most 70 s"),
        (600, 30, CHECKING, True, "waiting for its check, for at most 20 s"),
        (600, 30, None, True, "starting the nodes, for at most 570 s"),
        (600, 30, None, False, "waiting for the simulator, for at most 570 s"),
    ],
)
def test_even_a_narrow_terminal_shows_what_an_overdue_run_waits_for_and_how_long(
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    *,
    limit_s: int | None,
    elapsed_s: int,
    stage: str | None,
    live: bool,
    wait: str | None,
) -> None:
    coordinator = with_one_run(monkeypatch, limit_s, stage, live=live)
    coordinator.elapsed_s = elapsed_s
    screen = CampaignProgress(CampaignConsole(), Path())
    screen.attach(coordinator, None)
    with screen.line:
        screen.on_tick()
    shown = " ".join(capsys.readouterr().out.split())
    assert ("The run with seed 7 is overdue" in shown) == (wait is not None)
    assert wait is None or wait in shown


def test_without_a_terminal_a_wait_is_printed_soon_and_so_is_its_extension(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    coordinator = with_one_run(monkeypatch, 600, "RECOVERING")
    screen = CampaignProgress(CampaignConsole(), Path())
    screen.attach(coordinator, None)
    screen.on_phase("running", 1)
    for coordinator.elapsed_s in (10, 23, 24, 26, 27, 49, 53, 54, 60):
        screen.on_tick()
    wait = "The run with seed 7 is overdue: waiting for the system to serve all calls, for at most"
    assert capsys.readouterr().out.splitlines()[1:] == [
        f"{wait} 24 s.",
        f"{wait} 77 s.",
        f"0:01:00 running: no results. {wait} 70 s",
    ]


def test_a_limit_of_days_is_not_shown(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    coordinator = with_one_run(monkeypatch, 600, None, live=False)
    coordinator.spec.budget = CampaignBudget(seconds=600, task_seconds=7 * 24 * 3600)
    screen = CampaignProgress(CampaignConsole(), Path())
    screen.attach(coordinator, None)
    for coordinator.elapsed_s in (30, 40):
        screen.on_tick()
    assert "is overdue: waiting for the simulator.\n" in capsys.readouterr().out
