"""Find when a system stopped making progress (the *onset*), and name the fault that began then.

Suppose that n1 is killed at 10 s, and that every call fails from then on.  The failed recovery is
certain only at 90 s, when all faults have ended and the time for recovery is up.  But the cause
lies at 10 s, so the headline and the report show that time.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from hearsay.base.units import SECOND
from hearsay.checker.liveness.aftermath import sole_suspect
from hearsay.checker.liveness.fault_timeline import FAULT_ONSET_SLACK_NS
from hearsay.checker.liveness.replication_lag import MEMBER_LAGS, NEVER_CATCHES_UP
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.proofs import ClientError, Outage, Span
from hearsay.checker.verdicts.reasons import errors_of
from hearsay.checker.verdicts.severity import Severity
from hearsay.checker.verdicts.verdict import Anomaly, Inconclusive, Invalid, Verdict
from hearsay.histories.calls.call import Ok
from hearsay.histories.calls.op_classes import ops_by_class
from hearsay.histories.history import FaultWindow, History
from hearsay.histories.op import FOREVER, Op
from hearsay.histories.text.formatting import format_seconds, join_names

# These numbers are guesses.
_FAILURES_MIN: Final = 3
"""An onset needs this many failed calls in a row, because fewer may be chance."""

_MARGIN_NS: Final = SECOND
"""Two onsets that are at most this far apart count as simultaneous.

When everything fails at once, chance decides within about this time which call is hit first.
"""

_ERRORS_MAX: Final = 3
"""An outage quotes this many different errors."""

_SHOWN_AFTER_FAULT_NS: Final = 3 * SECOND
"""The report shows this much time after the fault ended, so that a failed restart is included."""


class _Onset(NamedTuple):
    """When progress stopped, and a clause that says what happened: "writes began to fail"."""

    at_ns: int
    event: str


def with_onsets(verdict: Verdict, history: History) -> Verdict:
    """Return ``verdict`` with each lack of progress described and shown from its onset."""
    match verdict:
        case Invalid(anomalies=anomalies):
            dated = tuple(_with_onset(anomaly, history) for anomaly in anomalies)
            return replace(verdict, anomalies=dated)
        case Inconclusive(cause=Cause.NOT_SERVING) if onset := _onset_of_system(history, FOREVER):
            return replace(verdict, detail=f"{verdict.detail}; {_describe_onset(onset, history)}")
        case _:
            return verdict


def fault_at_onset(faults: Sequence[FaultWindow], onset_ns: int) -> FaultWindow | None:
    """Return the fault that began just when progress stopped, if no other can have stopped it.

    A fault is never named only because it was the last one.  If a large write wedges the system at
    40 s, a clock that was wrong until 6 s, or has been wrong since then, is at best a candidate.
    """
    fault = sole_suspect(faults_around_onset(faults, onset_ns), faults, onset_ns)
    return fault if fault and began_at_onset(fault, onset_ns) else None


def lasted_as_long(fault: FaultWindow, onset_ns: int, end_ns: int) -> bool:
    """Return whether ``fault`` began when progress stopped, and ended when it resumed."""
    return began_at_onset(fault, onset_ns) and abs(fault.ended - end_ns) <= _MARGIN_NS


def began_at_onset(fault: FaultWindow, onset_ns: int) -> bool:
    return fault.began - FAULT_ONSET_SLACK_NS <= onset_ns <= fault.confirmed + _MARGIN_NS


def faults_around_onset(faults: Sequence[FaultWindow], onset_ns: int) -> list[FaultWindow]:
    """Return the faults that were active at ``onset_ns``, and any that began during one of those.

    Calls fail from 9 s on because the only node is paused.  It is killed before it has resumed, and
    never serves again.  Either fault may be the reason for that.
    """
    # A call that begins at 9.9 s may fail because of a kill that is recorded at 10.1 s: the call
    # was still in flight, and a fault is recorded with a delay.
    not_yet_ended = [
        fault for fault in faults if fault.may_have_disturbed and onset_ns <= fault.ended
    ]
    active = [fault for fault in not_yet_ended if fault.began - FAULT_ONSET_SLACK_NS <= onset_ns]
    until_ns = max((fault.ended for fault in active), default=onset_ns)
    return [fault for fault in not_yet_ended if fault.began - FAULT_ONSET_SLACK_NS <= until_ns]


def _with_onset(anomaly: Anomaly, history: History) -> Anomaly:
    if anomaly.kind == "stall":
        return _date_stall(anomaly, history)
    if anomaly.kind == "never recovers":
        return _date_failed_recovery(anomaly, history)
    if anomaly.kind == "no-final-answer":
        return _date_silent_node(anomaly, history)
    if anomaly.kind == NEVER_CATCHES_UP:
        return _date_replication_lag(anomaly, history)
    return anomaly


def _date_stall(anomaly: Anomaly, history: History) -> Anomaly:
    # A stall counts only from the last fault on, say from 47 s.  But the calls may have failed ever
    # since an earlier fault at 10 s.
    until_ns = _end_ns(anomaly)
    onset = _onset_of_system(history, until_ns)
    reported = _reported_onset(anomaly, "some calls began to fail")
    if onset is None or _is_clearly_earlier(reported, onset):
        onset = reported

    ending = f"the system stalled until {format_seconds(until_ns)}"
    return _shown_from(onset, anomaly, history, ending)


def _date_failed_recovery(anomaly: Anomaly, history: History) -> Anomaly:
    onset = _onset_of_failed_recovery(anomaly, history)
    who = join_names(anomaly.nodes) if anomaly.nodes else "the system"
    return _shown_from(onset, anomaly, history, ending=f"{who} never recovered")


def _onset_of_failed_recovery(anomaly: Anomaly, history: History) -> _Onset:
    reported = _reported_onset(anomaly, "some calls began to fail")
    healed_ns = max([reported.at_ns, *(fault.ended for fault in history.faults)])

    # Suppose that only the calls on k3 fail, and that the last three calls of the run happen to be
    # on k3.  It then looks as if all calls began to fail long after healing, which is not true.
    of_system = _onset_of_system(history, _end_ns(anomaly))
    if of_system is not None and of_system.at_ns <= healed_ns + _MARGIN_NS:
        return of_system

    at_nodes = _onset_at_nodes(anomaly.nodes, history)
    if at_nodes is not None and _is_clearly_earlier(at_nodes, reported):
        return at_nodes
    return reported


def _date_silent_node(anomaly: Anomaly, history: History) -> Anomaly:
    node = history.op(anomaly.evidence[0]).node
    onset = _onset_of_system(history, _end_ns(anomaly)) or _onset_at_nodes([node], history)
    if onset is None:
        return anomaly

    who = node or "the system"
    return _shown_from(onset, anomaly, history, ending=f"{who} never answered again")


def _date_replication_lag(anomaly: Anomaly, history: History) -> Anomaly:
    onset = _onset_of_system(history, _end_ns(anomaly)) or _onset_at_nodes(anomaly.nodes, history)
    if anomaly.symptom == MEMBER_LAGS:
        # The status of n2 may show that it fell behind at 10 s, long before any call failed.
        lag = _reported_onset(anomaly, f"{join_names(anomaly.nodes)} last showed progress")
        if onset is None or _is_clearly_earlier(lag, onset):
            onset = lag

    if onset is None:
        return anomaly

    # The lag counts as an outage only now that we know when progress stopped.
    outage = replace(anomaly, severity=Severity.OUTAGE)
    return _shown_from(onset, outage, history, "the nodes never caught up with each other")


def _end_ns(anomaly: Anomaly) -> int:
    return anomaly.at or FOREVER


def _reported_onset(anomaly: Anomaly, event: str) -> _Onset:
    """Return the onset according to the check that found ``anomaly``."""
    return _Onset(anomaly.since or 0, event)


def _is_clearly_earlier(onset: _Onset, other: _Onset) -> bool:
    return onset.at_ns < other.at_ns - _MARGIN_NS


def _onset_of_system(history: History, until_ns: int) -> _Onset | None:
    """Return since when all calls, or else all writes or all reads, had failed at ``until_ns``."""
    by_class = ops_by_class(history)
    onsets = (
        _onset_of("calls", history.ops, until_ns),
        _onset_of("writes", by_class["writes"], until_ns),
        _onset_of("reads", by_class["reads"], until_ns),
    )

    # If writes fail from 10.0 s on and reads from 10.1 s on, we say that calls began to fail.  If
    # reads go on until 20 s, we say that writes began to fail at 10 s.
    earliest = None
    for onset in filter(None, onsets):
        if earliest is None or _is_clearly_earlier(onset, earliest):
            earliest = onset
    return earliest


def _onset_at_nodes(nodes: Sequence[str], history: History) -> _Onset | None:
    """Return the earliest time since which one of ``nodes`` has served no call."""
    onsets = []
    for node in nodes:
        ops = [op for op in history.ops if op.node == node]
        if onset := _onset_of(f"calls to {node}", ops, FOREVER):
            onsets.append(onset)
    return min(onsets, default=None)


def _onset_of(label: str, ops: Sequence[Op], until_ns: int) -> _Onset | None:
    """Return when ``ops`` began to fail, if they still did at ``until_ns``.

    That is the start of the first call after the last one that succeeded.
    """
    served = [op for op in ops if isinstance(op.outcome, Ok) and op.completed < until_ns]
    if not served:
        return None  # Calls that never worked did not begin to fail.

    after_last_success = [op for op in ops if served[-1].invoked < op.invoked <= until_ns]
    if len(after_last_success) < _FAILURES_MIN:
        return None
    return _Onset(after_last_success[0].invoked, f"{label} began to fail")


def _shown_from(onset: _Onset, anomaly: Anomaly, history: History, ending: str) -> Anomaly:
    """Return ``anomaly`` with a headline that goes from ``onset`` to ``ending``, and its proof."""
    fault = fault_at_onset(history.faults, onset.at_ns)
    span = _span_around(onset.at_ns, fault, end_ns=_end_ns(anomaly))
    return replace(
        anomaly,
        headline=f"{_describe_onset(onset, history)}, and {ending}",
        why=anomaly.explanation,
        proof=Outage(span, _errors_during(onset, anomaly, history), anomaly.evidence),
    )


def _errors_during(onset: _Onset, anomaly: Anomaly, history: History) -> tuple[ClientError, ...]:
    """Return the commonest errors of the calls from ``onset`` to the end of ``anomaly``."""
    calls = [op for op in history.ops if onset.at_ns <= op.invoked <= _end_ns(anomaly)]
    # While n0 is down, it refuses thousands of connections at once.  What decides is why n1 and n2
    # did not serve their few calls.
    at_nodes = errors_of(op for op in calls if op.node in anomaly.nodes)
    return (at_nodes or errors_of(calls))[:_ERRORS_MAX]


def _span_around(onset_ns: int, fault: FaultWindow | None, *, end_ns: int) -> Span:
    """Return a span that covers the onset and its ``fault``, but does not go beyond ``end_ns``."""
    if fault is None:
        ended_ns = min(onset_ns + _SHOWN_AFTER_FAULT_NS, end_ns)
        return Span(at_ns=onset_ns, began_ns=onset_ns, ended_ns=ended_ns)
    return Span(
        at_ns=max(onset_ns, fault.began),  # The marker never precedes the fault.
        began_ns=min(onset_ns, fault.began),
        ended_ns=min(max(onset_ns, fault.ended) + _SHOWN_AFTER_FAULT_NS, end_ns),
    )


def _describe_onset(onset: _Onset, history: History) -> str:
    text = f"{onset.event} at {format_seconds(onset.at_ns)}"
    fault = fault_at_onset(history.faults, onset.at_ns)
    if fault is None:
        return text

    # A fault is recorded when it is confirmed, which can be a little later than its first effect.
    relation = "after" if fault.began <= onset.at_ns else "around the time of"
    return f"{text}, {relation} a fault ({_label(fault)})"


def _label(fault: FaultWindow) -> str:
    target = f" of {join_names(fault.nodes)}" if fault.nodes else ""
    return f"{fault.kind}{target} at {format_seconds(fault.began)}"
