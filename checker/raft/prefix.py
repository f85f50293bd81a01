"""A tree of log prefixes, which holds every log that any node ever had.

Equal prefixes are the same object.  So "these two logs agree up to index i" is one identity test,
whichever nodes they belong to and whenever they existed.
"""

from __future__ import annotations

from hearsay.checker.raft.log_digest import EMPTY_DIGEST, chain_digest
from hearsay.checker.raft.violations import TraceRef
from hearsay.checker.verdicts.log_diff import (
    ExcerptEntry,
    LabelledLog,
    LogDiff,
    diff_logs,
    excerpt_entry,
)
from hearsay.histories.cluster.trace import Appended


class Prefix:
    """A log up to and including one entry.  Compared by identity.

    Attributes:
        chain: The digest of the whole prefix (see ``chain_digest``).
        parent: The prefix that is one entry shorter. ``jump`` is an earlier one, for searches.
        child: The first prefix that extended this one. ``other_children`` has those that compete
            with it.
        seen: The first event that appended this entry.
        commit_term: The earliest term in which a leader committed this entry; None if none has.
        commit_seen: The event that shows that commit.
        truncated_term: None unless a node has truncated its log beginning with this entry. Then it
            is the term in which that node's log had ended (the highest, if several nodes did so).
        truncated_seen: The event that shows that truncation.
    """

    __slots__ = (
        "chain",
        "child",
        "commit_seen",
        "commit_term",
        "digest",
        "index",
        "jump",
        "other_children",
        "parent",
        "seen",
        "term",
        "truncated_seen",
        "truncated_term",
    )

    def __init__(
        self, parent: Prefix | None, term: int, digest: int, seen: TraceRef | None
    ) -> None:
        self.term = term
        self.digest = digest
        self.seen = seen
        self.child: Prefix | None = None
        self.other_children: list[Prefix] | None = None
        self.commit_term: int | None = None
        self.commit_seen: TraceRef | None = None
        self.truncated_term: int | None = None
        self.truncated_seen: TraceRef | None = None

        self.parent: Prefix
        self.jump: Prefix
        if parent is None:
            self.index, self.chain, self.parent, self.jump = 0, EMPTY_DIGEST, self, self
            return
        self.index = parent.index + 1
        self.chain = chain_digest(parent.chain, term, digest)
        self.parent = parent
        # Skew-binary jump pointers (Myers 1983): one per entry finds any ancestor in O(log n).
        near, far = parent.jump, parent.jump.jump
        self.jump = far if parent.index - near.index == near.index - far.index else parent


def empty_log() -> Prefix:
    """Return a new log without entries; all logs extended from it form one tree of prefixes."""
    return Prefix(parent=None, term=0, digest=0, seen=None)


def extend(prefix: Prefix, term: int, digest: int, seen: TraceRef) -> tuple[Prefix, bool]:
    """Return ``prefix`` with one more entry, and True if no node has had the resulting log before.

    Raises:
        OutOfRange: ``term`` or ``digest`` is not an unsigned 64-bit number.
    """
    child = prefix.child
    if child is None:
        prefix.child = child = Prefix(prefix, term, digest, seen)
        return child, True
    if child.term == term and child.digest == digest:
        return child, False

    if prefix.other_children is None:
        prefix.other_children = []
    for child in prefix.other_children:
        if child.term == term and child.digest == digest:
            return child, False
    child = Prefix(prefix, term, digest, seen)
    prefix.other_children.append(child)
    return child, True


def prefix_at(prefix: Prefix, index: int) -> Prefix:
    """Return the first ``index`` entries of a log (0 <= index <= prefix.index).  O(log n)."""
    while prefix.index > index:
        prefix = prefix.jump if prefix.jump.index >= index else prefix.parent
    return prefix


def has_prefix(longer: Prefix, shorter: Prefix) -> bool:
    """Return whether ``shorter`` is a prefix of ``longer`` or equal to it.  O(log n)."""
    return shorter is longer or (
        shorter.index < longer.index and prefix_at(longer, shorter.index) is shorter
    )


def common_prefix(one: Prefix, other: Prefix) -> Prefix:
    """Return the longest common prefix.  O(log n)."""
    one = prefix_at(one, min(one.index, other.index))
    other = prefix_at(other, one.index)
    while one is not other:
        if one.jump is other.jump:
            one, other = one.parent, other.parent
        else:
            one, other = one.jump, other.jump
    return one


def side_by_side(
    left: tuple[str, Prefix], right: tuple[str, Prefix], *extra_indexes: int
) -> LogDiff:
    """Return excerpts of two logs around their first difference, and at ``extra_indexes``."""

    def by_index(label: str, log: Prefix) -> LabelledLog:
        return (
            label,
            lambda index: _last_entry(prefix_at(log, index)) if 0 < index <= log.index else None,
        )

    differs_at = common_prefix(left[1], right[1]).index + 1
    return diff_logs(by_index(*left), by_index(*right), differs_at, *extra_indexes)


def _last_entry(log: Prefix) -> ExcerptEntry:
    event = log.seen and log.seen.event
    command = event.commands if isinstance(event, Appended) else ""
    return excerpt_entry(log.index, log.term, log.digest, command)
