"""Decide from the status of its nodes whether a cluster is connected, and whether it is at rest.

Live and simulated runs share these rules.
"""

from __future__ import annotations

from collections.abc import Mapping

from hearsay.base.names import NodeId
from hearsay.system_under_test.gossip_raft.core.messages import Status
from hearsay.system_under_test.gossip_raft.core.types import Position


def disconnection(nodes: tuple[NodeId, ...], statuses: Mapping[NodeId, Status]) -> str | None:
    """Describe the first node that gave no status or cannot hear a peer, or return ``None``."""
    for node in nodes:
        status = statuses.get(node)
        if status is None:
            return f"{node} does not answer"
        deaf = [peer for peer in nodes if peer != node and peer not in status.reachable]
        if deaf:
            return f"{node} does not hear {', '.join(deaf)}"
    return None


def disagreement(nodes: tuple[NodeId, ...], statuses: Mapping[NodeId, Status]) -> str | None:
    """Return why the cluster is not at rest; ``None`` if it is.

    At rest there is one leader, and all nodes have the same log, committed and applied.
    """
    silent = [node for node in nodes if node not in statuses]
    if silent:
        return f"no answer from {', '.join(silent)}"
    leaders = [node for node in nodes if statuses[node].role == "leader"]
    if not leaders:
        return f"no node leads{_mistaken(nodes, statuses)}"
    if len(leaders) > 1:
        return f"several nodes lead: {', '.join(leaders)}"
    leader = statuses[leaders[0]]
    voters = leader.membership.voters
    if strangers := [node for node in nodes if node not in voters]:
        return f"the leader, {leaders[0]}, does not count {', '.join(strangers)} among the voters"
    for node in nodes:
        status = statuses[node]
        if status.leader != leaders[0]:
            return f"{node} {belief(status)}, but {leaders[0]} leads"
        if behind := _unfinished(node, status, leaders[0], leader.last):
            return behind
    return None


def _mistaken(nodes: tuple[NodeId, ...], statuses: Mapping[NodeId, Status]) -> str:
    """Return a clause like ", but n1 believes that n0 leads", or "" if no node names a leader.

    The caller has found that no node actually leads.
    """
    for known in nodes:
        if wrong := [node for node in nodes if statuses[node].leader == known]:
            verb = "believes" if len(wrong) == 1 else "believe"
            return f", but {', '.join(wrong)} {verb} that {known} leads"
    return ""


def _unfinished(node: NodeId, status: Status, leader: NodeId, last: Position) -> str:
    """Say how ``node`` lags behind ``leader``, whose log ends at ``last``; "" if it does not."""
    if status.last != last:
        return (
            f"the log of {node} ends with entry {status.last.index} of term {status.last.term},"
            f" but the log of the leader {leader} with entry {last.index} of term {last.term}"
        )
    if status.commit != last:
        return (
            f"{node} does not know that entry {last.index} of term {last.term}, the last one, is"
            " committed"
        )
    if status.applied != last.index:
        return f"{node} has applied only {status.applied:,} of {last.index:,} entries"
    return ""


def belief(status: Status) -> str:
    """Return a phrase such as "believes that n0 leads" or "knows no leader"."""
    return "knows no leader" if status.leader is None else f"believes that {status.leader} leads"


def rest(status: Status) -> str:
    """Describe a settled cluster (leader, term, log length), given the status of any node."""
    last = status.last
    return (
        f"{status.leader} leads term {status.term}; all nodes have applied all {last.index:,}"
        f" entries, of which the last is from term {last.term}"
    )
