"""Write the journals of short runs in which calls fail for a while."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TypeAlias

from hearsay.base.units import MS, SECOND, Nanos
from hearsay.histories.calls.call import Call, Failed, Ok, Outcome, Write
from hearsay.histories.cluster.event import (
    Completed,
    Event,
    FaultBegan,
    FaultEnded,
    Interference,
    Invoked,
    JournalHeader,
    NodeDied,
    Note,
    NotRecovered,
)
from hearsay.histories.history import History
from hearsay.histories.journal.pairing import pair_events
from hearsay.histories.op import ProcessId

NODES = ("n0", "n1", "n2")
ClusterEvent: TypeAlias = FaultBegan | FaultEnded | NodeDied | Note | Interference | NotRecovered
Answers: TypeAlias = Callable[[float], tuple[str, float, Outcome] | None]
"""Returns the node, the end and the outcome of the call at a second; ``None`` for no call."""
REFUSED = Failed("no")


def at(second: float) -> Nanos:
    return Nanos(round(second * SECOND))


def fault(
    kind: str, *nodes: str, cuts: str = "", span: tuple[float, float] = (2, 12), number: int = 0
) -> list[FaultBegan | FaultEnded]:
    links = tuple((f"n{link[0]}", f"n{link[1]}") for link in cuts.split())
    began = FaultBegan(
        time=at(span[0]), fault=number, kind=kind, nodes=nodes, detail="", cuts=links, leader="n0"
    )
    return [began, FaultEnded(time=at(span[1]), fault=number, evidence="", effect=True)]


def failed_call(op: int, node: str, outcome: Outcome = REFUSED) -> list[Event]:
    """Return the two events of a write that goes to ``node``, and lasts from 2 ns to 3 ns."""
    process = ProcessId(op)
    return [
        Invoked(time=Nanos(2), op=op, process=process, call=Write("k", op)),
        Completed(time=Nanos(3), op=op, process=process, outcome=outcome, node=node),
    ]


def in_turn(second: float, nodes: Sequence[str] = NODES) -> str:
    """Return the node that gets the call at ``second``, if ``nodes`` take turns."""
    return nodes[round(10 * second) % len(nodes)]


def journal(
    others: Sequence[ClusterEvent],
    during: Answers = lambda _: ("n1", 0, REFUSED),
    call_at: Callable[[float], Call] = lambda second: Write("k", round(10 * second)),
) -> tuple[list[Event], History]:
    """Make ten calls a second for 15 s.  They succeed at n1, except from 3 s to 9 s."""
    timed: list[ClusterEvent | Invoked | Completed] = [*others]
    timed += (Note(time=at(second), text="", topic="main-phase") for second in (0, 15))

    seconds = [tenths / 10 for tenths in range(150)]
    answers = [during(second) if 3 <= second < 9 else ("n1", 0, Ok()) for second in seconds]
    calls = [(second, answer) for second, answer in zip(seconds, answers, strict=True) if answer]
    for op, (second, (node, end, outcome)) in enumerate(calls):
        process, ended = ProcessId(op), Nanos(at(max(second, end)) + MS)
        call = call_at(second)
        answer = Ok(None) if outcome == Ok() and not isinstance(call, Write) else outcome
        timed.append(Invoked(time=at(second), op=op, process=process, call=call))
        timed.append(Completed(time=ended, op=op, process=process, outcome=answer, node=node))

    events: list[Event] = [JournalHeader(), *sorted(timed, key=lambda event: event.time)]
    return events, pair_events(events)
