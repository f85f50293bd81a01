"""Check the invariants between nodes, in whatever order their events arrive.

No clock and no order between nodes is used: two facts that contradict each other are found when the
second one arrives.

A log is a ``Prefix``: a node in one tree that holds the logs of all nodes, in which equal logs are
the same object. So a ``Prefix`` stands both for a whole log and for its last entry, and what is
known about that entry, such as its commit, is stored on it. A ``ref`` points to the event in a
trace that shows a fact.
"""

from __future__ import annotations

from bisect import bisect_left, insort
from dataclasses import dataclass
from typing import Final, NamedTuple

from hearsay.checker.raft.complete_traces.leader_completeness import (
    LeaderCompleteness,
    MissingEntries,
    TermPrefix,
    add_longest,
)
from hearsay.checker.raft.complete_traces.membership import ReportedMemberships
from hearsay.checker.raft.ledger import Ledger
from hearsay.checker.raft.log_digest import EMPTY_DIGEST
from hearsay.checker.raft.log_matching import check_logs
from hearsay.checker.raft.prefix import (
    Prefix,
    common_prefix,
    empty_log,
    extend,
    has_prefix,
    prefix_at,
    side_by_side,
)
from hearsay.checker.raft.rules import check_election
from hearsay.checker.raft.violations import Invariant, TraceRef, Violations, describe_nodes
from hearsay.histories.cluster.trace import Answered, Appended, describe_client

BEFORE_ALL_TERMS: Final = -1
"""A term below all real ones: the term in which the empty log counts as committed."""


class _CommitGroup(NamedTuple):
    """What decides which nodes must have had a committed entry on disk.

    ``on_own_disk`` is true if the leader's own disk held the entry when it committed it.
    """

    on_own_disk: bool
    term: int
    voters: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Election:
    """A won election: the voting members according to the leader's log at that time."""

    voters: tuple[str, ...]
    ref: TraceRef


class ClusterMonitor:
    """The checks between nodes that need complete traces; ``ledger`` does the others."""

    def __init__(self, ledger: Ledger) -> None:
        violations = ledger.violations
        self.ledger = ledger
        self.root = empty_log()
        self.root.commit_term = BEFORE_ALL_TERMS
        self.leaders = ledger.leaders
        self.committed = self.root
        self._committed_ref: TraceRef | None = None
        self._violations = violations
        self._entries: dict[tuple[int, int], Prefix] = {}
        """The first log that was seen to end at each (index, term)."""
        self._completeness_of_commits = LeaderCompleteness(self.root)
        """Checks that new leaders have what was committed."""
        self._completeness_of_answers = LeaderCompleteness(self.root)
        """Checks that new leaders have what was acknowledged to clients."""
        self.memberships = ReportedMemberships(violations)
        self._elections: dict[int, list[Election]] = {}
        self._votes: dict[int, dict[str, set[str]]] = {}
        """For each term and candidate, the nodes that sent it their vote."""
        self._leader_commits: dict[_CommitGroup, list[TermPrefix]] = {}
        """The longest logs that leaders committed: whoever holds one holds the shorter ones."""
        self._ahead_of_own_disk: set[TraceRef] = set()
        """The commits of entries that the leader's own disk did not hold yet."""
        self._durable: dict[int, dict[str, list[TermPrefix]]] = {}
        """For each term and node, the logs that the node had on disk in that term."""
        self._durable_terms: list[int] = []
        self._unconfirmed_commits: dict[Prefix, TraceRef] = {}
        """The entries that a follower took for committed before we saw a leader commit them."""
        self._unconfirmed_answers: dict[Prefix, TraceRef] = {}
        """The entries that were acknowledged to a client before we saw a leader commit them."""
        self._requests: dict[tuple[str, int], tuple[Prefix, TraceRef]] = {}
        """For each (client, sequence number), the entry as which it was first acknowledged."""
        self._terms: dict[int, TraceRef] = {}
        """For each term, the first event that we saw in which a node adopted it."""
        self._voted_terms: set[int] = set()
        self._orphan_entries: dict[Prefix, None] = {}
        """Entries seen on some node, but not yet seen appended by the leader of their term.

        Traces are read in any order, so the leader's own event may still come.
        """
        self._snapshot_digests: dict[Prefix, tuple[int, TraceRef]] = {}
        self._by_chain: dict[int, Prefix] = {EMPTY_DIGEST: self.root}
        """Every log so far, by the digest of all its entries, with which a snapshot names it."""

    def record_term(self, term: int, ref: TraceRef) -> None:
        """Record that a node has adopted ``term``."""
        self._terms.setdefault(term, ref)

    def record_election_start(self, term: int) -> None:
        """Record that some node voted in ``term``, which proves that an election was held."""
        self._voted_terms.add(term)

    def record_vote(self, term: int, voter: str, candidate: str) -> None:
        """Record that ``voter`` gave its vote to ``candidate``."""
        self._votes.setdefault(term, {}).setdefault(candidate, set()).add(voter)

    def record_election(
        self, term: int, log: Prefix | None, voters: tuple[str, ...], ref: TraceRef
    ) -> None:
        """Check a new leader for election safety and leader completeness.

        ``log`` is the leader's log at its election, or ``None`` if that is unknown.
        """
        self._elections.setdefault(term, []).append(Election(voters, ref))
        self.ledger.record_leader(term, ref)
        if log is not None:
            self._report_lost_commit(self._completeness_of_commits.record_election(term, log, ref))
            self._report_lost_answer(self._completeness_of_answers.record_election(term, log, ref))

    def record_append(
        self, log: Prefix, event: Appended, ref: TraceRef, *, is_leader: bool
    ) -> Prefix:
        """Return ``log`` with the entry that ``event`` appends, and check log matching.

        ``is_leader`` is true if the appending node is the leader of the entry's term.

        Raises:
            OutOfRange: The term or the digest is not an unsigned 64-bit number.
        """
        term, digest = event.term, event.digest
        prefix, new = extend(log, term, digest, ref)
        # An entry is an orphan until we have seen the leader of its term append it.
        if new:
            self._by_chain[prefix.chain] = prefix
            if not is_leader:
                self._orphan_entries[prefix] = None
            self.ledger.commands[digest] = event.commands
            check_logs(
                self._violations, self._entries.setdefault((prefix.index, term), prefix), prefix
            )
        elif is_leader:
            self._orphan_entries.pop(prefix, None)
        return prefix

    def find_log(self, index: int, term: int, digest: int) -> Prefix | None:
        """Return the log that ends at ``index`` and ``term`` and has this chained ``digest``.

        Return ``None`` if no node has had such a log so far.
        """
        prefix = self._by_chain.get(digest)
        if prefix is None or (prefix.index, prefix.term) != (index, term):
            return None
        return prefix

    def record_snapshot(self, log: Prefix, digest: int, ref: TraceRef) -> None:
        """Check that all snapshots of the same ``log`` are equal; ``digest`` is a digest of one."""
        first_digest, first = self._snapshot_digests.setdefault(log, (digest, ref))
        if first_digest != digest:
            self._violations.report(
                Invariant.SNAPSHOT,
                f"{describe_nodes(first, ref)} had different snapshots of the same log up to index"
                f" {log.index} of term {log.term}",
                first,
                ref,
            )

    def record_durable(self, node: str, term: int, log: Prefix, ref: TraceRef) -> None:
        """Record that ``node`` has ``log`` on disk, with ``term`` as its persisted current term."""
        by_node = self._durable.get(term)
        if by_node is None:
            by_node = self._durable[term] = {}
            insort(self._durable_terms, term)
        add_longest(by_node.setdefault(node, []), TermPrefix(term, log, ref))

    def was_durable(self, node: str, term: int, last_index: int, last_term: int) -> bool:
        """Return whether ``node``'s disk ever held the entry (``last_index``, ``last_term``).

        Only times at which the node's persisted current term was at least ``term`` count.
        """
        first = bisect_left(self._durable_terms, term)
        return any(
            0 <= last_index <= record.prefix.index
            and prefix_at(record.prefix, last_index).term == last_term
            for later in self._durable_terms[first:]
            for record in self._durable[later].get(node, ())
        )

    def record_leader_commit(
        self, term: int, log: Prefix, ref: TraceRef, *, voters: tuple[str, ...], own_disk: bool
    ) -> None:
        """Record that the leader of ``term`` committed all of ``log``.

        ``voters`` is the membership at that time.  ``own_disk`` is true if the leader's own disk
        already held ``log``.
        """
        self._check_commit_agreement(log, ref)

        # Mark each entry with the earliest term in which it was committed.
        prefix = log
        while prefix.commit_term is None or prefix.commit_term > term:
            prefix.commit_term, prefix.commit_seen = term, ref
            if prefix.truncated_term is not None and prefix.truncated_term >= term:
                self._report_truncated(prefix)
            prefix = prefix.parent

        if not own_disk:
            self._ahead_of_own_disk.add(ref)
        commits = self._leader_commits.setdefault(_CommitGroup(own_disk, term, voters), [])
        add_longest(commits, TermPrefix(term, log, ref))
        self._report_lost_commit(self._completeness_of_commits.record_required(term, log, ref))

    def record_follower_commit(self, log: Prefix, ref: TraceRef) -> None:
        """Record that a node was told by others that all of ``log`` is committed."""
        self._check_commit_agreement(log, ref)
        if log.commit_term is None:
            self._unconfirmed_commits.setdefault(log, ref)

    def record_truncation(self, dropped: Prefix, last_term: int, ref: TraceRef) -> None:
        """Record that a node truncated its log, and check that it dropped no committed entry.

        The first entry that the node removed is the last entry of the log ``dropped``.
        ``last_term`` is the term of the node's last entry before the truncation.

        Say ``last_term`` is 5. The node truncates only to follow a leader of term 5 or later, and
        such a leader has every entry committed in terms up to 5. Removing one of those is thus a
        violation. Removing an entry that is only committed in term 6 is legal.
        """
        if dropped.truncated_term is None or last_term > dropped.truncated_term:
            dropped.truncated_term, dropped.truncated_seen = last_term, ref
        if dropped.commit_term is not None and dropped.commit_term <= last_term:
            self._report_truncated(dropped)

    def record_acknowledgement(
        self, term: int, log: Prefix, event: Answered, ref: TraceRef
    ) -> None:
        """Record that a node told a client that its write is committed.

        The write is the last entry of ``log``, and ``term`` is the term in which the node answered.
        """
        first, seen = self._requests.setdefault((event.client, event.sequence), (log, ref))
        if first is not log:
            self._violations.report(
                Invariant.EXACTLY_ONCE,
                f"write {event.sequence} of {describe_client(event.client)} was acknowledged as"
                " entry"
                f" {first.index} of term {first.term} and as entry {log.index} of term {log.term}",
                seen,
                ref,
            )
        if log.commit_term is None:
            self._unconfirmed_answers.setdefault(log, ref)
        self._report_lost_answer(self._completeness_of_answers.record_required(term, log, ref))

    def finish(self, untraced: frozenset[str], violations: Violations) -> None:
        """Run the checks that need all events, such as vote counts.

        ``untraced`` has the members whose trace is missing or incomplete.  The checks report to
        ``violations``, a copy of ours, so that they can be repeated while events still arrive.
        """
        for group in sorted(self._leader_commits, key=lambda group: group.on_own_disk):
            for commit in self._leader_commits[group]:
                self._check_quorum(commit, group.voters, untraced, violations)
        for term in sorted(self._elections):
            for election in self._elections[term]:
                votes = self._votes.get(term, {}).get(election.ref.node, set())
                # A node without a complete trace is assumed to have voted for the leader.
                check_election(violations, term, election.voters, votes | untraced, election.ref)
        self.memberships.finish(violations)

        if untraced:
            return  # A commit may come from a leader without a complete trace.
        self._check_origins(violations)
        self._check_committed_by_leaders(violations)

    def _check_committed_by_leaders(self, violations: Violations) -> None:
        """Check that some leader committed each entry that a node took for committed."""
        for prefix, ref in self._unconfirmed_commits.items():
            if prefix.commit_term is None:
                violations.report(
                    Invariant.COMMIT_RULE,
                    f"{ref.node} believed that entry {prefix.index} of term {prefix.term} was"
                    " committed, but no leader ever committed it",
                    prefix.seen,
                    ref,
                    blamed=ref,
                )
        for prefix, ref in self._unconfirmed_answers.items():
            if prefix.commit_term is None:
                violations.report(
                    Invariant.ACKNOWLEDGED_KEPT,
                    f"{ref.node} acknowledged entry {prefix.index} of term {prefix.term},"
                    " but no leader ever committed it",
                    prefix.seen,
                    ref,
                    blamed=ref,
                )

    def unexercised(self) -> dict[Invariant, str]:
        """Return the invariants that apply only to events which never came, with those events."""
        needs: dict[Invariant, str] = {}
        if not self._has_election_after_commit():
            kept = (Invariant.LEADER_COMPLETENESS, Invariant.COMMITTED_KEPT)
            needs |= dict.fromkeys(kept, "an election after a commit")
        if not self._requests:
            answers = (Invariant.ACKNOWLEDGED_KEPT, Invariant.EXACTLY_ONCE)
            needs |= dict.fromkeys(answers, "an acknowledged write")
        if not self._snapshot_digests:
            needs[Invariant.SNAPSHOT] = "a snapshot"
        if not self.memberships.has_changes:
            needs[Invariant.MEMBERSHIP] = "a change of membership"
        return needs

    def _has_election_after_commit(self) -> bool:
        if self.committed.index == 0:
            return False
        commit_term = prefix_at(self.committed, 1).commit_term
        return commit_term is not None and any(term > commit_term for term in self.leaders)

    def _check_origins(self, violations: Violations) -> None:
        """Check that no term or entry came from nowhere.

        A term begins with an election, so some node must have voted in each term that a node
        adopted. And each entry must have been appended by the leader of its term.
        """
        for term, ref in self._terms.items():
            if term not in self._voted_terms:
                violations.report(
                    Invariant.TERM_BEGINS,
                    f"{ref.node} entered term {term}, in which no node ever voted",
                    ref,
                )
        if not self._orphan_entries:
            return

        written = {
            (entry.index, entry.term): entry
            for entry in self._by_chain.values()
            if entry not in self._orphan_entries
        }
        for entry in self._orphan_entries:
            assert entry.seen is not None, "an entry has no record of who appended it"
            original = written.get((entry.index, entry.term))
            violations.report(
                Invariant.FROM_LEADERS,
                f"{entry.seen.node} {self._describe_orphan(entry, original)}",
                None if original is None else original.seen,
                entry.seen,
                blamed=entry.seen,
            )

    def _describe_orphan(self, entry: Prefix, original: Prefix | None) -> str:
        """Say what is wrong with an entry that the leader of its term did not write.

        ``original`` is that leader's entry with the same index and term, or None if it has none.
        The caller puts the node's name in front of the result.
        """
        what = f"entry {entry.index} of term {entry.term}"
        leader = self.leaders.get(entry.term)
        if leader is None:
            message = f"appended {what}, although that term had no leader"
        elif original is None:
            message = f"appended {what}, which {leader.node}, the leader, never wrote"
        elif entry.digest != original.digest:
            message = f"stored {what}, but leader {leader.node} wrote it differently"
        else:
            message = (
                f"stored {what}, but the entries before it differ from those of leader"
                f" {leader.node}"
            )
        before = entry.parent
        if (entry.term, entry.digest) == (before.term, before.digest):
            message += f": it is a copy of entry {before.index}"
        return message

    def _check_quorum(
        self,
        commit: TermPrefix,
        members: tuple[str, ...],
        untraced: frozenset[str],
        violations: Violations,
    ) -> None:
        """Check that a majority of ``members`` had an entry on disk when the leader committed it.

        ``commit`` has the leader's term and its log up to that entry. A member counts only if its
        disk held the entry while its own current term was the leader's term. If several entries in
        a row lacked a majority, the earliest is reported. Violations that follow from the premature
        commit are attributed to the leader too.
        """
        # A follower without a complete trace is assumed to have had the entry.
        assumed = untraced.intersection(members) - {commit.ref.node}

        def has_majority(commit: TermPrefix) -> bool:
            return len(assumed.union(self._holders(commit, members))) > len(members) // 2

        if has_majority(commit):
            return

        # Go back to the first of the commits in a row that lacked a majority.
        while (earlier := self._previous_commit(commit)) and not has_majority(earlier):
            commit = earlier
        self._report_premature_commit(commit, members, violations)

    def _holders(self, commit: TermPrefix, members: tuple[str, ...]) -> list[str]:
        """Return the ``members`` that had the committed entry on disk in the leader's term."""

        def holds(member: str) -> bool:
            if member == commit.ref.node:
                return commit.ref not in self._ahead_of_own_disk
            return self._holds_durably(member, commit)

        return [member for member in members if holds(member)]

    def _report_premature_commit(
        self, commit: TermPrefix, members: tuple[str, ...], violations: Violations
    ) -> None:
        leader, entry = commit.ref.node, commit.prefix
        holders = self._holders(commit, members)

        # Other members may have stored the entry, but not reported it in the leader's term
        # (PROTOCOL D4).
        others = [member for member in members if member not in (leader, *holders)]
        others_had_entry = any(
            self.was_durable(member, BEFORE_ALL_TERMS, last_index=entry.index, last_term=entry.term)
            for member in others
        )
        in_term_phrase = f" in term {commit.term}" if others_had_entry else ""
        non_members = [
            node
            for node in sorted(self._durable.get(commit.term, ()))
            if node not in members and self._holds_durably(node, commit)
        ]
        non_members_phrase = ""
        if non_members:
            names = ", ".join(non_members)
            non_members_phrase = f"; {names} had it, too, but did not belong to the cluster"

        violations.report(
            Invariant.COMMIT_RULE,
            f"{leader}, the leader of term {commit.term}, committed entry {commit.prefix.index}"
            f" when only {len(holders)} of {len(members)} nodes had it on disk{in_term_phrase}"
            f" ({', '.join(holders) or 'none'}), but {len(members) // 2 + 1} were needed"
            f"{non_members_phrase}",
            commit.prefix.seen,
            commit.ref,
            blamed=commit.ref,
        )
        violations.blame_commit(commit.ref)

    def _previous_commit(self, commit: TermPrefix) -> TermPrefix | None:
        """Return the commit of entry n - 1, where ``commit`` is the commit of entry n.

        Return ``None`` unless the same leader committed entry n - 1 in the same term.
        """
        prefix = commit.prefix.parent
        seen = prefix.commit_seen
        if seen is None or prefix.commit_term != commit.term or seen.node != commit.ref.node:
            return None
        return TermPrefix(commit.term, prefix, seen)

    def _holds_durably(self, node: str, commit: TermPrefix) -> bool:
        records = self._durable.get(commit.term, {}).get(node, ())
        return any(has_prefix(record.prefix, commit.prefix) for record in records)

    def _check_commit_agreement(self, log: Prefix, ref: TraceRef) -> None:
        """Check that ``log`` is a prefix of the longest committed log, or extends it."""
        longest, seen = self.committed, self._committed_ref
        if has_prefix(longest, log):
            return
        if has_prefix(log, longest):
            self.committed, self._committed_ref = log, ref
            return
        assert seen is not None, "two committed logs diverge, but the earlier commit is unknown"
        self._violations.report(
            Invariant.COMMITTED_AGREE,
            f"{describe_nodes(seen, ref)} committed logs that diverge at entry"
            f" {common_prefix(longest, log).index + 1}",
            seen,
            ref,
            logs=side_by_side(
                (f"{seen.node}, committed", longest), (f"{ref.node}, committed", log)
            ),
        )

    def _report_truncated(self, prefix: Prefix) -> None:
        seen, commit = prefix.truncated_seen, prefix.commit_seen
        assert seen is not None
        assert commit is not None
        self._violations.report(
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

    def _report_lost_commit(self, gap: MissingEntries | None) -> None:
        if gap is not None:
            required, election = gap.required, gap.election
            self._violations.report(
                Invariant.LEADER_COMPLETENESS,
                f"{election.ref.node} became leader of term {election.term} without"
                f" {_describe_entries(gap.index, required.prefix.index)}, which {required.ref.node}"
                f" committed as leader of term {required.term}",
                required.ref,
                election.ref,
                blamed=election.ref,
                logs=gap.logs("committed"),
            )

    def _report_lost_answer(self, gap: MissingEntries | None) -> None:
        if gap is not None:
            required, election = gap.required, gap.election
            answer = required.ref.event
            assert isinstance(answer, Answered)
            self._violations.report(
                Invariant.ACKNOWLEDGED_KEPT,
                f"{election.ref.node} became leader of term {election.term} without"
                f" {_describe_entries(gap.index, answer.index)}, although {required.ref.node}"
                f" acknowledged entry {answer.index} to {describe_client(answer.client)}",
                required.ref,
                election.ref,
                blamed=election.ref,
                logs=gap.logs("acknowledged"),
            )


def _describe_entries(first: int, last: int) -> str:
    return f"entry {last}" if first == last else f"entries {first} to {last}"
