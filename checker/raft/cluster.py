"""Check the invariants between nodes, in whatever order their events arrive.

No clock and no order between nodes is used: two facts that contradict each other are found when the
second one arrives.
"""

from __future__ import annotations

from bisect import bisect_left, insort
from dataclasses import dataclass
from typing import Final

from hearsay.checker.raft.findings import Invariant, Sighting, Violations, who
from hearsay.checker.raft.leader_completeness import Completeness, Gap, TermPrefix, add_longest
from hearsay.checker.raft.ledger import Ledger
from hearsay.checker.raft.log_digest import EMPTY
from hearsay.checker.raft.membership import ReportedMemberships
from hearsay.checker.raft.prefix import Prefix, common, cut, empty_log, extend, holds, side_by_side
from hearsay.histories.cluster.trace import Answered

BEFORE_ALL_TERMS: Final = -1
"""A term below all real ones: the term in which the empty log counts as committed."""


@dataclass(frozen=True, slots=True)
class TraceEvidence:
    """The gaps in the traces: ``silent`` has the members whose trace is missing or incomplete."""

    silent: frozenset[str]


@dataclass(frozen=True, slots=True)
class Election:
    """A won election: the ``leader``, and the voting members according to its log at that time."""

    leader: str
    voters: tuple[str, ...]
    sighting: Sighting


class Cluster:
    """The checks between nodes that need complete traces; ``ledger`` does the others."""

    def __init__(self, ledger: Ledger) -> None:
        findings = ledger.findings
        self.ledger = ledger
        self.root = empty_log()
        self.root.commit_term = BEFORE_ALL_TERMS
        self.leaders = ledger.leaders
        self.committed = self.root
        self._committed_seen: Sighting | None = None
        self._findings = findings
        self._entries: dict[tuple[int, int], Prefix] = {}
        self._commits = Completeness(self.root)
        self.memberships = ReportedMemberships(findings)
        self._elections: dict[int, list[Election]] = {}
        self._votes: dict[int, dict[str, set[str]]] = {}
        # The prefixes that leaders committed, indexed by whether the leader's own disk held the
        # entry at that time, and then by (term, voters in force).
        self._decided: tuple[dict[tuple[int, tuple[str, ...]], list[TermPrefix]], ...] = ({}, {})
        self._ahead_of_own_disk: set[Sighting] = set()
        self._durable: dict[int, dict[str, list[TermPrefix]]] = {}
        self._durable_terms: list[int] = []
        self._acknowledged = Completeness(self.root)
        self._learnt: dict[Prefix, Sighting] = {}
        self._answered: dict[Prefix, Sighting] = {}
        self._requests: dict[tuple[str, int], tuple[Prefix, Sighting]] = {}
        self._terms: dict[int, Sighting] = {}
        self._begun: set[int] = set()
        self._foreign: dict[Prefix, None] = {}
        """Entries seen on some node, but not yet seen appended by the leader of their term.

        Traces are read in any order, so the leader's own event may still come.
        """
        self._images: dict[Prefix, tuple[int, Sighting]] = {}
        self._by_chain: dict[int, Prefix] = {EMPTY: self.root}

    def record_term(self, term: int, here: Sighting) -> None:
        """Record that a node has adopted ``term``."""
        self._terms.setdefault(term, here)

    def record_election_start(self, term: int) -> None:
        """Record that some node voted in ``term``, which proves that an election was held."""
        self._begun.add(term)

    def record_vote(self, term: int, voter: str, candidate: str) -> None:
        """Record that ``voter`` gave its vote to ``candidate``."""
        self._votes.setdefault(term, {}).setdefault(candidate, set()).add(voter)

    def record_election(
        self, term: int, log: Prefix | None, voters: tuple[str, ...], here: Sighting
    ) -> None:
        """Check a new leader for election safety and leader completeness.

        ``log`` is the leader's log at its election, or ``None`` if that is unknown.
        """
        self._elections.setdefault(term, []).append(Election(here.node, voters, here))
        self.ledger.record_leader(term, here)
        if log is not None:
            self._report_lost_commit(self._commits.record_election(term, log, here))
            self._report_lost_answer(self._acknowledged.record_election(term, log, here))

    def record_append(
        self, log: Prefix, term: int, digest: int, here: Sighting, *, leads: bool
    ) -> Prefix:
        """Return ``log`` with one more entry, after checking log matching.

        ``leads`` is true if the appending node is the leader of ``term``.

        Raises:
            OutOfRange: ``term`` or ``digest`` is not an unsigned 64-bit number.
        """
        prefix, new = extend(log, term, digest, here)
        if new:
            self._by_chain[prefix.chain] = prefix
            if not leads:
                self._foreign[prefix] = None
            other = self._entries.setdefault((prefix.index, term), prefix)
            if other is not prefix:
                assert other.seen is not None, "an entry has no record of who appended it"
                differs = common(other, prefix).index + 1
                self._findings.report(
                    Invariant.LOG_MATCHING,
                    f"{who(other.seen, here)} had different entries of term {term} at index"
                    f" {prefix.index}{other.seen.difference_from(here)}"
                    if differs == prefix.index
                    else f"{who(other.seen, here)} both had an entry {prefix.index} of term"
                    f" {term}, but their logs before it differ, from entry {differs} on",
                    other.seen,
                    here,
                    logs=side_by_side((other.seen.node, other), (here.node, prefix), prefix.index),
                )
        elif leads:
            self._foreign.pop(prefix, None)
        return prefix

    def find(self, index: int, term: int, digest: int) -> Prefix | None:
        """Return the log that ends at ``index`` and ``term`` and has this chained ``digest``.

        Return ``None`` if no node has had such a log so far.
        """
        prefix = self._by_chain.get(digest)
        if prefix is None or (prefix.index, prefix.term) != (index, term):
            return None
        return prefix

    def snapshot(self, log: Prefix, image: int, here: Sighting) -> None:
        """Check that all snapshots of the same ``log`` are equal; ``image`` is a digest of one."""
        first_image, first = self._images.setdefault(log, (image, here))
        if first_image != image:
            self._findings.report(
                Invariant.SNAPSHOT,
                f"{who(first, here)} had different snapshots of the same log up to index"
                f" {log.index} of term {log.term}",
                first,
                here,
            )

    def durable(self, node: str, term: int, log: Prefix, here: Sighting) -> None:
        """Record that ``node`` has ``log`` on disk, with ``term`` as its persisted current term."""
        by_node = self._durable.get(term)
        if by_node is None:
            by_node = self._durable[term] = {}
            insort(self._durable_terms, term)
        add_longest(by_node.setdefault(node, []), TermPrefix(term, log, here))

    def was_durable(self, node: str, term: int, last_index: int, last_term: int) -> bool:
        """Return whether ``node``'s disk ever held the entry (``last_index``, ``last_term``).

        Only times at which the node's persisted current term was at least ``term`` count.
        """
        first = bisect_left(self._durable_terms, term)
        return any(
            0 <= last_index <= record.prefix.index
            and cut(record.prefix, last_index).term == last_term
            for later in self._durable_terms[first:]
            for record in self._durable[later].get(node, ())
        )

    def record_decision(
        self, term: int, log: Prefix, here: Sighting, *, voters: tuple[str, ...], own_disk: bool
    ) -> None:
        """Record that the leader of ``term`` committed all of ``log``.

        ``voters`` is the membership at that time.  ``own_disk`` is true if the leader's own disk
        already held ``log``.
        """
        self._agree(log, here)
        prefix = log
        while prefix.commit_term is None or prefix.commit_term > term:
            prefix.commit_term, prefix.commit_seen = term, here
            if prefix.truncated_term is not None and prefix.truncated_term >= term:
                self._report_truncated(prefix)
            prefix = prefix.parent
        if not own_disk:
            self._ahead_of_own_disk.add(here)
        decisions = self._decided[own_disk].setdefault((term, voters), [])
        add_longest(decisions, TermPrefix(term, log, here))
        self._report_lost_commit(self._commits.record_promise(term, log, here))

    def learnt(self, log: Prefix, here: Sighting) -> None:
        """Record that a node was told by others that all of ``log`` is committed."""
        self._agree(log, here)
        if log.commit_term is None:
            self._learnt.setdefault(log, here)

    def record_truncation(self, dropped: Prefix, last_term: int, here: Sighting) -> None:
        """Record that a node truncated its log, and check that it dropped no committed entry.

        The first entry that the node removed is the last entry of the log ``dropped``.
        ``last_term`` is the term of the node's last entry before the truncation.

        Say ``last_term`` is 5. The node truncates only to follow a leader of term 5 or later, and
        such a leader has every entry committed in terms up to 5. Removing one of those is thus a
        violation. Removing an entry that is only committed in term 6 is legal.
        """
        if dropped.truncated_term is None or last_term > dropped.truncated_term:
            dropped.truncated_term, dropped.truncated_seen = last_term, here
        if dropped.commit_term is not None and dropped.commit_term <= last_term:
            self._report_truncated(dropped)

    def record_acknowledgement(
        self, term: int, log: Prefix, event: Answered, here: Sighting
    ) -> None:
        """Record that a node told a client that its write is committed.

        The write is the last entry of ``log``, and ``term`` is the term in which the node answered.
        """
        first, seen = self._requests.setdefault((event.client, event.sequence), (log, here))
        if first is not log:
            self._findings.report(
                Invariant.EXACTLY_ONCE,
                f"write {event.sequence} of client {event.client} was acknowledged as entry"
                f" {first.index} of term {first.term} and as entry {log.index} of term {log.term}",
                seen,
                here,
            )
        if log.commit_term is None:
            self._answered.setdefault(log, here)
        self._report_lost_answer(self._acknowledged.record_promise(term, log, here))

    def finish(self, evidence: TraceEvidence, findings: Violations) -> None:
        """Run the checks that need all events, such as vote counts, and report to ``findings``."""
        for by_term in self._decided:
            for (_, voters), records in by_term.items():
                for record in records:
                    self._check_quorum(record, voters, evidence, findings)
        for term in sorted(self._elections):
            for election in self._elections[term]:
                self._check_election(term, election, evidence, findings)
        self.memberships.finish(findings)
        if evidence.silent:
            return  # A commit may come from a leader without a complete trace.
        self._check_origins(findings)
        for prefix, sighting in self._learnt.items():
            if prefix.commit_term is None:
                findings.report(
                    Invariant.COMMIT_RULE,
                    f"{sighting.node} believed that entry {prefix.index} of term {prefix.term} was"
                    " committed, but no leader ever committed it",
                    prefix.seen,
                    sighting,
                    blamed=sighting,
                )
        for prefix, sighting in self._answered.items():
            if prefix.commit_term is None:
                findings.report(
                    Invariant.ACKNOWLEDGED_KEPT,
                    f"{sighting.node} acknowledged entry {prefix.index} of term {prefix.term},"
                    " but no leader ever committed it",
                    prefix.seen,
                    sighting,
                    blamed=sighting,
                )

    def unexercised(self) -> dict[Invariant, str]:
        """Return the invariants that apply only to events which never came, with those events."""
        needs: dict[Invariant, str] = {}
        first = cut(self.committed, min(1, self.committed.index)).commit_term
        if first is None or all(term <= first for term in self.leaders):
            kept = (Invariant.LEADER_COMPLETENESS, Invariant.COMMITTED_KEPT)
            needs |= dict.fromkeys(kept, "an election after a commit")
        if not self._requests:
            answers = (Invariant.ACKNOWLEDGED_KEPT, Invariant.EXACTLY_ONCE)
            needs |= dict.fromkeys(answers, "an acknowledged write")
        if not self._images:
            needs[Invariant.SNAPSHOT] = "a snapshot"
        if not self.memberships.has_changes:
            needs[Invariant.MEMBERSHIP] = "a change of membership"
        return needs

    def _check_origins(self, findings: Violations) -> None:
        """Check that no term or entry came from nowhere.

        A term begins with an election, so some node must have voted in each term that a node
        adopted. And each entry must have been appended by the leader of its term.
        """
        for term, here in self._terms.items():
            if term not in self._begun:
                findings.report(
                    Invariant.TERM_BEGINS,
                    f"{here.node} entered term {term}, in which no node ever voted",
                    here,
                )
        if not self._foreign:
            return
        written = {
            (entry.index, entry.term): entry
            for entry in self._by_chain.values()
            if entry not in self._foreign
        }
        for entry in self._foreign:
            assert entry.seen is not None, "an entry has no record of who appended it"
            original = written.get((entry.index, entry.term))
            logs = None
            if original is not None:
                leader = (f"leader of term {entry.term}", original)
                logs = side_by_side(leader, (entry.seen.node, entry), entry.index)
            findings.report(
                Invariant.FROM_LEADERS,
                f"{entry.seen.node} {self._foreignness(entry, original)}",
                None if original is None else original.seen,
                entry.seen,
                blamed=entry.seen,
                logs=logs,
            )

    def _foreignness(self, entry: Prefix, original: Prefix | None) -> str:
        """Say what is wrong with an entry that the leader of its term did not write.

        ``original`` is that leader's entry with the same index and term, or None if it has none.
        The caller puts the node's name in front of the result.
        """
        what = f"entry {entry.index} of term {entry.term}"
        leader = self.leaders.get(entry.term)
        if leader is None:
            said = f"appended {what}, although that term had no leader"
        elif original is None:
            said = f"appended {what}, which {leader.node}, the leader, never wrote"
        elif entry.digest != original.digest:
            said = f"stored {what}, but leader {leader.node} wrote it differently"
            if entry.seen and original.seen:
                said += entry.seen.difference_from(original.seen)
        else:
            said = (
                f"stored {what}, but the entries before it differ from those of leader"
                f" {leader.node}"
            )
        before = entry.parent
        if (entry.term, entry.digest) == (before.term, before.digest):
            said += f": it is a copy of entry {before.index}"
        return said

    def _check_election(
        self, term: int, election: Election, evidence: TraceEvidence, findings: Violations
    ) -> None:
        """Check that the new leader had the votes of a majority of ``election.voters``.

        A vote counts once it was sent. Voters without a complete trace are assumed to have voted
        for the leader.
        """
        leader, voters = election.leader, election.voters
        given = self._votes.get(term, {}).get(leader, set()) | {leader}
        unheard = sum(voter in evidence.silent and voter not in given for voter in voters)
        supporters = [voter for voter in voters if voter in given]
        if len(supporters) + unheard < len(voters) // 2 + 1:
            findings.report(
                Invariant.ELECTED,
                f"{leader} became leader of term {term} with only {len(supporters)} of"
                f" {len(voters)} votes ({', '.join(supporters) or 'none'})",
                election.sighting,
            )

    def _check_quorum(
        self,
        decision: TermPrefix,
        members: tuple[str, ...],
        evidence: TraceEvidence,
        findings: Violations,
    ) -> None:
        """Check that a majority of ``members`` had an entry on disk when the leader committed it.

        ``decision`` has the leader's term and its log up to that entry. A member counts only if its
        disk held the entry while its own current term was the leader's term. If several entries in
        a row lacked a majority, the earliest is reported. Violations that follow from the premature
        commit are attributed to the leader too.
        """
        leader = decision.sighting.node
        unheard = sum(member in evidence.silent and member != leader for member in members)
        needed = len(members) // 2 + 1 - unheard

        def holders_of(record: TermPrefix) -> list[str]:
            own_disk = record.sighting not in self._ahead_of_own_disk
            return [
                member
                for member in members
                if (own_disk if member == leader else self._holds_durably(member, record))
            ]

        holders = holders_of(decision)
        if len(holders) >= needed:
            return
        while (earlier := self._before(decision)) and len(held := holders_of(earlier)) < needed:
            decision, holders = earlier, held
        # Other members may have stored the entry, but not reported it in the leader's term
        # (PROTOCOL D4).
        position = (0, decision.prefix.index, decision.prefix.term)
        others = [member for member in members if member not in (leader, *holders)]
        had_it = any(self.was_durable(member, *position) for member in others)
        when = f" in term {decision.term}" if had_it else ""
        outside = [
            node
            for node in sorted(self._durable.get(decision.term, ()))
            if node not in members and self._holds_durably(node, decision)
        ]
        more = f"; {', '.join(outside)} had it, too, but did not belong to the cluster"
        findings.report(
            Invariant.COMMIT_RULE,
            f"{leader}, the leader of term {decision.term}, committed entry {decision.prefix.index}"
            f" when only {len(holders)} of {len(members)} nodes had it on disk{when}"
            f" ({', '.join(holders) or 'none'}), but {len(members) // 2 + 1} were needed"
            f"{more if outside else ''}",
            decision.prefix.seen,
            decision.sighting,
            blamed=decision.sighting,
        )
        findings.blame_commit(decision.sighting)

    def _before(self, decision: TermPrefix) -> TermPrefix | None:
        """Return the commit of entry n - 1, where ``decision`` is the commit of entry n.

        Return ``None`` unless the same leader committed entry n - 1 in the same term.
        """
        prefix = decision.prefix.parent
        seen = prefix.commit_seen
        if seen is None or (prefix.commit_term, seen.node) != (
            decision.term,
            decision.sighting.node,
        ):
            return None
        return TermPrefix(decision.term, prefix, seen)

    def _holds_durably(self, node: str, decision: TermPrefix) -> bool:
        records = self._durable.get(decision.term, {}).get(node, ())
        return any(holds(record.prefix, decision.prefix) for record in records)

    def _agree(self, log: Prefix, here: Sighting) -> None:
        """Check that ``log`` is a prefix of the longest committed log, or extends it."""
        longest, seen = self.committed, self._committed_seen
        if holds(longest, log):
            return
        if holds(log, longest):
            self.committed, self._committed_seen = log, here
            return
        assert seen is not None, "two committed logs diverge, but the earlier commit is unknown"
        self._findings.report(
            Invariant.COMMITTED_AGREE,
            f"{who(seen, here)} committed logs that diverge at entry"
            f" {common(longest, log).index + 1}",
            seen,
            here,
            logs=side_by_side(
                (f"{seen.node}, committed", longest), (f"{here.node}, committed", log)
            ),
        )

    def _report_truncated(self, prefix: Prefix) -> None:
        seen, commit = prefix.truncated_seen, prefix.commit_seen
        assert seen is not None
        assert commit is not None
        self._findings.report(
            Invariant.COMMITTED_KEPT,
            f"{seen.node} truncated entry {prefix.index} of term {prefix.term}, which"
            f" {commit.node} committed as leader of term {prefix.commit_term}",
            commit,
            seen,
            blamed=seen,
            logs=side_by_side(
                (f"{commit.node}, committed", prefix), (f"{seen.node}, truncated", prefix.parent)
            ),
        )

    def _report_lost_commit(self, gap: Gap | None) -> None:
        if gap is not None:
            promise, election = gap.promise, gap.election
            self._findings.report(
                Invariant.LEADER_COMPLETENESS,
                f"{election.sighting.node} became leader of term {election.term} without"
                f" {_entries(gap.index, promise.prefix.index)}, which {promise.sighting.node}"
                f" committed as leader of term {promise.term}",
                promise.sighting,
                election.sighting,
                blamed=election.sighting,
                logs=gap.logs("committed"),
            )

    def _report_lost_answer(self, gap: Gap | None) -> None:
        if gap is not None:
            promise, election = gap.promise, gap.election
            answer = promise.sighting.event
            assert isinstance(answer, Answered)
            self._findings.report(
                Invariant.ACKNOWLEDGED_KEPT,
                f"{election.sighting.node} became leader of term {election.term} without"
                f" {_entries(gap.index, answer.index)}, although {promise.sighting.node}"
                f" acknowledged entry {answer.index} to client {answer.client}",
                promise.sighting,
                election.sighting,
                blamed=election.sighting,
                logs=gap.logs("acknowledged"),
            )


def _entries(first: int, last: int) -> str:
    return f"entry {last}" if first == last else f"entries {first} to {last}"
