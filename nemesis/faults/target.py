"""The target of a fault: described in a schedule ("the leader"), resolved to nodes as it begins."""

from __future__ import annotations

import random
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final, TypeAlias, assert_never

from msgspec import Struct

from hearsay.base.errors import BadField
from hearsay.base.names import NodeId
from hearsay.base.spelling import not_one_of
from hearsay.nemesis.errors import NoTarget, UnknownNode


class Named(Struct, frozen=True, tag_field="role", tag="named"):
    """A target: the nodes with the given names."""

    nodes: tuple[NodeId, ...]

    def __post_init__(self) -> None:
        if not self.nodes or len(frozenset(self.nodes)) < len(self.nodes):
            raise BadField("nodes", f"{self.nodes!r} must name at least one node, each once")


class Leader(Struct, frozen=True, tag_field="role", tag="leader"):
    """A fault's target: the leader or, if none is known, a random node."""


class Follower(Struct, frozen=True, tag_field="role", tag="follower"):
    """A target: a random node that does not lead, or the leader if there is no other node."""


class AnyNode(Struct, frozen=True, tag_field="role", tag="any"):
    """A target: any random node."""


class Minority(Struct, frozen=True, tag_field="role", tag="minority"):
    """A target: a random minority, (n - 1) // 2 nodes but at least one.

    If the system declares roles, all are of one role, which ``ClusterView.resolve`` chooses.
    """


class All(Struct, frozen=True, tag_field="role", tag="all"):
    """A target: every node."""


class TriggerNode(Struct, frozen=True, tag_field="role", tag="there"):
    """A target: the node at which the event has happened that the fault waited for."""


class Held(Struct, frozen=True, tag_field="role", tag="held"):
    """A target: a node that the newest of the active faults has hit."""


class Released(Struct, frozen=True, tag_field="role", tag="released"):
    """A target: a node of the fault that was undone last."""


class Lagging(Struct, frozen=True, tag_field="role", tag="lagging"):
    """A target: the follower that is farthest behind, among those that can catch up.

    If the nodes report no indexes, it is the ``Released`` node.
    """


class Role(Struct, frozen=True, tag_field="role", tag="role"):
    """A target: a random node among those to which the system gives the role ``name``."""

    name: str


class Puller(Struct, frozen=True, tag_field="role", tag="puller"):
    """A target: a random node that pulls directly from the leader; failing that, any follower."""


class Relay(Struct, frozen=True, tag_field="role", tag="relay"):
    """A target: a random non-leader that others pull from; if there is none, any follower."""


class ChainEnd(Struct, frozen=True, tag_field="role", tag="chain-end"):
    """A target: the last node of the longest replication chain; ties are broken at random."""


ChainTarget: TypeAlias = Puller | Relay | ChainEnd
"""Targets that depend on which node pulls from which."""
Victim: TypeAlias = Held | Released | Lagging
"""Targets that depend on what other faults have done."""
Target: TypeAlias = (
    Named | Leader | Follower | AnyNode | Minority | All | TriggerNode | Victim | ChainTarget | Role
)

TARGETS_BY_NAME: Final[Mapping[str, Target]] = {
    str(target.__struct_config__.tag): target
    for target in (
        Leader(),
        Follower(),
        AnyNode(),
        Minority(),
        All(),
        TriggerNode(),
        Held(),
        Released(),
        Lagging(),
        Puller(),
        Relay(),
        ChainEnd(),
    )
}
"""The targets that users name by one word."""

NO_SOURCES: Final[Mapping[NodeId, NodeId]] = {}
_FOLLOWER: Final = "follower"
_NO_LEADER: Final = "random node, because no leader is known"


@dataclass(frozen=True, slots=True)
class ResolvedTarget:
    """The nodes that a target stands for, at least one, in the cluster's order.

    ``note`` says why these nodes were chosen; it is "" if that is obvious.
    """

    nodes: tuple[NodeId, ...]
    note: str = ""


def parse_target(text: str) -> Target:
    """Return the target that one of ``TARGETS_BY_NAME`` names; any other text names a role.

    "role:leader" names a role even if it is called like one of those targets.
    """
    return TARGETS_BY_NAME[text] if text in TARGETS_BY_NAME else Role(text.removeprefix("role:"))


def resolve(  # noqa: C901  It is a flat match.
    target: Target,
    nodes: Sequence[NodeId],
    leader: NodeId | None,
    rng: random.Random,
    sources: Mapping[NodeId, NodeId] = NO_SOURCES,
    *,
    trigger_node: NodeId | None = None,
) -> ResolvedTarget:
    """Return the nodes that ``target`` stands for now.

    The result is deterministic given ``rng``. If no node fits the target, say because there is no
    leader, a random node is chosen instead, and the result's ``note`` says so.

    Args:
        target: The target to resolve.
        nodes: The nodes that may be hit, at least one.  For a ``Role`` or a ``Victim``, the caller
            has already narrowed them to those that fit.
        leader: The node that leads, if that is known.
        rng: Picks the nodes if the target leaves a choice.
        sources: The node that each node pulls from, as far as that is known.
        trigger_node: The node whose event has fired the fault.

    Raises:
        UnknownNode: A named node is not among ``nodes``.
        NoTarget: ``trigger_node`` is not among ``nodes``.
    """
    assert nodes, "a cluster has at least one node"
    match target:
        case Named(nodes=named):
            return _require_known(named, nodes)
        case Leader():
            return _choose_leader(nodes, leader, rng)
        case Follower():
            return _choose_follower(nodes, leader, rng)
        case Puller() | Relay() | ChainEnd():
            return _choose_in_chain(target, nodes, leader, rng, sources)
        case AnyNode():
            return ResolvedTarget((rng.choice(nodes),))
        case Role(name=name):
            return ResolvedTarget((rng.choice(nodes),), name)
        case Held() | Released() | Lagging():
            return ResolvedTarget((rng.choice(nodes),), str(target.__struct_config__.tag))
        case Minority():
            return _in_order(rng.sample(nodes, max(1, minority_size(len(nodes)))), nodes)
        case All():
            return ResolvedTarget(tuple(nodes))
        case TriggerNode():
            return _require_available(trigger_node, nodes)
        case _:
            assert_never(target)


def minority_size(node_count: int) -> int:
    """Return how many of ``node_count`` nodes can fail while a majority is left."""
    return (node_count - 1) // 2


def describe_target(target: Target) -> str:  # noqa: C901  It is a flat match.
    """Return a target as the object of a sentence, such as "the leader" or "n0 and n2"."""
    match target:
        case Named(nodes=nodes):
            return " and ".join(nodes)
        case Leader():
            return "the leader"
        case Follower():
            return "a follower"
        case AnyNode():
            return "a random node"
        case Role(name=name):
            return f"a random {name}"
        case Minority():
            return "a random minority"
        case All():
            return "all nodes"
        case TriggerNode():
            return "that node"
        case Held():
            return "the node that another fault holds"
        case Released():
            return "the node that was just released"
        case Lagging():
            return "the node that is catching up"
        case Puller():
            return "a node that pulls from the leader"
        case Relay():
            return "a follower that others pull from"
        case ChainEnd():
            return "the last node of the longest chain"
        case _:
            assert_never(target)


def _require_known(named: Sequence[NodeId], nodes: Sequence[NodeId]) -> ResolvedTarget:
    for node in named:
        if node not in nodes:
            raise UnknownNode(f"target: {not_one_of(node, nodes)}")
    return _in_order(named, nodes)


def _require_available(node: NodeId | None, nodes: Sequence[NodeId]) -> ResolvedTarget:
    if node is None or node not in nodes:
        raise NoTarget(f"{node} is already unavailable")
    return ResolvedTarget((node,))


def _choose_leader(
    nodes: Sequence[NodeId], leader: NodeId | None, rng: random.Random
) -> ResolvedTarget:
    if leader is None:
        return ResolvedTarget((rng.choice(nodes),), _NO_LEADER)
    if leader not in nodes:
        note = "random node, because the leader is already unavailable"
        return ResolvedTarget((rng.choice(nodes),), note)
    return ResolvedTarget((leader,), "leader")


def _choose_follower(
    nodes: Sequence[NodeId], leader: NodeId | None, rng: random.Random
) -> ResolvedTarget:
    followers = [node for node in nodes if node != leader]
    if not followers:
        return ResolvedTarget(tuple(nodes), "chose the leader, because there is no follower")
    note = _NO_LEADER if leader is None else _FOLLOWER
    return ResolvedTarget((rng.choice(followers),), note)


def _choose_in_chain(
    target: ChainTarget,
    nodes: Sequence[NodeId],
    leader: NodeId | None,
    rng: random.Random,
    sources: Mapping[NodeId, NodeId],
) -> ResolvedTarget:
    """Choose a node that fits ``target``; if there is none, any follower."""
    found, note = _nodes_in_chain(target, nodes, leader, sources)
    if found:
        return ResolvedTarget((rng.choice(found),), note)

    follower = _choose_follower(nodes, leader, rng)
    fallback = "a follower" if follower.note == _FOLLOWER else follower.note
    return ResolvedTarget(follower.nodes, f"no {note}: {fallback}")


def _nodes_in_chain(
    target: ChainTarget,
    nodes: Sequence[NodeId],
    leader: NodeId | None,
    sources: Mapping[NodeId, NodeId],
) -> tuple[list[NodeId], str]:
    """Return the nodes that fit ``target``, and its name as the journal shows it."""
    followers = [node for node in nodes if node != leader]
    match target:
        case Puller():
            pullers = [node for node in followers if node in sources and sources[node] == leader]
            return pullers, "node that pulls from the leader"
        case Relay():
            return [node for node in followers if node in sources.values()], "relay"
        case ChainEnd():
            length = {node: _chain_length(node, leader, sources) for node in followers}
            longest = max(length.values(), default=0)
            if longest == 0:  # No chain leads to the leader.
                return [], "chain end"
            return [node for node in followers if length[node] == longest], "chain end"
        case _:
            assert_never(target)


def _chain_length(node: NodeId, leader: NodeId | None, sources: Mapping[NodeId, NodeId]) -> int:
    """Return the number of hops from ``node`` to the leader; 0 if ``sources`` has no such path."""
    for length in range(1, len(sources) + 1):  # The limit ends the walk if there is a cycle.
        if node not in sources:
            break
        node = sources[node]
        if node == leader:
            return length
    return 0


def _in_order(chosen: Sequence[NodeId], nodes: Sequence[NodeId]) -> ResolvedTarget:
    return ResolvedTarget(tuple(node for node in nodes if node in chosen))
