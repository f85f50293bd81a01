"""Count the parts of the protocol that a run of the built-in cluster has exercised."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from itertools import pairwise
from typing import Any, Final

from hearsay.histories.cluster import trace

_COUNTED: Final[Mapping[str, tuple[type[trace.TraceEvent], Callable[[Any], bool]]]] = {
    "elections": (trace.RoleChanged, lambda it: it.role == "leader"),
    "rollbacks": (trace.Truncated, lambda _: True),
    "snapshots taken": (trace.SnapshotTaken, lambda _: True),
    "snapshots installed": (trace.SnapshotInstalled, lambda _: True),
    "recoveries from disk": (trace.Booted, lambda it: it.last_index > 0),
    "recoveries from peers": (trace.Booted, lambda it: it.recovering),
    "membership changes": (trace.MembershipChanged, lambda it: it.index > 0),
    # The gateway names its sessions so, and gets all answers to its writes by AckEntriesRPC.
    "acknowledgements to gateways": (trace.Answered, lambda it: it.client.startswith("gateway-")),
}


def count_failovers(traces: Mapping[str, Sequence[trace.NodeEvent]]) -> int:
    """Return how often the leader of a term was another node than the leader before it."""
    leaders = {
        event.term: node
        for node, events in traces.items()
        for event in events
        if type(event) is trace.RoleChanged and event.role == "leader"
    }
    return sum(leaders[old] != leaders[new] for old, new in pairwise(sorted(leaders)))


def count_exercised(traces: Mapping[str, Sequence[trace.NodeEvent]]) -> dict[str, int]:
    """Return how often the nodes with these traces did each thing, 0 included."""
    events = [event for recorded in traces.values() for event in recorded]
    return {
        name: sum(matches(event) for event in events if type(event) is kind)
        for name, (kind, matches) in _COUNTED.items()
    }
