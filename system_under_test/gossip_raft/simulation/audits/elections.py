"""Audit terms, votes and campaigns, and the timers and promises that govern them."""

from __future__ import annotations

from dataclasses import dataclass, field

from hearsay.system_under_test.gossip_raft.core.messages import (
    Body,
    Heartbeat,
    Message,
    RequestVote,
    TimeoutNow,
    Vote,
)
from hearsay.system_under_test.gossip_raft.core.state import Role
from hearsay.system_under_test.gossip_raft.core.types import ORIGIN, RequestId
from hearsay.system_under_test.gossip_raft.simulation.audits.catalogue import Audit, Broken
from hearsay.system_under_test.gossip_raft.simulation.audits.gossip import GossipAudit
from hearsay.system_under_test.gossip_raft.simulation.audits.node_audit import (
    NodeAudit,
    NodeView,
    Summary,
    describe_minority,
    entry_at,
    is_majority,
    milliseconds,
)


@dataclass(slots=True)
class _Round:
    """An election or a pre-vote that is under way; ``first_id`` is that of its first request."""

    request: RequestVote
    first_id: RequestId
    supporters: set[str] = field(default_factory=set)

    def is_for(self, term: int, *, pre_vote: bool) -> bool:
        return self.request.term == term and self.request.pre_vote == pre_vote


class ElectionAudit(NodeAudit):
    """The audits of a node as a voter and as a candidate. Times are on its own clock."""

    def __init__(self, view: NodeView, gossip: GossipAudit) -> None:
        super().__init__(view)
        self._gossip = gossip
        # A node that has never sent gossip cannot have answered a heartbeat, and so has promised no
        # leader to keep quiet.
        has_run = self.state.id in self.auditor.latest_records
        self._promised_at = self.state.now if has_run else None
        """The time of the last promise to a leader; a restart counts as one (PROTOCOL D7)."""
        self._timer_reset_at = self.state.now
        """The last time that the node had a reason, other than gossip, to restart its timer."""
        self._round: _Round | None = None

    def on_message(self, message: Message) -> None:
        view, state, body = self.view, self.state, message.body
        if state.term < view.seen_term and message.source in view.peers:
            raise Broken(
                Audit.TERMS,
                f"stayed in term {state.term}, although {message.source} showed it term"
                f" {view.seen_term}",
            )

        # Note a promise to the leader, or a vote for this node in the round that is running.
        if type(body) is Heartbeat:
            # The first gossip record of a message is the sender's own.
            is_from_leader = message.gossip[0].leader == message.source
            if is_from_leader and message.term == state.term:
                self._promised_at = self._timer_reset_at = state.now
        elif type(body) is Vote and body.granted and view.is_accepted and self._round is not None:
            is_same_round = self._round.is_for(body.term, pre_vote=body.pre_vote)
            if is_same_round and message.request >= self._round.first_id:
                self._round.supporters.add(message.source)

    def on_change(self, before: Summary, after: Summary) -> None:
        if after.role is not before.role:
            self._timer_reset_at = self.state.now

        has_new_term = after.term != before.term
        if has_new_term and after.vote == self.state.id:
            self._check_election(before, after)
        elif has_new_term:
            self._check_adoption(before, after)
        elif before.vote is not None and after.vote != before.vote:
            raise Broken(Audit.VOTES, f"forgot its vote for {before.vote} in term {after.term}")
        if after.role is Role.LEADER and before.role is not Role.LEADER:
            self._check_victory(before, after)

    def on_send(self, target: str, request: RequestId, body: Body) -> None:
        if type(body) is Vote and body.granted:
            self._check_vote(target, body)
        # All voters get the same request object, so another object begins a new round.
        elif type(body) is RequestVote and (self._round is None or self._round.request is not body):
            self._check_campaign(body)
            self._round = _Round(body, first_id=request)
            self._timer_reset_at = self.state.now

    def on_tick(self) -> None:
        state, contact = self.state, self._gossip.leader_contact
        is_exempt = state.is_leader or state.has_resigned or state.disk_is_full
        if is_exempt or self._reason_to_abstain() is not None:
            self._timer_reset_at = state.now

        waiting_since: int = self._timer_reset_at
        if contact is not None:
            waiting_since = max(waiting_since, contact.at_ns)
        waited_ns = state.now - waiting_since
        if waited_ns > self.config.election_timeout_max_ns:
            raise Broken(
                Audit.ELECTION_TIMER,
                f"has not heard from a leader for {milliseconds(waited_ns)}, which is more than its"
                " longest election time-out, but does not campaign",
            )

    def _check_adoption(self, before: Summary, after: Summary) -> None:
        """Audit a change of term that is not the start of the node's own election."""
        view, message = self.view, self.view.message
        if message is None or after.term != view.seen_term or after.term < before.term:
            raise Broken(
                Audit.TERMS,
                f"went from term {before.term} to {after.term}, which no node showed it",
            )
        if after.role is not Role.FOLLOWER:
            raise Broken(Audit.TERMS, f"adopted term {after.term}, but stayed {after.role.value}")
        if after.vote is not None and type(message.body) is not RequestVote:
            raise Broken(
                Audit.TERMS, f"took its vote for {after.vote} along into term {after.term}"
            )

        # A removed node must not depose a live leader (PROTOCOL D12).
        if message.source not in view.peers:
            senders_last = message.gossip[0].last if message.gossip else ORIGIN
            has_live_leader = before.role is Role.LEADER or self._has_heard_from_leader(before.term)
            if has_live_leader or senders_last <= before.last:
                raise Broken(
                    Audit.TERMS,
                    f"adopted term {after.term} from {message.source}, which is not a member,"
                    " although that node is not ahead of it or there is a live leader",
                )

    def _check_vote(self, candidate: str, vote: Vote) -> None:
        state, request = self.state, self.view.body
        assert isinstance(request, RequestVote), request
        granted = (
            f"gave {candidate} its {'pre-vote' if vote.pre_vote else 'vote'} in term {vote.term}"
        )
        if problem := self._reason_to_refuse(candidate, request, vote):
            raise Broken(Audit.VOTES, f"{granted}, although {problem}")

        before = self.view.before
        if not vote.pre_vote:
            self._timer_reset_at = state.now
        elif state.term == before.term and state.vote != before.vote:
            raise Broken(Audit.VOTES, f"{granted}, and recorded that as a vote")
        if not request.transfer:
            self._check_promise(granted)

    def _reason_to_refuse(self, candidate: str, request: RequestVote, vote: Vote) -> str | None:
        """Return why the node should not have granted ``vote``, if there is a reason."""
        state = self.state
        if (vote.term, vote.pre_vote) != (request.term, request.pre_vote):
            return f"the request was {request}"
        if request.last < state.log.last:
            return (
                f"its own log ends with {entry_at(state.log.last)}, and the candidate's with"
                f" {entry_at(request.last)}"
            )
        if vote.term <= state.recovery_term:
            return f"it may have voted in any term up to {state.recovery_term} on its lost disk"
        if vote.pre_vote and vote.term <= state.term:
            return f"it is in term {state.term} already"
        if vote.pre_vote and (state.is_leader or self._has_heard_from_leader(state.term)):
            return "it knows of a live leader"
        if not vote.pre_vote and (state.term, state.vote) != (vote.term, candidate):
            return f"it has recorded the vote {state.vote} in term {state.term}"
        return self._reason_to_abstain()

    def _check_campaign(self, request: RequestVote) -> None:
        asked = f"asked for {'pre-votes' if request.pre_vote else 'votes'} in term {request.term}"
        is_transfer = type(self.view.body) is TimeoutNow
        problem = self._reason_not_to_campaign(request, is_transfer=is_transfer)
        if problem:
            raise Broken(Audit.CAMPAIGNS, f"{asked}, although {problem}")

        # In a transfer, the leader has given up its lease, so the promise does not bind.
        if not is_transfer:
            self._check_promise(asked)

    def _reason_not_to_campaign(self, request: RequestVote, *, is_transfer: bool) -> str | None:
        state = self.state
        term = state.term + 1 if request.pre_vote else state.term
        if request.term != term or request.last != state.log.last:
            return (
                f"it is in term {state.term}, and its log ends with {entry_at(state.log.last)} and"
                f" not with {entry_at(request.last)}"
            )
        if state.disk_is_full:
            return "its disk is full"
        if request.transfer != is_transfer:
            return (
                f"its request says wrongly that this is {'not ' if is_transfer else ''}a transfer"
            )
        if request.pre_vote and self._has_heard_from_leader(state.term):
            return "it has heard from a live leader within its election time-out"
        return self._reason_to_abstain()

    def _check_election(self, before: Summary, after: Summary) -> None:
        """Audit the start of an election: a majority or the leader has asked for it."""
        body, began = self.view.body, f"began an election for term {after.term}"
        if type(body) is TimeoutNow:
            if body.term != after.term - 1:
                raise Broken(Audit.CAMPAIGNS, f"{began}, as the leader of term {body.term} asked")
            return
        supporters = {self.state.id} | self._supporters_of(after.term, pre_vote=True)
        if after.term != before.term + 1 or not is_majority(supporters, after.membership):
            raise Broken(
                Audit.CAMPAIGNS,
                f"{began} with the pre-votes of {describe_minority(supporters, after.membership)}",
            )

    def _check_victory(self, before: Summary, after: Summary) -> None:
        supporters = self._supporters_of(after.term, pre_vote=False)
        hard = self.view.durable.hard
        if (hard.term, hard.vote) == (after.term, self.state.id):
            supporters = supporters | {self.state.id}
        if not is_majority(supporters, before.membership):
            raise Broken(
                Audit.ELECTED,
                f"became the leader of term {after.term} with the durable votes of"
                f" {describe_minority(supporters, before.membership)}",
            )
        if after.last.term != after.term:
            raise Broken(Audit.ELECTED, f"began to lead term {after.term} without a first entry")

    def _supporters_of(self, term: int, *, pre_vote: bool) -> set[str]:
        if self._round is None or not self._round.is_for(term, pre_vote=pre_vote):
            return set()
        return self._round.supporters

    def _check_promise(self, action: str) -> None:
        if self._promised_at is not None:
            left_ns = self._promised_at + self.config.election_timeout_min_ns - self.state.now
            if left_ns > 0:
                raise Broken(
                    Audit.PROMISES,
                    f"{action}, although its promise to the leader, made at a heartbeat or implied"
                    f" by a restart, lasts for another {milliseconds(left_ns)}",
                )

    def _reason_to_abstain(self) -> str | None:
        if self.state.recovering:
            return "it has not yet recovered from the loss of its disk"
        return None if self.state.id in self.state.membership.voters else "it is not a voter"

    def _has_heard_from_leader(self, term: int) -> bool:
        """Return whether the node has heard from the leader of ``term`` within a time-out."""
        contact = self._gossip.leader_contact
        if contact is None or contact.term != term:
            return False
        return self.state.now - contact.at_ns < self.config.election_timeout_min_ns
