"""Check log matching: two logs that share an entry (same index, same term) agree up to that entry.

These two logs break it, because they share entry 3 of term 2, but differ in entry 2::

    index  n0                | n1
        1  term 1  no-op     | term 1  no-op
        2  term 1  put k1=22 | term 2  no-op
        3  term 2  put k1=23 | term 2  put k1=23

``check_logs`` compares whole logs, which only complete traces show. ``check_entry`` compares single
entries, as polls and partial traces show them.
"""

from __future__ import annotations

from hearsay.checker.raft.ledger import KnownEntry, Ledger
from hearsay.checker.raft.prefix import Prefix, common_prefix, side_by_side
from hearsay.checker.raft.violations import Invariant, Violations, describe_nodes


def check_logs(violations: Violations, first: Prefix, second: Prefix) -> None:
    """Check that two logs are equal, given that their last entries have one index and term."""
    if first is second:
        return
    assert first.seen and second.seen, "an entry has no record of who appended it"  # noqa: PT018
    nodes = describe_nodes(first.seen, second.seen)
    differs_at = common_prefix(first, second).index + 1
    if differs_at == first.index:
        message = (
            f"{nodes} had different entries of term {first.term} at index"
            f" {first.index}{first.seen.difference_from(second.seen)}"
        )
    else:
        message = (
            f"{nodes} both had an entry {first.index} of term {first.term}, but their logs before"
            f" it differ, from entry {differs_at} on"
        )
    violations.report(
        Invariant.LOG_MATCHING,
        message,
        first.seen,
        second.seen,
        logs=side_by_side((first.seen.node, first), (second.seen.node, second), first.index),
    )


def check_entry(ledger: Ledger, entry: KnownEntry, before: KnownEntry | None) -> None:
    """Record and check an entry of some log; ``before`` is the entry before it, if that is known.

    Log matching follows by induction, if equal indexes and terms always come with equal digests
    and with equal terms before them.
    """
    if entry.term is None:
        return
    if entry.index <= ledger.first_of_term.setdefault(entry.term, entry).index:
        ledger.first_of_term[entry.term] = entry

    position = (entry.index, entry.term)
    if entry.digest is not None:
        other = ledger.entries.setdefault(position, entry)
        ledger.mark_exercised_if_two_nodes(Invariant.LOG_MATCHING, other, entry)
        if other.contradicts(entry):
            ledger.report_logs(
                Invariant.LOG_MATCHING,
                f"{describe_nodes(other.witness, entry.witness)} had different entries of term"
                f" {entry.term} at index {entry.index}",
                [other],
                [entry],
            )

    if before is not None and before.term is not None:
        other_before, other = ledger.predecessors.setdefault(position, (before, entry))
        ledger.mark_exercised_if_two_nodes(Invariant.LOG_MATCHING, other, entry)
        if other_before.term != before.term:
            ledger.report_logs(
                Invariant.LOG_MATCHING,
                f"{describe_nodes(other.witness, entry.witness)} both had an {entry}, but the entry"
                f" before it is of term {other_before.term} in one log and of term {before.term} in"
                " the other",
                [other_before, other],
                [before, entry],
            )
