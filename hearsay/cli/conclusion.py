"""The last step of commands that judge a run: print a summary."""

from __future__ import annotations

import shlex
from collections.abc import Sequence

from rich.console import Console

from hearsay.base.exit_codes import ExitCode
from hearsay.checker.outages import describe_longest
from hearsay.checker.reasons import reasons_of
from hearsay.checker.stats import outages_by_service, stats
from hearsay.checker.verdict import Invalid, Valid
from hearsay.cli.planted_bugs import style_verdict
from hearsay.histories.quantities import format_count
from hearsay.library.judged_run import JudgedRun
from hearsay.report.text import (
    failure_lines,
    fault_lines,
    metric_lines,
    reason_lines,
)
from hearsay.runs.verdict_file import sentence


def conclude(run: JudgedRun, console: Console, more: Sequence[str] = ()) -> ExitCode:
    """Print a summary of a run, and return its exit code.

    ``more`` holds extra lines to print at the end.  Of an invalid run only the first violation is
    shown; ``hearsay explain`` prints the full details.
    """
    verdict = run.overall
    path = shlex.quote(str(run.path))
    counts = _statistics_lines(run)
    warnings = [f"warning: {it}" for it in run.warnings]
    if not isinstance(verdict, Invalid):
        counts += [*metric_lines(run.metrics), *reason_lines(reasons_of(run.history))]
        warnings[:0] = fault_lines(run.events)
    said, style = style_verdict(verdict, sentence(verdict), run.options.bug)
    proof = failure_lines(run.verdicts, run.history, f"hearsay explain {path}")
    unsaved = [f"The verdict was not saved: {run.unsaved}"] if run.unsaved else []
    last = run.report_lines()
    last += [f"log     hearsay log {path}"] if isinstance(verdict, Invalid) and run.path else []
    last += [] if isinstance(verdict, Valid) else [f"repeat  {run.command}"]
    parts = (counts, ""), (warnings, "yellow"), ([said], style), (proof, ""), (unsaved, "yellow")
    for lines, colour in (*parts, (last, ""), (more, "")):
        for line in lines:
            console.print(line, style=colour)
    if run.incomplete is not None:
        console.print(f"The run is incomplete: {run.incomplete.reason}.", style="yellow")
    return run.exit_code


def _statistics_lines(run: JudgedRun) -> list[str]:
    """Return the counts of operations and faults, the longest outage, and what faults did."""
    measured = stats(run.history)
    counts = measured.counts
    apart = outages_by_service(run.history)
    outages = (measured.unavailable, apart["reads"], apart["changes"])
    longest = (max((window.length for window in windows), default=0) for windows in outages)
    unanswered = describe_longest("outage", *longest)
    faults = format_count(len(run.history.effective_faults), "fault")
    said = (
        f"{format_count(counts.total, 'operation')}: {counts.ok:,} ok, {counts.failed:,} failed,"
        f" {counts.unknown:,} unknown"
    )
    if run.impact is not None and run.impact.faults:
        return [said + unanswered, str(run.impact)]
    return [f"{said}; {faults}{unanswered}{run.impact.longest_stall if run.impact else ''}"]
