"""Decide all ambiguous reads of registers at once, by searching for an order that explains them.

Trying one combination of writes after another (``Ambiguity.search``) works for a few such reads.
But a run with deletes has thousands of reads of nil.  Wherever transactions read from snapshots,
one order of their starts and commits settles them all: each saw the last write before its start.

A read is *open* here if the order is left to decide which write it saw, and a *choice* is the
number of that question in ``Ambiguity``. A delete is *blind* if its transaction had not read the
key. Such a delete may have been *idle*: it found no row, and so wrote nothing.

Four more things are known by their numbers, and an array ``x_of_y`` has the x of each y:

  step         A micro-operation of the original history.
  observation  A value that an ambiguous read returned (see ``Ambiguity``).
  read         An open read, as in ``OpenReads``.  These are some of the observations.
  write        A write that the order must place, as in ``Accesses``.  The initial state of a key
               is one, too; its step is ``INITIAL_WRITER``.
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
    initial_txn,
    polygraph_of,
)
from hearsay.checker.transactions.polygraph.shrink import minimal_subset
from hearsay.checker.transactions.polygraph.solve import SearchResult, Solution, find_order
from hearsay.histories.columns.columns import Bools, Int32s, Int64s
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
        self._step_of_write = _step_of_each_write(self._accesses, original)

        is_open = self._open_observations(left_out)
        self._choice_of_read = ambiguity.choice_of_observation[is_open]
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

    def _open_observations(self, left_out: Collection[int]) -> Bools:
        """Return a mask of the observations (see ``Ambiguity``) that the order is to explain."""
        ambiguity, key = self._ambiguity, self._original.columns.key
        ignored_keys = key[[ambiguity.blind_delete_of_choice[choice] for choice in left_out]]
        is_external = self._original.external[ambiguity.step_of_observation] == 1
        is_open: Bools = is_external & ~np.isin(key[ambiguity.step_of_observation], ignored_keys)
        return is_open

    def _open_reads(self, is_open: Bools) -> OpenReads:
        columns = self._original.columns
        step_of_read = self._ambiguity.step_of_observation[is_open]
        return OpenReads(
            reader=self._ambiguity.txn_of[step_of_read],
            key=columns.key[step_of_read],
            value=columns.seen[self._ambiguity.seen_index[is_open]],
            value_of_write=self._value_of_each_write(),
        )

    def _value_of_each_write(self) -> Int32s:
        columns = self._original.columns
        is_initial = self._step_of_write == INITIAL_WRITER
        value_of_write = np.empty(len(is_initial), dtype=np.int32)
        value_of_write[is_initial] = columns.reset[self._accesses.key[is_initial]]
        value_of_write[~is_initial] = columns.argument[self._step_of_write[~is_initial]]
        return value_of_write

    def _polygraph(self, graph: Graph, ignored_edges: tuple[int, ...]) -> Polygraph:
        known = polygraph_of(
            self._resolved,
            graph,
            self._accesses,
            ignored_edges=ignored_edges,
            is_snapshot=self._spec.kind is OrderKind.SNAPSHOT,
        )

        # A write that was confirmed before a final read must commit before that read begins.
        is_in_problem = np.isin(self._before_final.write, self._step_of_write)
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
        source_of_read = self._source_of_each_read(position).tolist()
        source_of_choice = dict(zip(self._choice_of_read.tolist(), source_of_read, strict=True))
        decisions = {
            choice: source_of_choice.get(choice, candidates[0])
            for choice, candidates in enumerate(self._ambiguity.candidates_of_choice)
        }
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

    def _source_of_each_read(self, position: Int64s) -> Int64s:
        """Return the step whose write each open read sees if moment u is at ``position[u]``."""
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
        write_of_read = by_time[np.searchsorted(written_at[by_time], read_at) - 1]
        source_of_read: Int64s = self._step_of_write[write_of_read]
        return source_of_read

    def counterexample(self, budget: Budget) -> Decisions:
        """If there is no order, return likely writes for a few reads that cause that."""

        def has_no_order(reads: Sequence[int]) -> bool:
            return self._order_for(reads, budget).answer is Solution.NO_ORDER

        needed = minimal_subset(range(len(self._choice_of_read)), has_no_order, budget.deadline)
        decided = dict(self._decided_deletes)
        if needed:
            # All but the last of these reads can be explained, and the proof is clearest that way.
            decided |= self._decisions_that_explain(needed[:-1], budget)
        return self._with_likeliest_sources(decided, needed)

    def _order_for(self, reads: Sequence[int], budget: Budget) -> SearchResult:
        """Search for an order that explains ``reads``, whatever the other open reads saw."""
        return find_order(replace(self._problem, open_reads=self._reads.take(list(reads))), budget)

    def _decisions_that_explain(self, reads: Sequence[int], budget: Budget) -> Decisions:
        """Decide ``reads`` as an order for them implies; decide nothing if none is found."""
        position = self._order_for(reads, budget).position
        if position is None:
            return {}
        source_of_read = self._source_of_each_read(position)
        return {self._choice_of_read.item(read): source_of_read.item(read) for read in reads}

    def _with_likeliest_sources(self, fixed: Decisions, reads: Sequence[int]) -> Decisions:
        """Return ``fixed`` with the likeliest source for each of ``reads`` that it leaves open."""
        decided = dict(fixed)
        todo = list(reads)
        while todo:
            read = todo.pop()
            if (choice := self._choice_of_read.item(read)) in decided:
                continue
            decided[choice] = source = self._ambiguity.candidates_of_choice[choice][0]
            if not self._is_write_of_problem(source):
                # The source is a delete whose transaction had read nil there.  That read needs a
                # source, too.
                todo += self._open_reads_of(self._ambiguity.txn_of[source], self._reads.key[read])
        return decided

    def _is_write_of_problem(self, step: int) -> bool:
        return step == INITIAL_WRITER or step in self._step_of_write

    def _open_reads_of(self, txn: int, key: int) -> list[int]:
        is_match = (self._reads.reader == txn) & (self._reads.key == key)
        matches: list[int] = np.flatnonzero(is_match).tolist()
        return matches


def _possible_write_steps(original: Inferred) -> Int64s:
    """Return the steps that write, in the transactions that did not fail."""
    columns = original.columns
    has_failed = columns.outcome[original.writes.txn_of] == FAILED
    return np.flatnonzero((columns.f == WRITE) & ~has_failed)


def _with_possible_sources_committed(resolved: Inferred, original: Inferred) -> Inferred:
    """Count as committed each transaction of unknown outcome that an open read may have seen.

    That does no harm, because it can always commit after all others.
    """
    steps = _possible_write_steps(original)
    repeating_steps = steps[original.writes.repeated[original.columns.argument[steps]] == 1]
    committed = resolved.committed.copy()
    committed[original.writes.txn_of[repeating_steps]] = 1
    return replace(resolved, committed=committed)


def _step_of_each_write(accesses: Accesses, original: Inferred) -> Int64s:
    """Return the step of ``original`` that made each write of ``accesses``.

    The two are matched by their transaction and their key, which are packed into one number.
    """
    columns, writes = original.columns, original.writes
    possible = _possible_write_steps(original)
    final = possible[writes.final[possible] == 1]
    pair_of_final = writes.txn_of[final].astype(np.int64) * len(columns.keys) + columns.key[final]
    pair_of_write = accesses.writer.astype(np.int64) * len(columns.keys) + accesses.key
    by_pair = np.argsort(pair_of_final)

    has_step = accesses.writer != initial_txn(accesses)
    matches = by_pair[np.searchsorted(pair_of_final[by_pair], pair_of_write[has_step])]
    step_of_write = np.full(len(has_step), INITIAL_WRITER, dtype=np.int64)
    step_of_write[has_step] = final[matches]
    return step_of_write


def _with_stale_readers(graph: Graph, inferred: Inferred) -> Graph:
    """Return ``graph`` without the real-time edges into transactions that only read."""
    only_reads = np.zeros(graph.node_count, dtype=np.bool_)
    only_reads[: graph.txn_count] = writer_mask(inferred.columns) == 0
    is_real_time = (graph.key == NO_KEY) & (graph.kind != PROCESS)  # This includes auxiliary edges.
    kept = ~(is_real_time & only_reads[graph.dst])
    return replace(
        graph, src=graph.src[kept], dst=graph.dst[kept], kind=graph.kind[kept], key=graph.key[kept]
    )
