"""Write the report of a judged run, or of a history that belongs to no stored run."""

from __future__ import annotations

import errno
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from itertools import pairwise
from operator import attrgetter, itemgetter
from typing import Final, TypeVar

from hearsay.base.errors import ReportError
from hearsay.base.files import replace_file, writing
from hearsay.base.mistakes import UserCodeFailed
from hearsay.base.names import SECOND
from hearsay.checker.metrics import NO_METRICS, Metric
from hearsay.checker.outages import STALLS
from hearsay.checker.raft.life import (
    FOLLOWER,
    POINTS_MAX,
    Boot,
    ClusterLife,
    End,
    Leadership,
    Point,
    cluster_life,
    thin,
)
from hearsay.checker.verdict import Anomaly, Invalid, Verdict, combine
from hearsay.histories.cluster.event import (
    Down,
    Event,
    Leading,
    NodeDied,
    Note,
    Observation,
    Up,
    without_calls,
)
from hearsay.histories.cluster.fault_effects import Effect, effects_of
from hearsay.histories.cluster.poll import LEADER, NodePoll, StatusPoll
from hearsay.histories.cluster.trace import NodeEvent
from hearsay.histories.errors import HistoryError
from hearsay.histories.history import FaultWindow, History
from hearsay.histories.journal import read_observations, read_polls
from hearsay.histories.notation import clock_for, event_number
from hearsay.histories.op import FOREVER
from hearsay.histories.quantities import seconds
from hearsay.judging.analysis import Analysis
from hearsay.judging.diagnosis import Diagnosis, add_diagnoses
from hearsay.judging.inspector import ask
from hearsay.judging.messages import Messages
from hearsay.report.data import CheckResult, ReportData, Story, span_of
from hearsay.report.log import NodeLogs
from hearsay.report.page import render
from hearsay.report.story import abridged, story_of
from hearsay.report.wording import visible
from hearsay.runs.options import format_options
from hearsay.runs.record import RunRecord
from hearsay.runs.store import RunDirectory, RunStore
from hearsay.runs.verdict_file import write_verdicts

MOMENTS_MAX: Final = 8
"""The report shows network messages only near certain moments, and picks at most this many.

These are the moments of violations or, in a run without violations, of faults.
"""

_STALL_LINES: Final = 4

_READ_ONLY: Final = (errno.EROFS, errno.EACCES, errno.EPERM)
"""The errors raised by writing to a read-only store."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Stored:
    """The result of ``store_verdict``: the analysis, and what became of the verdict and the report.

    Attributes:
        analysis: The run's analysis, with any diagnoses added to its verdicts.
        no_report: The reason why the report was not written; empty if it was.
        unsaved: The reason why the verdict was not saved; empty if it was.
    """

    analysis: Analysis
    no_report: str = ""
    unsaved: str = ""


def store_verdict(store: RunStore, run: RunDirectory, analysis: Analysis) -> Stored:
    """Write a run's verdict and report, adding the cause of each anomaly if it is known.

    If the store is read-only, the verdict is still returned, with the reason why it was not saved.
    """
    unsaved = _save(store, run, analysis)
    try:
        messages = messages_of(analysis)
        routes = ask(analysis.inspector.routes, kind=Mapping, each=str)
        analysis = _diagnosed(_with_logs_of_stalls(run, analysis))
    except UserCodeFailed:
        raise
    # A bug in drawing must never spoil a run (see ``render``); the rest of the page is still made.
    except Exception as error:  # noqa: BLE001
        remark = f"Messages could not be collected: {type(error).__name__}: {visible(str(error))}"
        messages = Messages(arrows=(), remark=remark)
        routes = {}
    else:
        unsaved = _save(store, run, analysis)
    no_report = ""
    try:
        _write_report(run, analysis, messages, routes)
    except ReportError as error:
        no_report = str(error)  # The verdict stands even without a report.
    return Stored(analysis=analysis, no_report=no_report, unsaved=unsaved)


def _save(store: RunStore, run: RunDirectory, analysis: Analysis) -> str:
    """Write the run's verdict file. Return "", or an error message if the store is read-only."""
    try:
        write_verdicts(run.verdict, analysis.verdicts, analysis.warnings, analysis.metrics)
        store.record_verdict(run, analysis.verdict)
    except OSError as error:
        if error.errno not in _READ_ONLY:
            raise
        return f"{run.verdict}: {error.strerror}"
    return ""


def _with_logs_of_stalls(run: RunDirectory, analysis: Analysis) -> Analysis:
    """Add to each stall what the nodes logged when it began, and when it ended."""
    if not isinstance(verdict := analysis.verdicts.get(STALLS), Invalid):
        return analysis
    observations = read_observations(run.observations)
    logs = NodeLogs(run.logs(), observations, analysis.record.clock_origin_ns)

    def with_logs(stall: Anomaly) -> Anomaly:
        lines = logs.lines((stall.since or 0) - SECOND // 2, (stall.at or 0) + SECOND // 2)
        del lines[_STALL_LINES:-_STALL_LINES]
        said = (f"{seconds(it.at)} {it.who}: {it.text}" for it in lines)
        return replace(stall, details=(*stall.details, *said))

    verdict = replace(verdict, anomalies=tuple(map(with_logs, verdict.anomalies)))
    return replace(analysis, verdicts={**analysis.verdicts, STALLS: verdict})


def _diagnosed(analysis: Analysis) -> Analysis:
    if not isinstance(whole := analysis.verdict, Invalid):
        return analysis
    diagnose = partial(ask, analysis.inspector.diagnose, kind=Diagnosis)
    first, is_simulated = whole.anomalies[0], analysis.record.is_simulated
    verdicts = {
        name: add_diagnoses(one, analysis.history, diagnose, first, is_simulated=is_simulated)
        for name, one in analysis.verdicts.items()
    }
    return replace(analysis, verdicts=verdicts)


def _write_report(
    run: RunDirectory, analysis: Analysis, messages: Messages, routes: Mapping[int, str]
) -> None:
    """Write ``report.html``.

    Raises:
        ReportError: The report could not be made or written.  The verdict stands nevertheless.
    """
    record, history = analysis.record, analysis.history
    events = without_calls(analysis.events)
    observations = read_observations(run.observations)
    life = life_of(
        [f"n{number}" for number in range(record.options.nodes)],
        analysis.life,
        events=events,
        faults=history.faults,
        polls=read_polls(run.polls) if run.polls.exists() else (),
        observations=observations,
    )
    logs = NodeLogs(run.logs(), observations, record.clock_origin_ns)
    turns = [at for fault in history.faults for at in (fault.began, fault.ended)]
    turns += [event.time for event in events if isinstance(event, NodeDied)]
    page = render(
        ReportData(
            run_name=f"{run.path.parent.name}/{run.path.name}",
            configuration=_configuration(record),
            replay_command=record.command,
            verdict=analysis.verdict,
            checks=tuple(CheckResult(*item) for item in analysis.verdicts.items()),
            history=history,
            cluster=life,
            logs=logs.around(_violated(analysis), turns or [0]),
            story=_story(run, analysis),
            notes=tuple(event for event in events if isinstance(event, Note)),
            warnings=analysis.warnings,
            metrics=analysis.metrics,
            messages=messages,
            routes=routes,
        )
    )
    with writing(run.report, ReportError):
        replace_file(run.report, page.encode("utf-8", "xmlcharrefreplace"))


def _story(run: RunDirectory, analysis: Analysis) -> Story | None:
    if not isinstance(verdict := analysis.verdict, Invalid):
        return None
    try:
        story = story_of(
            verdict.anomalies[0], run, analysis.history, analysis.events, analysis.traces
        )
    except HistoryError:  # The record of messages is damaged, as the report says elsewhere.
        return None
    return story and abridged(story)


def messages_of(analysis: Analysis) -> Messages:
    """Return the messages that were sent near the violations of a run, or else near its faults."""
    near = _violated(analysis) or dict.fromkeys(fault.began for fault in analysis.history.faults)
    return ask(analysis.inspector.messages, list(near)[:MOMENTS_MAX], kind=Messages)


def _violated(analysis: Analysis) -> list[int]:
    """Return the first few moments at which violations showed, or else began."""
    verdict = analysis.verdict
    found = verdict.anomalies if isinstance(verdict, Invalid) else ()
    spans = [span_of(anomaly, analysis.history) for anomaly in found]
    known = [span for span in spans if span is not None]
    moments = dict.fromkeys([*(each.at for each in known), *(each.began for each in known)])
    return list(moments)[:MOMENTS_MAX]


def _configuration(record: RunRecord) -> dict[str, str]:
    return {
        "started": record.started,
        **format_options(record.options),
        **{f"{name} version": version for name, version in record.versions.items()},
        "commit": record.commit or "unknown",
    }


# --------------------------------------------------------------------------------------
# Piece together the life of each node of any system, from the best record of each fact.
#
# Starts and ends come from the harness's observations, else from the node's trace, else from the
# journal.  Roles come from the trace, else from polls, else from ``leader()``.  Terms and commit
# indexes come from the trace or from polls, whichever tells more.

NO_ROLE: Final = ""
"""The role of a node of which it is only known that it runs."""

NO_TERM: Final = -1

T = TypeVar("T")

_AT: Final = attrgetter("at")


def life_of(
    nodes: Sequence[str],
    traced: ClusterLife,
    *,
    events: Iterable[Event],
    faults: Sequence[FaultWindow],
    polls: Iterable[NodePoll],
    observations: Sequence[Observation],
) -> ClusterLife:
    """Return ``traced`` with a row for each of ``nodes``, completed from the other records."""
    deaths = [event for event in events if isinstance(event, NodeDied)]
    statuses = [poll for poll in polls if isinstance(poll, StatusPoll)]
    named = [each for each in observations if isinstance(each, Leading)]
    boots = list[Boot]()
    ends = list[End]()
    leaderships = list(traced.leaderships)
    roles, terms, commits = dict(traced.roles), dict(traced.terms), dict(traced.commit_points)
    for node in dict.fromkeys([*nodes, *traced.terms]):
        booted = [boot for boot in traced.boots if boot.node == node]
        ended = [end for end in traced.ends if end.node == node]
        blows = [fault for fault in faults if _ends(fault, node)]
        died = [End(node=node, at=d.time, reason=d.status) for d in deaths if d.node == node]
        lives = list(_observed(node, observations, blows, [*ended, *died]))
        if not lives and not booted:
            lives = list(_journaled(node, blows, died))
        starts = [start for start, _ in lives]
        boots += [
            Boot(node=node, at=at, incarnation=number, term=NO_TERM)
            for number, at in enumerate(starts, start=1)
        ] or booted
        ends += [end for _, end in lives if end] if lives else ended

        said = [(poll.answered, poll.status) for poll in statuses if poll.node == node]
        terms[node] = _fuller(terms.get(node, ()), ((at, it.term) for at, it in said))
        commits[node] = _fuller(commits.get(node, ()), ((at, it.commit_index) for at, it in said))
        told: list[tuple[int, str]] = [(at, it.role) for at, it in said if it.role]
        if traced.leaderships or not (told or named):
            told = [(boot.at, FOLLOWER) for boot in booted]
            told += [(role.at, role.value) for role in roles.get(node, ())]
        elif not told:
            starts = []  # ``Replicated.leader`` is recorded only when its answer changes.
            told = [(it.time, LEADER if it.node == node else NO_ROLE) for it in named]
        roles[node] = _steps(sorted([(at, NO_ROLE) for at in starts] + told, key=itemgetter(0)))
        if not traced.leaderships:
            leaderships += _leaderships(node, roles[node])
    return replace(
        traced,
        leaderships=tuple(sorted(leaderships, key=attrgetter("from_at"))),
        boots=tuple(sorted(boots, key=_AT)),
        ends=tuple(sorted(ends, key=_AT)),
        roles=roles,
        terms=terms,
        commit_points=commits,
    )


def _ends(fault: FaultWindow, node: str) -> bool:
    """Return whether ``fault`` has ended the process of ``node``."""
    effects = effects_of(fault.kind)
    has_crashed = effects & Effect.MAY_END_PROCESS and fault.effect
    return node in fault.nodes and bool(effects & Effect.ENDS_PROCESS or has_crashed)


def _observed(
    node: str, observations: Iterable[Observation], blows: Sequence[FaultWindow], died: list[End]
) -> Iterator[tuple[int, End | None]]:
    """Yield the start and the end of each process; ``died`` and ``blows`` say why it ended."""
    times = [it.time for it in observations if isinstance(it, Up | Down) and it.node == node]
    for place in range(0, len(times), 2):
        start, end, again = (*times[place : place + 3], FOREVER, FOREVER)[:3]
        reasons = [death.reason for death in died if death.reason and start <= death.at < again]
        reasons += [fault.kind for fault in blows if end <= fault.ended and fault.began < again]
        reason = (*reasons, "its process ended")[0]
        yield start, None if end == FOREVER else End(node=node, at=end, reason=reason)


def _journaled(
    node: str, blows: Sequence[FaultWindow], died: list[End]
) -> Iterator[tuple[int, End | None]]:
    """Yield the start and the end of each process, roughly: a fault lasts until its node is up."""
    start = 0
    struck = [End(node=node, at=fault.began, reason=fault.kind) for fault in blows]
    for end in sorted([*struck, *died], key=_AT):
        if end.at >= start:
            yield start, end
            start = min((fault.ended for fault in blows if fault.ended > end.at), default=FOREVER)
    if start != FOREVER:
        yield start, None


def _fuller(
    traced: tuple[Point[int], ...], polled: Iterable[tuple[int, int | None]]
) -> tuple[Point[int], ...]:
    """Return the series that has more changes; numbers too large for JavaScript are left out."""
    return max(traced, _steps((at, n) for at, n in polled if n is not None and n < 2**52), key=len)


def _steps(values: Iterable[tuple[int, T]]) -> tuple[Point[T], ...]:
    """Return the changes among ``values``."""
    points: list[Point[T]] = []
    for at, value in values:
        if not points or points[-1].value != value:
            points.append(Point(at, value))
    return thin(points, POINTS_MAX)


def _leaderships(node: str, roles: Sequence[Point[str]]) -> Iterator[Leadership]:
    for role, later in pairwise([*roles, Point(FOREVER, NO_ROLE)]):
        if role.value == LEADER:
            yield Leadership(node=node, term=NO_TERM, from_at=role.at, until_at=later.at)


# --------------------------------------------------------------------------------------
# Make the report of a history that belongs to no stored run; any tool may have recorded it.


def render_history(
    history: History,
    verdicts: Mapping[str, Verdict],
    events: Sequence[Event],
    traces: Mapping[str, Sequence[NodeEvent]],
    *,
    title: str,
    configuration: Mapping[str, object],
    command: str,
    is_timed: bool,
    metrics: Mapping[str, Metric] = NO_METRICS,
) -> str:
    """Return the report as HTML.

    Args:
        history: The history as it was judged.
        verdicts: The verdict of each checker, by its name.
        events: The journal, if the history has one.
        traces: The events of each node, if they were judged.
        configuration: The rows of the table that says how the history was read and judged.
        command: The command line that checks it again.
        is_timed: False if the times of the history only give an order.

    Raises:
        ReportError: The report could not be made.  The verdict stands nevertheless.
    """
    return render(
        ReportData(
            run_name=title,
            configuration=configuration,
            replay_command=command,
            verdict=combine(verdicts.values()),
            checks=tuple(CheckResult(*item) for item in verdicts.items()),
            history=history,
            cluster=cluster_life(traces),
            notes=tuple(event for event in events if isinstance(event, Note)),
            metrics=metrics,
            is_timed=is_timed and clock_for(history.ops[-1:]) is not event_number,
        )
    )
