"""Reduce partial traces to facts, and check what one node's trace shows by itself.

A *partial trace* has only the kinds of events that its system chose to record. A *fact* is
something that stays true, such as "n0 led term 3"; the ``Ledger`` compares those of all nodes. The
event that shows a fact is its *witness*.

Nothing is concluded from the absence of an event, unless the node has recorded others of its kind.
A node that does not record its restarts may have restarted between any two events, and a restart
may undo whatever was not durable yet.

A rule that only Raft obeys needs a field that other protocols have no reason to give: the
``leader_term`` of a commit or a read, or the candidate's last entry in a vote.
"""

from __future__ import annotations

import math
from bisect import bisect_left, bisect_right
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import chain
from typing import NamedTuple

import msgspec
from msgspec import Struct

from hearsay.checker.interface.base import Deadline, no_deadline
from hearsay.checker.raft import rules
from hearsay.checker.raft.invariants import EVENTS_PER_DEADLINE_CHECK, DeadlineExceeded
from hearsay.checker.raft.ledger import KnownEntry, Ledger
from hearsay.checker.raft.log_matching import check_entry
from hearsay.checker.raft.partial_traces.known_log import KnownLog
from hearsay.checker.raft.partial_traces.majorities import Majorities
from hearsay.checker.raft.violations import Invariant, Witness
from hearsay.checker.raft.votes import NOBODY, VoteMonitor
from hearsay.checker.verdicts.verdict import Observations
from hearsay.histories.cluster.partial_trace import Digest, PartialEvent
from hearsay.histories.cluster.poll import LEADER


def record_partial_traces(
    traces: Mapping[str, Sequence[PartialEvent]],
    ledger: Ledger,
    *,
    records_restarts: bool = False,
    damaged: Collection[str] = (),
    is_reconfigured: bool = False,
    on_one_clock: Collection[str] = (),
    deadline: Deadline = no_deadline,
) -> Observations:
    """Enter the facts of ``traces`` in ``ledger``.  Cost: O(n) in the number of steps.

    Args:
        traces: The steps of each node; none for a node that wrote nothing.
        records_restarts: Every restart has a ``booted``, even in a trace without any.
        damaged: The nodes whose disks were damaged or wiped, or that were removed from the
            cluster; they may forget anything.
        is_reconfigured: The voters may have changed, even if no trace says so.
        on_one_clock: The nodes whose times can be compared with each other.

    Raises:
        DeadlineExceeded: The ``deadline`` has passed.
    """
    event_types_by_node = [{event.type for event in events} for events in traces.values()]
    nodes_recording_appends = sum("appended" in event_types for event_types in event_types_by_node)
    # A gap in one log's indexes means batches or snapshots that no trace records.  These may
    # replace entries unnoticed in the other logs, too.
    logs_have_no_gaps = not any(map(_has_index_gaps, traces.values()))
    memberships = _memberships(traces)
    has_fixed_voters = not is_reconfigured and len(memberships) <= 1
    leader_terms = _leader_terms(traces)
    majorities = Majorities(traces, ledger.violations, on_one_clock)

    count = 0
    for (node, events), event_types in zip(traces.items(), event_types_by_node, strict=True):
        coverage = _TraceCoverage(
            records_restarts=records_restarts or "booted" in event_types,
            records_step_downs=_shows_step_downs(events),
            records_log=logs_have_no_gaps and "appended" in event_types,
            records_truncations="truncated" in event_types,
            records_terms=any(
                event.term and event.type in ("term_adopted", "persisted") for event in events
            ),
            records_voters=has_fixed_voters or "membership_changed" in event_types,
            replies=[event for event in events if event.type == "position_told"],
            has_node_zero=any(event.candidate == 0 for event in events),
            leader_terms=leader_terms,
            applies_prove_commits=nodes_recording_appends > 0,
            may_lose_data=node in damaged,
            may_rejoin=_was_no_member(node, memberships, traces.keys()),
        )
        reader = _NodeMonitor(node, ledger, majorities, coverage)
        for event in events:
            reader.feed(event)
            count += 1
            if count % EVENTS_PER_DEADLINE_CHECK == 0 and deadline():
                raise DeadlineExceeded(f"after {count:,} events")

    traced_nodes = sum(1 for events in traces.values() if events)
    if ledger.leaders and traced_nodes > 1:
        ledger.violations.checked.add(Invariant.ELECTION_SAFETY)
    # A leader that commits leaves its term in its own trace, and in the logs of a majority.
    all_record_terms = all(
        event_types & {"role_changed", "appended"} for event_types in event_types_by_node
    )
    majority_records_appends = 2 * nodes_recording_appends > len(traces)
    ledger.finish(knows_all_terms=all_record_terms or majority_records_appends)
    return Observations(used=count, what="node events", noun="event")


def _shows_step_downs(events: Sequence[PartialEvent]) -> bool:
    """Return whether a node records a role that it takes by stepping down, such as follower."""
    return any(event.role not in (None, LEADER, "candidate") for event in events)


def _memberships(traces: Mapping[str, Sequence[PartialEvent]]) -> set[frozenset[str]]:
    """Return each set of voters that any event names."""
    named = (event.members or event.voters for event in chain(*traces.values()))
    return {frozenset(map(str, voters)) for voters in named if voters}


def _was_no_member(node: str, memberships: set[frozenset[str]], nodes: Collection[str]) -> bool:
    """Return whether a set of voters lacks ``node``, although it names some of ``nodes``."""
    return any(node not in voters and not voters.isdisjoint(nodes) for voters in memberships)


def _leader_terms(traces: Mapping[str, Sequence[PartialEvent]]) -> list[int] | None:
    """Return the terms that had a leader, in order; ``None`` if a node may not record its own."""
    terms: set[int] = set()
    for events in traces.values():
        evidence = [
            event for event in events if event.type in ("role_changed", "appended") and event.term
        ]
        if not evidence:
            return None
        # An ``appended`` event has no role. Its term had a leader, who created that entry.
        terms |= {event.term or 0 for event in evidence if event.role in (None, LEADER)}
    return sorted(terms)


def _has_index_gaps(events: Sequence[PartialEvent]) -> bool:
    """Return whether a node appends or applies beyond all that it has had in its log."""
    end = None  # The highest index that its log has had; unknown until it first appends.
    for event in events:
        index = event.last_index if event.type == "booted" else event.index
        if index is None:
            continue
        if end is None:
            if event.type == "appended":
                end = max(index, 0)
            continue

        if event.type == "appended" and index > end + 1:
            return True
        if event.type == "applied" and index > end:
            return True
        if event.type in ("appended", "booted", "snapshot_installed"):
            end = max(end, index)
    return False


@dataclass(frozen=True, slots=True, kw_only=True)
class _TraceCoverage:
    """What may be concluded from a node's trace, given the kinds of events that it has.

    Each ``records_...`` is true if the trace shows every such step, so that no event means no step.

    Attributes:
        replies: The node's acknowledgements of entries (``position_told``).
        has_node_zero: It has voted for a candidate with the ID 0.
        leader_terms: All terms that had a leader, in order; ``None`` if some may be unknown.
        applies_prove_commits: An entry that the node applies counts as committed, and so is
            compared with the logs of all nodes.  This is false if no node records its log.
        may_lose_data: A fault may have taken data from its disk.
        may_rejoin: It was no member at some time, so it may have joined as a new node.
    """

    records_restarts: bool
    records_step_downs: bool
    records_log: bool
    records_truncations: bool
    records_terms: bool
    records_voters: bool
    replies: Sequence[PartialEvent]
    has_node_zero: bool
    leader_terms: Sequence[int] | None
    applies_prove_commits: bool
    may_lose_data: bool
    may_rejoin: bool

    def term_of_next_acknowledgement(self, line: int) -> int | None:
        """Return the term of the first acknowledgement from ``line`` on, if that is known."""
        first = bisect_left(self.replies, line, key=lambda reply: reply.line)
        return self.replies[first].term if first < len(self.replies) else None

    def may_be_replaced(self, entry: KnownEntry, up_to_term: int | None) -> bool:
        """Return whether a later leader may have made a node drop ``entry``.

        Only the leaders up to ``up_to_term`` count, or all of them if that is ``None``.
        """
        if entry.term is None:
            return True
        if self.leader_terms is None:
            # Any later term may have had a leader.
            return up_to_term is None or entry.term < up_to_term

        later = bisect_right(self.leader_terms, entry.term)
        if later == len(self.leader_terms):
            return False
        return up_to_term is None or self.leader_terms[later] <= up_to_term


@dataclass(frozen=True, slots=True)
class _EventWitness:
    """A step as a witness; that of a commit also shows the step that has ``appended`` the entry."""

    event: PartialEvent
    appended: Witness | None = None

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
        earlier = f"{self.appended}; then " if self.appended else ""
        return f"{earlier}{node}{when}: {kind} {message} (line {line} of its trace)"


class _Leadership(NamedTuple):
    """The term that a node certainly leads now, and the step in which it became leader."""

    term: int
    witness: Witness


class _Peak(Struct, frozen=True):
    """The highest value that an index has had in one incarnation, and the step that shows it."""

    index: int
    witness: Witness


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
        self._log = KnownLog(is_recorded=coverage.records_log)
        self._committed: dict[int, KnownEntry] = {}
        self._durable: KnownEntry | None = None
        """The newest entry that the node has reported as durable, until it truncates that."""
        self._acknowledged: KnownEntry | None = None
        """The newest entry that it has acknowledged to others."""
        self._snapshot_index = 0
        self._voters_entry: KnownEntry | None = None
        """The entry that has changed the voters last."""
        self._highest_persisted_term: float = 0
        """The highest term of any entry that it has persisted; infinite if one is unknown."""
        self._highest_persisted_index = 0
        self._reset_volatile_state()

    def _reset_volatile_state(self) -> None:
        self._commit_peak: _Peak | None = None
        self._applied_peak: _Peak | None = None
        self._leadership: _Leadership | None = None
        self._last_write: Witness | None = None
        """The last event of this incarnation that said how far the log is on the disk."""

    def feed(self, event: PartialEvent) -> None:
        witness = _EventWitness(event)
        if not self._coverage.records_restarts:
            # The node may have restarted before any event.
            self._restart(term=None, vote=None, boot=witness, has_disk=True)

        entry = KnownEntry(event.index or 0, event.term, _normalize_digest(event.digest), witness)
        if event.commands and entry.digest is not None:
            self._ledger.commands[entry.digest] = event.commands
        last = None
        if event.last_index is not None:
            last = KnownEntry(event.last_index, event.last_term, None, witness)
        if self._committed and event.type in ("appended", "truncated"):
            self._violations.checked.add(Invariant.COMMITTED_KEPT)
        self._dispatch(event, entry, last, witness)

    def _dispatch(  # noqa: C901  It is a flat match.
        self, event: PartialEvent, entry: KnownEntry, last: KnownEntry | None, witness: Witness
    ) -> None:
        """Check ``event``; ``entry`` is made from its ``index``, ``last`` from ``last_index``."""
        # The parser requires the fields that are followed by ``or 0``, which only serves mypy.
        match event.type:
            case "booted":
                self._boot(event, last, witness)
            case "membership_changed":
                self._change_voters(event, witness)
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
                self._acknowledge(event, last, witness)
            case "appended":
                self._append(entry)
            case "truncated":
                self._truncate(event.from_index or 0, witness)
            case "committed":
                self._check_commit_index(entry)
                self._commit(entry, event)
            case "applied":
                self._apply(entry, event)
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
        # A node that was removed and comes back in term 0 has joined anew, with an empty disk.
        is_new_member = self._coverage.may_rejoin and event.term == 0
        has_disk = not (event.recovering or self._coverage.may_lose_data or is_new_member)
        if not has_disk:
            self._committed, self._log = {}, KnownLog(is_recorded=self._coverage.records_log)
            self._durable = self._acknowledged = None
        elif self._durable is None:
            # Suppose that the node acknowledged entry 7, and truncated it for a leader of term 5.
            # If it died before storing that term, it restarts in term 4, and the truncation would
            # look unjustified.
            self._acknowledged = None
        self._restart(event.term, self._vote_of(event), witness, has_disk=has_disk)
        self._set_voters(event.members)
        if last is None:
            return

        self._snapshot_index = event.snapshot_index or 0
        if self._durable and self._must_be_on_disk(self._durable, event.term):
            rules.check_recovered_log(self._violations, self._durable, last)
        self._log.recover(last)
        self._record_log_end(last)

    def _restart(
        self, term: int | None, vote: str | None, boot: Witness, *, has_disk: bool
    ) -> None:
        self._reset_volatile_state()
        self._log.restart()
        self._votes.record_boot(term, vote, boot, has_disk=has_disk)

    def _vote_of(self, event: PartialEvent) -> str | None:
        if event.vote == 0 and not self._coverage.has_node_zero:
            return NOBODY  # The number 0 means nobody in etcd, but is a node's ID elsewhere.
        return None if event.vote is None else str(event.vote)

    def _set_voters(self, voters: Sequence[str | int] | None) -> None:
        if voters and self._coverage.records_voters:
            self._voters = [str(voter) for voter in voters]
        else:
            self._voters = []

    def _change_voters(self, event: PartialEvent, witness: Witness) -> None:
        """Check that a leader begins a change of voters only when the last one is committed."""
        previous_change = self._voters_entry
        old_voters = set(self._voters)
        self._set_voters(event.voters)
        if old_voters == set(self._voters):
            return
        self._voters_entry = entry = self._log.get(event.index or 0)
        if previous_change is None or entry is None:
            return

        leader = self._ledger.leaders.get(entry.term or 0)
        if leader is None or leader.node != witness.node:
            return  # The node has only copied another leader's change.
        if (
            previous_change.index >= entry.index
            or self._log.get(previous_change.index) is not previous_change
        ):
            return  # The earlier change may no longer be in the log.
        if self._commit_peak is None:
            return  # This incarnation has not recorded its commit index.

        self._violations.checked.add(Invariant.MEMBERSHIP)
        if not (self._knows_committed(previous_change) or previous_change.index in self._committed):
            message = (
                f"{witness.node}, leader of term {entry.term}, began to change the membership"
                f" at entry {entry.index} before the change at entry {previous_change.index} was"
                " committed"
            )
            self._violations.report(Invariant.MEMBERSHIP, message, previous_change.witness, witness)

    def _on_term_event(self, event: PartialEvent, witness: Witness) -> None:
        term = event.term
        leaves_led_term = self._leadership is not None and term != self._leadership.term
        if event.role is not None or leaves_led_term:
            self._leadership = None  # If the role is leader, it begins anew below.

        # Some systems give a pre-candidate the term that it only asks for.
        is_pre_candidate = event.role is not None and "pre" in event.role
        if term is None or is_pre_candidate:
            return

        self._votes.record_term(term, witness)
        if event.role == LEADER:
            self._ledger.record_leader(term, witness)
            self._votes.record_election(term, witness)
            self._majorities.check_election(term, self._voters, witness)
            if self._coverage.records_step_downs:
                self._leadership = _Leadership(term, witness)
            if self._coverage.records_log and (last := self._log.upper_bound(witness)):
                self._ledger.record_leader_log(term, last, witness)

    def _vote(self, term: int, candidate: str, claimed: KnownEntry | None, vote: Witness) -> None:
        self._votes.record_vote(term, candidate, vote)
        is_repeated = term == self._voted_term
        self._voted_term = term
        if is_repeated:
            return  # A node may repeat its vote without comparing the logs again.

        own = self._log.certain_last()
        if own is None or not own.term or claimed is None or claimed.term is None:
            return
        # A leader of an earlier term may have made the node drop ``own`` without an event.
        if own.term < term and self._must_keep(own, term - 1):
            rules.check_vote(self._violations, own, claimed, candidate, term)

    # --- the disk ------------------------------------------------------------------

    def _persist(self, event: PartialEvent, last: KnownEntry | None, witness: Witness) -> None:
        self._votes.record_persist(event.term, self._vote_of(event), witness)
        if last is not None:
            self._last_write = witness
            self._check_acknowledged_kept(last, event.line)
            self._record_log_end(last)
            self._durable = self._newer(self._durable, last)

    def _acknowledge(self, event: PartialEvent, last: KnownEntry | None, witness: Witness) -> None:
        if event.term is not None:
            self._votes.record_sent_term(event.term, witness)
        if last is None:
            return
        if self._last_write is not None:
            self._violations.checked.add(Invariant.DURABLE_FIRST)
            is_beyond_disk = (
                last.index > self._highest_persisted_index
                or (last.term or 0) > self._highest_persisted_term
            )
            if is_beyond_disk:
                rules.report_not_durable(self._violations, last, self._last_write)

        # A truncation is checked only now, since the node may append the same entries again.
        may_have_truncated = self._durable is None
        if may_have_truncated and (end := self._log.certain_last()):
            self._check_acknowledged_kept(replace(end, witness=witness), event.line)
        self._durable = self._newer(self._durable, last)
        self._acknowledged = self._newer(self._acknowledged, last)

    def _raise_highest_persisted(self, last: KnownEntry) -> None:
        term = math.inf if last.term is None else last.term
        self._highest_persisted_term = max(self._highest_persisted_term, term)
        self._highest_persisted_index = max(self._highest_persisted_index, last.index)

    def _record_log_end(self, last: KnownEntry) -> None:
        """Record that the log on the disk ends with ``last``, after a write or a restart."""
        self._raise_highest_persisted(last)
        if self._is_cut_off(self._durable, last):
            self._durable = None
        if self._is_cut_off(self._acknowledged, last):
            self._acknowledged = None

    def _is_cut_off(self, entry: KnownEntry | None, last: KnownEntry) -> bool:
        """Return whether ``entry`` is neither in the snapshot nor in the log up to ``last``."""
        return entry is not None and entry.index > self._snapshot_index and last.ends_before(entry)

    def _newer(self, known: KnownEntry | None, entry: KnownEntry) -> KnownEntry:
        entry = _with_missing_fields_from(entry, self._log.get(entry.index))
        return known if known and known.position > entry.position else entry

    def _must_keep(self, entry: KnownEntry, up_to_term: int | None) -> bool:
        """Return whether a node must keep ``entry`` until ``up_to_term``, or for ever if ``None``.

        Only a conflict with the log of a later leader allows a node to drop an entry.
        """
        # The entry stays if it is committed, or if the trace would have shown its truncation.
        kept = self._committed.get(entry.index)
        if kept is None and self._coverage.records_truncations:
            kept = self._log.get(entry.index)
        if kept is not None and entry.term is not None and kept.term == entry.term:
            return True
        return not self._coverage.may_be_replaced(entry, up_to_term)

    def _must_be_on_disk(self, entry: KnownEntry, up_to_term: int | None) -> bool:
        """Return whether the log on the disk must still reach ``entry``, which was durable."""
        return entry.index > self._snapshot_index and self._must_keep(entry, up_to_term)

    def _check_acknowledged_kept(self, last: KnownEntry, line: int) -> None:
        """Check a log that now ends with ``last``, whichever step has made it shorter."""
        entry = self._acknowledged
        if entry is None:
            return

        up_to_term = None
        if self._coverage.records_terms:
            # A node may sync its log before its new term, as long as both precede its reply.
            reply_term = self._coverage.term_of_next_acknowledgement(line)
            up_to_term = max(self._votes.term, last.term or 0, reply_term or 0)

        self._violations.checked.add(Invariant.ACKNOWLEDGED_KEPT)
        if last.ends_before(entry) and self._must_be_on_disk(entry, up_to_term):
            message = (
                f"{entry.witness.node} dropped {entry}, although it had acknowledged that entry,"
                f" and no later leader had replaced it; its log then ended at index {last.index}"
            )
            self._violations.report(
                Invariant.ACKNOWLEDGED_KEPT, message, entry.witness, last.witness
            )

    # --- the log -------------------------------------------------------------------

    def _check_commit_index(self, entry: KnownEntry) -> None:
        if self._commit_peak is not None:
            self._violations.checked.add(Invariant.COMMIT_POINTS)
        self._commit_peak = self._raised_peak(
            self._commit_peak, entry, Invariant.COMMIT_POINTS, "commit index"
        )

    def _raised_peak(
        self, peak: _Peak | None, entry: KnownEntry, invariant: Invariant, what: str
    ) -> _Peak:
        """Return the peak after ``entry``; report a violation if that is below ``peak``."""
        if peak is None or entry.index >= peak.index:
            return _Peak(entry.index, entry.witness)
        node = entry.witness.node
        message = f"{node} went back to {what} {entry.index} after {what} {peak.index}"
        self._violations.report(invariant, message, peak.witness, entry.witness)
        return peak

    def _append(self, entry: KnownEntry) -> None:
        if self._leadership and entry.term is not None and entry.term > self._leadership.term:
            self._leadership = None

        committed = self._committed.get(entry.index)
        if committed and committed.contradicts(entry):
            # A restarted node does not know its commits yet, and may rightly accept an entry of an
            # older term from a deposed leader.
            # For example, it had committed entry 5 of term 3, but lost the end of its log in the
            # restart, and now gets entry 5 of term 2.
            may_be_from_deposed = _may_be_older(entry, committed) and not self._knows_committed(
                committed
            )
            if not may_be_from_deposed:
                self._report_dropped(committed, "overwrote", entry.witness)

        check_entry(self._ledger, entry, self._log.get(entry.index - 1))
        self._log.append(entry)

    def _truncate(self, index: int, witness: Witness) -> None:
        dropped = self._log.get(index)
        # A trace without restarts and step-downs cannot show that a node led when it truncated.
        if dropped and self._coverage.records_restarts and self._coverage.records_step_downs:
            self._violations.checked.add(Invariant.LEADER_APPEND_ONLY)
        if dropped and self._leadership is not None:
            self._violations.report(
                Invariant.LEADER_APPEND_ONLY,
                f"{witness.node} truncated its {dropped} while it was"
                f" leader of term {self._leadership.term}",
                self._leadership.witness,
                witness,
            )

        committed = self._committed.get(index)
        if committed and (dropped or self._knows_committed(committed)):
            self._report_dropped(committed, "truncated", witness)

        if self._durable and index <= self._durable.index:
            self._durable = None
        self._log.truncate(index)

    def _knows_committed(self, committed: KnownEntry) -> bool:
        """Return whether this incarnation of the node has known that the entry is committed."""
        return self._commit_peak is not None and committed.index <= self._commit_peak.index

    def _report_dropped(self, entry: KnownEntry, verb: str, witness: Witness) -> None:
        message = f"{witness.node} {verb} its {entry}, which it knew to be committed"
        self._violations.report(
            Invariant.COMMITTED_KEPT, message, entry.witness, witness, blamed=witness
        )

    def _commit(self, last: KnownEntry, event: PartialEvent) -> None:
        """Record that the node knows its log up to ``last`` to be committed."""
        if not last.index:
            return
        stored = self._log.reconcile_with(last)
        last = _with_missing_fields_from(last, stored)

        # Find the term in which the entry was committed, which only a leader's own commit shows.
        leader_term = event.leader_term or None
        if leader_term is not None:
            self._majorities.check_commit(leader_term, last.index, self._voters, last.witness)
            if last.term is not None:
                counted = replace(stored or last, term=last.term)
                rules.check_commit_term(self._violations, counted, leader_term, last.witness)
        elif self._leadership and last.term == self._leadership.term:
            leader_term = last.term
        if leader_term is not None:
            self._votes.record_binding_term(leader_term, last.witness)

        self._ledger.record_commit(last, leader_term)
        for entry in self._log.take_newly_committed(last.index):
            known = replace(entry, witness=_EventWitness(event, appended=entry.witness))
            self._committed[entry.index] = known
            self._ledger.record_commit(known)

    def _apply(self, entry: KnownEntry, event: PartialEvent) -> None:
        self._applied_peak = self._raised_peak(
            self._applied_peak, entry, Invariant.STATE_MACHINE_SAFETY, "applying entry"
        )
        self._ledger.record_apply(
            entry, _normalize_digest(event.result_digest), event.results or ""
        )
        if entry.term is not None:
            self._votes.record_binding_term(entry.term, entry.witness)

        stored = self._log.reconcile_with(entry)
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
            self._commit(entry, event)

    def _read(self, index: int, term: int, witness: Witness) -> None:
        """Check a read that the leader of ``term`` served when it had applied ``index``."""
        last = self._log.certain_last()
        if last and last.term and self._must_keep(last, term - 1):
            unapplied = self._log.get(index + 1) if index < last.index else None
            rules.check_read(self._violations, unapplied, term, witness)

    def _snapshot(self, event: PartialEvent, last: KnownEntry) -> None:
        self._snapshot_index = last.index
        if event.type == "snapshot_installed":
            self._log.install(last)
            self._raise_highest_persisted(last)
        self._commit(last, event)
        if (image := _normalize_digest(event.image_digest)) is not None:
            self._ledger.record_state(last.index, image, last.witness)


def _with_missing_fields_from(entry: KnownEntry, stored: KnownEntry | None) -> KnownEntry:
    """Return ``entry``, with the term and the digest of ``stored`` where it gives none."""
    known = stored or entry
    return KnownEntry(
        entry.index,
        known.term if entry.term is None else entry.term,
        known.digest if entry.digest is None else entry.digest,
        entry.witness,
    )


def _may_be_older(one: KnownEntry, other: KnownEntry) -> bool:
    """Return whether ``one`` may be of an earlier term than ``other``."""
    return one.term is None or other.term is None or one.term < other.term


def _normalize_digest(digest: Digest | None) -> str | None:
    """Return a digest as text, so that 7, 7.0 and "7" are equal."""
    if isinstance(digest, float) and digest.is_integer():
        return str(int(digest))
    return None if digest is None else str(digest)
