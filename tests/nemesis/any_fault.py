"""Hypothesis strategies for faults with any target and any parameters, to test their handling.

``hearsay.strategies`` draws only from a catalogue, whose faults a correct system survives.  Every
fault that is drawn here can be injected, but may have no effect, or destroy the cluster.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, get_args

from hypothesis import strategies as st

from hearsay.base.names import NodeId
from hearsay.base.units import MS, Nanos
from hearsay.nemesis.conditions import CrashMoment
from hearsay.nemesis.faults.clock import ClockBump, ClockRate, ClockSkew, ClockStrobe
from hearsay.nemesis.faults.damage import FlipBit, WipeDisk
from hearsay.nemesis.faults.disk import (
    CrashTorn,
    DiskFailSync,
    DiskFull,
    DiskReadOnly,
    DiskSlow,
    PowerLoss,
)
from hearsay.nemesis.faults.fault import Fault
from hearsay.nemesis.faults.membership import RemoveNode, ReplaceNode, TransferLeadership
from hearsay.nemesis.faults.network import (
    AnyCallFault,
    Bridge,
    Direction,
    FlappingPartition,
    HalfOpenConnections,
    Halves,
    Hub,
    Isolate,
    LeaderSide,
    LimitConnections,
    LossyLinks,
    MajoritiesRing,
    NonTransitive,
    OneWay,
    PartitionFault,
    RefuseConnections,
    ResetConnections,
    Shun,
    Sieve,
    SlowCloseConnections,
    SlowLinks,
    Throttle,
)
from hearsay.nemesis.faults.partition_shapes import RING_NODES_MIN
from hearsay.nemesis.faults.process import CrashAt, Kill, Pause, Terminate
from hearsay.nemesis.faults.target import (
    All,
    AnyNode,
    ChainEnd,
    Follower,
    Leader,
    Minority,
    Named,
    Puller,
    Relay,
    Target,
)
from hearsay.nemesis.links.conditions import (
    Condition,
    ConnectionLimit,
    Cut,
    Distribution,
    Flapping,
    HalfOpen,
    Lossy,
    Refusing,
    RpcFault,
    RpcFaultKind,
    Slow,
    SlowClose,
    Throttled,
)

LATENCIES: Final = st.integers(1, 1_000).map(lambda milliseconds: Nanos(milliseconds * MS))
PROBABILITIES: Final = st.sampled_from((0.0, 0.1, 0.5, 1.0))


def targets(nodes: Sequence[NodeId]) -> st.SearchStrategy[Target]:
    """Draw a target, by role or by name."""
    named = st.lists(st.sampled_from(nodes), min_size=1, unique=True)
    return st.one_of(
        st.sampled_from(
            (Leader(), Follower(), AnyNode(), Minority(), All(), Puller(), Relay(), ChainEnd())
        ),
        named.map(lambda names: Named(tuple(names))),
    )


def conditions() -> st.SearchStrategy[Condition]:
    """Draw anything that can be wrong with a link."""
    names = st.sampled_from(("HeartbeatRPC", "PullEntriesRPC", "PutEntriesRPC", "ReadRPC"))
    rpc_fault = st.builds(
        RpcFault,
        st.sampled_from(RpcFaultKind),
        st.lists(names, unique=True, max_size=2).map(tuple),
        PROBABILITIES,
        LATENCIES,
        st.integers(1, 16),
    )
    slow = LATENCIES.flatmap(
        lambda latency: st.builds(
            Slow, st.just(latency), st.just(latency), st.sampled_from(Distribution)
        )
    )
    return st.one_of(
        st.sampled_from((Cut(), Refusing(), HalfOpen())),
        slow,
        st.builds(Throttled, st.integers(1_000, 1_000_000)),
        st.builds(SlowClose, LATENCIES),
        st.builds(ConnectionLimit, st.integers(1, 10)),
        st.builds(Flapping, LATENCIES),
        st.builds(Lossy, PROBABILITIES, PROBABILITIES, PROBABILITIES),
        rpc_fault,
    )


def partitions(nodes: Sequence[NodeId]) -> st.SearchStrategy[PartitionFault]:
    """Draw a partition of any shape that these nodes (at least two) allow."""
    target = targets(nodes)
    how = st.one_of(st.just(Cut()), conditions())
    shapes: list[st.SearchStrategy[PartitionFault]] = [
        st.builds(Isolate, target, st.booleans(), how=how),
        st.builds(Halves, st.sampled_from(LeaderSide), how=how),
        st.builds(OneWay, target, target, how=how),
        st.builds(Bridge, how=how),
        st.builds(NonTransitive, how=how),
        st.builds(Shun, target, how=how),
        st.builds(Sieve, PROBABILITIES, how=how),
    ]
    if len(nodes) >= RING_NODES_MIN:
        shapes.append(st.builds(MajoritiesRing, how=how))
        shapes.append(st.builds(Hub, target, st.booleans(), how=how))
    return st.one_of(shapes)


def faults(nodes: Sequence[NodeId]) -> st.SearchStrategy[Fault]:
    """Draw any fault that a simulated system supports, except ``HealAll``."""
    target = targets(nodes)
    return st.one_of(
        st.builds(Kill, target),
        st.builds(Terminate, target),
        partitions(nodes),
        st.builds(Pause, target),
        st.builds(SlowLinks, target, LATENCIES, direction=st.sampled_from(Direction)),
        st.builds(Throttle, target, st.integers(1_000, 1_000_000)),
        st.builds(RefuseConnections, target),
        st.builds(HalfOpenConnections, target),
        st.builds(LimitConnections, target, st.integers(1, 10)),
        st.builds(SlowCloseConnections, target, LATENCIES),
        st.sampled_from(get_args(AnyCallFault)).flatmap(
            lambda kind: st.builds(kind, target, probability=PROBABILITIES)
        ),
        st.builds(FlappingPartition, LATENCIES),
        st.builds(ResetConnections, target),
        st.builds(PowerLoss, target, st.booleans()),
        st.builds(CrashAt, target, st.sampled_from(CrashMoment), st.integers(1, 30), st.just("")),
        st.builds(
            LossyLinks,
            target,
            loss=PROBABILITIES,
            duplication=PROBABILITIES,
            straggling=PROBABILITIES,
        ),
        st.builds(ClockBump, target, st.integers(-2_000, 10_000).map(lambda ms: ms * MS)),
        st.builds(ClockSkew, target, st.integers(-2_000, 10_000).map(lambda ms: ms * MS)),
        st.builds(ClockRate, target, st.integers(-500_000, 1_000_000)),
        st.builds(ClockStrobe, target, LATENCIES, LATENCIES),
        st.sampled_from(
            (FlipBit, WipeDisk, CrashTorn, DiskFull, DiskReadOnly, DiskFailSync)
        ).flatmap(lambda kind: st.builds(kind, target)),
        st.sampled_from((RemoveNode, ReplaceNode, TransferLeadership)).flatmap(
            lambda kind: st.builds(kind, target)
        ),
        st.builds(DiskSlow, target, LATENCIES),
    )
