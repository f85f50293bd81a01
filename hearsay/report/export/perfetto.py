"""Export a run's timeline for ui.perfetto.dev and chrome://tracing.

The format is Google's "Trace Event Format" (JSON). Operations, faults and roles are shown as bars,
terms and log positions as counters, and all other node events as marks at one instant.
The field "ph" (phase) of an event says which it is: "X" a bar, "C" a counter, "i" a mark, and "M"
the name or position of a group of tracks.
"""

from __future__ import annotations

import heapq
from collections.abc import Iterator, Mapping, Sequence
from typing import Final, NamedTuple, TypeAlias

from hearsay.base.printable import printable_json
from hearsay.histories.calls.call import Failed, Indeterminate, Ok, key_of
from hearsay.histories.cluster.trace import (
    Answered,
    Appended,
    Applied,
    Booted,
    Committed,
    NodeEvent,
    Persisted,
    PositionSent,
    ReadServed,
    RoleChanged,
    Stopped,
    TermAdopted,
)
from hearsay.histories.cluster.trace_text import describe_event
from hearsay.histories.history import FaultWindow, History
from hearsay.histories.op import FOREVER, Op
from hearsay.histories.text.formatting import natural_key
from hearsay.histories.text.notation import describe_call, describe_outcome

Json: TypeAlias = "int | float | str | dict[str, Json]"

CLIENTS_PID: Final = 1
FAULTS_PID: Final = 2
FIRST_NODE_PID: Final = 3
_THREADS_MAX: Final = 1_000_000
"""Each process gets a range of this many thread numbers; see ``_base_event``."""
_COLOURS: Final = {Ok: "good", Failed: "grey", Indeterminate: "bad"}


class _Role(NamedTuple):
    name: str
    since_ns: int


def perfetto(history: History, traces: Mapping[str, Sequence[NodeEvent]]) -> Iterator[str]:
    """Yield the text of a trace for Perfetto in pieces, one for each event.

    Each operation is a bar from its invocation to its completion or, if it is indeterminate, to the
    end of the run. Operations that overlap lie in different lanes. All times are on the harness's
    clock, not the nodes'.
    """
    yield '{"displayTimeUnit": "ms", "traceEvents": [\n'
    for number, event in enumerate(_events(history, traces)):
        yield (",\n" if number else "") + printable_json(event)
    yield "\n]}\n"


def _events(
    history: History, traces: Mapping[str, Sequence[NodeEvent]]
) -> Iterator[dict[str, Json]]:
    times_ns = (
        *(op.invoked for op in history.ops),
        *(op.completed for op in history.ops if op.completed != FOREVER),
        *(fault.ended for fault in history.faults),
        *(events[-1].at for events in traces.values() if events),
    )
    end_ns = max((0, *times_ns))

    names = {CLIENTS_PID: "clients", FAULTS_PID: "faults"}
    nodes = sorted(traces, key=natural_key)
    names |= dict(enumerate(nodes, FIRST_NODE_PID))
    for pid, name in names.items():
        yield {"ph": "M", "name": "process_name", "pid": pid, "tid": 0, "args": {"name": name}}
        order: dict[str, Json] = {"sort_index": pid}
        yield {"ph": "M", "name": "process_sort_index", "pid": pid, "tid": 0, "args": order}

    yield from _operations(history.ops, end_ns)
    yield from _faults(history.faults)
    for number, node in enumerate(nodes):
        yield from _node_events(FIRST_NODE_PID + number, traces[node], end_ns)


def _operations(ops: Sequence[Op], end_ns: int) -> Iterator[dict[str, Json]]:
    intervals = [(op.invoked, end_ns if op.completed == FOREVER else op.completed) for op in ops]
    for op, lane, interval in zip(ops, _lanes(intervals), intervals, strict=True):
        args: dict[str, Json] = {
            "op": op.index,
            "process": op.process,
            "key": key_of(op.call),
            "answer": describe_outcome(op.call, op.outcome),
        }
        if op.node:
            args["node"] = op.node
        colour = _COLOURS[type(op.outcome)]
        yield _slice((CLIENTS_PID, lane), describe_call(op.call), interval, args, colour)


def _faults(faults: Sequence[FaultWindow]) -> Iterator[dict[str, Json]]:
    intervals = [(fault.began, fault.ended) for fault in faults]
    for fault, lane, interval in zip(faults, _lanes(intervals), intervals, strict=True):
        args: dict[str, Json] = {"detail": fault.detail, "evidence": fault.evidence}
        name = f"{fault.kind} {', '.join(fault.nodes)}".strip()
        yield _slice((FAULTS_PID, lane), name, interval, args, "terrible")


def _lanes(intervals: Sequence[tuple[int, int]]) -> Iterator[int]:
    """Yield a lane number for each interval, so that intervals in one lane never overlap.

    ``intervals`` must be sorted by their start.
    """
    busy: list[tuple[int, int]] = []  # A heap of (the time at which it becomes free, lane).
    free: list[int] = []
    for began_ns, ended_ns in intervals:
        while busy and busy[0][0] <= began_ns:
            heapq.heappush(free, heapq.heappop(busy)[1])
        lane = heapq.heappop(free) if free else len(busy)
        heapq.heappush(busy, (ended_ns, lane))
        yield lane


def _node_events(pid: int, events: Sequence[NodeEvent], end_ns: int) -> Iterator[dict[str, Json]]:
    role: _Role | None = None
    for event in events:
        if isinstance(event, Booted | RoleChanged | Stopped):
            if role is not None:
                yield _slice((pid, 0), role.name, (role.since_ns, event.at), {})
            role = _role(event)
        yield from _counters(pid, event)
        match event:
            case Appended() | Applied() | Persisted() | PositionSent() | Committed():
                pass  # These events are too many to mark one by one; counters show the progress.
            case Answered() | ReadServed():
                pass  # The clients' calls show these.
            case _:
                text = describe_event(event)
                yield {**_base_event("i", text, pid, 1, event.at), "s": "t"}
    if role is not None:
        yield _slice((pid, 0), role.name, (role.since_ns, max(end_ns, role.since_ns)), {})


def _role(event: Booted | RoleChanged | Stopped) -> _Role | None:
    match event:
        case Booted():
            return _Role("follower", event.at)
        case RoleChanged(role=role):
            return _Role(role, event.at)
        case Stopped():
            return None


def _counters(pid: int, event: NodeEvent) -> Iterator[dict[str, Json]]:
    match event:
        case TermAdopted(term=term):
            values = {"term": term}
        case Appended(index=index):
            values = {"last entry": index}
        case Committed(index=index):
            values = {"committed": index}
        case Applied(index=index):
            values = {"applied": index}
        case Booted():
            values = {
                "term": event.term,
                "last entry": event.last_index,
                "committed": event.commit_index,
            }
        case _:
            values = {}
    for name, value in values.items():
        yield {**_base_event("C", name, pid, 0, event.at), "args": {name: value}}


def _slice(
    track: tuple[int, int],
    name: str,
    interval: tuple[int, int],
    args: dict[str, Json],
    colour: str | None = None,
) -> dict[str, Json]:
    began_ns, ended_ns = interval
    event = {
        **_base_event("X", name, *track, began_ns),
        "dur": (ended_ns - began_ns) / 1e3,
        "args": args,
    }
    return event if colour is None else {**event, "cname": colour}


def _base_event(phase: str, name: str, pid: int, thread: int, at_ns: int) -> dict[str, Json]:
    """Return the fields that all events have; the format wants times in microseconds."""
    # Perfetto mixes up threads of different processes that have the same number.
    tid = pid * _THREADS_MAX + thread
    return {"ph": phase, "name": name, "pid": pid, "tid": tid, "ts": at_ns / 1e3}
