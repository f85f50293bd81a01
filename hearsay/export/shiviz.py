"""Export messages with vector clocks for ShiViz.

ShiViz (Beschastnikh et al., "Visualizing Distributed System Executions", TOSEM 2020) reads two
lines for each event::

    n0 {"n0": 4, "n1": 2}
    12.034567 s from n1: votes for n0 in term 3
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from operator import attrgetter

from hearsay.histories.cluster.trace import (
    Booted,
    NodeEvent,
    RoleChanged,
    Stopped,
)
from hearsay.histories.cluster.trace_text import describe_event
from hearsay.histories.quantities import by_number
from hearsay.judging.messages import Arrow
from hearsay.report.wording import visible


@dataclass(frozen=True, slots=True, kw_only=True)
class _Step:
    """One ShiViz event; ``arrow`` is its message's index in the list of all messages, if any."""

    at: int
    order: int
    host: str
    text: str
    arrow: int | None = None
    arrives: bool = False


def shiviz(arrows: Sequence[Arrow], traces: Mapping[str, Sequence[NodeEvent]]) -> Iterator[str]:
    """Yield the lines of a ShiViz log, which shows messages sent and received, and role changes.

    The vector clock of an event (Fidge 1988, Mattern 1989) counts, for each host, the events that
    may have influenced it.
    """
    clocks: dict[str, dict[str, int]] = {}
    sent: dict[int, dict[str, int]] = {}
    for step in _steps(arrows, traces):
        clock = clocks.setdefault(step.host, {})
        if step.arrives and step.arrow is not None:
            for host, count in sent[step.arrow].items():
                clock[host] = max(clock.get(host, 0), count)
        clock[step.host] = clock.get(step.host, 0) + 1
        if not step.arrives and step.arrow is not None:
            sent[step.arrow] = dict(clock)
        yield f"{step.host} {json.dumps(clock, sort_keys=True)}"
        yield f"{step.at / 1e9:.6f} s {visible(step.text)}"


def _steps(arrows: Sequence[Arrow], traces: Mapping[str, Sequence[NodeEvent]]) -> Iterator[_Step]:
    """Yield all events in an order in which no message arrives before it was sent."""
    steps: list[_Step] = []
    for number, arrow in enumerate(arrows):
        text = f"to {arrow.target}: {arrow.text}"
        steps.append(_Step(at=arrow.departed, order=1, host=arrow.source, text=text, arrow=number))
        if arrow.arrived is not None:
            text = f"from {arrow.source}: {arrow.text}"
            steps.append(
                _Step(
                    at=arrow.arrived,
                    order=2,
                    host=arrow.target,
                    text=text,
                    arrow=number,
                    arrives=True,
                )
            )
    times = [step.at for step in steps]
    begin = min(times, default=0)
    end = max(times, default=0)
    steps += [
        _Step(at=event.at, order=0, host=node, text=describe_event(event))
        for node in sorted(traces, key=by_number)
        for event in traces[node]
        if begin <= event.at <= end and isinstance(event, Booted | RoleChanged | Stopped)
    ]
    yield from sorted(steps, key=attrgetter("at", "order"))
