"""Prepare the anomalies of a verdict for the report's template ``failure.html`` and its script."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from hearsay.base.units import MS
from hearsay.checker.verdicts.anomalies import caption_of, headline_of, title_of
from hearsay.checker.verdicts.concurrent_writes import wrong_answer_of
from hearsay.checker.verdicts.diagnosis import Diagnosis
from hearsay.checker.verdicts.failure import (
    blamed_nodes,
    describe_cause,
    failure_of,
    hint_at,
    rule_for,
)
from hearsay.checker.verdicts.proofs import (
    ClientError,
    Operations,
    Outage,
    Span,
    Transactions,
)
from hearsay.checker.verdicts.verdict import Anomaly, Invalid, Verdict
from hearsay.histories.history import History
from hearsay.histories.op import Op
from hearsay.histories.text.notation import describe_op, time_formatter_for
from hearsay.report.data import ReportData, failing_keys, span_of, span_of_cause
from hearsay.report.html.cycles import draw_cycle, names_in_cycle
from hearsay.report.html.op_diagram import Drawing, layout_ops
from hearsay.report.html.script_json import UNKNOWN, Json
from hearsay.report.log_diff import log_diff_rows
from hearsay.report.wording import concurrent_writes, describe_error, relevant_elements, shorten

ANOMALIES_MAX: Final = 50
"""The number of anomalies shown with their evidence; a broken node can cause thousands."""

_LEAD_IN_NS: Final = 100 * MS
"""A report begins at least this long before a node broke an invariant."""


@dataclass(frozen=True, slots=True, kw_only=True)
class AnomalyView:
    """An anomaly as the page shows it.

    Attributes:
        number: Its position on the page, counted from 0.
        is_first: True if it is the first of its kind.
        span: The time at which it happened, or ``None`` if that is unknown.
        diagnosis: Its likely cause; ``rule``, ``cause`` and ``hint`` are the texts to show.
        nodes: The nodes to blame.
        concurrent: A caption, and a line for each write that overlaps its wrong answer.
        wrong_answer: The one operation whose answer reveals it, if there is one.
        drawing: A timeline of its operations; ``None`` if it is a cycle or has no operations.
        cycle: Its dependency cycle as an ``<svg>`` element, if it is one.
    """

    number: int
    anomaly: Anomaly
    is_first: bool
    span: Span | None
    diagnosis: Diagnosis
    rule: str
    cause: str
    hint: str
    nodes: tuple[str, ...]
    concurrent: tuple[str, Sequence[tuple[int, str]]]
    wrong_answer: Op | None
    drawing: Drawing | None
    cycle: str | None

    @property
    def has_named_transactions(self) -> bool:
        return isinstance(self.anomaly.proof, Transactions)

    @property
    def errors(self) -> tuple[ClientError, ...]:
        return self.anomaly.proof.errors if isinstance(self.anomaly.proof, Outage) else ()


def anomaly_views(report: ReportData) -> tuple[AnomalyView, ...]:
    """Return the anomalies to show: first those that the summary names, and then the rest.

    The summary (``Failure``) leads with the main anomalies, and has one of each other kind.
    """
    if not isinstance(report.verdict, Invalid):
        return ()
    verdict = report.verdict
    failure = failure_of(verdict)
    firsts = (*failure.leading, *failure.others)
    ordered = (*firsts, *(anomaly for anomaly in verdict.anomalies if anomaly not in firsts))
    return tuple(
        AnomalyView(
            number=number,
            anomaly=anomaly,
            is_first=number < len(firsts),
            span=span_of(anomaly, report.history),
            diagnosis=(diagnosis := verdict.diagnosis_of(anomaly)),
            rule=rule_for(anomaly, diagnosis),
            cause=describe_cause(anomaly, diagnosis),
            hint=hint_at(anomaly, diagnosis),
            nodes=blamed_nodes(anomaly, diagnosis),
            concurrent=_concurrent(anomaly, report.history),
            wrong_answer=_wrong_answer(anomaly, report.history),
            drawing=None if anomaly.cycle else _drawing(anomaly, report),
            cycle=draw_cycle(anomaly, report.history),
        )
        for number, anomaly in enumerate(ordered[:ANOMALIES_MAX])
    )


def _concurrent(anomaly: Anomaly, history: History) -> tuple[str, list[tuple[int, str]]]:
    caption, writes = concurrent_writes(anomaly, history)
    clock = time_formatter_for(writes)
    return caption, [(op.index, describe_op(op, clock)) for op in writes]


def _wrong_answer(anomaly: Anomaly, history: History) -> Op | None:
    is_about_one_answer = isinstance(anomaly.proof, Operations)
    return wrong_answer_of(anomaly, history) if is_about_one_answer else None


def _drawing(anomaly: Anomaly, report: ReportData) -> Drawing | None:
    history = report.history
    elements = relevant_elements(anomaly, report.history)
    answer = _wrong_answer(anomaly, history)
    culprit = None if answer is None else answer.index
    return layout_ops(
        history, anomaly.evidence, culprit, is_timed=report.is_timed, elements=elements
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
                cause_ns = verdict.diagnosis_of(anomaly).at
                yield max(0, (anomaly.at if cause_ns is None else cause_ns) - _LEAD_IN_NS)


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


def anomalies_payload(anomalies: Sequence[Anomaly], report: ReportData, end_ns: int) -> list[Json]:
    """Return the anomalies as JSON objects; the times are -1 if they are unknown.

    The moment and the nodes of each are those of the step that its diagnosis tells.
    """
    verdict, history = report.verdict, report.history
    if not isinstance(verdict, Invalid):
        return []

    listed: list[Json] = []
    for anomaly in anomalies:
        span = span_of_cause(anomaly, verdict, history) or Span(UNKNOWN, UNKNOWN, UNKNOWN)
        nodes = blamed_nodes(anomaly, verdict.diagnosis_of(anomaly))
        listed.append(
            {
                "kind": shorten(title_of(anomaly)),
                "at": min(span.at_ns, end_ns),
                "from": min(span.began_ns, end_ns),
                "to": min(span.ended_ns, end_ns),
                "evidence": list(anomaly.evidence),
                "culprit": anomaly.culprit,
                "order": list(anomaly.proof.order) if isinstance(anomaly.proof, Operations) else [],
                "nodes": [shorten(node) for node in nodes],
                "names": {str(op): name for op, name in names_in_cycle(anomaly).items()},
                "keys": [shorten(key) for key in failing_keys(anomaly, history)],
            }
        )
    return listed


FILTERS: Final[Mapping[str, Callable[..., Any]]] = {
    "caption": caption_of,
    "headline": headline_of,
    "kind_title": title_of,
    "error": describe_error,
    "log_rows": log_diff_rows,
}
"""The filters that ``failure.html`` uses."""
