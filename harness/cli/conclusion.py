"""The common ending of every command that judges a run."""

from __future__ import annotations

from rich.console import Console

from hearsay.checker.reasons import reasons_of
from hearsay.checker.verdict import Invalid
from hearsay.harness.cli.planted_bug import styled
from hearsay.harness.cli.words import FAULTS_MAX, failure_lines, fault_lines, reason_lines
from hearsay.harness.exit_codes import ExitCode, of_verdict
from hearsay.harness.judging.analysis import Analysis
from hearsay.harness.report.from_run import store_verdict
from hearsay.harness.run.store import RunDirectory, RunStore
from hearsay.harness.run.verdict_file import sentence
from hearsay.histories.quantities import counted


def conclude(store: RunStore, run: RunDirectory, analysis: Analysis, console: Console) -> ExitCode:
    """Store the verdict, write the report, print a summary, and return the exit code.

    The summary of an invalid run fits on one screen; ``hearsay show`` and ``explain`` say more.
    """
    stored = store_verdict(store, run, analysis)
    analysis = stored.analysis
    verdict = analysis.verdict
    for warning in analysis.warnings:
        console.print(f"warning: {warning}", style="yellow", markup=False)
    console.print(_statistics_line(analysis), markup=False)
    is_invalid = isinstance(verdict, Invalid)
    if not is_invalid:
        for line in reason_lines(reasons_of(analysis.history)):
            console.print(line, markup=False)
    for line in fault_lines(analysis.events, 1 if is_invalid else FAULTS_MAX):
        console.print(line, style="yellow", markup=False)
    said, style = styled(verdict, sentence(verdict), analysis.record.config.bug)
    console.print(said, style=style, markup=False)
    code = of_verdict(verdict)
    if code is not ExitCode.VALID:
        others = f"hearsay explain {run.path}"
        for line in failure_lines(analysis.verdicts, analysis.history, others):
            console.print(line, markup=False)
    if stored.unsaved:
        note = f"The verdict was not saved: {stored.unsaved}"
        console.print(note, style="yellow", markup=False)
    console.print(f"report  {stored.report}", markup=False)
    if code is not ExitCode.VALID:
        console.print(f"repeat  {analysis.record.command}", markup=False)
    return code


def _statistics_line(analysis: Analysis) -> str:
    """Return the counts of operations and faults, and the longest outage if any, in one line."""
    counts = analysis.stats.counts
    outage = max((window.length for window in analysis.stats.unavailable), default=0)
    unanswered = f"; up to {outage / 1e9:.1f} s without an answer" if outage else ""
    faults = counted(len(analysis.history.suffered), "fault")
    return (
        f"{counted(counts.total, 'operation')}: {counts.ok:,} ok, {counts.failed:,} failed,"
        f" {counts.unknown:,} unknown; {faults}{unanswered}"
    )
