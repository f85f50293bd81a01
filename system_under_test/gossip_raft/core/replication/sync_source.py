"""Choose a sync source within limits on chain depth and on the children (pullers) of a node.

The choice rests on the gossip map, which is only a hint (PROTOCOL D3): a wrong choice costs time,
but any source leaves the log sound. If all nodes choose simultaneously from the same accurate map:

1. No cycle forms: a source's log is never behind its child's, and if both logs are equally long,
   the source is fewer hops from the leader.
2. A node keeps its source if it can, so that the topology is stable. It leaves a working source
   only for the leader, or for one that is no deeper and has a much shorter round trip.
3. A node may exceed a limit only if it would otherwise have no source.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from hearsay.base.names import NodeId
from hearsay.base.units import Nanos
from hearsay.system_under_test.gossip_raft.core.messages import GossipRecord
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.core.types import Position


@dataclass(frozen=True, slots=True, kw_only=True)
class SyncTree:
    """The chains of nodes that pull from each other, as one node sees them.

    Attributes:
        members: All members, in an order that all nodes agree on. If a node has too many children,
            those that come last in this order must find another source.
        sources: The node that each node pulls from. We are included; unreachable nodes are not.
        leader: The root, which pulls from nobody.
        children_max, depth_max: ``None`` means no limit; the leader's children have depth 1.
        children: The nodes that pull from each node, in the order of ``members``.
    """

    rules: Rules
    members: tuple[NodeId, ...]
    sources: Mapping[NodeId, NodeId | None]
    leader: NodeId
    children_max: int | None
    depth_max: int | None
    children: Mapping[NodeId, list[NodeId]] = field(init=False)

    def __post_init__(self) -> None:
        children: dict[NodeId, list[NodeId]] = {}
        for member in self.members:
            source = self.sources.get(member)
            if source is not None and source != member:
                children.setdefault(source, []).append(member)
        object.__setattr__(self, "children", children)

    def has_capacity(self, node: NodeId, child: NodeId) -> bool:
        """Return whether ``child`` may pull from ``node`` within the limit ``children_max``.

        If it already does, it is not counted twice.
        """
        children = self.children.get(node, ())
        others = len(children) - 1 if child in children else len(children)
        return self.rules.may_add_child(others, self.children_max)

    def depth(self, node: NodeId) -> int | None:
        """Return the number of hops from ``node`` to the leader, or ``None`` for a bad chain.

        A chain is bad if it does not reach the leader, or is longer than ``depth_max``. It is also
        bad if it includes a surplus puller: of the nodes that pull from one source, only the first
        ``children_max`` in member order are allowed.
        """
        depth = 0
        while node != self.leader:
            source = self.sources.get(node)
            depth += 1
            if source in {None, node} or depth >= len(self.members):
                return None
            assert source is not None
            rank = self.children[source].index(node)
            if not self.rules.may_add_child(rank, self.children_max):
                return None
            node = source
        return depth if self.rules.may_chain_at(depth, self.depth_max) else None

    def has_ancestor(self, node: NodeId, ancestor: NodeId) -> bool:
        """Return whether the chain of sync sources from ``node`` includes ``ancestor``."""
        current: NodeId | None = node
        for _ in self.members:
            current = None if current is None else self.sources.get(current)
            if current == ancestor:
                return True
        return False


def choose_within_limits(
    tree: SyncTree,
    own: NodeId,
    last: Position,
    usable: Collection[GossipRecord],
    rtts: Mapping[NodeId, Nanos],
) -> NodeId:
    """Choose a source among ``usable`` for the node ``own``, whose log ends at ``last``.

    ``usable`` must include the leader. ``tree`` limits the hops from the leader, and the children
    (pullers) per node. In order of preference, the result is:

    1. The leader, if it has room for another child.
    2. The current source, unless it breaks a limit or an equally good source has a much shorter
       round trip (``rtts``).
    3. The best source with room: fewest hops from the leader, then nearest, then fewest children.
    4. The leader, although it has no room.
    """
    if tree.has_capacity(tree.leader, own):
        return tree.leader

    candidates = list(usable)
    kept = _current_source_if_sound(tree, own, last, usable)
    if kept is not None:
        much_nearer = tree.rules.is_much_nearer
        candidates = [
            other for other in usable if much_nearer(rtts.get(other.node), rtts.get(kept))
        ]

    def rank(node: NodeId) -> _Rank:
        return _Rank(
            depth=tree.depth(node) or 0,
            # Round distances to powers of two, so that the number of children breaks near ties.
            rtt_bucket=rtts.get(node, Nanos(0)).bit_length(),
            children=len(tree.children.get(node, ())),
            member_order=tree.members.index(node),
        )

    eligible = (
        other.node
        for other in candidates
        if _may_pull_from(tree, own, last, other, has_sound_source=kept is not None)
    )
    return min(eligible, key=rank, default=kept or tree.leader)


class _Rank(NamedTuple):
    """The sort key of a possible source: the lowest is the best."""

    depth: int
    rtt_bucket: int
    children: int
    member_order: int


def _current_source_if_sound(
    tree: SyncTree, own: NodeId, last: Position, usable: Collection[GossipRecord]
) -> NodeId | None:
    """Return the source of ``own`` if it is within the limits, usable, and not behind us."""
    current = tree.sources.get(own)
    if tree.depth(own) is None:
        return None
    is_sound = any(record.node == current and record.last >= last for record in usable)
    return current if is_sound else None


def _may_pull_from(
    tree: SyncTree, own: NodeId, last: Position, other: GossipRecord, *, has_sound_source: bool
) -> bool:
    """Return whether ``own`` may pull from the follower ``other``, within the limits."""
    depth = tree.depth(other.node)
    if depth is None or other.node == tree.leader or tree.has_ancestor(other.node, own):
        return False
    if not tree.rules.may_chain_at(depth + 1, tree.depth_max):
        return False
    if not tree.has_capacity(other.node, own) or other.last < last:
        return False

    own_depth = tree.depth(own)
    if own_depth is None or depth < own_depth:
        return True
    # A deeper source must be ahead of us (rule 1), and never replaces a sound one (rule 2).
    return other.last > last and not has_sound_source
