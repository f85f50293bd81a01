"""The kinds of faults that only the built-in cluster has, because they name its RPCs."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from hearsay.nemesis.catalogue import STOCK
from hearsay.nemesis.faults.network import Isolate, OneWay
from hearsay.nemesis.kinds import FaultKind, always
from hearsay.nemesis.links.conditions import RpcFault, RpcFaultKind
from hearsay.nemesis.target import All, Follower, Leader

_GOSSIP: Final = RpcFault(RpcFaultKind.DROP_REQUEST, methods=("HeartbeatRPC",))
_PULLS: Final = RpcFault(
    RpcFaultKind.DROP_REQUEST, methods=("PullEntriesRPC", "PullSnapshotRPC", "UpdatePositionRPC")
)

GOSSIP_CUT: Final = FaultKind(
    "heartbeats are lost, but all other messages arrive",
    always(
        Isolate(Leader(), how=_GOSSIP),
        OneWay(All(), Leader(), how=_GOSSIP),
        Isolate(All(), how=_GOSSIP),
    ),
)
PULL_CUT: Final = FaultKind(
    "pulls are lost, but all other messages arrive",
    always(
        Isolate(Leader(), how=_PULLS),
        OneWay(Follower(), All(), how=_PULLS),
        Isolate(Follower(), how=_PULLS),
    ),
)

SIMULATED: Final = replace(
    STOCK, kinds={**STOCK.kinds, "gossip-cut": GOSSIP_CUT, "pull-cut": PULL_CUT}
)
"""All faults that the simulator injects."""
