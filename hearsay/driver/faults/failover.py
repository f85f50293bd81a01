"""Follow the active faults and the leader, and note who takes over under which fault."""

from __future__ import annotations

from hearsay.histories.cluster.connectivity import deposed_side, forces_failover, quorum_nodes
from hearsay.histories.cluster.event import FaultBegan
from hearsay.histories.cluster.fault_effects import Effect, effects_of
from hearsay.histories.cluster.roles import Roles


class FailoverTracker:
    """The faults of one run that are active, and the failovers that they have caused.

    Attributes:
        active: The active faults, by their numbers.
        leader: The node that leads; "" if none does, and ``None`` if the system never says.
        cut_off: The nodes that the active faults stop or cut off, if the leader is or may be among
            them.  It is empty for a system without automatic failover.
        successors: For each fault under which the leader changed, the new leader.
        failovers_ns: The time that this took, for each of these faults.
    """

    def __init__(self, roles: Roles, *, automatic_failover: bool) -> None:
        self.active: dict[int, FaultBegan] = {}
        self.leader: str | None = None
        self.cut_off: frozenset[str] = frozenset()
        self.successors: dict[int, str] = {}
        self.failovers_ns: dict[int, int] = {}
        self._roles = roles
        self._automatic_failover = automatic_failover

    @property
    def is_leaderless(self) -> bool:
        """Return whether the system can name its leader, and names none."""
        return self.leader == ""

    @property
    def has_majority(self) -> bool:
        """Return whether the active faults leave a majority of the nodes up and connected."""
        return bool(quorum_nodes(self.active.values(), self._roles.nodes, self._roles))

    @property
    def can_serve(self) -> bool:
        """Return whether the active faults leave enough nodes for the system to serve at all."""
        # If only the leader is lost, another node may take over even without a majority, as the
        # standby of a pair does.
        only_leader_is_lost = len(self.active) == 1 and self._deposes_leader(*self.active.values())
        return only_leader_is_lost or self.has_majority

    def awaits_successor(self, fault_index: int) -> bool:
        """Return whether this active fault has deposed the leader, and no other has taken over."""
        began = self.active[fault_index]
        if fault_index in self.successors or not self._deposes_leader(began):
            return False
        # If the system never names a leader, both of these are ``None``, and so equal.
        is_old_leader_named = self.leader == began.leader
        return is_old_leader_named or self.is_leaderless

    def record_fault(self, began: FaultBegan) -> None:
        self.active[began.fault] = began
        self._update_cut_off()

        # A leader that is asked to end has often handed over by the time that it is gone.
        hands_over = Effect.TRANSFERS_LEADERSHIP in effects_of(began.kind)
        if not (hands_over and self._deposes_leader(began)):
            return
        if self.leader and self.leader not in began.nodes:
            self.successors[began.fault] = self.leader

    def record_end(self, fault_index: int) -> None:
        del self.active[fault_index]
        self._update_cut_off()

    def record_leader(self, leader: str, now_ns: int) -> bool:
        """Note who leads, or "" if none does; return whether that is a failover under a fault."""
        previous = self.leader
        if leader or previous is not None:  # A system that never names a leader is not waited for.
            self.leader = leader

        # A poll may find no leader for a moment, and then the same successor as before.
        known = {self.successors.get(fault_index) for fault_index in self.active}
        if not leader or leader == previous or leader in known:
            return False

        # An active fault may be the cause if it began under another leader and has no successor.
        causes = [
            began
            for began in self.active.values()
            if began.leader not in (None, leader) and began.fault not in self.successors
        ]
        if not causes:
            return False

        # If a follower's links are slow while the leader is killed, the kill is the cause.
        cause = max(causes, key=lambda began: (forces_failover(began, self._roles), began.time))
        self.successors[cause.fault] = leader
        self.failovers_ns[cause.fault] = now_ns - cause.time
        return True

    def _deposes_leader(self, began: FaultBegan) -> bool:
        return self._automatic_failover and forces_failover(began, self._roles)

    def _update_cut_off(self) -> None:
        if self._automatic_failover:
            sides = (deposed_side(began, self._roles) for began in self.active.values())
            self.cut_off = frozenset[str]().union(*sides)
