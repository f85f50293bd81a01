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
from typing import NamedTuple

import numpy as np

from hearsay.checker.interface.base import Budget
from hearsay.checker.transactions.ambiguous_reads import (
    DELETE_WROTE,
    INITIAL_WRITER,
    Ambiguity,
    Decisions,
)
from hearsay.checker.transactions.common_jit import NO_KEY, PROCESS, REALTIME
from hearsay.checker.transactions.cycles.graph import Graph
from hearsay.checker.transactions.inference.base import Inferred, writer_mask
from hearsay.checker.transactions.inference.client_orders import with_client_orders
from hearsay.checker.transactions.inference.registers import WritesBeforeFinalReads
from hearsay.checker.transactions.polygraph.decide import OrderSpec
from hearsay.checker.transactions.polygraph.problem import (
    Accesses,
    OpenReads,
    OrderKind,
    Polygraph,
    accesses_of,
    polygraph_of,
)
from hearsay.checker.transactions.polygraph.shrink import minimal_subset
from hearsay.checker.transactions.polygraph.solve import SearchResult, Solution, find_order
from hearsay.histories.columns.columns import Bools, Int64s
from hearsay.histories.columns.txn_columns import FAILED, WRITE, TxnColumns


class OpenReadResult(NamedTuple):
    """Whether there is an order; if so, a decision for every choice."""

    answer: Solution
    decisions: Decisions | None = None


class OpenReadSolver:
    """Searches for a serial or snapshot order, assuming that no blind delete was idle.

    Args:
        ambiguity: The reads to decide.
        original: The history of ``ambiguity``, with what was inferred from it.
        infer: The function that made ``original``.
        spec: The kind of order.
        before_final: The writes that final reads must come after.
        left_out: The choices of blind deletes to ignore, along with the open reads of their keys.
            Finding no order then proves that there is none, whether these were idle or not.
    """

    def __init__(
        self,
        ambiguity: Ambiguity,
        original: Inferred,
        infer: Callable[[TxnColumns], Inferred],
        spec: OrderSpec,
        before_final: WritesBeforeFinalReads,
        *,
        left_out: Collection[int] = (),
    ) -> None:
        self._ambiguity = ambiguity
        self._original = original
        self._spec = spec
        self._before_final = before_final
        self._decided_deletes = {
            choice: DELETE_WROTE
            for choice in ambiguity.blind_delete_of_choice
            if choice not in left_out
        }
        resolved = infer(ambiguity.resolve(self._decided_deletes))
        self._resolved = _with_possible_sources_committed(resolved, original)
        self._accesses = accesses_of(self._resolved, is_list_append=False)
        self._write_steps = _steps_behind(self._accesses, original)
        """The micro-operation of each write in ``_accesses``, or ``INITIAL_WRITER``."""

        is_open = self._open_sightings(left_out)
        self._choice_of_read = ambiguity.choice_of_sighting[is_open]
        self._reads = self._open_reads(is_open)

        graph = with_client_orders(self._resolved)
        self._problem = self._polygraph(graph, spec.ignored_edges)
        self._problem_with_timely_writers: Polygraph | None = None
        """A stricter problem to try first, or ``None`` if the model demands real time anyway."""
        if REALTIME in spec.ignored_edges:
            # Without real time, a read may have seen a delete from long before or after, and the
            # search gets lost among those.  But most databases keep at least their writers in
            # real-time order, so an order of that kind is looked for first.
            timely_writers = _with_stale_readers(graph, self._resolved)
            others = tuple(kind for kind in spec.ignored_edges if kind != REALTIME)
            self._problem_with_timely_writers = self._polygraph(timely_writers, others)

    def _open_sightings(self, left_out: Collection[int]) -> Bools:
        """Return a mask of the sightings (see ``Ambiguity``) that the order is to explain."""
        ambiguity, key = self._ambiguity, self._original.columns.key
        ignored_keys = key[[ambiguity.blind_delete_of_choice[choice] for choice in left_out]]
        is_external = self._original.external[ambiguity.step_of_sighting] == 1
        is_open: Bools = is_external & ~np.isin(key[ambiguity.step_of_sighting], ignored_keys)
        return is_open

    def _open_reads(self, is_open: Bools) -> OpenReads:
        columns = self._original.columns
        reads = self._ambiguity.step_of_sighting[is_open]
        return OpenReads(
            reader=self._ambiguity.txn_of[reads],
            key=columns.key[reads],
            value=columns.seen[self._ambiguity.seen_index[is_open]],
            written=np.where(
                self._write_steps == INITIAL_WRITER,
                columns.reset[self._accesses.key],
                columns.argument[self._write_steps],
            ),
        )

    def _polygraph(self, graph: Graph, ignored_edges: tuple[int, ...]) -> Polygraph:
        known = polygraph_of(
            self._resolved,
            graph,
            self._accesses,
            ignored_edges=ignored_edges,
            is_snapshot=self._spec.kind is OrderKind.SNAPSHOT,
        )

        # A write that was confirmed before a final read must commit before that read begins.
        is_in_problem = np.isin(self._before_final.write, self._write_steps)
        writer = self._ambiguity.txn_of[self._before_final.write[is_in_problem]]
        reader = self._ambiguity.txn_of[self._before_final.read[is_in_problem]]
        src = np.append(known.src, known.commit[writer])
        dst = np.append(known.dst, known.begin[reader])
        return replace(known, src=src, dst=dst, open_reads=self._reads)

    def solve(self, budget: Budget) -> OpenReadResult:
        """Search for an order, and decide every choice as that order implies."""
        answer, position = self._find_order(budget)
        if position is None:
            return OpenReadResult(answer)
        writes = self._write_steps[self._last_writes(position)]
        seen = dict(zip(self._choice_of_read.tolist(), writes.tolist(), strict=True))
        choices = enumerate(self._ambiguity.candidates_of_choice)
        decisions = {choice: seen.get(choice, candidates[0]) for choice, candidates in choices}
        return OpenReadResult(answer, decisions)

    def _find_order(self, budget: Budget) -> SearchResult:
        if self._problem_with_timely_writers is not None:
            found = find_order(self._problem_with_timely_writers, budget)
            if found.answer is Solution.ORDER:
                return found
        return find_order(self._problem, budget)

    def maybe_idle(self) -> list[int]:
        """Return the choices of the blind deletes for which it can matter that they were idle.

        Suppose that T has an unknown outcome, and that a delete is its only ambiguous write.  If a
        read saw that delete, it was not idle.  If none did, T can be ordered last, where it harms
        nobody.  That argument fails if T certainly committed, or if a read may have seen another of
        its writes.
        """
        writes, columns = self._original.writes, self._original.columns
        is_ambiguous = (writes.final == 1) & (writes.repeated[columns.argument] == 1)
        ambiguous_count = np.bincount(writes.txn_of[is_ambiguous], minlength=len(columns.index))
        is_certainly_committed = self._original.committed == 1
        has_other_ambiguous_write = ambiguous_count > 1
        matters = is_certainly_committed | has_other_ambiguous_write
        return [
            choice
            for choice, delete in self._ambiguity.blind_delete_of_choice.items()
            if matters[writes.txn_of[delete]]
        ]

    def _last_writes(self, position: Int64s) -> Int64s:
        """Return the write that each open read sees if each moment u is at ``position[u]``."""
        problem, reads, size = self._problem, self._reads, len(position)
        # Pack (key, position) into one number, so that one binary search finds the last write of a
        # read's key before that read.
        written_at = (
            problem.accesses.key * np.int64(size)
            + position[problem.commit[problem.accesses.writer]]
        )
        read_at = reads.key * np.int64(size) + position[problem.begin[reads.reader]]
        by_time = np.argsort(written_at)
        # Every key has a write before all reads: its initial state.
        last: Int64s = by_time[np.searchsorted(written_at[by_time], read_at) - 1]
        return last

    def counterexample(self, budget: Budget) -> Decisions:
        """If there is no order, return likely writes for a few reads that cause that."""
        reads = self._reads

        def order_for(some: Sequence[int]) -> SearchResult:
            at = list(some)
            part = OpenReads(reads.reader[at], reads.key[at], reads.value[at], reads.written)
            return find_order(replace(self._problem, open_reads=part), budget)

        def fails(some: Sequence[int]) -> bool:
            return order_for(some).answer is Solution.NO_ORDER

        needed = minimal_subset(range(len(self._choice_of_read)), fails, budget.deadline)
        decided = dict(self._decided_deletes)

        # All but the last of these reads can be explained, and the proof is clearest if they are.
        if needed:
            position = order_for(needed[:-1]).position
            if position is not None:
                writes = self._write_steps[self._last_writes(position)]
                decided |= {self._choice_of_read.item(at): writes.item(at) for at in needed[:-1]}

        # Each remaining read gets its likeliest source.
        todo = list(needed)
        while todo:
            at = todo.pop()
            if (choice := self._choice_of_read.item(at)) in decided:
                continue
            decided[choice] = source = self._ambiguity.candidates_of_choice[choice][0]
            is_idle_delete = source != INITIAL_WRITER and source not in self._write_steps
            if is_idle_delete:
                # The source is a delete whose transaction had read nil there, so it is no write of
                # the problem.  That read needs a source, too.
                todo += self._open_reads_of(self._ambiguity.txn_of[source], reads.key[at])
        return decided

    def _open_reads_of(self, txn: int, key: int) -> list[int]:
        is_match = (self._reads.reader == txn) & (self._reads.key == key)
        matches: list[int] = np.flatnonzero(is_match).tolist()
        return matches


def _possible_writes(original: Inferred) -> Int64s:
    """Return the writes of the transactions that did not fail."""
    columns = original.columns
    has_failed = columns.outcome[original.writes.txn_of] == FAILED
    return np.flatnonzero((columns.f == WRITE) & ~has_failed)


def _with_possible_sources_committed(resolved: Inferred, original: Inferred) -> Inferred:
    """Count as committed each transaction of unknown outcome that an open read may have seen.

    That does no harm, because it can always commit after all others.
    """
    writes = _possible_writes(original)
    repeated_writes = writes[original.writes.repeated[original.columns.argument[writes]] == 1]
    committed = resolved.committed.copy()
    committed[original.writes.txn_of[repeated_writes]] = 1
    return replace(resolved, committed=committed)


def _steps_behind(accesses: Accesses, original: Inferred) -> Int64s:
    """Return the step of ``original`` that made each write of ``accesses``.

    The two are matched by their transaction and their key, which are packed into one number.
    """
    columns, writes = original.columns, original.writes
    possible = _possible_writes(original)
    final = possible[writes.final[possible] == 1]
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
    is_real_time = (graph.key == NO_KEY) & (graph.kind != PROCESS)  # This includes auxiliary edges.
    kept = ~(is_real_time & only_reads[graph.dst])
    return replace(
        graph, src=graph.src[kept], dst=graph.dst[kept], kind=graph.kind[kept], key=graph.key[kept]
    )
