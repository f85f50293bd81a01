"""Add to a verdict what a node logged when it refused its damaged files: the likely cause."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace

from hearsay.checker.verdicts.verdict import Anomaly, Inconclusive, Invalid, Verdict
from hearsay.histories.cluster.event import Event, Note
from hearsay.histories.text.formatting import join_sentences


def with_refusals(verdicts: Mapping[str, Verdict], events: Iterable[Event]) -> dict[str, Verdict]:
    """Name the latest refusal in each anomaly after it, and in each inconclusive verdict."""
    refusals = [event for event in events if type(event) is Note and event.topic == "refusal"]
    return {name: _verdict_after(refusals, verdict) for name, verdict in verdicts.items()}


def _verdict_after(refusals: Sequence[Note], verdict: Verdict) -> Verdict:
    if isinstance(verdict, Invalid):
        anomalies = tuple(_anomaly_after(refusals, anomaly) for anomaly in verdict.anomalies)
        return replace(verdict, anomalies=anomalies)
    if isinstance(verdict, Inconclusive) and refusals:
        return replace(verdict, detail=f"{refusals[-1].text}. After that: {verdict.detail}")
    return verdict


def _anomaly_after(refusals: Sequence[Note], anomaly: Anomaly) -> Anomaly:
    earlier = [note.text for note in refusals if anomaly.at is None or note.time <= anomaly.at]
    return replace(anomaly, diagnosis=join_sentences(*earlier[-1:], anomaly.diagnosis))
