"""Adapt partitions to a system whose clients run the quorum, and whose nodes never talk."""

from __future__ import annotations

from collections.abc import Sequence

from hearsay.base.names import NodeId
from hearsay.nemesis.faults.fault import Fault
from hearsay.nemesis.faults.network import FlappingPartition, Isolate, Partition
from hearsay.nemesis.faults.target import Leader, Minority, Named
from hearsay.nemesis.links.conditions import Flapping


def for_client_quorum(fault: Fault, nodes: Sequence[NodeId]) -> Fault:
    """Turn a partition into one that cuts nodes off from the clients; leave other faults alone.

    A shape such as a ring means nothing without links between nodes, so a minority is cut off.
    """
    match fault:
        case Isolate(target=Leader(), how=how, clients=False):
            # No node leads.  But clients tend to ask nodes in order, so the first one matters most.
            return Isolate(Named((nodes[0],)), clients=True, how=how)
        case Isolate(target=target, how=how):
            return Isolate(target, clients=True, how=how)
        case Partition(how=how):
            return Isolate(Minority(), clients=True, how=how)
        case FlappingPartition(period_ns=period_ns):
            return Isolate(Minority(), clients=True, how=Flapping(period_ns))
        case _:
            return fault
