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
    leader = tree.leader
    current = tree.sources.get(own)
    if tree.has_capacity(leader, own):
        return leader

    # If our source is within the limits and not behind us, only a much nearer one may replace it.
    own_depth = tree.depth(own)
    records = {record.node: record for record in usable}
    best: tuple[int, int, int, int] | None = None
    chosen, keeps_current = leader, False
    if current is not None and own_depth is not None and current in records:
        keeps_current = records[current].last >= last
    if current is not None and keeps_current:
        chosen = current
        current_rtt = rtts.get(current)
        much_nearer = tree.rules.is_much_nearer
        usable = [record for record in usable if much_nearer(rtts.get(record.node), current_rtt)]

    for record in usable:
        node = record.node
        depth = tree.depth(record.node)
        if depth is None or node == leader or tree.has_ancestor(node, own):
            continue
        if not tree.rules.may_chain_at(depth + 1, tree.depth_max):
            continue
        if not tree.has_capacity(node, own):
            continue

        # A source must be ahead of us or nearer to the leader, so that no cycle forms (rule 1).
        is_shallower = own_depth is None or depth < own_depth
        is_ahead = record.last > last and not keeps_current
        if not (is_ahead or (record.last >= last and is_shallower)):
            continue

        # Round distances to powers of two, so that the number of children breaks near ties.
        rtt_bucket = rtts.get(node, Nanos(0)).bit_length()
        key = (depth, rtt_bucket, len(tree.children.get(node, ())), tree.members.index(node))
        if best is None or key < best:
            best, chosen = key, node
    return chosen
