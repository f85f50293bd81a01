"""Reduce partial traces to facts, and check what one node's trace shows by itself.

Nothing is concluded from the absence of an event, unless the node has recorded others of its kind.
A node that does not record its restarts may have restarted between any two events, and a restart
may undo whatever was not durable yet.

A rule that only Raft obeys needs a field that other protocols have no reason to give: the
``leader_term`` of a commit or a read, or the candidate's last entry in a vote.
"""

from __future__ import annotations

import math
from bisect import bisect_right
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import chain
from typing import Final

import msgspec

from hearsay.checker.interface.base import Deadline, no_deadline
from hearsay.checker.raft import rules
from hearsay.checker.raft.invariants import EVENTS_PER_DEADLINE_CHECK, DeadlineExceeded
from hearsay.checker.raft.ledger import KnownEntry, Ledger
from hearsay.checker.raft.log_matching import check_entry
from hearsay.checker.raft.partial_traces.known_log import KnownLog
from hearsay.checker.raft.partial_traces.majorities import Majorities
from hearsay.checker.raft.violations import Invariant, Witness
from hearsay.checker.raft.votes import VoteMonitor
from hearsay.checker.verdicts.verdict import Observations
from hearsay.histories.cluster.partial_trace import Digest, PartialEvent
from hearsay.histories.cluster.poll import LEADER

_CAMPAIGNING: Final = (None, LEADER, "candidate")


def record_partial_traces(
    traces: Mapping[str, Sequence[PartialEvent]],
    ledger: Ledger,
    *,
    records_restarts: bool = False,
    damaged: Collection[str] = (),
    is_reconfigured: bool = False,
    deadline: Deadline = no_deadline,
) -> Observations:
    """Enter the facts of ``traces`` in ``ledger``.  Cost: O(n) in the number of steps.

    Args:
        traces: The steps of each node; none for a node that wrote nothing.
        records_restarts: Every restart has a ``booted``, even in a trace without any.
        damaged: The nodes whose disks were damaged or wiped; they may forget anything.
        is_reconfigured: The voters may have changed, even if no trace says so.

    Raises:
        DeadlineExceeded: The ``deadline`` has passed.
    """
    kinds = [{event.type for event in events} for events in traces.values()]
    appending = sum("appended" in each for each in kinds)
    # A gap in one log's indexes means batches or snapshots that no trace records.  These may
    # replace entries unnoticed in the other logs, too.
    follows_logs = not any(map(_has_index_gaps, traces.values()))
    is_reconfigured |= (
        len({frozenset(it.members) for it in chain(*traces.values()) if it.members}) > 1
    )
    leader_terms = _leader_terms(traces)
    majorities = Majorities(traces, ledger.violations)
    count = 0
    for (node, events), event_types in zip(traces.items(), kinds, strict=True):
        coverage = _TraceCoverage(
            records_restarts=records_restarts or "booted" in event_types,
            records_step_downs=any(event.role not in _CAMPAIGNING for event in events),
            records_log=follows_logs and "appended" in event_types,
            records_truncations="truncated" in event_types,
            records_terms=any(
                it.term and it.type in ("term_adopted", "persisted") for it in events
            ),
            records_voters="membership_changed" in event_types or not is_reconfigured,
            has_node_zero=any(it.candidate == 0 for it in events),
            leader_terms=leader_terms,
            applies_prove_commits=appending > 0,
            may_lose_data=node in damaged,
        )
        reader = _NodeMonitor(node, ledger, majorities, coverage)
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


def _leader_terms(traces: Mapping[str, Sequence[PartialEvent]]) -> list[int] | None:
    """Return the terms that had a leader, in order; ``None`` if a node may not record its own."""
    terms: set[int] = set()
    for events in traces.values():
        evidence = [it for it in events if it.type in ("role_changed", "appended") and it.term]
        if not evidence:
            return None
        terms |= {it.term or 0 for it in evidence if it.role in (None, LEADER)}
    return sorted(terms)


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
    records_truncations: bool
    records_terms: bool
    records_voters: bool
    has_node_zero: bool
    leader_terms: Sequence[int] | None
    applies_prove_commits: bool
    may_lose_data: bool

    def may_be_replaced(self, entry: KnownEntry, term: int | None) -> bool:
        """Return whether a later leader may have made a node drop ``entry``, up to ``term``."""
        if entry.term is None or self.leader_terms is None:
            return entry.term is None or term is None or entry.term < term
        later = bisect_right(self.leader_terms, entry.term)
        return later < len(self.leader_terms) and (term is None or self.leader_terms[later] <= term)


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

    def __init__(
        self, node: str, ledger: Ledger, majorities: Majorities, coverage: _TraceCoverage
    ) -> None:
        self._ledger = ledger
        self._violations = ledger.violations
        self._majorities = majorities
        self._coverage = coverage
        self._votes = VoteMonitor(node, ledger.violations, is_complete=False)
        self._voters: list[str] = []
        self._voted_term = 0
        self._log = KnownLog()
        self._committed: dict[int, KnownEntry] = {}
        self._promised: KnownEntry | None = None
        """The newest entry that the node has reported as durable."""
        self._acknowledged: KnownEntry | None = None
        """The newest one of which it has told that to others."""
        self._retraction: Witness | None = None
        """The truncation that has dropped ``_promised``, if one has."""
        self._durable_max: tuple[float, int] = (0, 0)
        """No entry with a higher term, and none with a higher index, has ever been persisted."""
        self._reset_volatile_state()

    def _reset_volatile_state(self) -> None:
        self._high_water_marks: dict[Invariant, tuple[int, Witness]] = {}
        """The highest commit index and applied index of this incarnation."""
        self._leadership: tuple[int, Witness] | None = None
        self._last_write: Witness | None = None

    def feed(self, event: PartialEvent) -> None:
        witness = _EventWitness(event)
        if not self._coverage.records_restarts:
            self._restart(None, None, witness, has_disk=True)
        entry = KnownEntry(event.index or 0, event.term, _normalize_digest(event.digest), witness)
        if event.commands and entry.digest is not None:
            self._ledger.commands[entry.digest] = event.commands
        last = None
        if event.last_index is not None:
            last = KnownEntry(event.last_index, event.last_term, None, witness)
        if self._committed and event.type in ("appended", "truncated"):
            self._violations.checked.add(Invariant.COMMITTED_KEPT)
        match event.type:
            case "booted":
                self._boot(event, last, witness)
            case "membership_changed":
                self._set_voters(event.voters)
            case "term_adopted" | "role_changed":
                self._on_term_event(event, witness)
            case "voted":
                self._on_term_event(event, witness)
                self._vote(event.term or 0, str(event.candidate), last, witness)
            case "vote_told":
                self._votes.record_sent_vote(event.term or 0, str(event.candidate), witness)
            case "persisted":
                self._persist(event, last, witness)
            case "position_told":
                self._acknowledge(event.term, last, witness)
            case "appended":
                self._append(entry)
            case "truncated":
                self._truncate(event.from_index or 0, witness)
            case "committed":
                self._check_monotonic(Invariant.COMMIT_POINTS, entry.index, "commit index", witness)
                self._commit(entry, event.leader_term or None)
            case "applied":
                self._apply(entry, _normalize_digest(event.result_digest))
            case "answered":
                self._ledger.record_commit(entry)
            case "read_served":
                self._read(entry.index, event.leader_term or 0, witness)
            case "snapshot_taken" | "snapshot_installed":
                self._snapshot(event, entry)
            case _:
                pass  # Only complete traces make evidence of the other kinds.

    # --- restarts, terms and votes -------------------------------------------------

    def _boot(self, event: PartialEvent, last: KnownEntry | None, witness: Witness) -> None:
        has_disk = not (event.recovering or self._coverage.may_lose_data)
        if not has_disk:
            self._promised = self._acknowledged = None
            self._committed, self._log = {}, KnownLog()
        self._restart(event.term, self._vote_of(event), witness, has_disk=has_disk)
        self._set_voters(event.members)
        if last is None:
            return
        promised = None if self._retraction else self._promised
        if (
            promised
            and promised.index > (event.snapshot_index or 0)
            and self._must_keep(promised, event.term)
        ):
            rules.check_recovered_log(self._violations, promised, last)
        self._log.recover(last)
        self._raise_durable_max(last)

    def _restart(
        self, term: int | None, vote: str | None, boot: Witness, *, has_disk: bool
    ) -> None:
        self._reset_volatile_state()
        self._log.restart()
        self._votes.record_boot(term, vote, boot, has_disk=has_disk)

    def _vote_of(self, event: PartialEvent) -> str | None:
        if event.vote == 0 and not self._coverage.has_node_zero:
            return ""  # The number 0 means nobody in etcd, but is a node's ID elsewhere.
        return None if event.vote is None else str(event.vote)

    def _set_voters(self, voters: Sequence[str | int] | None) -> None:
        names = [str(it) for it in voters or ()]
        self._voters = (
            names if self._coverage.records_voters and self._majorities.knows(names) else []
        )

    def _on_term_event(self, event: PartialEvent, witness: Witness) -> None:
        term = event.term
        if event.role is not None or (self._leadership and term != self._leadership[0]):
            self._leadership = None
        # Some systems give a pre-candidate the term that it only asks for.
        if term is None or "pre" in (event.role or ""):
            return
        self._votes.record_term(term, witness)
        if event.role == LEADER:
            self._ledger.record_leader(term, witness)
            self._votes.record_election(term, witness)
            self._majorities.check_election(term, self._voters, witness)
            if self._coverage.records_step_downs:
                self._leadership = term, witness
            if self._coverage.records_log and (last := self._log.last(witness)):
                self._ledger.record_leader_log(term, last, witness)

    def _vote(self, term: int, candidate: str, claimed: KnownEntry | None, vote: Witness) -> None:
        self._votes.record_vote(term, candidate, vote)
        # A node may repeat its vote without comparing the logs again.
        is_first, self._voted_term = term != self._voted_term, term
        own = self._log.certain_last() if self._coverage.records_log else None
        if not (is_first and own and own.term and claimed and claimed.term is not None):
            return
        if own.term < term and self._must_keep(own, term - 1):
            rules.check_vote(self._violations, own, claimed, candidate, term)

    # --- the disk ------------------------------------------------------------------

    def _persist(self, event: PartialEvent, last: KnownEntry | None, witness: Witness) -> None:
        self._votes.record_persist(event.term, self._vote_of(event), witness)
        if last is not None:
            self._last_write = witness
            self._raise_durable_max(last)
            self._promise(last, is_sent=False)

    def _acknowledge(self, term: int | None, last: KnownEntry | None, witness: Witness) -> None:
        if term is not None:
            self._votes.record_sent_term(term, witness)
        if last is None:
            return
        if self._last_write is not None:
            self._violations.checked.add(Invariant.DURABLE_FIRST)
            term_max, index_max = self._durable_max
            if last.index > index_max or (last.term or 0) > term_max:
                rules.report_not_durable(self._violations, last, self._last_write)
        self._promise(last, is_sent=True)

    def _raise_durable_max(self, last: KnownEntry) -> None:
        term_max, index_max = self._durable_max
        term = math.inf if last.term is None else last.term
        self._durable_max = max(term_max, term), max(index_max, last.index)

    def _promise(self, last: KnownEntry, *, is_sent: bool) -> None:
        if last.term is None and (stored := self._log.get(last.index)):
            last = replace(last, term=stored.term)
        if self._promised is None or last.position >= self._promised.position:
            self._promised, self._retraction = last, None
            self._acknowledged = last if is_sent else self._acknowledged
        self._check_retraction()

    def _must_keep(self, entry: KnownEntry, term: int | None) -> bool:
        """Return whether a node that has had ``entry`` must still have it in ``term``."""
        stored = self._log.get(entry.index)
        is_untouched = stored is not None and stored.term == entry.term
        return (is_untouched and self._coverage.records_truncations) or (
            not self._coverage.may_be_replaced(entry, term)
        )

    def _check_retraction(self) -> None:
        """Check that only a conflict has made the node drop entries that it had acknowledged.

        This waits for the node's next write or answer, since it may append them again before that.
        """
        entry, last, term = self._acknowledged, self._log.certain_last(), self._votes.term
        coverage = self._coverage
        if not (entry and last and coverage.records_truncations and coverage.records_terms):
            return
        self._violations.checked.add(Invariant.ACKNOWLEDGED_KEPT)
        if (
            self._retraction
            and last.index < entry.index
            and not coverage.may_be_replaced(entry, term)
        ):
            message = (
                f"{entry.witness.node} dropped {entry} in term {term}, although it had"
                " acknowledged that entry, and no later leader had replaced it"
            )
            self._violations.report(
                Invariant.ACKNOWLEDGED_KEPT, message, entry.witness, self._retraction
            )

    # --- the log -------------------------------------------------------------------

    def _check_monotonic(
        self, invariant: Invariant, value: int, what: str, witness: Witness
    ) -> None:
        """Check that ``value`` is not below an earlier one of the same incarnation."""
        if (peak := self._high_water_marks.get(invariant)) is not None:
            if invariant is not Invariant.STATE_MACHINE_SAFETY:  # Order is only a part of that.
                self._violations.checked.add(invariant)
            if value < peak[0]:
                message = f"{witness.node} went back to {what} {value} after {what} {peak[0]}"
                self._violations.report(invariant, message, peak[1], witness)
                return
        self._high_water_marks[invariant] = value, witness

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
        check_entry(self._ledger, entry, self._log.get(entry.index - 1))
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
        if self._promised and index <= self._promised.index:
            self._retraction = witness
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
        if leader_term is not None:
            self._majorities.check_commit(leader_term, last.index, self._voters, last.witness)
            if last.term is not None:
                counted = replace(stored or last, term=last.term)
                rules.check_commit_term(self._violations, counted, leader_term, last.witness)
        elif self._leadership and last.term == self._leadership[0]:
            leader_term = last.term
        if leader_term is not None:
            self._votes.record_binding_term(leader_term, last.witness)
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
            self._votes.record_binding_term(entry.term, entry.witness)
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

    def _read(self, index: int, term: int, witness: Witness) -> None:
        if (last := self._log.certain_last()) and last.term and self._must_keep(last, term - 1):
            unapplied = self._log.get(index + 1) if index < last.index else None
            rules.check_read(self._violations, unapplied, term, witness)

    def _snapshot(self, event: PartialEvent, last: KnownEntry) -> None:
        if event.type == "snapshot_installed":
            self._log.install(last)
            self._raise_durable_max(last)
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
