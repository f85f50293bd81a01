"""Judge a run from its files alone, so that judging it again gives the same verdict."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial

from hearsay.checker.availability import check_availability
from hearsay.checker.backlog import check_backlog
from hearsay.checker.base import Budget, Checker
from hearsay.checker.raft.invariants import check_traces
from hearsay.checker.raft.life import ClusterLife, cluster_life
from hearsay.checker.stats import Stats, stats
from hearsay.checker.verdict import Verdict, combine
from hearsay.errors import BadInput
from hearsay.histories.cluster.event import Event
from hearsay.histories.cluster.trace import NodeEvent
from hearsay.histories.history import History
from hearsay.histories.journal import read_journal
from hearsay.histories.pairing import history_of
from hearsay.judging.asked import checkers_of
from hearsay.judging.judge import checks_of_journal, judge, run_guarded
from hearsay.judging.shortfalls import shortfalls
from hearsay.lab.cluster.trace_files import read_traces
from hearsay.lab.simulated.promises import NONE, Promises, promises_of
from hearsay.runs.record import RunRecord
from hearsay.runs.store import RunDirectory
from hearsay.system_table import BUILT_IN


@dataclass(frozen=True, slots=True, kw_only=True)
class Analysis:
    """Everything that is known of a judged run; all times are on the clock of its journal.

    Attributes:
        events: The journal.
        history: The operations and faults in it.
        verdicts: One for each checker, by name, in the order in which they are shown.
        life: Roles, terms and log positions of the nodes over time, for drawing.
        traces: The events that each node recorded, by its name.
        warnings: Parts of files that were left out, such as a torn last line; and the ways in which
            the run tested less than was asked, such as a missed rate.
    """

    record: RunRecord
    events: tuple[Event, ...]
    history: History
    verdicts: Mapping[str, Verdict]
    stats: Stats
    life: ClusterLife
    traces: Mapping[str, Sequence[NodeEvent]]
    warnings: tuple[str, ...]

    @property
    def verdict(self) -> Verdict:
        return combine(self.verdicts.values())


def analyze(run: RunDirectory, budget: Budget) -> Analysis:
    """Read the files of ``run``, and let every checker judge them.

    Raises:
        BadInput: ``run.json`` is broken or names an unknown workload.
        HistoryError: The journal or a trace is malformed.
    """
    record = run.read_record()
    try:
        checkers = checkers_of(record.options)
    except BadInput as error:
        raise BadInput(f"{run.record}: {error}") from error
    journal = read_journal(run.journal)
    history = history_of(journal)
    traces, warnings = read_traces(run, record)
    if journal.torn is not None:
        warnings.insert(0, f"{journal.file}: {journal.torn}")
    warnings += shortfalls(record, journal.events, history)
    checks = checks_of(
        checkers,
        journal.events,
        history,
        None if record.options.system != BUILT_IN else traces,
        budget,
        promises=promises_of(record.world),
    )
    return Analysis(
        record=record,
        events=journal.events,
        history=history,
        verdicts={name: check() for name, check in checks.items()},
        stats=stats(history),
        life=cluster_life(traces),
        traces=traces,
        warnings=tuple(warnings),
    )


def checks_of(
    checkers: Iterable[Checker],
    events: Sequence[Event],
    history: History,
    traces: Mapping[str, Sequence[NodeEvent]] | None,
    budget: Budget,
    *,
    promises: Promises = NONE,
) -> dict[str, Callable[[], Verdict]]:
    """Return a map from check name to a function that runs the check and returns its verdict.

    Args:
        checkers: The checkers of the run's workload.
        events: The contents of the run's journal.
        history: The operations and faults in that journal.
        traces: The events that each node recorded; ``None`` for a user's system, which records
            none.
        promises: Bounds on the time and memory that nodes need.  Without them, the checks
            "availability" and "backlog" are left out.
    """
    checks: dict[str, Callable[[], Verdict]] = {
        checker.name: partial(judge, checker, history, budget) for checker in checkers
    }
    checks |= checks_of_journal(events, history, traces or {})
    if traces is None:
        return checks
    checks["raft"] = partial(run_guarded, lambda: check_traces(traces, budget=budget))
    patience, backlog_max = promises.patience, promises.backlog_max
    if patience is not None:
        checks["availability"] = partial(
            run_guarded, lambda: check_availability(events, traces, patience)
        )
    if backlog_max is not None:
        checks["backlog"] = partial(run_guarded, lambda: check_backlog(traces, backlog_max))
    return checks
