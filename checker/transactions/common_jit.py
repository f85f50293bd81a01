"""The loops over all micro-operations, which numba compiles for large histories.

They are plain functions on named tuples of arrays, so that a small history needs no compiler;
``jit_dispatch.sized`` chooses between plain and compiled. A JIT function may call only those that
are marked as ``jit_helper``. Those cannot allocate, so the caller makes the ``EdgeList`` that
several JIT functions add to.

In the code, t is a transaction, m a micro-operation (a *step*), and k a key. A *version* is a value
written to a key. A *slot* is a version or the initial state of a key; with 10 versions, slot 12 is
the initial state of key 2.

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

from typing import Final, NamedTuple

import numpy as np

from hearsay.checker.transactions.jit_dispatch import jit_helper
from hearsay.histories.columns.columns import Int32s, Int64s, UInt8s
from hearsay.histories.columns.txn_columns import FAILED, READ, WRITE

# The bits of ``Inferred.problem_flags``, which say what is wrong with a read.
GARBAGE: Final = 1
"""It saw a value that nobody wrote."""
ABORTED: Final = 2
"""It saw a write of a transaction that failed (G1a)."""
INTERMEDIATE: Final = 4
"""It saw a write that was not its transaction's last to that key (G1b)."""
INTERNAL: Final = 8
"""It contradicts an earlier read or write of its own transaction."""
FUTURE: Final = 16
"""It saw a value that its own transaction wrote only later."""
INCOMPATIBLE: Final = 32
"""Its list is no prefix of the longest list that was read from the key."""
MISORDERED: Final = 64
"""A list shows the appends of one transaction in the wrong order."""

INITIAL_STATE: Final = -1
"""Stands for the state of a key before all writes, where a version is expected."""
NO_KEY: Final = -1
"""The key of a process edge or a realtime edge."""

# The kinds of an edge A -> B.  The first three are the dependencies of Adya (1999).
WW: Final = 0
"""B overwrote what A wrote."""
WR: Final = 1
"""B read what A wrote."""
RW: Final = 2
"""B overwrote what A read, so A missed B's write."""
PROCESS: Final = 3
"""One process ran A and then B."""
REALTIME: Final = 4
"""A ended before B began."""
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


class MicroOpArrays(NamedTuple):
    """The part of ``TxnColumns`` that JIT functions read, under the same names.

    Attributes:
        reads: The steps that are reads of transactions with the outcome ok, ascending.
        work: Roughly how many array elements it takes to infer the dependencies, for ``sized``.
    """

    offset: Int64s
    outcome: UInt8s
    f: UInt8s
    key: Int32s
    argument: Int32s
    seen_offset: Int64s
    seen: Int32s
    reads: Int64s
    key_count: int
    version_count: int
    work: int


class WriteIndex(NamedTuple):
    """The writes of a history, by version and by micro-operation.

    Attributes:
        txn_of: The transaction of each micro-operation.
        writer: The micro-operation that wrote each version, or -1.
        final: 1 for each micro-operation that is the last write of its transaction to the key.
        repeated: 1 for each version that more than one micro-operation may have written.
    """

    txn_of: Int32s
    writer: Int32s
    final: UInt8s
    repeated: UInt8s


class Marks(NamedTuple):
    """The flags that the checks of reads set, one check after the other; see ``Inferred``."""

    committed: UInt8s
    external: UInt8s
    problem_flags: UInt8s
    unordered: UInt8s


class EdgeList(NamedTuple):
    """Room for edges of a ``Graph``; ``add_edge`` has filled the first ``size[0]`` entries."""

    src: Int32s
    dst: Int32s
    kind: UInt8s
    key: Int32s
    size: Int64s


class FanOuts(NamedTuple):
    """Many-to-many dependencies: each source of a group comes before all targets of that group.

    For example, the readers of a version (sources) come before the transactions that overwrote it
    (targets).

    Attributes:
        source_group, source_txn, source_kind: The group and transaction of each source, and the
            kind of its dependencies.
        target_offset, target_txn: The targets of group g are
            ``target_txn[target_offset[g] : target_offset[g + 1]]``, strictly ascending.
        key: The key of each group.
    """

    source_group: Int32s
    source_txn: Int32s
    source_kind: UInt8s
    target_offset: Int64s
    target_txn: Int32s
    key: Int32s


@jit_helper
def add_edge(edges: EdgeList, src: int, dst: int, kind: int, key: int) -> None:
    at = edges.size[0]
    edges.src[at], edges.dst[at], edges.kind[at], edges.key[at] = src, dst, kind, key
    edges.size[0] = at + 1


@jit_helper
def bisect_left(ascending: Int32s, value: int, low: int, high: int) -> int:
    """Do as ``bisect.bisect_left``, which numba cannot compile."""
    while low < high:
        middle = (low + high) // 2
        if ascending[middle] < value:
            low = middle + 1
        else:
            high = middle
    return low


@jit_helper
def last_seen(steps: MicroOpArrays, m: int) -> int:
    """Return the version that read m saw, or the last one of its list, or ``INITIAL_STATE``."""
    end = steps.seen_offset[m + 1]
    return int(steps.seen[end - 1]) if end > steps.seen_offset[m] else INITIAL_STATE


def index_writes(steps: MicroOpArrays) -> WriteIndex:
    """Find the writer of each version, and each transaction's last write to each key.

    If a version was written more than once, prefer a write that did not fail. The version is
    ``repeated`` only if several of its writes did not fail.
    """
    offset, outcome, key = steps.offset, steps.outcome, steps.key
    txn_of = np.full(len(key), -1, np.int32)
    writer = np.full(steps.version_count, -1, np.int32)
    final = np.zeros(len(key), np.uint8)
    repeated = np.zeros(steps.version_count, np.uint8)
    key_written_by = np.full(steps.key_count, -1, np.int32)
    for t in range(len(outcome)):
        # Go backward, so that the first write seen of each key is the transaction's last.
        for m in range(offset[t + 1] - 1, offset[t] - 1, -1):
            txn_of[m] = t
            if steps.f[m] == READ:
                continue
            version = steps.argument[m]
            before = writer[version]
            before_failed = before >= 0 and outcome[txn_of[before]] == FAILED
            if before < 0 or (before_failed and outcome[t] != FAILED):
                writer[version] = m
            elif outcome[t] != FAILED:
                repeated[version] = 1
            final[m] = key_written_by[key[m]] != t
            key_written_by[key[m]] = t
    return WriteIndex(txn_of, writer, final, repeated)


def lost_updates(steps: MicroOpArrays, writes: WriteIndex, external: UInt8s) -> Int32s:
    """Find pairs of transactions that read the same slot and then both wrote its key.

    Return a row (one transaction, the other, slot) for each pair.
    """
    first_updater = np.full(steps.version_count + steps.key_count, -1, np.int32)
    found = np.empty((len(steps.reads), 3), np.int32)
    count = 0
    for m in steps.reads:
        t, k = writes.txn_of[m], steps.key[m]
        version = last_seen(steps, m)
        if not external[m] or (version >= 0 and writes.repeated[version]):
            continue

        # A slot is a version, or else the initial state of a key; those come after the versions.
        slot = version if version >= 0 else steps.version_count + k
        for later in range(m + 1, steps.offset[t + 1]):
            if steps.key[later] == k and steps.f[later] == WRITE:
                if first_updater[slot] < 0:
                    first_updater[slot] = t
                elif first_updater[slot] != t:
                    found[count, 0], found[count, 1], found[count, 2] = first_updater[slot], t, slot
                    count += 1
                break
    return found[:count]


def link_fan_outs(fan_outs: FanOuts, node_count: int, edges: EdgeList) -> int:
    """Add a path from each source to each target of its group; return the new number of nodes.

    Suppose that 100 readers of a version must each precede 100 writers. That would take 10,000
    direct edges, but takes only a few hundred through auxiliary nodes.

    A source may also be a target, and must not get a path to itself. So a group with several
    targets gets two rows of auxiliary nodes. For the targets A, B and C, they lead to:

        j             0        1      2
        from j on     A B C    B C    C
        up to j       A        A B    A B C

    The source B is then connected to just "C" and "A".
    """
    offset, target = fan_outs.target_offset, fan_outs.target_txn
    # The two nodes of each target.  A sole target needs none, and stands for itself.
    from_node, up_to_node = target.copy(), target.copy()
    for group, k in enumerate(fan_outs.key):
        if offset[group + 1] - offset[group] < 2:
            continue
        for j in range(offset[group], offset[group + 1]):
            from_here = from_node[j] = node_count
            up_to_here = up_to_node[j] = node_count + 1
            node_count += 2
            add_edge(edges, from_here, target[j], AUXILIARY, k)
            add_edge(edges, up_to_here, target[j], AUXILIARY, k)
            if j > offset[group]:
                add_edge(edges, from_node[j - 1], from_here, AUXILIARY, k)
                add_edge(edges, up_to_here, up_to_node[j - 1], AUXILIARY, k)

    # Connect each source to all targets; or, if it is one of them, to those after and before it.
    for i, group in enumerate(fan_outs.source_group):
        t, kind = fan_outs.source_txn[i], fan_outs.source_kind[i]
        begin, end = offset[group], offset[group + 1]
        j = bisect_left(target, t, begin, end)
        is_target = j < end and target[j] == t
        first_target = j + 1 if is_target else begin
        if first_target < end:
            add_edge(edges, t, from_node[first_target], kind, fan_outs.key[group])
        if is_target and j > begin:
            add_edge(edges, t, up_to_node[j - 1], kind, fan_outs.key[group])
    return node_count


def previous_in_session(process: Int64s, session: Int64s, process_count: int) -> Int32s:
    """Return for each transaction the last earlier one of the process ``session[t]``, or -1.

    ``session[t]`` is t's own process, except for a call that a client left behind at a time-out.
    That call has a process of its own, and its session is the process of that client.
    """
    latest = np.full(process_count, -1, np.int32)
    previous = np.full(len(process), -1, np.int32)
    for t in range(len(process)):
        previous[t] = latest[session[t]]
        latest[process[t]] = t
    return previous
