"""Planted bugs in asking for votes, giving them and remembering them."""

from __future__ import annotations

from hearsay.base.names import NodeId
from hearsay.system_under_test.gossip_raft.core.gossip.gossip import Gossip
from hearsay.system_under_test.gossip_raft.core.leadership.election import Elections
from hearsay.system_under_test.gossip_raft.core.messages import RequestVote
from hearsay.system_under_test.gossip_raft.core.node import Node
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.core.types import Position, RequestId, Term
from tests.zoo.mutant import Mutant, Need
from tests.zoo.patch import Patch, Patched


class AsksBeforeSync(Patched):
    """The candidate asks for votes before its new term and its last log entry are on disk.

    Mechanism: the candidate sends its requests, crashes, and loses both the term and the entry.
        After the restart it campaigns in the same term again, with a shorter log, and counts a late
        vote that was given for the longer log. Votes are identified by their term alone, which is
        safe only if a candidate never reuses a term.
    Seen: etcd/raft issue 551.
    Needs: a candidate that crashes after it has asked, and a late answer.
    Revealed by: a log position that is reported before it is on disk; a leader that lacks committed
        entries.
    """

    patches = (
        Patch(
            Node,
            "take_ready",
            "persist = state.take_persist()",
            "asks = any(isinstance(body, RequestVote) for _, _, body in outbox.sends)\n"
            "        persist = None if asks else state.take_persist()",
        ),
    )

    def is_current_election(self, request: RequestId, first: RequestId) -> bool:
        del request, first
        return True


class TakesAdoptionForVote(Rules):
    """The node votes for a candidate as soon as it adopts the candidate's term.

    Mechanism: in openraft, term and vote are stored as one pair (term, candidate). A node that sees
        a higher pair in a vote request adopts the pair before comparing the logs, which amounts to
        a vote for that candidate. The pre-vote still compares the logs, so this matters only if the
        voter gets new entries between the pre-vote and the vote.
    Seen: openraft pull request 1220, databend pull request 16175.
    Needs: a contested election, while the previous leader still commits.
    Revealed by: leader completeness; lost writes.
    """

    def grants_vote(
        self,
        request: RequestVote,
        candidate: NodeId,
        term: Term,
        vote: NodeId | None,
        last: Position,
    ) -> bool:
        del last
        return request.term == term and vote in {None, candidate}


class ForgetsVoteForLeader(Patched):
    """The node forgets whom it voted for as soon as it knows the leader.

    Mechanism: the vote is treated as election state, and cleared once there is a leader. A request
        of the same term that comes late gets a second vote.
    Seen: Camunda issue 5356.
    Needs: two candidates in one term, and a request that arrives after the election.
    Revealed by: two votes in one term. In Camunda that led to two leaders. In Hearsay it does not:
        the gossip sent with the second vote tells the candidate that there is a leader already, so
        it gives up.
    """

    patches = (
        Patch(Elections, "on_request_vote", "state.vote,", "None if state.leader else state.vote,"),
    )


class RefusesFormerLeader(Patched):
    """The followers do not notice that their leader has stepped down, and refuse all votes.

    Mechanism: a follower forgets its leader only for another leader or a new term. The followers
        still get messages from the former leader, so they do not campaign. When the former leader
        campaigns, they refuse even it, because they believe that they have a leader.
    Seen: hashicorp/raft pull request 605: two of three nodes ran, and nobody could lead.
    Needs: a leader that can send but not receive, and therefore steps down.
    Revealed by: no leader.
    """

    patches = (
        Patch(
            Elections,
            "on_gossip_record",
            "if state.rules.claims",
            "if (record.node, record.term) == (state.leader, state.term) or state.rules.claims",
        ),
        Patch(
            Gossip,
            "_merge_digests",
            "record.leader == node",
            "node in (record.leader, self._state.leader)",
        ),
    )


MUTANTS = (
    Mutant(
        name="asks-before-sync",
        catalogue_ids=("N06",),
        summary="A candidate asks for votes before its log and its term are on disk.",
        breaks=("leader completeness", "durability"),
        needs=(Need.ELECTION,),
        revealed_by=(
            "leader completeness",
            "terms never go back",
            "acknowledged entries are kept",
            "durable before acknowledged",
        ),
        rules=AsksBeforeSync,
    ),
    Mutant(
        name="adoption-is-a-vote",
        catalogue_ids=("N09",),
        summary="A node votes for any candidate with a higher term, without comparing logs.",
        breaks=("leader completeness", "durability"),
        needs=(Need.ELECTION, Need.FLAPPING, Need.DELAY),
        revealed_by=(
            "leader completeness",
            "election restriction",
            "acknowledged entries are kept",
        ),
        rules=TakesAdoptionForVote,
    ),
    Mutant(
        name="forgets-vote-for-leader",
        catalogue_ids=("N14",),
        summary="A node forgets its vote as soon as it learns who the leader is.",
        breaks=("one vote a term", "election safety"),
        needs=(
            Need.TRANSFER,
            Need.FLAPPING,
            Need.DELAY_PAST_ELECTION,
            Need.OVERLAPPING_FAULTS,
        ),
        revealed_by=("one vote a term",),
        found_by_random_runs=False,
        rules=ForgetsVoteForLeader,
    ),
    Mutant(
        name="refuses-former-leader",
        catalogue_ids=("N13",),
        summary="Nodes refuse all votes because they still believe in a leader that stepped down.",
        breaks=("liveness",),
        needs=(Need.ONE_WAY_PARTITION, Need.FAULT_FREE_PERIOD),
        revealed_by=("claim",),
        rules=RefusesFormerLeader,
    ),
)
