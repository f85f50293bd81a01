"""Say what role a node had when it gave an answer, and whether it was behind the others."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from hearsay.base.units import SECOND
from hearsay.checker.raft.timeline import ClusterTimeline, Point, value_at
from hearsay.histories.cluster.observation import Leading
from hearsay.histories.cluster.poll import LEADER, StatusPoll
from hearsay.histories.op import Op
from hearsay.histories.text.formatting import describe_duration, join_names

_POLL_DISTANCE_MAX_NS: Final = SECOND
"""A poll that is further than this from an answer says little about that answer; a guess."""


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeStates:
    """What a run has recorded about the roles and the progress of its nodes.

    Attributes:
        polls: The nodes' answers to ``Replicated.status``.
        traced: The summary of their traces.
        leaders: The changes in the answer of ``Replicated.leader``.
    """

    polls: Sequence[StatusPoll]
    traced: ClusterTimeline
    leaders: Sequence[Leading]

    def describe(self, op: Op) -> str:
        """Return a sentence about the node that answered ``op``.

        Return "" if nothing is known of it, or if it was the leader and up to date.
        """
        return op.node and (self._by_polls(op) or self._by_traces(op) or self._by_leaders(op))

    def _by_polls(self, op: Op) -> str:
        own = [poll for poll in self.polls if poll.node == op.node]
        poll = min(own, key=lambda poll: abs(poll.answered - op.completed), default=None)
        if poll is None:
            return ""
        offset_ns = poll.answered - op.completed
        if abs(offset_ns) > _POLL_DISTANCE_MAX_NS:
            return ""

        # Polls are not simultaneous, so only what the others had reported earlier proves a lag.
        earlier = {
            other.node: other.status for other in self.polls if other.answered <= poll.requested
        }
        applied = {node: status.applied_index for node, status in earlier.items()}
        committed = {node: status.commit_index for node, status in earlier.items()}
        lag = _describe_lag("applied index", op.node, poll.status.applied_index, applied)
        lag = lag or _describe_lag("commit index", op.node, poll.status.commit_index, committed)

        # If the role changed around the call, nobody knows in which one the node answered.
        before = [other.status.role for other in own if other.answered <= op.invoked][-1:]
        after = [other.status.role for other in own if other.requested >= op.completed][:1]
        role = poll.status.role if {*before, *after} <= {poll.status.role} else None

        state = _describe_state(role, lag)
        when = f"{describe_duration(abs(offset_ns))} {'after' if offset_ns > 0 else 'before'}"
        return state and f"{op.node} {state} when it was polled, {when} it answered op {op.index}"

    def _by_traces(self, op: Op) -> str:
        roles = self.traced.roles.get(op.node, ())
        role = value_at(roles, op.invoked, "")
        points = self.traced.commit_points
        committed: dict[str, int | None] = {
            node: value_at(points[node], op.invoked, 0) for node in points
        }
        own = value_at(points[op.node], op.completed, 0) if points.get(op.node) else None
        state = _describe_state(
            role if role == value_at(roles, op.completed, "") else "",
            _describe_lag("commit index", op.node, own, committed),
        )
        return state and f"{op.node} {state} when it answered op {op.index}"

    def _by_leaders(self, op: Op) -> str:
        changes = [Point(change.time, change.node) for change in self.leaders]
        leader = value_at(changes, op.invoked, "")
        # A new leader answers calls before the next poll finds it.
        is_changing = any(
            op.invoked < change.at <= op.completed + _POLL_DISTANCE_MAX_NS for change in changes
        )
        if leader in ("", op.node) or is_changing:
            return ""
        return f"the last poll before {op.node} answered op {op.index} named {leader} as the leader"


def _describe_state(role: str | None, lag: str) -> str:
    """Return a predicate such as "was a follower and behind n0 (...)"; "" if all is well."""
    parts = [lag] if lag else []
    if role and role != LEADER:
        parts.insert(0, f"{'an' if role[0] in 'aeiou' else 'a'} {role.replace('_', '-')}")
    return f"was {join_names(parts)}" if parts else ""


def _describe_lag(name: str, node: str, own: int | None, indexes: Mapping[str, int | None]) -> str:
    """Compare the index ``own`` of ``node`` with the highest of the others; "" if it is as high."""
    others = [
        (index, peer) for peer, index in indexes.items() if index is not None and peer != node
    ]
    if own is None or not others or max(others)[0] <= own:
        return ""
    highest, ahead = max(others)
    return f"behind {ahead} ({name} {own:,} against {highest:,})"
