"""The last step of commands that judge a run: print a summary."""

from __future__ import annotations

import shlex
from collections.abc import Sequence

from rich.console import Console

from hearsay.base.errors import ExitCode
from hearsay.checker.reasons import reasons_of
from hearsay.checker.stats import stats
from hearsay.checker.verdict import Invalid, Valid, Verdict
from hearsay.cli.terminal import screen_width
from hearsay.histories.quantities import format_count
from hearsay.library.judged_run import JudgedRun
from hearsay.report.text import (
    COLOURS,
    FAULTS_MAX,
    SCREEN_ROWS,
    failure_lines,
    fault_lines,
    figure_lines,
    omission_lines,
    reason_lines,
    scope_lines,
)
from hearsay.report.wording import in_rows, rows_of
from hearsay.runs.system_table import BUILT_IN, bugs_of
from hearsay.runs.verdict_file import sentence, word


def conclude(run: JudgedRun, console: Console, more: Sequence[str] = ()) -> ExitCode:
    """Print a summary of a run, and return its exit code.

    ``more`` holds extra lines to print at the end.  For an invalid run, the output is cut to fit on
    one screen; ``hearsay explain`` prints the full details.
    """
    verdict = run.overall
    is_invalid = isinstance(verdict, Invalid)
    width = screen_width(console)
    counts = [_statistics_line(run), *figure_lines(run.figures)]
    counts += [] if is_invalid else reason_lines(reasons_of(run.history))
    vain = list(fault_lines(run.events, 1 if is_invalid else FAULTS_MAX))
    warnings = [f"warning: {warning}" for warning in run.warnings]
    said, style = style_verdict(verdict, sentence(verdict), run.options.bug)
    if is_invalid:
        vain, said = [in_rows(line, 1, width) for line in vain], in_rows(said, 4, width)
    unsaved = [f"The verdict was not saved: {run.unsaved}"] if run.unsaved else []
    proof, last = list(omission_lines(run.verdicts)), run.report_lines()
    if not isinstance(verdict, Valid):
        last.append(f"repeat  {run.command}")
        scope = list(scope_lines(run.verdicts))
        if is_invalid and len(scope) > 1:  # Some were not checked; ``explain`` has the whole list.
            last[:0] = [in_rows(line, 1, width) for line in scope]
        left = SCREEN_ROWS - rows_of(
            [*counts, *vain, *warnings, said, *unsaved, *last, *more], width
        )
        others = f"hearsay explain {shlex.quote(str(run.path))}"
        proof = failure_lines(run.verdicts, run.history, others, width=width, rows_max=left)
    parts = (counts, ""), (vain + warnings, "yellow"), ([said], style), (proof, "")
    for lines, colour in (*parts, (unsaved, "yellow"), (last, ""), (more, "")):
        for line in lines:
            console.print(line, style=colour)
    if run.incomplete is not None:
        console.print(f"The run is incomplete: {run.incomplete.reason}.", style="yellow")
    return run.exit_code


def _statistics_line(run: JudgedRun) -> str:
    """Return the counts of operations and faults, and the longest outage if any, in one line."""
    measured = stats(run.history)
    counts = measured.counts
    outage = max((window.length for window in measured.unavailable), default=0)
    unanswered = f"; longest outage {outage / 1e9:.1f} s" if outage else ""
    faults = format_count(len(run.history.suffered), "fault")
    return (
        f"{format_count(counts.total, 'operation')}: {counts.ok:,} ok, {counts.failed:,} failed,"
        f" {counts.unknown:,} unknown; {faults}{unanswered}"
    )


# --------------------------------------------------------------------------------------
# List the planted bugs, and tell the user when a run did not detect one.


def list_bugs(console: Console) -> ExitCode:
    """Print the name of each bug, and what it does."""
    for name, bug in bugs_of(BUILT_IN).items():
        console.print(f"{name:20}  {bug.summary}")
    return ExitCode.VALID


def style_verdict(verdict: Verdict, said: str, bug: str | None) -> tuple[str, str]:
    """Return (text, rich style) for printing ``verdict``; ``said`` is its one-line summary.

    A valid verdict despite a planted ``bug`` means that the bug went unnoticed.  The text then also
    says what triggers the bug, and has the colour of an inconclusive verdict.
    """
    if bug is None or not isinstance(verdict, Valid):
        return said, f"bold {COLOURS[word(verdict)]}"
    return f"{unseen(bug)}\n{said}", COLOURS["inconclusive"]


def unseen(bug: str, where: str = "this run") -> str:
    """Return a message that says that a planted bug went undetected, and what triggers it.

    ``where`` names the runs that missed it, such as "any of these runs".
    """
    needs = bugs_of(BUILT_IN)[bug].needs
    return f"The planted bug {bug} was not detected in {where}. It needs {needs}."
