"""Commit the entries that a majority holds, and step down when a majority is out of contact."""

from __future__ import annotations

from hearsay.base.names import Nanos, NodeId
from hearsay.system_under_test.gossip_raft.core.gossip.gossip import Gossip
from hearsay.system_under_test.gossip_raft.core.state import NodeState, Role
from hearsay.system_under_test.gossip_raft.core.types import Term


class Quorum:
    """The part of a leader that tracks its followers' log positions and its contact with them."""

    def __init__(self, state: NodeState, gossip: Gossip) -> None:
        self._state = state
        self._gossip = gossip
        self._contacts: dict[NodeId, Nanos] = {}
        self._leads_term = Term(0)
        self._since = state.now
        self.wake_at = state.now
        """The time at which to check the quorum, if we lead."""

    def hear(self, peer: NodeId, *, hears: bool) -> None:
        """Note a message from ``peer``. ``hears`` is true if our messages reach that peer, too."""
        state = self._state
        if self._leads_term != state.term:
            self._begin_term()
        if state.leads and state.rules.is_contact(
            self._gossip.records.get(peer), state.term, hears=hears
        ):
            self._contacts[peer] = state.now

    def tick(self) -> None:
        """Step down if no majority was in contact for an election timeout (Raft's check quorum)."""
        state = self._state
        self._begin_term()
        if not state.leads or state.now < self.wake_at:
            return
        timeout = state.config.election_timeout_min_ns
        since = state.now - timeout
        contacts = [peer for peer, contact in self._contacts.items() if contact >= since]
        voters = len(state.membership.voters)
        if not state.rules.keeps_leading(state.counted((*contacts, state.id)), voters):
            state.become(Role.FOLLOWER, leader=None)
        self.wake_at = Nanos(state.now + state.config.heartbeat_interval_ns)

    def to_be_asked(self) -> tuple[NodeId, ...]:
        """Return the voters that have been silent for so long that the leader must contact them."""
        state = self._state
        if not state.leads:
            return ()
        self._begin_term()
        timeout = state.config.election_timeout_min_ns
        voters = (voter for voter in state.membership.voters if voter != state.id)
        silent = ((v, state.now - self._contacts.get(v, self._since)) for v in voters)
        return tuple(v for v, s in silent if state.rules.is_asked_directly(Nanos(s), timeout))

    def count(self) -> None:
        """Commit up to the last entry that a majority holds (PROTOCOL rules 6 and 7)."""
        state = self._state
        if not state.leads or state.commit == state.log.last.index:
            return
        rules, membership = state.rules, state.membership
        positions = [
            record.last
            for node, record in self._gossip.records.items()
            if node != state.id
            and rules.is_counted(node, membership)
            and rules.counts_toward_commit(record, state.term)
        ]
        if rules.is_counted(state.id, membership):
            positions.append(state.durable)
        reached = rules.commit_point_from_positions(positions, len(membership.voters))
        if reached is None or not state.commit < reached.index <= len(state.log):
            return
        if rules.may_commit(state.log[reached.index], state.term):
            state.decide_commit(reached.index)

    def _begin_term(self) -> None:
        """Give a new leader one election timeout to hear from a majority."""
        state = self._state
        if state.leads and self._leads_term != state.term:
            self._leads_term = state.term
            self._contacts = {}
            self._since = state.now
            self.wake_at = Nanos(state.now + state.config.election_timeout_min_ns)
