"""Planted bugs in compaction and snapshots."""

from __future__ import annotations

from hearsay.system_under_test.gossip_raft.core.log.digest import log_digest
from hearsay.system_under_test.gossip_raft.core.node import Node
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.core.state import NodeState
from hearsay.system_under_test.gossip_raft.core.state_machine import StateMachine
from hearsay.system_under_test.gossip_raft.core.types import (
    LogIndex,
    Position,
)
from tests.zoo.mutant import Mutant, Need
from tests.zoo.patch import Patch, Patched


def _snapshot_at(index: str) -> tuple[Patch, ...]:
    """Return patches that label snapshots with ``index``, in which {0} is the node's state."""
    return (
        Patch(
            Node,
            "_snapshot_if_due",
            "state.applied_index == self._snapshot_checked_at_index",
            "False",
        ),
        Patch(Node, "_snapshot_is_due", "state.applied_index", index.format("state")),
        Patch(
            NodeState,
            "take_snapshot",
            "self.log.position_at(self.applied_index), self.applied_digest",
            f"_label(self, {index.format('self')})",
            uses=(_label,),
        ),
        # The node still keeps the entries that it has not applied.
        Patch(
            NodeState,
            "_replace_snapshot",
            "if base >",
            "if (base := min(base, self.applied_index)) >",
        ),
    )


def _label(state: NodeState, index: int) -> tuple[Position, int]:
    rest = state.log.entries_after(state.applied_index, index - state.applied_index)
    return state.log.position_at(index), log_digest(rest, state.applied_digest)


class LabelsOneAhead(Patched):
    """The node labels a snapshot with the index after the last entry in it.

    Mechanism: the last applied index is confused with the next index to apply.
    Needs: compaction while the next entry is in the log, then a restart or a follower far behind.
    Revealed by: a snapshot that differs from the result of replaying the log; an entry that one
        node never applied.
    """

    patches = _snapshot_at("min({0}.applied_index + 1, {0}.log.last.index)")


class CompactsBeyondCommit(Patched):
    """The node compacts all of its log, committed or not.

    Mechanism: the node compacts up to its last entry instead of its last applied entry.
    Needs: a leader in a minority, and a small snapshot threshold.
    Revealed by: a snapshot of uncommitted entries, which the node takes for committed after a
        restart.
    """

    patches = _snapshot_at("{0}.log.last.index")


class LeavesOutSessions(Patched):
    """The node takes snapshots without the table of sessions.

    Mechanism: only keys and values are treated as state.
    Needs: a node that loads a snapshot (after a restart, or because it is far behind), and then a
        repeated request.
    Revealed by: a request that takes effect twice; states that differ between nodes.
    """

    patches = (Patch(StateMachine, "image", "self._answers", "{}"),)


class InstallsOlder(Rules):
    """The node installs every snapshot that arrives, even one older than its own state.

    Mechanism: nothing compares the snapshot with the commit index.
    Seen: openraft pull request 560; NuRaft pull request 407, found by Jepsen tests.
    Needs: a repeated or delayed chunk.
    Revealed by: a commit index that goes back.
    """

    def installs_snapshot(self, snapshot: Position, commit: LogIndex) -> bool:
        del snapshot, commit
        return True


class LeavesOutMembership(Patched):
    """The node takes snapshots without the membership.

    Mechanism: after a restart the members are those of the configuration file again, because the
        entries that changed them are compacted.
    Seen: SwarmKit pull request 238.
    Needs: a membership change, compaction and a restart.
    Revealed by: nodes that disagree on who the voters are; two quorums without a common node.
    """

    patches = (
        Patch(
            NodeState,
            "take_snapshot",
            "self.memberships.at(position.index)",
            "Membership(self.config.members)",
        ),
    )


class LeavesOutLastChange(Patched):
    """The node stores the old membership in a snapshot whose last entry is a membership change.

    Mechanism: the snapshot is taken as soon as an entry is applied, and the membership that the
        entry names is noted only afterwards.
    Seen: dragonboat; MatrixOne pull request 23279.
    Needs: a snapshot right after a membership change, and a restart.
    Revealed by: nodes that disagree on who the voters are; two quorums without a common node.
    """

    patches = (Patch(NodeState, "take_snapshot", ".at(position.index)", ".at(position.index - 1)"),)


class KeepsConflictingLog(Rules):
    """The node installs a snapshot, but keeps a log that conflicts with the snapshot.

    Mechanism: say the snapshot ends with entry 9 of term 3, and the node keeps its own entry 9 of
        term 2. The leader's entry 10 does not fit onto that, so the node tries to truncate its log.
        But the snapshot has marked index 9 as committed.
    Seen: hashicorp/raft issue 697, found by Antithesis.
    Needs: a node whose log ends in many uncommitted entries, and compaction.
    Revealed by: a node that stops itself rather than truncate below its commit index. (In
        hashicorp/raft, the node fetched the snapshot again and again.)
    """

    def keeps_log(self, snapshot: Position, found: Position | None) -> bool:
        del snapshot
        return found is not None


class KeepsUncommittedMembership(Patched):
    """The node keeps an uncommitted membership change after a snapshot has replaced its log.

    Mechanism: the uncommitted entry has a higher index than the entry that set the snapshot's
        membership, so it looks newer, although the snapshot has replaced it.
    Seen: openraft issue 1808.
    Needs: a leader that is cut off with a membership change of its own, and compaction.
    Revealed by: nodes that disagree on who the voters are; two quorums without a common node.
    """

    patches = (
        Patch(
            NodeState,
            "install_snapshot",
            "reset(snapshot.membership",
            "reset(snapshot.membership if self.memberships.current_index <= self.commit_index\n"
            " else self.memberships.current",
        ),
    )


class AppliesTwice(Patched):
    """The node labels a snapshot with an index that is one too low.

    Mechanism: the applied index is saved before the last entry is applied, so that entry is applied
        again after a restart.
    Seen: etcd 3.5, issue 13766: the applied index was not saved together with the state.
    Needs: compaction and a restart.
    Revealed by: a snapshot that differs from the result of replaying the log.
    """

    patches = _snapshot_at("max({0}.applied_index - 1, 0)")


MUTANTS = (
    Mutant(
        name="snapshot-index-ahead",
        catalogue_ids=("R05",),
        summary="A node labels a snapshot with an index that is one too high.",
        breaks=("a snapshot equals the replayed log", "durability"),
        needs=(
            Need.COMPACTION,
            Need.CRASH,
        ),
        revealed_by=(
            "recovery",
            "a snapshot equals the replayed log",
        ),
        rules=LabelsOneAhead,
    ),
    Mutant(
        name="sessions-not-in-snapshot",
        catalogue_ids=("R06", "M21"),
        summary="A node leaves the table of client sessions out of its snapshots.",
        breaks=("exactly once",),
        needs=(
            Need.COMPACTION,
            Need.CRASH,
            Need.POWER_LOSS,
            Need.RETRIES,
        ),
        revealed_by=(
            "exactly once",
            "linearizability",
        ),
        rules=LeavesOutSessions,
    ),
    Mutant(
        name="older-snapshot-installed",
        catalogue_ids=("R09",),
        summary="A node installs a snapshot that is older than its own state.",
        breaks=("commit points never go back",),
        needs=(
            Need.COMPACTION,
            Need.DUPLICATION,
        ),
        revealed_by=("commit points never go back",),
        rules=InstallsOlder,
    ),
    Mutant(
        name="compacts-beyond-commit",
        catalogue_ids=("R10",),
        summary="A node compacts its log beyond the commit point.",
        breaks=("leader completeness", "one committed log"),
        needs=(
            Need.COMPACTION,
            Need.PARTITION,
        ),
        revealed_by=(
            "commit rule",
            "one committed log",
            "recovery",
            "a snapshot equals the replayed log",
            "in-node assertion",
        ),
        rules=CompactsBeyondCommit,
    ),
    Mutant(
        name="membership-not-in-snapshot",
        catalogue_ids=("R07",),
        summary="A node leaves the membership out of its snapshots.",
        breaks=("election safety",),
        needs=(
            Need.MEMBERSHIP,
            Need.COMPACTION,
            Need.CRASH,
            Need.POWER_LOSS,
        ),
        revealed_by=(
            "leader completeness",
            "state-machine safety",
            "one committed log",
            "acknowledged entries are kept",
            "one membership change at a time",
        ),
        rules=LeavesOutMembership,
    ),
    Mutant(
        name="snapshot-lacks-last-change",
        catalogue_ids=("N17",),
        summary="A snapshot taken right after a membership change stores the old membership.",
        breaks=("election safety",),
        needs=(
            Need.MEMBERSHIP,
            Need.COMPACTION,
            Need.CRASH,
            Need.LOW_LOAD,
        ),
        revealed_by=(
            "leader completeness",
            "state-machine safety",
            "one committed log",
            "acknowledged entries are kept",
            "one membership change at a time",
        ),
        rules=LeavesOutLastChange,
    ),
    Mutant(
        name="keeps-conflicting-log",
        catalogue_ids=("N05",),
        summary="A node installs a snapshot, but keeps a log that conflicts with it.",
        breaks=("liveness",),
        needs=(
            Need.COMPACTION,
            Need.FLAPPING,
        ),
        revealed_by=("in-node assertion",),
        rules=KeepsConflictingLog,
    ),
    Mutant(
        name="keeps-uncommitted-membership",
        catalogue_ids=("N08",),
        summary="A node keeps an uncommitted membership change when a snapshot replaces its log.",
        breaks=("election safety", "leader completeness"),
        needs=(
            Need.MEMBERSHIP,
            Need.COMPACTION,
            Need.FLAPPING,
            Need.OVERLAPPING_FAULTS,
        ),
        nodes_min=4,
        revealed_by=(
            "leader completeness",
            "state-machine safety",
            "one committed log",
            "acknowledged entries are kept",
            "one membership change at a time",
        ),
        rules=KeepsUncommittedMembership,
    ),
    Mutant(
        name="applies-twice",
        catalogue_ids=("R11",),
        summary="A node applies the last entry of a snapshot again after a restart.",
        breaks=("exactly once", "a snapshot equals the replayed log"),
        needs=(
            Need.COMPACTION,
            Need.CRASH,
        ),
        revealed_by=(
            "recovery",
            "a snapshot equals the replayed log",
        ),
        rules=AppliesTwice,
    ),
)
