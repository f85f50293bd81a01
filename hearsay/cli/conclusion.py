"""The last step of commands that judge a run: store the verdict, and print a summary."""

from __future__ import annotations

from collections.abc import Sequence

from rich.console import Console

from hearsay.checker.reasons import reasons_of
from hearsay.checker.verdict import Invalid
from hearsay.cli.planted_bug import style_verdict
from hearsay.cli.terminal import screen_width
from hearsay.exit_codes import ExitCode, of_verdict
from hearsay.histories.quantities import format_count
from hearsay.judging.analysis import Analysis
from hearsay.report.from_run import store_verdict
from hearsay.report.text import (
    FAULTS_MAX,
    SCREEN_ROWS,
    failure_lines,
    fault_lines,
    in_rows,
    reason_lines,
    rows_of,
)
from hearsay.runs.store import RunDirectory, RunStore
from hearsay.runs.verdict_file import sentence


def conclude(
    store: RunStore,
    run: RunDirectory,
    analysis: Analysis,
    console: Console,
    more: Sequence[str] = (),
) -> ExitCode:
    """Store the verdict, write the report, print a summary, and return the exit code.

    ``more`` holds extra lines to print at the end.  For an invalid run, the output is cut to fit on
    one screen; ``hearsay show`` and ``hearsay explain`` print the full details.
    """
    stored = store_verdict(store, run, analysis)
    analysis = stored.analysis
    verdict = analysis.verdict
    code = of_verdict(verdict)
    is_invalid = isinstance(verdict, Invalid)
    width = screen_width(console)
    counts = [_statistics_line(analysis)]
    counts += [] if is_invalid else reason_lines(reasons_of(analysis.history))
    vain = list(fault_lines(analysis.events, 1 if is_invalid else FAULTS_MAX))
    warnings = [f"warning: {warning}" for warning in analysis.warnings]
    said, style = style_verdict(verdict, sentence(verdict), analysis.record.options.bug)
    if is_invalid:
        vain, said = [in_rows(line, 1, width) for line in vain], in_rows(said, 4, width)
    unsaved = [f"The verdict was not saved: {stored.unsaved}"] if stored.unsaved else []
    proof, last = [], [f"report  {stored.report}"]
    if code is not ExitCode.VALID:
        last.append(f"repeat  {analysis.record.command}")
        left = SCREEN_ROWS - rows_of(
            [*counts, *vain, *warnings, said, *unsaved, *last, *more], width
        )
        others = f"hearsay explain {run.path}"
        proof = failure_lines(
            analysis.verdicts, analysis.history, others, width=width, rows_max=left
        )
    parts = (counts, ""), (vain + warnings, "yellow"), ([said], style), (proof, "")
    for lines, colour in (*parts, (unsaved, "yellow"), (last, ""), (more, "")):
        for line in lines:
            console.print(line, style=colour)
    return code


def _statistics_line(analysis: Analysis) -> str:
    """Return the counts of operations and faults, and the longest outage if any, in one line."""
    counts = analysis.stats.counts
    outage = max((window.length for window in analysis.stats.unavailable), default=0)
    unanswered = f"; longest outage {outage / 1e9:.1f} s" if outage else ""
    faults = format_count(len(analysis.history.suffered), "fault")
    return (
        f"{format_count(counts.total, 'operation')}: {counts.ok:,} ok, {counts.failed:,} failed,"
        f" {counts.unknown:,} unknown; {faults}{unanswered}"
    )
