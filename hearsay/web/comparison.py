"""The contents of the web page that compares two runs."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from hearsay.base.errors import HearsayError
from hearsay.checker.stats import stats
from hearsay.checker.verdict import combine
from hearsay.histories.errors import HistoryError
from hearsay.histories.formatting import describe_duration
from hearsay.histories.history import History
from hearsay.histories.journal import read_journal
from hearsay.histories.pairing import history_of
from hearsay.report.page import verdict_note
from hearsay.runs.index import UNCHECKED, UNREADABLE
from hearsay.runs.options import format_options
from hearsay.runs.store import RunDirectory
from hearsay.runs.verdict_file import describe_verdict, read_verdicts, verdict_name

JOURNAL_BYTES_MAX: Final = 64 << 20
"""Larger journals are not read for a page, since that would take too long."""


class Fact(NamedTuple):
    """One property of a run: a ``value`` that is compared, and ``noise`` that is only shown."""

    value: str = ""
    noise: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class RunFacts:
    """What the page says of one run; ``facts`` are keyed by the titles of their table and row."""

    name: str
    verdict: str
    description: str
    facts: dict[tuple[str, str], Fact] = field(default_factory=dict)


def facts_of(run: RunDirectory) -> RunFacts:
    """Read the facts of ``run``; if a file is broken, the description says so."""
    try:
        record = run.read_record()
        verdicts = read_verdicts(run.verdict) if run.verdict.exists() else {}
        is_small = run.journal.is_file() and run.journal.stat().st_size <= JOURNAL_BYTES_MAX
        history = history_of(read_journal(run.journal)) if is_small else None
    except (HistoryError, HearsayError) as error:
        return RunFacts(name=run.name, verdict=UNREADABLE, description=str(error))
    configuration = {
        "started": record.started,
        "world": "simulated" if record.is_simulated else "live",
        **format_options(record.options),
        "code": record.commit or "unknown",
        "campaign": record.campaign or "none",
    }
    facts = {("Configuration", name): Fact(text) for name, text in configuration.items()}
    for name, verdict in verdicts.items():
        facts["Checks", name] = Fact(verdict_name(verdict), f": {verdict_note(verdict)}")
    facts.update(() if history is None else _facts_of_history(history))
    overall = combine(verdicts.values()) if verdicts else None
    return RunFacts(
        name=run.name,
        verdict=UNCHECKED if overall is None else verdict_name(overall),
        description="The run has no verdict yet." if overall is None else describe_verdict(overall),
        facts=facts,
    )


def compare_runs(left: RunFacts, right: RunFacts) -> dict[str, list[tuple[str, Fact, Fact]]]:
    """Return the rows of each table: the name of a fact, and what it is in both runs."""
    tables: dict[str, list[tuple[str, Fact, Fact]]] = {}
    for key in left.facts | right.facts:
        table, name = key
        row = (name, left.facts.get(key, Fact()), right.facts.get(key, Fact()))
        tables.setdefault(table, []).append(row)
    return tables


def _facts_of_history(history: History) -> Iterator[tuple[tuple[str, str], Fact]]:
    found = stats(history)
    for function, counts in found.by_function.items():
        text = f"{counts.ok:,} ok, {counts.failed:,} failed, {counts.unknown:,} unknown"
        if (latency := found.latency.get(function)) is not None:
            text += f"; p50 {describe_duration(latency.p50)}, p99 {describe_duration(latency.p99)}"
        yield ("Operations", function), Fact(noise=text)
    for kind, count in Counter(fault.kind for fault in history.effective_faults).items():
        yield ("Faults by kind", kind), Fact(f"{count:,}")
