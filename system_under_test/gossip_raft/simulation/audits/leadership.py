"""Audit a leader's contact with its followers, its lease, and its changes of the cluster."""

from __future__ import annotations

from hearsay.base.units import PPM
from hearsay.system_under_test.gossip_raft.core.messages import (
    Body,
    Heartbeat,
    HeartbeatReply,
    Message,
    TimeoutNow,
)
from hearsay.system_under_test.gossip_raft.core.state import Role
from hearsay.system_under_test.gossip_raft.core.types import Membership, RequestId
from hearsay.system_under_test.gossip_raft.simulation.audits.catalogue import Audit, Broken
from hearsay.system_under_test.gossip_raft.simulation.audits.gossip import GossipAudit
from hearsay.system_under_test.gossip_raft.simulation.audits.node_audit import (
    NodeAudit,
    NodeView,
    Summary,
    describe_minority,
    entry_at,
    is_majority,
)


class _Leadership:
    """What a leader has sent and heard in its term. Times are on its clock.

    Attributes:
        heartbeats: The time of each heartbeat, by its ID.
        answered: The ID of the newest heartbeat that each peer has answered in this term.
        promised_at: The time of the newest heartbeat that each peer has answered in this term.
            With that answer it *promises* neither to vote nor to campaign for an election time-out.
        contact_at: The last time that each peer has shown that it hears the leader.
        voters_since: The time of its first tick with the present voters; ``None`` before that.
        log_ends: For each append, oldest first: its time, and the last index after it.
    """

    def __init__(self) -> None:
        self.heartbeats: dict[int, int] = {}
        self.answered: dict[str, int] = {}
        self.promised_at: dict[str, int] = {}
        self.contact_at: dict[str, int] = {}
        self.voters_since: int | None = None
        self.log_ends: list[tuple[int, int]] = []
        self.has_handed_over = False


class LeadershipAudit(NodeAudit):
    def __init__(self, view: NodeView, gossip: GossipAudit) -> None:
        super().__init__(view)
        self.last_heartbeat = 0
        """The ID of the newest heartbeat."""
        self._gossip = gossip
        self._leadership = _Leadership()

    def confirmers(self, after_heartbeat: int) -> set[str]:
        """Return the leader, and those who have answered a later heartbeat in its term."""
        answered = self._leadership.answered.items()
        return {self.state.id, *(peer for peer, newest in answered if newest > after_heartbeat)}

    def lease_problem(self, at_ns: int, membership: Membership) -> str | None:
        """Return why the leader has no lease at the time ``at_ns``; ``None`` if it has one."""
        if self._leadership.has_handed_over:
            return "it has asked another node to take over, so that promises bind nobody"
        config = self.config
        lease_ns = config.election_timeout_min_ns * (PPM - config.clock_drift_max_ppm) // PPM
        promised = self._leadership.promised_at.items()
        bound = {self.state.id, *(peer for peer, since in promised if at_ns < since + lease_ns)}
        if is_majority(bound, membership):
            return None
        return f"it can be sure of the promises of {describe_minority(bound, membership)}"

    def on_message(self, message: Message) -> None:
        state, leadership, peer = self.state, self._leadership, message.source
        record = self._gossip.records.get(peer)
        if not state.is_leader or peer not in self.view.peers:
            return
        if record is None or record.recovering:
            return

        # ``hears`` says that the peer has recently heard this node, so contact goes both ways.
        # The vote that has just elected this node is not yet contact with a leader.
        was_leader = self.view.before.role is Role.LEADER
        if message.hears and record.term == state.term and was_leader:
            leadership.contact_at[peer] = state.now

        # The answer to a heartbeat is a promise, which counts from when the heartbeat was sent.
        if type(message.body) is HeartbeatReply and message.term == state.term:
            sent_at = leadership.heartbeats.get(message.request)
            if sent_at is not None and message.request > leadership.answered.get(peer, 0):
                leadership.answered[peer], leadership.promised_at[peer] = message.request, sent_at

    def on_change(self, before: Summary, after: Summary) -> None:
        state = self.state
        if after.role is not Role.LEADER:
            if before.role is Role.LEADER and after.term == before.term:
                self._check_step_down()
            return
        if before.role is not Role.LEADER:
            self._leadership = _Leadership()
        leadership = self._leadership
        if after.membership is not before.membership:
            leadership.voters_since = None
            self._check_change(before, after)
        if after.last != before.last:
            leadership.log_ends.append((state.now, after.last.index))

    def on_send(self, target: str, request: RequestId, body: Body) -> None:
        state = self.state
        if type(body) is Heartbeat:
            self.last_heartbeat = request
            if state.is_leader:
                self._leadership.heartbeats[request] = state.now
        elif type(body) is TimeoutNow:
            self._leadership.has_handed_over = True
            record = self._gossip.records.get(target)
            is_ready = record and (record.term, record.last) == (state.term, state.log.last)
            if self.view.before.role is not Role.LEADER or body.term != state.term:
                raise Broken(Audit.TRANSFER, f"does not lead, but asked {target} to take over")
            # A leader that resigns or was removed steps down at once, whatever its successor has.
            if state.is_leader and (not is_ready or target not in state.membership.voters):
                raise Broken(
                    Audit.TRANSFER,
                    f"asked {target} to take over, which is not a voter that has reported"
                    f" {entry_at(state.log.last)} in term {state.term}",
                )

    def on_tick(self) -> None:
        state, leadership, config = self.state, self._leadership, self.config
        if not state.is_leader:
            return
        if leadership.voters_since is None:
            leadership.voters_since = state.now
        # The leader looks once in each heartbeat interval.
        window_start = state.now - config.election_timeout_min_ns - config.heartbeat_interval_ns
        if window_start <= leadership.voters_since:
            return  # It has not yet had that long to hear from its voters.
        if not is_majority(self._contacts(window_start), state.membership):
            contacts = describe_minority(self._contacts(window_start), state.membership)
            raise Broken(
                Audit.CHECK_QUORUM,
                f"still leads, although it has heard from {contacts} in an election time-out",
            )

    def on_ready(self) -> None:
        state = self.state
        if not state.is_leader:
            return
        if self.view.node.holds_lease and (
            problem := self.lease_problem(state.now, state.membership)
        ):
            raise Broken(Audit.LEASE, f"believes that it holds a lease, although {problem}")
        if self._is_removed_by(state.applied_index):
            raise Broken(Audit.MEMBERSHIP, "still leads, although its removal is committed")

    def _check_step_down(self) -> None:
        state = self.state
        if self._is_removed_by(state.known_commit_index):
            return  # Its own removal is committed.
        if state.has_resigned:
            return  # It did so on purpose, which the checkers of the traces judge.
        contacts = self._contacts(state.now - self.config.election_timeout_min_ns)
        if is_majority(contacts, state.membership):
            raise Broken(
                Audit.CHECK_QUORUM, "stepped down, although a majority is in contact with it"
            )

    def _is_removed_by(self, index: int) -> bool:
        """Return whether the node is no voter, by an entry at or below ``index``."""
        state = self.state
        change_index = self.auditor.logs[state.log.last].change_index
        return state.id not in state.membership.voters and change_index <= index

    def _contacts(self, since_ns: int) -> set[str]:
        contacts = self._leadership.contact_at.items()
        return {self.state.id, *(peer for peer, at in contacts if at >= since_ns)}

    def _check_change(self, before: Summary, after: Summary) -> None:
        if problem := self._reason_against_change(before, after.membership):
            voters = ", ".join(after.membership.voters) or "nobody"
            raise Broken(Audit.MEMBERSHIP, f"made {voters} the voters, although {problem}")

    def _reason_against_change(self, before: Summary, new: Membership) -> str | None:
        state, old = self.state, before.membership
        if self.auditor.logs[before.last].change_index > state.known_commit_index:
            return "the previous change is not yet committed"
        if state.log.position_at(state.known_commit_index).term != state.term:
            return "it has not yet committed an entry of its own term"
        if state.id not in old.voters:
            return "its own removal is committed"
        if len(set(new.voters) ^ set(old.voters)) > 1 or not new.voters:
            return f"the voters were {', '.join(old.voters)}"
        for promoted in set(new.voters) - set(old.voters):
            if not self._has_caught_up(promoted):
                return f"{promoted} has not caught up"
        return None

    def _has_caught_up(self, learner: str) -> bool:
        record, state = self._gossip.records.get(learner), self.state
        return (
            record is not None
            and record.term == state.term
            and not record.recovering
            and record.last.index >= self._log_end_a_timeout_ago()
        )

    def _log_end_a_timeout_ago(self) -> int:
        """Return where the log ended an election time-out ago, or else when the term began."""
        ends = self._leadership.log_ends
        since = self.state.now - self.config.election_timeout_min_ns
        _, first_index = ends[0]
        return next((index for at, index in reversed(ends) if at < since), first_index)
