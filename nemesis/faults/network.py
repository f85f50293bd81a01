"""The faults of links.  Each has a shape (which links) and a condition (what is wrong with them).

A partition affects only links between nodes, and usually cuts them.  The other faults act on the
links of a target, usually including its links with clients.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from enum import Enum
from functools import partial
from typing import ClassVar, Final, TypeAlias, assert_never

from msgspec.structs import asdict

from hearsay.base.errors import BadField
from hearsay.base.names import NodeId
from hearsay.base.units import MS, Nanos
from hearsay.nemesis.conditions import CLIENTS, Link
from hearsay.nemesis.controls import Controls
from hearsay.nemesis.evidence import Evidence, merge_evidence
from hearsay.nemesis.faults import partition_shapes
from hearsay.nemesis.faults.base import ClusterView, LinkFault
from hearsay.nemesis.faults.target import (
    All,
    AnyNode,
    Follower,
    Leader,
    Minority,
    Named,
    ResolvedTarget,
    Target,
    TriggerNode,
    describe_target,
    minority_size,
)
from hearsay.nemesis.links.conditions import (
    CUT,
    DELAY_MAX_NS,
    UNAVAILABLE,
    Condition,
    ConnectionCut,
    ConnectionLimit,
    Distribution,
    Flapping,
    HalfOpen,
    Lossy,
    Refusing,
    RpcFault,
    RpcFaultKind,
    Slow,
    SlowClose,
    Splitting,
    Throttled,
    describe_condition,
)


class LinkConditionFault(LinkFault, frozen=True):
    """The base class of faults that impose a condition on links; ``undo`` lifts the condition."""

    @property
    def condition(self) -> Condition:
        """Return what is wrong with the links while the fault is active."""
        raise NotImplementedError

    async def inject(self, links: frozenset[Link], controls: Controls) -> Evidence:
        await controls.links.impose(links, self.condition)
        return Evidence(describe_condition(self.condition))

    async def undo(self, links: frozenset[Link], controls: Controls) -> Evidence:
        return await controls.links.lift(links, self.condition)


class Partition(LinkConditionFault, frozen=True, kw_only=True, omit_defaults=True):
    """The base class of partitions.  They cut links, unless ``how`` names another condition."""

    nodes_min = 2

    how: Condition = CUT

    @property
    def condition(self) -> Condition:
        return self.how

    async def inject(self, links: frozenset[Link], controls: Controls) -> Evidence:
        evidence = await super().inject(links, controls)
        where = partition_shapes.describe_cuts(links)
        return Evidence(where if self.how == CUT else f"{evidence.description}: {where}")

    def describe_shape(self, shape: str) -> str:
        """Describe this partition, starting with ``shape``, a text such as "isolate the leader".

        If the links are only degraded (slowed, say) instead of cut, append a clause that says how.
        """
        return (
            shape
            if self.how == CUT
            else f"{shape}; links are degraded, not cut: {describe_condition(self.how)}"
        )


class LeaderSide(Enum):
    """The side of a partition on which the leader is put: the minority, the majority, or any.

    If both halves have the same size, the one that is recorded as the fault's target counts as the
    minority.
    """

    ANY = "any"
    MINORITY = "minority"
    MAJORITY = "majority"


class Isolate(Partition, frozen=True, omit_defaults=True, tag="partition:isolate"):
    """A partition in which the target's nodes hear no other node and are heard by none.

    With ``clients``, it also hits their links with clients.
    """

    target: Target
    clients: bool = False

    silences = True

    def describe(self) -> str:
        also = ", from clients too" if self.clients else ""
        return self.describe_shape(f"isolate {describe_target(self.target)}{also}")

    def choose_links(self, view: ClusterView) -> tuple[ResolvedTarget, frozenset[Link]]:
        hit = view.resolve(self.target)
        clients = self.clients and _is_safe_for_clients(self.how)
        return hit, _links_of(hit.nodes, view.nodes, includes_clients=clients)


class Halves(Partition, frozen=True, tag="partition:halves"):
    """A partition into two random halves that do not hear each other."""

    leader_side: LeaderSide = LeaderSide.ANY

    def describe(self) -> str:
        if self.leader_side is LeaderSide.ANY:
            return self.describe_shape("split the cluster into halves")
        side = self.leader_side.value
        return self.describe_shape(f"split the cluster into halves, with the leader in the {side}")

    def choose_links(self, view: ClusterView) -> tuple[ResolvedTarget, frozenset[Link]]:
        side = self.leader_side if view.reports_leader else LeaderSide.ANY
        order, note = _position_leader(_shuffled(view), side, view.leader)
        smaller, larger = partition_shapes.halves(order)
        return ResolvedTarget(smaller, note), partition_shapes.between(smaller, larger)


class MajoritiesRing(Partition, frozen=True, tag="partition:ring"):
    """A partition in which each node hears a majority, but no two nodes hear the same one."""

    nodes_min = partition_shapes.RING_NODES_MIN

    def describe(self) -> str:
        return self.describe_shape("let each node hear a different majority")

    def choose_links(self, view: ClusterView) -> tuple[ResolvedTarget, frozenset[Link]]:
        order = _shuffled(view)
        return ResolvedTarget(tuple(order)), partition_shapes.majorities_ring(order)


class Bridge(Partition, frozen=True, tag="partition:bridge"):
    """A partition in which one random node stays connected to all; the rest split into halves."""

    nodes_min = 3

    def describe(self) -> str:
        return self.describe_shape("split the cluster into halves with one node as a bridge")

    def choose_links(self, view: ClusterView) -> tuple[ResolvedTarget, frozenset[Link]]:
        order = _shuffled(view)
        return ResolvedTarget((order[0],), "bridge"), partition_shapes.bridge(order)


class OneWay(Partition, frozen=True, tag="partition:one-way"):
    """A partition that cuts links in one direction only.

    Messages from ``source`` to ``dest`` are lost; the other direction works. If ``dest`` is chosen
    at random, the nodes of ``source`` are not candidates.
    """

    source: Target
    dest: Target

    def describe(self) -> str:
        source, dest = describe_target(self.source), describe_target(self.dest)
        return self.describe_shape(f"cut the links one way, from {source} to {dest}")

    def choose_links(self, view: ClusterView) -> tuple[ResolvedTarget, frozenset[Link]]:
        origin = view.resolve(self.source)
        others = [node for node in view.nodes if node not in origin.nodes]
        dest_is_fixed = isinstance(self.dest, Named | Leader | All | TriggerNode)
        end = view.resolve(self.dest, view.nodes if dest_is_fixed else others)
        # The journal names the side with fewer nodes as the one that was hit.
        hit = min(origin, end, key=lambda resolved: len(resolved.nodes))
        return hit, partition_shapes.one_way(origin.nodes, end.nodes)


class Shun(Partition, frozen=True, tag="partition:shun"):
    """A partition in which the leader and the target's nodes do not hear each other.

    All other links work. A random ``target`` is sampled from the nodes other than the leader.
    """

    target: Target

    def describe(self) -> str:
        return self.describe_shape(
            f"cut the links between the leader and {describe_target(self.target)}"
        )

    def choose_links(self, view: ClusterView) -> tuple[ResolvedTarget, frozenset[Link]]:
        leader = view.resolve(Leader())
        others = [node for node in view.nodes if node not in leader.nodes]
        if isinstance(self.target, Minority):
            # The size is a minority of the leader's whole role: of 5 nodes, 2 of the 4 followers.
            group = view.by_role.group_of(leader.nodes[0])
            peers = [node for node in others if node in group] or others
            hit = tuple(sorted(view.rng.sample(peers, max(1, minority_size(len(group))))))
        else:
            must_avoid_leader = isinstance(self.target, Follower | AnyNode)
            hit = view.resolve(self.target, others if must_avoid_leader else view.nodes).nodes
        return ResolvedTarget(hit, leader.note), partition_shapes.between(leader.nodes, hit)


class Sieve(Partition, frozen=True, tag="partition:sieve"):
    """A partition that cuts links between nodes at random.

    Each link is cut with probability ``chance``, independently for each direction.
    """

    chance: float

    def __post_init__(self) -> None:
        if not 0 <= self.chance <= 1:
            raise BadField("chance", f"{self.chance} is not in 0..1")

    def describe(self) -> str:
        return self.describe_shape(f"cut {self.chance:.0%} of all links at random")

    def choose_links(self, view: ClusterView) -> tuple[ResolvedTarget, frozenset[Link]]:
        pairs = [Link(a, b) for a in view.nodes for b in view.nodes if a != b]
        cut = frozenset(pair for pair in pairs if view.rng.random() < self.chance)
        return ResolvedTarget(view.nodes), cut


class NonTransitive(Partition, frozen=True, tag="partition:non-transitive"):
    """A partition in which two random nodes do not hear each other, but all others hear both."""

    def describe(self) -> str:
        return self.describe_shape("cut the links between two random nodes")

    def choose_links(self, view: ClusterView) -> tuple[ResolvedTarget, frozenset[Link]]:
        order = _shuffled(view)
        return ResolvedTarget(tuple(sorted(order[:2]))), partition_shapes.non_transitive(order)


class Hub(Partition, frozen=True, omit_defaults=True, tag="partition:hub"):
    """A partition in which only the links of one node work, so that no other reaches a majority.

    With ``isolates_leader``, the link between that node and the leader is cut too. These are the
    scenarios "quorum loss" and "constrained election" of Ng, Haridi and Carbone (EuroSys 2023).
    """

    target: Target
    isolates_leader: bool = False

    nodes_min = 4  # Of three nodes, the hub and any other are a majority.

    def describe(self) -> str:
        also = ", and isolate the leader" if self.isolates_leader else ""
        return self.describe_shape(
            f"cut all links but those of {describe_target(self.target)}{also}"
        )

    def choose_links(self, view: ClusterView) -> tuple[ResolvedTarget, frozenset[Link]]:
        center = view.rng.choice(view.resolve(self.target).nodes)
        others = [node for node in view.nodes if node != center]
        links = partition_shapes.between(others, others)  # All that do not touch the hub.
        if self.isolates_leader:
            links |= partition_shapes.between([center], view.resolve(Leader(), others).nodes)
        return ResolvedTarget((center,), "hub"), links


class FlappingPartition(LinkFault, frozen=True, tag="partition:flapping"):
    """A fault that isolates each node in turn, so that the majority keeps changing."""

    period_ns: Nanos

    nodes_min = 2

    def __post_init__(self) -> None:
        Flapping(self.period_ns)  # The condition's constructor validates the period.

    def describe(self) -> str:
        return f"isolate another node every {self.period_ns / 1e6:g} ms"

    def choose_links(self, view: ClusterView) -> tuple[ResolvedTarget, frozenset[Link]]:
        nodes = view.nodes
        return ResolvedTarget(nodes), partition_shapes.isolate(nodes, nodes)

    async def inject(self, links: frozenset[Link], controls: Controls) -> Evidence:
        for condition, part in self.phases(links):
            await controls.links.impose(part, condition)
        return Evidence()

    async def undo(self, links: frozenset[Link], controls: Controls) -> Evidence:
        return merge_evidence(
            [await controls.links.lift(part, how) for how, part in self.phases(links)]
        )

    def phases(self, links: frozenset[Link]) -> Iterator[tuple[Flapping, frozenset[Link]]]:
        """Yield one pair for each node: (a ``Flapping`` condition, the links of that node).

        The conditions take turns, so that the nodes are isolated one after the other.
        """
        nodes = sorted({link.source for link in links})
        for turn, node in enumerate(nodes):
            node_links = partition_shapes.isolate(
                [NodeId(other) for other in nodes], [NodeId(node)]
            )
            yield Flapping(self.period_ns, turn, len(nodes)), node_links


_SHAPE_FIELDS: Final = ("target", "direction")


class NodeLinksFault(LinkConditionFault, frozen=True):
    """The base class of faults that impose one condition on all links of the target's nodes.

    ``make_condition`` is called with all fields but ``target`` and ``direction``.  For example,
    ``Throttle(Leader(), bytes_per_s=2000)`` imposes ``Throttled(bytes_per_s=2000)``.
    """

    make_condition: ClassVar[Callable[..., Condition]]

    target: Target

    def __post_init__(self) -> None:
        _ = self.condition  # The condition's constructor validates the values.

    @property
    def condition(self) -> Condition:
        fields = asdict(self)
        arguments = {name: value for name, value in fields.items() if name not in _SHAPE_FIELDS}
        return type(self).make_condition(**arguments)

    def describe(self) -> str:
        return f"on {self.describe_links()}: {describe_condition(self.condition)}"

    def describe_links(self) -> str:
        return f"the links of {describe_target(self.target)}"

    def choose_links(self, view: ClusterView) -> tuple[ResolvedTarget, frozenset[Link]]:
        hit = view.resolve(self.target)
        return hit, _links_of(
            hit.nodes, view.nodes, includes_clients=_is_safe_for_clients(self.condition)
        )


class Direction(Enum):
    """Which links of a node a fault hits: those into it, those out of it, or both."""

    IN = "in"
    OUT = "out"
    BOTH = "both"


class DirectedLinksFault(NodeLinksFault, frozen=True, kw_only=True):
    """The base class of faults that may hit the links of their target in one direction only."""

    direction: Direction = Direction.BOTH

    def describe_links(self) -> str:
        preposition = {Direction.IN: "into", Direction.OUT: "out of", Direction.BOTH: "of"}
        return f"the links {preposition[self.direction]} {describe_target(self.target)}"

    def choose_links(self, view: ClusterView) -> tuple[ResolvedTarget, frozenset[Link]]:
        hit, links = super().choose_links(view)
        match self.direction:
            case Direction.IN:
                return hit, frozenset(link for link in links if link.target in hit.nodes)
            case Direction.OUT:
                return hit, frozenset(link for link in links if link.source in hit.nodes)
            case Direction.BOTH:
                return hit, links
            case _:
                assert_never(self.direction)

    async def inject(self, links: frozenset[Link], controls: Controls) -> Evidence:
        evidence = await super().inject(links, controls)
        if self.direction is Direction.BOTH:
            return evidence
        traffic = "incoming" if self.direction is Direction.IN else "outgoing"
        return Evidence(f"{evidence.description}, for {traffic} traffic only")


class SlowLinks(DirectedLinksFault, frozen=True, tag="slow"):
    """A fault that delays all messages to the target's nodes, from them, or both."""

    make_condition = Slow

    latency_ns: Nanos
    jitter_ns: Nanos = Nanos(0)
    distribution: Distribution = Distribution.UNIFORM

    def describe(self) -> str:
        return f"make {self.describe_links()} {describe_condition(self.condition)}"


class SlowRandom(SlowLinks, frozen=True, tag="slow:random"):
    distribution: Distribution = Distribution.EXPONENTIAL


class Throttle(DirectedLinksFault, frozen=True, tag="slow:throttle"):
    make_condition = Throttled

    bytes_per_s: int


class RefuseConnections(NodeLinksFault, frozen=True, tag="connections:refuse"):
    make_condition = Refusing


class HalfOpenConnections(NodeLinksFault, frozen=True, tag="connections:half-open"):
    make_condition = HalfOpen


class LimitConnections(NodeLinksFault, frozen=True, tag="connections:limit"):
    make_condition = ConnectionLimit

    connections_max: int


class SlowCloseConnections(NodeLinksFault, frozen=True, tag="connections:slow-close"):
    make_condition = SlowClose

    latency_ns: Nanos


class MessageFault(NodeLinksFault, frozen=True):
    """The base class of faults that split a message, or cut it short, on its way to a node.

    Messages to clients are left alone, or the system would be blamed for a careless test client.
    """

    def choose_links(self, view: ClusterView) -> tuple[ResolvedTarget, frozenset[Link]]:
        hit, links = super().choose_links(view)
        return hit, frozenset(link for link in links if link.target != CLIENTS)


class SplitMessages(MessageFault, frozen=True, tag="connections:split"):
    make_condition = Splitting

    latency_ns: Nanos = Nanos(2 * MS)  # The pause between two pieces; a guess.


class CutConnections(MessageFault, frozen=True, tag="connections:cut"):
    make_condition = ConnectionCut

    probability: float = 0.1  # For each message; a guess.


class CallFault(NodeLinksFault, frozen=True):
    """The base class of faults that hit single calls; ``RpcFault`` explains the fields."""

    methods: tuple[str, ...] = ()
    probability: float = 1.0


class DropRequests(CallFault, frozen=True, tag="calls:drop-request"):
    make_condition = partial(RpcFault, RpcFaultKind.DROP_REQUEST)


class DropReplies(CallFault, frozen=True, tag="calls:drop-reply"):
    make_condition = partial(RpcFault, RpcFaultKind.DROP_REPLY)


class DuplicateCalls(CallFault, frozen=True, tag="calls:duplicate"):
    make_condition = partial(RpcFault, RpcFaultKind.DUPLICATE)


class DelayCalls(CallFault, frozen=True, tag="calls:delay"):
    make_condition = partial(RpcFault, RpcFaultKind.DELAY)

    latency_ns: Nanos = DELAY_MAX_NS


class ReorderCalls(CallFault, frozen=True, tag="calls:reorder"):
    make_condition = partial(RpcFault, RpcFaultKind.REORDER)


class FailCalls(CallFault, frozen=True, tag="calls:fail"):
    make_condition = partial(RpcFault, RpcFaultKind.FAIL)

    status: int = UNAVAILABLE


class ResetConnections(LinkFault, frozen=True, tag="connections:reset"):
    """A fault that breaks all connections of the target's nodes once.  There is nothing to undo."""

    target: Target

    def describe(self) -> str:
        return f"reset the connections of {describe_target(self.target)}"

    def choose_links(self, view: ClusterView) -> tuple[ResolvedTarget, frozenset[Link]]:
        hit = view.resolve(self.target)
        return hit, _links_of(hit.nodes, view.nodes)

    async def inject(self, links: frozenset[Link], controls: Controls) -> Evidence:
        return await controls.links.reset(links)

    async def undo(self, links: frozenset[Link], controls: Controls) -> Evidence:
        del links, controls
        return Evidence()


class LossyLinks(NodeLinksFault, frozen=True, tag="lossy"):
    """A fault that loses, repeats and delays messages between the target and other nodes.

    ``loss``, ``duplication`` and ``straggling`` (a delay) are probabilities per message. Later
    messages can overtake a delayed one.
    """

    make_condition = Lossy
    nodes_min = 2

    loss: float = 0.0
    duplication: float = 0.0
    straggling: float = 0.0

    def describe(self) -> str:
        target = describe_target(self.target)
        description = describe_condition(self.condition)
        return f"unreliable links around {target}: {description}"

    def choose_links(self, view: ClusterView) -> tuple[ResolvedTarget, frozenset[Link]]:
        hit = view.resolve(self.target)
        return hit, _links_of(hit.nodes, view.nodes, includes_clients=False)


PartitionFault: TypeAlias = (
    Isolate | Halves | MajoritiesRing | Bridge | OneWay | Shun | Sieve | NonTransitive | Hub
)
AnyCallFault: TypeAlias = (
    DropRequests | DropReplies | DuplicateCalls | DelayCalls | ReorderCalls | FailCalls
)
ConnectionFault: TypeAlias = (
    ResetConnections
    | RefuseConnections
    | HalfOpenConnections
    | LimitConnections
    | SlowCloseConnections
    | SplitMessages
    | CutConnections
)
NetworkFault: TypeAlias = (
    PartitionFault
    | FlappingPartition
    | SlowLinks
    | SlowRandom
    | Throttle
    | LossyLinks
    | ConnectionFault
    | AnyCallFault
)

_DEGRADED_NAMES: Final[Mapping[type, str]] = {
    Slow: "partition:slow",
    Flapping: "partition:flapping",
    Throttled: "slow:throttle",
    Lossy: "lossy",
    ConnectionCut: "connections:cut",
}


def degraded_name(condition: Condition) -> str:
    """Return the name of a partition that imposes ``condition`` instead of a cut."""
    if isinstance(condition, RpcFault):
        return f"calls:{condition.how.value}"
    return _DEGRADED_NAMES.get(type(condition), f"connections:{condition.__struct_config__.tag}")


def _is_safe_for_clients(condition: Condition) -> bool:
    """Return false if requests may arrive twice.

    A client assumes that each request which it sends is executed at most once (``ClientSession``).
    """
    match condition:
        case Lossy(duplication=probability):
            return probability == 0
        case RpcFault(how=how):
            return how is not RpcFaultKind.DUPLICATE
        case _:
            return True


def _shuffled(view: ClusterView) -> list[NodeId]:
    return view.rng.sample(view.nodes, len(view.nodes))


def _position_leader(
    order: list[NodeId], side: LeaderSide, leader: NodeId | None
) -> tuple[list[NodeId], str]:
    """Arrange the nodes so that the leader lands on the requested side of a split into halves.

    The front of the list becomes the minority, and the back the majority. Return the new list, and
    a note for the journal that says where the leader was put.
    """
    if side is LeaderSide.ANY:
        return order, ""
    if leader is None:
        return order, "split the nodes at random, because no leader is known"
    others = [node for node in order if node != leader]
    if side is LeaderSide.MINORITY:
        return [leader, *others], "leader in the smaller half"
    return [*others, leader], "leader in the larger half"


def _links_of(
    hit: Collection[NodeId], nodes: Sequence[NodeId], *, includes_clients: bool = True
) -> frozenset[Link]:
    """Return all links from and to any node in ``hit``, optionally with those of clients."""
    everyone = (*nodes, CLIENTS) if includes_clients else tuple(nodes)
    return frozenset(
        link
        for node in hit
        for other in everyone
        if other != node
        for link in (Link(node, other), Link(other, node))
    )
