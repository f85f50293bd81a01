"""The rule of availability: while a healthy, connected majority gets calls, it serves in time.

This module says when the rule applies, and to which nodes.  The driver uses it to hold a fault
until the majority has served, and ``stalls`` uses it to check the history afterwards.

Source: TigerBeetle's simulator, which gives a healthy core of nodes one deadline.
"""

from __future__ import annotations

from dataclasses import dataclass

from hearsay.checker.liveness.cluster_state import (
    TRANSFER,
    ClusterState,
    affects_only_targets,
    is_clock_jump,
)
from hearsay.histories.cluster.connectivity import connected_nodes, is_hard_failure, quorum_nodes
from hearsay.histories.cluster.event import FaultBegan
from hearsay.histories.cluster.roles import Roles


@dataclass(frozen=True, slots=True, kw_only=True)
class Guarantee:
    """What a system has declared about its availability; ``System`` describes the fields."""

    roles: Roles
    stall_max_ns: int
    automatic_failover: bool = True
    tolerates_partial_partitions: bool = False

    def must_serve(self, state: ClusterState) -> bool:
        """Return whether the system must serve in this state."""
        if state.is_unknown or state.is_damaged:
            return False

        # Raft promises nothing if the leader's links are slow or its disk is full, since such a
        # leader still sends heartbeats.  What a system's own fault does, Hearsay cannot know.
        if not all(map(_spares_other_nodes, state.faults)):
            return False

        healthy = self._healthy(state)
        if not self.automatic_failover:
            # Any node may be the one that the system cannot do without, such as a shard's owner.
            return connected_nodes(state.faults, healthy) == self.roles.nodes
        if self.is_partial_partition(state):
            return self.tolerates_partial_partitions
        return self.roles.has_majority(connected_nodes(state.faults, healthy))

    def is_partial_partition(self, state: ClusterState) -> bool:
        """Return whether some node reaches a majority, but no majority is connected in itself."""
        healthy = self._healthy(state)
        if self.roles.has_majority(connected_nodes(state.faults, healthy)):
            return False
        return bool(quorum_nodes(state.faults, healthy, self.roles))

    def could_serve(self, state: ClusterState) -> frozenset[str]:
        """Return the running nodes that belong to some majority.  Any of them may be the leader.

        For example, if only the link between n0 and n2 is cut, both belong to a majority with n1.
        """
        running = self.roles.nodes - state.dead - state.starting
        return quorum_nodes(state.faults, running, self.roles)

    def cut_off(self, state: ClusterState) -> frozenset[str]:
        """Return the nodes that partitions separate from every majority."""
        # A node that was killed may be back, and serve, before the end of its fault is journaled.
        partitions = [fault for fault in state.faults if fault.cuts]
        return self.roles.nodes - quorum_nodes(partitions, self.roles.nodes, self.roles)

    def _healthy(self, state: ClusterState) -> frozenset[str]:
        wrong_clocks = (fault.nodes for fault in state.faults if is_clock_jump(fault.kind))
        return self.roles.nodes.difference(state.unavailable, *wrong_clocks)


def _spares_other_nodes(fault: FaultBegan) -> bool:
    """Return whether the nodes that ``fault`` does not hit can go on without those that it does."""
    if is_hard_failure(fault) or affects_only_targets(fault.kind):
        return True
    return fault.kind == TRANSFER or is_clock_jump(fault.kind)
