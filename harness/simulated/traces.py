"""Convert what simulated nodes record to the node events that checkers take, without JSON."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import fields
from operator import attrgetter
from typing import Any, Final, get_args

from hearsay.histories.cluster import trace
from hearsay.histories.cluster.trace import NodeEvent
from hearsay.system_under_test.gossip_raft.core.trace import TraceEvent


def _converter(kind: type[Any]) -> Callable[[int, Any], NodeEvent]:
    """Return a function that converts a ``kind`` event to the ``NodeEvent`` of that name."""
    made: Callable[..., NodeEvent] = getattr(trace, kind.__name__)
    names = tuple(field.name for field in fields(kind))
    assert made.__struct_fields__ == ("at", *names), kind  # type: ignore[attr-defined]
    values = attrgetter(*names)
    if len(names) == 1:
        return lambda at, event: made(at, values(event))
    return lambda at, event: made(at, *values(event))


_CONVERTERS: Final = {kind: _converter(kind) for kind in get_args(TraceEvent)}


def node_events(recorded: Sequence[tuple[int, TraceEvent]]) -> list[NodeEvent]:
    """Return the recorded events, in the same order, as the types that checkers take."""
    converters = _CONVERTERS
    return [converters[type(event)](at, event) for at, event in recorded]
