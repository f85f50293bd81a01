"""Check that each node uses the voters recorded in its log, and that voters change safely."""

from __future__ import annotations

from hearsay.checker.raft.findings import Invariant, Sighting, Violations
from hearsay.checker.raft.prefix import Prefix, holds
from hearsay.histories.cluster.trace import MembershipChanged


class ReportedMemberships:
    """Checks that all nodes agree on who the voters are after each membership change."""

    def __init__(self, findings: Violations) -> None:
        self._findings = findings
        self._named: dict[Prefix, tuple[tuple[str, ...], Sighting]] = {}
        self._initial: dict[str, tuple[str, ...]] = {}
        self._counted: dict[tuple[str, int], tuple[Prefix, tuple[str, ...], Sighting]] = {}

    @property
    def has_changes(self) -> bool:
        return bool(self._named)

    def name(self, entry: Prefix, voters: tuple[str, ...], here: Sighting) -> None:
        """Record that, according to one node, ``entry`` changes the membership to ``voters``."""
        known, first = self._named.setdefault(entry, (voters, here))
        if known != voters:
            how = "lists them in another order:" if set(known) == set(voters) else "says"
            self._findings.report(
                Invariant.MEMBERSHIP,
                f"from entry {entry.index} of term {entry.term} on, {first.node} says the voters"
                f" are {', '.join(known)}, but {here.node} {how} {', '.join(voters)}",
                first,
                here,
            )

    def start_with(self, node: str, voters: tuple[str, ...]) -> None:
        """Record the initial voters of ``node``, used while its log has no membership change."""
        self._initial.setdefault(node, voters)

    def record_voters(
        self, log: Prefix, voters: tuple[str, ...], line: int, here: Sighting
    ) -> None:
        """Record that a node treats ``voters`` as the membership while its log is ``log``.

        ``line`` is the line of the node's trace at which it adopted these voters. Its log may grow
        while it keeps them; a later call with the same node and ``line`` replaces the earlier one.
        """
        self._counted[here.node, line] = (log, voters, here)

    def finish(self, findings: Violations) -> None:
        """Report each node that used a set of voters different from the one in its own log."""
        for log, voters, here in self._counted.values():
            expected, seen = self._in_force(log, here.node)
            if voters != expected:
                findings.report(
                    Invariant.MEMBERSHIP,
                    f"{here.node} took the voters to be {', '.join(voters)}, but its log names"
                    f" {', '.join(expected)}",
                    seen,
                    here,
                )

    def _in_force(self, log: Prefix, node: str) -> tuple[tuple[str, ...], Sighting | None]:
        naming = [entry for entry in self._named if holds(log, entry)]
        if not naming:
            return self._initial[node], None
        return self._named[max(naming, key=lambda entry: entry.index)]

    def since(self, log: list[Prefix]) -> int:
        """Return the index of the last membership change in ``log``, or 0 if it has none."""
        return next((entry.index for entry in reversed(log) if entry in self._named), 0)


class Electorate:
    """The current voters of one node, set by the last membership change in its log.

    A membership change takes effect as soon as it is in the log, even before it is committed
    (Ongaro 2014, section 4.1).
    """

    def __init__(self, node: str, memberships: ReportedMemberships, findings: Violations) -> None:
        self.voters: tuple[str, ...] = ()
        self._node = node
        self._memberships = memberships
        self._findings = findings
        self._since = 0
        self._seen: Sighting | None = None

    def record_boot(self, voters: tuple[str, ...], log: list[Prefix], here: Sighting) -> None:
        self.voters, self._since, self._seen = voters, self._memberships.since(log), here

    def counts(self, log: Prefix, here: Sighting) -> None:
        """Record whom the node regards as voters, to check later that its ``log`` agrees.

        This is called when the node restarts, leads or commits.
        """
        if log.index and self._seen is not None:
            self._memberships.record_voters(log, self.voters, self._seen.line, here)

    def record_change(self, event: MembershipChanged, log: list[Prefix], here: Sighting) -> None:
        """Check and record new voters.  ``log[i]`` is the node's log up to index i."""
        if 0 < event.index < len(log):
            self._memberships.name(log[event.index], event.voters, here)
        elif event.index and log:
            self._report(
                f"{self._node} says the voters are {', '.join(event.voters)} from entry"
                f" {event.index} on, but its log ends at index {len(log) - 1}",
                here,
            )
        if event.index > self._since:
            self._check_step(event, here)
        self.voters, self._since, self._seen = event.voters, event.index, here

    def record_snapshot(self, index: int, here: Sighting) -> None:
        """Record that a snapshot up to ``index`` was installed.

        A snapshot may skip over several membership changes at once.
        """
        self._since = max(self._since, index)
        self._seen = here

    def began(self, event: MembershipChanged, term: int, committed: Prefix, here: Sighting) -> None:
        """Check that the node, as leader, is allowed to begin a membership change now.

        Call this before the method ``record_change``.
        """
        if self._since > committed.index:
            self._report(
                f"{self._node}, leader of term {term}, began to change the membership at entry"
                f" {event.index} before the change at entry {self._since} was committed",
                here,
            )
        if committed.term != term:
            self._report(
                f"{self._node}, leader of term {term}, began to change the membership at entry"
                f" {event.index} before it had committed an entry of its own term",
                here,
            )

    def _check_step(self, event: MembershipChanged, here: Sighting) -> None:
        changed = set(self.voters) ^ set(event.voters)
        if len(changed) > 1:
            self._report(
                f"{self._node} changed the voters from {', '.join(self.voters)} to"
                f" {', '.join(event.voters)} in one step, at entry {event.index}",
                here,
            )

    def _report(self, explanation: str, here: Sighting) -> None:
        self._findings.report(Invariant.MEMBERSHIP, explanation, self._seen, here)
