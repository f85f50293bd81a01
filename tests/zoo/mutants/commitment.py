"""Planted bugs in deciding what is committed."""

from __future__ import annotations

from collections.abc import Sequence

from hearsay.system_under_test.gossip_raft.core.messages import (
    GossipRecord,
)
from hearsay.system_under_test.gossip_raft.core.replication.puller import Puller
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.core.types import LogIndex, Position, Term
from hearsay.system_under_test.gossip_raft.runtime.planted_bugs import (
    BUGS,
    CommitsAlone,
    CommitsOldTerms,
    CountsAnyTerm,
)
from tests.zoo.mutant import Mutant, Need
from tests.zoo.patch import Patch, Patched


class GuardsSourceInstead(CountsAnyTerm, Patched):
    """The node refuses entries from a sync source in a lower term: a failed fix of CountsAnyTerm.

    Mechanism: as in CountsAnyTerm, nodes report their log positions to the leader without their
        term. The added check covers only the direct sync source. If that source is already in the
        new term, it can still pass on the deposed leader's entries.
    Seen: model checking; a model with only three nodes does not show the bug.
    Needs: five nodes, chaining and a partition.
    Revealed by: the same as CountsAnyTerm.
    """

    patches = (
        Patch(
            Puller,
            "on_pulled_entries",
            "if not state.rules.accepts_pulled",
            "if message.term < state.term or not state.rules.accepts_pulled",
        ),
    )


class BelievesAnyCommitPoint(Rules):
    """The node believes a commit point from gossip, even if its own log is on another branch.

    Mechanism: only the index is compared, so a divergent tail counts as committed.
    Seen: MongoDB SERVER-27123.
    Needs: a deposed leader that hears gossip before it has rolled back its divergent tail.
    Revealed by: state-machine safety; the node stops, since it would have to truncate below its
        commit index.
    """

    def advances_commit_from_gossip(self, own_last: Position, commit: Position) -> bool:
        del own_last, commit
        return True


class CommitsUncompared(Rules):
    """The node accepts any commit point from gossip whose index lies within its log.

    Mechanism: a former leader's log ends in uncommitted entries that the new leader lacks. The new
        leader's commit point arrives before the two logs were compared. Its index falls among those
        entries, so the node takes them for committed.
    Seen: rabbitmq/ra pull request 508.
    Needs: a deposed leader that hears gossip before it has rolled back its divergent tail.
    Revealed by: state-machine safety; the node stops, since it would have to truncate below its
        commit index.
    """

    def advances_commit_from_gossip(self, own_last: Position, commit: Position) -> bool:
        return own_last.index >= commit.index


class CommitsWholeBatches(Rules):
    """The leader counts a follower that holds part of a batch as if it held the whole batch.

    Mechanism: all entries of a batch share one identifier, so the leader cannot see that some are
        missing.
    Seen: the original implementation of gossip-Raft.
    Needs: batches that arrive in parts.
    Revealed by: a commit that no majority holds; leader completeness.
    """

    def commit_point_from_positions(
        self, positions: Sequence[Position], voter_count: int
    ) -> Position | None:
        commit_point = super().commit_point_from_positions(positions, voter_count)
        if commit_point is None:
            return None
        return max(position for position in positions if position.term == commit_point.term)


class CountsByIndex(Rules):
    """The leader counts a follower toward a commit by its last log index, ignoring the log's term.

    Mechanism: a follower whose log ends in uncommitted entries of another term is counted as if it
        held the leader's entries at those indexes.
    Seen: model checking, and random walks over a gossip model.
    Needs: a node with a long tail that was never committed, and a change of leaders.
    Revealed by: a commit that no majority holds; leader completeness.
    """

    def counts_toward_commit(self, record: GossipRecord, term: Term) -> bool:
        return record.term == term and not self.is_out_of_quorums(record)

    def commit_point_from_positions(
        self, positions: Sequence[Position], voter_count: int
    ) -> Position | None:
        quorum = self.quorum_size(voter_count)
        if len(positions) < quorum:
            return None
        return sorted(positions, key=lambda position: position.index, reverse=True)[quorum - 1]


class CommitsBeyondLog(Rules):
    """The follower adopts its source's commit index even beyond its own last entry.

    Mechanism: the commit index is not capped at the last entry (Raft, Figure 2, AppendEntries
        rule 5).
    Needs: a follower that gets its entries in small batches.
    Revealed by: the node stops, because its commit index is not in its log.
    """

    def commit_from_source(self, commit: LogIndex, last: LogIndex) -> LogIndex:
        del last
        return commit


class AppliesUncommitted(Rules):
    """The follower applies entries as they come, committed or not.

    Mechanism: whatever was pulled counts as committed, whatever the source's commit index.
    Seen: the original implementation of gossip-Raft.
    Needs: a leader cut off with entries that only one follower has.
    Revealed by: commits without a majority; state-machine safety; a node that stops itself rather
        than truncate applied entries.
    """

    def commit_from_source(self, commit: LogIndex, last: LogIndex) -> LogIndex:
        del commit
        return last


MUTANTS = (
    Mutant(
        name="minority-commit",
        catalogue_ids=("S03",),
        summary=BUGS["minority-commit"].summary,
        breaks=("durability", "linearizability", "state-machine safety"),
        needs=(Need.PARTITION,),
        revealed_by=(
            "commit rule",
            "leader completeness",
            "state-machine safety",
            "one committed log",
            "acknowledged entries are kept",
            "in-node assertion",
        ),
        rules=CommitsAlone,
    ),
    Mutant(
        name="counts-any-term",
        catalogue_ids=("S06", "M01", "M23"),
        summary=BUGS["counts-any-term"].summary,
        breaks=("leader completeness",),
        needs=(
            Need.ELECTION,
            Need.DELAY_PAST_ELECTION,
        ),
        revealed_by=(
            "commit rule",
            "leader completeness",
            "state-machine safety",
            "one committed log",
            "committed entries are never truncated",
            "acknowledged entries are kept",
        ),
        rules=CountsAnyTerm,
    ),
    Mutant(
        name="source-guard",
        catalogue_ids=("M02",),
        summary="A failed fix of counts-any-term: nodes just refuse sync sources in lower terms.",
        breaks=("leader completeness",),
        needs=(Need.PARTITION,),
        nodes_min=5,
        revealed_by=(
            "commit rule",
            "leader completeness",
            "state-machine safety",
            "one committed log",
            "committed entries are never truncated",
            "acknowledged entries are kept",
        ),
        rules=GuardsSourceInstead,
    ),
    Mutant(
        name="old-term-commit",
        catalogue_ids=("S05",),
        summary=BUGS["old-term-commit"].summary,
        breaks=("leader completeness",),
        needs=(
            Need.PARTITION,
            Need.CRASH,
            Need.SMALL_BATCHES,
        ),
        nodes_min=5,
        revealed_by=("state-machine safety",),
        rules=CommitsOldTerms,
    ),
    Mutant(
        name="any-branch-commit",
        catalogue_ids=("M03",),
        summary="A node adopts a commit point although its own entry at that index is different.",
        breaks=("state-machine safety",),
        needs=(Need.PARTITION,),
        revealed_by=(
            "commit rule",
            "state-machine safety",
            "one committed log",
            "in-node assertion",
        ),
        rules=BelievesAnyCommitPoint,
    ),
    Mutant(
        name="commits-uncompared",
        catalogue_ids=("N11",),
        summary="A former leader applies the new leader's commit index to its own divergent log.",
        breaks=("state-machine safety",),
        needs=(Need.PARTITION,),
        revealed_by=(
            "commit rule",
            "state-machine safety",
            "one committed log",
            "in-node assertion",
        ),
        rules=CommitsUncompared,
    ),
    Mutant(
        name="whole-batch-commit",
        catalogue_ids=("S18",),
        summary="The leader commits as if a follower with part of a batch had all of it.",
        breaks=("leader completeness", "durability"),
        needs=(Need.SMALL_BATCHES,),
        revealed_by=(
            "commit rule",
            "leader completeness",
            "state-machine safety",
            "one committed log",
            "acknowledged entries are kept",
        ),
        rules=CommitsWholeBatches,
    ),
    Mutant(
        name="index-only-count",
        catalogue_ids=("M09",),
        summary="The leader counts followers toward a commit by log index, ignoring entry terms.",
        breaks=("leader completeness", "durability"),
        needs=(
            Need.ELECTION,
            Need.PARTITION,
            Need.DELAY,
        ),
        revealed_by=("commit rule",),
        rules=CountsByIndex,
    ),
    Mutant(
        name="commit-beyond-log",
        catalogue_ids=("M04",),
        summary="A node adopts a commit point that lies beyond its own log.",
        breaks=("commit point within the log",),
        needs=(Need.SMALL_BATCHES,),
        revealed_by=("in-node assertion",),
        rules=CommitsBeyondLog,
    ),
    Mutant(
        name="applies-uncommitted",
        catalogue_ids=("S04", "R23"),
        summary="A follower applies entries before they are committed.",
        breaks=("state-machine safety", "linearizability"),
        needs=(
            Need.ELECTION,
            Need.PARTITION,
        ),
        revealed_by=(
            "commit rule",
            "state-machine safety",
            "one committed log",
        ),
        rules=AppliesUncommitted,
    ),
)
