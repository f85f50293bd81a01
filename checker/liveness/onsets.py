"""Date a hang from the first call that failed, and name the fault that struck then.

That a system never recovers is certain only at the end of a run, when all faults are healed and a
time-out has passed.  But the cause lies where the calls began to fail, often much earlier.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from hearsay.base.units import SECOND
from hearsay.checker.liveness.fault_timeline import FAULT_ONSET_SLACK_NS
from hearsay.checker.liveness.liveness import MEMBER_LAGS
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.severity import Severity
from hearsay.checker.verdicts.verdict import Anomaly, AnomalySpan, Inconclusive, Invalid, Verdict
from hearsay.histories.calls.call import Ok
from hearsay.histories.calls.op_classes import ops_by_class
from hearsay.histories.history import FaultWindow, History
from hearsay.histories.op import FOREVER, Op
from hearsay.histories.text.formatting import format_seconds, join_names

_FAILURES_MIN: Final = 3
"""Fewer failed calls in a row may be chance."""

_MARGIN_NS: Final = SECOND
"""When everything fails at once, chance decides within about this time which call is hit first."""

_AFTERMATH_NS: Final = 3 * SECOND
"""A hang is shown until this long after its fault ended, so that a failed restart is included."""


class _Onset(NamedTuple):
    """The beginning of a hang, and a clause that says what happened: "writes began to fail"."""

    at_ns: int
    event: str


def with_onsets(verdict: Verdict, history: History) -> Verdict:
    """Return ``verdict`` with each hang described and shown from where it began."""
    match verdict:
        case Invalid(anomalies=anomalies):
            return replace(verdict, anomalies=tuple(_with_onset(it, history) for it in anomalies))
        case Inconclusive(cause=Cause.NOT_SERVING) if onset := _onset_of_system(history, FOREVER):
            return replace(verdict, detail=f"{verdict.detail}; {_describe_onset(onset, history)}")
        case _:
            return verdict


def fault_at_onset(faults: Sequence[FaultWindow], onset_ns: int) -> FaultWindow | None:
    """Return the fault that began nearest to the first failed call, unless it began much later."""
    # A call that a fault hits may have begun before it, and a fault is recorded with a delay.
    candidates = [
        fault
        for fault in faults
        if fault.may_have_disturbed and fault.began - FAULT_ONSET_SLACK_NS <= onset_ns
    ]
    return min(candidates, key=lambda fault: abs(fault.began - onset_ns), default=None)


def _with_onset(anomaly: Anomaly, history: History) -> Anomaly:
    if (found := _find_onset(anomaly, history)) is None:
        # Clients may have noticed nothing, and then the last fault is the only clue.
        if anomaly.kind == "never settles" and (last := fault_at_onset(history.faults, FOREVER)):
            return replace(anomaly, details=(f"the last fault: {_label(last)}", *anomaly.details))
        return anomaly
    onset, ending = found
    fault = fault_at_onset(history.faults, onset.at_ns)
    began_ns, ended_ns = (fault.began, fault.ended) if fault else (onset.at_ns, onset.at_ns)
    span = AnomalySpan(
        at_ns=max(began_ns, onset.at_ns),
        began_ns=min(began_ns, onset.at_ns),
        ended_ns=min(max(ended_ns, onset.at_ns) + _AFTERMATH_NS, anomaly.at or FOREVER),
    )
    headline = f"{_describe_onset(onset, history)}, and {ending}"
    # A cluster that does not settle is an outage only now that its clients have suffered from it.
    severity = Severity.OUTAGE if anomaly.kind == "never settles" else anomaly.severity
    return replace(
        anomaly, severity=severity, headline=headline, why=anomaly.explanation, span=span
    )


def _find_onset(anomaly: Anomaly, history: History) -> tuple[_Onset, str] | None:
    """Return when a hang began, and a clause that says what came of it; ``None`` for no hang."""
    if anomaly.kind not in ("never recovers", "never settles", "no-final-answer", "stall"):
        return None
    since_ns, at_ns, nodes = anomaly.since or 0, anomaly.at or FOREVER, anomaly.nodes
    onset = _onset_of_system(history, at_ns)
    own = _Onset(since_ns, "some calls began to fail")
    if anomaly.kind == "never recovers":
        # If only some calls fail, the very last ones of the run may all be such calls by chance.
        healed_ns = max([since_ns, *(fault.ended for fault in history.faults)])
        if onset is None or onset.at_ns > healed_ns + _MARGIN_NS:
            onset = _earliest(own, _onset_at(nodes, history))
        ending = f"{join_names(nodes or ['the system'])} never recovered"
    elif anomaly.kind == "never settles":
        onset = onset or _onset_at(nodes, history)
        if anomaly.symptom == MEMBER_LAGS:
            lag = _Onset(since_ns, f"{join_names(nodes)} stopped making progress")
            onset = _earliest(onset, lag)
        ending = "the cluster never settled again"
    elif anomaly.kind == "no-final-answer":
        node = history.op(anomaly.evidence[0]).node
        onset = onset or _onset_at([node], history)
        ending = f"{node or 'the system'} never answered again"
    else:
        # A stall counts only from the last fault on, but the calls may have failed for longer.
        onset = _earliest(onset, own)
        ending = f"the system stalled until {format_seconds(at_ns)}"
    return onset and (onset, ending)


def _earliest(*onsets: _Onset | None) -> _Onset | None:
    """Return the first of ``onsets``, unless one that is listed later is clearly earlier."""
    found = None
    for onset in filter(None, onsets):
        if found is None or onset.at_ns < found.at_ns - _MARGIN_NS:
            found = onset
    return found


def _onset_of_system(history: History, at_ns: int) -> _Onset | None:
    """Return since when all calls, or else all writes or all reads, had failed at ``at_ns``."""
    by_class = ops_by_class(history)
    return _earliest(
        _onset_of("calls", history.ops, at_ns),
        _onset_of("writes", by_class["changes"], at_ns),
        _onset_of("reads", by_class["reads"], at_ns),
    )


def _onset_at(nodes: Sequence[str], history: History) -> _Onset | None:
    """Return the earliest time since which one of ``nodes`` has served no call."""
    onsets = (
        _onset_of(f"calls to {node}", [op for op in history.ops if op.node == node], FOREVER)
        for node in nodes
    )
    return min(filter(None, onsets), default=None)


def _onset_of(calls: str, ops: Sequence[Op], at_ns: int) -> _Onset | None:
    """Return when the first of ``ops`` began that follows the last success before ``at_ns``.

    Return ``None`` if there was no success, or if too few calls followed it.
    """
    served = [op.invoked for op in ops if isinstance(op.outcome, Ok) and op.completed < at_ns]
    failed = [op.invoked for op in ops if served and served[-1] < op.invoked <= at_ns]
    return _Onset(failed[0], f"{calls} began to fail") if len(failed) >= _FAILURES_MIN else None


def _describe_onset(onset: _Onset, history: History) -> str:
    text = f"{onset.event} at {format_seconds(onset.at_ns)}"
    if (fault := fault_at_onset(history.faults, onset.at_ns)) is None:
        return text
    # A fault is recorded when it is confirmed, which can be a little later than its first effect.
    relation = "after" if fault.began <= onset.at_ns else "around the time of"
    return f"{text}, {relation} a fault ({_label(fault)})"


def _label(fault: FaultWindow) -> str:
    target = f" of {join_names(fault.nodes)}" if fault.nodes else ""
    return f"{fault.kind}{target} at {format_seconds(fault.began)}"
