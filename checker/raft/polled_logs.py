"""Distil the polled logs of one node into facts: its entries, their order, and their commits.

A reading of a log need not be atomic: it may join the head of one log to the tail of another, or
end early, and a stalled node shows it so for any time. So a single reading shows only that each
of its entries exists. All else is taken from its *firm* part, which was the same in all readings
while the log grew more than once, or while the node came to rest::

    1.0 s   commit index 4   1/1 2/1 3/1 4/1 5/1 6/1
    1.5 s   commit index 7       2/1 3/1 4/1 5/2 6/2 7/2
    2.0 s   commit index 7       2/1 3/1 4/1 5/2 6/2 7/2 8/2
    firm:                        2/1 3/1 4/1               all three committed
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Container, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import NamedTuple, TypeAlias

from hearsay.checker.raft.findings import Invariant
from hearsay.checker.raft.ledger import KnownEntry, Ledger
from hearsay.checker.raft.polled_statuses import claims
from hearsay.checker.raft.streaks import BRIEFLY_NS, HOLD_NS, PolledLife, Seen
from hearsay.checker.two_logs import two_logs
from hearsay.histories.cluster.poll import (
    LogEntry,
    LogPoll,
    Status,
    StatusPoll,
    between,
)

Leap: TypeAlias = tuple[int, int]
"""The indexes of two neighbours in a log, if they are not consecutive."""


@dataclass(frozen=True, slots=True, kw_only=True)
class _Reading:
    """A reading of a log, and what held from an earlier reading until this one.

    Attributes:
        firm: The entries that did not change.
        is_whole: Whether the log ended with them all the time; it was then at rest.
        commit_index: The node's commit index before the earlier reading.
        status: Its status before this one.
        is_current: True if the log is not an older one than that commit index refers to.
    """

    poll: LogPoll
    firm: Sequence[LogEntry]
    is_whole: bool
    commit_index: int | None
    status: Status
    is_current: bool


def holes_in(lives_by_node: Mapping[str, Sequence[PolledLife]]) -> set[Leap]:
    """Return the leaps between indexes at which a log may have left out entries.

    The indexes of ZAB and of an oplog leap by nature, and then they do so on most nodes.  Any other
    leap may be what a snapshot has left between an old piece of the log and the new one.
    """
    indexes: set[int] = set()
    nodes: dict[Leap, set[str]] = defaultdict(set)
    for node, lives in lives_by_node.items():
        for poll in (poll for life in lives for poll in life.polls):
            if isinstance(poll, LogPoll):
                indexes.update(entry.index for entry in poll.added)
                for leap in _leaps(poll):
                    nodes[leap].add(node)
    return {
        leap
        for leap, showing in nodes.items()
        if 2 * len(showing) <= len(lives_by_node) or leap[1] - 1 in indexes
    }


def record_logs(lives: Sequence[PolledLife], holes: Container[Leap], ledger: Ledger) -> None:
    """Enter in ``ledger`` what the logs of one node show, and check that it kept its commits.

    Cost: O(entries) in Python, and a copy of the log for each reading.
    """
    replay = _Replay(holes)
    for life in lives:
        recorder = _Recorder(life, ledger)
        for reading in replay.readings(life):
            recorder.record(reading)


class _Read(NamedTuple):
    """The poll at ``place`` in its life, the status before it, and how long the log had grown."""

    place: int
    poll: LogPoll
    status: Status
    grown_ns: int


class _Replay:
    """Rebuilds the log of one node from its differences, and leaves out all before a hole."""

    def __init__(self, holes: Container[Leap]) -> None:
        self._all_holes = holes
        self._holes: list[Leap] = []
        self._log: list[LogEntry] = []

    def readings(self, life: PolledLife) -> Iterator[_Reading]:
        status = Status()
        first = 0
        reads: list[_Read] = []
        for place, poll in enumerate(life.polls):
            if isinstance(poll, StatusPoll):
                status = poll.status
                continue
            self._log = poll.log(self._log)
            start, stop = poll.kept
            self._holes = [hole for hole in self._holes if start <= hole[0] and hole[1] < stop]
            self._holes += [leap for leap in _leaps(poll) if leap in self._all_holes]
            grown_ns = reads[-1].grown_ns if reads else 0
            if reads and _end(poll) > _end(reads[-1].poll):
                since_ns = life.watched_ns[place] - life.watched_ns[reads[-1].place]
                grown_ns += min(since_ns, BRIEFLY_NS)
            reads.append(_Read(place, poll, status, grown_ns))
            while first + 1 < len(reads) and grown_ns - reads[first + 1].grown_ns >= HOLD_NS:
                first += 1
            is_firm = bool(poll.added) and grown_ns - reads[first].grown_ns >= HOLD_NS
            yield self._reading(reads[first if is_firm else -1 :], rests=False)
        if resting := [k for k, read in enumerate(reads) if life.rests_from(read.place)]:
            yield self._reading(reads[resting[-1] :], rests=True)

    def _reading(self, reads: Sequence[_Read], *, rests: bool) -> _Reading:
        """Return the last of ``reads``, with what was the same in all of them."""
        first, last = reads[0], reads[-1]
        firm: Sequence[LogEntry] = ()
        if len(reads) > 1:
            starts, stops = zip(*(each.poll.kept for each in reads[1:]), strict=True)
            start = max((*starts, *(after for _, after in self._holes)))
            firm = between(self._log, start, min(stops))
        return _Reading(
            poll=last.poll,
            firm=firm,
            is_whole=bool(firm) and all(_end(each.poll) == firm[-1].index + 1 for each in reads),
            commit_index=first.status.commit_index,
            status=last.status,
            # Until it has an entry of the node's term, a log may be about to be overwritten.
            is_current=rests or all(e.term >= (last.status.term or 0) for e in self._log[-1:]),
        )


class _Recorder:
    """Enters the readings of one life of a node in a ledger, each firm entry only once."""

    def __init__(self, life: PolledLife, ledger: Ledger) -> None:
        self._ledger = ledger
        self._leads = next((claim.term for claim in claims(life) if claim.streak.rests), None)
        """The term that the node leads at rest."""
        self._ordered = self._committed = 0
        """The indexes from which on the order of entries, and their commits, are still news."""
        self._kept: tuple[Sequence[LogEntry], Seen] | None = None
        """The longest log that the node has held as committed."""

    def record(self, reading: _Reading) -> None:
        poll, firm = reading.poll, reading.firm
        if poll.added:
            seen = _seen(poll, "had", poll.added)
            for entry in poll.added:
                self._ledger.record_entry(_entry(entry, seen), None)
        self._ordered = min(self._ordered, poll.kept[1])
        self._committed = min(self._committed, poll.kept[1])
        if not firm:
            return
        seen = _seen(poll, "kept", firm)
        news = len(between(firm, self._ordered, firm[-1].index + 1))
        for before, after in pairwise(_entry(entry, seen) for entry in firm[-news - 1 :]):
            self._ledger.record_entry(after, before)
        self._ordered = firm[-1].index + 1
        self._check_kept(reading, seen)
        self._record_commits(reading)
        if reading.is_whole and (term := self._leads) is not None:
            ended = _seen(poll, f"led term {term}, and its log ended with", firm)
            self._ledger.record_leader_log(term, _entry(firm[-1], ended), ended)

    def _record_commits(self, reading: _Reading) -> None:
        firm, commit_index = reading.firm, reading.commit_index
        # A commit index beyond the log is that of a snapshot, which may be about to replace it.
        if commit_index is None or commit_index >= _end(reading.poll) or not reading.is_current:
            return
        if not (committed := between(firm, 0, commit_index + 1)):
            return
        seen = _seen(reading.poll, f"had commit index {commit_index}, and", committed)
        term = reading.status.term
        by_term = (
            None
            if term is None
            else max(term, firm[-1].term, *(e.term for e in reading.poll.added[-1:]))
        )
        for entry in between(committed, self._committed, commit_index + 1):
            self._ledger.record_commit(_entry(entry, seen), by_term)
        self._committed = max(self._committed, committed[-1].index + 1)
        if self._kept is None or self._kept[0][-1].index <= committed[-1].index:
            self._kept = committed, seen

    def _check_kept(self, reading: _Reading, seen: Seen) -> None:
        """Report if an entry that the node held as committed has changed or is gone.

        This holds only within a life: a node may know of a commit before its own copy is durable.
        A node that starts over, to copy the log of another, gives up its commit index with the log.
        """
        if self._kept is None:
            return
        self._ledger.findings.checked.add(Invariant.COMMITTED_KEPT)
        (committed, before), firm = self._kept, reading.firm
        was = between(committed, firm[0].index, firm[-1].index + 1)
        now = between(firm, was[0].index, was[-1].index + 1) if was else was
        if was != now:
            verb = "replaced"
            lost = next(old for old, new in zip(was, [*now, None], strict=False) if old != new)
        elif reading.is_whole and firm[-1].index < committed[-1].index <= (
            reading.status.commit_index or 0
        ):
            verb, lost = "lost", between(committed, firm[-1].index + 1, committed[-1].index + 1)[0]
        else:
            return
        self._kept = None
        self._ledger.findings.report(
            Invariant.COMMITTED_KEPT,
            f"{seen.node} {verb} its entry {lost.index} of term {lost.term}, which it knew to be"
            " committed",
            before,
            seen,
            blamed=seen,
            logs=two_logs(
                (f"{seen.node}, committed", {entry.index: entry for entry in committed}.get),
                (f"{seen.node}, later", {entry.index: entry for entry in firm}.get),
                lost.index,
            ),
        )


def _end(poll: LogPoll) -> int:
    """Return the index after the last one of the log that ``poll`` read."""
    return poll.added[-1].index + 1 if poll.added else poll.kept[1]


def _leaps(poll: LogPoll) -> Iterator[Leap]:
    """Yield the leaps that lead to the entries which ``poll`` adds."""
    start, stop = poll.kept
    indexes = ([stop - 1] if start < stop else []) + [entry.index for entry in poll.added]
    return ((before, index) for before, index in pairwise(indexes) if index != before + 1)


def _entry(entry: LogEntry, seen: Seen) -> KnownEntry:
    assert not isinstance(entry.digest, bytes), "a stored digest is a number or a text"
    return KnownEntry(entry.index, entry.term, entry.digest, seen)


def _seen(poll: LogPoll, verb: str, entries: Sequence[LogEntry]) -> Seen:
    first, last = entries[0], entries[-1]
    before = f"entries {first.index} to" if len(entries) > 1 else "entry"
    return Seen(poll.node, poll.answered, f"{verb} {before} {last.index} of term {last.term}")
