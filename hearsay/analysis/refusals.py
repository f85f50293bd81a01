"""Begin a verdict with what a node logged when it refused its damaged files: the likely cause."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace

from hearsay.checker.verdict import Anomaly, Inconclusive, Invalid, Verdict
from hearsay.histories.cluster.event import Event, Note


def lead_with_refusals(
    verdicts: Mapping[str, Verdict], events: Iterable[Event]
) -> dict[str, Verdict]:
    """Put the latest refusal before each anomaly that followed it, and each reason for doubt."""
    refusals = [it for it in events if type(it) is Note and it.topic == "refusal"]
    return {name: _verdict_after(refusals, verdict) for name, verdict in verdicts.items()}


def _verdict_after(refusals: Sequence[Note], verdict: Verdict) -> Verdict:
    if isinstance(verdict, Invalid):
        anomalies = tuple(_anomaly_after(refusals, it) for it in verdict.anomalies)
        return replace(verdict, anomalies=anomalies)
    if isinstance(verdict, Inconclusive):
        return replace(verdict, detail=_text_after(refusals, verdict.detail))
    return verdict


def _anomaly_after(refusals: Sequence[Note], anomaly: Anomaly) -> Anomaly:
    earlier = [it for it in refusals if anomaly.at is None or it.time <= anomaly.at]
    return replace(
        anomaly,
        explanation=_text_after(earlier, anomaly.explanation),
        headline=anomaly.headline and _text_after(earlier, anomaly.headline),
    )


def _text_after(refusals: Sequence[Note], text: str) -> str:
    return f"{refusals[-1].text}. After that: {text}" if refusals else text
