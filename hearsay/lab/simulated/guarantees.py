"""Compute how much time and memory a correct simulated cluster may need, from its configuration.

Checkers need these bounds (``Promises``) as input, since traces do not record them.
"""

from __future__ import annotations

import math
from dataclasses import dataclass
from typing import Any, Final

from hearsay.base.names import NodeId
from hearsay.checker.availability import Patience
from hearsay.system_under_test.gossip_raft.core.config import NodeConfig
from hearsay.system_under_test.gossip_raft.simulation.cluster import WorldOptions

ROUNDS_MIN: Final = 8
"""The time limit for electing a leader allows for at least this many failed elections."""
SELDOM: Final = 1e-5
"""The accepted probability that split votes make a correct cluster miss its election deadline."""
BACKLOG: Final = 1_000
"""The number of entries or snapshot parts by which a follower is assumed to lag at most.

A commit may have to wait for a follower to catch up. So the liveness check extends its deadline for
commits by the time needed to fetch this many.
"""
ENTRY_BYTES_MIN: Final = 32
"""Every log entry counts as at least this many bytes toward ``uncommitted_bytes_max``."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Promises:
    """Bounds that a cluster promises to keep; ``None`` means that there is no bound to judge by.

    Attributes:
        patience: The time limits for electing a leader, for an isolated leader to step down, and
            for committing an entry.
        backlog_max: The number of uncommitted entries of its own term that a leader may hold.
    """

    patience: Patience | None = None
    backlog_max: int | None = None


NONE: Final = Promises()


def promises_of(world: WorldOptions | None) -> Promises:
    """Return the limits on time and uncommitted entries that a simulated cluster must keep.

    ``world`` is ``None`` for a live cluster, which has no such limits: its machine may be slow.
    """
    if world is None:
        return NONE
    node = _node_config(world)
    backlog_max = None
    if "uncommitted_bytes_max" in world.node:
        # Three entries may exceed the byte limit: a leader's first entry, one that is always
        # accepted, and one that changes the membership.
        backlog_max = node.uncommitted_bytes_max // ENTRY_BYTES_MIN + 3
    return Promises(patience=_patience(world, node), backlog_max=backlog_max)


def _node_config(world: WorldOptions) -> NodeConfig:
    """Return the configuration of the nodes, which differ in nothing but their names."""
    members = tuple(NodeId(f"n{number}") for number in range(world.nodes))
    settings: dict[str, Any] = {
        name: value for name, value in world.node.items() if isinstance(value, int)
    }
    return NodeConfig(id=members[0], members=members, **settings)


def _patience(world: WorldOptions, node: NodeConfig) -> Patience | None:
    network, disk = world.network, world.disk
    if world.rare or disk.hiccup or not network.weather.is_fair or network.priorities:
        return None  # Chance alone may delay nodes without any bound.
    # A step is the longest time to deliver a message and sync it to the receiver's disk.
    step = int(network.latency_max_ns * (1 + network.jitter)) + disk.sync_max_ns
    timeout = node.election_timeout_max_ns
    if timeout < 10 * step:
        return None  # Raft needs timeouts much longer than messages take (its paper, section 5.6).
    rounds = _rounds(world, node)
    if rounds is None:
        return None
    # Before it can commit, a node may have to fetch ``BACKLOG`` entries: two steps per batch.
    return Patience(
        elect=rounds * timeout,
        abdicate=2 * timeout + node.heartbeat_interval_ns,
        commit=timeout
        + node.request_timeout_ns
        + node.pull_wait_ns
        + (20 + 2 * BACKLOG // node.entries_max) * step,
    )


def _rounds(world: WorldOptions, node: NodeConfig) -> int | None:
    """Return how many consecutive split votes to tolerate; ``None`` if there is no bound.

    Votes are not split if the first candidate's request reaches the others before the election
    timeout of any of them ends.  Reaching them takes a round trip for the pre-vote, a disk sync for
    the candidate's own vote, and one more message for the request.
    """
    network, disk = world.network, world.disk
    one_way = (network.latency_min_ns + network.latency_max_ns) * (1 + network.jitter / 3) / 2
    asking = 3 * one_way + (disk.sync_min_ns + disk.sync_max_ns) / 2
    drawn_from = node.election_timeout_max_ns - node.election_timeout_min_ns
    if asking >= drawn_from:
        return None
    undivided = (1 - asking / drawn_from) ** (world.nodes - 1)
    return max(ROUNDS_MIN, math.ceil(math.log(SELDOM) / math.log1p(-undivided)))
