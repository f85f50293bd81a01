"""The faults of links.  Each has a shape (which links) and a condition (what is wrong with them).

A partition affects only links between nodes, and usually cuts them.  The other faults act on the
links of a target, usually including its links with clients.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from enum import Enum
from functools import partial
from typing import ClassVar, Final, TypeAlias

from msgspec.structs import asdict

from hearsay.base.errors import WrongField
from hearsay.base.names import MS, Nanos, NodeId
from hearsay.nemesis import partition
from hearsay.nemesis.conditions import CLIENTS, Link
from hearsay.nemesis.evidence import Evidence, together
from hearsay.nemesis.faults.base import LinkFault, Scene
from hearsay.nemesis.links.conditions import (
    STRAGGLE_MAX_NS,
    UNAVAILABLE,
    Condition,
    Crowded,
    Cut,
    Distribution,
    Flapping,
    HalfOpen,
    Lossy,
    Refusing,
    RpcFault,
    RpcFaultKind,
    Severing,
    Slow,
    SlowClose,
    Splitting,
    Throttled,
    describe_condition,
)
from hearsay.nemesis.parts import Parts
from hearsay.nemesis.target import (
    All,
    AnyNode,
    Follower,
    Leader,
    Minority,
    Named,
    Resolved,
    Target,
    There,
    describe_target,
    minority_size,
)

CUT: Final = Cut()


class Imposed(LinkFault, frozen=True):
    """The base class of faults that impose a condition on links; ``undo`` lifts the condition."""

    @property
    def condition(self) -> Condition:
        """Return what is wrong with the links while the fault is active."""
        raise NotImplementedError

    async def do(self, links: frozenset[Link], parts: Parts) -> Evidence:
        await parts.links.impose(links, self.condition)
        return Evidence(describe_condition(self.condition))

    async def undo(self, links: frozenset[Link], parts: Parts) -> Evidence:
        return await parts.links.lift(links, self.condition)


class Partition(Imposed, frozen=True, kw_only=True, omit_defaults=True):
    """The base class of partitions.  They cut links, unless ``how`` names another condition."""

    nodes_min = 2

    how: Condition = CUT

    @property
    def condition(self) -> Condition:
        return self.how

    async def do(self, links: frozenset[Link], parts: Parts) -> Evidence:
        said = await super().do(links, parts)
        where = partition.describe_cuts(links)
        return Evidence(where if self.how == CUT else f"{said.words}: {where}")

    def in_words(self, shape: str) -> str:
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
        return self.in_words(f"isolate {describe_target(self.target)}{also}")

    def aim(self, scene: Scene) -> tuple[Resolved, frozenset[Link]]:
        hit = scene.resolve(self.target)
        clients = self.clients and not _repeats(self.how)
        return hit, _links_of(hit.nodes, scene.nodes, clients=clients)


class Halves(Partition, frozen=True, tag="partition:halves"):
    """A partition into two random halves that do not hear each other."""

    leader_side: LeaderSide = LeaderSide.ANY

    def describe(self) -> str:
        if self.leader_side is LeaderSide.ANY:
            return self.in_words("split the cluster into halves")
        side = self.leader_side.value
        return self.in_words(f"split the cluster into halves, with the leader in the {side}")

    def aim(self, scene: Scene) -> tuple[Resolved, frozenset[Link]]:
        side = self.leader_side if scene.names_leaders else LeaderSide.ANY
        order, note = _with_leader(_shuffled(scene), side, scene.leader)
        smaller, larger = partition.halves(order)
        return Resolved(smaller, note), partition.between(smaller, larger)


class MajoritiesRing(Partition, frozen=True, tag="partition:ring"):
    """A partition in which each node hears a majority, but no two nodes hear the same one."""

    nodes_min = partition.RING_MIN

    def describe(self) -> str:
        return self.in_words("let each node hear a different majority")

    def aim(self, scene: Scene) -> tuple[Resolved, frozenset[Link]]:
        order = _shuffled(scene)
        return Resolved(tuple(order)), partition.majorities_ring(order)


class Bridge(Partition, frozen=True, tag="partition:bridge"):
    """A partition in which one random node stays connected to all; the rest split into halves."""

    nodes_min = 3

    def describe(self) -> str:
        return self.in_words("split the cluster into halves with one node as a bridge")

    def aim(self, scene: Scene) -> tuple[Resolved, frozenset[Link]]:
        order = _shuffled(scene)
        return Resolved((order[0],), "bridge"), partition.bridge(order)


class OneWay(Partition, frozen=True, tag="partition:one-way"):
    """A partition that cuts links in one direction only.

    Messages from ``source`` to ``dest`` are lost; the other direction works. If ``dest`` is chosen
    at random, the nodes of ``source`` are not candidates.
    """

    source: Target
    dest: Target

    def describe(self) -> str:
        source, dest = describe_target(self.source), describe_target(self.dest)
        return self.in_words(f"cut the links one way, from {source} to {dest}")

    def aim(self, scene: Scene) -> tuple[Resolved, frozenset[Link]]:
        origin = scene.resolve(self.source)
        others = [node for node in scene.nodes if node not in origin.nodes]
        drawn = not isinstance(self.dest, Named | Leader | All | There)
        end = scene.resolve(self.dest, others if drawn else ())
        hit = min(origin, end, key=lambda resolved: len(resolved.nodes))
        return hit, partition.one_way(origin.nodes, end.nodes)


class Shun(Partition, frozen=True, tag="partition:shun"):
    """A partition in which the leader and the target's nodes do not hear each other.

    All other links work. A random ``target`` is drawn from the nodes other than the leader.
    """

    target: Target

    def describe(self) -> str:
        return self.in_words(f"cut the links between the leader and {describe_target(self.target)}")

    def aim(self, scene: Scene) -> tuple[Resolved, frozenset[Link]]:
        leader = scene.resolve(Leader())
        others = [node for node in scene.nodes if node not in leader.nodes]
        if isinstance(self.target, Minority):  # A minority of all nodes, not only of the others.
            count = max(1, minority_size(len(scene.nodes)))
            hit = tuple(sorted(scene.rng.sample(others, count)))
        else:
            drawn = isinstance(self.target, Follower | AnyNode)
            hit = scene.resolve(self.target, others if drawn else ()).nodes
        return Resolved(hit, leader.note), partition.between(leader.nodes, hit)


class Sieve(Partition, frozen=True, tag="partition:sieve"):
    """A partition that cuts links between nodes at random.

    Each link is cut with probability ``chance``, independently for each direction.
    """

    chance: float

    def __post_init__(self) -> None:
        if not 0 <= self.chance <= 1:
            raise WrongField("chance", f"{self.chance} is not in 0..1")

    def describe(self) -> str:
        return self.in_words(f"cut {self.chance:.0%} of all links at random")

    def aim(self, scene: Scene) -> tuple[Resolved, frozenset[Link]]:
        pairs = [Link(a, b) for a in scene.nodes for b in scene.nodes if a != b]
        cut = frozenset(pair for pair in pairs if scene.rng.random() < self.chance)
        return Resolved(scene.nodes), cut


class NonTransitive(Partition, frozen=True, tag="partition:non-transitive"):
    """A partition in which two random nodes do not hear each other, but all others hear both."""

    def describe(self) -> str:
        return self.in_words("cut the links between two random nodes")

    def aim(self, scene: Scene) -> tuple[Resolved, frozenset[Link]]:
        order = _shuffled(scene)
        return Resolved(tuple(sorted(order[:2]))), partition.non_transitive(order)


class FlappingPrimary(LinkFault, frozen=True, tag="partition:flapping"):
    """A fault that isolates each node in turn, so that the majority keeps changing."""

    period_ns: Nanos

    nodes_min = 2

    def __post_init__(self) -> None:
        Flapping(self.period_ns)

    def describe(self) -> str:
        return f"isolate another node every {self.period_ns / 1e6:g} ms"

    def aim(self, scene: Scene) -> tuple[Resolved, frozenset[Link]]:
        nodes = scene.nodes
        return Resolved(nodes), partition.isolate(nodes, nodes)

    async def do(self, links: frozenset[Link], parts: Parts) -> Evidence:
        for condition, part in self.parts(links):
            await parts.links.impose(part, condition)
        return Evidence()

    async def undo(self, links: frozenset[Link], parts: Parts) -> Evidence:
        return together([await parts.links.lift(part, how) for how, part in self.parts(links)])

    def parts(self, links: frozenset[Link]) -> Iterator[tuple[Flapping, frozenset[Link]]]:
        """Yield one pair for each node: (a ``Flapping`` condition, the links of that node).

        The conditions take turns, so that the nodes are isolated one after the other.
        """
        nodes = sorted({link.source for link in links})
        for turn, node in enumerate(nodes):
            alone = partition.isolate([NodeId(other) for other in nodes], [NodeId(node)])
            yield Flapping(self.period_ns, turn, len(nodes)), alone


class Impair(Imposed, frozen=True):
    """The base class of faults that impose one condition on all links of the target's nodes.

    The fields after ``target`` are the arguments with which ``imposes`` makes that condition.
    """

    imposes: ClassVar[Callable[..., Condition]]

    target: Target

    def __post_init__(self) -> None:
        _ = self.condition  # The condition's constructor validates the values.

    @property
    def condition(self) -> Condition:
        fields = asdict(self)
        del fields["target"]
        return type(self).imposes(**fields)

    def describe(self) -> str:
        whom = describe_target(self.target)
        return f"on the links of {whom}: {describe_condition(self.condition)}"

    def aim(self, scene: Scene) -> tuple[Resolved, frozenset[Link]]:
        hit = scene.resolve(self.target)
        return hit, _links_of(hit.nodes, scene.nodes, clients=not _repeats(self.condition))


class SlowLinks(Impair, frozen=True, tag="slow"):
    """A fault that delays all messages from and to the target's nodes."""

    imposes = Slow

    latency_ns: Nanos
    jitter_ns: Nanos = Nanos(0)
    distribution: Distribution = Distribution.UNIFORM

    def describe(self) -> str:
        whom = describe_target(self.target)
        span = describe_condition(self.condition)
        return f"make the links of {whom} {span}"


class RandomDelays(SlowLinks, frozen=True, tag="slow:random"):
    distribution: Distribution = Distribution.EXPONENTIAL


class Throttle(Impair, frozen=True, tag="slow:throttle"):
    imposes = Throttled

    bytes_per_s: int


class RefuseConnections(Impair, frozen=True, tag="connections:refuse"):
    imposes = Refusing


class HalfOpenConnections(Impair, frozen=True, tag="connections:half-open"):
    imposes = HalfOpen


class LimitConnections(Impair, frozen=True, tag="connections:limit"):
    imposes = Crowded

    connections_max: int


class CloseSlowly(Impair, frozen=True, tag="connections:slow-close"):
    imposes = SlowClose

    latency_ns: Nanos


class MessageFault(Impair, frozen=True):
    """The base class of faults within the messages that nodes get.

    Those to clients are spared: a careless client of the test would be taken for the system.
    """

    def aim(self, scene: Scene) -> tuple[Resolved, frozenset[Link]]:
        hit, links = super().aim(scene)
        return hit, frozenset(link for link in links if link.target != CLIENTS)


class SplitMessages(MessageFault, frozen=True, tag="connections:split"):
    imposes = Splitting

    latency_ns: Nanos = Nanos(2 * MS)


class CutConnections(MessageFault, frozen=True, tag="connections:cut"):
    imposes = Severing

    probability: float = 0.1


class CallFault(Impair, frozen=True):
    """The base class of faults that hit single calls; ``RpcFault`` explains the fields."""

    methods: tuple[str, ...] = ()
    probability: float = 1.0


class DropRequests(CallFault, frozen=True, tag="calls:drop-request"):
    imposes = partial(RpcFault, RpcFaultKind.DROP_REQUEST)


class DropReplies(CallFault, frozen=True, tag="calls:drop-reply"):
    imposes = partial(RpcFault, RpcFaultKind.DROP_REPLY)


class DuplicateCalls(CallFault, frozen=True, tag="calls:duplicate"):
    imposes = partial(RpcFault, RpcFaultKind.DUPLICATE)


class DelayCalls(CallFault, frozen=True, tag="calls:delay"):
    imposes = partial(RpcFault, RpcFaultKind.DELAY)

    latency_ns: Nanos = STRAGGLE_MAX_NS


class ReorderCalls(CallFault, frozen=True, tag="calls:reorder"):
    imposes = partial(RpcFault, RpcFaultKind.REORDER)


class FailCalls(CallFault, frozen=True, tag="calls:fail"):
    imposes = partial(RpcFault, RpcFaultKind.FAIL)

    status: int = UNAVAILABLE


class ResetConnections(LinkFault, frozen=True, tag="connections:reset"):
    """A fault that breaks all connections of the target's nodes once.  There is nothing to undo."""

    target: Target

    def describe(self) -> str:
        return f"reset the connections of {describe_target(self.target)}"

    def aim(self, scene: Scene) -> tuple[Resolved, frozenset[Link]]:
        hit = scene.resolve(self.target)
        return hit, _links_of(hit.nodes, scene.nodes)

    async def do(self, links: frozenset[Link], parts: Parts) -> Evidence:
        return await parts.links.reset(links)

    async def undo(self, links: frozenset[Link], parts: Parts) -> Evidence:
        del links, parts
        return Evidence()


class LossyLinks(Impair, frozen=True, tag="lossy"):
    """A fault that loses, repeats and delays messages between the target and other nodes.

    ``loss``, ``duplication`` and ``straggling`` (a delay) are probabilities per message. Later
    messages can overtake a delayed one.
    """

    imposes = Lossy
    nodes_min = 2

    loss: float = 0.0
    duplication: float = 0.0
    straggling: float = 0.0

    def describe(self) -> str:
        whom = describe_target(self.target)
        chances = describe_condition(self.condition)
        return f"unreliable links around {whom}: {chances}"

    def aim(self, scene: Scene) -> tuple[Resolved, frozenset[Link]]:
        hit = scene.resolve(self.target)
        return hit, _links_of(hit.nodes, scene.nodes, clients=False)


PartitionFault: TypeAlias = (
    Isolate | Halves | MajoritiesRing | Bridge | OneWay | Shun | Sieve | NonTransitive
)
AnyCallFault: TypeAlias = (
    DropRequests | DropReplies | DuplicateCalls | DelayCalls | ReorderCalls | FailCalls
)
ConnectionFault: TypeAlias = (
    ResetConnections
    | RefuseConnections
    | HalfOpenConnections
    | LimitConnections
    | CloseSlowly
    | SplitMessages
    | CutConnections
)
NetworkFault: TypeAlias = (
    PartitionFault
    | FlappingPrimary
    | SlowLinks
    | RandomDelays
    | Throttle
    | LossyLinks
    | ConnectionFault
    | AnyCallFault
)

_DEGRADED: Final[Mapping[type, str]] = {
    Slow: "partition:slow",
    Flapping: "partition:flapping",
    Throttled: "slow:throttle",
    Lossy: "lossy",
    Severing: "connections:cut",
}


def degraded_name(how: Condition) -> str:
    """Return the name of a partition that imposes ``how`` instead of a cut."""
    if isinstance(how, RpcFault):
        return f"calls:{how.how.value}"
    return _DEGRADED.get(type(how), f"connections:{how.__struct_config__.tag}")


def _repeats(condition: Condition) -> bool:
    """Return whether requests may arrive twice, which clients rule out (``ClientSession``)."""
    match condition:
        case Lossy(duplication=share):
            return share > 0
        case RpcFault(how=how):
            return how is RpcFaultKind.DUPLICATE
        case _:
            return False


def _shuffled(scene: Scene) -> list[NodeId]:
    return scene.rng.sample(scene.nodes, len(scene.nodes))


def _with_leader(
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
    hit: Collection[NodeId], nodes: Sequence[NodeId], *, clients: bool = True
) -> frozenset[Link]:
    """Return all links from and to any node in ``hit``; include client links if ``clients``."""
    everyone = (*nodes, CLIENTS) if clients else tuple(nodes)
    return frozenset(
        link
        for node in hit
        for other in everyone
        if other != node
        for link in (Link(node, other), Link(other, node))
    )
