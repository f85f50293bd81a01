"""Merge a run's operations, faults, traces and node logs into one log, ordered by time."""

from __future__ import annotations

import heapq
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from operator import attrgetter
from typing import Final

from hearsay.base.names import Nanos
from hearsay.histories.cluster.event import (
    Completed,
    Event,
    FaultBegan,
    FaultEnded,
    Invoked,
    LogAlarm,
    NodeDied,
    Note,
    Opened,
    Settled,
)
from hearsay.histories.cluster.trace import NodeEvent
from hearsay.histories.cluster.trace_words import describe_event
from hearsay.histories.journal import read_journal, read_observations
from hearsay.histories.notation import describe_call, describe_outcome
from hearsay.judging.inspector import read_traces
from hearsay.report.node_logs import NodeLogs
from hearsay.runs.store import RunDirectory

SOURCES: Final = ("operations", "faults", "run", "trace", "log")


@dataclass(frozen=True, slots=True, kw_only=True)
class LogLine:
    """One event of a run.

    Attributes:
        at: Nanoseconds on the clock of the journal; ``FOREVER`` for a log's line without a time.
        source: One of ``SOURCES``.
        who: A node, a client process ("p4"), or "" for the run as a whole.
        text: The event, in words.
        op: The number of the operation that began or ended, if any.
    """

    at: Nanos
    source: str
    who: str
    text: str
    op: int | None = None


def read_run_log(run: RunDirectory) -> list[LogLine]:
    """Read all files of a run and merge them by time; at equal times the journal comes first.

    Raises:
        BadInput: ``run.json`` is broken.
        HistoryError: The journal or a trace is malformed.
    """
    record = run.read_record()
    journal = read_journal(run.journal)
    traces = read_traces(run, journal)
    logs = NodeLogs(run.logs(), read_observations(run.observations), record.clock_origin_ns)
    merged = heapq.merge(
        list(_of_journal(journal.events)),
        *(list(_of_trace(node, events)) for node, events in traces.items()),
        (LogLine(at=it.at, source="log", who=it.node, text=it.text) for it in logs.lines()),
        key=attrgetter("at"),
    )
    return list(merged)


def _of_journal(events: Sequence[Event]) -> Iterator[LogLine]:
    calls = {event.op: event.call for event in events if isinstance(event, Invoked)}
    kinds: dict[int, FaultBegan] = {}
    for event in events:
        match event:
            case Opened():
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
                kinds[number] = event
                text = f"fault {number} begins: {kind} ({detail})"
                yield LogLine(at=event.time, source="faults", who=",".join(nodes), text=text)
            case FaultEnded(fault=number, evidence=evidence):
                began = kinds[number]
                text = f"fault {number} ends: {began.kind} ({evidence})"
                yield LogLine(at=event.time, source="faults", who=",".join(began.nodes), text=text)
            case NodeDied(node=node, status=status, last_lines=last):
                text = "; ".join((f"died by itself: {status}", *last))
                yield LogLine(at=event.time, source="run", who=node, text=text)
            case LogAlarm(node=node, line=line, pattern=pattern):
                text = f"alarm: the node's log matches {pattern!r}: {line}"
                yield LogLine(at=event.time, source="run", who=node, text=text)
            case Settled() | Note():
                yield LogLine(at=event.time, source="run", who="", text=event.words)


def _of_trace(node: str, events: Sequence[NodeEvent]) -> Iterator[LogLine]:
    latest = Nanos(0)
    for event in events:
        # Keep the events in their order, even if their timestamps go backwards.
        latest = max(latest, Nanos(event.at))
        yield LogLine(at=latest, source="trace", who=node, text=describe_event(event))
