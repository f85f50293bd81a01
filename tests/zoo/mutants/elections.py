"""Planted bugs in terms, votes and elections."""

from __future__ import annotations

import random

from hearsay.base.names import NodeId
from hearsay.base.units import Nanos
from hearsay.system_under_test.gossip_raft.core.gossip.gossip import Gossip
from hearsay.system_under_test.gossip_raft.core.leadership.election import Elections
from hearsay.system_under_test.gossip_raft.core.messages import (
    GossipRecord,
    Message,
    Vote,
)
from hearsay.system_under_test.gossip_raft.core.node import Node
from hearsay.system_under_test.gossip_raft.core.replication.puller import Puller
from hearsay.system_under_test.gossip_raft.core.requests.reads import Reads
from hearsay.system_under_test.gossip_raft.core.requests.writes import Writes
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.core.types import (
    InvariantViolation,
    Position,
    RequestId,
    Term,
)
from hearsay.system_under_test.gossip_raft.runtime.planted_bugs import (
    BUGS,
    ComparesLogsByIndex,
    IgnoresTermsOfAnswers,
    VotesTwice,
)
from tests.zoo.mutant import Mutant, Need
from tests.zoo.patch import Patch, Patched


class VotesForAnyLog(Rules):
    """The node votes for any candidate, however old the candidate's log is.

    Mechanism: the log comparison of Raft 5.4.1 is missing, so a node that lags, or came back with
        an empty disk, is elected, and the others roll back to its log.
    Seen: the original implementation of gossip-Raft.
    Needs: a follower that lags, and an election.
    Revealed by: leader completeness; lost writes.
    """

    def log_is_up_to_date(self, candidate_last: Position, own_last: Position) -> bool:
        del candidate_last, own_last
        return True


def _announced_term(message: Message) -> Term | None:
    own = (r for r in message.gossip if r.node == message.source and r.leader == r.node)
    return next((record.term for record in own), None)


class AcceptsLowerTerms(Patched):
    """The node follows anyone who claims to lead, even in a term that is over.

    Mechanism: the term of every claim is adopted, even if it is lower than the node's own.
    Seen: the original implementation of gossip-Raft.
    Needs: a leader that was cut off when the next one was elected.
    Revealed by: terms that go back; two leaders.
    """

    def highest_term_seen(self, message: Message) -> Term:
        announced = _announced_term(message)
        return super().highest_term_seen(message) if announced is None else announced

    patches = (
        Patch(
            Node,
            "_handle_envelope",
            "seen_term > state.term",
            "seen_term > state.term or _announced_term(message) not in (None, state.term)",
            uses=(_announced_term,),
        ),
    )


class CountsStaleVotes(Rules):
    """The candidate counts every vote that arrives, whatever election it was given in.

    Mechanism: neither the term of an answer nor the request it belongs to is compared with the
        election under way.
    Seen: the original implementation of gossip-Raft, where a candidate's term changed during its
        election.
    Needs: delayed answers, and two elections of the same candidate.
    Revealed by: a leader that no majority elected.
    """

    def is_current_election(self, request: RequestId, first: RequestId) -> bool:
        del request, first
        return True

    def counts_vote(self, vote: Vote, term: Term) -> bool:
        del term
        return vote.granted


class KeepsLeading(Patched):
    """The leader goes on leading after it has voted for another candidate.

    Mechanism: it adopts the new term and keeps its role, so it appends entries in a term in which
        another node was elected.
    Seen: the original implementation of gossip-Raft.
    Needs: a candidate whose vote request reaches the leader.
    Revealed by: log matching; commits by a node that was not elected in the term.
    """

    patches = (
        Patch(
            Node,
            "_handle_envelope",
            "Role.FOLLOWER",
            "state.role if state.is_leader and type(message.body) is RequestVote"
            " else Role.FOLLOWER",
        ),
    )


class HeartbeatSkipsRole(Patched):
    """The leader takes the higher term of a heartbeat, and goes on leading in that term.

    Mechanism: heartbeats are answered outside the main loop, so that a slow disk delays no answer.
        The heartbeat handler changes the term while the main loop is handling a request. The entry
        for that request is then written with the term of another leader.
    Seen: hashicorp/raft issue 695, found by Antithesis.
    Needs: a leader that was cut off, and first learns of the new term from a heartbeat of the new
        leader.
    Revealed by: two entries with one term and one index; commits by a node that was not elected in
        the term.
    """

    patches = (
        Patch(
            Node,
            "_handle_envelope",
            "Role.FOLLOWER",
            "state.role if state.is_leader and type(message.body) is Heartbeat else Role.FOLLOWER",
        ),
    )


class NeverElectsAgain(Patched):
    """The nodes elect a leader once, at the beginning, and never again.

    Mechanism: nobody watches the leader after the first election.
    Seen: the original implementation of gossip-Raft.
    Needs: a leader that crashes or is cut off.
    Revealed by: a cluster that stays without a leader.
    """

    patches = (
        Patch(
            Elections,
            "tick",
            "self._begin_pre_vote()",
            "self._reset_election_timer() if state.term else self._begin_pre_vote()",
        ),
    )


class CampaignsWithoutPulling(Patched):
    """A node that keeps losing pre-votes does not pull, even if a neighbor has a longer log.

    Mechanism: only a node that knows a leader pulls, so this one stays behind and is refused every
        time. That does no harm while another node can win.
    Seen: plain Raft behaves like this (Ng, Haridi and Carbone, EuroSys 2023).
    Needs: a partition in which only a node that is behind reaches a majority.
    Revealed by: a stall that lasts as long as the partition.
    """

    patches = (
        Patch(
            Puller, "_may_pull", "role in _PULLING_ROLES", "leader not in (None, self._state.id)"
        ),
    )


class WaitsForAll(Rules):
    """The candidate wins only if every node votes for it.

    Mechanism: it waits for all votes where a majority would do.
    Seen: the original implementation of gossip-Raft, where cluster startup also waited for all
        nodes.
    Needs: one node that is down.
    Revealed by: a cluster that stays without a leader.
    """

    def wins_election(self, votes: int, voter_count: int) -> bool:
        return votes == voter_count


def _known(leader: NodeId | None) -> NodeId:
    if leader is None:
        raise InvariantViolation("cannot redirect the client: no leader is known")
    return leader


class CrashesWithoutLeader(Patched):
    """The node crashes on a client's request while it knows no leader.

    Mechanism: the code that names the leader to the client assumes that there is one.
    Seen: the original implementation of gossip-Raft.
    Needs: a request during an election.
    Revealed by: the node stops.
    """

    patches = (
        Patch(Reads, "on_read", "state.leader", "_known(state.leader)", uses=(_known,)),
        Patch(
            Writes,
            "_forward_or_redirect",
            "self._state.leader",
            "_known(self._state.leader)",
            uses=(_known,),
        ),
    )


class QuorumOffByOne(Rules):
    """The node treats half of the cluster as a majority.

    Mechanism: the quorum is rounded down, or computed from too small a cluster size, so two quorums
        may have no node in common.
    Seen: model checking; the original implementation of gossip-Raft, whose configuration had the
        wrong number of nodes.
    Needs: a partition.
    Revealed by: two leaders in a term; commits without a majority.
    """

    def quorum_size(self, voter_count: int) -> int:
        return max(1, voter_count // 2)


class BelievesOldGossip(Patched):
    """The node mistakes a repeated old gossip record for a sign of life.

    Mechanism: every mention of the leader postpones the election, not only a newer record, so nodes
        that gossip about a dead leader keep each other waiting.
    Needs: a leader that crashes.
    Revealed by: a cluster that stays without a leader.
    """

    patches = (
        Patch(Gossip, "_merge_digests", " or ours is theirs", ""),
        Patch(Gossip, "_merge_digests", "theirs.beat > ours.beat", "True"),
        Patch(
            Gossip,
            "_merge_digests",
            "] = theirs",
            "] = theirs if theirs.beat >= ours.beat else ours",
        ),
    )


class WaitsForFormerLeader(Rules):
    """The node postpones an election when it hears of a leader of an earlier term.

    Mechanism: it checks that somebody leads, but not in which term.
    Seen: butaneprotocol/oracles pull request 32.
    Needs: a deposed leader that keeps sending heartbeats because it does not know that it was
        deposed, and a successor that is down.
    Revealed by: a cluster without a leader for longer than timeouts allow.
    """

    def claims_leadership(self, record: GossipRecord, term: Term) -> bool:
        return record.term <= term and record.leader == record.node


class NoCheckQuorum(Rules):
    """The leader goes on leading without hearing from a majority.

    Mechanism: it steps down only for a higher term, which does not reach it.
    Seen: Howard & Abraham 2020 describe the outages that follow.
    Needs: a leader that is cut off.
    Revealed by: a leader without followers that accepts requests and answers none.
    """

    def has_active_quorum(self, contacts: int, voter_count: int) -> bool:
        del contacts, voter_count
        return True


class NoPreVote(Patched):
    """The node raises its term and campaigns as soon as its timeout is over.

    Mechanism: nothing asks first whether the election could be won, so a node that was cut off
        comes back with a higher term and deposes a healthy leader.
    Seen: Ongaro 2014, 9.6; etcd issue 9333.
    Needs: a node that is cut off for a while.
    Revealed by: needless elections.
    """

    patches = (Patch(Elections, "tick", "_begin_pre_vote", "_begin_election"),)


class AnyRequestPostpones(Patched):
    """The node restarts its election timeout for every vote request, even if it refuses the vote.

    Mechanism: the request itself is taken for a sign that somebody will lead.
    Needs: a candidate that cannot win but asks again and again.
    Revealed by: a cluster that stays without a leader.
    """

    # The patch moves the call out of both conditions.
    patches = (
        Patch(
            Elections,
            "on_request_vote",
            "        self._reset_election_timer()",
            "self._reset_election_timer()",
        ),
    )


class SameTimeout(Patched):
    """All nodes wait equally long before they campaign.

    Mechanism: the election timeout is not random, and no pre-vote gives way to another. So nodes
        that start together split the votes again and again.
    Seen: the Raft paper (5.2) explains why election time-outs must be random.
    Needs: nodes that start at the same time.
    Revealed by: a cluster that stays without a leader.
    """

    patches = (Patch(Elections, "on_request_vote", "self._gives_way_to(candidate)", "False"),)

    def election_timeout(self, shortest: Nanos, longest: Nanos, rng: random.Random) -> Nanos:
        del longest, rng
        return shortest


MUTANTS = (
    Mutant(
        name="vote-ignores-log",
        catalogue_ids=("S01",),
        summary="A node votes for candidates whose log is behind its own.",
        breaks=("leader completeness", "durability"),
        needs=(Need.ELECTION, Need.PARTITION),
        revealed_by=(
            "leader completeness",
            "election restriction",
            "acknowledged entries are kept",
            "in-node assertion",
        ),
        rules=VotesForAnyLog,
    ),
    Mutant(
        name="index-only-vote",
        catalogue_ids=("M08",),
        summary=BUGS["index-only-vote"].summary,
        breaks=("leader completeness", "durability"),
        needs=(
            Need.ELECTION,
            Need.FLAPPING,
            Need.DELAY,
        ),
        revealed_by=("leader completeness", "election restriction"),
        rules=ComparesLogsByIndex,
    ),
    Mutant(
        name="obeys-lower-term",
        catalogue_ids=("S07",),
        summary="A node follows a leader of a lower term, and goes back to that term.",
        breaks=("terms never go back", "election safety"),
        needs=(Need.ELECTION, Need.PARTITION),
        revealed_by=("terms never go back",),
        rules=AcceptsLowerTerms,
    ),
    Mutant(
        name="votes-twice",
        catalogue_ids=("S08",),
        summary=BUGS["votes-twice"].summary,
        breaks=("one vote a term", "election safety"),
        needs=(Need.ELECTION,),
        revealed_by=(
            "election safety",
            "one vote a term",
            "durable before acknowledged",
        ),
        rules=VotesTwice,
    ),
    Mutant(
        name="stale-votes",
        catalogue_ids=("S09", "R14"),
        summary="A candidate also counts votes from an earlier election.",
        breaks=("election safety",),
        needs=(
            Need.ELECTION,
            Need.DELAY_PAST_ELECTION,
        ),
        revealed_by=("elected by a majority",),
        rules=CountsStaleVotes,
    ),
    Mutant(
        name="keeps-leading",
        catalogue_ids=("S10",),
        summary="A leader adopts a candidate's higher term, but keeps leading.",
        breaks=("election safety", "log matching"),
        needs=(Need.ELECTION,),
        revealed_by=(
            "log matching",
            "entries come from leaders",
        ),
        rules=KeepsLeading,
    ),
    Mutant(
        name="heartbeat-skips-role",
        catalogue_ids=("N03",),
        summary="A leader adopts a heartbeat's higher term and goes on leading.",
        breaks=("election safety", "log matching"),
        needs=(Need.PAUSE,),
        revealed_by=(
            "commit rule",
            "log matching",
            "state-machine safety",
            "one committed log",
            "acknowledged entries are kept",
            "entries come from leaders",
        ),
        rules=HeartbeatSkipsRole,
    ),
    Mutant(
        name="answers-without-term",
        catalogue_ids=("S11",),
        summary=BUGS["answers-without-term"].summary,
        breaks=("linearizability",),
        needs=(
            Need.READS,
            Need.ELECTION,
            Need.DELAY_PAST_ELECTION,
        ),
        revealed_by=("linearizability",),
        rules=IgnoresTermsOfAnswers,
    ),
    Mutant(
        name="no-second-election",
        catalogue_ids=("S23",),
        summary="Nodes never start a second election, even if the leader fails.",
        breaks=("liveness",),
        needs=(Need.CRASH, Need.FAULT_FREE_PERIOD),
        revealed_by=("claim",),
        rules=NeverElectsAgain,
    ),
    Mutant(
        name="campaigns-without-pulling",
        summary="A node that is behind campaigns again and again, instead of pulling first.",
        breaks=("liveness",),
        needs=(Need.HUB, Need.FAULT_FREE_PERIOD),
        nodes_min=5,
        revealed_by=("claim",),
        rules=CampaignsWithoutPulling,
    ),
    Mutant(
        name="waits-for-all",
        catalogue_ids=("S24",),
        summary="A candidate wins only with the votes of all nodes.",
        breaks=("liveness",),
        needs=(Need.CRASH, Need.FAULT_FREE_PERIOD),
        revealed_by=("claim",),
        rules=WaitsForAll,
    ),
    Mutant(
        name="crashes-without-leader",
        catalogue_ids=("S27",),
        summary="A node crashes if a client's request arrives during an election.",
        breaks=("liveness",),
        needs=(Need.ELECTION,),
        revealed_by=(
            "in-node assertion",
            "claim",
        ),
        rules=CrashesWithoutLeader,
    ),
    Mutant(
        name="quorum-off-by-one",
        catalogue_ids=("M10", "S33"),
        summary="Nodes treat half of the cluster as a majority.",
        breaks=("election safety", "leader completeness"),
        needs=(Need.PARTITION,),
        revealed_by=(
            "commit rule",
            "leader completeness",
            "state-machine safety",
            "one committed log",
            "acknowledged entries are kept",
        ),
        rules=QuorumOffByOne,
    ),
    Mutant(
        name="old-gossip-postpones",
        catalogue_ids=("M16",),
        summary="Nodes postpone the election when they hear old gossip about a dead leader.",
        breaks=("liveness",),
        needs=(Need.CRASH, Need.FAULT_FREE_PERIOD),
        revealed_by=("claim",),
        rules=BelievesOldGossip,
    ),
    Mutant(
        name="former-leader-postpones",
        catalogue_ids=("M22",),
        summary="Nodes postpone an election when they hear from the leader of an earlier term.",
        breaks=("liveness",),
        needs=(Need.ELECTION, Need.ONE_WAY_PARTITION, Need.CRASH, Need.FAULT_FREE_PERIOD),
        nodes_min=5,
        revealed_by=("claim",),
        rules=WaitsForFormerLeader,
    ),
    Mutant(
        name="no-check-quorum",
        catalogue_ids=("R15",),
        summary="A leader keeps leading although it hears from no majority.",
        breaks=("liveness",),
        needs=(Need.PARTITION, Need.FAULT_FREE_PERIOD),
        revealed_by=("claim",),
        rules=NoCheckQuorum,
    ),
    Mutant(
        name="no-pre-vote",
        catalogue_ids=("R16",),
        summary="A node raises its term for an election that it cannot win.",
        breaks=("liveness",),
        needs=(Need.PARTITION, Need.FAULT_FREE_PERIOD),
        revealed_by=("claim",),
        rules=NoPreVote,
    ),
    Mutant(
        name="any-request-postpones",
        catalogue_ids=("R17",),
        summary="Nodes reset their election timer even when they refuse a vote request.",
        breaks=("liveness",),
        needs=(Need.CRASH, Need.PARTITION, Need.FAULT_FREE_PERIOD),
        nodes_min=5,
        revealed_by=("claim",),
        rules=AnyRequestPostpones,
    ),
    Mutant(
        name="same-timeout",
        catalogue_ids=("R18",),
        summary="All nodes wait equally long before they campaign.",
        breaks=("liveness",),
        needs=(Need.FAULT_FREE_PERIOD,),
        revealed_by=("claim",),
        rules=SameTimeout,
    ),
)
