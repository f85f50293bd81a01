"""Infer the dependencies between transactions that read and write registers.

Each value is written once, so the value that a read returns identifies its write. Two things are
known about the order of a key's versions. The initial state comes first. And if a transaction reads
version A and then writes version B, A comes before B; every level from read committed up requires
that. More is known if keys are assumed to be sequential or linearizable, or reads to be final
(``KeyAssumptions``).

A *version* is a number for one value of one key. A *slot* is anything that a read can see: with 10
versions, slots 0 to 9 are those, and slot 10 + k is the initial state of key k.

Example: A reads x -> 1 and writes x = 2, so version 1 precedes version 2. Then the writer of 1
precedes A (ww), and so does every other reader of 1 (rw).
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Final, NamedTuple

import numpy as np

from hearsay.checker.interface.key_assumptions import KeyAssumptions
from hearsay.checker.transactions.common_jit import (
    RW,
    WW,
    WW_INFERRED,
    FanOuts,
    index_writes,
    lost_updates,
)
from hearsay.checker.transactions.cycles.graph import Bools, Graph, strong_components
from hearsay.checker.transactions.inference.base import (
    Inferred,
    distinct,
    distinct_pairs,
    graph_of,
    initial_marks,
    new_edges,
    offsets,
    steps_of,
    weaken_unacknowledged,
    with_fan_outs,
)
from hearsay.checker.transactions.inference.registers_jit import (
    check_register_reads,
    link_register_reads,
)
from hearsay.checker.transactions.jit_dispatch import sized
from hearsay.histories.columns.columns import Int32s, Int64s
from hearsay.histories.columns.txn_columns import OK, READ, WRITE, TxnColumns
from hearsay.histories.op import FOREVER

_NO_KEYS: Final = np.empty(0, dtype=np.int32)


@dataclass(frozen=True, slots=True)
class _VersionPairs:
    """Pairs of register values whose order is known: ``earlier[i]`` came before ``later[i]``.

    Both arrays hold version numbers, but ``earlier`` can also name a key's initial state. If the
    written versions are 0 to 9, then 10 is the initial state of key 0, 11 that of key 1, and so on.
    """

    earlier: Int32s
    later: Int32s

    def where(self, mask: Bools) -> _VersionPairs:
        return _VersionPairs(self.earlier[mask], self.later[mask])

    def followed_by(self, other: _VersionPairs) -> _VersionPairs:
        return _VersionPairs(
            np.concatenate([self.earlier, other.earlier]), np.concatenate([self.later, other.later])
        )


class _Readers(NamedTuple):
    """The transaction ``txn[i]`` read ``slot[i]`` before it wrote that key itself."""

    slot: Int32s
    txn: Int32s


class WritesBeforeFinalReads(NamedTuple):
    """The step ``write[i]`` was confirmed before the final read ``read[i]`` of its key began."""

    write: Int64s
    read: Int64s


def infer_from_registers(columns: TxnColumns, options: KeyAssumptions | None = None) -> Inferred:
    """Infer the dependencies between transactions, and find reads that no order could explain.

    Cost: O(n log n) in the size of the history, times the concurrency if keys are assumed to be
    sequential or linearizable.
    """
    steps = steps_of(columns)
    writes = sized(index_writes, steps.work)(steps)
    # A write of the initial value cannot be distinguished from the state before all writes.
    writes.repeated[columns.reset[columns.reset >= 0]] = 1
    marks = initial_marks(steps)
    sized(check_register_reads, steps.work)(steps, writes, marks)
    edges = new_edges(len(steps.reads))
    reads = sized(link_register_reads, steps.work)(steps, writes, marks.external, edges)
    inferred = Inferred(
        columns=columns,
        writes=writes,
        longest_read=np.full(steps.key_count, -1, dtype=np.int32),
        position=np.full(steps.version_count, -1, dtype=np.int32),
        committed=marks.committed,
        external=marks.external,
        problem_flags=marks.problem_flags,
        unordered=marks.unordered,
        dirty_update=np.full(steps.key_count, -1, dtype=np.int32),
        lost_updates=sized(lost_updates, steps.work)(steps, writes, marks.external),
        cyclic_keys=(),
        graph=graph_of(edges, len(columns.index)),
    )

    is_external = (reads.slot >= 0) & (marks.external[steps.reads] == 1)
    readers = _Readers(reads.slot[is_external], writes.txn_of[steps.reads[is_external]])
    is_replaced = (reads.replaced_by >= 0) & (reads.replaced_by != reads.slot)
    replaced = _VersionPairs(reads.slot, reads.replaced_by).where(is_replaced)
    return _add_version_order_edges(inferred, readers, replaced, options or KeyAssumptions())


def _add_version_order_edges(
    inferred: Inferred, readers: _Readers, replaced: _VersionPairs, options: KeyAssumptions
) -> Inferred:
    """Add to ``inferred`` the ww and rw edges that follow from the order of each key's writes.

    ``replaced`` has the pairs of versions where one transaction read the earlier one and then wrote
    the later one.
    """
    columns = inferred.columns
    inferred = replace(inferred, final_reader=_final_readers(inferred, options))
    assumed = _assumed_pairs(inferred, options)
    cyclic_keys = _NO_KEYS
    if len(assumed.earlier):
        cyclic_keys = _cyclic_keys(columns, replaced.followed_by(assumed))

    pairs = _with_initial_pairs(inferred, _usable_pairs(inferred, replaced, assumed, cyclic_keys))
    graph = with_fan_outs(inferred.graph, _overwrite_fan_outs(inferred, readers, pairs))
    # The ww edges so far are ``WW_INFERRED``, which count only from read committed up. Interleaved
    # and assumed pairs get plain ww edges as well, which can form a G0.
    graph = _with_ww_edges(inferred, graph, _interleaved_pairs(inferred, pairs))
    graph = _with_ww_edges(inferred, graph, assumed, skipped_keys=cyclic_keys)

    # A key that is cyclic even without assumptions is reported as a cycle of transactions.
    cyclic_only_by_assumption = _NO_KEYS
    if len(cyclic_keys):
        cyclic_only_by_assumption = np.setdiff1d(cyclic_keys, _cyclic_keys(columns, replaced))
    return replace(
        inferred,
        cyclic_keys=tuple(map(int, cyclic_only_by_assumption)),
        graph=weaken_unacknowledged(graph, columns),
    )


def _usable_pairs(
    inferred: Inferred, replaced: _VersionPairs, assumed: _VersionPairs, cyclic_keys: Int32s
) -> _VersionPairs:
    """Return those of the ``replaced`` and ``assumed`` pairs that order two transactions."""
    columns = inferred.columns
    # An assumption is contradictory if it puts something before an initial state, or is on a cyclic
    # key.  A cycle among ``replaced`` stays, because it is also a cycle of transactions.
    assumed = assumed.where(assumed.later < len(columns.values))
    assumed = assumed.where(~np.isin(columns.version_key[assumed.later], cyclic_keys))

    pairs = replaced.followed_by(assumed)
    is_written = _certainly_written(inferred, pairs.later)
    return pairs.where(is_written & ~_have_same_writer(inferred, pairs))


def _with_initial_pairs(inferred: Inferred, pairs: _VersionPairs) -> _VersionPairs:
    """Add that each version without a known predecessor follows the initial state of its key."""
    columns = inferred.columns
    first = _without_predecessor(inferred, pairs.later)
    initial_slot = len(columns.values) + columns.version_key[first]
    return pairs.followed_by(_VersionPairs(initial_slot, first))


def _overwrite_fan_outs(inferred: Inferred, readers: _Readers, pairs: _VersionPairs) -> FanOuts:
    """Put the readers (rw) and the writer (ww) of each slot before those who overwrote it."""
    columns, writes = inferred.columns, inferred.writes
    version_count, key_count = len(columns.values), len(columns.keys)
    overwriter = writes.txn_of[writes.writer[pairs.later]]
    target_slot, target_txn = distinct_pairs(pairs.earlier, overwriter)

    overwritten = distinct(target_slot[target_slot < version_count])
    overwritten = overwritten[_certainly_written(inferred, overwritten)]
    return FanOuts(
        source_group=np.concatenate([readers.slot, overwritten]).astype(np.int32),
        source_txn=np.concatenate([readers.txn, writes.txn_of[writes.writer[overwritten]]]),
        source_kind=np.repeat(
            np.array([RW, WW_INFERRED], np.uint8), [len(readers.slot), len(overwritten)]
        ),
        target_offset=offsets(target_slot, version_count + key_count),
        target_txn=target_txn,
        key=np.concatenate([columns.version_key, np.arange(key_count, dtype=np.int32)]),
    )


def _certainly_written(inferred: Inferred, version: Int32s) -> Bools:
    """Return, for each of the given versions, whether it has a single, committed writer."""
    writer = inferred.writes.writer[version]
    committed = inferred.committed[inferred.writes.txn_of[writer]] == 1
    certain: Bools = (writer >= 0) & committed & (inferred.writes.repeated[version] == 0)
    return certain


def _have_same_writer(inferred: Inferred, pairs: _VersionPairs) -> Bools:
    """Return, for each pair of versions, whether the same transaction wrote both."""
    writer, txn_of = inferred.writes.writer, inferred.writes.txn_of
    # The initial states have no writer.
    writer_of_slot = np.append(writer, np.full(len(inferred.columns.keys), -1, dtype=np.int32))
    earlier, later = writer_of_slot[pairs.earlier], writer[pairs.later]
    same: Bools = (earlier >= 0) & (txn_of[earlier] == txn_of[later])
    return same


def _without_predecessor(inferred: Inferred, later: Int32s) -> Int32s:
    """Return the committed versions that are not known to come after any other version.

    These are the ones missing from ``later``, which has the second member of every known pair
    (earlier, later). Values that were written more than once are left out.
    """
    columns, writes = inferred.columns, inferred.writes
    last_writes = np.flatnonzero((columns.f == WRITE) & (writes.final == 1))
    last_writes = last_writes[inferred.committed[writes.txn_of[last_writes]] == 1]
    version = columns.argument[last_writes]
    known = np.zeros(len(columns.values), dtype=np.bool_)
    known[later] = True
    usable = (
        ~known[version] & (writes.repeated[version] == 0) & (writes.writer[version] == last_writes)
    )
    first: Int32s = version[usable].astype(np.int32)
    return first


def _cyclic_keys(columns: TxnColumns, pairs: _VersionPairs) -> Int32s:
    """Return the keys whose version order is contradictory.

    That is so if its pairs form a cycle, or if they put anything before the initial state.
    """
    slots, later = pairs.earlier, pairs.later
    version_count, key_count = len(columns.values), len(columns.keys)
    component_count, component = strong_components(version_count + key_count, slots, later)
    into_initial = later >= version_count
    if component_count == version_count + key_count and not into_initial.any():
        return _NO_KEYS
    bad = (component[slots] == component[later]) | into_initial
    key_of_slot = np.concatenate([columns.version_key, np.arange(key_count, dtype=np.int32)])
    keys_of: Int32s = distinct(key_of_slot[later[bad]]).astype(np.int32)
    return keys_of


def _final_readers(inferred: Inferred, options: KeyAssumptions) -> dict[int, int]:
    """Map each version that a final read saw to the transaction of the last such read."""
    if not options.final_reads:
        return {}
    columns, writes = inferred.columns, inferred.writes
    is_final = np.isin(columns.index, [index for _, index in options.final_reads])
    reads = np.flatnonzero(is_final[writes.txn_of] & (np.diff(columns.seen_offset) > 0))
    seen = columns.seen[columns.seen_offset[reads]]
    usable = _certainly_written(inferred, seen) & (writes.final[writes.writer[seen]] == 1)

    last: dict[int, int] = {}
    for read, version in zip(reads[usable].tolist(), seen[usable].tolist(), strict=True):
        key = columns.keys[columns.key[read]]
        txn = int(writes.txn_of[read])
        if (key, columns.index[txn]) in options.final_reads:
            last[version] = txn
    return last


def writes_before_final_reads(
    inferred: Inferred, options: KeyAssumptions
) -> WritesBeforeFinalReads:
    """Return each write that was confirmed before an ambiguous final read, with that read.

    A read is ambiguous if several writes have its value.  Only each key's last final read counts.
    """
    columns, writes = inferred.columns, inferred.writes
    is_final = np.isin(columns.index, [index for _, index in options.final_reads])
    final_read = np.zeros(len(columns.keys), dtype=np.int64)
    has_ambiguous_final_read = np.zeros(len(columns.keys), dtype=np.bool_)
    for read in np.flatnonzero(is_final[writes.txn_of] & (columns.f == READ)).tolist():
        key = columns.key[read]
        if (columns.keys[key], columns.index[writes.txn_of[read]]) in options.final_reads:
            seen = columns.seen[columns.seen_offset[read] : columns.seen_offset[read + 1]]
            final_read[key] = read
            has_ambiguous_final_read[key] = writes.repeated[seen].any()

    last_writes = np.flatnonzero((writes.final == 1) & has_ambiguous_final_read[columns.key])
    reads = final_read[columns.key[last_writes]]
    confirmed_ns = _confirmed_at(inferred, options)[writes.txn_of[last_writes]]
    is_before = confirmed_ns < columns.invoked[writes.txn_of[reads]]
    return WritesBeforeFinalReads(last_writes[is_before], reads[is_before])


def _by_final_reads(inferred: Inferred, options: KeyAssumptions) -> Iterator[tuple[int, int]]:
    """Pair each version that was confirmed before a final read with the version that this saw."""
    columns, writes = inferred.columns, inferred.writes
    confirmed_at = _confirmed_at(inferred, options)
    finals: dict[int, list[tuple[int, int]]] = {}
    for final_version, reader in inferred.final_reader.items():
        finals.setdefault(int(columns.version_key[final_version]), []).append(
            (final_version, reader)
        )
    for write in np.flatnonzero((columns.f == WRITE) & (writes.final == 1)).tolist():
        version = int(columns.argument[write])
        for final_version, reader in finals.get(int(columns.key[write]), ()):
            is_before = confirmed_at[writes.txn_of[write]] < columns.invoked[reader]
            if is_before and final_version != version and not writes.repeated[version]:
                yield version, final_version


def _confirmed_at(inferred: Inferred, options: KeyAssumptions) -> Int64s:
    """Return when each transaction was acknowledged, or else first read from; or ``FOREVER``."""
    columns, writes = inferred.columns, inferred.writes
    times: Int64s = np.where(columns.outcome == OK, columns.completed, FOREVER)
    if options.committed_reads:
        reader = np.repeat(writes.txn_of, np.diff(columns.seen_offset))
        writer = writes.txn_of[writes.writer[columns.seen]]
        confirms = _certainly_written(inferred, columns.seen) & (times[writer] == FOREVER)
        np.minimum.at(times, writer[confirms], times[reader[confirms]])
    return times


def _assumed_pairs(inferred: Inferred, options: KeyAssumptions) -> _VersionPairs:
    """Return version pairs (earlier, later) that follow from ``options``."""
    pairs: dict[tuple[int, int], None] = {}
    if options.sequential_keys or options.linearizable_keys:
        pairs.update(dict.fromkeys(_by_process(inferred)))
    if options.linearizable_keys:
        pairs.update(dict.fromkeys(_by_real_time(inferred)))
    if inferred.final_reader:
        pairs.update(dict.fromkeys(_by_final_reads(inferred, options)))
    whole = np.array(list(pairs), dtype=np.int32).reshape(-1, 2)
    return _VersionPairs(whole[:, 0], whole[:, 1])


@dataclass(frozen=True, slots=True)
class _KeyAccess:
    """One transaction's use of one key: the first and the last version that it read or wrote.

    The key's initial state counts as a version, numbered as in ``_VersionPairs``.
    """

    txn: int
    key: int
    first: int
    last: int


def _key_accesses(inferred: Inferred) -> Iterator[_KeyAccess]:
    """Yield a ``_KeyAccess`` for each committed transaction and each key that it read or wrote."""
    columns, writes = inferred.columns, inferred.writes
    version_count = len(columns.values)
    for txn in np.flatnonzero(inferred.committed):
        slots_by_key: dict[int, list[int]] = {}
        for m in range(int(columns.offset[txn]), int(columns.offset[txn + 1])):
            key = int(columns.key[m])
            if columns.f[m] == WRITE:
                if writes.final[m]:
                    slots_by_key.setdefault(key, []).append(int(columns.argument[m]))
            elif columns.outcome[txn] == OK and inferred.external[m]:
                start = columns.seen_offset[m]
                empty = columns.seen_offset[m + 1] == start
                slot = version_count + key if empty else int(columns.seen[start])
                slots_by_key.setdefault(key, []).append(slot)

        for key, slots in slots_by_key.items():
            # A value that was written twice has no single position in the order.
            if unambiguous := [
                slot for slot in slots if slot >= version_count or not writes.repeated[slot]
            ]:
                yield _KeyAccess(int(txn), key, unambiguous[0], unambiguous[-1])


def _by_process(inferred: Inferred) -> Iterator[tuple[int, int]]:
    """Yield the pairs (earlier, later) of versions of a key that one process met in that order."""
    process, session = inferred.columns.process, inferred.columns.session
    latest: dict[tuple[int, int], int] = {}
    for access in _key_accesses(inferred):
        before = latest.get((int(session[access.txn]), access.key))
        latest[int(process[access.txn]), access.key] = access.last
        if before is not None and before != access.first:
            yield before, access.first


def _by_real_time(inferred: Inferred) -> Iterator[tuple[int, int]]:
    """Yield the pairs (earlier, later) of versions of a key whose order follows from real time.

    Version A precedes version B if a transaction that read or wrote A ended before one that read or
    wrote B began. The initial state counts as a version. Pairs implied by other pairs are left out.
    """
    invoked, completed = inferred.columns.invoked, inferred.columns.completed
    # For each key: the accesses that are still running, and the latest of those that have ended.
    # If A ends, and then B begins and ends, only B stays in the frontier: a later access follows
    # B, and thereby A.  If A and B overlap, both stay.
    waiting: dict[int, list[_KeyAccess]] = {}
    frontier: dict[int, list[_KeyAccess]] = {}
    for access in _key_accesses(inferred):
        began = invoked[access.txn]
        running = waiting.setdefault(access.key, [])
        done = [earlier for earlier in running if completed[earlier.txn] < began]
        if done:
            # A transaction that ended before one of ``done`` began is covered by transitivity.
            newest = max(invoked[earlier.txn] for earlier in done)
            kept = frontier.get(access.key, [])
            frontier[access.key] = [
                earlier for earlier in kept + done if completed[earlier.txn] >= newest
            ]
            waiting[access.key] = [
                earlier for earlier in running if completed[earlier.txn] >= began
            ]

        for slot in dict.fromkeys(earlier.last for earlier in frontier.get(access.key, ())):
            if slot != access.first:
                yield slot, access.first
        if completed[access.txn] != FOREVER:
            waiting[access.key].append(access)


def _interleaved_pairs(inferred: Inferred, pairs: _VersionPairs) -> _VersionPairs:
    """Return the pairs of versions that show two transactions overwriting each other on one key.

    For example, the versions of x are ordered a1, b, a2, where A wrote a1 and a2, and B wrote b.
    The pairs are then (a1, b) and (b, a2): a cycle of writes, which no isolation level allows.
    """
    writes, version_key = inferred.writes, inferred.columns.version_key
    writer = writes.writer
    written = pairs.where(pairs.earlier < len(writer))
    slots, later = written.earlier.astype(np.int64), written.later.astype(np.int64)

    # ``a << 32 | b`` packs a pair into one number. Drop the pairs that occur in both orders.
    circular = np.isin(slots << 32 | later, later << 32 | slots)
    slots, later = slots[~circular], later[~circular]

    # Keep those whose two transactions also occur in the opposite order, first on any key.
    one, other = (writes.txn_of[writer[side]].astype(np.int64) for side in (slots, later))
    mutual = np.isin(one << 32 | other, other << 32 | one) & (writer[slots] >= 0)
    slots, later = slots[mutual], later[mutual]

    # The opposite order must be on the same key.
    triples = list(zip(version_key[slots], one[mutual], other[mutual], strict=True))
    all_triples = set(triples)
    both = np.array([(key, b, a) in all_triples for key, a, b in triples], dtype=np.bool_)
    return _VersionPairs(slots[both].astype(np.int32), later[both].astype(np.int32))


def _with_ww_edges(
    inferred: Inferred, graph: Graph, pairs: _VersionPairs, *, skipped_keys: Int32s = _NO_KEYS
) -> Graph:
    """Add a ww edge from the writer of each earlier version to the writer of the later one."""
    columns, writes = inferred.columns, inferred.writes
    between = (pairs.earlier < len(columns.values)) & (pairs.later < len(columns.values))
    slot, later = pairs.earlier[between], pairs.later[between]
    keep = _certainly_written(inferred, slot) & _certainly_written(inferred, later)
    keep &= ~np.isin(columns.version_key[slot], skipped_keys)
    slot, later = slot[keep], later[keep]
    src: Int32s = writes.txn_of[writes.writer[slot]]
    dst: Int32s = writes.txn_of[writes.writer[later]]
    usable = src != dst
    key = columns.version_key[slot[usable]]
    return graph.with_edges(src[usable], dst[usable], np.full(len(key), WW, dtype=np.uint8), key)
