"""Tell which nodes the active faults leave in working order."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from itertools import chain
from typing import Final

from hearsay.histories.cluster.event import FaultBegan
from hearsay.histories.cluster.fault_effects import Effect, effects_of
from hearsay.histories.cluster.roles import Roles

_STOPS_NODE: Final = Effect.ENDS_PROCESS | Effect.PAUSES_PROCESS


def connected_nodes(
    faults: Iterable[FaultBegan], nodes: Iterable[str], prefer: str = ""
) -> frozenset[str]:
    """Return a large set of running ``nodes`` that all hear each other.

    Nodes with the most cut links are dropped greedily, so the set need not be the largest. In a
    tie, the node ``prefer`` is kept.

    Suppose that n0 is cut off from n1 and n2. Then n0 has two cut links and the others one each, so
    n0 is dropped, and {n1, n2} remain.
    """
    rest, cuts = _running_and_cut(faults, nodes)
    while True:
        remaining_cuts = [cut for cut in cuts if cut <= rest]
        if not remaining_cuts:
            return frozenset(rest)
        cut_counts = Counter(chain.from_iterable(remaining_cuts))
        most_cuts = max(cut_counts.values())
        worst = {node for node, count in cut_counts.items() if count == most_cuts}
        rest.remove(max(worst - {prefer} or worst))  # The name only makes this deterministic.


def quorum_nodes(
    faults: Iterable[FaultBegan], nodes: Iterable[str], roles: Roles
) -> frozenset[str]:
    """Return the running ``nodes`` that reach a majority of each role, and those that they reach.

    A node reaches itself, and each running node with which its link works in both directions. The
    nodes of that majority need not reach each other.
    """
    running, cuts = _running_and_cut(faults, nodes)
    found: set[str] = set()
    for node in running:
        reached = {peer for peer in running if frozenset((node, peer)) not in cuts}
        if roles.has_majority(reached):
            found |= reached
    return frozenset(found)


def _running_and_cut(
    faults: Iterable[FaultBegan], nodes: Iterable[str]
) -> tuple[set[str], set[frozenset[str]]]:
    """Return the ``nodes`` that no fault stops, and the pairs with a cut in either direction."""
    running = set(nodes)
    cuts = set[frozenset[str]]()
    for fault in faults:
        effects = effects_of(fault.kind)
        if effects & _STOPS_NODE:
            running.difference_update(fault.nodes)
        if effects & Effect.CUTS_LINKS:
            cuts.update(map(frozenset, fault.cuts))
    return running, cuts


def is_hard_failure(fault: FaultBegan) -> bool:
    """Return whether ``fault`` puts nodes or links wholly out of action, and names them."""
    effects = effects_of(fault.kind)
    return bool(effects & _STOPS_NODE or (fault.cuts and effects & Effect.CUTS_LINKS))


def forces_failover(fault: FaultBegan, roles: Roles) -> bool:
    """Return whether ``fault`` stops the leader or cuts it off, and leaves others to take over.

    That needs a majority, except in a pair of a primary and its standby.  Only a node of the
    leader's role can take over, so a role with one node has no failover.
    """
    return fault.leader is not None and _would_depose(fault.leader, fault, roles)


def deposed_side(fault: FaultBegan, roles: Roles) -> frozenset[str]:
    """Return the nodes that ``fault`` stops or cuts off, if the leader is or may be among them.

    A cut in one direction counts.  A bridge cuts nobody off, since each node reaches a majority.
    """
    side = frozenset(node for node in roles.nodes if _would_depose(node, fault, roles))
    # Suppose that the link between a primary n0 and its standby n1 is cut.  Each would be deposed
    # if it led, so ``side`` has both.  But only the real leader is cut off, if that is known.
    is_split_pair = side in roles.groups
    if is_split_pair:
        return side & {fault.leader}
    if fault.leader is None or fault.leader in side:
        return side
    return frozenset()


def _would_depose(leader: str, fault: FaultBegan, roles: Roles) -> bool:
    """Return whether ``fault`` would leave others to take over, if ``leader`` were the leader."""
    group = roles.group_of(leader)
    if len(group) == 2:
        # A standby takes over by itself, so only the other roles need their majorities.
        (standby,) = group - {leader}
        rest = connected_nodes([fault], roles.nodes, prefer=standby)
        with_whole_pair = rest | {leader}
        return leader not in rest and roles.has_majority(with_whole_pair)

    rest = connected_nodes([fault], roles.nodes, prefer=leader)
    return leader not in rest and roles.has_majority(rest)
