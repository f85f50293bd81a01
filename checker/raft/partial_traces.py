"""Reduce partial traces to facts, and check what one node's trace shows by itself.

Nothing is concluded from the absence of an event.  A node that does not record its restarts may
have restarted between any two events, and a restart may undo whatever was not durable yet.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

import msgspec

from hearsay.checker.base import Deadline, no_deadline
from hearsay.checker.raft.invariants import EVENTS_PER_DEADLINE_CHECK, DeadlineExceeded
from hearsay.checker.raft.known_log import KnownLog
from hearsay.checker.raft.ledger import KnownEntry, Ledger
from hearsay.checker.raft.violations import Invariant, Witness
from hearsay.checker.verdict import Observations
from hearsay.histories.cluster.partial_trace import Digest, PartialEvent
from hearsay.histories.cluster.poll import LEADER

_CAMPAIGNING: Final = (None, LEADER, "candidate")


def record_partial_traces(
    traces: Mapping[str, Sequence[PartialEvent]],
    ledger: Ledger,
    *,
    records_restarts: bool = False,
    damaged: Collection[str] = (),
    deadline: Deadline = no_deadline,
) -> Observations:
    """Enter the facts of ``traces`` in ``ledger``.  Cost: O(n) in the number of steps.

    Args:
        traces: The steps of each node; none for a node that wrote nothing.
        records_restarts: Every restart has a ``booted``, even in a trace without any.
        damaged: The nodes whose disks were damaged or wiped; they may forget anything.

    Raises:
        DeadlineExceeded: The ``deadline`` has passed.
    """
    kinds = [{event.type for event in events} for events in traces.values()]
    appending = sum("appended" in each for each in kinds)
    # A gap in one log's indexes means batches or snapshots that no trace records.  These may
    # replace entries unnoticed in the other logs, too.
    follows_logs = not any(map(_has_index_gaps, traces.values()))
    count = 0
    for (node, events), event_types in zip(traces.items(), kinds, strict=True):
        coverage = _TraceCoverage(
            records_restarts=records_restarts or "booted" in event_types,
            records_step_downs=any(event.role not in _CAMPAIGNING for event in events),
            records_log=follows_logs and "appended" in event_types,
            applies_prove_commits=appending > 0,
            may_lose_data=node in damaged,
        )
        reader = _NodeMonitor(ledger, coverage)
        for event in events:
            reader.feed(event)
            count += 1
            if count % EVENTS_PER_DEADLINE_CHECK == 0 and deadline():
                raise DeadlineExceeded(f"after {count:,} events")
    if ledger.leaders and sum(map(bool, kinds)) > 1:
        ledger.violations.checked.add(Invariant.ELECTION_SAFETY)
    # A leader that commits leaves its term in its own trace, and in the logs of a majority.
    all_record_terms = all(each & {"role_changed", "appended"} for each in kinds)
    ledger.finish(knows_all_terms=all_record_terms or 2 * appending > len(kinds))
    return Observations(used=count, what="node events")


def _has_index_gaps(events: Sequence[PartialEvent]) -> bool:
    """Return whether a node appends, commits or applies beyond all that it has had in its log."""
    end = None
    for event in events:
        index = event.last_index if event.type == "booted" else event.index
        if index is None:
            continue
        if event.type == "appended":
            if end is not None and index > end + 1:
                return True
            end = max(end or 0, index)
        elif end is not None and event.type in ("booted", "snapshot_installed"):
            end = max(end, index)
        elif end is not None and index > end and event.type == "applied":
            return True
    return False


@dataclass(frozen=True, slots=True, kw_only=True)
class _TraceCoverage:
    """What may be concluded from a node's trace, given the kinds of events that it has."""

    records_restarts: bool
    records_step_downs: bool
    records_log: bool
    applies_prove_commits: bool
    may_lose_data: bool


@dataclass(frozen=True, slots=True)
class _EventWitness:
    """A step as a witness."""

    event: PartialEvent

    @property
    def node(self) -> str:
        return self.event.node

    @property
    def at(self) -> int | None:
        return None if self.event.at is None else int(self.event.at)

    def __str__(self) -> str:
        fields = msgspec.to_builtins(self.event)
        node, line, kind = fields.pop("node"), fields.pop("line"), fields.pop("type")
        when = f" at {fields.pop('at') / 1e9:.6f} s" if "at" in fields else ""
        message = ", ".join(f"{name} {value!r:.80}" for name, value in fields.items())
        return f"{node}{when}: {kind} {message} (line {line} of its trace)"


class _NodeMonitor:
    """Reads the steps of one node in their order."""

    def __init__(self, ledger: Ledger, coverage: _TraceCoverage) -> None:
        self._ledger = ledger
        self._violations = ledger.violations
        self._coverage = coverage
        self._log = KnownLog()
        self._committed: dict[int, KnownEntry] = {}
        self._durable_term: tuple[int, Witness] | None = None
        self._votes: dict[int, tuple[str, Witness]] = {}
        self._reset_volatile_state()

    def _reset_volatile_state(self) -> None:
        self._high_water_marks: dict[Invariant, tuple[int, Witness]] = {}
        """The highest term, commit index and applied index of this incarnation."""
        self._leadership: tuple[int, Witness] | None = None
        self._unsent_votes: dict[int, tuple[str, Witness]] = {}
        self._log.restart()

    def feed(self, event: PartialEvent) -> None:
        witness = _EventWitness(event)
        if event.type == "booted" or not self._coverage.records_restarts:
            self._reset_volatile_state()
        entry = KnownEntry(event.index or 0, event.term, _normalize_digest(event.digest), witness)
        if self._committed and event.type in ("appended", "truncated"):
            self._violations.checked.add(Invariant.COMMITTED_KEPT)
        match event.type:
            case "booted":
                self._boot(event, witness)
            case "term_adopted" | "role_changed" | "voted":
                self._on_term_event(event, witness)
            case "persisted" | "vote_told" | "position_told":
                self._record_durable_term(
                    event.term, witness, event.candidate if event.vote is None else event.vote
                )
            case "appended":
                self._append(entry)
            case "truncated":
                self._truncate(event.from_index or 0, witness)
            case "committed":
                self._check_monotonic(Invariant.COMMIT_POINTS, entry.index, "commit index", witness)
                self._commit(entry, event.leader_term)
            case "applied":
                self._apply(entry, _normalize_digest(event.result_digest))
            case "answered":
                self._ledger.record_commit(entry)
            case "snapshot_taken" | "snapshot_installed":
                self._snapshot(event, entry)
            case _:
                pass  # Only complete traces make evidence of the other kinds.

    # --- terms and votes -----------------------------------------------------------

    def _boot(self, event: PartialEvent, witness: Witness) -> None:
        if event.recovering or self._coverage.may_lose_data:
            self._durable_term, self._committed, self._log = None, {}, KnownLog()
        if event.term is not None:
            self._check_term(event.term, witness)
        if event.last_index is not None:
            self._log.recover(KnownEntry(event.last_index, event.last_term, None, witness))

    def _on_term_event(self, event: PartialEvent, witness: Witness) -> None:
        term = event.term
        if event.role is not None or (self._leadership and term != self._leadership[0]):
            self._leadership = None
        # Some systems give a pre-candidate the term that it only asks for.
        if term is None or "pre" in (event.role or ""):
            return
        self._check_term(term, witness)
        if event.candidate is not None:
            self._check_one_vote(self._unsent_votes, term, event.candidate, witness)
        if event.role == LEADER:
            self._ledger.record_leader(term, witness)
            self._record_durable_term(term, witness, None)
            if self._coverage.records_step_downs:
                self._leadership = term, witness
            if self._coverage.records_log and (last := self._log.last(witness)):
                self._ledger.record_leader_log(term, last, witness)

    def _check_term(self, term: int, witness: Witness) -> None:
        """Check the term in which the node acts now."""
        if self._durable_term is not None:
            self._violations.checked.add(Invariant.TERMS)
            if term < self._durable_term[0]:
                self._report_regression(Invariant.TERMS, self._durable_term, term, "term", witness)
                return
        self._check_monotonic(Invariant.TERMS, term, "term", witness)

    def _record_durable_term(
        self, term: int | None, witness: Witness, vote: str | int | None
    ) -> None:
        """Record a term, and perhaps a vote in it, that the node must not forget in a restart."""
        if term is None:
            return
        if self._durable_term is None or term > self._durable_term[0]:
            self._durable_term = term, witness
        if vote not in (None, "", 0):  # These are common spellings of "nobody".
            self._check_one_vote(self._votes, term, vote, witness)

    def _check_one_vote(
        self, votes: dict[int, tuple[str, Witness]], term: int, vote: object, witness: Witness
    ) -> None:
        if votes or self._votes:
            self._violations.checked.add(Invariant.ONE_VOTE)
        first, seen = self._votes.get(term) or votes.setdefault(term, (str(vote), witness))
        if first != str(vote):
            message = f"{witness.node} voted for both {first} and {vote} in term {term}"
            self._violations.report(Invariant.ONE_VOTE, message, seen, witness)

    def _check_monotonic(
        self, invariant: Invariant, value: int, what: str, witness: Witness
    ) -> None:
        """Check that ``value`` is not below an earlier one of the same incarnation."""
        if (peak := self._high_water_marks.get(invariant)) is not None:
            if invariant is not Invariant.STATE_MACHINE_SAFETY:  # Order is only a part of that.
                self._violations.checked.add(invariant)
            if value < peak[0]:
                self._report_regression(invariant, peak, value, what, witness)
                return
        self._high_water_marks[invariant] = value, witness

    def _report_regression(
        self,
        invariant: Invariant,
        peak: tuple[int, Witness],
        value: int,
        what: str,
        witness: Witness,
    ) -> None:
        message = f"{witness.node} went back to {what} {value} after {what} {peak[0]}"
        self._violations.report(invariant, message, peak[1], witness)

    # --- the log -------------------------------------------------------------------

    def _append(self, entry: KnownEntry) -> None:
        if self._leadership and entry.term is not None and entry.term > self._leadership[0]:
            self._leadership = None
        committed = self._committed.get(entry.index)
        # After a restart, a deposed leader may still send an entry of an older term.
        if (
            committed
            and committed.contradicts(entry)
            and (self._knows_committed(committed) or not _is_older(entry, committed))
        ):
            self._report_dropped(committed, "overwrote", entry.witness)
        self._ledger.record_entry(entry, self._log.get(entry.index - 1))
        if self._coverage.records_log:
            self._log.append(entry)

    def _truncate(self, index: int, witness: Witness) -> None:
        if (
            self._coverage.records_restarts
            and self._coverage.records_step_downs
            and self._log.get(index)
        ):
            self._violations.checked.add(Invariant.LEADER_APPEND_ONLY)
        if self._leadership is not None and (dropped := self._log.get(index)):
            self._violations.report(
                Invariant.LEADER_APPEND_ONLY,
                f"{witness.node} truncated its {dropped} while it was"
                f" leader of term {self._leadership[0]}",
                self._leadership[1],
                witness,
            )
        if (committed := self._committed.get(index)) and (
            self._knows_committed(committed) or self._log.get(index)
        ):
            self._report_dropped(committed, "truncated", witness)
        self._log.truncate(index)

    def _knows_committed(self, committed: KnownEntry) -> bool:
        """Return whether this incarnation of the node has known that the entry is committed."""
        peak = self._high_water_marks.get(Invariant.COMMIT_POINTS)
        return peak is not None and committed.index <= peak[0]

    def _report_dropped(self, entry: KnownEntry, verb: str, witness: Witness) -> None:
        message = f"{witness.node} {verb} its {entry}, which it knew to be committed"
        self._violations.report(
            Invariant.COMMITTED_KEPT, message, entry.witness, witness, blamed=witness
        )

    def _commit(self, last: KnownEntry, leader_term: int | None = None) -> None:
        """Record that the node knows its log up to ``last`` to be committed."""
        if not last.index:
            return
        stored = self._log.confirm(last)
        if stored is not None and last.digest is None:
            last = replace(last, digest=stored.digest)
        if stored is not None and last.term is None:
            last = replace(last, term=stored.term)
        if leader_term is None and self._leadership and last.term == self._leadership[0]:
            leader_term = last.term
        if leader_term is not None:
            self._record_durable_term(leader_term, last.witness, None)
        self._ledger.record_commit(last, leader_term)
        for entry in self._log.commit(last.index):
            self._committed[entry.index] = known = replace(
                entry, witness=_CommitWitness(entry.witness, last.witness)
            )
            self._ledger.record_commit(known)

    def _apply(self, entry: KnownEntry, result: int | str | None) -> None:
        self._check_monotonic(
            Invariant.STATE_MACHINE_SAFETY, entry.index, "applying entry", entry.witness
        )
        self._ledger.record_apply(entry, result)
        if entry.term is not None:
            self._record_durable_term(entry.term, entry.witness, None)
        stored = self._log.confirm(entry)
        if stored and None not in (stored.digest, entry.digest):
            self._violations.checked.add(Invariant.APPLIED_COMMITTED)
        if stored and stored.contradicts(entry):
            message = (
                f"{stored.witness.node} applied {entry}, but its log does not have that same entry"
            )
            self._violations.report(
                Invariant.APPLIED_COMMITTED, message, stored.witness, entry.witness
            )
        elif self._coverage.applies_prove_commits:
            self._commit(entry)

    def _snapshot(self, event: PartialEvent, last: KnownEntry) -> None:
        if event.type == "snapshot_installed":
            self._log.install(last)
        self._commit(last)
        if (image := _normalize_digest(event.image_digest)) is not None:
            self._ledger.record_state(last.index, image, last.witness)


@dataclass(frozen=True, slots=True)
class _CommitWitness:
    """The commit of an entry as a witness, with the step that had appended it."""

    appended: Witness
    committed: Witness

    @property
    def node(self) -> str:
        return self.committed.node

    @property
    def at(self) -> int | None:
        return self.committed.at

    def __str__(self) -> str:
        return f"{self.appended}; then {self.committed}"


def _is_older(one: KnownEntry, other: KnownEntry) -> bool:
    return one.term is None or other.term is None or one.term < other.term


def _normalize_digest(digest: Digest | None) -> str | None:
    """Return a digest as text, so that 7, 7.0 and "7" are equal."""
    if isinstance(digest, float) and digest.is_integer():
        return str(int(digest))
    return None if digest is None else str(digest)
