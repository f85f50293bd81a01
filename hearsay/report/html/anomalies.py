"""Prepare the anomalies of a verdict for the report's template ``failure.html`` and its script."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from hearsay.base.units import MS
from hearsay.checker.verdicts.anomalies import caption_of, headline_of, name_of_kind
from hearsay.checker.verdicts.failure import diagnosis_of, failure_of, rule_of
from hearsay.checker.verdicts.verdict import Anomaly, AnomalySpan, Invalid, Verdict
from hearsay.histories.history import History
from hearsay.report.data import ReportData, failing_keys, span_of
from hearsay.report.html.cycles import draw_cycle, names_in_cycle
from hearsay.report.html.op_diagram import Drawing, layout_ops
from hearsay.report.html.script_json import UNKNOWN, Json
from hearsay.report.log_diff import log_diff_rows
from hearsay.report.wording import relevant_elements, shorten

ANOMALIES_MAX: Final = 50
"""The number of anomalies shown with their evidence; a broken node can cause thousands."""

_LEAD_IN_NS: Final = 100 * MS
"""A report begins at least this long before a node broke an invariant."""


FILTERS: Final[Mapping[str, Callable[..., Any]]] = {
    "caption": caption_of,
    "headline": headline_of,
    "kind_name": name_of_kind,
    "rule": rule_of,
    "diagnosis": diagnosis_of,
    "log_rows": log_diff_rows,
}
"""The filters that ``failure.html`` uses."""


@dataclass(frozen=True, slots=True, kw_only=True)
class AnomalyView:
    """An anomaly as the page shows it.

    Attributes:
        number: Its position on the page, counted from 0.
        is_first: True if it is the first of its kind.
        span: The time at which it happened, or ``None`` if that is unknown.
        drawing: A timeline of its operations; ``None`` if it is a cycle or has no operations.
        cycle: Its dependency cycle as an ``<svg>`` element, if it is one.
    """

    number: int
    anomaly: Anomaly
    is_first: bool
    span: AnomalySpan | None
    drawing: Drawing | None
    cycle: str | None


def anomaly_views(report: ReportData) -> tuple[AnomalyView, ...]:
    """Return the anomalies to show: first those that the summary names, and then the rest.

    The summary (``Failure``) leads with the main anomalies, and has one of each other kind.
    """
    if not isinstance(report.verdict, Invalid):
        return ()
    failure = failure_of(report.verdict)
    firsts = (*failure.leading, *failure.others)
    ordered = (*firsts, *(anomaly for anomaly in report.verdict.anomalies if anomaly not in firsts))
    return tuple(
        AnomalyView(
            number=number,
            anomaly=anomaly,
            is_first=number < len(firsts),
            span=span_of(anomaly, report.history),
            drawing=None if anomaly.cycle else _drawing(anomaly, report),
            cycle=draw_cycle(anomaly, report.history),
        )
        for number, anomaly in enumerate(ordered[:ANOMALIES_MAX])
    )


def _drawing(anomaly: Anomaly, report: ReportData) -> Drawing | None:
    history = report.history
    elements = relevant_elements(anomaly, report.history)
    return layout_ops(
        history, anomaly.evidence, anomaly.culprit, is_timed=report.is_timed, elements=elements
    )


def evidence_of(verdict: Verdict) -> frozenset[int]:
    """Return the indices of all operations that are evidence of an anomaly."""
    if not isinstance(verdict, Invalid):
        return frozenset()
    return frozenset(index for anomaly in verdict.anomalies for index in anomaly.evidence)


def lead_ins_ns(verdict: Verdict) -> Iterator[int]:
    """Yield a time shortly before each anomaly that only the nodes' events show."""
    if isinstance(verdict, Invalid):
        for anomaly in verdict.anomalies:
            if anomaly.at is not None and not anomaly.evidence:
                yield max(0, anomaly.at - _LEAD_IN_NS)


def elements_by_op(anomalies: Sequence[Anomaly], history: History) -> dict[int, Sequence[str]]:
    """Return, for each operation that is evidence, the elements that its long answer must show."""
    elements: dict[int, Sequence[str]] = {}
    for anomaly in reversed(anomalies):  # If two cite the same operation, the first one wins.
        if relevant := relevant_elements(anomaly, history):
            elements |= dict.fromkeys(anomaly.evidence, relevant)
    return elements


def cause_position(verdict: Verdict) -> int:
    """Return the position on the page of the anomaly that the diagnosis is about."""
    if not isinstance(verdict, Invalid):
        return 0
    failure = failure_of(verdict)
    return failure.leading.index(failure.cause)


def anomalies_payload(anomalies: Sequence[Anomaly], history: History, end_ns: int) -> list[Json]:
    """Return the anomalies as JSON objects; the times are -1 if they are unknown."""
    listed: list[Json] = []
    for anomaly in anomalies:
        span = span_of(anomaly, history) or AnomalySpan(UNKNOWN, UNKNOWN, UNKNOWN)
        listed.append(
            {
                "kind": shorten(name_of_kind(anomaly.kind)),
                "at": min(span.at_ns, end_ns),
                "from": min(span.began_ns, end_ns),
                "to": min(span.ended_ns, end_ns),
                "evidence": list(anomaly.evidence),
                "culprit": anomaly.culprit,
                "order": list(anomaly.order),
                "nodes": [shorten(node) for node in anomaly.nodes],
                "names": {str(op): name for op, name in names_in_cycle(anomaly).items()},
                "keys": [shorten(key) for key in failing_keys(anomaly, history)],
            }
        )
    return listed
