"""Derive facts from the polled logs of one node: its entries, their order, and their commits.

A reading of a log need not be atomic: it may join the head of one log to the tail of another, or
end early, and a stalled node may show that for any time. So a single reading shows only that each
of its entries exists. All else is taken from the *stable* part of the log, which stayed the same
while the node was demonstrably not stalled: either its log kept growing, or the run had settled
(see ``streaks.py``). In this example, 5/2 is the entry with index 5 and term 2::

    1.0 s   commit index 4   1/1 2/1 3/1 4/1 5/1 6/1
    1.5 s   commit index 7       2/1 3/1 4/1 5/2 6/2 7/2
    2.0 s   commit index 7       2/1 3/1 4/1 5/2 6/2 7/2 8/2
    stable:                      2/1 3/1 4/1               all three committed

A ``LogPoll`` stores only the difference from the reading before: ``kept`` is the half-open range of
indexes that stayed the same, and ``added`` has the entries after it. A run has *settled* once the
node was watched for some seconds after the last fault. The facts go into a ``Ledger``, which
compares them with those of the other nodes.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import chain, pairwise, zip_longest
from typing import NamedTuple, TypeAlias

from hearsay.checker.raft.ledger import KnownEntry, Ledger
from hearsay.checker.raft.log_matching import check_entry
from hearsay.checker.raft.polls.polled_statuses import leader_claims
from hearsay.checker.raft.polls.streaks import HOLD_NS, SHORT_HOLD_NS, Incarnation, PollWitness
from hearsay.checker.raft.violations import Invariant
from hearsay.checker.verdicts.log_diff import LabelledLog, diff_logs, excerpt_entry
from hearsay.histories.cluster.poll import (
    LEADER,
    LogEntry,
    LogPoll,
    Status,
    StatusPoll,
    slice_log,
)

IndexGap: TypeAlias = tuple[int, int]
"""The indexes of two neighbours in a log, if they are not consecutive."""


@dataclass(frozen=True, slots=True, kw_only=True)
class _LogView:
    """A reading of a log, and what held from an earlier reading until this one.

    Attributes:
        stable: The entries that did not change.
        stable_reaches_end: Whether the log ended with them all the time.
        earlier_commit_index: The node's commit index before the earlier reading.
        status: Its status just before this reading.
        commit_index_applies: False if the log may be about to be overwritten, so that the node's
            commit index may refer to other entries.
        leader_term: The term that the node led meanwhile, if it is known to have led.
    """

    poll: LogPoll
    stable: Sequence[LogEntry]
    stable_reaches_end: bool
    earlier_commit_index: int | None
    status: Status
    commit_index_applies: bool
    leader_term: int | None = None


def holes_in(by_node: Mapping[str, Sequence[Incarnation]]) -> set[IndexGap]:
    """Return the *holes*: the gaps between indexes at which a log may have left out entries.

    The indexes of ZAB and of an oplog have gaps by nature. Most nodes then show the same gap, and
    none has an entry just before its end. Any other gap may be what a snapshot has left between an
    old piece of the log and the new one.
    """
    indexes: set[int] = set()
    nodes_by_gap: dict[IndexGap, set[str]] = defaultdict(set)
    for node, incarnations in by_node.items():
        for poll in chain.from_iterable(incarnation.polls for incarnation in incarnations):
            if isinstance(poll, LogPoll):
                indexes.update(entry.index for entry in poll.added)
                for gap in index_gaps(poll):
                    nodes_by_gap[gap].add(node)

    def is_natural(gap: IndexGap) -> bool:
        _, after = gap
        is_on_majority = 2 * len(nodes_by_gap[gap]) > len(by_node)
        return is_on_majority and after - 1 not in indexes

    return {gap for gap in nodes_by_gap if not is_natural(gap)}


def record_logs(
    incarnations: Sequence[Incarnation], holes: Container[IndexGap], ledger: Ledger
) -> None:
    """Enter in ``ledger`` what the logs of one node show, and check that it kept its commits.

    Cost: O(entries) in Python, and a copy of the log for each reading.
    """
    replay = _LogReplay(holes)
    for incarnation in incarnations:
        recorder = _Recorder(ledger)
        for view in replay.views(incarnation):
            recorder.record(view)


def record_single_logs(
    incarnations: Sequence[Incarnation], holes: Container[IndexGap], ledger: Ledger
) -> None:
    """Enter in ``ledger`` what the logs of one node would show if each reading were atomic."""
    replay = _LogReplay(holes)
    for incarnation in incarnations:
        recorder = _Recorder(ledger)
        for view in replay.single_views(incarnation):
            recorder.record(view)


class _TimedPoll(NamedTuple):
    """A reading of a log, with its place in time.

    Attributes:
        position: Its index in ``Incarnation.polls``.
        status: The node's last status before it.
        grown_ns: The total time so far in which the log was seen to grow.
    """

    position: int
    poll: LogPoll
    status: Status
    grown_ns: int


class _LogReplay:
    """Rebuilds the log of one node from its differences, and leaves out all before a hole."""

    def __init__(self, holes: Container[IndexGap]) -> None:
        self._holes_of_cluster = holes
        self._holes_in_log: list[IndexGap] = []
        self._log: list[LogEntry] = []

    def _advance(self, poll: LogPoll) -> None:
        self._log = poll.log(self._log)
        start, stop = poll.kept
        self._holes_in_log = [
            (before, after)
            for before, after in self._holes_in_log
            if start <= before and after < stop
        ]
        self._holes_in_log += [gap for gap in index_gaps(poll) if gap in self._holes_of_cluster]

    def _index_after_last_hole(self) -> int:
        return max((after for _, after in self._holes_in_log), default=0)

    def single_views(self, incarnation: Incarnation) -> Iterator[_LogView]:
        """Yield a view of each reading, as if it were atomic."""
        for position, poll in enumerate(incarnation.polls):
            if isinstance(poll, LogPoll):
                self._advance(poll)
                start = self._index_after_last_hole()
                before = _status_at(incarnation, position - 1)
                after = _status_at(incarnation, position + 1)
                leads = before.role == after.role == LEADER and before.term == after.term
                yield _LogView(
                    poll=poll,
                    stable=slice_log(self._log, start, _end_index(poll)),
                    stable_reaches_end=True,
                    earlier_commit_index=before.commit_index,
                    status=before,
                    commit_index_applies=True,
                    leader_term=before.term if leads else None,
                )

    def views(self, incarnation: Incarnation) -> Iterator[_LogView]:
        """Yield a view of each reading, and one more of the last if the log had settled."""
        status = Status()
        readings: list[_TimedPoll] = []
        # The latest reading since which the log has grown for ``HOLD_NS``, once there is one.
        window_start = 0
        for position, poll in enumerate(incarnation.polls):
            if isinstance(poll, StatusPoll):
                status = poll.status
                continue

            self._advance(poll)
            grown_ns = _grown_ns(readings[-1], poll, position, incarnation) if readings else 0
            readings.append(_TimedPoll(position, poll, status, grown_ns))
            while (
                window_start + 1 < len(readings)
                and grown_ns - readings[window_start + 1].grown_ns >= HOLD_NS
            ):
                window_start += 1

            has_kept_growing = (
                bool(poll.added) and grown_ns - readings[window_start].grown_ns >= HOLD_NS
            )
            # A single reading has no stable part, so without growth it shows only its entries.
            compared = readings[window_start:] if has_kept_growing else readings[-1:]
            yield self._view(compared, is_settled=False)

        if settled_view := self._settled_view(readings, incarnation):
            yield settled_view

    def _settled_view(
        self, readings: Sequence[_TimedPoll], incarnation: Incarnation
    ) -> _LogView | None:
        """Return what stayed the same during the last seconds, if the run had settled."""
        settled = [
            k for k, reading in enumerate(readings) if incarnation.is_settled_from(reading.position)
        ]
        if not settled:
            return None
        led = (claim.term for claim in leader_claims(incarnation) if claim.streak.is_settled)
        view = self._view(readings[settled[-1] :], is_settled=True)
        return replace(view, leader_term=next(led, None))

    def _view(self, readings: Sequence[_TimedPoll], *, is_settled: bool) -> _LogView:
        """Return the last of ``readings``, with what was the same in all of them."""
        first, last = readings[0], readings[-1]
        stable: Sequence[LogEntry] = ()
        if len(readings) > 1:
            kept = _kept_by_all(readings[1:])
            start = max(kept.start, self._index_after_last_hole())
            stable = slice_log(self._log, start, kept.stop)
        stable_reaches_end = bool(stable) and all(
            _end_index(reading.poll) == stable[-1].index + 1 for reading in readings
        )

        # Until it has an entry of the node's term, a log may be about to be overwritten.
        ends_in_older_term = bool(self._log) and self._log[-1].term < (last.status.term or 0)
        return _LogView(
            poll=last.poll,
            stable=stable,
            stable_reaches_end=stable_reaches_end,
            earlier_commit_index=first.status.commit_index,
            status=last.status,
            commit_index_applies=is_settled or not ends_in_older_term,
        )


def _status_at(incarnation: Incarnation, position: int) -> Status:
    """Return the status of the poll at ``position``; an empty one if there is no such status."""
    poll = incarnation.polls[position] if 0 <= position < len(incarnation.polls) else None
    return poll.status if isinstance(poll, StatusPoll) else Status()


def _kept_by_all(readings: Sequence[_TimedPoll]) -> range:
    """Return the indexes that each of ``readings`` kept from the reading before it."""
    starts, stops = zip(*(reading.poll.kept for reading in readings), strict=True)
    return range(max(starts), min(stops))


def _grown_ns(previous: _TimedPoll, poll: LogPoll, position: int, incarnation: Incarnation) -> int:
    """Return the ``grown_ns`` of ``poll``, which is at ``position`` and follows ``previous``."""
    if _end_index(poll) <= _end_index(previous.poll):
        return previous.grown_ns
    elapsed_ns = incarnation.observed_ns[position] - incarnation.observed_ns[previous.position]
    # One long gap between two polls must not count as growth for all of ``HOLD_NS``.
    return previous.grown_ns + min(elapsed_ns, SHORT_HOLD_NS)


class _CommittedLog(NamedTuple):
    entries: Sequence[LogEntry]
    witness: PollWitness


class _Recorder:
    """Enters the readings of one incarnation in a ledger, each stable entry only once."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        self._leader_ends: dict[int, KnownEntry] = {}
        """The entry with which the log last ended, for each term that the node led."""
        self._next_ordered = self._next_committed = 0
        """The first indexes whose order, and whose commit, the ledger does not have yet."""
        self._committed_log: _CommittedLog | None = None
        """The longest log that the node has held as committed."""

    def record(self, view: _LogView) -> None:
        poll, stable = view.poll, view.stable
        if poll.added:
            witness = _witness(poll, "had", poll.added)
            for entry in poll.added:
                check_entry(self._ledger, _known_entry(entry, witness), None)

        # If the tail of the log was replaced, the new entries there must be entered, too.
        _, kept_until = poll.kept
        self._next_ordered = min(self._next_ordered, kept_until)
        self._next_committed = min(self._next_committed, kept_until)
        if not stable:
            return

        witness = _witness(poll, "kept", stable)
        self._record_order(stable, witness)
        self._check_kept(view, witness)
        self._record_commits(view)
        if view.stable_reaches_end and view.leader_term is not None:
            self._record_leader_log(view, view.leader_term)

    def _record_order(self, stable: Sequence[LogEntry], witness: PollWitness) -> None:
        """Enter each new entry of ``stable`` together with its predecessor."""
        new_count = len(slice_log(stable, self._next_ordered, stable[-1].index + 1))
        first_new = len(stable) - new_count
        with_predecessor = stable[max(first_new - 1, 0) :]
        entries = (_known_entry(entry, witness) for entry in with_predecessor)
        for before, after in pairwise(entries):
            check_entry(self._ledger, after, before)
        self._next_ordered = stable[-1].index + 1

    def _record_leader_log(self, view: _LogView, term: int) -> None:
        """Enter where the log of the leader of ``term`` ends, and check that it has only grown."""
        ended = _witness(view.poll, f"led term {term}, and its log ended with", view.stable)
        old = self._leader_ends.get(term)
        self._leader_ends[term] = last = _known_entry(view.stable[-1], ended)
        if old is not None:
            if _has_kept(view.stable, old):
                # The ledger has the earlier, shorter log, which lacks all that this one lacks.
                return
            explanation = f"{ended.node} dropped its {old} while it led term {term}"
            self._ledger.violations.report(
                Invariant.LEADER_APPEND_ONLY, explanation, old.witness, ended
            )
        self._ledger.record_leader_log(term, last, ended)

    def _record_commits(self, view: _LogView) -> None:
        stable, commit_index = view.stable, view.earlier_commit_index
        # A commit index beyond the log is that of a snapshot, which may be about to replace it.
        if commit_index is None or commit_index >= _end_index(view.poll):
            return
        if not view.commit_index_applies:
            return
        committed = slice_log(stable, 0, commit_index + 1)
        if not committed:
            return

        # The entries were committed in the node's term or before. Its status may lag behind its
        # log, so take the highest term that either shows.
        by_term = view.status.term
        if by_term is not None:
            by_term = max(by_term, stable[-1].term)
            if view.poll.added:
                by_term = max(by_term, view.poll.added[-1].term)

        witness = _witness(view.poll, f"had commit index {commit_index}, and", committed)
        for entry in slice_log(committed, self._next_committed, commit_index + 1):
            self._ledger.record_commit(_known_entry(entry, witness), by_term)
        self._next_committed = max(self._next_committed, committed[-1].index + 1)

        longest = self._committed_log
        if longest is None or longest.entries[-1].index <= committed[-1].index:
            self._committed_log = _CommittedLog(committed, witness)

    def _check_kept(self, view: _LogView, witness: PollWitness) -> None:
        """Report if an entry that the node held as committed has changed or is gone.

        This holds only within an incarnation: a node may know of a commit before its own copy is
        durable. A node that starts over, to copy the log of another, gives up its commit index with
        the log.
        """
        if self._committed_log is None:
            return
        self._ledger.violations.checked.add(Invariant.COMMITTED_KEPT)

        committed, before = self._committed_log
        verb, lost = "replaced", _first_replaced(committed, view.stable)
        if lost is None:
            verb, lost = "lost", _first_truncated(committed, view)
        if lost is None:
            return

        self._committed_log = None
        self._ledger.violations.report(
            Invariant.COMMITTED_KEPT,
            f"{witness.node} {verb} its entry {lost.index} of term {lost.term}, which it knew to be"
            " committed",
            before,
            witness,
            blamed=witness,
            logs=diff_logs(
                labelled_log(f"{witness.node}, committed", committed),
                labelled_log(f"{witness.node}, later", view.stable),
                lost.index,
            ),
        )


def _has_kept(stable: Sequence[LogEntry], old: KnownEntry) -> bool:
    """Return whether a log still has the entry ``old``, or has compacted it."""
    is_compacted = old.index < stable[0].index
    found = slice_log(stable, old.index, old.index + 1)
    return is_compacted or any(entry.term == old.term for entry in found)


def _first_replaced(committed: Sequence[LogEntry], stable: Sequence[LogEntry]) -> LogEntry | None:
    """Return the first of the ``committed`` entries in whose place ``stable`` has another."""
    old_entries = slice_log(committed, stable[0].index, stable[-1].index + 1)
    if not old_entries:
        return None
    new_entries = slice_log(stable, old_entries[0].index, old_entries[-1].index + 1)
    if old_entries == new_entries:
        return None
    return next(old for old, new in zip_longest(old_entries, new_entries) if old != new)


def _first_truncated(committed: Sequence[LogEntry], view: _LogView) -> LogEntry | None:
    """Return the first ``committed`` entry beyond the log, if the commit index still covers all."""
    log_end, committed_end = view.stable[-1].index, committed[-1].index
    if view.stable_reaches_end and log_end < committed_end <= (view.status.commit_index or 0):
        return slice_log(committed, log_end + 1, committed_end + 1)[0]
    return None


def labelled_log(label: str, log: Iterable[LogEntry]) -> LabelledLog:
    """Return ``log`` in the form that ``diff_logs`` takes."""
    excerpts = {entry.index: excerpt_entry(entry.index, entry.term, entry.digest) for entry in log}
    return label, excerpts.get


def _end_index(poll: LogPoll) -> int:
    """Return the index after the last one of the log that ``poll`` read."""
    _, kept_until = poll.kept
    return poll.added[-1].index + 1 if poll.added else kept_until


def index_gaps(poll: LogPoll) -> Iterator[IndexGap]:
    """Yield the gaps that lead to the entries which ``poll`` adds."""
    start, stop = poll.kept
    last_kept = [stop - 1] if start < stop else []
    indexes = last_kept + [entry.index for entry in poll.added]
    return ((before, index) for before, index in pairwise(indexes) if index != before + 1)


def _known_entry(entry: LogEntry, witness: PollWitness) -> KnownEntry:
    assert not isinstance(entry.digest, bytes), "a stored digest is a number or a text"
    return KnownEntry(entry.index, entry.term, entry.digest, witness)


def _witness(poll: LogPoll, verb: str, entries: Sequence[LogEntry]) -> PollWitness:
    first, last = entries[0], entries[-1]
    before = f"entries {first.index} to" if len(entries) > 1 else "entry"
    return PollWitness(
        poll.node, poll.answered, f"{verb} {before} {last.index} of term {last.term}"
    )
