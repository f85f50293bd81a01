"""Keep track of a campaign's *stopped* runs: those that began, but did not come to their end.

A stopped run is checked as far as it got.  A violation in it counts like any other.  Otherwise it
proves nothing: it stays in the store, its task gets no result, and ``--resume`` makes it again.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from pathlib import Path

from msgspec import Struct

from hearsay.base.errors import BadInput
from hearsay.campaign.records import CampaignResults, TaskResult
from hearsay.campaign.task import Task
from hearsay.campaign.workers.jobs import CheckJob
from hearsay.campaign.workers.run_notes import RunNote, RunNotes
from hearsay.checker.verdicts.signature import signatures
from hearsay.checker.verdicts.verdict import Invalid, combine
from hearsay.store.store import RunDirectory
from hearsay.store.verdict_file import describe_verdict, read_verdicts, verdict_message


class StoppedRun(Struct, frozen=True, kw_only=True):
    """A stopped run in which no new violation was found.

    Attributes:
        title: That of its task.
        run: Its path relative to the run store; empty if it was only in a simulator's memory.
        command: The command that checks it, if the campaign has not done so; else empty.
        known: The indexes of the known failures that it showed.
    """

    title: str
    run: str
    command: str = ""
    known: tuple[int, ...] = ()


class StoppedRuns:
    """Finds the stopped runs of one campaign by their notes, and lists what became of them."""

    def __init__(self, store: Path, campaign: str, notes: RunNotes, tasks: Sequence[Task]) -> None:
        self._store = store
        self._campaign = campaign
        self._notes = notes
        self._tasks = tasks
        self._tried: set[str] = set()
        """The runs whose check has begun; one that fails is not tried again."""
        self._checked: dict[str, TaskResult] = {}

    def next_check(self, busy_tasks: Collection[int]) -> CheckJob | None:
        """Return the check of a run that has lost its worker; the ``busy_tasks`` still have one."""
        for note in self.unchecked():
            if note.task not in busy_tasks and note.run not in self._tried:
                self._tried.add(note.run)
                task = self._tasks[note.task].with_options(note.sizes)
                return CheckJob(task=task, run=note.run, sizes=note.sizes)
        return None

    def on_checked(self, result: TaskResult) -> None:
        """Note that a stored run has shown no new violation before it was stopped."""
        self._checked[result.run] = result
        self._notes.remove(result.run)

    def unchecked(self) -> list[RunNote]:
        return [note for note in self._notes.read() if self._is_own(note)]

    def stored_violations(self) -> Iterator[TaskResult]:
        """Yield a brief result for each run whose worker has stored "invalid", but not reported it.

        A worker stores the verdict first.  The diagnosis and the report may take seconds more.
        """
        for note in self.unchecked():
            run = RunDirectory(self._store / note.run)
            try:
                verdicts = read_verdicts(run.verdict)
            except BadInput:
                continue
            if isinstance(overall := combine(verdicts.values()), Invalid):
                found = signatures(verdicts)
                yield TaskResult(
                    task=note.task,
                    verdict="invalid",
                    sentence=verdict_message(overall),
                    description=describe_verdict(overall),
                    found=found,
                    signatures=found,
                    proposed=found,
                    severity=min(anomaly.severity for anomaly in overall.anomalies),
                    faults=(),
                    run=note.run,
                    replay=run.command("replay"),
                    seconds=0.0,
                    sizes=note.sizes,
                )

    def summary(
        self, unfinished: Collection[int], results: CampaignResults
    ) -> Iterator[StoppedRun]:
        """Yield all stopped runs, the unchecked first; ``unfinished`` tasks have no result."""
        # A run keeps its note if the disk had no room for its record, but it has been checked.
        checked = {result.run for result in results.by_task.values()}
        notes = [note for note in self.unchecked() if note.run not in checked]
        for note in notes:
            task, run = self._tasks[note.task], RunDirectory(self._store / note.run)
            # A simulated run is written only when it is over, so its files may be incomplete.
            is_whole = task.live or run.verdict.exists()
            command = run.command("check") if is_whole else task.command()
            yield StoppedRun(title=task.title, run=note.run, command=command)

        stored = {note.task for note in notes} | {result.task for result in self._checked.values()}
        for number in sorted(set(unfinished) - stored):
            if not (task := self._tasks[number]).live:
                yield StoppedRun(title=task.title, run="", command=task.command())

        for name, result in self._checked.items():
            yield StoppedRun(title=self._tasks[result.task].title, run=name, known=result.known)

    def _is_own(self, note: RunNote) -> bool:
        """Return whether ``note`` leads to a run of this campaign; the user may have pruned it."""
        run = RunDirectory(self._store / note.run)
        is_in_store = run.name == note.run and ".." not in Path(note.run).parts
        if not (is_in_store and 0 <= note.task < len(self._tasks) and run.is_hearsay_run()):
            return False
        return run.read_record().campaign == self._campaign
