"""Planted bugs in gossip and in pulling."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import replace

from msgspec import structs

from hearsay.system_under_test.gossip_raft.core.messages import GossipRecord
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.core.types import (
    NEVER,
    ClientId,
    Entry,
    LogIndex,
    Position,
    Raw,
    Session,
    Term,
)
from hearsay.system_under_test.gossip_raft.mutants.mutant import Mutant, Need
from hearsay.system_under_test.names import Nanos, NodeId


class MergesByField(Rules):
    """The node merges gossip records field by field, taking the greater value of each.

    Mechanism: the result states a position that never existed: the term of the new record with the
        index of the old one.
    Needs: a node that rolls back a long tail and pulls little of the new one.
    Revealed by: leader completeness; a committed entry lost. Random walks over a model missed it,
        but a directed schedule shows it.
    """

    def merge_records(self, old: GossipRecord, new: GossipRecord) -> GossipRecord:
        if (new.incarnation, new.counter) <= (old.incarnation, old.counter):
            return old
        term = Term(max(old.last.term, new.last.term))
        index = LogIndex(max(old.last.index, new.last.index))
        return structs.replace(new, last=Position(term, index))


class TruncatesOnMismatch(Rules):
    """The node truncates its log for any source that lacks its last entry.

    Mechanism: a mismatch is taken to mean that the node's own log diverged, although the source may
        only be behind.
    Seen: model checking.
    Needs: a source that lags.
    Revealed by: positions that were reported and then lost; the node stops, because it would
        truncate below its commit index (R20).
    """

    def may_truncate(self, own_last: Position, source_last: Position) -> bool:
        del own_last, source_last
        return True


class LeaderRollsBack(TruncatesOnMismatch):
    """The leader pulls entries and truncates its own log.

    Mechanism: it obeys an answer that it had asked for as a follower.
    Seen: model checking; the published RaftMongo.tla has no guard against it.
    Needs: a delayed answer of a source that is behind, and an election.
    Revealed by: the node stops, because a leader never truncates; leader append-only.
    """

    def may_pull(self, *, follows: bool) -> bool:
        del follows
        return True


class IgnoresIncarnation(Rules):
    """The node treats the record with the greater counter as the newer one, even across lives.

    Mechanism: a node that lost its disk restarts its counter, so its record from before the loss
        stays in the map and still counts towards commits.
    Needs: a wiped disk.
    Revealed by: a commit that no majority holds; leader completeness.
    """

    def merge_records(self, old: GossipRecord, new: GossipRecord) -> GossipRecord:
        return new if new.counter > old.counter else old


class PullsUnchecked(Rules):
    """The source sends the entries after an index, whatever entry the puller has there.

    Mechanism: only the index is compared, so different histories are joined together.
    Seen: the original implementation.
    Needs: a node with a tail of its own, and a change of leaders.
    Revealed by: log matching; state-machine safety.
    """

    def holds_what_is_asked(self, asked: Position, held: Position | None, *, matched: bool) -> bool:
        del asked, matched
        return held is not None


class NeverRollsBack(Rules):
    """The node never gives up its own tail.

    Mechanism: there is no rollback, so a node that diverged once never takes part again.
    Seen: the original implementation.
    Needs: a leader cut off with entries of its own.
    Revealed by: nodes that never converge.
    """

    def may_truncate(self, own_last: Position, source_last: Position) -> bool:
        del own_last, source_last
        return False


class TakesLastTwice(Rules):
    """The follower appends the last entry of every batch twice.

    Mechanism: the slice of entries that is pulled wrongly includes its end index.
    Seen: the original implementation.
    Needs: nothing.
    Revealed by: log matching; a write executed twice.
    """

    def entries_taken(self, entries: tuple[Entry, ...]) -> tuple[Entry, ...]:
        if not entries:
            return ()
        last = entries[-1]
        return (*entries, replace(last, index=LogIndex(last.index + 1)))


class FirstIndexIsNone(Rules):
    """The source refuses a follower that holds only the first entry, as if it had none.

    Mechanism: the first entry has the index 0 in a list, which Python takes for false, so the
        follower is refused.
    Seen: the original implementation.
    Needs: batches of one entry.
    Revealed by: nodes that never converge.
    """

    def holds_what_is_asked(self, asked: Position, held: Position | None, *, matched: bool) -> bool:
        number = asked.index - 1
        return bool(number) and super().holds_what_is_asked(asked, held, matched=matched)


class WrapsEmptyAnew(Rules):
    """The follower gives an empty entry a new identity when it pulls it.

    Mechanism: Python takes ``{}`` for false, so the entry is taken for one without an identity.
    Seen: the original implementation.
    Needs: a client that writes ``{}``.
    Revealed by: log matching.
    """

    def entries_taken(self, entries: tuple[Entry, ...]) -> tuple[Entry, ...]:
        return tuple(
            replace(entry, session=Session(ClientId("anew"), entry.index))
            if entry.commands == (Raw("{}"),)
            else entry
            for entry in entries
        )


class UnlimitedBatches(Rules):
    """The source answers a pull with its whole backlog.

    Mechanism: batches have no limit, so a long backlog outgrows the largest message, again and
        again.
    Seen: the original implementation; raft-grpc-transport pull request 9.
    Needs: a node that was away while much was written, and a transport that limits messages.
    Revealed by: a node that never converges.
    """

    def batch_limits(self, entries_max: int, bytes_max: int) -> tuple[int, int]:
        del entries_max, bytes_max
        return 2**40, 2**60


class TrustsOldMatch(Rules):
    """The source answers a held-back pull without checking that the two logs still match.

    Mechanism: a deposed leader still holds a follower's pull, and wakes when there are more
        entries. It does not compare the logs again, and sends the new leader's entries and commit
        point as if they followed the entries that it had sent as leader. (In Raft it sends them in
        its old term, so that the follower believes that it leads.)
    Seen: hashicorp/raft.
    Needs: five nodes; a leader that is deposed and catches up with its successor, while a follower
        that knows nothing of that waits for it.
    Revealed by: log matching; state-machine safety.
    """

    def ends_wait(self, asked: Position, last: Position, asker: Term, term: Term) -> bool:
        del asker, term
        return last.index > asked.index

    def holds_what_is_asked(self, asked: Position, held: Position | None, *, matched: bool) -> bool:
        return matched or super().holds_what_is_asked(asked, held, matched=matched)


class TakesNothingForMatch(Rules):
    """The source skips the log comparison if it has no entry at the puller's last index.

    Mechanism: the source cannot read the entry before the requested ones, and mistakes "no entry"
        for the beginning of the log, where there is nothing to compare. In openraft an error of the
        disk was the cause. Our nodes read their logs from memory, so here the cause is a puller
        whose log is longer than the source's: its tail counts as a part of the source's log.
    Seen: openraft issue 1795.
    Needs: a deposed leader with a longer tail.
    Revealed by: the commit rule; state-machine safety.
    """

    def holds_what_is_asked(self, asked: Position, held: Position | None, *, matched: bool) -> bool:
        return held is None or super().holds_what_is_asked(asked, held, matched=matched)


class WaitsForEver(Rules):
    """The follower waits for the answer to its pull for as long as it takes.

    Mechanism: the call has no deadline, and nothing else is begun before it ends. A peer that
        accepts it and stays silent, or a lost answer, stops the node for good.
    Seen: openraft issue 1810: one call held up the main loop.
    Needs: a lost message.
    Revealed by: nodes that never converge.
    """

    def pull_timeout(self, timeout: Nanos) -> Nanos:
        del timeout
        return NEVER

    def pull_patience(self, usual: Nanos | None, least: Nanos, most: Nanos) -> Nanos:
        del usual, least
        return most


class PullsInCircles(Rules):
    """The node pulls from nodes that are not ahead of it, even from those that pull from it.

    Mechanism: nodes that lost the leader choose each other, and see no reason to change.
    Seen: Schultz, TLA+ conference 2019: MongoDB.
    Needs: five nodes, of which two have no link to the leader.
    Revealed by: nodes that never converge.
    """

    def may_pull_from(self, *, pulls_from_us: bool) -> bool:
        del pulls_from_us
        return True

    def chooses_sync_source(
        self,
        own_last: Position,
        leader: GossipRecord | None,
        candidates: Collection[GossipRecord],
        distances: Mapping[NodeId, Nanos],
        lag_max: int,
    ) -> NodeId | None:
        del distances, lag_max
        if leader is not None:
            return leader.node
        enough = [record for record in candidates if record.last >= own_last]
        return min((record.node for record in enough), default=None)


MUTANTS = (
    Mutant(
        name="field-merge",
        ids=("M15",),
        summary="Nodes merge gossip records field by field instead of as a whole.",
        breaks=("leader completeness",),
        needs=(
            Need.PARTITION,
            Need.DELAY,
            Need.SMALL_BATCHES,
        ),
        revealed_by=(
            "state-machine safety",
            "one committed log",
        ),
        rules=MergesByField,
    ),
    Mutant(
        name="truncate-on-mismatch",
        ids=("M06", "R20"),
        summary="A node truncates its log because its source is behind.",
        breaks=("durability", "leader completeness"),
        needs=(
            Need.ELECTION,
            Need.DELAY,
            Need.WIPED_DISK,
            Need.CHAINS,
        ),
        revealed_by=("in-node assertion",),
        rules=TruncatesOnMismatch,
    ),
    Mutant(
        name="leader-rolls-back",
        ids=("M07",),
        summary="A leader truncates its log because of a late answer to its own pull.",
        breaks=("leader append-only",),
        needs=(
            Need.ELECTION,
            Need.DELAY,
            Need.WIPED_DISK,
            Need.CHAINS,
        ),
        revealed_by=("in-node assertion",),
        rules=LeaderRollsBack,
    ),
    Mutant(
        name="ignores-incarnation",
        ids=("M17",),
        summary="Nodes still count what a node reported before it lost its disk.",
        breaks=("leader completeness", "durability"),
        needs=(Need.CRASH, Need.PEACE),
        revealed_by=(
            "leader completeness",
            "acknowledged entries are kept",
        ),
        rules=IgnoresIncarnation,
    ),
    Mutant(
        name="unchecked-pull",
        ids=("S12",),
        summary="A source sends the entries after an index, whatever entry the puller has there.",
        breaks=("log matching", "state-machine safety"),
        needs=(
            Need.ELECTION,
            Need.PARTITION,
        ),
        revealed_by=(
            "commit rule",
            "log matching",
            "state-machine safety",
            "one committed log",
            "entries come from leaders",
        ),
        rules=PullsUnchecked,
    ),
    Mutant(
        name="no-rollback",
        ids=("S13", "R19"),
        summary="A node never drops uncommitted entries that the leader does not have.",
        breaks=("liveness",),
        needs=(
            Need.ELECTION,
            Need.PARTITION,
        ),
        revealed_by=("claim",),
        rules=NeverRollsBack,
    ),
    Mutant(
        name="last-entry-twice",
        ids=("S14",),
        summary="A follower appends the last entry of a batch twice.",
        breaks=("log matching", "exactly once"),
        revealed_by=(
            "commit rule",
            "log matching",
            "entries come from leaders",
        ),
        rules=TakesLastTwice,
    ),
    Mutant(
        name="first-index-is-none",
        ids=("S15",),
        summary="A source treats a follower that has only the first entry as if it had none.",
        breaks=("liveness",),
        needs=(Need.SMALL_BATCHES,),
        revealed_by=("claim",),
        rules=FirstIndexIsNone,
    ),
    Mutant(
        name="wraps-empty-anew",
        ids=("S16",),
        summary="A follower changes the client session of an empty entry when it copies it.",
        breaks=("log matching",),
        needs=(Need.EMPTY,),
        revealed_by=(
            "log matching",
            "entries come from leaders",
        ),
        rules=WrapsEmptyAnew,
    ),
    Mutant(
        name="unlimited-batch",
        ids=("S26",),
        summary="A source answers a pull with its whole backlog, however large.",
        breaks=("liveness",),
        needs=(
            Need.PARTITION,
            Need.OVERLOAD,
        ),
        revealed_by=("claim",),
        rules=UnlimitedBatches,
    ),
    Mutant(
        name="trusts-old-match",
        ids=("N02",),
        summary="A deposed leader answers a waiting pull without comparing the logs again.",
        breaks=("log matching", "state-machine safety"),
        needs=(Need.PARTITION, Need.DELAY),
        nodes_min=5,
        revealed_by=(
            "commit rule",
            "log matching",
            "state-machine safety",
            "one committed log",
            "entries come from leaders",
        ),
        rules=TrustsOldMatch,
    ),
    Mutant(
        name="nothing-to-compare",
        ids=("N10",),
        summary="A source assumes that the logs match if it has no entry at the puller's index.",
        breaks=("state-machine safety",),
        needs=(Need.ELECTION, Need.PARTITION),
        revealed_by=(
            "commit rule",
            "state-machine safety",
            "one committed log",
        ),
        rules=TakesNothingForMatch,
    ),
    Mutant(
        name="waits-for-ever",
        ids=("N16",),
        summary="A follower whose pull is not answered waits for the answer for ever.",
        breaks=("liveness",),
        needs=(Need.LOSS,),
        revealed_by=("claim",),
        rules=WaitsForEver,
    ),
    Mutant(
        name="source-circle",
        ids=("M05",),
        summary="Nodes cut off from the leader pull from each other instead of a node ahead.",
        breaks=("liveness",),
        needs=(Need.SHUNNED, Need.PEACE),
        nodes_min=5,
        revealed_by=("claim",),
        rules=PullsInCircles,
    ),
)
