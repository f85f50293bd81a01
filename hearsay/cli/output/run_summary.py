"""Print the result of a run: its verdict, the proof, and what to do next."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import asdict
from typing import Final

from rich.console import Console
from rich.table import Table

from hearsay.base.exit_codes import ExitCode
from hearsay.checker.metrics.longest_stall import longest_stall
from hearsay.checker.metrics.stats import stats
from hearsay.checker.verdicts.reasons import reasons_of
from hearsay.checker.verdicts.verdict import Inconclusive, Invalid, Valid
from hearsay.cli.output.planted_bugs import style_verdict
from hearsay.histories.history import FaultWindow, History
from hearsay.histories.text.formatting import format_count, list_names
from hearsay.report.text import (
    explanation_lines,
    failure_lines,
    ineffective_fault_lines,
    metric_lines,
    omission_lines,
    reason_lines,
)
from hearsay.report.versions import version_lines
from hearsay.store.run_warnings import WarningKind
from hearsay.worlds.run_result import RunResult

WARNINGS_MAX: Final = 3
"""Without ``--verbose``, warnings get at most this many lines."""
OK_SHARE_MIN: Final = 0.8
"""If a smaller share of a valid run's calls succeeded, the reasons of the others are shown.

The value is a guess.
"""


def print_run_summary(
    run: RunResult, console: Console, extra_lines: Sequence[str] = (), *, verbose: bool = False
) -> ExitCode:
    """Print the result of a run, followed by ``extra_lines``, and return its exit code.

    Unless ``verbose``, an invalid run shows only its ``Failure``, and an error in the user's
    code hides its consequences.
    """
    verdict = run.overall
    message, style = style_verdict(verdict, run.message, run.options.bug)
    console.print(message, style=style)
    has_details = verbose or not (isinstance(verdict, Invalid) or run.has_user_error)
    for line in _verdict_lines(run, verbose=verbose):
        console.print(line)
    _print_measurements(run, console, verbose=verbose, has_details=has_details)

    warnings = _warning_lines(run, has_details=has_details)
    for line in warnings if verbose else first_warnings(warnings):
        console.print(line, style="yellow")
    if run.has_user_error:
        console.print("If the system's answer caused this, see: hearsay docs system-file")
    elif run.incomplete is not None:
        console.print(f"The run is incomplete: {run.incomplete.reason}.", style="yellow")
    if run.unsaved:
        console.print(f"The verdict was not saved: {run.unsaved}", style="yellow")

    for line in (*_next_steps(run, verbose=verbose), *extra_lines):
        console.print(line)
    return run.exit_code


def summary_of(run: RunResult) -> dict[str, object]:
    """Return what ``--json`` says of a run, apart from the evidence for its verdict."""
    counts = stats(run.history).counts
    return {
        "run": str(run.path),
        "command": run.command,
        "seed": run.options.seed,
        "bug": run.options.bug,
        "verdict": run.word,
        "sentence": run.message,
        "notes": {
            name: verdict.note
            for name, verdict in run.verdicts.items()
            if isinstance(verdict, Valid)
        },
        "warnings": run.warnings,
        "operations": {"ok": counts.ok, "failed": counts.failed, "unknown": counts.unknown},
        "metrics": {name: asdict(metric) for name, metric in run.metrics.items()},
        "reasons": [asdict(reason) for reason in reasons_of(run.history)],
        "faults": [_fault_json(fault) for fault in run.history.faults],
    }


def first_warnings(warnings: Sequence[str]) -> Sequence[str]:
    """Return as many warnings as leave the verdict on the screen, and the number of the others."""
    if len(warnings) <= WARNINGS_MAX:
        return warnings
    rest = len(warnings) - WARNINGS_MAX + 1
    return [*warnings[: WARNINGS_MAX - 1], f"{rest} more warnings are on the HTML page."]


def _verdict_lines(run: RunResult, *, verbose: bool) -> Iterator[str]:
    if verbose:
        yield from explanation_lines(run.verdicts, run.history)
    elif isinstance(run.overall, Invalid):
        explain = "" if run.directory is None else run.directory.command("check", "--verbose")
        yield from failure_lines(run.verdicts, run.history, explain)
    else:
        yield from omission_lines(run.verdicts)


def _print_measurements(
    run: RunResult, console: Console, *, verbose: bool, has_details: bool
) -> None:
    """Print the statistics, the longest stall, the tables, and the versions that were tested."""
    if has_details:
        for line in _statistics_lines(run, verbose=verbose):
            console.print(line)

    stall = longest_stall(run.events, run.history)
    if stall.duration_ns and not run.has_user_error:
        # Below a diagnosis, the faults of an unrelated stall would read like further suspects.
        console.print(f"  The longest stall was {stall if has_details else stall.length}.")

    if verbose:
        console.print(_operation_table(run.history))
        if run.history.faults:
            console.print(_fault_table(run.history.faults))
    for line in version_lines(run.options, run.events):
        console.print(f"  {line}.")


def _statistics_lines(run: RunResult, *, verbose: bool) -> Iterator[str]:
    """Yield the numbers of operations and faults, and what the faults did."""
    counts = stats(run.history).counts
    yield (
        f"  {format_count(counts.total, 'operation')}: {counts.ok:,} ok, {counts.failed:,} failed,"
        f" {counts.unknown:,} unknown."
    )
    if verbose or not isinstance(run.overall, Valid) or counts.ok < OK_SHARE_MIN * counts.total:
        yield from (f"  {line}" for line in reason_lines(reasons_of(run.history)))
    if (impact := run.impact) is None:
        yield f"  {format_count(len(run.history.effective_faults), 'fault')}."
    else:
        service = impact.describe_service() if verbose and impact.faults else ""
        yield f"  {'; '.join(filter(None, (str(impact), service)))}."
    yield from metric_lines(run.metrics)


def _warning_lines(run: RunResult, *, has_details: bool) -> list[str]:
    texts: list[str] = []
    # These may show a bug or its cause, so they come first, and are shown even beside a proof.
    urgent = (WarningKind.STACK_TRACE, WarningKind.CONTRADICTING_POLLS, WarningKind.INTERFERENCE)
    for kind in urgent:
        texts += (warning.text for warning in run.typed_warnings if warning.kind is kind)
    if has_details:
        texts += (*ineffective_fault_lines(run.events), *run.warnings)
    return [f"warning: {text}" for text in dict.fromkeys(texts)]


def _next_steps(run: RunResult, *, verbose: bool) -> Iterator[str]:
    is_undecided = isinstance(run.overall, Inconclusive) and not run.has_user_error
    if is_undecided and run.directory is not None and not verbose:
        yield f"more    {run.directory.command('check', '--verbose')}"
    yield from run.report_lines()
    yield from run.debug_lines()
    if verbose or run.directory is None:
        yield f"repeat  {run.command}"
    elif is_undecided or isinstance(run.overall, Invalid):
        yield f"repeat  {run.directory.command('replay')}"


def _operation_table(history: History) -> Table:
    statistics = stats(history)
    table = Table("function", "ok", "failed", "unknown", "p50 ms", "p99 ms", "max ms")
    for f, counts in statistics.by_function.items():
        latency = statistics.latency.get(f)
        times_ns = () if latency is None else (latency.p50, latency.p99, latency.max)
        numbers = (f"{count:,}" for count in (counts.ok, counts.failed, counts.unknown))
        table.add_row(f, *numbers, *(f"{ns / 1e6:.1f}" for ns in times_ns))
    return table


def _fault_table(windows: Sequence[FaultWindow]) -> Table:
    faults = Table("from s", "to s", "fault", "nodes", "detail", "what it did")
    for fault in windows:
        faults.add_row(
            f"{fault.began / 1e9:.1f}",
            f"{fault.ended / 1e9:.1f}",
            fault.kind,
            list_names(fault.nodes),
            fault.detail,
            fault.evidence,
        )
    return faults


def _fault_json(fault: FaultWindow) -> dict[str, object]:
    return {
        "kind": fault.kind,
        "nodes": list(fault.nodes),
        "detail": fault.detail,
        "began_ns": fault.began,
        "ended_ns": fault.ended,
        "evidence": fault.evidence,
        "effect": fault.effect,
    }
