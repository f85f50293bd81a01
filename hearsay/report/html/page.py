"""Render the report of one run as a single HTML file, which needs no other file and no network."""

from __future__ import annotations

import base64
from dataclasses import dataclass
from functools import cache
from hashlib import sha256
from typing import Final

from jinja2 import Environment

from hearsay.base.errors import ReportError
from hearsay.base.printable import printable
from hearsay.checker.metrics.stats import UNAVAILABLE_AFTER, stats
from hearsay.checker.verdicts.failure import failure_of
from hearsay.checker.verdicts.verdict import Invalid, Valid, Verdict
from hearsay.histories.history import FaultWindow
from hearsay.histories.text.formatting import format_count, format_seconds
from hearsay.histories.text.notation import event_number
from hearsay.report.data import ReportData, number_faults
from hearsay.report.html.anomalies import (
    FILTERS,
    anomaly_views,
    cause_position,
    elements_by_op,
    evidence_of,
)
from hearsay.report.html.links import links_element
from hearsay.report.html.measurements import FaultEffect, effect_of, summary_rows
from hearsay.report.html.operations import operations_payload
from hearsay.report.html.outages import outages_of
from hearsay.report.html.payload import (
    payload_of,
    run_span_ns,
)
from hearsay.report.html.script_json import to_script_json
from hearsay.report.html.templating import jinja_environment, read_static
from hearsay.report.text import describe_scope
from hearsay.report.wording import as_sentence
from hearsay.store.verdict_file import describe_verdict, verdict_name

SCRIPT: Final = "report.js"
STYLES: Final = ("uPlot.min.css", "report.css")

DETAIL_LINES_MAX: Final = 60

DRAWING_WIDTH_MAX_PX: Final = 720
"""The widest drawing of operations, in pixels, that fits beside the drawing of the nodes.

If the drawing is wider, the operations are listed instead.
"""

NOTES_MAX: Final = 500


def render(report: ReportData) -> str:
    """Return the page, ready to be written as UTF-8.

    Raises:
        ReportError: Anything went wrong.  The verdict stands, so callers should just warn.

    Cost: O(n log n) in operations.  The page grows by about 40 bytes for each operation.
    """
    try:
        return _render(report)
    except Exception as error:
        # Catch everything: not even a bug in a report may cost the verdict of a run.
        raise ReportError(
            f"the report of {printable(report.run_name)} could not be made: "
            f"{type(error).__name__}: {printable(str(error))}"
        ) from error


@dataclass(frozen=True, slots=True, kw_only=True)
class FaultView:
    number: int
    fault: FaultWindow
    effect: FaultEffect


def _render(report: ReportData) -> str:
    columns = report.history.columns()
    begin, end = run_span_ns(report)
    statistics = stats(report.history)
    faults = tuple(
        FaultView(number=number, fault=fault, effect=effect_of(fault, columns, end))
        for number, fault in number_faults(report.history.faults)
    )
    outages = outages_of(report, statistics.unavailable)
    script = _static(SCRIPT)
    anomalies = anomaly_views(report)
    shown = [view.anomaly for view in anomalies]
    operations = operations_payload(
        report.history.ops,
        evidence=evidence_of(report.verdict),
        routes=report.routes,
        elements=elements_by_op(shown, report.history),
    )
    return (
        _environment()
        .get_template("report.html")
        .render(
            report=report,
            links=links_element(report.links),
            overall=verdict_name(report.verdict),
            headline=headline(report),
            failure=failure_of(report.verdict) if isinstance(report.verdict, Invalid) else None,
            anomalies=anomalies,
            pictured=cause_position(report.verdict),
            detail_lines_max=DETAIL_LINES_MAX,
            drawing_width_max=DRAWING_WIDTH_MAX_PX,
            configuration={str(name): str(value) for name, value in report.configuration.items()},
            rows=summary_rows(statistics, columns),
            faults=faults,
            # A leader that was deposed before the first call is not on the timeline.
            leadership_count=sum(
                led.since_ns <= end and begin <= led.until_ns for led in report.cluster.leaderships
            ),
            outages=outages,
            unavailable_after=UNAVAILABLE_AFTER,
            notes=report.notes[:NOTES_MAX],
            format_time=format_seconds if report.is_timed else event_number,
            begin=begin,
            end=end,
            script=script,
            script_hash=_script_hash(),
            licence=_static("LICENSE"),
            styles="\n".join(_static(name) for name in STYLES),
            cut_texts=operations.cut_texts,
            whole_texts=to_script_json(operations.whole_texts),
            payload=to_script_json(payload_of(report, shown, columns, operations.columns, outages)),
        )
    )


def _script_hash() -> str:
    return base64.b64encode(sha256(_static(SCRIPT).encode()).digest()).decode("ascii")


def headline(report: ReportData) -> str:
    """Summarize the verdict in one sentence."""
    match report.verdict:
        case Valid(note=note) if list(report.checks) == ["raft"]:  # Only traces were checked.
            return f"No violation was found in {note}."
        case Valid():
            ops = format_count(len(report.history.ops), "operation")
            faults = format_count(len(report.history.effective_faults), "fault")
            return f"No violation was found in {ops} under {faults}."
        case _:
            return as_sentence(describe_verdict(report.verdict))


def verdict_note(verdict: Verdict) -> str:
    """Return the text that the report's table of checks shows beside ``verdict``."""
    match verdict:
        case Valid(note=note):
            return note
        case Invalid(anomalies=anomalies):
            return anomalies[0].explanation
        case _:
            return describe_verdict(verdict)


def _static(name: str) -> str:
    return read_static("hearsay.report.html", name)


@cache
def _environment() -> Environment:
    return jinja_environment(
        "hearsay.report.html",
        verdict_name=verdict_name,
        verdict_note=verdict_note,
        scope=describe_scope,
        sentence=as_sentence,
        **FILTERS,
    )
