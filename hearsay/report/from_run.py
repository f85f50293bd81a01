"""Write the verdict and the report of a judged run to its directory."""

from __future__ import annotations

import errno
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from hearsay.checker.verdict import Invalid
from hearsay.errors import ReportError
from hearsay.files import replace_file, writing
from hearsay.histories.cluster.event import Note
from hearsay.judging.analysis import Analysis
from hearsay.judging.diagnosis import Diagnosis
from hearsay.lab.cluster.client_log import Attempt, by_operation, read_attempts
from hearsay.lab.diagnosis.derived_messages import NO_MESSAGES, Messages, derived_messages, nearest
from hearsay.lab.diagnosis.routes import routes_from_attempts, routes_from_traces, writes_of
from hearsay.lab.diagnosis.simulated_messages import capture
from hearsay.lab.simulated.run import read_plan
from hearsay.report.data import CheckResult, ReportData, span_of
from hearsay.report.page import render
from hearsay.report.wording import visible
from hearsay.runs.options import format_options
from hearsay.runs.record import RunRecord
from hearsay.runs.resolve import workload_of
from hearsay.runs.store import RunDirectory, RunStore
from hearsay.runs.verdict_file import write_verdicts
from hearsay.system_table import BUILT_IN

MOMENTS_MAX: Final = 8
"""The report shows network messages only near certain moments, and picks at most this many.

These are the moments of violations or, in a run without violations, of faults.
"""

CAPTURED: Final = (
    "Messages sent within two seconds of a violation (or of a fault, if there is no violation)."
)


_READ_ONLY: Final = (errno.EROFS, errno.EACCES, errno.EPERM)
"""The errors raised by writing to a read-only store."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Stored:
    """The result of ``store_verdict``: the analysis, and what became of the verdict and the report.

    Attributes:
        analysis: The run's analysis, with any diagnoses added to its verdicts.
        report: The path of the report, or why there is none.
        unsaved: The reason why the verdict was not saved; empty if it was.
    """

    analysis: Analysis
    report: str
    unsaved: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Communication:
    """The messages of a run, and the nodes that each operation was sent to.

    Attributes:
        messages: The messages sent near the times of violations or faults.
        routes: Maps an operation's index to a text that names the nodes it was sent to.
        attempts: The requests that clients sent for each operation, if they are known.
    """

    messages: Messages
    routes: Mapping[int, str] = field(default_factory=dict)
    attempts: Mapping[int, Sequence[Attempt]] = field(default_factory=dict)


def store_verdict(store: RunStore, run: RunDirectory, analysis: Analysis) -> Stored:
    """Write a run's verdict and report, adding the cause of each anomaly if the traces prove it.

    If the store is read-only, the verdict is still returned, with the reason why it was not saved.
    """
    unsaved = _save(store, run, analysis)
    try:
        talk = communication(run, analysis)
        analysis = _diagnosed(analysis, talk)
    # A bug in drawing must never spoil a run (see ``render``); the rest of the page is still made.
    except Exception as error:  # noqa: BLE001
        remark = f"Messages could not be collected: {type(error).__name__}: {visible(str(error))}"
        talk = Communication(messages=Messages(arrows=(), remark=remark))
    else:
        unsaved = _save(store, run, analysis)
    report = str(run.report)
    try:
        _write_report(run, analysis, talk)
    except ReportError as error:
        report = f"none ({error})"  # The verdict stands even without a report.
    return Stored(analysis=analysis, report=report, unsaved=unsaved)


def _save(store: RunStore, run: RunDirectory, analysis: Analysis) -> str:
    """Write the run's verdict file. Return "", or an error message if the store is read-only."""
    try:
        write_verdicts(run.verdict, analysis.verdicts, analysis.warnings)
        store.record_verdict(run, analysis.verdict)
    except OSError as error:
        if error.errno not in _READ_ONLY:
            raise
        return f"{run.verdict}: {error.strerror}"
    return ""


def _diagnosed(analysis: Analysis, talk: Communication) -> Analysis:
    if not isinstance(whole := analysis.verdict, Invalid):
        return analysis
    history, traces = analysis.history, analysis.traces
    writes = writes_of(history, workload_of(analysis.record.options)) if traces else {}
    diagnosis = Diagnosis(history, traces, writes, talk.attempts)
    first = whole.anomalies[0]
    verdicts = {name: diagnosis.added_to(each, first) for name, each in analysis.verdicts.items()}
    return replace(analysis, verdicts=verdicts)


def _write_report(run: RunDirectory, analysis: Analysis, talk: Communication) -> None:
    """Write ``report.html``.

    Raises:
        ReportError: The report could not be made or written.  The verdict stands nevertheless.
    """
    record = analysis.record
    page = render(
        ReportData(
            run_name=f"{run.path.parent.name}/{run.path.name}",
            configuration=_configuration(record),
            replay_command=record.command,
            verdict=analysis.verdict,
            checks=tuple(CheckResult(*item) for item in analysis.verdicts.items()),
            history=analysis.history,
            cluster=analysis.life,
            notes=tuple(event for event in analysis.events if isinstance(event, Note)),
            warnings=analysis.warnings,
            messages=talk.messages,
            routes=talk.routes,
        )
    )
    with writing(run.report, ReportError):
        replace_file(run.report, page.encode("utf-8", "xmlcharrefreplace"))


def communication(run: RunDirectory, analysis: Analysis) -> Communication:
    """Collect the messages of a run, and the nodes that each operation was sent to.

    A simulated run is repeated to record its messages. They are inferred from the traces instead if
    the run was live, or if the repetition gives a different history (after a code change, say).
    """
    options, history = analysis.record.options, analysis.history
    verdict = analysis.verdict
    found = verdict.anomalies if isinstance(verdict, Invalid) else ()
    spans = [span_of(anomaly, history) for anomaly in found]
    known = [span for span in spans if span is not None]
    broken = dict.fromkeys([*(each.at for each in known), *(each.began for each in known)])
    near = list(broken or dict.fromkeys(fault.began for fault in history.faults))[:MOMENTS_MAX]
    if analysis.record.world is not None:
        again, captured = capture(read_plan(run), near)
        if again.history() == history:
            messages = nearest(captured.arrows(), near, CAPTURED)
            attempts = by_operation(history, captured.attempts)
            routes = routes_from_attempts(attempts)
            return Communication(messages=messages, routes=routes, attempts=attempts)
    if options.system != BUILT_IN:  # The nodes of users' own systems write no traces.
        asked = {op.index: f"asked {op.node}" for op in history.ops if op.node}
        return Communication(messages=NO_MESSAGES, routes=asked)
    writes = writes_of(history, workload_of(options))
    attempts = by_operation(history, read_attempts(run.clients, analysis.record.clock_origin_ns))
    messages = derived_messages(analysis.traces, history, writes, attempts, near)
    if attempts:
        routes = routes_from_attempts(attempts, analysis.traces, writes)
    else:
        routes = routes_from_traces(options, history, analysis.traces, writes)
    return Communication(messages=messages, routes=routes, attempts=attempts)


def _configuration(record: RunRecord) -> dict[str, str]:
    return {
        "started": record.started,
        **format_options(record.options),
        **{f"{name} version": version for name, version in record.versions.items()},
        "commit": record.commit or "unknown",
    }
