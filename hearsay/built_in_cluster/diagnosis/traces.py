"""Query the traces of a run."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from hearsay.checker.raft.timeline import Point, cluster_timeline, value_at
from hearsay.histories.cluster.trace import (
    Appended,
    Booted,
    NodeEvent,
    SnapshotInstalled,
    Truncated,
)
from hearsay.histories.text.formatting import join_names


@dataclass(frozen=True, slots=True)
class LogEnd:
    """The last entry of a log; both fields are 0 if the log is empty."""

    index: int
    term: int

    def is_newer_than(self, other: LogEnd) -> bool:
        return (self.term, self.index) > (other.term, other.index)


class ClusterTraces:
    """All nodes' traces on one clock; ``timeline`` has their roles, terms and logs over time."""

    def __init__(self, traces: Mapping[str, Sequence[NodeEvent]]) -> None:
        self.traces = traces
        self.timeline = cluster_timeline(traces, points_max=None)

    def events[E: NodeEvent](
        self, node: str, kind: type[E], since_ns: int, until_ns: int
    ) -> list[E]:
        """Return the events of one kind that ``node`` recorded in [since, until]."""
        trace = self.traces.get(node, ())
        return [
            event for event in trace if isinstance(event, kind) and since_ns <= event.at <= until_ns
        ]

    def events_before(self, node: str, event: NodeEvent) -> Sequence[NodeEvent]:
        """Return the part of the trace of ``node`` before ``event``, by position, not by time."""
        trace = self.traces[node]
        return trace[: next(position for position, other in enumerate(trace) if other is event)]

    def last_entry(self, node: str, at_ns: int) -> LogEnd:
        return LogEnd(*value_at(self.timeline.logs.get(node, ()), at_ns, (0, 0)))

    def source(self, node: str, at_ns: int) -> str:
        """Return the node from which ``node`` pulled entries; "" if there was none."""
        return value_at(self.timeline.sources.get(node, ()), at_ns, "")

    def role(self, node: str, at_ns: int) -> str:
        """Return "follower", "pre_candidate", "candidate" or "leader"; "" before it has one."""
        return value_at(self.timeline.roles.get(node, ()), at_ns, "")

    def log(self, node: str, at_ns: int) -> dict[int, int]:
        """Return the log of ``node`` at time ``at_ns``, as a map from entry index to term."""
        return replay_log(event for event in self.traces.get(node, ()) if event.at <= at_ns)


def replay_log(events: Iterable[NodeEvent]) -> dict[int, int]:
    """Replay one node's trace ``events``, and return its log as a map from entry index to term.

    Of the entries that the node received only inside a snapshot, just the last one is included.
    """
    log: dict[int, int] = {}
    for event in events:
        match event:
            case Appended(index=index, term=term):
                log[index] = term
            case Truncated(from_index=index):
                log = {kept: term for kept, term in log.items() if kept < index}
            case Booted(last_index=index, last_term=term) if log.get(index) == term:
                # The node restarted with a prefix of its log; the rest did not survive.
                log = {kept: term for kept, term in log.items() if kept <= index}
            case Booted(last_index=index, last_term=term):
                log = {index: term}  # This is another log, of which only the last entry is known.
            case SnapshotInstalled(index=index, term=term) if log.get(index) != term:
                log = {index: term}
            case _:
                pass
    return log


def last_change_ns[T](points: Sequence[Point[T]], at_ns: int) -> int:
    """Return when the time series ``points`` last changed, up to ``at_ns``; 0 if it never did."""
    return max((point.at for point in points if point.at <= at_ns), default=0)


def format_nodes(nodes: Iterable[str]) -> str:
    """List nodes in a sentence: "n0, n1 and n2"."""
    return join_names(sorted(nodes))
