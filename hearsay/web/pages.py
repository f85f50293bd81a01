"""The contents of the web pages that show one run, or compare two."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Final

from hearsay.base.errors import HearsayError
from hearsay.checker.stats import stats
from hearsay.checker.verdict import Invalid, Valid, Verdict, combine
from hearsay.histories.errors import HistoryError
from hearsay.histories.formatting import describe_duration
from hearsay.histories.history import FaultWindow, History
from hearsay.histories.journal import read_journal
from hearsay.histories.pairing import history_of
from hearsay.report.measurements import FunctionRow
from hearsay.report.page import verdict_note
from hearsay.runs.index import UNCHECKED, UNREADABLE
from hearsay.runs.options import format_options
from hearsay.runs.record import RunRecord
from hearsay.runs.store import RunDirectory
from hearsay.runs.verdict_file import describe_verdict, read_verdicts, verdict_name
from hearsay.web.progress import is_in_progress
from hearsay.web.store_files import files_of

JOURNAL_BYTES_MAX: Final = 64 << 20
"""Larger journals are not read for a page, since that would take too long."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Check:
    """The verdict of one checker; ``kinds`` counts its anomalies by kind."""

    name: str
    verdict: str
    remark: str
    kinds: tuple[tuple[str, int], ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class RunPage:
    """The contents of a run's page; ``problems`` says which of its files could not be read."""

    name: str
    title: str
    verdict: str
    description: str
    diagnosis: str
    record: RunRecord | None
    configuration: Mapping[str, str]
    checks: tuple[Check, ...]
    measured: tuple[FunctionRow, ...]
    faults: tuple[FaultWindow, ...]
    files: tuple[str, ...]
    has_report: bool
    under_way: bool
    problems: tuple[str, ...]


def page_of(run: RunDirectory) -> RunPage:
    """Read the contents of the page of ``run``.  Broken files become ``problems`` on the page."""
    problems: list[str] = []
    record, verdicts, history = None, None, None
    try:
        record = run.read_record()
    except HearsayError as error:
        problems.append(str(error))
    try:
        verdicts = read_verdicts(run.verdict) if run.verdict.exists() else None
    except HearsayError as error:
        problems.append(str(error))
    in_progress = is_in_progress(run)
    try:
        history = None if in_progress else _history(run)
    except (HistoryError, HearsayError) as error:
        problems.append(str(error))
    verdict = None if verdicts is None else combine(verdicts.values())
    return RunPage(
        name=f"{run.path.parent.name}/{run.path.name}",
        title=run.path.name,
        verdict=_verdict_label(verdict, problems),
        description=_description(verdict, problems, in_progress=in_progress),
        diagnosis=verdict.anomalies[0].diagnosis if isinstance(verdict, Invalid) else "",
        record=record,
        configuration={} if record is None else _configuration(record),
        checks=tuple(_check(*item) for item in (verdicts or {}).items()),
        measured=() if history is None else _function_rows(history),
        faults=() if history is None else history.effective_faults,
        files=files_of(run.path),
        has_report=run.report.is_file(),
        under_way=in_progress,
        problems=tuple(problems),
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class ComparisonRow:
    """One property of two runs.  ``differs`` ignores noise, such as different latencies."""

    name: str
    left: str
    right: str
    differs: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class Comparison:
    left: RunPage
    right: RunPage
    configuration: tuple[ComparisonRow, ...]
    checks: tuple[ComparisonRow, ...]
    measured: tuple[ComparisonRow, ...]
    faults: tuple[ComparisonRow, ...]


def compare_runs(left: RunPage, right: RunPage) -> Comparison:
    """Compare two runs: their configurations, verdicts, operations and faults."""
    return Comparison(
        left=left,
        right=right,
        configuration=_rows(left.configuration, right.configuration, lambda text: text),
        checks=_check_rows(left, right),
        measured=_rows(_operations(left), _operations(right), lambda _: ""),
        faults=_rows(_fault_counts(left), _fault_counts(right), lambda text: text),
    )


def _history(run: RunDirectory) -> History | None:
    if not run.journal.is_file() or run.journal.stat().st_size > JOURNAL_BYTES_MAX:
        return None
    return history_of(read_journal(run.journal))


def _verdict_label(verdict: Verdict | None, problems: list[str]) -> str:
    if verdict is not None:
        return verdict_name(verdict)
    return UNREADABLE if problems else UNCHECKED


def _description(verdict: Verdict | None, problems: list[str], *, in_progress: bool) -> str:
    if isinstance(verdict, Valid):
        return "No violation was found."  # The page lists what each checker saw.
    if verdict is not None:
        return describe_verdict(verdict)
    if problems:
        return problems[0]
    if in_progress:
        return "The run is still going on."
    return "The run was interrupted, or has not been checked yet."


def _configuration(record: RunRecord) -> dict[str, str]:
    return {
        "started": record.started,
        "world": "simulated" if record.is_simulated else "live",
        **format_options(record.options),
        "code": record.commit or "unknown",
        "campaign": record.campaign or "none",
    }


def _check(name: str, verdict: Verdict) -> Check:
    kinds: Counter[str] = Counter()
    if isinstance(verdict, Invalid):
        kinds.update(anomaly.kind for anomaly in verdict.anomalies)
    return Check(
        name=name,
        verdict=verdict_name(verdict),
        remark=verdict_note(verdict),
        kinds=tuple(kinds.items()),
    )


def _function_rows(history: History) -> tuple[FunctionRow, ...]:
    found = stats(history)
    return tuple(
        FunctionRow(f, counts, found.latency.get(f)) for f, counts in found.by_function.items()
    )


def _rows(
    left: Mapping[str, str], right: Mapping[str, str], key: Callable[[str], str]
) -> tuple[ComparisonRow, ...]:
    """Return a comparison row for each key of ``left`` or ``right``.

    A row counts as different only if ``key`` gives different results for its two texts. This
    lets callers ignore noise, such as latencies.
    """
    pairs = [(name, left.get(name, ""), right.get(name, "")) for name in {**left, **right}]
    return tuple(
        ComparisonRow(name=name, left=one, right=other, differs=key(one) != key(other))
        for name, one, other in pairs
    )


def _check_rows(left: RunPage, right: RunPage) -> tuple[ComparisonRow, ...]:
    """Return a row for each checker; it counts as different only if the verdicts are."""
    verdicts = {_describe_check(it): it.verdict for it in (*left.checks, *right.checks)}
    return _rows(_checks(left), _checks(right), lambda text: verdicts.get(text, ""))


def _describe_check(check: Check) -> str:
    return f"{check.verdict}: {check.remark}"


def _checks(page: RunPage) -> dict[str, str]:
    return {check.name: _describe_check(check) for check in page.checks}


def _operations(page: RunPage) -> dict[str, str]:
    lines = {}
    for row in page.measured:
        counts = row.counts
        lines[row.name] = f"{counts.ok:,} ok, {counts.failed:,} failed, {counts.unknown:,} unknown"
        if row.latency is not None:
            p50, p99 = describe_duration(row.latency.p50), describe_duration(row.latency.p99)
            lines[row.name] += f"; p50 {p50}, p99 {p99}"
    return lines


def _fault_counts(page: RunPage) -> dict[str, str]:
    return {kind: f"{count:,}" for kind, count in Counter(f.kind for f in page.faults).items()}
