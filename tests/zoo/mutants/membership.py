"""Planted bugs in membership changes and in transfers of leadership."""

from __future__ import annotations

from hearsay.base.names import NodeId
from hearsay.system_under_test.gossip_raft.core.messages import GossipRecord
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.core.state import NodeState
from hearsay.system_under_test.gossip_raft.core.types import LogIndex, Membership, Position, Term
from tests.zoo.mutant import Mutant, Need
from tests.zoo.patch import Patch, Patched


class ChangesBeforeOwnCommit(Rules):
    """A new leader changes the membership before it has committed an entry of its own term.

    Mechanism: this is Raft's membership change as first published. The majorities of two changes,
        begun by leaders of different terms, may have no node in common (Ongaro 2015).
    Needs: a change appended by a leader that is cut off, another change by its successor, and the
        first leader elected again.
    Revealed by: leader completeness; a committed entry truncated; two membership changes at a time.
    """

    def may_change_membership(self, commit: Position, term: Term) -> bool:
        del commit, term
        return True


class ChangesTwiceAtOnce(Rules):
    """The leader begins a membership change while another is not yet committed.

    Mechanism: together the two changes affect two servers, and the majorities before and after may
        have no node in common (Ongaro 2014, 4.1).
    Needs: two changes in quick succession, and a partition.
    Revealed by: two membership changes at a time; leader completeness.
    """

    def is_change_committed(self, change_index: LogIndex, commit: LogIndex) -> bool:
        del change_index, commit
        return True


class CountsTheRemoved(Rules):
    """The leader counts every node that answers, member or not.

    Mechanism: quorums are computed from the nodes heard, not from the membership in force.
    Seen: hashicorp/raft pull request 476.
    Needs: a removed node that still runs, and a partition.
    Revealed by: the commit rule; leader completeness; lost writes.
    """

    def counts_toward_quorum(self, node: NodeId, membership: Membership) -> bool:
        del node, membership
        return True


class StartsWithOldMembership(Patched):
    """The node restarts with the membership as of its stored commit point, which may be stale.

    Mechanism: a change of the membership takes effect when it is committed, but the commit point is
        saved only along with the next disk write. A node that restarts two membership changes
        behind can be elected by an old majority that does not overlap the current one.
    Seen: etcd/raft issue 558.
    Needs: five nodes, two changes in one batch, a crash right after it, and a partition.
    Revealed by: leader completeness; lost writes.
    """

    patches = (
        Patch(NodeState, "__init__", "memberships.current", "memberships.at(self.commit_index)"),
    )


class TransfersTooEarly(Rules):
    """The leader asks its successor to campaign before the successor has caught up.

    Mechanism: a transfer of leadership must wait until the successor's log is complete (Ongaro
        2014, 3.10). Here it does not, so the others refuse to vote, and nobody leads.
    Needs: a transfer under load to a lagging node.
    Revealed by: unavailability; writes under way are lost.
    """

    def may_transfer_to(self, record: GossipRecord | None, last: Position, term: Term) -> bool:
        del record, last, term
        return True


MUTANTS = (
    Mutant(
        name="changes-before-own-commit",
        catalogue_ids=("R12",),
        summary="A leader changes the membership before it has committed an entry of its term.",
        breaks=("leader completeness", "durability"),
        needs=(Need.MEMBERSHIP, Need.FLAPPING, Need.DELAY),
        revealed_by=(
            "leader completeness",
            "state-machine safety",
            "one committed log",
            "acknowledged entries are kept",
            "one membership change at a time",
        ),
        rules=ChangesBeforeOwnCommit,
    ),
    Mutant(
        name="removed-still-counted",
        catalogue_ids=("R13",),
        summary="Removed nodes still count towards majorities.",
        breaks=("leader completeness", "durability"),
        needs=(
            Need.MEMBERSHIP,
            Need.PARTITION,
        ),
        nodes_min=4,
        revealed_by=(
            "commit rule",
            "leader completeness",
            "state-machine safety",
            "one committed log",
            "acknowledged entries are kept",
        ),
        rules=CountsTheRemoved,
    ),
    Mutant(
        name="starts-with-old-membership",
        catalogue_ids=("N07",),
        summary="A restarted node uses the membership at its saved commit point, not the newest.",
        breaks=("leader completeness", "durability"),
        needs=(
            Need.MEMBERSHIP,
            Need.CRASH,
            Need.LOW_LOAD,
        ),
        nodes_min=5,
        revealed_by=(
            "leader completeness",
            "state-machine safety",
            "one committed log",
            "acknowledged entries are kept",
            "one membership change at a time",
        ),
        rules=StartsWithOldMembership,
    ),
    Mutant(
        name="transfer-to-behind",
        catalogue_ids=("R34",),
        summary="A leader hands over to a node that lacks its last entries.",
        breaks=("availability",),
        needs=(
            Need.TRANSFER,
            Need.FAULT_FREE_PERIOD,
        ),
        revealed_by=("claim",),
        rules=TransfersTooEarly,
    ),
    Mutant(
        name="two-changes-at-once",
        catalogue_ids=("R12",),
        summary="A leader begins a membership change before the previous one is committed.",
        breaks=("one membership change at a time", "election safety"),
        needs=(Need.MEMBERSHIP,),
        revealed_by=("one membership change at a time",),
        rules=ChangesTwiceAtOnce,
    ),
)
