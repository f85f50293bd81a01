"""Decide read atomic and causal consistency: did a transaction miss a write that it knew of?

A transaction knows of the transactions whose writes it read. Under causal consistency it also
knows of everything that those knew of. If sessions count, it also knows of the earlier
transactions of its process.

Example: transactions 0 and 1 both write x and y; transaction 2 reads x from 0 and y from 1, so it
knows of both. It saw the x of transaction 0, which must therefore have overwritten the x of
transaction 1. Likewise, transaction 1 must have overwritten the y of transaction 0. No order of
the two fits both.

Sources: Biswas & Enea 2019; without an order of all writes, Bouajjani et al. 2017; with a clock
for each transaction, Liu et al. 2024 (Plume) and Møldrup & Pavlogiannis 2025 (AWDIT).
"""

from __future__ import annotations

from typing import Final

import numpy as np

from hearsay.checker.interface.base import Budget
from hearsay.checker.transactions.common_jit import PROCESS, WR
from hearsay.checker.transactions.cycles.graph import Graph, adjacency, topological_order
from hearsay.checker.transactions.inference.base import Inferred
from hearsay.checker.transactions.polygraph.causal_order import (
    Pairs,
    ReachabilityMatrix,
    SessionChains,
    VectorClocks,
    chains_of,
    read_atomic_overwrites,
)
from hearsay.checker.transactions.polygraph.problem import (
    Polygraph,
    initial_txn,
)
from hearsay.checker.transactions.polygraph.solve import Solution

VECTOR_CLOCK_TXNS_MIN: Final = 32
"""Vector clocks are used if the clients ran at least this many transactions each, on average.

A clock takes 32 bits per client, and the alternative (``ReachabilityMatrix``) one bit per
transaction.
"""

_NO_PAIRS: Final = np.empty(0, dtype=np.int32), np.empty(0, dtype=np.int32)


def check_read_atomic(polygraph: Polygraph, *, sessions: bool) -> Solution:
    """Do as ``check_causal``, but a transaction knows only of those that it read from.

    With ``sessions``, it also knows of the earlier ones of its process.  Cost: O(n log n).
    """
    process = polygraph.process if sessions else None
    return _check_acyclic(polygraph, [*read_atomic_overwrites(polygraph.accesses, process)])


def check_causal(
    polygraph: Polygraph,
    graph: Graph,
    inferred: Inferred,
    budget: Budget,
    *,
    sessions: bool,
    converges: bool,
    is_list_append: bool,
) -> Solution:
    """Return ``ORDER`` if no transaction missed a write that it must see, ``NO_ORDER`` if one did.

    A transaction *knows of* another if it must see the other's writes. Suppose that A and B both
    wrote x, and a reader knew of A but saw B's x. That is correct only if B wrote x after A. If
    ``converges`` is true, one order must satisfy all such constraints and the edges of
    ``polygraph``. If it is false, the read is wrong only if A knew of B, so that B's x is certainly
    the older one.

    Args:
        polygraph: The reads, writes and known order; it must have been built without rw edges.
        graph: The dependencies; only the process and wr edges are used.
        inferred: The history; only the processes and times of its transactions are used.
        budget: Limits the time; at the deadline the result is ``TIME_LIMIT``.
        sessions: True if a transaction knows of the earlier ones of its process.
        converges: True if all processes must agree on one order of the writes.
        is_list_append: True if reads return lists.

    Cost: O(n log n), times the number of clients.  If vector clocks cannot decide, the check
    computes one bit for each pair of transactions.
    """
    accesses = polygraph.accesses
    if is_list_append:  # A read after the reader's own append also shows whose appends came before.
        wr_edges = _edges_of_kind(graph, WR)
    else:
        wr_edges = np.repeat(accesses.writer, np.diff(accesses.reader_offset)), accesses.reader
    session_edges = _edges_of_kind(graph, PROCESS) if sessions else _NO_PAIRS

    # A *chain* is a sequence of transactions that a single client could have executed.
    chains = chains_of(inferred)
    if _suits_vector_clocks(inferred, chains, session_edges):
        # Suppose first that each transaction knew of all earlier ones of its client. A history
        # that passes this stricter check also passes the exact one.
        clocks = VectorClocks(accesses, chains, *_concatenate([wr_edges, chains.links]))
        answer = _check_causal_order(clocks, polygraph, [chains.links], budget, converges=converges)
        is_exact = sessions and chains.are_processes
        if is_exact or answer is not Solution.NO_ORDER:
            return answer

    bits = ReachabilityMatrix(accesses, *_concatenate([wr_edges, session_edges]))
    return _check_causal_order(bits, polygraph, [], budget, converges=converges)


def _edges_of_kind(graph: Graph, kind: int) -> Pairs:
    is_of_kind = graph.kind == kind
    return graph.src[is_of_kind], graph.dst[is_of_kind]


def _suits_vector_clocks(inferred: Inferred, chains: SessionChains, session_edges: Pairs) -> bool:
    columns = inferred.columns
    _, later = session_edges
    if (columns.process[later] != columns.session[later]).any():
        return False  # A session that branches at a time-out does not fit into one chain.
    txn_count = len(chains.chain)
    return chains.count > 0 and chains.count * VECTOR_CLOCK_TXNS_MIN <= txn_count


def _check_causal_order(
    causal_order: ReachabilityMatrix | VectorClocks,
    polygraph: Polygraph,
    assumed: list[Pairs],
    budget: Budget,
    *,
    converges: bool,
) -> Solution:
    """Decide whether the writes can be ordered so that no transaction read a stale value.

    A value is stale if the reader's causal past, given by ``causal_order``, has a later write to
    the key. If ``converges`` is true, all processes must share one order, which must also put A
    before B for each pair of transactions (A, B) in ``assumed``. Return ``TIME_LIMIT`` if time runs
    out.
    """
    if causal_order.topo_order is None:
        return Solution.NO_ORDER

    found = []
    for block in causal_order.blocks():
        found.append(causal_order.overwrite_pairs(block))
        if budget.deadline():
            return Solution.TIME_LIMIT
    if converges:
        return _check_acyclic(polygraph, [*assumed, *found])

    # Neither the initial state nor a causal predecessor of a write can have overwritten it.
    overwritten, overwriter = _concatenate(found)
    if (overwriter == initial_txn(polygraph.accesses)).any():
        return Solution.NO_ORDER
    for block in causal_order.blocks():
        if causal_order.any_precedes(overwriter, overwritten, block):
            return Solution.NO_ORDER
        if budget.deadline():
            return Solution.TIME_LIMIT
    return Solution.ORDER


def _check_acyclic(polygraph: Polygraph, pairs: list[Pairs]) -> Solution:
    """Return ``NO_ORDER`` if ``polygraph`` plus the edges ``pairs`` has a cycle, else ``ORDER``."""
    src, dst = _concatenate([(polygraph.src, polygraph.dst), *pairs])
    fits = topological_order(adjacency(polygraph.node_count, src, dst)) is not None
    return Solution.ORDER if fits else Solution.NO_ORDER


def _concatenate(pairs: list[Pairs]) -> Pairs:
    src, dst = (np.concatenate([pair[side] for pair in pairs]) for side in (0, 1))
    return src, dst
