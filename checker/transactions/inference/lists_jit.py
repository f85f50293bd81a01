"""JIT functions that infer dependencies between transactions that append to lists and read them.

The longest read of a key shows the order of its versions, and every other read must be a prefix of
it. The dependencies between transactions follow from that order. The conventions of
``checker.transactions.common_jit`` apply.

Example: transaction A appends 1 and B appends 2; C reads [1] and D reads [1, 2]. The order is 1, 2.
So A comes before B (ww) and before C (wr), and B before D (wr). C missed the 2, so it comes before
B (rw).
"""

from __future__ import annotations

from typing import NamedTuple

import numpy as np

from hearsay.checker.transactions.common_jit import (
    ABORTED,
    FUTURE,
    GARBAGE,
    INCOMPATIBLE,
    INTERMEDIATE,
    INTERNAL,
    MISORDERED,
    RW,
    WR,
    WW,
    EdgeList,
    Marks,
    MicroOpArrays,
    WriteIndex,
    add_edge,
    last_seen,
)
from hearsay.checker.transactions.jit_dispatch import jit_helper
from hearsay.histories.columns.columns import Int32s, UInt8s
from hearsay.histories.columns.txn_columns import FAILED, OK, READ, WRITE


class ListOrder(NamedTuple):
    """The order of versions that the longest read of each key shows.

    Attributes:
        longest_read, position, dirty_update: As in ``Inferred``.
        has_bad_element: 1 for each key whose longest list has an element that nobody wrote, or
            whose writer failed.
    """

    longest_read: Int32s
    position: Int32s
    dirty_update: Int32s
    has_bad_element: UInt8s


class Appends(NamedTuple):
    """The committed versions in each key's longest list; -1 stands for none.

    Attributes:
        next_txn: For each version, the next transaction in the list other than its own writer.
        first_txn, last_txn: For each key, the writers of the first and the last version.
        last_ok: For each key, the last writer whose outcome is ok.
    """

    next_txn: Int32s
    first_txn: Int32s
    last_txn: Int32s
    last_ok: Int32s


@jit_helper
def _length(steps: MicroOpArrays, m: int) -> int:
    """Return the length of the list that read m saw."""
    return int(steps.seen_offset[m + 1] - steps.seen_offset[m])


@jit_helper
def _is_prefix(steps: MicroOpArrays, m: int, longer: int) -> bool:
    """Return whether the list of the read ``longer`` begins with that of read m."""
    seen, start, other = steps.seen, steps.seen_offset[m], steps.seen_offset[longer]
    for i in range(_length(steps, m)):  # noqa: SIM110  Numba cannot compile a generator here.
        if seen[start + i] != seen[other + i]:
            return False
    return True


@jit_helper
def _writing_txn(writes: WriteIndex, version: int) -> int:
    """Return the transaction that wrote ``version``, or -1."""
    w = writes.writer[version]
    return int(writes.txn_of[w]) if w >= 0 else -1


def order_versions(steps: MicroOpArrays, writes: WriteIndex, marks: Marks) -> ListOrder:
    """Order the versions of each key as they appear in the longest list that was read from it.

    A transaction that wrote an element of that list is marked as committed, unless it failed.
    """
    longest = np.full(steps.key_count, -1, np.int32)
    position = np.full(steps.version_count, -1, np.int32)
    dirty_update = np.full(steps.key_count, -1, np.int32)
    has_bad_element = np.zeros(steps.key_count, np.uint8)
    for m in steps.reads:
        best = longest[steps.key[m]]
        if best < 0 or _length(steps, m) > _length(steps, best):
            longest[steps.key[m]] = m

    for k in range(steps.key_count):
        m = longest[k]
        if m < 0:
            continue
        aborted = -1  # The latest element so far whose transaction failed.
        for i in range(_length(steps, m)):
            version = steps.seen[steps.seen_offset[m] + i]
            if position[version] >= 0 or writes.repeated[version]:
                marks.unordered[k] = 1  # The element occurs twice, or has several writers.
                continue

            position[version] = i
            t = _writing_txn(writes, version)
            if t < 0:
                has_bad_element[k] = 1
            elif steps.outcome[t] == FAILED:
                has_bad_element[k] = 1
                aborted = version
            else:
                marks.committed[t] = 1
                # This stays -1 unless a failed append comes before this committed one.
                if dirty_update[k] < 0:
                    dirty_update[k] = aborted
    return ListOrder(longest, position, dirty_update, has_bad_element)


def compare_lists(steps: MicroOpArrays, writes: WriteIndex, order: ListOrder, marks: Marks) -> None:
    """Mark reads that are not a prefix of their key's longest read, and reads of bad elements."""
    problems = marks.problem_flags
    for m in steps.reads:
        k = steps.key[m]
        is_prefix = _is_prefix(steps, m, order.longest_read[k])
        if not is_prefix:
            problems[m] |= INCOMPATIBLE
            marks.unordered[k] = 1
        if is_prefix and not order.has_bad_element[k]:
            continue  # ``order_versions`` has already looked at all its elements.

        for at in range(steps.seen_offset[m], steps.seen_offset[m + 1]):
            t = _writing_txn(writes, steps.seen[at])
            if t < 0:
                problems[m] |= GARBAGE
            elif steps.outcome[t] == FAILED:
                problems[m] |= ABORTED
            elif not writes.repeated[steps.seen[at]]:
                marks.committed[t] = 1


def check_list_reads(
    steps: MicroOpArrays, writes: WriteIndex, order: ListOrder, marks: Marks
) -> None:
    """Check each read of a list against its own transaction, and mark the external reads.

    A read must end with the transaction's own earlier appends.  If the transaction has read the key
    before, the new read must equal the previous one plus the appends made in between.
    """
    key, argument, seen = steps.key, steps.argument, steps.seen
    external, problems = marks.external, marks.problem_flags
    # This is a hot loop, which also runs uncompiled, so its two checks are not separate calls.
    for m in steps.reads:
        t, start = writes.txn_of[m], steps.seen_offset[m]
        unexplained = _length(steps, m)
        external[m] = 1

        # Go back through the transaction's steps on this key. Each append takes one element off
        # the end of the list, so that ``unexplained`` elements remain.
        for earlier in range(m - 1, steps.offset[t] - 1, -1):
            if key[earlier] != key[m]:
                continue
            if not external[earlier]:  # That step is a write, or a read after one.
                external[m] = 0
            if steps.f[earlier] == READ:
                if _length(steps, earlier) != unexplained or not _is_prefix(steps, earlier, m):
                    problems[m] |= INTERNAL
                break
            unexplained -= 1
            if unexplained < 0 or seen[start + unexplained] != argument[earlier]:
                problems[m] |= INTERNAL

        # The list must not end in the middle of another transaction's appends.
        version = last_seen(steps, m)
        if version >= 0 and not writes.repeated[version]:
            w = writes.writer[version]
            if w >= 0 and not writes.final[w] and writes.txn_of[w] != t:
                problems[m] |= INTERMEDIATE

    _check_future_appends(steps, writes, order, marks)


@jit_helper
def _check_future_appends(
    steps: MicroOpArrays, writes: WriteIndex, order: ListOrder, marks: Marks
) -> None:
    """Mark the reads that show what their own transaction appends only later."""
    key = steps.key
    for m in steps.reads:
        for later in range(m + 1, steps.offset[writes.txn_of[m] + 1]):
            own = steps.argument[later]
            if key[later] == key[m] and steps.f[later] == WRITE and not writes.repeated[own]:
                at = order.position[own]
                if 0 <= at < _length(steps, m) and steps.seen[steps.seen_offset[m] + at] == own:
                    marks.problem_flags[m] |= FUTURE


def check_append_order(
    steps: MicroOpArrays, writes: WriteIndex, order: ListOrder, marks: Marks
) -> None:
    """Mark the reads that show a transaction's appends out of order.

    If T appends 1 and then 2, both [2] and [2 1] are wrong.  A prefix of a key's longest read can
    show nothing new, so only that read and the incompatible ones are examined.
    """
    key, problems = steps.key, marks.problem_flags
    shown_by = np.full(steps.version_count, -1, np.int32)  # m, once read m has shown the version.
    for m in steps.reads:
        if m != order.longest_read[key[m]] and not problems[m] & INCOMPATIBLE:
            continue
        for at in range(steps.seen_offset[m], steps.seen_offset[m + 1]):
            version = steps.seen[at]
            shown_by[version] = m
            t = _writing_txn(writes, version)
            if t < 0 or writes.repeated[version] or not marks.committed[t]:
                continue
            for earlier in range(writes.writer[version] - 1, steps.offset[t] - 1, -1):
                if steps.f[earlier] == WRITE and key[earlier] == key[m]:
                    if shown_by[steps.argument[earlier]] != m:
                        problems[m] |= MISORDERED
                    break


def link_appends(
    steps: MicroOpArrays, writes: WriteIndex, order: ListOrder, marks: Marks, edges: EdgeList
) -> Appends:
    """Add ww edges between the writers of consecutive versions.

    Suppose that A, B and C appended in this order, and that B's outcome is unknown.  Besides A -> B
    and B -> C, we add A -> C, which holds even if B aborted.
    """
    appends = Appends(
        next_txn=np.full(steps.version_count, -1, np.int32),
        first_txn=np.full(steps.key_count, -1, np.int32),
        last_txn=np.full(steps.key_count, -1, np.int32),
        last_ok=np.full(steps.key_count, -1, np.int32),
    )
    for k, m in enumerate(order.longest_read):
        if m < 0 or marks.unordered[k]:
            continue
        # Go backward from the last version.  Of the committed writers after ``at``, we track the
        # first, the one after that, and the first whose outcome is ok.
        following = after_following = following_ok = -1
        for at in range(steps.seen_offset[m + 1] - 1, steps.seen_offset[m] - 1, -1):
            t = _writing_txn(writes, steps.seen[at])
            appends.next_txn[steps.seen[at]] = after_following if following == t else following
            if t < 0 or t == following or not marks.committed[t]:
                continue
            if steps.outcome[t] == OK:
                if following_ok < 0:
                    appends.last_ok[k] = t
                elif following_ok not in (t, following):
                    add_edge(edges, t, following_ok, WW, k)
                following_ok = t
            if following < 0:
                appends.last_txn[k] = t
            else:
                add_edge(edges, t, following, WW, k)
            following, after_following = t, following
        appends.first_txn[k] = following
    return appends


def link_list_reads(
    steps: MicroOpArrays, writes: WriteIndex, appends: Appends, marks: Marks, edges: EdgeList
) -> UInt8s:
    """Add the wr and rw edges of reads; return 1 for each external read that saw all ``appends``.

    If a key's longest read is [1 2], a read of [1] follows the append of 1 (wr) and precedes that
    of 2 (rw). A read of all of [1 2] precedes every append that nobody saw; the caller adds those
    edges.
    """
    seen, external = steps.seen, marks.external
    saw_all = np.zeros(len(external), np.uint8)
    for m in steps.reads:
        t, k = writes.txn_of[m], steps.key[m]
        start, last = steps.seen_offset[m], steps.seen_offset[m + 1] - 1

        # The reader depends on the writer of the last element that is not its own.
        while not external[m] and last >= start and _writing_txn(writes, seen[last]) == t:
            last -= 1
        if last >= start and not writes.repeated[seen[last]]:
            source = _writing_txn(writes, seen[last])
            if source >= 0 and source != t and marks.committed[source]:
                add_edge(edges, source, t, WR, k)

        # It precedes the writer of the first element that it lacks.
        if external[m] and not marks.unordered[k]:
            missed = appends.next_txn[seen[last]] if last >= start else appends.first_txn[k]
            if missed < 0:
                saw_all[m] = 1
            elif missed != t:
                add_edge(edges, t, missed, RW, k)
    return saw_all
