"""The kinds of faults that only the built-in cluster has; most of them name its RPCs."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from typing import Final

from hearsay.base.units import SECOND
from hearsay.nemesis.errors import ImpossiblePlan
from hearsay.nemesis.faults.clock import ClockRate, ClockSkew
from hearsay.nemesis.faults.membership import TransferLeadership
from hearsay.nemesis.faults.network import Isolate, OneWay
from hearsay.nemesis.faults.process import Kill, Pause
from hearsay.nemesis.faults.target import All, Follower, Leader
from hearsay.nemesis.kinds.kinds import SAMPLE_NODES, FaultKind, Simultaneous, fixed_templates
from hearsay.nemesis.kinds.simulator_catalogue import SIMULATOR_CATALOGUE
from hearsay.nemesis.links.conditions import RpcFault, RpcFaultKind

DROP_HEARTBEATS: Final = RpcFault(RpcFaultKind.DROP_REQUEST, methods=("HeartbeatRPC",))
DROP_PULLS: Final = RpcFault(
    RpcFaultKind.DROP_REQUEST, methods=("PullEntriesRPC", "PullSnapshotRPC", "UpdatePositionRPC")
)
_DROP_TIMEOUT_NOW: Final = RpcFault(RpcFaultKind.DROP_REQUEST, methods=("TimeoutNowRPC",))

GOSSIP_CUT: Final = FaultKind(
    "heartbeats are lost, but all other messages arrive",
    fixed_templates(
        Isolate(Leader(), how=DROP_HEARTBEATS),
        OneWay(All(), Leader(), how=DROP_HEARTBEATS),
        Isolate(All(), how=DROP_HEARTBEATS),
    ),
)
PULL_CUT: Final = FaultKind(
    "pulls are lost, but all other messages arrive",
    fixed_templates(
        Isolate(Leader(), how=DROP_PULLS),
        OneWay(Follower(), All(), how=DROP_PULLS),
        Isolate(Follower(), how=DROP_PULLS),
    ),
)
TRANSFER_CUT: Final = FaultKind(
    "leadership is transferred while links that the transfer needs are cut",
    fixed_templates(
        *(
            Simultaneous((cut, TransferLeadership(Follower())))
            for cut in (
                Isolate(Leader(), how=_DROP_TIMEOUT_NOW),
                Isolate(Leader(), how=DROP_PULLS),  # The successor cannot catch up.
                OneWay(All(), Leader()),  # The leader does not learn that it has a successor.
            )
        )
    ),
)
PAUSE_CUT: Final = FaultKind(
    "the leader is isolated and paused, so it wakes to calls before it hears of its successor",
    fixed_templates(Simultaneous((Isolate(Leader()), Pause(Leader())))),
)
CLOCK_CUT: Final = FaultKind(
    "the leader is isolated, and its clock is so slow that it still leads after the next election",
    fixed_templates(Simultaneous((ClockRate(Leader(), -500_000), Isolate(Leader())))),
)
CLOCK_FAILOVER: Final = FaultKind(
    "the leader is lost, and all wall clocks jump before another is elected",
    fixed_templates(
        *(
            Simultaneous((loss, ClockSkew(All(), offset_s * SECOND)))
            for loss, offset_s in (
                (Isolate(Leader()), -3_600),
                (Kill(Leader()), -3_600),
                (Isolate(Leader()), 3_600),
            )
        )
    ),
)
"""Only live nodes have wall clocks."""

SIMULATED_FAULTS: Final = replace(
    SIMULATOR_CATALOGUE,
    kinds={
        **SIMULATOR_CATALOGUE.kinds,
        "clock-cut": CLOCK_CUT,
        "gossip-cut": GOSSIP_CUT,
        "pause-cut": PAUSE_CUT,
        "pull-cut": PULL_CUT,
        "transfer-cut": TRANSFER_CUT,
    },
    unsupported_triggers={},
    # The log of a simulated node is its trace.
    log_events=(
        '"type":"voted"',
        '"role":"candidate"',
        '"type":"term_adopted"',
        '"type":"truncated"',
        '"type":"snapshot_taken"',
        '"type":"snapshot_installed"',
        '"type":"membership_changed"',
        '"type":"source_chosen"',
    ),
)
"""All faults that the simulator injects."""


def _nodes_needed() -> Iterator[tuple[str, int]]:
    for kind in SIMULATED_FAULTS.kinds:
        for count in range(1, len(SAMPLE_NODES) + 1):
            with suppress(ImpossiblePlan):
                SIMULATED_FAULTS.templates(kind, SAMPLE_NODES[:count])
                yield kind, count
                break


NODES_MIN: Final = dict(_nodes_needed())
"""Each kind and variant that the simulator has, with the size of the smallest cluster for it."""
