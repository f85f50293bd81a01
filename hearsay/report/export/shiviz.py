"""Export messages with vector clocks for ShiViz.

ShiViz (Beschastnikh et al., "Visualizing Distributed System Executions", TOSEM 2020) reads two
lines for each event::

    n0 {"n0": 4, "n1": 2}
    12.034567 s from n1: votes for n0 in term 3
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from operator import attrgetter

from hearsay.analysis.diagnosis.messages import Arrow
from hearsay.base.printable import printable, printable_json
from hearsay.histories.cluster.trace import (
    Booted,
    NodeEvent,
    RoleChanged,
    Stopped,
)
from hearsay.histories.cluster.trace_text import describe_event
from hearsay.histories.text.formatting import natural_key


@dataclass(frozen=True, slots=True, kw_only=True)
class _ShivizEvent:
    """One ShiViz event.

    ``message_index`` is its message's index in the list of all messages, if any.  Events of the
    same instant are sorted by ``order``: 0 for a node's own event, 1 for a send, 2 for a receive.
    """

    at_ns: int
    order: int
    host: str
    text: str
    message_index: int | None = None
    is_receive: bool = False


def shiviz(arrows: Sequence[Arrow], traces: Mapping[str, Sequence[NodeEvent]]) -> Iterator[str]:
    """Yield the lines of a ShiViz log, which shows messages sent and received, and role changes.

    The vector clock of an event (Fidge 1988, Mattern 1989) counts, for each host, the events that
    may have influenced it.
    """
    clocks: dict[str, dict[str, int]] = {}
    sent: dict[int, dict[str, int]] = {}
    for step in _shiviz_events(arrows, traces):
        clock = clocks.setdefault(step.host, {})
        if step.is_receive and step.message_index is not None:
            for host, count in sent[step.message_index].items():
                clock[host] = max(clock.get(host, 0), count)
        clock[step.host] = clock.get(step.host, 0) + 1
        if not step.is_receive and step.message_index is not None:
            sent[step.message_index] = dict(clock)
        yield f"{step.host} {printable_json(clock, sort_keys=True)}"
        yield f"{step.at_ns / 1e9:.6f} s {printable(step.text)}"


def _shiviz_events(
    arrows: Sequence[Arrow], traces: Mapping[str, Sequence[NodeEvent]]
) -> Iterator[_ShivizEvent]:
    """Yield all events in an order in which no message arrives before it was sent."""
    steps: list[_ShivizEvent] = []
    for number, arrow in enumerate(arrows):
        text = f"to {arrow.target}: {arrow.text}"
        steps.append(
            _ShivizEvent(
                at_ns=arrow.departed, order=1, host=arrow.source, text=text, message_index=number
            )
        )
        if arrow.arrived is not None:
            text = f"from {arrow.source}: {arrow.text}"
            steps.append(
                _ShivizEvent(
                    at_ns=arrow.arrived,
                    order=2,
                    host=arrow.target,
                    text=text,
                    message_index=number,
                    is_receive=True,
                )
            )

    # Add the nodes' own events, but only for the time that the messages cover.
    times = [step.at_ns for step in steps]
    begin_ns = min(times, default=0)
    end_ns = max(times, default=0)
    steps += [
        _ShivizEvent(at_ns=event.at, order=0, host=node, text=describe_event(event))
        for node in sorted(traces, key=natural_key)
        for event in traces[node]
        if begin_ns <= event.at <= end_ns and isinstance(event, Booted | RoleChanged | Stopped)
    ]
    yield from sorted(steps, key=attrgetter("at_ns", "order"))
