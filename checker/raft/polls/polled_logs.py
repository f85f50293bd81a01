"""Distil the polled logs of one node into facts: its entries, their order, and their commits.

A reading of a log need not be atomic: it may join the head of one log to the tail of another, or
end early, and a stalled node shows it so for any time. So a single reading shows only that each
of its entries exists. All else is taken from its *stable* part, which was the same in all readings
while the log grew more than once, or while the node came to rest::

    1.0 s   commit index 4   1/1 2/1 3/1 4/1 5/1 6/1
    1.5 s   commit index 7       2/1 3/1 4/1 5/2 6/2 7/2
    2.0 s   commit index 7       2/1 3/1 4/1 5/2 6/2 7/2 8/2
    stable:                      2/1 3/1 4/1               all three committed
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise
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
        is_complete: Whether the log ended with them all the time; it was then at rest.
        commit_index: The node's commit index before the earlier reading.
        status: Its status before this one.
        is_current: True if the log is not an older one than that commit index refers to.
        leader_term: The term that the node led meanwhile, if it is known to have led.
    """

    poll: LogPoll
    stable: Sequence[LogEntry]
    is_complete: bool
    commit_index: int | None
    status: Status
    is_current: bool
    leader_term: int | None = None


def holes_in(by_node: Mapping[str, Sequence[Incarnation]]) -> set[IndexGap]:
    """Return the gaps between indexes at which a log may have left out entries.

    The indexes of ZAB and of an oplog have gaps by nature, and then on most nodes.  Any other
    gap may be what a snapshot has left between an old piece of the log and the new one.
    """
    indexes: set[int] = set()
    nodes: dict[IndexGap, set[str]] = defaultdict(set)
    for node, incarnations in by_node.items():
        for poll in (poll for incarnation in incarnations for poll in incarnation.polls):
            if isinstance(poll, LogPoll):
                indexes.update(entry.index for entry in poll.added)
                for gap in index_gaps(poll):
                    nodes[gap].add(node)
    return {
        gap
        for gap, showing in nodes.items()
        if 2 * len(showing) <= len(by_node) or gap[1] - 1 in indexes
    }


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


class _Read(NamedTuple):
    """One poll of a log, with the status before it and how long the log had grown."""

    position: int
    poll: LogPoll
    status: Status
    grown_ns: int


class _LogReplay:
    """Rebuilds the log of one node from its differences, and leaves out all before a hole."""

    def __init__(self, holes: Container[IndexGap]) -> None:
        self._all_holes = holes
        self._holes: list[IndexGap] = []
        self._log: list[LogEntry] = []

    def _advance(self, poll: LogPoll) -> None:
        self._log = poll.log(self._log)
        start, stop = poll.kept
        self._holes = [hole for hole in self._holes if start <= hole[0] and hole[1] < stop]
        self._holes += [gap for gap in index_gaps(poll) if gap in self._all_holes]

    def single_views(self, incarnation: Incarnation) -> Iterator[_LogView]:
        statuses = [
            it.status if isinstance(it, StatusPoll) else Status() for it in incarnation.polls
        ]
        neighbours = zip([Status(), *statuses], [*statuses[1:], Status()], strict=False)
        for poll, (before, after) in zip(incarnation.polls, neighbours, strict=True):
            if isinstance(poll, LogPoll):
                self._advance(poll)
                start = max((index for _, index in self._holes), default=0)
                leads = before.role == after.role == LEADER and before.term == after.term
                yield _LogView(
                    poll=poll,
                    stable=slice_log(self._log, start, _end_index(poll)),
                    is_complete=True,
                    commit_index=before.commit_index,
                    status=before,
                    is_current=True,
                    leader_term=before.term if leads else None,
                )

    def views(self, incarnation: Incarnation) -> Iterator[_LogView]:
        status = Status()
        first = 0
        reads: list[_Read] = []
        for position, poll in enumerate(incarnation.polls):
            if isinstance(poll, StatusPoll):
                status = poll.status
                continue
            self._advance(poll)
            grown_ns = reads[-1].grown_ns if reads else 0
            if reads and _end_index(poll) > _end_index(reads[-1].poll):
                since_ns = (
                    incarnation.observed_ns[position] - incarnation.observed_ns[reads[-1].position]
                )
                grown_ns += min(since_ns, SHORT_HOLD_NS)
            reads.append(_Read(position, poll, status, grown_ns))
            while first + 1 < len(reads) and grown_ns - reads[first + 1].grown_ns >= HOLD_NS:
                first += 1
            is_stable = bool(poll.added) and grown_ns - reads[first].grown_ns >= HOLD_NS
            yield self._view(reads[first if is_stable else -1 :], is_settled=False)
        if settled := [
            k for k, read in enumerate(reads) if incarnation.is_settled_from(read.position)
        ]:
            led = (claim.term for claim in leader_claims(incarnation) if claim.streak.is_settled)
            view = self._view(reads[settled[-1] :], is_settled=True)
            yield replace(view, leader_term=next(led, None))

    def _view(self, reads: Sequence[_Read], *, is_settled: bool) -> _LogView:
        """Return the last of ``reads``, with what was the same in all of them."""
        first, last = reads[0], reads[-1]
        stable: Sequence[LogEntry] = ()
        if len(reads) > 1:
            starts, stops = zip(*(each.poll.kept for each in reads[1:]), strict=True)
            start = max((*starts, *(after for _, after in self._holes)))
            stable = slice_log(self._log, start, min(stops))
        return _LogView(
            poll=last.poll,
            stable=stable,
            is_complete=bool(stable)
            and all(_end_index(each.poll) == stable[-1].index + 1 for each in reads),
            commit_index=first.status.commit_index,
            status=last.status,
            # Until it has an entry of the node's term, a log may be about to be overwritten.
            is_current=is_settled or all(e.term >= (last.status.term or 0) for e in self._log[-1:]),
        )


class _Recorder:
    """Enters the readings of one incarnation in a ledger, each stable entry only once."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        self._leader_ends: dict[int, KnownEntry] = {}
        """The entry with which the log last ended, for each term that the node led."""
        self._next_ordered = self._next_committed = 0
        """The first indexes whose order, and whose commit, the ledger does not have yet."""
        self._committed_log: tuple[Sequence[LogEntry], PollWitness] | None = None
        """The longest log that the node has held as committed."""

    def record(self, view: _LogView) -> None:
        poll, stable = view.poll, view.stable
        if poll.added:
            witness = _witness(poll, "had", poll.added)
            for entry in poll.added:
                check_entry(self._ledger, _known_entry(entry, witness), None)
        self._next_ordered = min(self._next_ordered, poll.kept[1])
        self._next_committed = min(self._next_committed, poll.kept[1])
        if not stable:
            return
        witness = _witness(poll, "kept", stable)
        new_count = len(slice_log(stable, self._next_ordered, stable[-1].index + 1))
        for before, after in pairwise(
            _known_entry(entry, witness) for entry in stable[-new_count - 1 :]
        ):
            check_entry(self._ledger, after, before)
        self._next_ordered = stable[-1].index + 1
        self._check_kept(view, witness)
        self._record_commits(view)
        if view.is_complete and view.leader_term is not None:
            self._record_leader_log(view, view.leader_term)

    def _record_leader_log(self, view: _LogView, term: int) -> None:
        ended = _witness(view.poll, f"led term {term}, and its log ended with", view.stable)
        old = self._leader_ends.get(term)
        self._leader_ends[term] = last = _known_entry(view.stable[-1], ended)
        if old is not None:
            found = slice_log(view.stable, old.index, old.index + 1)
            if old.index < view.stable[0].index or any(it.term == old.term for it in found):
                return  # A log that has only grown lacks nothing that it had.
            explanation = f"{ended.node} dropped its {old} while it led term {term}"
            self._ledger.violations.report(
                Invariant.LEADER_APPEND_ONLY, explanation, old.witness, ended
            )
        self._ledger.record_leader_log(term, last, ended)

    def _record_commits(self, view: _LogView) -> None:
        stable, commit_index = view.stable, view.commit_index
        # A commit index beyond the log is that of a snapshot, which may be about to replace it.
        if commit_index is None or commit_index >= _end_index(view.poll) or not view.is_current:
            return
        if not (committed := slice_log(stable, 0, commit_index + 1)):
            return
        witness = _witness(view.poll, f"had commit index {commit_index}, and", committed)
        term = view.status.term
        by_term = (
            None
            if term is None
            else max(term, stable[-1].term, *(e.term for e in view.poll.added[-1:]))
        )
        for entry in slice_log(committed, self._next_committed, commit_index + 1):
            self._ledger.record_commit(_known_entry(entry, witness), by_term)
        self._next_committed = max(self._next_committed, committed[-1].index + 1)
        if self._committed_log is None or self._committed_log[0][-1].index <= committed[-1].index:
            self._committed_log = committed, witness

    def _check_kept(self, view: _LogView, witness: PollWitness) -> None:
        """Report if an entry that the node held as committed has changed or is gone.

        This holds only within an incarnation: a node may know of a commit before its own copy is
        durable. A node that starts over, to copy the log of another, gives up its commit index with
        the log.
        """
        if self._committed_log is None:
            return
        self._ledger.violations.checked.add(Invariant.COMMITTED_KEPT)
        (committed, before), stable = self._committed_log, view.stable
        old_entries = slice_log(committed, stable[0].index, stable[-1].index + 1)
        new_entries = (
            slice_log(stable, old_entries[0].index, old_entries[-1].index + 1)
            if old_entries
            else old_entries
        )
        if old_entries != new_entries:
            verb = "replaced"
            lost = next(
                old
                for old, new in zip(old_entries, [*new_entries, None], strict=False)
                if old != new
            )
        elif view.is_complete and stable[-1].index < committed[-1].index <= (
            view.status.commit_index or 0
        ):
            verb, lost = (
                "lost",
                slice_log(committed, stable[-1].index + 1, committed[-1].index + 1)[0],
            )
        else:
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
                labelled_log(f"{witness.node}, later", stable),
                lost.index,
            ),
        )


def labelled_log(label: str, log: Iterable[LogEntry]) -> LabelledLog:
    return label, {it.index: excerpt_entry(it.index, it.term, it.digest) for it in log}.get


def _end_index(poll: LogPoll) -> int:
    """Return the index after the last one of the log that ``poll`` read."""
    return poll.added[-1].index + 1 if poll.added else poll.kept[1]


def index_gaps(poll: LogPoll) -> Iterator[IndexGap]:
    """Yield the gaps that lead to the entries which ``poll`` adds."""
    start, stop = poll.kept
    indexes = ([stop - 1] if start < stop else []) + [entry.index for entry in poll.added]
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
