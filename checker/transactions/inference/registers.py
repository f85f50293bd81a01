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
from typing import Final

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
    slot, later = sized(link_register_reads, steps.work)(steps, writes, marks.external, edges)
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

    is_external = (slot >= 0) & (marks.external[steps.reads] == 1)
    readers = slot[is_external], writes.txn_of[steps.reads[is_external]]
    is_replaced = (later >= 0) & (later != slot)
    replaced = _VersionPairs(slot[is_replaced], later[is_replaced])
    return _add_version_order_edges(inferred, readers, replaced, options or KeyAssumptions())


def _add_version_order_edges(
    inferred: Inferred,
    readers: tuple[Int32s, Int32s],
    replaced: _VersionPairs,
    options: KeyAssumptions,
) -> Inferred:
    """Add to ``inferred`` the ww and rw edges that follow from the order of each key's writes.

    ``readers`` has pairs (slot, transaction that read it) as two arrays. ``replaced`` has the pairs
    of versions where one transaction read the earlier one and then wrote the later one.
    """
    columns, writes = inferred.columns, inferred.writes
    versions, keys = len(columns.values), len(columns.keys)
    inferred = replace(inferred, final_reader=_final_readers(inferred, options))
    assumed = _assumed_pairs(inferred, options)

    # Collect the pairs in which ``slots[i]`` precedes ``later[i]``, without the assumed ones of
    # keys on which the assumptions contradict each other.
    slots = np.concatenate([replaced.earlier, assumed.earlier])
    later = np.concatenate([replaced.later, assumed.later])
    cyclic = _cyclic_keys(columns, slots, later) if len(assumed.earlier) else _NO_KEYS
    # A pair that puts something before an initial state is a contradiction, and gives no edge.
    keep = later < versions
    keep[keep] = ~np.isin(columns.version_key[later[keep]], cyclic)
    # Keep all pairs of ``replaced``: a cycle among them is also a cycle of transactions.
    keep[: len(replaced.earlier)] = True
    slots, later = slots[keep], later[keep]
    certain = _certainly_written(inferred, later) & ~_have_same_writer(inferred, slots, later)
    slots, later = slots[certain], later[certain]

    # A version without a known predecessor at least follows the initial state of its key.
    first = _without_predecessor(inferred, later)
    slots = np.concatenate([slots, versions + columns.version_key[first]])
    later = np.concatenate([later, first])

    # The readers (rw) and the writer (ww) of a slot precede the writers of its later versions.
    target_slot, target_txn = distinct_pairs(slots, writes.txn_of[writes.writer[later]])
    written = distinct(target_slot[target_slot < versions])
    written = written[_certainly_written(inferred, written)]
    fan_outs = FanOuts(
        source_group=np.concatenate([readers[0], written]).astype(np.int32),
        source_txn=np.concatenate([readers[1], writes.txn_of[writes.writer[written]]]),
        source_kind=np.repeat(
            np.array([RW, WW_INFERRED], np.uint8), [len(readers[0]), len(written)]
        ),
        target_offset=offsets(target_slot, versions + keys),
        target_txn=target_txn,
        key=np.concatenate([columns.version_key, np.arange(keys, dtype=np.int32)]),
    )
    graph = with_fan_outs(inferred.graph, fan_outs)
    # The ww edges so far are ``WW_INFERRED``, which count only from read committed up. Interleaved
    # and assumed pairs get plain ww edges as well, which can form a G0.
    graph = _with_assumed(inferred, graph, _interleaved_pairs(inferred, slots, later), _NO_KEYS)
    graph = _with_assumed(inferred, graph, assumed, cyclic)

    # A key that is cyclic even without assumptions is reported as a cycle of transactions.
    if len(cyclic):
        cyclic = cyclic[~np.isin(cyclic, _cyclic_keys(columns, replaced.earlier, replaced.later))]
    return replace(
        inferred, cyclic_keys=tuple(map(int, cyclic)), graph=weaken_unacknowledged(graph, columns)
    )


def _certainly_written(inferred: Inferred, version: Int32s) -> Bools:
    """Return, for each of the given versions, whether it has a single, committed writer."""
    writer = inferred.writes.writer[version]
    committed = inferred.committed[inferred.writes.txn_of[writer]] == 1
    certain: Bools = (writer >= 0) & committed & (inferred.writes.repeated[version] == 0)
    return certain


def _have_same_writer(inferred: Inferred, slots: Int32s, later: Int32s) -> Bools:
    """Return, for each pair of versions, whether the same transaction wrote both.

    Pair i is ``slots[i]`` and ``later[i]``. A key's initial state has no writer, so it gives False.
    """
    writer, txn_of = inferred.writes.writer, inferred.writes.txn_of
    versions = len(writer)
    earlier = np.append(writer, np.full(len(inferred.columns.keys), -1, dtype=np.int32))[slots]
    same: Bools = (earlier >= 0) & (slots < versions)
    same &= txn_of[earlier] == txn_of[writer[later]]
    return same


def _without_predecessor(inferred: Inferred, later: Int32s) -> Int32s:
    """Return the committed versions that are not known to come after any other version.

    These are the ones missing from ``later``, which has the second member of every known pair
    (earlier, later). Values that were written more than once are left out.
    """
    columns, writes = inferred.columns, inferred.writes
    final = np.flatnonzero((columns.f == WRITE) & (writes.final == 1))
    final = final[inferred.committed[writes.txn_of[final]] == 1]
    version = columns.argument[final]
    known = np.zeros(len(columns.values), dtype=np.bool_)
    known[later] = True
    usable = ~known[version] & (writes.repeated[version] == 0) & (writes.writer[version] == final)
    first: Int32s = version[usable].astype(np.int32)
    return first


def _cyclic_keys(columns: TxnColumns, slots: Int32s, later: Int32s) -> Int32s:
    """Return the keys whose version order is contradictory.

    Version ``slots[i]`` must precede version ``later[i]``; either may be a key's initial state. A
    key is returned if its pairs form a cycle, or if they put anything before the initial state.
    """
    versions, keys = len(columns.values), len(columns.keys)
    found, component = strong_components(versions + keys, slots, later)
    into_initial = later >= versions
    if found == versions + keys and not into_initial.any():
        return _NO_KEYS
    bad = (component[slots] == component[later]) | into_initial
    key_of_slot = np.concatenate([columns.version_key, np.arange(keys, dtype=np.int32)])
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


def writes_before_final_reads(inferred: Inferred, options: KeyAssumptions) -> Int64s:
    """Return a row (write, read) for each write confirmed before an ambiguous final read.

    A read is ambiguous if several writes have its value.  Only each key's last final read counts.
    """
    columns, writes = inferred.columns, inferred.writes
    is_final = np.isin(columns.index, [index for _, index in options.final_reads])
    last = np.full(len(columns.keys), -1)
    for read in np.flatnonzero(is_final[writes.txn_of] & (columns.f == READ)).tolist():
        key = columns.key[read]
        if (columns.keys[key], columns.index[writes.txn_of[read]]) in options.final_reads:
            seen = columns.seen[columns.seen_offset[read] : columns.seen_offset[read + 1]]
            last[key] = read if writes.repeated[seen].any() else -1

    write = np.flatnonzero((writes.final == 1) & (last[columns.key] >= 0))
    pairs: Int64s = np.stack([write, last[columns.key[write]]], axis=1)
    writer, reader = writes.txn_of[pairs].T
    is_before = _confirmed_at(inferred, options)[writer] < columns.invoked[reader]
    return pairs.compress(is_before, axis=0)


def _by_final_reads(inferred: Inferred, options: KeyAssumptions) -> Iterator[tuple[int, int]]:
    """Yield (earlier, final) for each version that was confirmed before a final read of its key."""
    columns, writes = inferred.columns, inferred.writes
    confirmed_at = _confirmed_at(inferred, options)
    finals: dict[int, list[tuple[int, int]]] = {}
    for final, reader in inferred.final_reader.items():
        finals.setdefault(int(columns.version_key[final]), []).append((final, reader))
    for write in np.flatnonzero((columns.f == WRITE) & (writes.final == 1)).tolist():
        version = int(columns.argument[write])
        for final, reader in finals.get(int(columns.key[write]), ()):
            is_before = confirmed_at[writes.txn_of[write]] < columns.invoked[reader]
            if is_before and final != version and not writes.repeated[version]:
                yield version, final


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
    versions = len(columns.values)
    for txn in np.flatnonzero(inferred.committed):
        ends: dict[int, list[int]] = {}
        for m in range(int(columns.offset[txn]), int(columns.offset[txn + 1])):
            key = int(columns.key[m])
            if columns.f[m] == WRITE:
                if writes.final[m]:
                    ends.setdefault(key, []).append(int(columns.argument[m]))
            elif columns.outcome[txn] == OK and inferred.external[m]:
                start = columns.seen_offset[m]
                empty = columns.seen_offset[m + 1] == start
                slot = versions + key if empty else int(columns.seen[start])
                ends.setdefault(key, []).append(slot)

        for key, slots in ends.items():
            # A value that was written twice has no single position in the order.
            if once := [slot for slot in slots if slot >= versions or not writes.repeated[slot]]:
                yield _KeyAccess(int(txn), key, once[0], once[-1])


def _by_process(inferred: Inferred) -> Iterator[tuple[int, int]]:
    """Yield the pairs (earlier, later) of versions of a key that one process met in that order."""
    process, session = inferred.columns.process, inferred.columns.session
    latest: dict[tuple[int, int], int] = {}
    for access in _key_accesses(inferred):
        before = latest.get((int(session[access.txn]), access.key), access.first)
        latest[int(process[access.txn]), access.key] = access.last
        if before != access.first:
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


def _interleaved_pairs(inferred: Inferred, slots: Int32s, later: Int32s) -> _VersionPairs:
    """Return the pairs of versions that show two transactions overwriting each other on one key.

    For example, the versions of x are ordered a1, b, a2, where A wrote a1 and a2, and B wrote b.
    The pairs are then (a1, b) and (b, a2): a cycle of writes, which no isolation level allows.
    """
    writes, version_key = inferred.writes, inferred.columns.version_key
    writer = writes.writer
    known = slots < len(writer)
    slots = slots[known].astype(np.int64)
    later = later[known].astype(np.int64)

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


def _with_assumed(
    inferred: Inferred, graph: Graph, assumed: _VersionPairs, cyclic: Int32s
) -> Graph:
    """Add a ww edge for each pair (earlier, later) of versions whose order is only assumed.

    The edge leads from the earlier version's writer to the later one's. ``cyclic`` lists the keys
    to skip, because the order of their versions is contradictory.
    """
    columns, writes = inferred.columns, inferred.writes
    between = (assumed.earlier < len(columns.values)) & (assumed.later < len(columns.values))
    slot, later = assumed.earlier[between], assumed.later[between]
    keep = _certainly_written(inferred, slot) & _certainly_written(inferred, later)
    keep &= ~np.isin(columns.version_key[slot], cyclic)
    slot, later = slot[keep], later[keep]
    src: Int32s = writes.txn_of[writes.writer[slot]]
    dst: Int32s = writes.txn_of[writes.writer[later]]
    usable = src != dst
    key = columns.version_key[slot[usable]]
    return graph.with_edges(src[usable], dst[usable], np.full(len(key), WW, dtype=np.uint8), key)
