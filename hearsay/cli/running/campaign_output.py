"""Print the progress and the summary of a campaign."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from datetime import timedelta
from itertools import chain
from pathlib import Path
from typing import Final, Self

from rich.console import Console
from rich.progress import (
    BarColumn,
    Progress,
    TextColumn,
)

from hearsay.campaign import wording
from hearsay.campaign.coordinator import Coordinator
from hearsay.campaign.coverage import Coverage
from hearsay.campaign.groups import signature_of
from hearsay.campaign.records import (
    KNOWN,
    TOLERATED,
    Record,
    TaskResult,
)
from hearsay.campaign.sampling import SETTING_PREFIX
from hearsay.campaign.summary import EndReason, FailureGroup, Summary
from hearsay.cli.inspecting.runs import warn_if_large
from hearsay.histories.formatting import format_count
from hearsay.report.text import COLOURS

PROGRESS_INTERVAL_S: Final = 60.0
"""Without a terminal, a line of progress is printed after this many seconds."""


class CampaignProgress:
    """The progress of a campaign: a bar on a terminal, and a line a minute elsewhere.

    The first failure of each group is printed at once, with its report.
    """

    def __init__(self, console: Console, store: Path) -> None:
        self._console = console
        self._store = store
        self._bar = Progress(
            BarColumn(),
            TextColumn("{task.description}", markup=False),
            console=console,
            transient=True,
            # Workers are forked while the bar is shown, and a fork is unsafe if there are threads.
            auto_refresh=False,
            disable=not console.is_terminal,
        )
        self._task = self._bar.add_task("")
        self._coordinator: Coordinator | None = None
        self._phase = ""
        self._done = 0
        self._total = 0
        self._counts: Counter[str] = Counter()
        self._signatures: set[str] = set()
        self._printed_at_s = 0.0

    def attach(self, coordinator: Coordinator, name: str, seed: int | None) -> None:
        """Print the name and size of the campaign, and how much of it was done before."""
        self._coordinator, self._printed_at_s = coordinator, coordinator.elapsed_s
        before, limit_s = coordinator.results.by_task, coordinator.spec.budget.seconds
        self._counts.update(result.verdict for result in before.values())
        count = sum(not task.is_probe for task in coordinator.tasks)
        size = (
            format_count(count, "run") if limit_s is None else f"up to {_format_elapsed(limit_s)}"
        )
        seeds = "" if seed is None else f", from seed {seed}"
        resumed = (
            f"; {format_count(len(before), 'run')} made before the interruption" if before else ""
        )
        self._console.print(f"campaign {name}: {size}{seeds}{resumed}")

    def __enter__(self) -> Self:
        self._bar.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._bar.stop()

    def refresh(self) -> None:
        """Show the progress by time, or by runs if there is no time limit."""
        assert self._coordinator is not None
        # This is the only callback while the workers are awaited, so it enforces the deadline.
        self._coordinator.check_deadline()
        seconds, limit_s = self._coordinator.elapsed_s, self._coordinator.spec.budget.seconds
        if limit_s is None:
            done, total = float(self._done), float(self._total)
            stage = (
                f"{_format_elapsed(seconds)}, {self._phase}, {self._done:,} of {self._total:,} done"
            )
        else:
            done, total = seconds, limit_s
            stage = f"{_format_elapsed(seconds)} of {_format_elapsed(limit_s)}, {self._phase}"
        message = f"{stage}: {wording.format_counts(self._counts)}"
        self._bar.update(self._task, description=message, completed=done, total=total, refresh=True)
        if not self._console.is_terminal and seconds >= self._printed_at_s + PROGRESS_INTERVAL_S:
            self._printed_at_s = seconds - seconds % PROGRESS_INTERVAL_S
            self._console.print(message)

    def on_phase(self, phase: str, total: int) -> None:
        self._phase, self._done, self._total = phase, 0, total

    def on_record(self, record: Record) -> None:
        assert self._coordinator is not None
        self._done += 1
        if not isinstance(record, TaskResult):
            return
        self._counts[record.verdict] += 1
        has_failed = record.has_failed and record.verdict != TOLERATED
        is_new = has_failed and signature_of(record) not in self._signatures
        if is_new and not self._coordinator.is_unable_to_start:
            self._signatures.add(signature_of(record))
            title = self._coordinator.tasks[record.task].title
            style = COLOURS.get(record.verdict, "magenta")
            self._console.print(
                f"{_format_elapsed(record.at)} {record.verdict}: {title}", style=style
            )
            self._console.print(f"    {record.sentence}")
            if record.run:
                self._console.print(f"    report  {self._store / record.run / 'report.html'}")


def _format_elapsed(seconds: float) -> str:
    return str(timedelta(seconds=int(seconds)))


def print_summary(console: Console, summary: Summary, store: Path) -> None:
    """Print what a campaign has tested and found; the verdict comes last."""
    warn_if_large(store, console)
    for line in chain(*map(_coverage_lines, summary.coverage)):
        console.print(line, style="dim")
    versions = ", ".join(f"{name} {value}" for name, value in wording.versions(summary).items())
    for title, text in {"versions": versions, **wording.coverage_rows(summary)}.items():
        console.print(f"{title:12}{text}")
    for known in summary.known:
        message = (
            f"{wording.describe_known(known)}, {wording.describe_occurrences(known)}:"
            f" {known.reason}"
        )
        console.print(f"{'known':12}{message}")
    for line in wording.warnings(summary):
        console.print(line, style="yellow")
    for group in summary.groups:
        console.print(f"\n{group.members[0].sentence}", style="bold")
        console.print("\n".join(_group_lines(group, store)))
    console.print()
    if summary.canary is not None and not summary.canary.caught:
        console.print(wording.describe_canary(summary), style="yellow")
    colour = COLOURS.get(summary.verdict, "yellow" if summary.verdict == KNOWN else "magenta")
    console.print(wording.headline(summary), style=f"bold {colour}")
    if summary.ending is not EndReason.COMPLETE:
        console.print(wording.describe_end_reason(summary), style="yellow")
    console.print(f"page    {store / summary.page}")


def _coverage_lines(coverage: Coverage) -> Iterator[str]:
    for title, values in (("covered", coverage.reached), ("not reached", coverage.not_reached)):
        if values:
            yield f"{title}:"
            lines = [f"{name}: {', '.join(texts)}" for name, texts in values.items()]
            settings = [
                line.removeprefix(SETTING_PREFIX)
                for line in lines
                if line.startswith(SETTING_PREFIX)
            ]
            yield from (f"    {line}" for line in lines if not line.startswith(SETTING_PREFIX))
            yield from [f"    {SETTING_PREFIX}{'; '.join(settings)}"] if settings else ()
    if coverage.left_out:
        yield "never tried:"
        yield from (
            f"    {', '.join(names)}: {reason}" for reason, names in coverage.left_out.items()
        )


def _group_lines(group: FailureGroup, store: Path) -> Iterator[str]:
    """Yield the lines below a failure's headline: its proof, its files and its command."""
    first = group.members[0]
    yield from group.evidence
    # Without a violation, the signature would only repeat the headline.
    signature = f", as {group.signature}" if group.verdict == "invalid" else ""
    yield f"seen    in {format_count(group.size, 'run')}{signature}{wording.describe_reruns(group)}"
    if first.run:
        yield f"report  {store / first.run / 'report.html'}"
    if group.shrunk_run:
        faults = ", ".join(dict.fromkeys(group.shape or ())) or "none"
        yield f"shrunk  {store / group.shrunk_run / 'report.html'} (faults: {faults})"
    if group.test:
        yield f"test    {store / group.test}"
    yield f"repeat  {first.command}"
