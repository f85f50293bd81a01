"""Add to a verdict what a node logged when it refused its damaged files: the likely cause."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace

from hearsay.checker.verdicts.diagnosis import Diagnosis
from hearsay.checker.verdicts.verdict import Anomaly, Inconclusive, Invalid, Verdict
from hearsay.histories.cluster.event import Event, Note


def with_refusals(verdicts: Mapping[str, Verdict], events: Iterable[Event]) -> dict[str, Verdict]:
    """Name the latest refusal as the diagnosis of later anomalies, and in inconclusive verdicts."""
    refusals = [event for event in events if type(event) is Note and event.topic == "refusal"]
    return {name: _verdict_after(refusals, verdict) for name, verdict in verdicts.items()}


def _verdict_after(refusals: Sequence[Note], verdict: Verdict) -> Verdict:
    if isinstance(verdict, Invalid) and refusals:
        diagnoses = {
            anomaly: Diagnosis(refusal.text, moments=(refusal.time,))
            for anomaly in verdict.anomalies
            if (refusal := _latest_before(refusals, anomaly))
        }
        return replace(verdict, diagnoses=frozendict(diagnoses))
    if isinstance(verdict, Inconclusive) and refusals:
        return replace(verdict, detail=f"{refusals[-1].text}. After that: {verdict.detail}")
    return verdict


def _latest_before(refusals: Sequence[Note], anomaly: Anomaly) -> Note | None:
    earlier = [note for note in refusals if anomaly.at is None or note.time <= anomaly.at]
    return earlier[-1] if earlier else None
