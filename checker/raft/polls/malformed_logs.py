"""Check that each polled log has its entries once, in order, and without gaps.

A follower stores an entry in place of the next one, and another one skips an entry::

    n0   1 2 3 4 5 6 7
    n1   1 2 3 4 4 6 7
    n2   1 2 3 4   6 7

Both break log matching: they share entry 7 with n0, but not all that comes before it.

A *gap* is a pair of neighbours in a log whose indexes are not consecutive, such as (4, 6). Some
systems have gaps by nature; a *hole* is a gap that is not natural for its system (``holes_in``).  A
*reading* is one poll of a log.  It may be *torn*, because the log changed while it was read.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import chain
from typing import Final, NamedTuple

from hearsay.checker.raft.polls.polled_logs import IndexGap, index_gaps, labelled_log
from hearsay.checker.raft.polls.streaks import PollWitness
from hearsay.checker.raft.violations import Invariant, Violations
from hearsay.checker.verdicts.log_diff import CONTEXT_ENTRIES, LogDiff, diff_logs, excerpt_entry
from hearsay.histories.cluster.poll import DisorderedLogPoll, LogEntry, LogPoll, slice_log

_WITNESS_ENTRIES_MAX: Final = 2 * CONTEXT_ENTRIES + 3
"""A witness lists at most this many entries: one with its two neighbours, and their context."""


class _Reading(NamedTuple):
    """A ``poll``, which stores only what has changed, together with the whole ``log``."""

    poll: LogPoll
    log: Sequence[LogEntry]

    def witness(self, start: int, stop: int) -> PollWitness | None:
        """Return the entries with indexes in ``range(start, stop)`` as a witness."""
        return _witness(self.poll, slice_log(self.log, start, stop)[:_WITNESS_ENTRIES_MAX])


def check_order(
    disordered: Sequence[DisorderedLogPoll],
    logs: Mapping[str, Sequence[LogPoll]],
    violations: Violations,
) -> None:
    """Report each node that had a ``disordered`` log; ``logs`` has all other polls, by node."""
    # The polls are taken backwards, so that the first of each node replaces its later ones.
    first_by_node = {poll.node: poll for poll in reversed(disordered)}
    for poll in sorted(first_by_node.values(), key=lambda poll: poll.answered):
        indexes = [entry.index for entry in poll.entries]
        start, stop = min(indexes), max(indexes) + 1
        # The log that has the most of these entries shows best what was expected.
        other = max(
            _readings(logs, except_node=poll.node),
            key=lambda reading: len(slice_log(reading.log, start, stop)),
            default=None,
        )

        witness = _witness(poll, poll.entries)
        violations.report(
            Invariant.LOG_MATCHING,
            f"{poll.node} had {poll.problem} in its log",
            other.witness(start, stop) if other else None,
            witness,
            blamed=witness,
            logs=_aligned(other, poll) if other else None,
        )


def check_gaps(
    holes: set[IndexGap], logs: Mapping[str, Sequence[LogPoll]], violations: Violations
) -> None:
    """Report the ``holes`` that neither a snapshot nor a torn reading explains.

    It is no excuse that the node once had the missing entries: compaction drops the beginning of a
    log, and not its middle.
    """
    for node, polls in logs.items():
        own_holes = [(poll, gap) for poll in polls for gap in index_gaps(poll) if gap in holes]
        for poll, gap in own_holes:
            own = _reading_that_confirms(gap, poll, polls)
            if own is None or _compaction_may_explain(gap, poll, logs):
                continue
            before, after = gap
            (end,) = slice_log(own.log, after, after + 1)
            # The node's own earlier log will do, if no other node shows that part.
            readings = chain(_readings(logs, except_node=node), _replay(polls))
            other = _reading_that_fills(before, end, readings)
            if other is None:
                continue

            missing = slice_log(other.log, before + 1, after)[0]
            if other.poll.node == node:
                other_label = f"{node}, at another time"
                text = f"{node} had entry {missing.index} before its entry {after}, but not always"
            else:
                other_label = other.poll.node
                text = (
                    f"{other_label} and {node} both had an entry {after}, but {node} lacked entry"
                    f" {missing.index} before it"
                )
            witness = own.witness(before, after + 1)
            violations.report(
                Invariant.LOG_MATCHING,
                text,
                other.witness(before, after + 1),
                witness,
                blamed=witness,
                logs=diff_logs(
                    labelled_log(other_label, other.log),
                    labelled_log(node, own.log),
                    missing.index,
                    after,
                ),
            )
            break  # One gap is enough for a node, and each takes a pass over all logs.


def _reading_that_confirms(
    gap: IndexGap, first: LogPoll, polls: Sequence[LogPoll]
) -> _Reading | None:
    """Return a reading after ``first`` which shows that ``gap`` was not temporary.

    A node may store a batch in any order, and stall in the middle of that.  So the gap must stay
    while the log grows, or until the end of the run.
    """
    for reading in _replay(polls):
        poll = reading.poll
        if poll.requested <= first.requested:
            continue
        start, stop = poll.kept
        is_gap_kept = start <= gap[0] < gap[1] < stop
        if not is_gap_kept:
            return None
        if poll.added or poll is polls[-1]:
            return reading
    return None


def _compaction_may_explain(
    gap: IndexGap, seen: LogPoll, logs: Mapping[str, Sequence[LogPoll]]
) -> bool:
    """Return whether any node had compacted its log beyond the start of ``gap`` when it was seen.

    Suppose that n0 has compacted its log up to entry 50, and sends a snapshot to n1, which has 1 to
    20.  Then n1 may rightly keep those, and go on with 51.
    """
    before, _ = gap
    return any(
        reading.log and reading.log[0].index > before for reading in _readings_until(seen, logs)
    )


def _reading_that_fills(before: int, end: LogEntry, others: Iterable[_Reading]) -> _Reading | None:
    """Return a log among ``others`` that has the ``end`` of a gap, and entries within that gap.

    The same index is not enough.  In an oplog, indexes are times: a deposed leader may have the
    entries 4 to 8 of term 3, while its successor goes from 4 straight to an entry 8 of term 4.

    Nor is one reading enough.  If that deposed leader rolls back while it is read, it seems to have
    its own entries 5 to 7, and then the new entry 8.
    """
    for reading in others:
        start, stop = reading.poll.kept
        read_twice = slice_log(reading.log, max(start, before + 1), min(stop, end.index + 1))
        if len(read_twice) < 2:
            continue
        if (read_twice[-1].index, read_twice[-1].term) == (end.index, end.term):
            return reading
    return None


def _readings_until(seen: LogPoll, logs: Mapping[str, Sequence[LogPoll]]) -> Iterator[_Reading]:
    """Yield the readings of each node, up to its first one after ``seen``."""
    for polls in logs.values():
        for reading in _replay(polls):
            yield reading
            if reading.poll.requested > seen.answered:
                break


def _readings(logs: Mapping[str, Sequence[LogPoll]], *, except_node: str) -> Iterator[_Reading]:
    for node, polls in logs.items():
        if node != except_node:
            yield from (reading for reading in _replay(polls) if reading.log)


def _replay(polls: Sequence[LogPoll]) -> Iterator[_Reading]:
    log: list[LogEntry] = []
    for poll in polls:
        log = poll.log(log)
        yield _Reading(poll, log)


def _aligned(other: _Reading, poll: DisorderedLogPoll) -> LogDiff | None:
    """Set the entries of ``poll`` beside those that the ``other`` log has in their places.

    If 1 2 4 4 5 stands beside 1 2 3 4 5, the row of index 3 shows "entry 4".
    """
    pairs = _best_alignment(other.log, poll.entries)
    differs_at = next(
        (expected.index for expected, own in pairs if expected.index != own.index), None
    )
    if differs_at is None:
        return None

    placed = {}
    for expected, own in pairs:
        printed = excerpt_entry(own.index, own.term, own.digest)
        contents = printed.digest
        if own.index != expected.index:
            contents = f"entry {own.index}: {contents}"
        placed[expected.index] = excerpt_entry(expected.index, own.term, contents)
    return diff_logs(labelled_log(other.poll.node, other.log), (poll.node, placed.get), differs_at)


def _best_alignment(
    expected_log: Sequence[LogEntry], entries: Sequence[LogEntry]
) -> list[tuple[LogEntry, LogEntry]]:
    """Return the pairs (expected entry, actual entry) in which the most indexes agree."""
    # The first entry may be out of place itself (2 1 3 4), so try each one as the beginning.
    alignments = []
    for start in sorted(entry.index for entry in entries):
        tail = slice_log(expected_log, start, expected_log[-1].index + 1)
        alignments.append(list(zip(tail, entries, strict=False)))
    return max(alignments, key=_count_equal_indexes)


def _count_equal_indexes(pairs: Sequence[tuple[LogEntry, LogEntry]]) -> int:
    return sum(expected.index == actual.index for expected, actual in pairs)


def _witness(poll: LogPoll | DisorderedLogPoll, entries: Sequence[LogEntry]) -> PollWitness | None:
    if not entries:
        return None
    indexes = " ".join(str(entry.index) for entry in entries)
    return PollWitness(poll.node, poll.answered, f"had the entries {indexes} in a row")
