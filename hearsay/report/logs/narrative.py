"""Pick from a run's log what leads up to a violation, for ``hearsay log`` and for the report.

The *proof* of a violation is the operations and events that its anomaly cites.  A ``Failure`` has a
*headline*, its most important anomaly.  Its ``leading`` anomalies are the headline and those that
explain it, such as a broken invariant.  An ``Arrow`` is one message of the report's diagram.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import groupby
from operator import attrgetter
from typing import Final

from hearsay.analysis.diagnosis.messages import Arrow
from hearsay.analysis.node_logs import LogLine, NodeLogs
from hearsay.base.printable import printable
from hearsay.base.units import MS, Nanos
from hearsay.checker.losses.missed_writes import lost_addition
from hearsay.checker.verdicts.failure import Failure, blamed_nodes
from hearsay.checker.verdicts.proofs import Span
from hearsay.checker.verdicts.verdict import Anomaly
from hearsay.histories.calls.call import Failed
from hearsay.histories.cluster import trace
from hearsay.histories.cluster.event import Event, Note, without_calls
from hearsay.histories.history import History
from hearsay.histories.journal.journal import read_observations
from hearsay.histories.journal.messages import is_client, read_messages
from hearsay.histories.op import FOREVER, Op
from hearsay.histories.text.formatting import format_count, format_seconds, list_names
from hearsay.histories.text.notation import describe_key
from hearsay.report.data import Narrative, failing_keys, keys_in, span_of, span_of_cause
from hearsay.report.logs.log import (
    journal_lines,
    message_line,
    process_lines,
    read_run_log,
    trace_lines,
)
from hearsay.report.wording import (
    concurrent_writes,
    describe_answer,
    describe_call,
    relevant_elements,
    value_formatter,
)
from hearsay.store.store import RunDirectory

MARGIN_NS: Final = 100 * MS
"""By default, a narrative also shows this much time before and after a proof; a guess."""

_STATE_CHANGES: Final = (
    trace.Booted,
    trace.Stopped,
    trace.RoleChanged,
    trace.Truncated,
    trace.SnapshotInstalled,
    trace.MembershipChanged,
)
"""The events of a trace that are rare, and that change what a node is."""

_LINES_AROUND_CUT: Final = 3
"""The number of lines that are kept at each end of a cut."""
_MESSAGES_BEFORE: Final = 12
"""The number of messages that are shown before a violation."""
_MESSAGES_AFTER: Final = 3
_TRAFFIC: Final = ("operations", "messages")


def narrative_of(
    failure: Failure,
    run: RunDirectory,
    history: History,
    events: Sequence[Event],
    traces: Mapping[str, Sequence[trace.NodeEvent]],
    *,
    arrows: Sequence[Arrow] = (),
    margin_ns: int = MARGIN_NS,
) -> Narrative | None:
    """Return what happened from the beginning of a proof to its end; ``None`` if it has no time.

    These are the operations on the failing keys that may have taken effect, the faults, the nodes'
    restarts, changes of role and log lines, and the messages that were lost or name a lost element.
    If the run has no record of messages, the ``arrows`` next to the violation stand in for it.
    Whatever the failure's rule or diagnosis cites is included too, however early it was.

    Raises:
        HistoryError: The record of messages cannot be read.
    """
    anomaly = failure.headline
    if (span := span_of_cause(anomaly, failure.verdict, history)) is None:
        return None
    begin_ns, end_ns = span.began_ns - margin_ns, span.ended_ns + margin_ns
    keys = failing_keys(anomaly, history)
    observations = read_observations(run.observations)
    logs = NodeLogs(run.logs(), observations, run.read_record().clock_origin_ns)
    violations_causes_first = [
        _violation_line(leading, dated.at_ns, failure)
        for leading in reversed(failure.leading)
        if (dated := span_of(leading, history))
    ]
    violations_causes_first[:0] = _cause_lines(failure)
    violation_times_ns = [line.at for line in violations_causes_first]
    cited_ns = _bounds_of_active_faults(history, [begin_ns, *violation_times_ns])
    cited_ns.update(failure.diagnosis.moments, violation_times_ns)
    # A fault, the exit of its process and the node's last event have slightly different times.
    printed_times_to_keep = set(map(format_seconds, cited_ns))

    def is_shown(line: LogLine) -> bool:
        return (
            begin_ns <= line.at <= end_ns
            or line.is_proof
            or format_seconds(line.at) in printed_times_to_keep
        )

    quoted_by_anomaly = {line.strip() for line in anomaly.details}
    journal = journal_lines([event for event in without_calls(events) if not _is_phase_note(event)])
    background = (
        *journal,
        *process_lines(observations),
        *(line for node in traces for line in _node_lines(node, traces[node], failure)),
        *(
            replace(line, is_proof=line.text.strip() in quoted_by_anomaly)
            for line in logs.lines(begin_ns, end_ns)
        ),
        *_message_lines(run, anomaly, history, begin_ns, end_ns),
    )

    messages_before, messages_after = _arrow_lines(
        () if run.messages.exists() else arrows, failure, span
    )
    # Lines of the same instant keep this order, which is that of cause and effect.
    lines = [
        *messages_before,
        *_op_lines(anomaly, history, span, keys),
        *filter(is_shown, background),
        *violations_causes_first,
        *messages_after,
    ]

    first_ns = min([span.began_ns, *violation_times_ns])
    has_named_key = any(key != "" for key in keys)
    on = f" on {list_names([describe_key(key) for key in keys])}" if has_named_key else ""
    when = f"from {format_seconds(first_ns)} to" if first_ns < span.ended_ns else "around"
    return Narrative(
        f"What happened{on} {when} {format_seconds(span.ended_ns)}",
        tuple(sorted(lines, key=attrgetter("at"))),
    )


def narrative_between(
    run: RunDirectory, begin_ns: int, end_ns: int, proof: Collection[int]
) -> Narrative:
    """Return the abridged log of an interval, and the faults and operations of ``proof`` near it.

    Errors are those of ``read_run_log``.
    """
    near = (
        replace(line, is_proof=line.op in proof)
        for line in read_run_log(run)
        if begin_ns - MARGIN_NS <= line.at <= end_ns + MARGIN_NS
    )
    return Narrative(
        f"What happened from {format_seconds(begin_ns)} to {format_seconds(end_ns)}",
        _abridged(
            (line for line in near if begin_ns <= line.at <= end_ns or _is_essential(line)),
            _is_essential,
        ),
    )


def without_traffic(narrative: Narrative) -> Narrative:
    """Drop the operations and messages that the proof does not cite; abridge the nodes' logs."""
    lines = (line for line in narrative.lines if line.is_proof or line.source not in _TRAFFIC)
    return replace(
        narrative, lines=_abridged(lines, lambda line: line.source != "log" or line.is_proof)
    )


def _is_essential(line: LogLine) -> bool:
    return line.is_proof or line.source in ("faults", "run")


def _abridged(
    lines: Iterable[LogLine], must_stay: Callable[[LogLine], bool]
) -> tuple[LogLine, ...]:
    """Cut each long sequence of lines that need not stay down to its two ends."""
    kept: list[LogLine] = []
    for stays, group in groupby(lines, must_stay):
        part = list(group)
        middle = part[_LINES_AROUND_CUT:-_LINES_AROUND_CUT]
        if not stays and len(middle) > 1:
            text = f"... {format_count(len(middle), 'more line')}; 'hearsay log' shows them"
            part[_LINES_AROUND_CUT:-_LINES_AROUND_CUT] = [
                LogLine(at=middle[0].at, source="", who="", text=text)
            ]
        kept += part
    return tuple(kept)


def _bounds_of_active_faults(history: History, moments_ns: Sequence[int]) -> set[int]:
    """Return the starts and ends of the faults that were at work at any of these moments."""
    return {
        bound_ns
        for fault in history.faults
        if any(fault.began <= at_ns <= fault.ended for at_ns in moments_ns)
        for bound_ns in (fault.began, fault.ended)
    }


def _violation_line(anomaly: Anomaly, at_ns: int, failure: Failure) -> LogLine:
    nodes = anomaly.nodes or failure.verdict.diagnosis_of(anomaly).nodes
    return LogLine(
        at=Nanos(at_ns),
        source="violation",
        who=",".join(nodes),
        text=printable(failure.headline_of(anomaly)),
        is_proof=True,
    )


def _cause_lines(failure: Failure) -> list[LogLine]:
    """Return a line for the step that the diagnosis tells, if that has a time of its own."""
    cause = failure.diagnosis
    if cause.at in (None, failure.cause.at) or not cause.description:
        return []
    who, text = ",".join(cause.nodes), printable(cause.description)
    return [LogLine(at=Nanos(cause.at or 0), source="cause", who=who, text=text, is_proof=True)]


def _is_phase_note(event: Event) -> bool:
    return isinstance(event, Note) and event.fault is None


def _op_lines(
    anomaly: Anomaly, history: History, span: Span, keys: Sequence[str]
) -> Iterator[LogLine]:
    """Yield a line for each operation, at the time of its answer if it has one."""
    if not keys:
        return

    _, concurrent = concurrent_writes(anomaly, history)
    proof = frozenset(anomaly.evidence)
    cited = proof | {op.index for op in concurrent}
    elements = relevant_elements(anomaly, history)
    for op in history.ops:
        at = op.invoked if op.completed == FOREVER else op.completed
        is_near = op.invoked <= span.ended_ns and at >= span.began_ns
        if op.index in cited or (is_near and _may_touch(op, keys)):
            yield LogLine(
                at=at,
                source="operations",
                who=f"p{op.process}",
                text=_describe_op(op, elements),
                op=op.index,
                is_proof=op.index in proof,
            )


def _describe_op(op: Op, elements: Sequence[str]) -> str:
    where = f" at {op.node}" if op.node else ""
    answer = describe_answer(op.call, op.outcome, value_formatter(op, elements))
    separator = " " if answer.startswith("->") else ": "
    if op.completed == FOREVER:
        called = "called now and never answered, so it may take effect at any later time"
    else:
        called = f"called at {format_seconds(op.invoked)}"
    return f"op {op.index}{where}: {describe_call(op.call)}{separator}{answer} ({called})"


def _may_touch(op: Op, keys: Sequence[str]) -> bool:
    return not isinstance(op.outcome, Failed) and any(key in keys for key in keys_in(op.call))


def _node_lines(
    node: str, events: Sequence[trace.NodeEvent], failure: Failure
) -> Iterator[LogLine]:
    """Yield a node's rare events, and those that prove a broken rule or a wrong step."""
    cited = [
        event
        for anomaly in failure.leading
        for owner, event in anomaly.node_events
        if owner == node
    ]
    chosen = [event for event in events if isinstance(event, _STATE_CHANGES) or event in cited]
    for event, line in zip(chosen, trace_lines(node, chosen), strict=True):
        yield replace(line, is_proof=event in cited)


def _arrow_lines(
    arrows: Sequence[Arrow], failure: Failure, span: Span
) -> tuple[list[LogLine], list[LogLine]]:
    """Return the last messages of the blamed nodes before the violation, and the first after it.

    The messages that a node handled in a wrong step are part of the proof, wherever they are.
    """
    diagnosed = [(anomaly, failure.verdict.diagnosis_of(anomaly)) for anomaly in failure.leading]
    nodes = {node for anomaly, cause in diagnosed for node in blamed_nodes(anomaly, cause)}
    # An anomaly that cites no operations is a wrong step of its nodes, or follows from one.
    wrong_steps = {
        (node, anomaly.at if cause.at is None else cause.at)
        for anomaly, cause in diagnosed
        if not anomaly.evidence
        for node in blamed_nodes(anomaly, cause)
    }
    # If a client is blamed, no arrow names it, since all clients share one lane. Then take all.
    arrows_of_blamed = [arrow for arrow in arrows if nodes & {arrow.source, arrow.target}] or arrows

    before, after = list[LogLine](), list[LogLine]()
    for arrow in arrows_of_blamed:
        line = replace(
            _arrow_line(arrow, nodes), is_proof=(arrow.target, arrow.arrived) in wrong_steps
        )
        is_before = arrow.departed < span.at_ns and line.at <= span.at_ns
        if is_before or line.is_proof:
            before.append(line)
        else:
            after.append(line)

    before.sort(key=attrgetter("at"))
    after.sort(key=attrgetter("at"))
    earlier_proof = [line for line in before[:-_MESSAGES_BEFORE] if line.is_proof]
    return earlier_proof + before[-_MESSAGES_BEFORE:], after[:_MESSAGES_AFTER]


def _arrow_line(arrow: Arrow, nodes: Collection[str]) -> LogLine:
    """Describe a message as ``nodes`` saw it: at its arrival if one of them received it."""
    if arrow.target in nodes and arrow.arrived is not None:
        at_ns, who, action = arrow.arrived, arrow.target, f"receives from {arrow.source}"
    else:
        remark = " (not seen to arrive)" if arrow.arrived is None else ""
        at_ns, who, action = arrow.departed, arrow.source, f"sends to {arrow.target}{remark}"
    text = f"{action}: {printable(arrow.text)}"
    return LogLine(at=Nanos(at_ns), source="messages", who=who, text=text)


def _message_lines(
    run: RunDirectory, anomaly: Anomaly, history: History, begin_ns: int, end_ns: int
) -> Iterator[LogLine]:
    """Yield the messages between nodes that name a lost element, or else those that were lost."""
    if not run.messages.exists():
        return

    lost_write = lost_addition(history, anomaly)
    for message in read_messages(run.messages):
        involves_client = is_client(message.source) or is_client(message.target)
        if involves_client or not begin_ns <= message.departed <= end_ns:
            continue
        if lost_write is None:
            if message.arrived is None:
                yield message_line(message)
        elif message.mentions(lost_write.element):
            yield replace(message_line(message), is_proof=message.target == lost_write.read.node)
