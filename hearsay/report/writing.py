"""Store the verdict of a checked run, with its diagnoses, and write its report."""

from __future__ import annotations

import errno
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from hearsay.analysis.diagnosis.diagnosed import diagnosed
from hearsay.analysis.diagnosis.messages import Messages
from hearsay.analysis.inspector import call_inspector
from hearsay.analysis.node_logs import NodeLogs
from hearsay.analysis.stored_run import Analysis
from hearsay.base.errors import BadInput, ReportError
from hearsay.base.files import wrap_os_errors, write_atomically
from hearsay.base.printable import printable
from hearsay.base.stored_data import formats
from hearsay.base.stored_data.documents import (
    read_document,
)
from hearsay.base.units import Nanos
from hearsay.base.user_errors import UserCodeFailed
from hearsay.checker.verdicts.failure import failure_of
from hearsay.checker.verdicts.signature import by_signature
from hearsay.checker.verdicts.verdict import Invalid
from hearsay.histories.cluster.event import NodeDied, Note, without_calls
from hearsay.histories.errors import HistoryError
from hearsay.histories.journal.journal import read_observations, read_polls
from hearsay.options.options import format_options
from hearsay.report.cluster_timeline import build_timeline
from hearsay.report.data import Link, Narrative, ReportData, span_of_cause
from hearsay.report.html.links import served_links, stored_links
from hearsay.report.html.page import render
from hearsay.report.logs.narrative import narrative_between, narrative_of, without_traffic
from hearsay.report.versions import version_lines
from hearsay.report.wording import describe_planted_bugs
from hearsay.shrinking.bisection import Bisection
from hearsay.store.record import RunRecord
from hearsay.store.store import RunDirectory, RunStore
from hearsay.store.verdict_file import write_verdicts

FOCUS_TIMES_MAX: Final = 8
"""The report shows network messages only near certain moments, and picks at most this many.

These are the moments of violations or, in a run without violations, of faults.
The value is a guess.
"""

_READ_ONLY_ERRNOS: Final = (errno.EROFS, errno.EACCES, errno.EPERM)
"""The errors raised by writing to a read-only store."""


@dataclass(frozen=True, slots=True, kw_only=True)
class StoreResult:
    """The result of ``store_verdict``: the analysis, and what became of the verdict and the report.

    Attributes:
        analysis: The run's analysis, with any diagnoses added to its verdicts.
        report_error: The reason why the report was not written; empty if it was.
        save_error: The reason why the verdict was not saved; empty if it was.
    """

    analysis: Analysis
    report_error: str = ""
    save_error: str = ""


def store_verdict(store: RunStore, run: RunDirectory, analysis: Analysis) -> StoreResult:
    """Write a run's verdict and report, adding the cause of each anomaly if it is known.

    If the store is read-only, the verdict is still returned, with the reason why it was not saved.
    """
    _save(store, run, analysis)  # Now, because an error in a user's inspector must not lose it.
    analysis, messages, routes = _inspect(analysis)
    save_error = _save(store, run, analysis)
    report_error = ""
    try:
        page = _render_page(run, analysis, messages, routes, stored_links(run))
        with wrap_os_errors(run.report, ReportError):
            write_atomically(run.report, page.encode("utf-8", "xmlcharrefreplace"))
    except ReportError as error:
        report_error = str(error)  # The verdict stands even without a report.
    return StoreResult(analysis=analysis, report_error=report_error, save_error=save_error)


def without_storing(analysis: Analysis) -> StoreResult:
    """Return what ``store_verdict`` would, with the same diagnoses, but write nothing."""
    is_invalid = isinstance(analysis.verdict, Invalid)
    return StoreResult(analysis=_inspect(analysis)[0] if is_invalid else analysis)


def render_run(run: RunDirectory, analysis: Analysis) -> str:
    """Return the report that ``hearsay serve`` shows; raise ``ReportError`` if that fails."""
    analysis, messages, routes = _inspect(analysis)
    return _render_page(run, analysis, messages, routes, served_links(run))


def _inspect(analysis: Analysis) -> tuple[Analysis, Messages, Mapping[int, str]]:
    """Return the analysis with its diagnoses, and the messages and routes for the report.

    They come from the *inspector*, the object with which a system explains its own runs.  A *route*
    is a text that says which nodes an operation was sent to.
    """
    try:
        messages = messages_of(analysis)
        routes = call_inspector(analysis.inspector.routes, returns=Mapping, value_type=str)
        analysis = diagnosed(analysis)
    except UserCodeFailed:
        raise
    # A bug in drawing must not end the run (see ``render``); the rest of the page is still made.
    except Exception as error:  # noqa: BLE001
        remark = f"Messages could not be collected: {type(error).__name__}: {printable(str(error))}"
        messages = Messages(arrows=(), remark=remark)
        routes = {}
    return analysis, messages, routes


def _save(store: RunStore, run: RunDirectory, analysis: Analysis) -> str:
    """Write the run's verdict file. Return "", or why that is not allowed."""
    try:
        write_verdicts(run.verdict, analysis.verdicts, analysis.warning_texts, analysis.metrics)
        store.record_verdict(run, analysis.verdict)
    except BadInput as error:  # A newer Hearsay has checked the run, and its verdict must stay.
        return str(error)
    except OSError as error:
        if error.errno not in _READ_ONLY_ERRNOS:
            raise
        return f"{run.verdict}: {error.strerror}"
    return ""


def _render_page(
    run: RunDirectory,
    analysis: Analysis,
    messages: Messages,
    routes: Mapping[int, str],
    links: Sequence[Link],
) -> str:
    """Return the text of ``report.html``.

    Raises:
        ReportError: The report could not be made.  The verdict stands nevertheless.
    """
    record, history = analysis.record, analysis.history
    events = without_calls(analysis.events)
    observations = read_observations(run.observations)
    timeline = build_timeline(
        [f"n{number}" for number in range(record.options.nodes)],
        analysis.timeline,
        events=events,
        faults=history.faults,
        polls=read_polls(run.polls) if run.polls.exists() else (),
        observations=observations,
    )

    # The page has only the lines of the logs that are near a violation, a fault or the
    # interval that a bisection has found.
    logs = NodeLogs(run.logs(), observations, record.clock_origin_ns)
    fault_times = [at for fault in history.faults for at in (fault.began, fault.ended)]
    fault_times += [event.time for event in events if isinstance(event, NodeDied)]
    if not fault_times:
        fault_times = [Nanos(0)]  # Show how the run began.
    bisection, bisection_narrative = _bisection(run, analysis)
    interval_ns = bisection.interval_ns() if bisection else None
    excerpt = logs.around(_violation_times_ns(analysis), fault_times, interval_ns or ())

    return render(
        ReportData(
            run_name=f"{run.path.parent.name}/{run.path.name}",
            configuration=_configuration(record),
            replay_command=run.command("replay"),
            verdict=analysis.verdict,
            checks=analysis.verdicts,
            history=history,
            cluster=timeline,
            logs=excerpt,
            narrative=_narrative(run, analysis, messages),
            bisection=bisection,
            bisection_narrative=bisection_narrative,
            notes=tuple(event for event in events if isinstance(event, Note)),
            warnings=analysis.warning_texts,
            planted_bug=describe_planted_bugs([record.options.bug]),
            versions=version_lines(record.options, events),
            metrics=analysis.metrics,
            messages=messages,
            routes=routes,
            links=links,
        )
    )


def _narrative(run: RunDirectory, analysis: Analysis, messages: Messages) -> Narrative | None:
    if not isinstance(verdict := analysis.verdict, Invalid):
        return None
    try:
        narrative = narrative_of(
            failure_of(verdict),
            run,
            analysis.history,
            analysis.events,
            analysis.traces,
            arrows=messages.arrows,
        )
    except HistoryError:  # The record of messages is damaged, as the report says elsewhere.
        return None
    return narrative and without_traffic(narrative)


def _bisection(run: RunDirectory, analysis: Analysis) -> tuple[Bisection | None, Narrative | None]:
    """Return the stored result of ``hearsay bisect``, and the log of the interval that it found.

    Both are ``None`` if the run was not bisected; the log also if no interval was found.
    """
    if not run.bisection.exists():
        return None, None
    try:
        bisection = read_document(run.bisection, formats.BISECTION, Bisection)
        if (interval_ns := bisection.interval_ns()) is None:
            return bisection, None
        found = {
            str(name): anomalies for name, anomalies in by_signature(analysis.verdicts).items()
        }
        proof = {op for anomaly in found.get(bisection.anomaly, ()) for op in anomaly.evidence}
        return bisection, narrative_between(run, *interval_ns, proof)
    except (BadInput, HistoryError) as error:
        raise ReportError(str(error)) from error


def messages_of(analysis: Analysis) -> Messages:
    """Return the messages that were sent near the violations of a run, or else near its faults.

    Raises:
        UserCodeFailed: The system's inspector has a bug.
    """
    times_ns = _violation_times_ns(analysis)
    if not times_ns:
        times_ns = list(dict.fromkeys(fault.began for fault in analysis.history.faults))
    return call_inspector(analysis.inspector.messages, times_ns[:FOCUS_TIMES_MAX], returns=Messages)


def _violation_times_ns(analysis: Analysis) -> list[int]:
    """Return the first few moments at which violations showed, and then at which they began."""
    verdict = analysis.verdict
    if not isinstance(verdict, Invalid):
        return []

    found = (*failure_of(verdict).leading, *verdict.anomalies)
    spans = [span_of_cause(anomaly, verdict, analysis.history) for anomaly in found]
    known = [span for span in spans if span is not None]
    times_ns = dict.fromkeys([*(span.at_ns for span in known), *(span.began_ns for span in known)])
    return list(times_ns)[:FOCUS_TIMES_MAX]


def _configuration(record: RunRecord) -> dict[str, str]:
    return {
        "command": record.command,
        "started": record.started,
        **format_options(record.options),
        **{f"{name} version": version for name, version in record.versions.items()},
        "commit": record.commit or "unknown",
    }
