"""Decide whether a cluster agrees on a leader and a log, and else what each node waits for.

Live and simulated runs share these rules.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

from hearsay.base.names import NodeId
from hearsay.histories.cluster.event import Wait
from hearsay.system_under_test.gossip_raft.core.messages import GossipRecord, Status
from hearsay.system_under_test.gossip_raft.core.types import Position

Statuses = Mapping[NodeId, Status]

_STILL_RECOVERING: Final = "has all entries again after losing its disk, but still does not vote"


def pending_waits(nodes: tuple[NodeId, ...], statuses: Statuses) -> tuple[Wait, ...]:
    """Return what each node still waits for before the cluster is settled.

    ``statuses`` were all taken at one moment; nodes that did not answer are missing.
    """
    answering = [node for node in nodes if node in statuses]
    found = [Wait(node, (), "it does not answer") for node in nodes if node not in statuses]
    for node in statuses:
        found += _unreachable_waits(node, nodes, statuses)

    leaders = [node for node in answering if statuses[node].role == "leader"]
    if not leaders:
        return (*found, *(_election_wait(node, statuses) for node in answering))

    # A deposed leader may not know it yet; it is then treated as a follower of the newest one.
    leader = max(leaders, key=lambda node: statuses[node].term)
    for node in answering:
        if node == leader:
            found += _leader_waits(leader, nodes, statuses)
        else:
            found += _follower_waits(node, leader, statuses)
    return tuple(found)


def _unreachable_waits(
    node: NodeId, nodes: tuple[NodeId, ...], statuses: Statuses
) -> Iterator[Wait]:
    reachable = statuses[node].reachable
    unreachable = tuple(peer for peer in nodes if peer != node and peer not in reachable)
    if unreachable:
        yield Wait(node, unreachable, "it has not heard from these nodes recently")
    if deaf := tuple(peer for peer in statuses[node].not_answering if peer in reachable):
        yield Wait(node, deaf, "it hears these nodes, but its own calls to them get no answer")


# --- nobody leads ----------------------------------------------------------------------


def _election_wait(node: NodeId, statuses: Statuses) -> Wait:
    """Explain why ``node`` has not been elected, in a cluster that has no leader.

    The result has a reason, such as "it is not a voter", and the nodes that ``node`` is waiting
    for.
    """
    status = statuses[node]
    voters = status.membership.voters
    others = tuple(voter for voter in voters if voter != node)
    if node not in voters:
        return Wait(node, voters, "it is not a voter, so another node must become leader")
    if is_recovering(node, status):
        return Wait(node, others, "it has lost its disk, so another node must become leader")
    if status.role == "follower" and status.leader is not None:
        return Wait(
            node, (), f"it does not campaign, because it still {describe_known_leader(status)}"
        )

    # Group the other voters by their reason to refuse.  Those under ``None`` have no reason.
    refusing: dict[str | None, list[NodeId]] = {}
    for voter in others:
        refusing.setdefault(_vote_refusal_reason(voter, status, statuses), []).append(voter)
    willing = tuple(refusing.pop(None, ()))
    awaited = tuple(voter for voter in others if voter not in willing)

    needed = len(voters) // 2 + 1
    role = status.role.replace("_", "-")
    reason = f"as {role} in term {status.term} it needs {needed} of {len(voters)} votes"
    if status.role == "follower":
        reason = f"it {describe_known_leader(status)} in term {status.term} and does not campaign"
    elif willing and len(willing) + 1 >= needed:
        # Enough voters are willing, so do not blame the ones that refuse.
        reason += f", and its own vote plus {', '.join(willing)} would elect it"
        awaited = willing
    for why, group in refusing.items():
        reason += f"; {'each of ' if len(group) > 1 else ''}{', '.join(group)} {why}"
    return Wait(node, awaited or others, reason)


def _vote_refusal_reason(voter: NodeId, candidate: Status, statuses: Statuses) -> str | None:
    """Return why ``voter`` would not vote for ``candidate``, if its status shows a reason."""
    status = statuses.get(voter)
    if status is None:
        return "does not answer"
    if is_recovering(voter, status):
        return "has lost its disk and does not vote yet"
    if status.last > candidate.last:
        return f"has a newer log, up to {_format_position(status.last)}"
    if status.leader is not None:
        return f"believes that {status.leader} leads term {status.term}"
    if status.term > candidate.term:
        return f"is in term {status.term}"
    if status.role == "candidate" and status.term == candidate.term:
        return f"is a candidate itself in term {status.term}"
    return None


# --- somebody leads --------------------------------------------------------------------


def _leader_waits(leader: NodeId, nodes: tuple[NodeId, ...], statuses: Statuses) -> Iterator[Wait]:
    status = statuses[leader]
    membership = status.membership
    for node in nodes:
        if node not in membership.members:
            yield Wait(leader, (node,), f"{node} is not a member, and the leader must add it")
        elif node in membership.learners:
            yield Wait(leader, (node,), f"{node} is a learner, which has to catch up")
    if status.commit == status.last:
        return

    records = {voter: _gossip_record(status, voter) for voter in membership.voters}
    behind = {
        voter: record
        for voter, record in records.items()
        if voter != leader and not _has_replicated(record, status.term, status.last)
    }
    reports = "".join(f"; {voter} {_describe_record(record)}" for voter, record in behind.items())
    yield Wait(
        leader,
        tuple(behind),
        f"it leads term {status.term} with entries up to {_format_position(status.last)},"
        " of which those"
        f" up to {status.commit.index} are committed{reports}",
    )


def _has_replicated(record: GossipRecord | None, term: int, last: Position) -> bool:
    """Return whether a node's gossip ``record`` has this term and a log position >= ``last``."""
    return record is not None and record.term == term and record.last >= last


def _describe_record(record: GossipRecord | None) -> str:
    if record is None:
        return "has reported nothing"
    lost = ", after losing its disk" if record.recovering else ""
    return (
        f"has reported last entry {_format_position(record.last)} while in term {record.term}{lost}"
    )


def _follower_waits(node: NodeId, leader: NodeId, statuses: Statuses) -> Iterator[Wait]:
    status, leader_status = statuses[node], statuses[leader]
    if status.leader != leader or status.term != leader_status.term:
        yield Wait(
            node,
            (leader,),
            f"it is a {status.role} in term {status.term} and"
            f" {describe_known_leader(status)}; {leader} leads term"
            f" {leader_status.term}",
        )
    if status.last != leader_status.last:
        yield _replication_wait(node, leader, statuses)
    elif status.commit != leader_status.commit or status.applied != status.commit.index:
        yield Wait(
            node,
            (leader if status.source is None else status.source,),
            f"it has all entries, but its commit point is {status.commit.index} and it has applied"
            f" entries up to {status.applied}",
        )
    elif is_recovering(node, status):
        peers = tuple(peer for peer in status.membership.members if peer != node)
        yield Wait(node, peers, f"it {_STILL_RECOVERING}")


def _replication_wait(node: NodeId, leader: NodeId, statuses: Statuses) -> Wait:
    status = statuses[node]
    source = status.source
    reason = (
        f"it has entries up to {_format_position(status.last)}, {leader} up to"
        f" {_format_position(statuses[leader].last)}"
    )
    if source is None:
        return Wait(node, (leader,), f"{reason}; it pulls from no node")
    cycle = _source_cycle(node, statuses)
    if cycle:
        return Wait(node, (source,), f"{reason}; nodes pull in a circle: {' <- '.join(cycle)}")
    other = statuses.get(source)
    if other is None:
        return Wait(node, (source,), f"{reason}; it pulls from {source}, which does not answer")
    reason += f"; it pulls from {source}"
    if source != leader:
        reason += f", which has entries up to {_format_position(other.last)}"
    return Wait(node, (source,), reason)


def _source_cycle(node: NodeId, statuses: Statuses) -> tuple[NodeId, ...]:
    """Return the cycle of sync sources from ``node`` back to itself; ``()`` if there is none."""
    path = [node]
    while len(path) <= len(statuses):
        status = statuses.get(path[-1])
        if status is None or status.source is None:
            return ()
        path.append(status.source)
        if status.source == node:
            return tuple(path)
    return ()


def _gossip_record(status: Status, node: NodeId) -> GossipRecord | None:
    return next((record for record in status.records if record.node == node), None)


def _format_position(position: Position) -> str:
    return f"{position.index} of term {position.term}"


def disconnected_reason(nodes: tuple[NodeId, ...], statuses: Mapping[NodeId, Status]) -> str | None:
    """Describe the first node that gave no status or cannot hear a peer, or return ``None``."""
    if unsettled_reason(nodes, statuses) is None:
        # A settled cluster counts as connected.  If its heartbeats are "plain" instead of gossip,
        # followers never hear each other, and the test below would always fail.
        return None
    for node in nodes:
        status = statuses.get(node)
        if status is None:
            return f"{node} does not answer"
        unreachable = [peer for peer in nodes if peer != node and peer not in status.reachable]
        if unreachable:
            return f"{node} does not hear {', '.join(unreachable)}"
    return None


def unsettled_reason(nodes: tuple[NodeId, ...], statuses: Mapping[NodeId, Status]) -> str | None:
    """Return why the cluster is not at rest; ``None`` if it is.

    At rest there is one leader, and all nodes vote and have the same log, committed and applied.
    Every node answers the calls of every other.
    """
    silent = [node for node in nodes if node not in statuses]
    if silent:
        return f"no answer from {', '.join(silent)}"
    leaders = [node for node in nodes if statuses[node].role == "leader"]
    if not leaders:
        return f"no node leads{_describe_stale_leader(nodes, statuses)}"
    if len(leaders) > 1:
        return f"several nodes lead: {', '.join(leaders)}"

    leader = statuses[leaders[0]]
    voters = leader.membership.voters
    if non_voters := [node for node in nodes if node not in voters]:
        return f"the leader, {leaders[0]}, does not count {', '.join(non_voters)} among the voters"

    for node in nodes:
        status = statuses[node]
        if status.leader != leaders[0]:
            return f"{node} {describe_known_leader(status)}, but {leaders[0]} leads"
        if behind := _describe_lag(node, status, leaders[0], leader.last):
            return behind
        # Recovery needs an answer from every member, so it cannot end while one is gone for good.
        if is_recovering(node, status) and set(status.membership.members) <= set(nodes):
            return f"{node} {_STILL_RECOVERING}"
        # Say that n0 can no longer call n2, which has come back.  Both still hear each other, in
        # the calls of n2.  Nobody notices anything until n0 needs the vote of n2.
        if deaf := [peer for peer in status.not_answering if peer in nodes]:
            return f"{node} gets no answers from {', '.join(deaf)}"
    return None


def is_recovering(node: NodeId, status: Status) -> bool:
    """Return whether ``node`` has lost its disk, and neither votes nor counts in quorums yet."""
    record = _gossip_record(status, node)
    return record is not None and record.recovering


def _describe_stale_leader(nodes: tuple[NodeId, ...], statuses: Mapping[NodeId, Status]) -> str:
    """Return a clause like ", but n1 believes that n0 leads", or "" if no node names a leader.

    The caller has found that no node actually leads.
    """
    for known in nodes:
        if wrong := [node for node in nodes if statuses[node].leader == known]:
            verb = "believes" if len(wrong) == 1 else "believe"
            return f", but {', '.join(wrong)} {verb} that {known} leads"
    return ""


def _describe_lag(node: NodeId, status: Status, leader: NodeId, last: Position) -> str:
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


def describe_known_leader(status: Status) -> str:
    """Return a phrase such as "believes that n0 leads" or "knows no leader"."""
    return "knows no leader" if status.leader is None else f"believes that {status.leader} leads"


def describe_settled(status: Status) -> str:
    """Describe a settled cluster (leader, term, log length), given the status of any node."""
    last = status.last
    return (
        f"{status.leader} leads term {status.term}; all nodes have applied all {last.index:,}"
        f" entries, of which the last is from term {last.term}"
    )
