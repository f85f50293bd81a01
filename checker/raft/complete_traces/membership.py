"""Check that each node uses the voters recorded in its log, and that voters change safely.

A ``Prefix`` is a log up to some entry, and also stands for that entry. A ``ref`` points to an event
in a node's trace.
"""

from __future__ import annotations

from typing import NamedTuple

from hearsay.checker.raft.prefix import Prefix, has_prefix
from hearsay.checker.raft.violations import Invariant, TraceRef, Violations
from hearsay.histories.cluster.trace import MembershipChanged


class _Change(NamedTuple):
    """The ``voters`` after a membership change, and the first event that reported them."""

    voters: tuple[str, ...]
    ref: TraceRef


class _VotersUsed(NamedTuple):
    """The ``voters`` that a node went by in the event ``ref``, when it had this ``log``."""

    log: Prefix
    voters: tuple[str, ...]
    ref: TraceRef


class ReportedMemberships:
    """Checks that all nodes agree on who the voters are after each membership change."""

    def __init__(self, violations: Violations) -> None:
        self._violations = violations
        self._changes: dict[Prefix, _Change] = {}
        """For each entry that changes the membership, the voters that were first reported."""
        self._initial: dict[str, tuple[str, ...]] = {}
        self._voters_used: dict[tuple[str, int], _VotersUsed] = {}
        """For each (node, line of its trace), the last use of the voters that it adopted there."""

    @property
    def has_changes(self) -> bool:
        return bool(self._changes)

    def record_change(self, entry: Prefix, voters: tuple[str, ...], ref: TraceRef) -> None:
        """Record that, according to one node, ``entry`` changes the membership to ``voters``."""
        known, first = self._changes.setdefault(entry, _Change(voters, ref))
        if known != voters:
            how = "lists them in another order:" if set(known) == set(voters) else "says"
            self._violations.report(
                Invariant.MEMBERSHIP,
                f"from entry {entry.index} of term {entry.term} on, {first.node} says the voters"
                f" are {', '.join(known)}, but {ref.node} {how} {', '.join(voters)}",
                first,
                ref,
            )

    def record_initial(self, node: str, voters: tuple[str, ...]) -> None:
        """Record the initial voters of ``node``, used while its log has no membership change."""
        self._initial.setdefault(node, voters)

    def record_voters(
        self, log: Prefix, voters: tuple[str, ...], adopted_at_line: int, ref: TraceRef
    ) -> None:
        """Record that a node treats ``voters`` as the membership while its log is ``log``.

        It adopted these voters at ``adopted_at_line`` of its trace.  Its log may grow while it
        keeps them; a later call for the same node and line replaces the earlier one.
        """
        self._voters_used[ref.node, adopted_at_line] = _VotersUsed(log, voters, ref)

    def finish(self, violations: Violations) -> None:
        """Report each node that used a set of voters different from the one in its own log."""
        for log, voters, ref in self._voters_used.values():
            expected, seen = self._effective_voters(log, ref.node)
            if voters != expected:
                violations.report(
                    Invariant.MEMBERSHIP,
                    f"{ref.node} assumed that the voters were {', '.join(voters)}, but its log"
                    f" names {', '.join(expected)}",
                    seen,
                    ref,
                )

    def _effective_voters(self, log: Prefix, node: str) -> tuple[tuple[str, ...], TraceRef | None]:
        changes = [entry for entry in self._changes if has_prefix(log, entry)]
        if not changes:
            return self._initial[node], None
        return self._changes[max(changes, key=lambda entry: entry.index)]

    def last_change_index(self, prefixes: list[Prefix]) -> int:
        """Return the index of the last membership change among ``prefixes``, or else 0."""
        return next((entry.index for entry in reversed(prefixes) if entry in self._changes), 0)


class NodeMembership:
    """The current voters of one node, set by the last membership change in its log.

    A membership change takes effect as soon as it is in the log, even before it is committed
    (Ongaro 2014, section 4.1).
    """

    def __init__(self, node: str, memberships: ReportedMemberships, violations: Violations) -> None:
        self.voters: tuple[str, ...] = ()
        self._node = node
        self._memberships = memberships
        self._violations = violations
        self._change_index = 0
        """The index of the entry or snapshot that set ``voters``; 0 for the initial voters."""
        self._change_ref: TraceRef | None = None

    def record_boot(self, voters: tuple[str, ...], ref: TraceRef) -> None:
        self.voters = voters
        self._change_index = 0
        self._change_ref = ref

    def record_recovered_log(self, prefixes: list[Prefix]) -> None:
        """Find the entry that set the voters with which the node has booted."""
        self._change_index = self._memberships.last_change_index(prefixes)

    def record_voters_used(self, log: Prefix, ref: TraceRef) -> None:
        """Record whom the node regards as voters, to check later that its ``log`` agrees.

        This is called when the node restarts, leads or commits.
        """
        if log.index and self._change_ref is not None:
            self._memberships.record_voters(log, self.voters, self._change_ref.line, ref)

    def record_change(
        self, event: MembershipChanged, prefixes: list[Prefix] | None, ref: TraceRef
    ) -> None:
        """Check and record new voters.

        ``prefixes[i]`` is the node's log up to index i.  ``None`` means that its log is unknown.
        """
        are_initial_voters = event.index == 0
        if prefixes is not None and not are_initial_voters:
            if 0 < event.index < len(prefixes):
                self._memberships.record_change(prefixes[event.index], event.voters, ref)
            else:
                self._report(
                    f"{self._node} says the voters are {', '.join(event.voters)} from entry"
                    f" {event.index} on, but its log ends at index {len(prefixes) - 1}",
                    ref,
                )

        # A lower index means that the node has dropped a change, and returns to earlier voters.
        if event.index > self._change_index:
            self._check_single_change(event, ref)
        self.voters, self._change_index, self._change_ref = event.voters, event.index, ref

    def record_snapshot(self, index: int, ref: TraceRef) -> None:
        """Record that a snapshot up to ``index`` was installed.

        A snapshot may skip over several membership changes at once.
        """
        self._change_index = max(self._change_index, index)
        self._change_ref = ref

    def check_change_allowed(
        self, event: MembershipChanged, term: int, committed: Prefix, ref: TraceRef
    ) -> None:
        """Check that the node, as leader, is allowed to begin a membership change now.

        Call this before the method ``record_change``.
        """
        if self._change_index > committed.index:
            self._report(
                f"{self._node}, leader of term {term}, began to change the membership at entry"
                f" {event.index} before the change at entry {self._change_index} was committed",
                ref,
            )
        if committed.term != term:
            self._report(
                f"{self._node}, leader of term {term}, began to change the membership at entry"
                f" {event.index} before it had committed an entry of its own term",
                ref,
            )

    def _check_single_change(self, event: MembershipChanged, ref: TraceRef) -> None:
        changed = set(self.voters) ^ set(event.voters)
        if len(changed) > 1:
            self._report(
                f"{self._node} changed the voters from {', '.join(self.voters)} to"
                f" {', '.join(event.voters)} in one step, at entry {event.index}",
                ref,
            )

    def _report(self, explanation: str, ref: TraceRef) -> None:
        self._violations.report(Invariant.MEMBERSHIP, explanation, self._change_ref, ref)
