"""Decide all ambiguous reads of registers at once, by searching for an order that explains them.

Trying one combination of writes after another (``Ambiguity.search``) works for a few such reads.
But a run with deletes has thousands of reads of nil.  Wherever transactions read from snapshots,
one order of their starts and commits settles them all: each saw the last write before its start.

A read is *open* here if the order is left to decide which write it saw, and a *choice* is the
number of that question in ``Ambiguity``. A delete is *blind* if its transaction had not read the
key. Such a delete may have been *idle*: it found no row, and so wrote nothing.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from dataclasses import replace

import numpy as np

from hearsay.checker.interface.base import Budget
from hearsay.checker.transactions.ambiguous_reads import (
    EFFECTIVE,
    INITIAL_WRITER,
    Ambiguity,
    Decisions,
)
from hearsay.checker.transactions.common_jit import PROCESS, REALTIME
from hearsay.checker.transactions.cycles.graph import Graph
from hearsay.checker.transactions.inference.base import Inferred, writer_mask
from hearsay.checker.transactions.inference.client_orders import with_client_orders
from hearsay.checker.transactions.polygraph.decide import OrderSpec
from hearsay.checker.transactions.polygraph.problem import (
    Accesses,
    OpenReads,
    Polygraph,
    accesses_of,
    polygraph_of,
)
from hearsay.checker.transactions.polygraph.shrink import minimal_subset
from hearsay.checker.transactions.polygraph.solve import Solution, find_order
from hearsay.histories.columns.columns import Int64s
from hearsay.histories.columns.txn_columns import FAILED, WRITE, TxnColumns


class OpenReadSolver:
    """Searches for a serial or snapshot order, assuming that no blind delete was idle.

    Args:
        ambiguity: The reads to decide.
        original: The history of ``ambiguity``, with what was inferred from it.
        infer: The function that made ``original``.
        spec: The kind of order.
        before_final: Pairs of a write and a final read that comes after it, as two columns.
        left_out: The choices of blind deletes to ignore, along with the open reads of their keys.
            Finding no order then proves that there is none, whether these were idle or not.
    """

    def __init__(
        self,
        ambiguity: Ambiguity,
        original: Inferred,
        infer: Callable[[TxnColumns], Inferred],
        spec: OrderSpec,
        before_final: Int64s,
        *,
        left_out: Collection[int] = (),
    ) -> None:
        columns, txn_of = original.columns, original.writes.txn_of
        self._ambiguity = ambiguity
        self._original = original
        self._blind = {choice: EFFECTIVE for choice in ambiguity.blind if choice not in left_out}
        inferred = infer(ambiguity.resolve(self._blind))

        # A transaction of unknown outcome may be what a read saw.  It does no harm to assume that
        # it committed, because it can always do so after all others.
        write_ops = np.flatnonzero((columns.f == WRITE) & (columns.outcome[txn_of] != FAILED))
        committed = inferred.committed.copy()
        committed[txn_of[write_ops[original.writes.repeated[columns.argument[write_ops]] == 1]]] = 1
        inferred = replace(inferred, committed=committed)
        accesses = accesses_of(inferred, is_list_append=False)
        self._steps = _steps_behind(accesses, original, write_ops)
        """The micro-operation of each write in ``accesses``, or ``INITIAL_WRITER``."""

        unsure_keys = columns.key[[ambiguity.blind[choice] for choice in left_out]]
        is_open = original.external[ambiguity.read] == 1
        is_open &= ~np.isin(columns.key[ambiguity.read], unsure_keys)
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

        # Each of these writers must commit before its final reader begins.
        writer, reader = txn_of[before_final[np.isin(before_final[:, 0], self._steps)]].T

        def polygraph(graph: Graph, ignored_edges: tuple[int, ...]) -> Polygraph:
            is_snapshot = spec.kind == "snapshot"
            known = polygraph_of(
                inferred, graph, accesses, ignored_edges=ignored_edges, is_snapshot=is_snapshot
            )
            src = np.append(known.src, known.commit[writer])
            dst = np.append(known.dst, known.begin[reader])
            return replace(known, src=src, dst=dst, open_reads=self._reads)

        graph = with_client_orders(inferred)
        self._graph = polygraph(graph, spec.ignored_edges)
        self._fresh: Polygraph | None = None
        """A stricter problem to try first, or ``None`` if the model demands real time anyway."""
        if REALTIME in spec.ignored_edges:
            # Without real time, a read may have seen a delete from long before or after, and the
            # search gets lost among those.  But most databases keep at least their writers in
            # real-time order, so an order of that kind is looked for first.
            others = tuple(kind for kind in spec.ignored_edges if kind != REALTIME)
            self._fresh = polygraph(_with_stale_readers(graph, inferred), others)

    def solve(self, budget: Budget) -> Decisions | Solution:
        """Return a decision for every choice, or why there is no order."""
        # ``find_order`` returns a ``Solution`` only if it has found no order.
        found = Solution.NO_ORDER if self._fresh is None else find_order(self._fresh, budget)
        if isinstance(found, Solution):
            found = find_order(self._graph, budget)
        if isinstance(found, Solution):
            return found
        writes = self._steps[self._last_writes(found)]
        seen = dict(zip(self._choices.tolist(), writes.tolist(), strict=True))
        return {i: seen.get(i, writers[0]) for i, writers in enumerate(self._ambiguity.choices)}

    def maybe_idle(self) -> list[int]:
        """Return the choices of the blind deletes for which it can matter that they were idle.

        It cannot if a transaction may have done nothing at all, unless a read saw this very delete.
        """
        writes, columns = self._original.writes, self._original.columns
        is_ambiguous = (writes.final == 1) & (writes.repeated[columns.argument] == 1)
        counts = np.bincount(writes.txn_of[is_ambiguous], minlength=len(columns.index))
        matters = (self._original.committed == 1) | (counts > 1)
        return [i for i, delete in self._ambiguity.blind.items() if matters[writes.txn_of[delete]]]

    def _last_writes(self, position: Int64s) -> Int64s:
        """Return the write that each open read sees if each moment u is at ``position[u]``."""
        graph, reads, size = self._graph, self._reads, len(position)
        # Pack (key, position) into one number, so that one binary search finds the last write of a
        # read's key before that read.
        written_at = (
            graph.accesses.key * np.int64(size) + position[graph.commit[graph.accesses.writer]]
        )
        read_at = reads.key * np.int64(size) + position[graph.begin[reads.reader]]
        by_time = np.argsort(written_at)
        # Every key has a write before all reads: its initial state.
        last: Int64s = by_time[np.searchsorted(written_at[by_time], read_at) - 1]
        return last

    def counterexample(self, budget: Budget) -> Decisions:
        """If there is no order, return likely writes for a few reads that cause that."""
        reads = self._reads

        def order_for(some: Sequence[int]) -> Int64s | Solution:
            at = list(some)
            part = OpenReads(reads.reader[at], reads.key[at], reads.value[at], reads.written)
            return find_order(replace(self._graph, open_reads=part), budget)

        def fails(some: Sequence[int]) -> bool:
            return order_for(some) is Solution.NO_ORDER

        needed = minimal_subset(range(len(self._choices)), fails, budget.deadline)
        decided = dict(self._blind)

        # All but the last of these reads can be explained, and the proof is clearest if they are.
        if needed:
            order = order_for(needed[:-1])
            if not isinstance(order, Solution):
                writes = self._steps[self._last_writes(order)]
                decided |= {self._choices.item(at): writes.item(at) for at in needed[:-1]}

        # Each remaining read gets its likeliest source.
        todo = list(needed)
        while todo:
            at = todo.pop()
            if (choice := self._choices.item(at)) in decided:
                continue
            decided[choice] = source = self._ambiguity.choices[choice][0]
            if source != INITIAL_WRITER and source not in self._steps:
                # This delete was left out because it read nil, so that read belongs to the proof.
                is_its_read = reads.reader == self._ambiguity.txn_of[source]
                todo += np.flatnonzero(is_its_read & (reads.key == reads.key[at])).tolist()
        return decided


def _steps_behind(accesses: Accesses, original: Inferred, write_ops: Int64s) -> Int64s:
    """Return the step of ``original`` that made each write of ``accesses``.

    The two are matched by their transaction and their key, which are packed into one number.
    """
    columns, writes = original.columns, original.writes
    final = write_ops[writes.final[write_ops] == 1]
    packed = writes.txn_of[final].astype(np.int64) * len(columns.keys) + columns.key[final]
    wanted = accesses.writer.astype(np.int64) * len(columns.keys) + accesses.key

    # The initial state is the last transaction, so its writes land behind the end.
    order = np.argsort(packed)
    steps: Int64s = np.append(final[order], INITIAL_WRITER)[np.searchsorted(packed[order], wanted)]
    return steps


def _with_stale_readers(graph: Graph, inferred: Inferred) -> Graph:
    """Return ``graph`` without the real-time edges into transactions that only read."""
    only_reads = np.zeros(graph.node_count, dtype=np.bool_)
    only_reads[: graph.txn_count] = writer_mask(inferred.columns) == 0
    is_real_time = (graph.key < 0) & (graph.kind != PROCESS)  # This includes auxiliary edges.
    kept = ~(is_real_time & only_reads[graph.dst])
    return replace(
        graph, src=graph.src[kept], dst=graph.dst[kept], kind=graph.kind[kept], key=graph.key[kept]
    )
