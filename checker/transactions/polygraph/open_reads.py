"""Decide all ambiguous reads of registers at once, by searching for an order that explains them.

Trying one combination of writes after another (``Ambiguity.search``) works for a few such reads.
But a run with deletes has thousands of reads of nil.  Wherever transactions read from snapshots,
one order of their starts and commits settles them all: each saw the last write before its start.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace

import numpy as np

from hearsay.checker.base import Budget
from hearsay.checker.transactions.ambiguous_reads import (
    EFFECTIVE,
    INITIAL_WRITER,
    Ambiguity,
    Decisions,
)
from hearsay.checker.transactions.inference.base import Inferred
from hearsay.checker.transactions.inference.client_orders import with_client_orders
from hearsay.checker.transactions.polygraph.decide import OrderSpec
from hearsay.checker.transactions.polygraph.problem import (
    OpenReads,
    accesses_of,
    last_writes,
    polygraph_of,
)
from hearsay.checker.transactions.polygraph.shrink import minimal_subset
from hearsay.checker.transactions.polygraph.solve import Solution, find_order
from hearsay.histories.columns import Int64s
from hearsay.histories.txn_columns import FAILED, WRITE, TxnColumns


class OpenReadSolver:
    """Searches for a serial or snapshot order, assuming that no blind delete was idle.

    Args:
        ambiguity: The reads to decide.
        original: The history of ``ambiguity``, with what was inferred from it.
        infer: The function that made ``original``.
        spec: The kind of order.
        before_final: Pairs of a write and a final read that comes after it, as two columns.
    """

    def __init__(
        self,
        ambiguity: Ambiguity,
        original: Inferred,
        infer: Callable[[TxnColumns], Inferred],
        spec: OrderSpec,
        before_final: Int64s,
    ) -> None:
        columns, txn_of = original.columns, original.writes.txn_of
        self._ambiguity = ambiguity
        self._blind = dict.fromkeys(ambiguity.blind, EFFECTIVE)
        inferred = infer(ambiguity.resolve(self._blind))
        # A transaction of unknown outcome may be what a read saw.  It does no harm to assume that
        # it committed, because it can always do so after all others.
        write_ops = np.flatnonzero((columns.f == WRITE) & (columns.outcome[txn_of] != FAILED))
        committed = inferred.committed.copy()
        committed[txn_of[write_ops[original.writes.repeated[columns.argument[write_ops]] == 1]]] = 1
        inferred = replace(inferred, committed=committed)
        accesses = accesses_of(inferred, is_list_append=False)
        graph = polygraph_of(
            inferred,
            with_client_orders(inferred),
            accesses,
            ignored_edges=spec.ignored_edges,
            is_snapshot=spec.kind == "snapshot",
        )
        # Find the step behind each write of ``accesses``, by its transaction and its key.
        final = write_ops[original.writes.final[write_ops] == 1]
        places = txn_of[final].astype(np.int64) * len(columns.keys) + columns.key[final]
        by_place = np.argsort(places)
        wanted = accesses.writer.astype(np.int64) * len(columns.keys) + accesses.key
        # The initial state is the last transaction, so its writes land behind the end.
        self._steps = np.append(final[by_place], INITIAL_WRITER)[
            np.searchsorted(places[by_place], wanted)
        ]
        is_open = original.external[ambiguity.read] == 1
        self._choices, reads = ambiguity.choice[is_open], ambiguity.read[is_open]
        self._reads = OpenReads(
            reader=txn_of[reads],
            key=columns.key[reads],
            value=columns.seen[ambiguity.seen_index[is_open]],
            written=np.where(
                self._steps == INITIAL_WRITER,
                columns.reset[accesses.key],
                columns.argument[self._steps],
            ),
        )
        write, read = before_final[np.isin(before_final[:, 0], self._steps)].T
        self._graph = replace(
            graph,
            src=np.append(graph.src, graph.commit[txn_of[write]]),
            dst=np.append(graph.dst, graph.begin[txn_of[read]]),
        )

    def solve(self, budget: Budget) -> Decisions | Solution:
        """Return a decision for every choice, or why there is no order."""
        found = find_order(replace(self._graph, open_reads=self._reads), budget)
        if isinstance(found, Solution):
            return found
        writes = self._steps[last_writes(self._graph, self._reads, found)]
        seen = dict(zip(self._choices.tolist(), writes.tolist(), strict=True))
        return {i: seen.get(i, each[0]) for i, each in enumerate(self._ambiguity.choices)}

    def counterexample(self, budget: Budget) -> Decisions:
        """If there is no order, return the likeliest writes for a few reads that cause that."""

        def fails(some: Sequence[int]) -> bool:
            at, reads = list(some), self._reads
            part = replace(reads, reader=reads.reader[at], key=reads.key[at], value=reads.value[at])
            return find_order(replace(self._graph, open_reads=part), budget) is Solution.NO_ORDER

        needed = minimal_subset(range(len(self._choices)), fails, budget.deadline)
        choices = self._choices[list(needed)].tolist()
        return self._blind | {i: self._ambiguity.choices[i][0] for i in choices}
