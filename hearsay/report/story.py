"""Pick from a run's log what leads up to a violation, for ``hearsay log`` and for the report."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import groupby
from operator import attrgetter
from typing import Final

from hearsay.base.names import MS
from hearsay.checker.verdict import Anomaly
from hearsay.histories.call import Failed
from hearsay.histories.cluster import trace
from hearsay.histories.cluster.event import Event, Note, without_calls
from hearsay.histories.cluster.messages import is_client, read_messages
from hearsay.histories.history import History
from hearsay.histories.journal import read_observations
from hearsay.histories.notation import describe_key
from hearsay.histories.op import FOREVER, Op
from hearsay.histories.quantities import format_count, list_names, seconds
from hearsay.judging.diagnosis import lost_addition
from hearsay.report.data import AnomalySpan, Story, failing_keys, keys_in, span_of
from hearsay.report.log import of_journal, of_message, of_processes, of_trace
from hearsay.report.node_logs import LogLine, NodeLogs
from hearsay.report.wording import abridger, describe_answer, describe_call, elements_at_issue
from hearsay.runs.store import RunDirectory

MARGIN_NS: Final = 100 * MS

_TURNS: Final = (
    trace.Booted,
    trace.Stopped,
    trace.RoleChanged,
    trace.Truncated,
    trace.SnapshotInstalled,
    trace.MembershipChanged,
)
"""The events of a trace that are rare, and that change what a node is."""

_NEIGHBOURS: Final = 3
_LINES_MAX: Final = 120


def story_of(
    anomaly: Anomaly,
    run: RunDirectory,
    history: History,
    events: Sequence[Event],
    traces: Mapping[str, Sequence[trace.NodeEvent]],
    *,
    margin_ns: int = MARGIN_NS,
) -> Story | None:
    """Return what happened from the beginning of a proof to its end; ``None`` if it has no time.

    These are the operations on the failing keys that may have taken effect, the faults, the nodes'
    restarts, changes of role and log lines, and the messages that were lost or name a lost element.
    """
    if (span := span_of(anomaly, history)) is None:
        return None
    begin, end = span.began - margin_ns, span.ended + margin_ns
    keys = failing_keys(anomaly, history)
    observations = read_observations(run.observations)
    logs = NodeLogs(run.logs(), observations, run.read_record().clock_origin_ns)
    # A fault that began earlier may still be at work.
    active = {fault.began for fault in history.faults if fault.began < begin <= fault.ended}
    journal = of_journal([it for it in without_calls(events) if not _is_phase(it)])
    others = (
        *(replace(it, is_proof=it.at == anomaly.at and it.who in anomaly.nodes) for it in journal),
        *of_processes(observations),
        *(line for node in traces for line in _of_node(node, traces[node], anomaly, span)),
        *logs.lines(begin, end),
        *_messages(run, anomaly, history, begin, end),
    )
    lines = [
        *_operations(anomaly, history, span, keys),
        *(
            it
            for it in others
            if begin <= it.at <= end or (it.source == "faults" and it.at in active)
        ),
    ]
    on = f" on {list_names([describe_key(key) for key in keys])}" if any(keys) else ""
    when = f"from {seconds(span.began)} to" if span.began < span.ended else "around"
    return Story(
        f"What happened{on} {when} {seconds(span.ended)}",
        tuple(sorted(lines, key=attrgetter("at"))),
    )


def abridged(story: Story) -> Story:
    """Return ``story`` with long stretches of similar lines cut down to their two ends."""
    lines = list(_cut(groupby(story.lines, lambda it: "" if _stays(it) else it.source)))
    if len(lines) > _LINES_MAX:
        lines = list(_cut(groupby(story.lines, lambda it: "" if _stays(it) else "any")))
    return replace(story, lines=tuple(lines))


def _stays(line: LogLine) -> bool:
    return line.is_proof or line.source in ("faults", "run")


def _cut(stretches: Iterable[tuple[str, Iterable[LogLine]]]) -> Iterator[LogLine]:
    for kind, stretch in stretches:
        lines = list(stretch)
        if kind and len(middle := lines[_NEIGHBOURS:-_NEIGHBOURS]) > 1:
            text = f"... {format_count(len(middle), 'more line')}; 'hearsay log' shows them"
            lines[_NEIGHBOURS:-_NEIGHBOURS] = [
                LogLine(at=middle[0].at, source="", who="", text=text)
            ]
        yield from lines


def _is_phase(event: Event) -> bool:
    return isinstance(event, Note) and event.fault is None and not event.stalled_ns


def _operations(
    anomaly: Anomaly, history: History, span: AnomalySpan, keys: Sequence[str]
) -> Iterator[LogLine]:
    """Yield a line for each operation, at the time of its answer if it has one."""
    proof = frozenset(anomaly.evidence)
    elements = elements_at_issue(anomaly, history)
    if keys:
        for op in history.ops:
            at = op.invoked if op.completed == FOREVER else op.completed
            is_near = op.invoked <= span.ended and at >= span.began
            if op.index in proof or (is_near and _may_touch(op, keys)):
                answer = describe_answer(op.call, op.outcome, abridger(op, elements))
                said = f"{describe_call(op.call)}{' ' if answer.startswith('->') else ': '}{answer}"
                called = f"called at {seconds(op.invoked)}"
                if op.completed == FOREVER:
                    called = "called now; it may take effect at any later time"
                yield LogLine(
                    at=at,
                    source="operations",
                    who=f"p{op.process}",
                    text=f"op {op.index}{op.node and f' at {op.node}'}: {said} ({called})",
                    op=op.index,
                    is_proof=op.index in proof,
                )


def _may_touch(op: Op, keys: Sequence[str]) -> bool:
    return not isinstance(op.outcome, Failed) and any(key in keys for key in keys_in(op.call))


def _of_node(
    node: str, events: Sequence[trace.NodeEvent], anomaly: Anomaly, span: AnomalySpan
) -> Iterator[LogLine]:
    """Yield a node's rare events; if its own events are the proof, also those just before them."""
    shown = {place for place, event in enumerate(events) if isinstance(event, _TURNS)}
    moments: set[int] = set()
    if node in anomaly.nodes and not anomaly.evidence:
        moments = {span.began, span.at, span.ended}
    for place, event in enumerate(events):
        if event.at in moments:
            shown.update(range(max(0, place - _NEIGHBOURS), place + 1))
    for line in of_trace(node, [events[place] for place in sorted(shown)]):
        yield replace(line, is_proof=line.at in moments)


def _messages(
    run: RunDirectory, anomaly: Anomaly, history: History, begin: int, end: int
) -> Iterator[LogLine]:
    lost = lost_addition(history, anomaly)
    if run.messages.exists():
        for message in read_messages(run.messages):
            is_of_client = is_client(message.source) or is_client(message.target)
            if is_of_client or not begin <= message.departed <= end:
                continue
            if lost and message.names(lost.element):
                yield replace(of_message(message), is_proof=message.target == lost.read.node)
            elif not lost and message.arrived is None:
                yield of_message(message)
