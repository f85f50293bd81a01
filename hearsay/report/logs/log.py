"""Merge a run's operations, faults, traces and node logs into one log, ordered by time."""

from __future__ import annotations

import heapq
from collections.abc import Iterable, Iterator, Sequence
from operator import attrgetter
from typing import Final

from hearsay.analysis.inspector import read_traces
from hearsay.analysis.node_logs import LogLine, NodeLogs
from hearsay.base.printable import printable
from hearsay.base.units import Nanos
from hearsay.histories.cluster.event import (
    AssertionFailed,
    Completed,
    Event,
    FaultBegan,
    FaultEnded,
    Interference,
    Invoked,
    JournalHeader,
    LagChecked,
    LogAlarm,
    NodeDied,
    Note,
    NotRecovered,
    WorkloadState,
)
from hearsay.histories.cluster.observation import Down, Observation, Up
from hearsay.histories.cluster.trace import NodeEvent
from hearsay.histories.cluster.trace_text import describe_event
from hearsay.histories.journal.journal import read_journal, read_observations
from hearsay.histories.journal.messages import RecordedMessage, read_messages
from hearsay.histories.text.formatting import format_seconds, list_names
from hearsay.histories.text.notation import describe_call, describe_outcome
from hearsay.store.store import RunDirectory

SOURCES: Final = ("operations", "faults", "run", "trace", "log", "messages")


def read_run_log(run: RunDirectory) -> list[LogLine]:
    """Read all files of a run and merge them by time; at equal times the journal comes first.

    Raises:
        BadInput: ``run.json`` is broken.
        HistoryError: The journal or a trace is malformed.
    """
    record = run.read_record()
    journal = read_journal(run.journal)
    traces = read_traces(run, journal)
    observations = read_observations(run.observations)
    messages = read_messages(run.messages) if run.messages.exists() else ()
    merged = heapq.merge(
        sorted(journal_lines(journal.events), key=attrgetter("at")),
        process_lines(observations),
        *(trace_lines(node, events) for node, events in traces.items()),
        NodeLogs(run.logs(), observations, record.clock_origin_ns).lines(),
        sorted(map(message_line, messages), key=attrgetter("at")),
        key=attrgetter("at"),
    )
    return list(merged)


def journal_lines(events: Sequence[Event]) -> Iterator[LogLine]:  # noqa: C901  It is a flat match.
    calls = {event.op: event.call for event in events if isinstance(event, Invoked)}
    faults: dict[int, FaultBegan] = {}
    for event in events:
        match event:
            case JournalHeader():
                pass
            case Invoked(op=op, process=process, call=call):
                text = f"op {op} begins: {describe_call(call)}"
                yield LogLine(
                    at=event.time, source="operations", who=f"p{process}", text=text, op=op
                )
            case Completed(op=op, process=process, outcome=outcome):
                call = calls[op]
                text = f"op {op} ends:   {describe_call(call)}: {describe_outcome(call, outcome)}"
                yield LogLine(
                    at=event.time, source="operations", who=f"p{process}", text=text, op=op
                )
            case FaultBegan(fault=number, kind=kind, nodes=nodes, detail=detail):
                faults[number] = event
                text = f"fault {number} begins: {kind} {list_names(nodes)}"
                text += f" ({detail})" if detail else ""
                yield LogLine(at=event.started, source="faults", who=",".join(nodes), text=text)
            case FaultEnded(fault=number, evidence=evidence):
                began = faults[number]
                text = f"fault {number} ends: {began.kind} ({evidence})"
                yield LogLine(at=event.time, source="faults", who=",".join(began.nodes), text=text)
            case NodeDied(node=node, status=status):
                text = f"died by itself: {status}"
                yield LogLine(at=event.time, source="run", who=node, text=text)
            case LogAlarm(node=node, line=line):
                text = f"logged a forbidden line: {line}"
                yield LogLine(at=event.time, source="run", who=node, text=text)
            case AssertionFailed(node=node):
                yield LogLine(at=event.time, source="run", who=node, text=event.description)
            case NotRecovered() | LagChecked() | Interference() | WorkloadState() | Note():
                yield LogLine(at=event.time, source="run", who="", text=event.description)


def process_lines(observations: Iterable[Observation]) -> Iterator[LogLine]:
    for observation in observations:
        if isinstance(observation, Up | Down):
            text = "its process started" if isinstance(observation, Up) else "its process ended"
            yield LogLine(at=observation.time, source="run", who=observation.node, text=text)


def message_line(message: RecordedMessage) -> LogLine:
    delivery = (
        "lost" if message.arrived is None else f"arrived at {format_seconds(message.arrived)}"
    )
    return LogLine(
        at=Nanos(message.departed),
        source="messages",
        who=f"{message.source},{message.target}",
        text=f"{message.source} to {message.target}, {delivery}: {printable(message.body)}",
    )


def trace_lines(node: str, events: Sequence[NodeEvent]) -> Iterator[LogLine]:
    latest = Nanos(0)
    for event in events:
        # Keep the events in their order, even if their timestamps go backwards.
        latest = max(latest, Nanos(event.at))
        yield LogLine(at=latest, source="trace", who=node, text=describe_event(event))
