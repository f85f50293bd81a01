"""The loops over all micro-operations, which numba compiles for large histories.

They are plain functions on arrays and numbers, so that a small history needs no compiler;
``jit_functions`` chooses between plain and compiled. They write into arrays that the caller made,
and leave unused entries unchanged. No JIT function calls another.

Arrays are named as in ``hearsay.histories.txn_columns.TxnColumns``. A *version* is a value written
to a key, and ``writer[v]`` is the micro-operation that wrote version v, or -1. ``problem[m]`` has a
bit for each thing that is wrong with micro-operation m. A read is *external* if its transaction has
not written the key before.

Example: transaction 0 writes 1 to x; transaction 1 reads 1 and writes 2. The versions 0 and 1 are
x = 1 and x = 2.

    offset       0 1 3         transaction 1 has the micro-operations 1 and 2
    f            W R W
    argument     0 -1 1        the version written
    seen_offset  0 0 1 1       micro-operation 1 saw seen[0:1]
    seen         0
    writer       0 2           computed by index_writes
"""

from __future__ import annotations

from typing import Any, Final

from hearsay.histories.txn_columns import FAILED, OK, READ, WRITE

Array = Any  # Numba has no array types that mypy understands.

GARBAGE: Final = 1
ABORTED: Final = 2
INTERMEDIATE: Final = 4
INTERNAL: Final = 8
FUTURE: Final = 16
INCOMPATIBLE: Final = 32
MISORDERED: Final = 64
"""A list shows the appends of one transaction in the wrong order."""

WW: Final = 0
WR: Final = 1
RW: Final = 2
PROCESS: Final = 3
REALTIME: Final = 4
"""The kind of an edge A -> B which says that transaction A ended before B began.

``PROCESS`` says that one process ran A and then B. ``WW``, ``WR`` and ``RW`` are the write-write,
write-read and read-write dependencies (Adya 1999).
"""
AUXILIARY: Final = 5
"""The kind of every edge that leaves an auxiliary node (a graph node that is no transaction).

Auxiliary nodes let many dependencies share edges. The path A -rw-> auxiliary -> B stands for one
rw dependency from A to B.
"""
WW_INFERRED: Final = 6
"""A ww edge that is certain only from read committed up, so that it is no part of a G0.

Either it is known only because the later writer had read the earlier version, or the earlier writer
has an unknown outcome, and counts as committed only because its write was read.
"""


def index_writes(
    offset: Array,
    f: Array,
    key: Array,
    argument: Array,
    outcome: Array,
    txn_of: Array,
    writer: Array,
    final: Array,
    repeated: Array,
    stamp: Array,
) -> None:
    """Find the writer of each version, and each transaction's last write to each key.

    The results go into ``writer`` and ``final``. If a version was written more than once, prefer a
    write that did not fail. If several of its writes did not fail, mark the version in
    ``repeated``.
    """
    for t in range(len(offset) - 1):
        # Go backward, so that the first write seen of each key is the transaction's last.
        for m in range(offset[t + 1] - 1, offset[t] - 1, -1):
            txn_of[m] = t
            if f[m] == READ:
                continue
            version = argument[m]
            before = writer[version]
            if before < 0 or (outcome[txn_of[before]] == FAILED and outcome[t] != FAILED):
                writer[version] = m
            elif outcome[t] != FAILED:
                repeated[version] = 1
            if stamp[key[m]] != t:
                stamp[key[m]] = t
                final[m] = 1


def lost_updates(
    offset: Array,
    f: Array,
    key: Array,
    seen_offset: Array,
    seen: Array,
    outcome: Array,
    external: Array,
    repeated: Array,
    first_updater: Array,
    one: Array,
    other: Array,
    slots: Array,
) -> int:
    """Find pairs of transactions that read the same version of a key and then both wrote the key.

    ``one`` and ``other`` receive the pairs, and ``slots`` the version that each pair read. Return
    the number of pairs, including those that do not fit into the arrays.
    """
    found = 0
    for t in range(len(offset) - 1):
        if outcome[t] != OK:
            continue
        for m in range(offset[t], offset[t + 1]):
            if f[m] != READ or external[m] == 0:
                continue
            writes = False
            for later in range(m + 1, offset[t + 1]):
                if key[later] == key[m] and f[later] == WRITE:
                    writes = True
                    break
            if not writes:
                continue
            # The initial states of keys are numbered after the versions.
            slot = len(repeated) + key[m]
            if seen_offset[m + 1] > seen_offset[m]:
                slot = seen[seen_offset[m + 1] - 1]
                if repeated[slot]:
                    continue
            earlier = first_updater[slot]
            if earlier < 0:
                first_updater[slot] = t
            elif earlier != t:
                if found < len(one):
                    one[found] = earlier
                    other[found] = t
                    slots[found] = slot
                found += 1
    return found


def build_fan_outs(
    target_start: Array,
    target_txn: Array,
    slot_key: Array,
    node_base: Array,
    node: int,
    edges: int,
    src: Array,
    dst: Array,
    kind: Array,
    edge_key: Array,
) -> tuple[int, int]:
    """Add auxiliary nodes (not transactions), through which one edge reaches many transactions.

    Suppose that 100 readers of a version (*sources*) must each precede 100 writers (*targets*).
    That would take 10,000 direct edges, but takes only a few hundred through auxiliary nodes. Such
    a group of sources and targets is a *slot*. Slots with fewer than two targets are skipped.

    A source may also be a target, and must not get a path to itself. So a slot gets two rows of
    auxiliary nodes. For the targets A, B and C, they lead to:

        j        0        1      2
        row 0    A B C    B C    C
        row 1    A        A B    A B C

    ``link_fan_outs`` can then connect B to just "C" and "A". The ID of an auxiliary node is
    ``node_base[slot] + 2 * j + row``. Return the graph's new totals: (edges, nodes).
    """
    for slot in range(len(target_start) - 1):
        begin = target_start[slot]
        count = target_start[slot + 1] - begin
        if count < 2:
            continue
        node_base[slot] = node
        for j in range(count):
            for row in range(2):
                src[edges] = node + 2 * j + row
                dst[edges] = target_txn[begin + j]
                edges += 1
            if j > 0:
                src[edges] = node + 2 * (j - 1)
                dst[edges] = node + 2 * j
                src[edges + 1] = node + 2 * j + 1
                dst[edges + 1] = node + 2 * j - 1
                edges += 2
        node += 2 * count
        for e in range(edges - 4 * count + 2, edges):
            kind[e] = AUXILIARY
            edge_key[e] = slot_key[slot]
    return edges, node


def link_fan_outs(
    source_slot: Array,
    source_txn: Array,
    source_kind: Array,
    slot_key: Array,
    sources: int,
    target_start: Array,
    target_txn: Array,
    node_base: Array,
    edges: int,
    src: Array,
    dst: Array,
    kind: Array,
    edge_key: Array,
) -> int:
    """Connect groups of transactions many-to-many, and return the graph's new total of edges.

    Example: A and B read a version, and B and C overwrote it. This adds the paths A -> B, A -> C
    and B -> C, but none from B to itself. The readers are the *sources*, the writers are the
    *targets*, and the whole group is a *slot*.

    The targets of slot s are ``target_txn[target_start[s] : target_start[s + 1]]``, ascending. If
    there are several, the paths go through the nodes that ``build_fan_outs`` added.
    """
    for i in range(sources):
        slot = source_slot[i]
        begin = target_start[slot]
        count = target_start[slot + 1] - begin
        t = source_txn[i]
        low = 0
        high = count
        while low < high:
            middle = (low + high) // 2
            if target_txn[begin + middle] < t:
                low = middle + 1
            else:
                high = middle
        is_target = low < count and target_txn[begin + low] == t
        before = low if is_target else 0
        after = count - low - 1 if is_target else count
        base = node_base[slot]
        if after > 0:
            src[edges] = t
            dst[edges] = target_txn[begin] if count == 1 else base + 2 * (count - after)
            kind[edges] = source_kind[i]
            edge_key[edges] = slot_key[slot]
            edges += 1
        if before > 0:
            src[edges] = t
            dst[edges] = base + 2 * (before - 1) + 1
            kind[edges] = source_kind[i]
            edge_key[edges] = slot_key[slot]
            edges += 1
    return edges


def link_processes(
    process: Array,
    session: Array,
    committed: Array,
    latest: Array,
    edges: int,
    src: Array,
    dst: Array,
    kind: Array,
    edge_key: Array,
) -> int:
    """Add an edge between consecutive transactions of each process; return the number of edges."""
    for t in range(len(process)):
        if committed[t] == 0:
            continue
        before = latest[session[t]]
        latest[process[t]] = t
        if before >= 0:
            src[edges] = before
            dst[edges] = t
            kind[edges] = PROCESS
            edge_key[edges] = -1
            edges += 1
    return edges


def link_realtime(
    invoked: Array,
    completed: Array,
    by_completion: Array,
    committed: Array,
    node: int,
    edges: int,
    src: Array,
    dst: Array,
    kind: Array,
    edge_key: Array,
) -> tuple[int, int]:
    """Add a path from each committed transaction to all those that began after it ended.

    Direct edges would be too many, so the paths share a chain of extra nodes, which stand for
    points in time. If A ends, then B begins and ends, and then C begins, the edges are A -> t1 -> B
    -> t2 -> C and t1 -> t2. This takes at most three edges per transaction.

    Return the graph's new totals: (edges, nodes).
    """
    taken = 0
    current = -1
    sealed = True
    for t in range(len(invoked)):
        if committed[t] == 0:
            continue
        while taken < len(by_completion) and completed[by_completion[taken]] < invoked[t]:
            done = by_completion[taken]
            taken += 1
            if committed[done] == 0:
                continue
            if sealed:
                if current >= 0:
                    src[edges] = current
                    dst[edges] = node
                    kind[edges] = AUXILIARY
                    edge_key[edges] = -1
                    edges += 1
                current = node
                node += 1
                sealed = False
            src[edges] = done
            dst[edges] = current
            kind[edges] = REALTIME
            edge_key[edges] = -1
            edges += 1
        if current >= 0:
            src[edges] = current
            dst[edges] = t
            kind[edges] = AUXILIARY
            edge_key[edges] = -1
            edges += 1
            sealed = True
    return edges, node
