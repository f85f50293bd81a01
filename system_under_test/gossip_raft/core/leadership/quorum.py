"""Commit the entries that a majority holds, and step down when a majority is out of contact."""

from __future__ import annotations

from hearsay.base.names import NodeId
from hearsay.base.units import Nanos
from hearsay.system_under_test.gossip_raft.core.gossip.gossip import Gossip
from hearsay.system_under_test.gossip_raft.core.state import NodeState, Role
from hearsay.system_under_test.gossip_raft.core.types import Term


class Quorum:
    """The part of a leader that tracks its followers' log positions and its contact with them."""

    def __init__(self, state: NodeState, gossip: Gossip) -> None:
        self._state = state
        self._gossip = gossip
        self._last_contact_at: dict[NodeId, Nanos] = {}
        self._contacts_term = Term(0)
        """The term to which ``_last_contact_at`` belongs."""
        self._elected_at = state.now
        self.wake_at = state.now
        """The time at which to check the quorum, if we lead."""

    def _reset_if_newly_elected(self) -> None:
        """Give a new leader one election timeout to hear from a majority."""
        state = self._state
        if state.is_leader and self._contacts_term != state.term:
            self._contacts_term = state.term
            self._last_contact_at = {}
            self._elected_at = state.now
            self.wake_at = Nanos(state.now + state.config.election_timeout_min_ns)

    def record_contact(self, peer: NodeId, *, hears_us: bool) -> None:
        """Note a message from ``peer``.

        ``hears_us`` is true if our messages reach that peer, too.
        """
        state = self._state
        self._reset_if_newly_elected()
        if state.is_leader and state.rules.is_active_peer(
            self._gossip.records.get(peer), state.term, hears_us=hears_us
        ):
            self._last_contact_at[peer] = state.now

    def tick(self) -> None:
        """Step down if no majority was in contact for an election timeout (Raft's check quorum)."""
        state = self._state
        self._reset_if_newly_elected()
        if not state.is_leader or state.now < self.wake_at:
            return
        timeout = state.config.election_timeout_min_ns
        since = state.now - timeout
        contacts = [peer for peer, contact in self._last_contact_at.items() if contact >= since]
        voters = len(state.membership.voters)
        if not state.rules.has_active_quorum(state.count_voters((*contacts, state.id)), voters):
            state.become(Role.FOLLOWER, leader=None)
        self.wake_at = Nanos(state.now + state.config.heartbeat_interval_ns)

    def silent_voters(self) -> tuple[NodeId, ...]:
        """Return the voters that have been silent for so long that the leader must contact them."""
        state = self._state
        if not state.is_leader:
            return ()
        self._reset_if_newly_elected()
        timeout = state.config.election_timeout_min_ns
        silent = []
        for voter in state.membership.voters:
            silent_for = Nanos(state.now - self._last_contact_at.get(voter, self._elected_at))
            if voter != state.id and state.rules.needs_direct_heartbeat(silent_for, timeout):
                silent.append(voter)
        return tuple(silent)

    def maybe_commit(self) -> None:
        """Commit up to the last entry that a majority holds (PROTOCOL rules 6 and 7)."""
        state = self._state
        if not state.is_leader or state.commit_index == state.log.last.index:
            return

        # Collect where the log of each voter ends on its disk.
        rules, membership = state.rules, state.membership
        positions = [
            record.last
            for node, record in self._gossip.records.items()
            if node != state.id
            and rules.counts_toward_quorum(node, membership)
            and rules.counts_toward_commit(record, state.term)
        ]
        if rules.counts_toward_quorum(state.id, membership):
            positions.append(state.last_durable)

        commit_point = rules.commit_point_from_positions(positions, len(membership.voters))
        if commit_point is None or commit_point.index <= state.commit_index:
            return
        if commit_point.index > state.log.last.index:
            return  # We cannot commit an entry that we do not have.
        if rules.may_commit(state.log[commit_point.index], state.term):
            state.commit_as_leader(commit_point.index)
