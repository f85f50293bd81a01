"""Audit the gossip that a node sends and keeps, and note what it has heard from whom."""

from __future__ import annotations

from typing import Final

from msgspec import Struct

from hearsay.base.names import NodeId
from hearsay.system_under_test.gossip_raft.core.messages import GossipRecord, Message
from hearsay.system_under_test.gossip_raft.core.state import Role
from hearsay.system_under_test.gossip_raft.simulation.audits.catalogue import Audit, Broken
from hearsay.system_under_test.gossip_raft.simulation.audits.differences import difference
from hearsay.system_under_test.gossip_raft.simulation.audits.node_audit import (
    NodeAudit,
    NodeView,
    Summary,
    entry_at,
)


class LeaderContact(Struct, frozen=True, gc=False):
    """A node has heard from the leader of ``term``, directly or through others (PROTOCOL D8.3)."""

    term: int
    at_ns: int


class GossipAudit(NodeAudit):
    """The audits of gossip. The attributes are what a correct node knows; times are on its clock.

    Attributes:
        records: The newest record that it has received of each other node.
        heard_at: The arrival of the last message of each node.
        leader_contact: The last time that it has heard from a leader.
    """

    def __init__(self, view: NodeView) -> None:
        super().__init__(view)
        self.records: Final[dict[str, GossipRecord]] = {}
        self.heard_at: Final[dict[str, int]] = {}
        self.leader_contact: LeaderContact | None = None
        self._beats: dict[tuple[str, int], int] = {}
        """The highest beat so far, by (node, incarnation)."""

    def on_message(self, message: Message) -> None:
        view, records = self.view, self.records
        if not view.is_accepted:
            return
        self.heard_at[message.source] = self.state.now

        # Keep the newest record of each member and of the sender, as the node must.
        for record in message.gossip:
            node = record.node
            if node == message.source or node in view.peers:
                old = records.get(node)
                if old is None or _version(record) > _version(old):
                    records[node] = record
                    self._note_if_from_leader(record)
                self._check_held(node)

        # A higher beat is a sign of life, but only for the version of the record that is held.
        for digest in message.digest:
            held = records.get(digest.node)
            if held and held.counter == digest.counter and held.incarnation == digest.incarnation:
                key = (digest.node, digest.incarnation)
                if digest.beat > self._beats.get(key, 0):
                    self._beats[key] = digest.beat
                    self._note_if_from_leader(held)

    def on_change(self, before: Summary, after: Summary) -> None:
        if after.membership is before.membership:
            return
        # A node that joins may reuse a name, so its old record must go.
        held = self.view.node.records
        for node in set(self.state.peers).difference(self.view.peers):
            if node in held:
                raise Broken(Audit.GOSSIP_MERGE, f"kept its old record of {node}, which has joined")

        # Forget what the node has dropped.  One batch of entries may remove n3 and add it again:
        # the peers are then the same as before, but its record is rightly gone.
        for name in self.records.keys() - held.keys():
            forgotten = self.records.pop(name)
            self._beats.pop((name, forgotten.incarnation), None)

    def check_envelope(self, message: Message) -> None:
        """Audit what a message to another node says about its sender, as the node hands it over."""
        state, own = self.state, message.gossip[0]
        if message.term != state.term or not self._describes_node(own):
            raise Broken(
                Audit.GOSSIP_IS_TRUE,
                f"is a {state.role.value} in term {state.term} whose log ends with"
                f" {entry_at(state.log.last)}, but sent term {message.term} and {own}",
            )
        if not self.auditor.is_committed(own.commit) or own.commit.index > own.last.index:
            raise Broken(
                Audit.GOSSIP_IS_TRUE, f"announced {entry_at(own.commit)} as its commit point"
            )

        heard_at = self.heard_at.get(message.target)
        hears = heard_at is not None and state.now - heard_at <= self.config.election_timeout_min_ns
        if message.hears != hears:
            claim = "hears" if message.hears else "does not hear"
            raise Broken(Audit.GOSSIP_IS_TRUE, f"wrongly told {message.target} that it {claim} it")
        for node in own.unreachable:
            if self.heard_at.get(node) == state.now:
                raise Broken(
                    Audit.GOSSIP_IS_TRUE, f"has just heard from {node}, but calls it unreachable"
                )

    def _describes_node(self, own: GossipRecord) -> bool:
        state = self.state
        claims_to_lead = own.leader == state.id
        return (
            own.node == state.id
            and own.incarnation == state.incarnation
            and own.term == state.term
            and own.last == state.log.last
            and own.recovering == state.recovering
            and claims_to_lead == (state.role is Role.LEADER)
        )

    def check_version(self, own: GossipRecord) -> None:
        """Audit the node's own record as it leaves: a changed record has a higher version."""
        auditor = self.auditor
        latest = auditor.latest_records.get(own.node)
        if own is latest or own == latest:
            return
        if latest is not None and _version(own) <= _version(latest):
            raise Broken(
                Audit.GOSSIP_IS_TRUE,
                f"sent a new record with the version (incarnation, counter) {_version(own)}, after"
                f" one with {_version(latest)}",
            )
        auditor.latest_records[own.node] = own

    def _note_if_from_leader(self, record: GossipRecord) -> None:
        is_leader = record.leader == record.node
        if is_leader and record.term == self.state.term:
            self.leader_contact = LeaderContact(record.term, self.state.now)

    def _check_held(self, node: NodeId) -> None:
        newest, held = self.records[node], self.view.node.records.get(node)
        # A change of the membership makes the node drop the records of those who have joined.
        is_reconfigured = self.state.membership is not self.view.before.membership
        if held is not newest and held != newest and not is_reconfigured:
            raise Broken(
                Audit.GOSSIP_MERGE,
                f"does not hold the newest record of {node} that it has received:"
                f" {difference(newest, held, 'record')}",
            )


def _version(record: GossipRecord) -> tuple[int, int]:
    return record.incarnation, record.counter
