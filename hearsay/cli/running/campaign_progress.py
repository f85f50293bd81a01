"""Show how far a campaign has come, and what its overdue runs are waiting for."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Final, NamedTuple

from hearsay.base.wall_clock import utc_now
from hearsay.campaign.coordinator import Coordinator
from hearsay.campaign.failures.groups import signature_of
from hearsay.campaign.records import Record, TaskResult
from hearsay.campaign.summary import wording
from hearsay.campaign.task import LIVE_OVERHEAD_S, Task
from hearsay.campaign.workers.jobs import RerunJob, RunJob
from hearsay.campaign.workers.run_notes import CHECKING, RunNote
from hearsay.cli.running.campaign_console import CampaignConsole
from hearsay.cli.running.progress_line import ProgressLine
from hearsay.cli.running.status_line import WAIT_MIN_S, describe_phase
from hearsay.driver.run_state import Phase
from hearsay.histories.text.formatting import describe_elapsed, format_count
from hearsay.store.store import RunDirectory

WAITS_SHOWN_MAX: Final = 3
"""The progress line names this many overdue runs."""
_LIMIT_SHOWN_MAX_S: Final = 24 * 3600


class _Wait(NamedTuple):
    """What an overdue run is doing, and for how many more seconds at most."""

    task: int
    seed: int
    activity: str
    seconds_max: float

    def __str__(self) -> str:
        # ``hearsay simulate`` lets a run take a week, which says nothing about this wait.
        has_limit = self.seconds_max <= _LIMIT_SHOWN_MAX_S
        limit = f", for at most {self.seconds_max:.0f} s" if has_limit else ""
        return f"The run with seed {self.seed} is overdue: {self.activity}{limit}"


class CampaignProgress:
    """Shows how far a campaign has come, and names the first invalid run of each kind at once."""

    def __init__(self, console: CampaignConsole, store: Path) -> None:
        self.line = ProgressLine(console)
        self._console = console
        self._store = store
        self._coordinator: Coordinator | None = None
        self._phase = ""
        self._done = 0
        self._total = 0
        self._counts: Counter[str] = Counter()
        self._signatures: set[str] = set()
        self._printed: set[str] = set()
        self._print_due_s: dict[tuple[int, str], float] = {}
        """When to print each wait without a terminal, by its task and its activity."""

    def attach(self, coordinator: Coordinator, seed: int | None) -> None:
        """Print the size of the campaign, and how much of it was done before."""
        self._coordinator = coordinator
        before, limit_s = coordinator.results.by_task, coordinator.spec.budget.seconds
        self._counts.update(result.verdict for result in before.values())
        count = sum(not task.is_startup_check for task in coordinator.tasks)
        count += coordinator.planner.unplanned_count
        size = (
            f"Making {format_count(count, 'run')}"
            if limit_s is None
            else f"Testing for up to {describe_elapsed(limit_s)}"
        )
        seeds = "" if seed is None else f", from seed {seed}"
        resumed = (
            f"; {format_count(len(before), 'run')} made before the interruption" if before else ""
        )
        self._console.print(f"{size}{seeds}{resumed}.", style="dim")

    def on_tick(self) -> None:
        """End the campaign if that is due; else show the progress, by time or by runs."""
        coordinator = self._coordinator
        assert coordinator is not None
        if self._console.failure is not None and not coordinator.deadline.is_signalled:
            coordinator.deadline.on_signal()  # A closed terminal does not always send SIGHUP.
        # This is the only callback while the workers are awaited, so it enforces the deadline.
        coordinator.check_deadline()  # The coordinator catches what this raises.

        seconds, limit_s = coordinator.elapsed_s, coordinator.spec.budget.seconds
        if coordinator.is_winding_down:
            stage = f"{self._phase}, for at most {coordinator.deadline.seconds_left:.0f} s"
            self._print_once("The campaign is ending, and checks the runs that were under way.")
            self.line.show(seconds, stage)
            return

        if limit_s is None:
            fraction = self._done / max(self._total, 1)
            stage = f"{self._phase}, {self._done:,} of {self._total:,} done"
        else:
            fraction, stage = seconds / limit_s, self._phase
            if seconds > limit_s:
                self._explain_overtime(coordinator)

        waits = list(_overdue_runs(coordinator))
        message = f"{stage}: {wording.format_counts(self._counts)}"
        self.line.show(seconds, message, fraction, *map(str, waits[:WAITS_SHOWN_MAX]))
        if not self._console.is_terminal:
            self._print_long_waits(waits, seconds)

    def _print_long_waits(self, waits: list[_Wait], now_s: float) -> None:
        """Print each wait that has lasted a moment; and again if it outlasts the printed time."""
        before, self._print_due_s = self._print_due_s, {}
        for wait in waits:
            due_s = before.get((wait.task, wait.activity), now_s + WAIT_MIN_S)
            if now_s >= due_s:
                self._console.print(f"{wait}.", style="dim")
                due_s = now_s + wait.seconds_max + WAIT_MIN_S
            self._print_due_s[wait.task, wait.activity] = due_s

    def _explain_overtime(self, coordinator: Coordinator) -> None:
        if coordinator.has_runs_under_way:
            self._print_once(
                "The time is up; waiting for the runs under way. Live ones are cut short, unless"
                " they are already failing, or have hardly begun."
            )
        elif coordinator.is_examining_failure:
            self._print_once("The time is up, but a failed run is still being shrunk or repeated.")

    def _print_once(self, message: str) -> None:
        if message not in self._printed:
            self._printed.add(message)
            self._console.print(message, style="dim")

    def on_phase(self, phase: str, total: int) -> None:
        self._phase, self._done, self._total = phase, 0, total

    def on_record(self, record: Record) -> None:
        self._done += 1
        if not isinstance(record, TaskResult):
            return
        self._counts[record.verdict] += 1
        if record.verdict == "invalid" and signature_of(record) not in self._signatures:
            self._signatures.add(signature_of(record))
            explain = RunDirectory(self._store / record.run).command("check", "--verbose")
            self._console.print(f"A run failed. See: {explain}", style="red")


def _overdue_runs(coordinator: Coordinator) -> Iterator[_Wait]:
    """Yield the runs that have outlasted their own plan, or the campaign's time."""
    budget, now_s = coordinator.spec.budget, coordinator.elapsed_s
    is_time_up = budget.seconds is not None and now_s > budget.seconds
    for job, began_s in coordinator.under_way:
        age_s = now_s - began_s
        if not isinstance(job, RunJob | RerunJob):
            continue
        if not is_time_up and (age_s < LIVE_OVERHEAD_S or age_s < job.task.expected_seconds):
            continue

        notes = (note for note in coordinator.notes.read() if note.task == job.task.number)
        note = max(notes, key=lambda note: note.run, default=None)  # Older ones lost their worker.
        limits_s = [max(budget.timeout_s(job) - age_s, 0)]
        if note is not None:
            unix_time = utc_now().timestamp()
            limits_s += (at - unix_time for at in note.deadlines if at > unix_time)
        task = job.task
        yield _Wait(task.number, task.options.seed, _activity(task, note), min(limits_s))


def _activity(task: Task, note: RunNote | None) -> str:
    stage = "" if note is None else note.stage
    if stage == CHECKING:
        return "waiting for its check"
    if not task.live:
        return "waiting for the simulator"
    if stage == Phase.MAIN.name:
        return "waiting for its calls and faults to end"
    return describe_phase(Phase.__members__.get(stage))
