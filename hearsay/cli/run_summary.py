"""The last step of commands that check a run: print a summary."""

from __future__ import annotations

import shlex
from collections.abc import Sequence

from rich.console import Console

from hearsay.base.exit_codes import ExitCode
from hearsay.checker.impact import describe_longest
from hearsay.checker.reasons import reasons_of
from hearsay.checker.stats import outages_by_service, stats
from hearsay.checker.verdict import Invalid, Valid
from hearsay.cli.planted_bugs import style_verdict
from hearsay.histories.formatting import format_count
from hearsay.library.run_result import RunResult
from hearsay.report.text import (
    failure_lines,
    ineffective_fault_lines,
    metric_lines,
    reason_lines,
)
from hearsay.report.versions import version_lines
from hearsay.runs.verdict_file import verdict_message


def print_run_summary(
    run: RunResult, console: Console, extra_lines: Sequence[str] = ()
) -> ExitCode:
    """Print a summary of a run, and return its exit code.

    ``extra_lines`` holds extra lines to print at the end.  Of an invalid run only the first
    violation is shown; ``hearsay explain`` prints the full details.
    """
    verdict = run.overall
    path = shlex.quote(str(run.path))
    counts = [*_statistics_lines(run), *version_lines(run.options, run.events)]
    warnings = [f"warning: {it}" for it in run.warnings]
    if not isinstance(verdict, Invalid):
        counts += [*metric_lines(run.metrics), *reason_lines(reasons_of(run.history))]
        warnings = [*ineffective_fault_lines(run.events), *warnings]
    message, style = style_verdict(verdict, verdict_message(verdict), run.options.bug)
    proof = failure_lines(run.verdicts, run.history, f"hearsay explain {path}")
    unsaved = [f"The verdict was not saved: {run.unsaved}"] if run.unsaved else []
    footer = run.report_lines()
    if isinstance(verdict, Invalid) and run.path:
        footer.append(f"log     hearsay log {path}")
    if not isinstance(verdict, Valid):
        footer.append(f"repeat  {run.command}")
    for lines, colour in (
        (counts, ""),
        (warnings, "yellow"),
        ([message], style),
        (proof, ""),
        (unsaved, "yellow"),
        (footer, ""),
        (extra_lines, ""),
    ):
        for line in lines:
            console.print(line, style=colour)
    if run.incomplete is not None:
        console.print(f"The run is incomplete: {run.incomplete.reason}.", style="yellow")
    return run.exit_code


def _statistics_lines(run: RunResult) -> list[str]:
    """Return the counts of operations and faults, the longest outage, and what faults did."""
    statistics = stats(run.history)
    counts = statistics.counts
    by_service = outages_by_service(run.history)
    outages = (statistics.unavailable, by_service["reads"], by_service["changes"])
    longest = (max((window.length for window in windows), default=0) for windows in outages)
    outage_text = describe_longest("outage", *longest)
    faults = format_count(len(run.history.effective_faults), "fault")
    message = (
        f"{format_count(counts.total, 'operation')}: {counts.ok:,} ok, {counts.failed:,} failed,"
        f" {counts.unknown:,} unknown"
    )
    if run.impact is not None and run.impact.faults:
        return [message + outage_text, str(run.impact)]
    return [f"{message}; {faults}{outage_text}{run.impact.longest_stall if run.impact else ''}"]
