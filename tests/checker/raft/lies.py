"""Ways to falsify one event of a trace (*lies*), each with the invariant that it violates."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from msgspec.structs import replace

from hearsay.checker.raft.violations import Invariant as Rule
from hearsay.histories.cluster.trace import (
    Answered,
    Appended,
    Applied,
    Booted,
    Committed,
    MembershipChanged,
    NodeEvent,
    Persisted,
    PositionSent,
    ReadServed,
    RoleChanged,
    SnapshotInstalled,
    SnapshotTaken,
    Stopped,
    TermAdopted,
    Truncated,
    Voted,
    VoteSent,
)
from tests.checker.raft.falsify import Lie, Moment, Replacement


def omitted(event: NodeEvent, here: Moment) -> Replacement:
    """Falsify the trace by deleting ``event``."""
    del event, here
    return ()


def restarts(event: Booted, here: Moment) -> bool:
    """Return whether the node boots with the term and the non-empty log that it last synced."""
    done = here.last(Persisted)
    return event.last_index > 0 and (event.term, event.last_index) == (done.term, done.last_index)


def was_needed(vote: VoteSent, here: Moment) -> bool:
    """Return whether the candidate would not have won without this vote."""
    voters = {
        there.node
        for there, sent_vote in here.all(VoteSent)
        if (sent_vote.term, sent_vote.candidate) == (vote.term, vote.candidate)
    }
    sent_vote = sum(
        there.node == here.node
        and (sent_vote.term, sent_vote.candidate) == (vote.term, vote.candidate)
        for there, sent_vote in here.all(VoteSent)
    )
    won = any(
        led.role == "leader" and (led.term, there.node) == (vote.term, vote.candidate)
        for there, led in here.all(RoleChanged)
    )
    return (
        won and sent_vote == 1 and len(voters | {vote.candidate}) == len(here.run.traces) // 2 + 1
    )


def commits_what_it_found(event: RoleChanged, here: Moment) -> Replacement:
    """Add a false event after an election: the new leader commits the entries that it inherited."""
    found = here.last(Persisted)
    return event, Committed(event.at, found.last_index, found.last_term, event.term)


def rivals(event: Answered, here: Moment) -> list[str]:
    """Return the clients whose answer could be mixed up with ``event``.

    These are the other clients that had a write with the same sequence number answered.
    """
    return [
        other.client
        for _, other in here.all(Answered)
        if other.client != event.client and other.sequence == event.sequence
    ]


def is_shared(event: SnapshotTaken, here: Moment) -> bool:
    """Return whether another snapshot in the run covers the same entries as ``event``."""
    digests = [other.log_digest for _, other in here.all(SnapshotTaken)]
    digests += [other.log_digest for _, other in here.all(SnapshotInstalled)]
    return digests.count(event.log_digest) > 1


def holders(event: Appended, here: Moment) -> set[str]:
    """Return the nodes that ever appended an entry with the index and term of ``event``."""
    return {
        there.node
        for there, other in here.all(Appended)
        if (other.index, other.term) == (event.index, event.term)
    }


LIES: Final[Mapping[str, Lie[Any]]] = {
    "a node restarts under the number of its last start": Lie(
        Booted,
        Rule.RECOVERY,
        lambda e, here: replace(e, incarnation=here.last(Booted).incarnation),
        lambda e, here: restarts(e, here) and here.last(Persisted).at > here.last(Booted).at,
    ),
    "a node forgets its term when it restarts": Lie(
        Booted, Rule.TERMS, lambda e, _: replace(e, term=e.term - 1), restarts
    ),
    "a node restarts in a term that it never entered": Lie(
        Booted, Rule.RECOVERY, lambda e, _: replace(e, term=e.term + 1), restarts
    ),
    "a node forgets its vote when it restarts": Lie(
        Booted,
        Rule.RECOVERY,
        lambda e, _: replace(e, vote=None),
        lambda e, here: e.vote and restarts(e, here),
    ),
    "a node remembers a vote for another candidate when it restarts": Lie(
        Booted,
        Rule.RECOVERY,
        lambda e, here: replace(e, vote=here.other(e.vote)),
        lambda e, here: e.vote and restarts(e, here),
    ),
    "a node loses the last entry of its log when it restarts": Lie(
        Booted, Rule.RECOVERY, lambda e, _: replace(e, last_index=e.last_index - 1), restarts
    ),
    "a node finds its last entry in another term when it restarts": Lie(
        Booted, Rule.RECOVERY, lambda e, _: replace(e, last_term=e.last_term + 1), restarts
    ),
    "a node finds an altered entry in its log when it restarts": Lie(
        Booted, Rule.RECOVERY, lambda e, _: replace(e, log_digest=e.log_digest ^ 1), restarts
    ),
    "a node knows more to be committed after a restart than before": Lie(
        Booted, Rule.RECOVERY, lambda e, _: replace(e, commit_index=e.last_index + 1), restarts
    ),
    "a node forgets a voter when it restarts": Lie(
        Booted, Rule.MEMBERSHIP, lambda e, _: replace(e, members=e.members[1:]), restarts
    ),
    "a node restarts from a snapshot that it never had": Lie(
        Booted,
        Rule.RECOVERY,
        lambda e, _: replace(e, snapshot_index=e.snapshot_index + 1),
        restarts,
    ),
    "a node finds an altered snapshot when it restarts": Lie(
        Booted,
        Rule.SNAPSHOT,
        lambda e, _: replace(e, image_digest=e.image_digest ^ 1),
        lambda e, here: e.snapshot_index and restarts(e, here),
    ),
    "a node does not know that its disk was lost": Lie(
        Booted,
        Rule.RECOVERY,
        lambda e, _: replace(e, recovering=False),
        lambda e, _: e.recovering and not e.term,
    ),
    "a node takes its disk for lost although it is not": Lie(
        Booted,
        Rule.RECOVERY,
        lambda e, _: replace(e, recovering=True),
        lambda e, here: restarts(e, here) and not here.last(Booted).recovering,
    ),
    "a node restarts without saying so": Lie(
        Booted,
        Rule.STATE_MACHINE_SAFETY,
        omitted,
        lambda e, here: (
            restarts(e, here)
            and here.last(Applied).at > here.last(Booted).at
            and here.next(Applied).index <= here.last(Applied).index
        ),
    ),
    "a node goes on after it stopped": Lie(
        Persisted,
        Rule.RECOVERY,
        lambda e, _: (e, Stopped(e.at, "shut down")),
        lambda _, here: here.next(Persisted),
    ),
    "a node returns to an earlier term": Lie(
        TermAdopted, Rule.TERMS, lambda e, here: replace(e, term=here.last(Persisted).term - 1)
    ),
    "a node adopts a term in which no election was held": Lie(
        TermAdopted, Rule.TERM_BEGINS, lambda e, _: replace(e, term=e.term + 100)
    ),
    "a node claims to lead without having been elected": Lie(
        RoleChanged,
        Rule.ELECTED,
        lambda e, _: replace(e, role="leader"),
        lambda e, here: e.role == "follower" and here.last(RoleChanged).role != "leader",
    ),
    "a second node claims to lead the term": Lie(
        Persisted,
        Rule.ELECTION_SAFETY,
        lambda e, _: (e, RoleChanged(e.at, "leader", e.term)),
        lambda e, here: any(
            led.role == "leader" and led.term == e.term and there.node != here.node
            for there, led in here.all(RoleChanged)
        ),
    ),
    "a node becomes leader without having been a candidate": Lie(
        RoleChanged,
        Rule.ELECTED,
        lambda e, _: replace(e, role="pre_candidate"),
        lambda e, here: e.role == "candidate" and here.next(RoleChanged).role == "leader",
    ),
    "a node becomes a candidate of a term that it enters only later": Lie(
        RoleChanged,
        Rule.TERMS,
        lambda e, _: replace(e, term=e.term + 1),
        lambda e, _: e.role == "candidate",
    ),
    "a node leads without saying so": Lie(
        RoleChanged,
        Rule.COMMIT_RULE,
        omitted,
        lambda e, here: e.role == "leader" and here.next(Committed).leader_term == e.term,
    ),
    "a node votes for two candidates of a term": Lie(
        Voted, Rule.ONE_VOTE, lambda e, here: (e, replace(e, candidate=here.other(e.candidate)))
    ),
    "a node votes for one candidate and writes down another": Lie(
        Voted,
        Rule.ONE_VOTE,
        lambda e, here: replace(e, candidate=here.other(e.candidate)),
        lambda _, here: here.next(Persisted).vote,
    ),
    "a node votes in an earlier term": Lie(
        Voted, Rule.TERMS, lambda e, _: replace(e, term=e.term - 1)
    ),
    "a node votes for a candidate with an empty log": Lie(
        Voted,
        Rule.ELECTION_RESTRICTION,
        lambda e, _: replace(e, last_term=0, last_index=0),
        lambda e, here: e.candidate != here.node and here.last(Persisted).last_index,
    ),
    "a new leader reads before it has applied the older entries": Lie(
        ReadServed,
        Rule.FRESH_READS,
        lambda e, _: replace(e, index=e.index - 1, leader_term=e.leader_term + 1),
    ),
    "a node writes down a vote that it did not give": Lie(
        Voted, Rule.DURABLE_FIRST, omitted, lambda _, here: here.next(Persisted).vote
    ),
    "a node tells a candidate of a vote that another one got": Lie(
        VoteSent, Rule.ONE_VOTE, lambda e, here: replace(e, candidate=here.other(e.candidate))
    ),
    "a node tells of its vote before the sync": Lie(
        Voted, Rule.DURABLE_FIRST, lambda e, _: (e, VoteSent(e.at, e.term, e.candidate))
    ),
    "a node tells of a vote in a term that it has not entered": Lie(
        VoteSent, Rule.DURABLE_FIRST, lambda e, _: replace(e, term=e.term + 1)
    ),
    "a node leads although one vote was missing": Lie(VoteSent, Rule.ELECTED, omitted, was_needed),
    "a node appends an entry and leaves out an index": Lie(
        Appended, Rule.NO_GAPS, lambda e, _: replace(e, index=e.index + 1)
    ),
    "a node appends an entry twice": Lie(Appended, Rule.NO_GAPS, lambda e, _: (e, e)),
    "a node leaves out an entry": Lie(
        Appended,
        Rule.NO_GAPS,
        omitted,
        lambda e, here: here.next(Persisted).last_index > e.index,
    ),
    "an entry has another content on one node": Lie(
        Appended,
        Rule.LOG_MATCHING,
        lambda e, _: replace(e, digest=e.digest ^ 1),
        lambda e, here: len(holders(e, here)) > 1,
    ),
    "an entry has another term on one node": Lie(
        Appended,
        Rule.LOG_MATCHING,
        lambda e, _: replace(e, term=e.term + 1),
        lambda e, here: (
            here.next(Persisted).last_index > e.index
            and len(holders(here.next(Appended), here)) > 1
        ),
    ),
    "a follower forges an entry": Lie(
        Appended,
        Rule.FROM_LEADERS,
        lambda e, _: (e, replace(e, index=e.index + 1, digest=e.digest ^ 1)),
        lambda e, here: (
            not here.leads and all(other.index <= e.index for _, other in here.all(Appended))
        ),
    ),
    "a node truncates what it knows to be committed": Lie(
        Truncated,
        Rule.COMMITTED_KEPT,
        lambda e, here: replace(e, from_index=here.last(Committed).index),
    ),
    "a node truncates what its leader commits": Lie(
        Appended,
        Rule.COMMITTED_KEPT,
        lambda e, _: (e, Truncated(e.at, e.index)),
        lambda e, here: (
            not here.leads
            and any(c.leader_term == e.term and c.index >= e.index for _, c in here.all(Committed))
        ),
    ),
    "a node truncates more than it says": Lie(
        Truncated,
        Rule.DURABLE_FIRST,
        lambda e, _: replace(e, from_index=e.from_index + 1),
        lambda e, here: here.next(Persisted).last_index < e.from_index,
    ),
    "a node truncates its log without saying so": Lie(
        Truncated,
        Rule.DURABLE_FIRST,
        omitted,
        lambda e, here: here.next(Persisted).last_index < e.from_index,
    ),
    "a leader truncates its log": Lie(
        Appended,
        Rule.LEADER_APPEND_ONLY,
        lambda e, _: (e, Truncated(e.at, e.index)),
        lambda _, here: here.leads,
    ),
    "a node writes down an earlier term": Lie(
        Persisted,
        Rule.TERMS,
        lambda e, _: replace(e, term=e.term - 1),
        lambda e, here: here.last(Persisted).term == e.term,
    ),
    "a node writes down a term that it has not entered": Lie(
        Persisted,
        Rule.TERMS,
        lambda e, _: replace(e, term=e.term + 1),
        lambda e, here: here.next(Persisted).term == e.term,
    ),
    "a node writes down a second vote": Lie(
        Persisted,
        Rule.ONE_VOTE,
        lambda e, here: replace(e, vote=here.other(e.vote)),
        lambda e, _: e.vote,
    ),
    "a node deletes its vote from its disk": Lie(
        Persisted,
        Rule.ONE_VOTE,
        lambda e, _: replace(e, vote=None),
        lambda e, here: (
            e.vote and here.last(Persisted).vote == e.vote and here.last(Persisted).term == e.term
        ),
    ),
    "a node writes down an entry that it does not have": Lie(
        Persisted, Rule.DURABLE_FIRST, lambda e, _: replace(e, last_index=e.last_index + 1)
    ),
    "a node writes down its last entry with another term": Lie(
        Persisted, Rule.DURABLE_FIRST, lambda e, _: replace(e, last_term=e.last_term + 1)
    ),
    "a node answers before the sync": Lie(
        Persisted,
        Rule.DURABLE_FIRST,
        omitted,
        lambda e, here: (
            here.next(PositionSent).last_index == e.last_index > here.last(Persisted).last_index
        ),
    ),
    "a node tells of an entry that is not on its disk": Lie(
        PositionSent, Rule.DURABLE_FIRST, lambda e, _: replace(e, last_index=e.last_index + 1)
    ),
    "a node tells of its last entry with another term": Lie(
        PositionSent, Rule.DURABLE_FIRST, lambda e, _: replace(e, last_term=e.last_term + 1)
    ),
    "a node tells a term that is not on its disk": Lie(
        PositionSent, Rule.DURABLE_FIRST, lambda e, _: replace(e, term=e.term + 1)
    ),
    "a node commits more than its log has": Lie(
        Committed, Rule.COMMIT_IN_LOG, lambda e, _: replace(e, index=e.index + 1_000)
    ),
    "a commit point goes back": Lie(
        Committed, Rule.COMMIT_POINTS, lambda e, _: (e, replace(e, index=e.index - 1))
    ),
    "a node commits an entry of another term": Lie(
        Committed, Rule.COMMIT_IN_LOG, lambda e, _: replace(e, term=e.term + 1)
    ),
    "a follower commits by counting": Lie(
        Committed,
        Rule.COMMIT_RULE,
        lambda e, _: replace(e, leader_term=e.term),
        lambda e, here: e.leader_term is None and not here.leads,
    ),
    "a leader commits entries of an earlier term by counting": Lie(
        RoleChanged,
        Rule.COMMIT_RULE,
        commits_what_it_found,
        lambda e, here: e.role == "leader" and here.last(Persisted).last_index,
    ),
    "a leader commits without a quorum": Lie(
        Appended,
        Rule.COMMIT_RULE,
        lambda e, _: (e, Committed(e.at, e.index, e.term, e.term)),
        lambda e, here: here.leads and len(holders(e, here)) <= len(here.run.traces) // 2,
    ),
    "nobody decides on a commit of which all are told": Lie(
        Committed,
        Rule.COMMIT_RULE,
        lambda e, _: replace(e, leader_term=None),
        lambda e, here: (
            e.leader_term is not None
            and all(
                other is e or other.leader_term is None or other.index < e.index
                for _, other in here.all(Committed)
            )
        ),
    ),
    "a node commits what others never commit": Lie(
        Truncated,
        Rule.COMMITTED_AGREE,
        lambda e, here: (Committed(e.at, e.from_index, here.entry(e.from_index).term, None), e),
    ),
    "a node applies an entry before it is committed": Lie(
        Committed,
        Rule.APPLIED_COMMITTED,
        omitted,
        lambda e, here: here.next(Applied).index <= e.index,
    ),
    "a node skips an entry when it applies its log": Lie(
        Applied,
        Rule.STATE_MACHINE_SAFETY,
        omitted,
        lambda _, here: here.next(Applied),
    ),
    "a node applies an entry at the next index": Lie(
        Applied, Rule.STATE_MACHINE_SAFETY, lambda e, _: replace(e, index=e.index + 1)
    ),
    "a node applies an entry twice": Lie(Applied, Rule.STATE_MACHINE_SAFETY, lambda e, _: (e, e)),
    "a node applies an entry that is not in its log": Lie(
        Applied, Rule.APPLIED_COMMITTED, lambda e, _: replace(e, digest=e.digest ^ 1)
    ),
    "a node applies an entry of another term": Lie(
        Applied, Rule.APPLIED_COMMITTED, lambda e, _: replace(e, term=e.term + 1)
    ),
    "an entry has another result on one node": Lie(
        Applied, Rule.DETERMINISM, lambda e, _: replace(e, result_digest=e.result_digest ^ 1)
    ),
    "a client is answered before the commit": Lie(
        Appended, Rule.ACKNOWLEDGED_KEPT, lambda e, _: (e, Answered(e.at, e.index, e.term, "c", 1))
    ),
    "a client is answered before the entry is applied": Lie(
        Committed,
        Rule.ACKNOWLEDGED_KEPT,
        lambda e, _: (e, Answered(e.at, e.index, e.term, "c", 1)),
        lambda e, here: here.next(Applied).index <= e.index,
    ),
    "a client is answered with an entry that does not exist": Lie(
        Answered, Rule.ACKNOWLEDGED_KEPT, lambda e, _: replace(e, index=e.index + 1_000)
    ),
    "a client is answered with an entry of another term": Lie(
        Answered, Rule.ACKNOWLEDGED_KEPT, lambda e, _: replace(e, term=e.term + 1)
    ),
    "a client gets the answer of another one": Lie(
        Answered,
        Rule.EXACTLY_ONCE,
        lambda e, here: replace(e, client=rivals(e, here)[0]),
        rivals,
    ),
    "a client gets the answer of its next request": Lie(
        Answered,
        Rule.EXACTLY_ONCE,
        lambda e, _: replace(e, sequence=e.sequence - 1),
        lambda e, here: any(
            (other.client, other.sequence) == (e.client, e.sequence - 1)
            for _, other in here.all(Answered)
        ),
    ),
    "a snapshot has more entries than were applied": Lie(
        SnapshotTaken, Rule.SNAPSHOT, lambda e, _: replace(e, index=e.index + 1)
    ),
    "a snapshot ends in another term than the log": Lie(
        SnapshotTaken, Rule.SNAPSHOT, lambda e, _: replace(e, term=e.term + 1)
    ),
    "a snapshot is of another log": Lie(
        SnapshotTaken, Rule.SNAPSHOT, lambda e, _: replace(e, log_digest=e.log_digest ^ 1)
    ),
    "two nodes have different snapshots of one log": Lie(
        SnapshotTaken,
        Rule.SNAPSHOT,
        lambda e, _: replace(e, image_digest=e.image_digest ^ 1),
        is_shared,
    ),
    "a snapshot has another index when it is installed": Lie(
        SnapshotInstalled, Rule.SNAPSHOT, lambda e, _: replace(e, index=e.index + 1)
    ),
    "a snapshot has another term when it is installed": Lie(
        SnapshotInstalled, Rule.SNAPSHOT, lambda e, _: replace(e, term=e.term + 1)
    ),
    "a node installs a snapshot of a log that nobody had": Lie(
        SnapshotInstalled, Rule.SNAPSHOT, lambda e, _: replace(e, log_digest=e.log_digest ^ 1)
    ),
    "a snapshot changes on its way": Lie(
        SnapshotInstalled, Rule.SNAPSHOT, lambda e, _: replace(e, image_digest=e.image_digest ^ 1)
    ),
    "a node installs a snapshot that is older than its state": Lie(
        Committed,
        Rule.COMMIT_POINTS,
        lambda e, here: (e, replace(here.last(SnapshotInstalled), at=e.at)),
        lambda e, here: here.last(SnapshotInstalled).index < e.index,
    ),
    "a leader installs a snapshot": Lie(
        SnapshotTaken,
        Rule.LEADER_APPEND_ONLY,
        lambda e, _: (e, SnapshotInstalled(e.at, e.index, e.term, e.log_digest, e.image_digest)),
        lambda _, here: here.leads,
    ),
    "a node installs a snapshot without saying so": Lie(
        SnapshotInstalled,
        Rule.DURABLE_FIRST,
        omitted,
        lambda e, here: here.next(Persisted).last_index == e.index,
    ),
    "two nodes count different voters": Lie(
        MembershipChanged, Rule.MEMBERSHIP, lambda e, _: replace(e, voters=e.voters[1:])
    ),
    "a node counts voters that no entry of its log names": Lie(
        MembershipChanged, Rule.MEMBERSHIP, lambda e, _: replace(e, index=e.index + 1)
    ),
    "a leader changes the members before it has committed anything": Lie(
        Appended,
        Rule.MEMBERSHIP,
        lambda e, here: (e, MembershipChanged(e.at, e.index, here.voters[1:])),
        lambda e, here: here.leads and here.last(Appended).term < e.term,
    ),
    "a leader goes on counting the voters of before": Lie(
        MembershipChanged,
        Rule.MEMBERSHIP,
        omitted,
        lambda e, here: (
            e.voters != here.voters
            and here.next(Committed).leader_term
            and here.next(Committed).index >= e.index
        ),
    ),
}
