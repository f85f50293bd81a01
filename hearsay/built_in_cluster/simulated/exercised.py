"""Count the parts of the protocol that a run of the built-in cluster has exercised."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from itertools import pairwise
from typing import Any, Final, NamedTuple

from hearsay.histories.cluster import trace


class _Counted(NamedTuple):
    """The events of type ``kind`` for which ``matches`` is true."""

    kind: type[trace.TraceEvent]
    matches: Callable[[Any], bool] = lambda _: True


_COUNTED: Final[Mapping[str, _Counted]] = {
    "elections": _Counted(trace.RoleChanged, lambda change: change.role == "leader"),
    "rollbacks": _Counted(trace.Truncated),
    "snapshots taken": _Counted(trace.SnapshotTaken),
    "snapshots installed": _Counted(trace.SnapshotInstalled),
    "recoveries from disk": _Counted(trace.Booted, lambda boot: boot.last_index > 0),
    "recoveries from peers": _Counted(trace.Booted, lambda boot: boot.recovering),
    "membership changes": _Counted(trace.MembershipChanged, lambda change: change.index > 0),
    # The gateway names its sessions so, and gets all answers to its writes by AckEntriesRPC.
    "acknowledgements to gateways": _Counted(
        trace.Answered, lambda answer: answer.client.startswith("gateway-")
    ),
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
