"""Convert the trace events of simulated nodes to ``NodeEvent`` objects, bypassing JSON."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final, get_args

from msgspec.structs import astuple

from hearsay.histories.cluster import trace
from hearsay.histories.cluster.trace import NodeEvent
from hearsay.system_under_test.gossip_raft.core.trace import TraceEvent

_TWINS: Final[dict[type, Callable[..., NodeEvent]]] = {
    kind: getattr(trace, kind.__name__) for kind in get_args(TraceEvent)
}
"""Maps each class of trace event to the ``NodeEvent`` class that is the same plus a timestamp."""


def node_events(recorded: Sequence[tuple[int, TraceEvent]]) -> list[NodeEvent]:
    """Convert ``(time, event)`` pairs to the ``NodeEvent`` objects that checkers take, in order."""
    return [_TWINS[type(event)](at, *astuple(event)) for at, event in recorded]
