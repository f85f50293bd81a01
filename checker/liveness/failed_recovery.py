"""Describe a failed recovery: calls still failed after all faults had ended.

The driver decides whether the system has recovered.  If not, it journals ``NotRecovered``.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from hearsay.checker.verdicts.severity import Severity
from hearsay.checker.verdicts.verdict import Anomaly
from hearsay.histories.calls.call import Code, Ok
from hearsay.histories.cluster.event import Completed, Event, NotRecovered
from hearsay.histories.cluster.log_lines import normalize_line
from hearsay.histories.text.formatting import format_seconds, join_names, natural_key


class _Reason(NamedTuple):
    """Why some calls failed, and the nodes at which they did."""

    text: str
    nodes: tuple[str, ...]


def failed_recovery_anomaly(failure: NotRecovered, events: Sequence[Event]) -> Anomaly:
    """Return the anomaly that says which calls still failed, at which nodes, and why."""
    failed_calls = [
        event for event in events if type(event) is Completed and event.op in failure.ops
    ]
    return Anomaly(
        kind="never recovers",
        severity=Severity.OUTAGE,
        symptom=_symptom(failure),
        explanation=_explain(failure, failed_calls),
        details=tuple(_details(failure, failed_calls)),
        at=failure.time,
        since=failure.since,
        nodes=_nodes_of(failed_calls),
    )


def describe_recovery_timeout(timeout_ns: int) -> str:
    """Return a phrase such as "in the 60 s allowed for recovery (recovery_timeout_s)"."""
    return f"in the {timeout_ns / 1e9:g} s allowed for recovery (recovery_timeout_s)"


def _symptom(failure: NotRecovered) -> str:
    if failure.key:
        return "a lock" if failure.kind else "some keys"
    if failure.serving > 0:
        return "some nodes"
    if failure.kind and failure.service:
        return failure.service  # All reads failed, or all writes.
    return "some keys"


def _explain(failure: NotRecovered, failed_calls: Sequence[Completed]) -> str:
    nodes = _nodes_of(failed_calls)
    who = join_names(nodes) if nodes else "the system"
    reason = next((reason.text for reason in _reasons(failed_calls)), "")

    if failure.is_higher_failure_rate:
        return (
            f"{failure.calls_label} at {who} still failed when the time for recovery was up:"
            f" {len(failed_calls)} of {failure.out_of}, against {failure.share_before:.0%} before"
            f" the faults. Fisher's exact test rules out chance. One reason: {reason}"
        )
    if not failure.had_served:
        return f"{who} served no {failure.calls_label} in the whole run: {reason}"
    if failure.was_tried_until_timeout:
        return (
            f"{who} served no {failure.calls_label} {describe_recovery_timeout(failure.timeout_ns)}"
        )
    return (
        f"{who} served no {failure.calls_label} at the end of the run (they began to fail at"
        f" {format_seconds(failure.since)}), but such calls could not be tried until the recovery"
        " time-out"
    )


def _details(failure: NotRecovered, failed_calls: Sequence[Completed]) -> Iterator[str]:
    for reason in _reasons(failed_calls):
        where = f" at {join_names(reason.nodes)}" if reason.nodes else ""
        yield f"the last calls{where} ended with: {reason.text}"

    if failure.key and failure.kind:  # Only the failure of a lock has both.
        yield (
            "this lock should be free: each of its holders has released it, or was killed and"
            " cannot release it; if its lease may last longer, raise recovery_timeout_s"
        )
    elif failure.key and failure.serving > 0:
        yield (
            f"{failure.required} nodes that serve other keys must serve this one, too, but only"
            f" {failure.serving} did"
        )
    elif failure.serving > 0:
        yield (
            f"{failure.required} nodes must serve such calls again, but only {failure.serving} did;"
            " if some nodes of your system stand by after a fault by design, set serving_nodes_min"
        )
    if any(
        isinstance(call.outcome, Ok) or call.outcome.code is Code.TIMED_OUT for call in failed_calls
    ):
        yield "if such calls are only slow, give each more time with --timeout"


def _reasons(failed_calls: Sequence[Completed]) -> list[_Reason]:
    """Return the reasons why ``failed_calls`` failed, in the order in which they first occurred."""
    # "no answer in 1.02 s" at n0 and "no answer in 1.05 s" at n1 differ only in a number, so they
    # are listed as one reason.
    groups: dict[str, list[Completed]] = {}
    for call in failed_calls:
        groups.setdefault(normalize_line(_reason_of(call)), []).append(call)
    return [_Reason(_reason_of(group[-1]), _nodes_of(group)) for group in groups.values()]


def _reason_of(call: Completed) -> str:
    if isinstance(call.outcome, Ok):
        return "an answer that came after the time-out"
    return call.outcome.reason


def _nodes_of(failed_calls: Sequence[Completed]) -> tuple[str, ...]:
    """Return the nodes that ``failed_calls`` went to, as far as they are known."""
    return tuple(sorted({call.node for call in failed_calls if call.node}, key=natural_key))
