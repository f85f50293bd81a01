"""Print the result of a campaign.

The console gets the result, the proof and the next command.  The page has everything else, and
``--verbose`` prints most of that, too.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

from rich.console import Console
from rich.table import Table

from hearsay.base.exit_codes import ExitCode
from hearsay.base.files import short_path
from hearsay.campaign.records import KNOWN, TOLERATED, EndReason
from hearsay.campaign.summary import wording
from hearsay.campaign.summary.summary import FailureGroup, Summary
from hearsay.cli.inspecting.runs import warn_if_large
from hearsay.cli.output.run_summary import first_warnings
from hearsay.histories.text.formatting import format_count
from hearsay.report.text import COLOURS
from hearsay.store.store import RunDirectory
from hearsay.worlds.run_result import debug_lines

GROUPS_MAX: Final = 4
"""The console shows the first failure with its proof, and this many in all."""
LEFT_OUT_MAX: Final = 5
"""The console names this many of the combinations of options that got no run."""


def print_summary(
    console: Console, summary: Summary, store: Path, *, verbose: bool = False
) -> None:
    """Print what a campaign has found.  A violation or an error in the user's code comes first."""
    if verbose:
        _print_details(console, summary)
    groups = [group for group in summary.groups if verbose or group.verdict != TOLERATED]
    failures_on_top = _leading_groups(summary, groups)
    console.print()
    if planted := wording.planted_bugs(summary):
        console.print(planted, style="bold")
    _print_groups(console, failures_on_top, store, verbose=verbose)

    colour = COLOURS.get(summary.verdict, "yellow" if summary.verdict == KNOWN else "magenta")
    console.print(wording.headline(summary), style=f"bold {colour}")
    if not failures_on_top:
        for line in (*wording.overview_lines(summary), *_known_lines(summary)):
            console.print(f"  {line}")
    for line in wording.earlier_lines(summary):
        console.print(f"  {line}")
    for line in _ending_lines(summary, verbose=verbose):
        console.print(f"  {line}", style="yellow")

    if verbose or not failures_on_top:
        warnings = wording.warnings(summary, with_routine=verbose)
        for line in warnings if verbose else first_warnings(warnings):
            console.print(line, style="yellow")
        if others := [group for group in groups if group not in failures_on_top]:
            console.print()
            _print_groups(console, others, store, verbose=verbose)

    warn_if_large(store, console)
    console.print(f"summary {short_path(store / summary.page)}")


def _leading_groups(summary: Summary, groups: Sequence[FailureGroup]) -> list[FailureGroup]:
    """Return the groups that go before the headline: violations, or else the user's errors."""
    if summary.exit_code == ExitCode.INVALID:
        return [group for group in groups if group.verdict == "invalid"]
    return [group for group in groups if group.members[0].is_bad_input]


def _ending_lines(summary: Summary, *, verbose: bool) -> Iterator[str]:
    # Say why it ended only if that left work undone; with ENOUGH_FAILURES, the user asked to stop.
    if verbose or summary.ending is EndReason.BUDGET_SPENT or summary.ending.is_resumable:
        yield wording.describe_end_reason(summary)
    yield from wording.stopped_lines(summary)

    left_out = wording.left_out_lines(summary)
    shown = left_out if verbose else left_out[:LEFT_OUT_MAX]
    yield from shown
    if rest := len(left_out) - len(shown):
        yield f"The summary lists {rest:,} more."


def _known_lines(summary: Summary) -> Iterator[str]:
    for known in summary.known:
        if known.size:
            occurrences = wording.describe_occurrences(known)
            yield f"Known failure, {occurrences}: {known.reason} ({wording.describe_known(known)})"


def _print_groups(
    console: Console, groups: Sequence[FailureGroup], store: Path, *, verbose: bool
) -> None:
    shown = groups if verbose else groups[:GROUPS_MAX]
    for position, group in enumerate(shown):
        colour = COLOURS.get(group.verdict, "magenta")
        console.print(group.members[0].sentence, style=f"bold {colour}")
        with_proof = verbose or position == 0
        for line in _group_lines(group, store, with_proof=with_proof, verbose=verbose):
            console.print(line)
        console.print()
    if rest := len(groups) - len(shown):
        console.print(f"The summary shows {format_count(rest, 'more failure')}.\n")


def _group_lines(
    group: FailureGroup, store: Path, *, with_proof: bool, verbose: bool
) -> Iterator[str]:
    """Yield the lines below a failure's headline: its proof, its files and its command.

    A group holds the failures that have the same signature.  Its *near misses* say why they do not
    count as one of the user's known failures.
    """
    first = group.members[0]
    run = RunDirectory(store / first.run)
    if group.verdict == "environment":  # It has no report, and perhaps too little for a replay.
        yield f"repeat  {first.command}"
        return
    near_misses = [f"  {line}" for line in group.near_misses]
    if not with_proof:
        yield from near_misses
        yield f"more    {run.command('check', '--verbose')}"
        return

    yield from group.evidence
    yield f"  {wording.describe_repeatability(group)}"
    yield from near_misses
    if verbose:
        yield f"  Signature: {group.signature}"

    yield f"report  {short_path(run.report)}"
    if group.shrunk_run:
        yield f"shrunk  {short_path(RunDirectory(store / group.shrunk_run).report)}"
    if group.shrink_arguments:
        smallest, *options = group.shrink_arguments
        yield f"shrink  {RunDirectory(store / smallest).command('shrink', *options)}"
    if group.verdict == "invalid":
        yield from debug_lines(RunDirectory(store / (group.shrunk_run or first.run)))
    if verbose and group.test:
        yield f"test    {short_path(store / group.test)}"
    yield f"repeat  {first.command if verbose else run.command('replay')}"


def _print_details(console: Console, summary: Summary) -> None:
    if rows := wording.fault_rows(summary):
        faults = Table("fault", *summary.impacts, "without effect")
        for row in rows:
            faults.add_row(row.kind, *(f"{count:,}" for count in (*row.by_mode, row.ineffective)))
        console.print(faults)
    for title, text in _detail_rows(summary):
        console.print(f"{title:16}{text}")
    if canary := wording.describe_canary(summary):
        console.print(canary)


def _detail_rows(summary: Summary) -> Iterator[tuple[str, str]]:
    yield "versions", ", ".join(" ".join(item) for item in wording.versions(summary).items())
    yield from wording.detail_rows(summary).items()
    for coverage in summary.coverage:
        if coverage.not_injected:
            yield "not injected", ", ".join(coverage.not_injected)
        for title, values in (("tried", coverage.reached), ("not tried", coverage.not_reached)):
            if values:
                yield (
                    title,
                    "; ".join(f"{name}: {', '.join(texts)}" for name, texts in values.items()),
                )
        for reason, names in coverage.left_out.items():
            yield "cannot try", f"{', '.join(names)}: {reason}"
