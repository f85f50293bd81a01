"""The common ending of every command that judges a run."""

from __future__ import annotations

from typing import Final

from rich.console import Console

from hearsay.checker.reasons import reasons_of
from hearsay.checker.verdict import Invalid
from hearsay.harness.cli.planted_bug import styled
from hearsay.harness.cli.terminal import WIDTH_OF_FILES
from hearsay.harness.cli.words import (
    FAULTS_MAX,
    SCREEN_ROWS,
    failure_lines,
    fault_lines,
    in_rows,
    reason_lines,
    rows_of,
)
from hearsay.harness.exit_codes import ExitCode, of_verdict
from hearsay.harness.judging.analysis import Analysis
from hearsay.harness.report.from_run import store_verdict
from hearsay.harness.run.store import RunDirectory, RunStore
from hearsay.harness.run.verdict_file import sentence
from hearsay.histories.quantities import counted

_WIDTH_OF_SCREENS: Final = 120
_WIDTH_MIN: Final = 60
"""In a narrower terminal, the summary takes more rows rather than lose its meaning."""


def conclude(store: RunStore, run: RunDirectory, analysis: Analysis, console: Console) -> ExitCode:
    """Store the verdict, write the report, print a summary, and return the exit code.

    The summary of an invalid run fits on one screen; ``hearsay show`` and ``explain`` say more.
    """
    stored = store_verdict(store, run, analysis)
    analysis = stored.analysis
    verdict = analysis.verdict
    for warning in analysis.warnings:
        console.print(f"warning: {warning}", style="yellow", markup=False)
    code = of_verdict(verdict)
    is_invalid = isinstance(verdict, Invalid)
    # Output that goes to a file or a pipe is most often read on a screen, too.
    width = max(console.width if console.width < WIDTH_OF_FILES else _WIDTH_OF_SCREENS, _WIDTH_MIN)
    counts = [_statistics_line(analysis)]
    counts += [] if is_invalid else reason_lines(reasons_of(analysis.history))
    vain = list(fault_lines(analysis.events, 1 if is_invalid else FAULTS_MAX))
    said, style = styled(verdict, sentence(verdict), analysis.record.config.bug)
    if is_invalid:
        vain, said = [in_rows(line, 1, width) for line in vain], in_rows(said, 4, width)
    unsaved = [f"The verdict was not saved: {stored.unsaved}"] if stored.unsaved else []
    proof, last = [], [f"report  {stored.report}"]
    if code is not ExitCode.VALID:
        last.append(f"repeat  {analysis.record.command}")
        left = SCREEN_ROWS - rows_of([*counts, *vain, said, *unsaved, *last], width)
        others = f"hearsay explain {run.path}"
        proof = failure_lines(
            analysis.verdicts, analysis.history, others, width=width, rows_max=left
        )
    parts = (counts, ""), (vain, "yellow"), ([said], style), (proof, ""), (unsaved, "yellow")
    for lines, colour in (*parts, (last, "")):
        for line in lines:
            console.print(line, style=colour, markup=False)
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
