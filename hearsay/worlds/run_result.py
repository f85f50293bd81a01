"""``RunResult``: a finished run with its verdict, as ``hearsay.run`` returns it."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Self

from hearsay.analysis.stored_run import analyze
from hearsay.base.errors import BadInput
from hearsay.base.exit_codes import ExitCode, worst
from hearsay.checker.interface.base import Budget
from hearsay.checker.metrics.impact import Impact
from hearsay.checker.metrics.metrics import LIMIT_EXCEEDED
from hearsay.checker.verdicts.reasons import reasons_of
from hearsay.checker.verdicts.verdict import Valid, Verdict, is_user_error
from hearsay.histories.calls.user_calls import restore_calls
from hearsay.histories.cluster.event import FaultBegan
from hearsay.options.options import RunOptions
from hearsay.options.user_objects import NO_OBJECTS, UserObjects
from hearsay.options.workload_file import workload_of
from hearsay.report.result import Result
from hearsay.report.text import reason_lines
from hearsay.report.wording import describe_planted_bugs
from hearsay.report.writing import store_verdict, without_storing
from hearsay.store.incomplete import Incomplete
from hearsay.store.project import resolve_for_looking
from hearsay.store.run_warnings import RunWarning, WarningKind
from hearsay.store.store import RunDirectory, RunStore
from hearsay.store.verdict_file import exit_code_of
from hearsay.workloads.base import Workload


@dataclass(frozen=True, slots=True, kw_only=True, repr=False, eq=False)
class RunResult(Result):
    """The run that `run` returns.  It is a `Result`, and so is true only if the run is valid.

    It has the `history`, the path of the `report`, and the `command` that repeats it.

    Attributes:
        options: The options with which it was made, such as `options.seed`.
        directory: Its files (see `path`); `None` if they were not kept.
        impact: What its faults did: `impact.failovers`, `impact.restarts` ...
        incomplete: The `reason` why it ended early, if it did.
        unsaved: The reason why its verdict could not be stored; else "".
        typed_warnings: The `warnings`, each with its `kind` and its `text`.
    """

    options: RunOptions
    directory: RunDirectory | None = None
    impact: Impact | None = None
    incomplete: Incomplete | None = None
    unsaved: str = ""
    typed_warnings: tuple[RunWarning, ...] = ()

    @property
    def verdict(self) -> Self:
        """The verdict: the run itself, since it is a `Result`."""
        return self

    @property
    def path(self) -> Path | None:
        """The directory with its journal, its report and the logs of its nodes."""
        return None if self.directory is None else self.directory.path

    @property
    def faults(self) -> tuple[str, ...]:
        """The kinds of the faults that were injected, each once, in alphabetical order."""
        return tuple(sorted(set(self.fault_sequence)))

    @property
    def fault_sequence(self) -> tuple[str, ...]:
        """The kind of each fault that was injected, in the order of time."""
        return tuple(event.kind for event in self.events if isinstance(event, FaultBegan))

    @property
    def exit_code(self) -> ExitCode:
        """The command's exit code; never 0 for a run that is incomplete."""
        code = exit_code_of(self.overall)
        return code if self.incomplete is None else worst((code, self.incomplete.code))

    @property
    def has_user_error(self) -> bool:
        """True if an error in your code has kept the run from a verdict; `message` names it."""
        return is_user_error(self.overall)

    @property
    def stack_traces(self) -> list[str]:
        """The `warnings` about stack traces in the nodes' logs.  A valid run has none."""
        return [text for kind, text in self.typed_warnings if kind is WarningKind.STACK_TRACE]

    def shrink_lines(self) -> list[str]:
        """Return a line with the command that shrinks the run, if it is stored and invalid."""
        # That a part of the run exceeds a limit on the whole would explain nothing.
        only_exceeds_limits = all(anomaly.kind == LIMIT_EXCEEDED for anomaly in self.anomalies)
        if only_exceeds_limits or self.directory is None:
            return []
        return [f"shrink  {self.directory.command('shrink')}"]

    def debug_lines(self) -> list[str]:
        """Return a line with the command that debugs the run, if it is simulated and invalid."""
        return debug_lines(self.directory) if self.anomalies and self.directory else []

    def _headlines(self) -> Iterator[str]:
        if planted := describe_planted_bugs([self.options.bug]):
            yield planted
        yield self.message

    def _lines(self) -> Iterator[str]:
        if not self.has_user_error:  # Else the message has the cause, and the rest follows from it.
            yield from Result._lines(self)  # noqa: SLF001  ``super()`` does not work with slots.
            if not self.anomalies:  # A client's exceptions show only here.
                yield from reason_lines(reasons_of(self.history))
            if self.incomplete is not None:
                yield f"The run is incomplete: {self.incomplete.reason}."
        if self.path is not None:
            yield f"run     {self.path}"
        yield from self.shrink_lines()
        yield from self.debug_lines()
        if self.command:
            yield f"repeat  {self.command}"

    def _render_report(self) -> str:
        if self.report is not None and self.report.is_file():
            return self.report.read_text(encoding="utf-8")
        return Result._render_report(self)  # noqa: SLF001  The same.


def analyze_run(
    store: RunStore,
    run: RunDirectory,
    budget: Budget,
    *,
    save: bool = True,
    save_valid: bool = True,
    objects: UserObjects = NO_OBJECTS,
) -> RunResult:
    """Check a stored run from its files; if ``save``, store its verdict and write its report.

    Without ``save_valid``, a valid run gets neither, because the caller is going to delete it.

    Raises:
        BadInput, HistoryError: See ``analyze``.
    """
    analysis = analyze(run, budget, objects=objects)
    save = save and (save_valid or not isinstance(analysis.verdict, Valid))
    stored = store_verdict(store, run, analysis) if save else without_storing(analysis)
    return RunResult(
        verdicts=stored.analysis.verdicts,
        history=restore_calls(analysis.history, analysis.workload),
        metrics=analysis.metrics,
        events=analysis.events,
        warnings=analysis.warning_texts,
        typed_warnings=analysis.warnings,
        command=analysis.record.command,
        report=run.report if save and not stored.report_error else None,
        no_report=stored.report_error,
        options=analysis.record.options,
        directory=run,
        impact=analysis.impact,
        unsaved=stored.save_error,
        _checkers=analysis.checkers,
    )


def debug_lines(run: RunDirectory) -> list[str]:
    """Return a line with the command that debugs an invalid run, if it is a simulated one."""
    with suppress(BadInput):  # The run may have been pruned since.
        if run.read_record().is_simulated:
            return [f"debug   {run.command('replay', '--pdb')}"]
    return []


def verdicts_without_workload(run: RunDirectory, budget: Budget) -> Mapping[str, Verdict]:
    """Return the verdicts on a stored run that do not depend on its workload's checkers."""
    return analyze(run, budget, with_workload=False).verdicts


def user_workload_of(run: RunDirectory) -> Workload | None:
    """Return the workload of a run if it is a user's, which the journal alone cannot load."""
    options = resolve_for_looking(run).read_record().options
    return workload_of(options) if options.workload_place else None
