"""Determine when anomalies became visible."""

from __future__ import annotations

from dataclasses import replace

from hearsay.checker.verdicts.verdict import Anomaly, Invalid, Verdict, by_importance
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER


def with_anomaly_times(verdict: Verdict, history: History) -> Verdict:
    """Return ``verdict`` with ``at`` filled in for each anomaly, and the anomalies sorted."""
    if not isinstance(verdict, Invalid):
        return verdict
    timed = (replace(anomaly, at=visible_at(anomaly, history)) for anomaly in verdict.anomalies)
    return replace(verdict, anomalies=tuple(sorted(timed, key=by_importance)))


def visible_at(anomaly: Anomaly, history: History) -> int | None:
    """Return when ``anomaly`` became visible; ``None`` if that is unknown.

    The result is ``anomaly.at`` if that is set, or else the completion time of its
    culprit. Failing that, it is the latest completion among the operations in
    ``anomaly.evidence``, or their latest invocation if none completed.
    """
    if anomaly.at is not None:
        return anomaly.at
    count = len(history.ops)
    if (culprit := anomaly.culprit) is not None and culprit < count:
        completed = history.op(culprit).completed
        if completed != FOREVER:
            return completed
    ops = [history.op(index) for index in anomaly.evidence if index < count]
    completions = [op.completed for op in ops if op.completed != FOREVER]
    return max(completions, default=max((op.invoked for op in ops), default=None))
