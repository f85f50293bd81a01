"""The base of the audits of one node, and the view of the node that they share."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, Final, NamedTuple

from hearsay.base.names import NodeId
from hearsay.system_under_test.gossip_raft.core.messages import Body, Message
from hearsay.system_under_test.gossip_raft.core.node import Node
from hearsay.system_under_test.gossip_raft.core.state import NodeState, Role
from hearsay.system_under_test.gossip_raft.core.types import (
    DurableState,
    Membership,
    Position,
    RequestId,
    Snapshot,
)
from hearsay.system_under_test.gossip_raft.simulation.audits.auditor import Auditor


class Summary(NamedTuple):
    """The variables of a node whose changes need a reason; ``snapshot`` is its newest one."""

    term: int
    role: Role
    vote: NodeId | None
    last: Position
    known_commit_index: int
    membership: Membership
    snapshot: Snapshot | None
    recovering: bool


def summary_fields(state: NodeState) -> tuple[Any, ...]:
    """Return the fields of a ``Summary`` as a plain tuple, which is quicker to make.

    This runs after every step, and most steps change nothing.
    """
    return (
        state.term,
        state.role,
        state.vote,
        state.log.last,
        state.known_commit_index,
        state.membership,
        state.staged_snapshot or state.snapshot,
        state.recovering,
    )


class NodeView:
    """One incarnation of a node, as its audits see it after each of its steps.

    Attributes:
        before: The node before the step.
        peers: Its peers before the step.
        message: The message that it has handled in the step, if any.
        is_accepted: True if that comes from a member, or from another node whose term this one
            has reached.  False for the requests of clients.
        seen_term: The highest term in that message and its gossip; 0 without a node's message.
        durable: What the node knows to be on its disk.
    """

    def __init__(self, node: Node, durable: DurableState, auditor: Auditor) -> None:
        self.node: Final = node
        self.auditor: Final = auditor
        self.before = Summary(*summary_fields(node.state))
        self.peers = node.state.peers
        self.message: Message | None = None
        self.is_accepted = False
        self.seen_term = 0
        self.durable = durable

    @property
    def body(self) -> Body | None:
        return None if self.message is None else self.message.body


class NodeAudit:
    """Audits of one subject. After each step, the methods are called in the order of this class.

    A step is the handling of a message, a tick, the end of a write, the application of an entry, or
    the work that a node does before it hands over its effects. A method raises ``Broken`` if the
    step was wrong. It reads the node's state, but never calls its ``Rules``: those may be wrong.
    """

    def __init__(self, view: NodeView) -> None:
        self.view: Final = view
        self.auditor: Final = view.auditor
        self.state: Final = view.node.state
        self.config: Final = view.node.config

    def on_message(self, message: Message) -> None:
        """Audit the handling of ``message``."""

    def on_change(self, before: Summary, after: Summary) -> None:
        """Audit a step that has changed the node."""

    def on_send(self, target: str, request: RequestId, body: Body) -> None:
        """Audit the decision to send a message, which leaves after the next write."""

    def on_tick(self) -> None:
        """Audit that the node has done what was due."""

    def on_ready(self) -> None:
        """Audit the node as it hands over some effects."""


def is_majority(nodes: Iterable[str], membership: Membership) -> bool:
    return 2 * len(set(nodes).intersection(membership.voters)) > len(membership.voters)


def describe_minority(nodes: Iterable[str], membership: Membership) -> str:
    """Return the words for too few ``nodes``: "only n0 of the voters n0, n1, n2"."""
    counted = ", ".join(sorted(set(nodes).intersection(membership.voters)))
    who = f"only {counted}" if counted else "none"
    return f"{who} of the voters {', '.join(membership.voters)}"


def entry_at(position: Position) -> str:
    return f"entry {position.index} of term {position.term}"


def milliseconds(duration_ns: int) -> str:
    return f"{duration_ns / 1e6:,.0f} ms"
