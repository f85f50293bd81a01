"""Collect facts about the nodes in a *ledger*, and report those that contradict each other.

Traces and polls are both reduced to *facts* that stay true: n0 led term 3, some log had this
entry, that entry is committed.  The order in which facts arrive does not matter.

The *witness* of a fact is the event or poll that shows it. An invariant is *exercised* once two
facts were compared that could have broken it; the verdict claims nothing about the others.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from hearsay.base.contrast import contrast
from hearsay.checker.raft.violations import Invariant, Violations, Witness, describe_nodes
from hearsay.checker.verdicts.log_diff import (
    CONTEXT_ENTRIES,
    LabelledLog,
    LogDiff,
    diff_logs,
    excerpt_entry,
)


@dataclass(frozen=True, slots=True)
class KnownEntry:
    """What ``witness`` shows of the log entry at ``index``; unknown fields are ``None``.

    If one witness gave its term and another its digest, ``parts`` has what each of them showed.
    """

    index: int
    term: int | None
    digest: int | str | None
    witness: Witness
    parts: tuple[KnownEntry, ...] = ()

    def __str__(self) -> str:
        return f"entry {self.index}" + ("" if self.term is None else f" of term {self.term}")

    @property
    def position(self) -> tuple[int, int]:
        """Return (term, index), by which Raft decides which of two logs is more up to date."""
        return self.term or 0, self.index

    def ends_before(self, other: KnownEntry) -> bool:
        """Return whether a log that ends with this entry is too short or old to have ``other``."""
        is_older = self.term is not None and other.term is not None and self.term < other.term
        return is_older or self.index < other.index

    def contradicts(self, other: KnownEntry) -> bool:
        """Return whether the two cannot be the same entry."""
        return _differ(self.term, other.term) or _differ(self.digest, other.digest)


@dataclass(frozen=True, slots=True)
class _LeaderLog:
    """The leader of ``term`` had nothing from earlier terms after ``last``."""

    term: int
    last: KnownEntry
    witness: Witness


class _Result(NamedTuple):
    """What came of an entry that a node applied; ``text`` is "" if it has only given a digest."""

    digest: int | str
    text: str
    witness: Witness


def _describe_results(first: _Result, second: _Result) -> str:
    """Return both results, to end a sentence; "" if only their digests are known."""
    if not (first.text and second.text):
        return ""
    if first.text == second.text:  # A trace has only the ends of a long result.
        return ", which differ in a part that the traces do not record"
    one, other = contrast(first.text, second.text)
    if first.witness.node == second.witness.node:
        return f": first {one}, and then {other}"
    return f": {one} on {first.witness.node}, but {other} on {second.witness.node}"


class Ledger:
    """The facts from one source, and the checks between them.

    Each method notes in ``violations`` which invariants it has exercised.  Digests of different
    sources need not be comparable, so each source has its own ledger; they share ``leaders``.

    Attributes:
        entries: The first entry that was seen at each (index, term).
        predecessors: The first pair of neighbours that was seen ending at each (index, term).
        first_of_term: The entry with the lowest index in each term. ``log_matching.check_entry``
            fills these three.
        commands: The commands of the entries, by digest, as far as the nodes recorded them.
    """

    def __init__(self, violations: Violations, leaders: dict[int, Witness]) -> None:
        self.violations = violations
        self.leaders = leaders
        self.entries: dict[tuple[int, int | None], KnownEntry] = {}
        self.predecessors: dict[tuple[int, int | None], tuple[KnownEntry, KnownEntry]] = {}
        self.first_of_term: dict[int, KnownEntry] = {}
        self.commands: dict[int | str | None, str] = {}
        self._committed: dict[int, KnownEntry] = {}
        self._last_committed_by_term: dict[int, KnownEntry] = {}
        """For each term, the last entry that is known to have been committed by then."""
        self._last_committed_created_in: dict[int, KnownEntry] = {}
        """For each term, the last of its entries that was committed, in that term or a later."""
        self._leader_logs: list[_LeaderLog] = []
        self._applied: dict[int, KnownEntry] = {}
        self._results: dict[tuple[object, ...], _Result] = {}
        """The first result that was seen of each applied entry."""
        self._states: dict[int, tuple[int | str, Witness]] = {}
        """The first digest that was seen of the state at each applied index."""

    def record_leader(self, term: int, witness: Witness) -> None:
        """Record that ``witness.node`` led ``term``."""
        first = self.leaders.setdefault(term, witness)
        if first.node != witness.node:
            self.violations.report(
                Invariant.ELECTION_SAFETY,
                f"{first.node} and {witness.node} were both leader of term {term}",
                first,
                witness,
            )

    def record_commit(self, entry: KnownEntry, by_term: int | None = None) -> None:
        """Record that ``entry`` is committed: in ``by_term`` or earlier, if that is known."""
        if by_term is not None:
            _keep_last(self._last_committed_by_term, by_term, entry)
        if entry.term is not None:
            _keep_last(self._last_committed_created_in, entry.term, entry)
        elif entry.digest is None:
            return  # An index alone cannot contradict another commit.

        self.mark_exercised_if_two_nodes(
            Invariant.COMMITTED_AGREE, self._committed.get(entry.index), entry
        )
        other = _add_unless_conflicting(self._committed, entry)
        if other is not None:
            self.report_logs(
                Invariant.COMMITTED_AGREE,
                f"{describe_nodes(other.witness, entry.witness)} committed"
                f" {_describe_conflict(other, entry)}",
                [other],
                [entry],
            )

    def record_leader_log(self, term: int, last: KnownEntry, witness: Witness) -> None:
        """Record that the log of the leader of ``term`` ended with ``last``, while it led.

        The entries before ``last`` are those in ``predecessors``.
        """
        self._leader_logs.append(_LeaderLog(term, last, witness))

    def record_apply(self, entry: KnownEntry, result: int | str | None, text: str = "") -> None:
        """Record that a node applied ``entry``.

        ``result`` is a digest of what came of it, and ``text`` describes that, if the node did.
        """
        witness = entry.witness
        if entry.index in self._applied and (entry.term, entry.digest) != (None, None):
            self.violations.checked.add(Invariant.STATE_MACHINE_SAFETY)
        other = _add_unless_conflicting(self._applied, entry)
        if other is not None:
            self.report_logs(
                Invariant.STATE_MACHINE_SAFETY,
                f"{describe_nodes(other.witness, witness)} applied"
                f" {_describe_conflict(other, entry)}",
                [other],
                [entry],
            )
        if result is None:
            return

        # Usually all nodes applied the same entry, so results are compared by index.  If this node
        # applied another one, compare it only with the nodes that applied that one, too.
        key = (entry.index,) if other is None else (entry.index, entry.term, entry.digest)
        if key in self._results:
            self.violations.checked.add(Invariant.DETERMINISM)
        own = _Result(result, text, witness)
        first = self._results.setdefault(key, own)
        if first.digest != own.digest:
            commands = self.commands.get(entry.digest)
            what = f"{entry} ({commands})" if commands else entry
            self.violations.report(
                Invariant.DETERMINISM,
                f"{describe_nodes(first.witness, witness)} applied the same {what} with different"
                f" results{_describe_results(first, own)}",
                first.witness,
                witness,
            )

    def record_state(self, index: int, digest: int | str, witness: Witness) -> None:
        """Record the digest of a node's state when it had applied the log up to ``index``."""
        if index in self._states:
            self.violations.checked.add(Invariant.DETERMINISM)
        known, first = self._states.setdefault(index, (digest, witness))
        if known != digest:
            self.violations.report(
                Invariant.DETERMINISM,
                f"{describe_nodes(first, witness)} had different"
                f" states after applying entry {index}",
                first,
                witness,
            )

    def finish(self, *, knows_all_terms: bool = False) -> None:
        """Check leader completeness; call this once, after the last fact.

        A leader may lack an older entry that only a later leader commits (Figure 8 of the paper).
        So if the term of a commit is unknown, a leader that lacks the entry is reported only if all
        later leaders lack it, too. That requires ``knows_all_terms``: every term with a leader.
        """
        logs = sorted((*self._leader_logs, *self._inferred_leader_logs()), key=lambda log: log.term)
        committed = self._last_committed_by_term
        if knows_all_terms:
            committed = committed | self._last_committed_created_in
        if logs and _last_before(committed, logs[-1].term):
            self.violations.checked.add(Invariant.LEADER_COMPLETENESS)

        for log in logs:
            missing = self._missing_earlier_commit(log)
            if missing is None and knows_all_terms:
                missing = self._missing_undated_commit(log, logs)
            if missing is not None:
                self._report_gap(log, missing)

    def _missing_earlier_commit(self, log: _LeaderLog) -> KnownEntry | None:
        """Return an entry that ``log`` lacks, and that was committed in an earlier term."""
        entry = _last_before(self._last_committed_by_term, log.term)
        return entry if entry is not None and self._lacks(log, entry) else None

    def _missing_undated_commit(
        self, log: _LeaderLog, all_logs: Sequence[_LeaderLog]
    ) -> KnownEntry | None:
        """Return an entry that ``log`` lacks, and that no leader since can have committed."""
        entry = _last_before(self._last_committed_created_in, log.term)
        if entry is None or not self._lacks(log, entry):
            return None
        return None if self._this_or_later_leader_may_hold(log.term, entry, all_logs) else entry

    def _this_or_later_leader_may_hold(
        self, term: int, entry: KnownEntry, logs: Sequence[_LeaderLog]
    ) -> bool:
        """Return whether the leader of ``term``, or of a later one, may have had ``entry``."""
        # A new primary of MongoDB may still fetch the entry, and then commit it.  A log of which we
        # know only the length does not show that, so it is left out.
        own_logs = (log for log in logs if log.term == term and log.last.term)
        if any(not self._lacks(log, entry) for log in own_logs):
            return True

        later_terms = {later for later in (*self.leaders, *self.first_of_term) if later > term}
        lacking_terms = {log.term for log in logs if log.term > term and self._lacks(log, entry)}
        return bool(later_terms - lacking_terms)

    def mark_exercised_if_two_nodes(
        self, invariant: Invariant, known: KnownEntry | None, entry: KnownEntry
    ) -> None:
        """Count ``invariant`` as exercised if another node has shown the ``known`` entry."""
        if known is not None and known.witness.node != entry.witness.node:
            self.violations.checked.add(invariant)

    def _inferred_leader_logs(self) -> Iterable[_LeaderLog]:
        """Yield what each term's first entry shows of the log of the leader that created it.

        Suppose that the first entry of term 5 is at index 8. Only the leader of term 5 creates
        entries of that term, so its log had nothing from earlier terms beyond index 7.
        """
        for term, first in self.first_of_term.items():
            unknown = KnownEntry(first.index - 1, None, None, first.witness)
            before, _ = self.predecessors.get((first.index, term), (unknown, first))
            yield _LeaderLog(term, before, first.witness)

    def _lacks(self, log: _LeaderLog, entry: KnownEntry) -> bool:
        """Return whether ``log`` certainly lacks ``entry``."""
        # Walk back from the end of the log towards ``entry``, as far as predecessors are known.
        current = log.last
        while current.index > entry.index:
            link = self.predecessors.get((current.index, current.term))
            if link is None:
                break
            current, _ = link

        is_other = current.index == entry.index and current.contradicts(entry)
        return is_other or current.ends_before(entry)

    def _report_gap(self, log: _LeaderLog, entry: KnownEntry) -> None:
        elected = self.leaders.get(log.term)
        first = self.first_of_term.get(log.term)
        leader = f"{elected.node} was" if elected else "a node was"
        leader_entries = [log.last, first] if first else [log.last]
        self.violations.report(
            Invariant.LEADER_COMPLETENESS,
            f"{leader} leader of term {log.term} without {entry}, which {entry.witness.node} knew"
            " to be committed in an earlier term",
            entry.witness,
            log.witness,
            blamed=elected or log.witness,
            logs=self._side_by_side(
                Invariant.LEADER_COMPLETENESS,
                (f"{entry.witness.node}, committed", [entry]),
                (f"leader of term {log.term}", leader_entries),
            ),
        )

    def report_logs(
        self,
        invariant: Invariant,
        explanation: str,
        one: Sequence[KnownEntry],
        other: Sequence[KnownEntry],
    ) -> None:
        """Report two logs that should agree; each is given by its last entries."""
        left, right = one[-1].witness, other[-1].witness
        logs = self._side_by_side(invariant, (left.node, one), (right.node, other))
        self.violations.report(invariant, explanation, left, right, logs=logs)

    def _side_by_side(
        self,
        invariant: Invariant,
        left: tuple[str, Sequence[KnownEntry]],
        right: tuple[str, Sequence[KnownEntry]],
    ) -> LogDiff | None:
        """Return excerpts of two labelled logs, unless ``invariant`` has its proof already."""
        if invariant in self.violations:
            return None
        (left_label, left_entries), (right_label, right_entries) = left, right
        one, other = self._log_ending_with(left_entries), self._log_ending_with(right_entries)
        differs_at = _first_difference(one, other)
        if differs_at is None:
            return None

        # Indexes may have gaps, so the context is chosen by position.
        indexes = sorted(one.keys() | other.keys())
        position = indexes.index(differs_at)
        around = indexes[max(position - CONTEXT_ENTRIES, 0) : position + CONTEXT_ENTRIES + 1]
        return diff_logs(
            self._labelled_log(left_label, one),
            self._labelled_log(right_label, other),
            differs_at,
            *around,
            max(one),
        )

    def _log_ending_with(self, last: Sequence[KnownEntry]) -> dict[int, KnownEntry]:
        """Return the entries of a log by index, as far back as their terms are known."""
        log = {entry.index: entry for entry in last if entry.term is not None}
        current = last[0]
        while link := self.predecessors.get((current.index, current.term)):
            current, _ = link
            log[current.index] = current
        return log

    def _labelled_log(self, label: str, log: dict[int, KnownEntry]) -> LabelledLog:
        known = {
            index: excerpt_entry(
                index, entry.term, entry.digest, self.commands.get(entry.digest, "")
            )
            for index, entry in log.items()
            if entry.term is not None
        }
        return label, known.get


def _first_difference(one: dict[int, KnownEntry], other: dict[int, KnownEntry]) -> int | None:
    """Return the first index at which two logs differ, up to the end of ``one``."""
    if not one or not other:
        return None
    known_from, last = max(min(one), min(other)), max(one)
    for index in sorted(one.keys() | other.keys()):
        if not known_from <= index <= last:
            continue
        if index not in one or index not in other or one[index].contradicts(other[index]):
            return index
    return None


def _differ(one: object, other: object) -> bool:
    return one is not None and other is not None and one != other


def _add_unless_conflicting(known: dict[int, KnownEntry], entry: KnownEntry) -> KnownEntry | None:
    """Add what ``entry`` shows to ``known``, or else return the entry that contradicts it."""
    first = known.setdefault(entry.index, entry)
    if first.contradicts(entry):
        # A proof must cite the witness that really gave the field which differs.
        return next((part for part in first.parts if part.contradicts(entry)), first)

    if first.digest is None and entry.digest is not None:
        # The new witness adds the digest, and perhaps the term as well.
        term = first.term if entry.term is None else entry.term
        known[entry.index] = replace(entry, term=term, parts=(entry, first))
    elif first.term is None and entry.term is not None:
        # The new witness adds only the term.
        known[entry.index] = replace(entry, digest=first.digest, parts=(entry, first))
    return None


def _describe_conflict(one: KnownEntry, other: KnownEntry) -> str:
    message = f"different entries at index {one.index}"
    if one.term is None or other.term is None:
        return message
    if one.term == other.term:
        return f"{message}, both of term {one.term}"
    return f"{message}: one of term {one.term}, one of term {other.term}"


def _keep_last(by_term: dict[int, KnownEntry], term: int, entry: KnownEntry) -> None:
    if entry.index > by_term.setdefault(term, entry).index:
        by_term[term] = entry


def _last_before(by_term: dict[int, KnownEntry], term: int) -> KnownEntry | None:
    earlier = (entry for entry_term, entry in by_term.items() if entry_term < term)
    return max(earlier, key=lambda entry: entry.index, default=None)
