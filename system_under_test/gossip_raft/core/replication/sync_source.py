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

from hearsay.base.names import Nanos, NodeId
from hearsay.system_under_test.gossip_raft.core.messages import GossipRecord
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.core.types import Position


@dataclass(frozen=True, slots=True, kw_only=True)
class Chains:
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

    def has_room(self, node: NodeId, child: NodeId) -> bool:
        """Return whether ``child`` may pull from ``node`` within the limit ``children_max``.

        If it already does, it is not counted twice.
        """
        children = self.children.get(node, ())
        return self.rules.has_room_for_child(len(children) - (child in children), self.children_max)

    def place(self, node: NodeId) -> int | None:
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
            if not self.rules.has_room_for_child(rank, self.children_max):
                return None
            node = source
        return depth if self.rules.may_chain_at(depth, self.depth_max) else None

    def passes(self, node: NodeId, by: NodeId) -> bool:
        """Return whether the chain of sync sources that starts at ``node`` includes ``by``."""
        at: NodeId | None = node
        for _ in self.members:
            at = None if at is None else self.sources.get(at)
            if at == by:
                return True
        return False


def choose_within_limits(
    chains: Chains,
    own: NodeId,
    last: Position,
    usable: Collection[GossipRecord],
    distances: Mapping[NodeId, Nanos],
) -> NodeId:
    """Choose a source among ``usable`` for the node ``own``, whose log ends at ``last``.

    ``usable`` must include the leader. ``chains`` limits the hops from the leader, and the children
    (pullers) per node. In order of preference, the result is:

    1. The leader, if it has room for another child.
    2. The current source, unless it breaks a limit or an equally good source has a much shorter
       round trip (``distances``).
    3. The best source with room: fewest hops from the leader, then nearest, then fewest children.
    4. The leader, although it has no room.
    """
    leader = chains.leader
    current = chains.sources.get(own)
    if chains.has_room(leader, own):
        return leader
    place = chains.place(own)
    records = {record.node: record for record in usable}
    best: tuple[int, int, int, int] | None = None
    chosen, stays = leader, False
    if current is not None and place is not None and current in records:
        stays = records[current].last >= last
    if current is not None and stays:
        chosen = current
        to_beat = distances.get(current)
        much_nearer = chains.rules.is_much_nearer
        usable = [r for r in usable if much_nearer(distances.get(r.node), to_beat)]
    for record in usable:
        node = record.node
        at = chains.place(record.node)
        if at is None or node == leader or chains.passes(node, own):
            continue
        if not chains.rules.may_chain_at(at + 1, chains.depth_max):
            continue
        if not chains.has_room(node, own):
            continue
        is_higher = place is None or at < place
        is_ahead = record.last > last and not stays
        if not (is_ahead or (record.last >= last and is_higher)):
            continue
        # Round distances to powers of two, so that the number of children breaks near ties.
        distance = distances.get(node, Nanos(0)).bit_length()
        key = (at, distance, len(chains.children.get(node, ())), chains.members.index(node))
        if best is None or key < best:
            best, chosen = key, node
    return chosen
