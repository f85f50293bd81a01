"""The records of a campaign on disk.  A crash loses none that was written.

::

    runs/campaigns/<name>/<UTC time>/
      campaign.json     what is to be done; written first
      records.jsonl     what was done: one record a line, synced before the next is written
      summary.json  summary.html  summary.md  junit.xml
      tests/            a pytest file for each new failure
      under-way/        see ``run_notes``
      .reserve-*        see ``reserve``
    runs/campaigns/<name>.failures.json     see ``earlier_failures``
"""

from __future__ import annotations

import fcntl
import os
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from enum import Enum
from pathlib import Path
from typing import Final, Self, TypeAlias, assert_never

import msgspec
from msgspec import Struct

from hearsay.base.errors import BadInput, EnvironmentFailure
from hearsay.base.exit_codes import ExitCode
from hearsay.base.files import read_input, wrap_os_errors, write_atomically
from hearsay.base.stored_data import formats
from hearsay.base.stored_data.documents import (
    read_document,
)
from hearsay.base.stored_data.format import UnknownVersion
from hearsay.campaign.code_changes.changed_lines import ChangedLines
from hearsay.campaign.code_changes.code_under_test import CodeUnderTest
from hearsay.campaign.failures.earlier_failures import EarlierFailure
from hearsay.campaign.failures.known_failures import KnownFailure
from hearsay.campaign.sampling.values import Choices
from hearsay.campaign.spec import Spec
from hearsay.campaign.task import Task
from hearsay.checker.metrics.impact import Impact
from hearsay.checker.verdicts.causes import RULES, Cause
from hearsay.checker.verdicts.severity import Severity
from hearsay.store.run_warnings import RunWarning, WarningKind
from hearsay.system_under_test.programs.processes.line_coverage import Line

NO_EFFECT: Final = "no-effect"
"""The verdict of a run that passed every check, but in which no fault took effect.

Such a run proves nothing, but chance makes a few in every large campaign. So they are counted
apart, and only too many of them make the campaign inconclusive.
"""

TOLERATED: Final = "inconclusive (tolerated)"
"""The verdict of any other run whose cause ``verdicts.causes.RULES`` tolerates.  It is kept."""

KNOWN: Final = "known"
"""The verdict of an invalid run, whose signatures are all known, and whose checks all ended."""


class EndReason(Enum):
    """Why a campaign has ended."""

    COMPLETE = "complete"
    BUDGET_SPENT = "budget spent"
    ENOUGH_FAILURES = "enough failures"
    INTERRUPTED = "interrupted"
    ERROR = "error"
    """The disk was full, the workers were lost, or Hearsay has a bug."""
    CANNOT_RUN = "cannot run"
    """The system does not start.  This is final: resumed, the campaign would count those runs."""

    @property
    def is_resumable(self) -> bool:
        return self in (EndReason.INTERRUPTED, EndReason.ERROR)


class TaskResult(Struct, frozen=True, kw_only=True, tag="Ran"):
    """The result of a task.

    Attributes:
        verdict: "valid", "invalid", "inconclusive", ``KNOWN``, ``NO_EFFECT``, ``TOLERATED``, or
            "environment" if it could not be run.
        sentence: The verdict as a sentence.
        description: The same without the word for the verdict; empty if it could not be run.
        cause: Why the run could not be made or checked, if so: an error, or "time limit".
        found: The signatures that are not known, that of the headline first.
        replay: The command that replays the stored run, if it is invalid.
        severity: That of the headline, if the run is invalid.
        signatures: All signatures, known or not.
        proposed: The signatures with which a further entry would make the run known; general ones
            wherever they suffice.
        loss_causes: The faults that this entry must name, if it allows lost writes.
        faults: The kinds of faults that were injected, each once, in alphabetical order.
        run: The run's path relative to the run store, or empty if the run was not kept.
        seconds: The time that the task took, including the checks.
        workload, requested_faults: The run's ``--workload`` and ``--faults``, whoever chose them.
        calls: The number of successful calls in its history.
        goals: What a live run was to test, such as "power faults", and whether it did.
        impact: What its faults did.
        calls_requested: The number of calls that the rate of a live run asks for between faults.
        warnings: The warnings of a live run.
        programs: The files with the code of its nodes.
        is_bad_input: True if it could not be run for an error in the user's code or options.
        logs: The path, like ``run``, of a run that ended in an error.  It is kept for its logs.
        at: The age of the campaign in seconds when this result came.
        checked: The checkers that came to a verdict on the system.
        invariants: The invariants that were checked.
        evidence: The proof of the first of ``found``.
        known: The indexes of the known failures that the run showed.
        near_misses: For each known failure that resembles one of ``found``, what differs.
        sizes: The options that the campaign has set to suit the system's failovers and speed.
        is_overloaded: True if the run is tolerated, because the campaign chose too high a rate.
        executed: Those of ``RunJob.lines`` that it executed; ``None`` if it was not measured.
    """

    task: int
    verdict: str
    sentence: str
    description: str = ""
    found: tuple[str, ...]
    faults: tuple[str, ...]
    run: str
    seconds: float
    cause: str = ""
    workload: str = ""
    requested_faults: tuple[str, ...] = ()
    calls: int = 0
    goals: dict[str, bool] = {}
    impact: Impact | None = None
    calls_requested: int = 0
    warnings: tuple[RunWarning, ...] = ()
    programs: tuple[str, ...] = ()
    is_bad_input: bool = False
    logs: str = ""
    at: float = 0.0
    checked: tuple[str, ...] = ()
    invariants: tuple[str, ...] = ()
    evidence: tuple[str, ...] = ()
    replay: str = ""
    severity: Severity = Severity.WRONG_ANSWER
    signatures: tuple[str, ...] = ()
    proposed: tuple[str, ...] = ()
    loss_causes: tuple[str, ...] = ()
    known: tuple[int, ...] = ()
    near_misses: tuple[str, ...] = ()
    sizes: dict[str, float] = {}
    is_overloaded: bool = False
    executed: frozenset[Line] | None = None

    @property
    def key(self) -> tuple[str, int, int]:
        return "ran", self.task, 0

    @property
    def has_failed(self) -> bool:
        """Return whether the summary lists the run; an inconclusive one counts, too."""
        return self.verdict not in {"valid", KNOWN, NO_EFFECT}

    @property
    def is_cut_short(self) -> bool:
        return any(warning.kind is WarningKind.CUT_SHORT for warning in self.warnings)

    @property
    def is_conclusive(self) -> bool:
        return self.verdict in {"valid", "invalid", KNOWN}


class RerunResult(Struct, frozen=True, kw_only=True, tag="RanAgain"):
    """The result of repeating a campaign's failed run; ``attempt`` counts from 1."""

    task: int
    attempt: int
    verdict: str
    found: tuple[str, ...]
    run: str
    seconds: float

    @property
    def key(self) -> tuple[str, int, int]:
        return "ran again", self.task, self.attempt


class ShrinkJobResult(Struct, frozen=True, kw_only=True, tag="Shrunk"):
    """The result of shrinking a task that failed.

    Attributes:
        shape: The kinds of faults that the failure needs, in order of time.
        story: The steps of the shrunk run in words.
        run: The shrunk run's path relative to the run store, or empty.
        problem: The reason why there is no shrunk run, or empty.
        failures, trials: A shrunk live run failed in ``failures`` of ``trials`` trials.
        is_unfinished: True if the search had to stop early, usually for lack of time.
    """

    task: int
    shape: tuple[str, ...]
    story: tuple[str, ...]
    run: str
    problem: str
    seconds: float
    failures: int = 1
    trials: int = 1
    is_unfinished: bool = False

    @property
    def key(self) -> tuple[str, int, int]:
        return "shrunk", self.task, 0


class CanaryResult(Struct, frozen=True, kw_only=True, tag="Canary"):
    """The result of running nodes with a known bug, to prove that the checkers notice it.

    ``seed`` is the seed of the run that caught the bug, or ``None`` if no run did.
    """

    bug: str
    seed: int | None
    found: tuple[str, ...]
    runs: int
    seconds: float

    @property
    def is_caught(self) -> bool:
        return self.seed is not None

    @property
    def key(self) -> tuple[str, int, int]:
        return "canary", 0, 0


Record: TypeAlias = TaskResult | RerunResult | ShrinkJobResult | CanaryResult

EXIT_CODES: Final = {
    "valid": ExitCode.VALID,
    "invalid": ExitCode.INVALID,
    "inconclusive": ExitCode.INCONCLUSIVE,
    "environment": RULES[Cause.NOT_RUN].exit_code,
}


class CampaignRecord(Struct, frozen=True, kw_only=True):
    """The contents of ``campaign.json``.

    ``text`` is the campaign file's content and the options, and ``spec`` their parsed form.
    Wherever the file says ``seeds = {fresh = N}``, the N seeds count up from ``first_fresh``.
    ``spec``, ``first_fresh``, ``choices`` and ``earlier`` determine all runs.  Without a
    campaign file, ``file`` is empty.  ``commit`` is Hearsay's own.
    """

    file: str
    text: str
    spec: Spec
    first_fresh: int
    started: str
    commit: str | None
    choices: tuple[Choices, ...] = ()
    known: tuple[KnownFailure, ...] = ()
    earlier: tuple[EarlierFailure, ...] = ()
    subject: CodeUnderTest = CodeUnderTest()
    changes: ChangedLines | None = None


@dataclass(slots=True)
class CampaignResults:
    """A campaign's records, keyed by task number.

    If a job has several records, the first counts; but a violation replaces any other verdict.
    """

    by_task: dict[int, TaskResult] = field(default_factory=dict)
    reruns: dict[int, list[RerunResult]] = field(default_factory=dict)
    shrunk: dict[int, ShrinkJobResult] = field(default_factory=dict)
    canary: CanaryResult | None = None
    _seen_keys: set[tuple[str, int, int]] = field(default_factory=set)

    def add(self, record: Record) -> bool:
        """Add a job's result unless that job already has one; return whether it was added."""
        if record.key in self._seen_keys and not self._is_first_violation(record):
            return False
        self._seen_keys.add(record.key)
        match record:
            case TaskResult():
                self.by_task[record.task] = record
            case RerunResult():
                self.reruns.setdefault(record.task, []).append(record)
            case ShrinkJobResult():
                self.shrunk[record.task] = record
            case CanaryResult():
                self.canary = record
            case _:
                assert_never(record)
        return True

    def _is_first_violation(self, record: Record) -> bool:
        # Suppose that a worker dies, and that Dask makes its run again, which is valid this time.
        # The files of the first run are checked later, and may prove a violation.
        if not isinstance(record, TaskResult) or record.verdict != "invalid":
            return False
        return self.by_task[record.task].verdict != "invalid"

    def has_come_back(self, signature: str, retry: Task, tasks: Sequence[Task]) -> bool:
        """Return whether a run with the same options of the user as ``retry`` had ``signature``."""
        return any(
            signature in result.signatures and tasks[number].fixed == retry.fixed
            for number, result in self.by_task.items()
        )

    @property
    def run_names(self) -> frozenset[str]:
        """Return the names of all runs that the records refer to."""
        names = [result.run for result in self.by_task.values()]
        names += [result.logs for result in self.by_task.values()]
        names += [rerun.run for attempts in self.reruns.values() for rerun in attempts]
        names += [shrunk.run for shrunk in self.shrunk.values()]
        return frozenset(filter(None, names))

    @property
    def seconds(self) -> float:
        """Return the seconds spent so far on runs, repetitions, shrinking and the canary."""
        records: list[Record] = [*self.by_task.values()]
        for attempts in self.reruns.values():
            records += attempts
        records += self.shrunk.values()
        if self.canary is not None:
            records.append(self.canary)
        return sum(record.seconds for record in records)


class CampaignDirectory:
    """The files of one campaign, locked: only one process at a time can run it."""

    def __init__(self, path: Path) -> None:
        """Lock the existing directory ``path``.

        Raises:
            CampaignLocked: Another process runs this campaign.
            EnvironmentFailure: The directory cannot be opened or locked.
        """
        self.path = path
        try:
            self._lock_fd = os.open(path, os.O_RDONLY)
        except OSError as error:
            raise EnvironmentFailure(f"{path}: {error.strerror}") from error
        try:
            fcntl.flock(self._lock_fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError as error:
            os.close(self._lock_fd)
            if isinstance(error, BlockingIOError):
                raise CampaignLocked(f"{path}: another process is running this campaign") from error
            raise EnvironmentFailure(f"{path}: cannot be locked: {error.strerror}") from error
        self._records_fd: int | None = None
        self._unwritten = b""

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        if self._records_fd is not None:
            os.close(self._records_fd)
        os.close(self._lock_fd)

    @property
    def name(self) -> str:
        """Return the name by which runs refer to this campaign: "nightly/20261128T021700Z"."""
        return f"{self.path.parent.name}/{self.path.name}"

    @property
    def store(self) -> Path:
        return self.path.parents[2]

    @property
    def record(self) -> Path:
        return self.path / "campaign.json"

    @property
    def records(self) -> Path:
        return self.path / "records.jsonl"

    @property
    def summary(self) -> Path:
        return self.path / "summary.json"

    @property
    def page(self) -> Path:
        return self.path / "summary.html"

    @property
    def junit(self) -> Path:
        return self.path / "junit.xml"

    @property
    def markdown(self) -> Path:
        return self.path / "summary.md"

    @property
    def tests(self) -> Path:
        return self.path / "tests"

    def read_findings(self) -> CampaignResults:
        """Read all records.  If a crash left the last line incomplete, remove it from the file.

        Raises:
            BadInput: Another line is malformed or of an unknown version, or the file is a link.
        """
        if self.records.is_symlink():
            raise BadInput(
                f"{self.records}: is a link; leave out --resume to start the campaign anew"
            )
        results = CampaignResults()
        try:
            data = read_input(self.records)
        except FileNotFoundError:
            return results

        complete_bytes = data.rfind(b"\n") + 1
        for number, line in enumerate(data[:complete_bytes].splitlines(), start=1):
            try:
                results.add(formats.CAMPAIGN_RESULT.decode(line, Record))
            except (
                UnknownVersion,
                msgspec.DecodeError,
                UnicodeDecodeError,
                RecursionError,
            ) as error:
                raise BadInput(f"{self.records}:{number}: {error}") from error

        # Only now, so that a file which is refused stays as it is.
        if complete_bytes < len(data):
            os.truncate(self.records, complete_bytes)
        return results

    def append(self, record: Record) -> None:
        """Write a record and sync it to disk.

        Raises:
            EnvironmentFailure: That has failed.  The next ``append`` or ``flush`` tries it again.
        """
        self._unwritten += formats.CAMPAIGN_RESULT.encode(record) + b"\n"
        self.flush()

    def flush(self) -> None:
        """Write what ``append`` could not; raise ``EnvironmentFailure`` if that fails again."""
        if not self._unwritten:
            return
        with wrap_os_errors(self.records):
            if self._records_fd is None:
                flags = os.O_WRONLY | os.O_APPEND | os.O_CREAT
                self._records_fd = os.open(self.records, flags, 0o644)
            while self._unwritten:  # A full disk may take only a part of a line.
                written = os.write(self._records_fd, self._unwritten)
                self._unwritten = self._unwritten[written:]
            os.fsync(self._records_fd)

    def write(self, path: Path, data: bytes) -> None:
        """Write a file atomically; raise ``EnvironmentFailure`` if that fails."""
        with wrap_os_errors(path):
            write_atomically(path, data)


class CampaignLocked(EnvironmentFailure):
    """Another process has the campaign open."""


def read_campaign(path: Path) -> CampaignRecord:
    """Read ``campaign.json``; raise ``BadInput`` if it is missing, malformed or too new."""
    return read_document(path / "campaign.json", formats.CAMPAIGN, CampaignRecord)


def pending_tasks(tasks: Iterable[Task], results: CampaignResults) -> list[Task]:
    """Return the planned runs that have no result yet, in the order given."""
    return [task for task in tasks if task.number not in results.by_task]
