"""The members of the cluster, as the log states them (Ongaro 2014, chapter 4)."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Final

from hearsay.base.names import NodeId
from hearsay.system_under_test.gossip_raft.core.messages import Status
from hearsay.system_under_test.gossip_raft.core.types import (
    Entry,
    LogIndex,
    Membership,
    SetMembership,
)

INITIAL_INDEX: Final = LogIndex(0)


class MembershipHistory:
    """The history of memberships in one log, determined only by its entries.

    1. The latest membership in the log applies, committed or not (Ongaro 2014, 4.1).
    2. If its entry is truncated, the previous membership applies again.
    3. Entries in a snapshot are never truncated, so only the last membership among them is kept.
    """

    def __init__(
        self, initial: Membership, entries: Iterable[Entry], base: LogIndex = INITIAL_INDEX
    ) -> None:
        """Start with the membership ``initial`` at index ``base``, then replay ``entries``."""
        self._history = [(base, initial)]
        """Pairs of (log index, the membership in force from there on), oldest first."""
        for entry in entries:
            self.append(entry)

    @property
    def current(self) -> Membership:
        return self._history[-1][1]

    @property
    def current_index(self) -> LogIndex:
        """Return the log index of the entry or snapshot that set the current membership.

        The index is 0 for the membership with which the cluster began.
        """
        return self._history[-1][0]

    def at(self, index: LogIndex) -> Membership:
        """Return the membership as of ``index``, which must not be in the compacted log."""
        return next(membership for since, membership in reversed(self._history) if since <= index)

    def append(self, entry: Entry) -> bool:
        """Note that ``entry`` was appended to the log; return whether it changed the membership."""
        for command in entry.commands:
            if isinstance(command, SetMembership):
                self._history.append((entry.index, command.membership))
                return True
        return False

    def truncate(self, keep: LogIndex) -> bool:
        """Undo the changes after index ``keep``; return whether there were any."""
        before = len(self._history)
        while self._history[-1][0] > keep:
            self._history.pop()
        return len(self._history) != before

    def compact(self, base: LogIndex) -> None:
        """Forget all memberships that were in force only before ``base``."""
        while len(self._history) > 1 and self._history[1][0] <= base:
            del self._history[0]

    def reset(self, membership: Membership, base: LogIndex) -> bool:
        """Forget all earlier memberships, and start over with ``membership`` at index ``base``.

        Return whether that changed the membership in force.
        """
        before = self.current
        self._history = [(base, membership)]
        return membership != before


def with_learner(membership: Membership, node: NodeId, address: str) -> Membership:
    return Membership(
        membership.voters,
        (*membership.learners, node),
        (*membership.addresses, (node, address)),
    )


def with_promoted(membership: Membership, learner: NodeId) -> Membership:
    return Membership(
        (*membership.voters, learner),
        tuple(node for node in membership.learners if node != learner),
        membership.addresses,
    )


def without_member(membership: Membership, removed: NodeId) -> Membership:
    return Membership(
        tuple(node for node in membership.voters if node != removed),
        tuple(node for node in membership.learners if node != removed),
        tuple((node, address) for node, address in membership.addresses if node != removed),
    )


def non_members(nodes: Iterable[NodeId], statuses: Collection[Status]) -> tuple[NodeId, ...] | None:
    """Return which of ``nodes`` are not members, judging by ``statuses``; ``None`` if undecided.

    Return ``()`` if every status lists all of ``nodes`` as members. Otherwise ask the leader of the
    highest term, once its whole log is committed, including an entry of that term. Until then
    return ``None``, because a membership change may still be committed or undone.
    """
    expected = tuple(nodes)
    if statuses and all(set(expected) <= set(status.membership.members) for status in statuses):
        return ()

    highest_term = max((status.term for status in statuses), default=None)
    for status in statuses:
        is_leader = status.role == "leader" and status.term == highest_term
        # A new leader may lack a change that its predecessor began.  Only once it has committed an
        # entry of its own term can no other leader bring that change back.
        has_committed_all = status.last == status.commit and status.commit.term == status.term
        if is_leader and has_committed_all:
            return tuple(node for node in expected if node not in status.membership.members)
    return None


def quorum_loss_reason(
    node: NodeId,
    memberships: Iterable[Membership],
    healthy: Collection[NodeId],
    *,
    stays_member: bool,
) -> str | None:
    """Return why wiping or removing ``node`` is unsafe, or ``None`` if it is safe.

    It is safe if a majority of the voters would still be running with all their data, whichever
    learners are promoted.

    Args:
        node: The node to wipe or remove.
        memberships: The membership as each running node sees it; all of them are checked.
        healthy: The nodes that are running and have lost no data.
        stays_member: True if the node loses its disk but stays a member; false if it is removed.
    """
    spared = set(healthy) - {node}
    for membership in memberships:
        # A learner may become a voter at any moment.  If n2 is the only voter, and the learner n0
        # loses its disk just after it has caught up, n2 still promotes it.  Neither can then lead.
        voters = [*membership.voters, *(one for one in membership.learners if one not in spared)]
        survivors = [voter for voter in voters if voter in spared]
        new_voters = [voter for voter in voters if stays_member or voter != node]
        if 2 * len(survivors) <= len(new_voters):
            others = f"only {', '.join(survivors)}" if survivors else "none"
            return (
                f"skipped: {others} of the other voters would still have all data, and a majority"
                " is needed"
            )
    return None
