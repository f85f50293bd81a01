"""Find the nodes that failed by themselves: deaths, log alarms, assertions and lost data."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from hearsay.checker.verdicts.blame import Blame, possible_side_effect
from hearsay.checker.verdicts.severity import Severity
from hearsay.checker.verdicts.verdict import Anomaly, Inconclusive
from hearsay.histories.cluster.event import (
    AssertionFailed,
    Event,
    FaultBegan,
    LogAlarm,
    NodeDied,
    Note,
)
from hearsay.histories.cluster.fault_effects import may_lose_data
from hearsay.histories.cluster.log_lines import crash_frame, fatal_line, message_of, normalize_line
from hearsay.histories.cluster.trace import Booted, NodeEvent
from hearsay.histories.text.formatting import format_seconds

MESSAGE_CHARACTERS_MAX: Final = 200
"""The headline of a death quotes at most this much of the node's log."""


def find_node_failures(
    events: Sequence[Event], traces: Mapping[str, Sequence[NodeEvent]], blame: Blame
) -> Iterator[Anomaly | Inconclusive]:
    """Yield an anomaly for each failure of a node; ``Inconclusive`` if Hearsay may be its cause."""

    def unless_side_effect(
        anomaly: Anomaly, event: AssertionFailed | NodeDied | LogAlarm
    ) -> Anomaly | Inconclusive:
        interference = blame.of_node(event.node, event.time)
        # If no process has ended, the node was only not ready in time, which a delay explains.
        if isinstance(event, NodeDied) and event.exit_status is None:
            interference = interference or blame.of_delay(event.time)
        return possible_side_effect(anomaly, interference) if interference else anomaly

    yield from _find_data_losses(events, traces)

    assertions = [event for event in events if isinstance(event, AssertionFailed)]
    for assertion in assertions:
        if assertion.program == "node":
            yield unless_side_effect(_assertion_anomaly(assertion), assertion)
        else:
            # A client or a test program asserts that the system's answers are right.  Nothing that
            # Hearsay does can justify a wrong answer.
            yield _assertion_anomaly(assertion)

    deaths = [event for event in events if isinstance(event, NodeDied)]
    dead_nodes = dead_for_good(events)
    for death in deaths:
        yield unless_side_effect(_death_anomaly(death, is_for_good=death.node in dead_nodes), death)

    # If n0 logs "panic: bad index" and dies, that line may match an alarm, too.  It is one failure.
    alarms = [event for event in events if isinstance(event, LogAlarm)]
    fatal = {(death.node, message_of(fatal_line(death.last_lines)).strip()) for death in deaths}
    for alarm in alarms:
        if (alarm.node, message_of(alarm.line).strip()) not in fatal:
            yield unless_side_effect(_alarm_anomaly(alarm), alarm)


def dead_for_good(events: Sequence[Event]) -> set[str]:
    """Return the nodes that died by themselves, and stayed down until the end of the run."""
    # Healing starts every node.  If it begins at 30 s, a node that died at 12 s is running again,
    # and only one that dies from 30 s on stays down.
    notes = [event for event in events if isinstance(event, Note)]
    healing_ns = next((note.time for note in notes if note.topic == "healing"), 0)
    deaths = [event for event in events if isinstance(event, NodeDied)]
    return {death.node for death in deaths if death.time >= healing_ns}


def _find_data_losses(
    events: Sequence[Event], traces: Mapping[str, Sequence[NodeEvent]]
) -> Iterator[Anomaly]:
    """Yield an anomaly for each node that lost its data although no fault had hit its disk."""
    faults = [event for event in events if isinstance(event, FaultBegan)]
    damaging = [fault for fault in faults if may_lose_data(fault.kind)]
    damaged = {node for fault in damaging for node in fault.nodes}

    # Only the first such start is reported: a node that is killed before it has recovered starts as
    # recovering again, from the same loss.
    for node in sorted(traces.keys() - damaged):
        boots = (event for event in traces[node] if isinstance(event, Booted))
        if boot := next((boot for boot in boots if boot.recovering), None):
            yield Anomaly(
                kind="forgets",
                severity=Severity.NODE_TROUBLE,
                explanation=f"{node} started at {format_seconds(boot.at)} without the data that it"
                " had written, although no fault had removed or damaged that data",
                at=boot.at,
                nodes=(node,),
            )


def _assertion_anomaly(failure: AssertionFailed) -> Anomaly:
    details = []
    if failure.location:
        details.append(f"location: {failure.location}")
    if failure.details:
        details.append(f"details: {failure.details}")

    when = f"at or before {format_seconds(failure.time)}"
    return Anomaly(
        kind="failed assertion",
        severity=Severity.NODE_TROUBLE,
        symptom=failure.message,
        explanation=f"{failure.node} {failure.description}, {when}",
        details=(*details, *failure.context),
        at=failure.time,
        nodes=(failure.node,),
    )


def _death_anomaly(death: NodeDied, *, is_for_good: bool) -> Anomaly:
    explanation = f"{death.node} died by itself at {format_seconds(death.time)}"
    if is_for_good:
        explanation += " and stayed down"
    explanation += f": {death.status}"
    if message := _fatal_message(death).strip():
        explanation += f": {message[:MESSAGE_CHARACTERS_MAX]}"

    return Anomaly(
        kind="unexpected death",
        severity=Severity.OUTAGE if is_for_good else Severity.NODE_TROUBLE,
        symptom=_death_symptom(death),
        explanation=explanation,
        details=death.last_lines,
        at=death.time,
        nodes=(death.node,),
    )


def _death_symptom(death: NodeDied) -> str:
    """Return what all deaths from one bug share: "exit code 2: panic: bad index (in apply)"."""
    status = death.exit_status
    if status is None:
        return normalize_line(death.status)  # No real process ended, as in a simulated run.

    symptom = f"exit code {status}" if isinstance(status, int) else status
    if line := normalize_line(_fatal_message(death)):
        symptom += f": {line}"
        if frame := crash_frame(death.last_lines):
            symptom += f" (in {frame.function})"
    return symptom


def _fatal_message(death: NodeDied) -> str:
    """Return the message in which a process logged why it ended; "" if there is none."""
    status = death.exit_status
    if status is None:
        return ""

    # A node that exits or aborts has usually just logged why.  But a signal such as SIGSEGV comes
    # without warning, so the last line is then whatever the node was busy with.
    ended_itself = isinstance(status, int) or status == "SIGABRT"
    return message_of(fatal_line(death.last_lines, fall_back_to_last=ended_itself))


def _alarm_anomaly(alarm: LogAlarm) -> Anomaly:
    message = message_of(alarm.line)
    return Anomaly(
        kind="log alarm",
        severity=Severity.NODE_TROUBLE,
        symptom=normalize_line(message),
        explanation=f"{alarm.node} logged a forbidden line at or before"
        f" {format_seconds(alarm.time)}: {message}",
        details=(f"the line matches {alarm.pattern!r}",),
        at=alarm.time,
        nodes=(alarm.node,),
    )
