"""The rule of availability: while a healthy, connected majority gets calls, it serves in time.

This module says when the rule applies, and to which nodes.  The driver uses it to hold a fault
until the majority has served, and ``stalls`` uses it to check the history afterwards.

Source: TigerBeetle's simulator, which gives a healthy core of nodes one deadline.
"""

from __future__ import annotations

from dataclasses import dataclass

from msgspec.structs import replace

from hearsay.checker.liveness.cluster_state import (
    TRANSFER,
    ClusterState,
    affects_only_targets,
    is_clock_jump,
    is_degradation,
)
from hearsay.histories.cluster.connectivity import connected_nodes, is_hard_failure, quorum_nodes
from hearsay.histories.cluster.event import FaultBegan, JournalHeader
from hearsay.histories.cluster.roles import Roles


@dataclass(frozen=True, slots=True, kw_only=True)
class Guarantee:
    """What a system has declared about its availability; ``System`` describes the fields."""

    roles: Roles
    stall_max_ns: int
    automatic_failover: bool = True
    tolerates_partial_partitions: bool = False
    limits_only_failovers: bool = False
    """See ``JournalHeader``."""

    @classmethod
    def of(cls, header: JournalHeader, roles: Roles) -> Guarantee | None:
        """Return the guarantee of the run with this journal header; ``None`` if it has none."""
        if not (header.stall_max_s and roles.nodes):
            return None
        return cls(
            roles=roles,
            stall_max_ns=round(1e9 * header.stall_max_s),
            automatic_failover=header.automatic_failover is not False,
            tolerates_partial_partitions=header.tolerates_partial_partitions is True,
            limits_only_failovers=header.limits_only_failovers is True,
        )

    def must_serve(self, state: ClusterState) -> bool:
        """Return whether the system must serve in this state."""
        if state.is_unknown or state.is_damaged:
            return False

        if not all(map(self._is_tolerated, state.faults)):
            return False

        healthy, outages = self._healthy(state), _as_outages(state)
        if not self.automatic_failover:
            # Any node may be the one that the system cannot do without, such as a shard's owner.
            return connected_nodes(outages, healthy) == self.roles.nodes
        if self.is_partial_partition(state):
            return self.tolerates_partial_partitions
        return self.roles.has_majority(connected_nodes(outages, healthy))

    def is_partial_partition(self, state: ClusterState) -> bool:
        """Return whether some node reaches a majority, but no majority is connected in itself."""
        healthy, outages = self._healthy(state), _as_outages(state)
        if self.roles.has_majority(connected_nodes(outages, healthy)):
            return False
        return bool(quorum_nodes(outages, healthy, self.roles))

    def are_healthy_neighbors(self, state: ClusterState, one: str, other: str) -> bool:
        """Return whether two nodes are healthy, and nothing is wrong with the link between them."""
        pair = {one, other}
        return pair == connected_nodes(_as_outages(state), pair & self._healthy(state))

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
        return self.roles.nodes.difference(state.unavailable, state.degraded, *wrong_clocks)

    def _is_tolerated(self, fault: FaultBegan) -> bool:
        """Return whether the other nodes must go on without those that ``fault`` hits."""
        if is_hard_failure(fault) or affects_only_targets(fault.kind):
            return True
        if fault.kind == TRANSFER or is_clock_jump(fault.kind):
            return True

        # Plain Raft promises nothing if the leader's links are slow or its disk is full, since such
        # a leader still sends heartbeats.  What a system's own fault does, Hearsay cannot know.
        return self.tolerates_partial_partitions and is_degradation(fault)


def _as_outages(state: ClusterState) -> list[FaultBegan]:
    """Return the active faults, as if the links that a partition only degrades were cut."""
    return [
        replace(fault, kind="partition") if fault.cuts and is_degradation(fault) else fault
        for fault in state.faults
    ]
