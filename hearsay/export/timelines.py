"""Export a run's timeline: for ui.perfetto.dev and chrome://tracing, and for ShiViz.

The format is Google's "Trace Event Format" (JSON). Operations, faults and roles are shown as bars,
terms and log positions as counters, and all other node events as marks at one instant.
"""

from __future__ import annotations

import heapq
import json
from collections.abc import Iterator, Mapping, Sequence
from typing import Final, TypeAlias

from hearsay.histories.call import Failed, Indeterminate, Ok, key_of
from hearsay.histories.cluster.trace import (
    Answered,
    Appended,
    Applied,
    Booted,
    Committed,
    NodeEvent,
    Persisted,
    PositionTold,
    RoleChanged,
    Stopped,
    TermAdopted,
)
from hearsay.histories.cluster.trace_text import describe_event
from hearsay.histories.history import FaultWindow, History
from hearsay.histories.notation import describe_call, describe_outcome
from hearsay.histories.op import FOREVER, Op
from hearsay.histories.quantities import by_number

Json: TypeAlias = "int | float | str | dict[str, Json]"

CLIENTS: Final = 1
FAULTS: Final = 2
FIRST_NODE: Final = 3
_THREADS_MAX: Final = 1_000_000
_COLOURS: Final = {Ok: "good", Failed: "grey", Indeterminate: "bad"}


def perfetto(history: History, traces: Mapping[str, Sequence[NodeEvent]]) -> Iterator[str]:
    """Yield the text of a trace for Perfetto in pieces, one for each event.

    Each operation is a bar from its invocation to its completion or, if it is indeterminate, to the
    end of the run. Operations that overlap lie in different lanes. All times are on the harness's
    clock, not the nodes'.
    """
    yield '{"displayTimeUnit": "ms", "traceEvents": [\n'
    first = True
    for event in _events(history, traces):
        yield ("" if first else ",\n") + json.dumps(event)
        first = False
    yield "\n]}\n"


def _events(
    history: History, traces: Mapping[str, Sequence[NodeEvent]]
) -> Iterator[dict[str, Json]]:
    end = max(
        *(op.invoked for op in history.ops),
        *(op.completed for op in history.ops if op.completed != FOREVER),
        *(fault.ended for fault in history.faults),
        *(events[-1].at for events in traces.values() if events),
        0,
        0,
    )
    names = {CLIENTS: "clients", FAULTS: "faults"}
    nodes = sorted(traces, key=by_number)
    names |= dict(enumerate(nodes, FIRST_NODE))
    for process, name in names.items():
        yield {"ph": "M", "name": "process_name", "pid": process, "tid": 0, "args": {"name": name}}
        order: dict[str, Json] = {"sort_index": process}
        yield {"ph": "M", "name": "process_sort_index", "pid": process, "tid": 0, "args": order}
    yield from _operations(history.ops, end)
    yield from _faults(history.faults)
    for number, node in enumerate(nodes):
        yield from _node(FIRST_NODE + number, traces[node], end)


def _operations(ops: Sequence[Op], end: int) -> Iterator[dict[str, Json]]:
    intervals = [(op.invoked, end if op.completed == FOREVER else op.completed) for op in ops]
    for op, lane, interval in zip(ops, _lanes(intervals), intervals, strict=True):
        args: dict[str, Json] = {
            "op": op.index,
            "process": op.process,
            "key": key_of(op.call),
            "answer": describe_outcome(op.call, op.outcome),
            **({"node": op.node} if op.node else {}),
        }
        colour = _COLOURS[type(op.outcome)]
        yield _slice((CLIENTS, lane), describe_call(op.call), interval, args, colour)


def _faults(faults: Sequence[FaultWindow]) -> Iterator[dict[str, Json]]:
    intervals = [(fault.began, fault.ended) for fault in faults]
    for fault, lane, interval in zip(faults, _lanes(intervals), intervals, strict=True):
        args: dict[str, Json] = {"detail": fault.detail, "evidence": fault.evidence}
        name = f"{fault.kind} {', '.join(fault.nodes)}".strip()
        yield _slice((FAULTS, lane), name, interval, args, "terrible")


def _lanes(intervals: Sequence[tuple[int, int]]) -> Iterator[int]:
    """Yield a lane number for each interval, so that intervals in one lane never overlap.

    ``intervals`` must be sorted by their start.
    """
    used = 0
    busy: list[tuple[int, int]] = []
    free: list[int] = []
    for began, ended in intervals:
        while busy and busy[0][0] <= began:
            heapq.heappush(free, heapq.heappop(busy)[1])
        if free:
            lane = heapq.heappop(free)
        else:
            lane = used
            used = used + 1
        heapq.heappush(busy, (ended, lane))
        yield lane


def _node(process: int, events: Sequence[NodeEvent], end: int) -> Iterator[dict[str, Json]]:
    role: tuple[str, int] | None = None
    for event in events:
        match event:
            case Booted() | RoleChanged() | Stopped():
                if role is not None:
                    yield _slice((process, 0), role[0], (role[1], event.at), {})
                role = _role(event)
            case _:
                pass
        yield from _counters(process, event)
        match event:
            case Appended() | Applied() | Persisted() | PositionTold() | Committed() | Answered():
                pass  # These events are too many to mark one by one; counters show the progress.
            case _:
                text = describe_event(event)
                yield {**_head("i", text, process, 1, event.at), "s": "t"}
    if role is not None:
        yield _slice((process, 0), role[0], (role[1], max(end, role[1])), {})


def _role(event: Booted | RoleChanged | Stopped) -> tuple[str, int] | None:
    match event:
        case Booted():
            return "follower", event.at
        case RoleChanged(role=role):
            return role, event.at
        case Stopped():
            return None


def _counters(process: int, event: NodeEvent) -> Iterator[dict[str, Json]]:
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
        yield {**_head("C", name, process, 0, event.at), "args": {name: value}}


def _slice(
    track: tuple[int, int],
    name: str,
    interval: tuple[int, int],
    args: dict[str, Json],
    colour: str | None = None,
) -> dict[str, Json]:
    began, ended = interval
    made = {**_head("X", name, *track, began), "dur": (ended - began) / 1e3, "args": args}
    return made if colour is None else {**made, "cname": colour}


def _head(phase: str, name: str, process: int, thread: int, at: int) -> dict[str, Json]:
    """Return the fields that all events have; the format wants times in microseconds."""
    # Perfetto mixes up threads of different processes that have the same number.
    tid = process * _THREADS_MAX + thread
    return {"ph": phase, "name": name, "pid": process, "tid": tid, "ts": at / 1e3}
