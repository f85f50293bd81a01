"""Decide the models that lie between read committed and serializability, by trying cases.

Such a model holds if the writes of each key can be ordered so that no cycle arises which the model
forbids (Adya 1999). All of these models forbid G1c, so one order of commits orders every key. The
search picks such an order, and looks for a forbidden cycle. If it finds one, then one of the few
decisions on which the cycle rests must be wrong, and each is reversed in turn.  This is
backtracking with conflict-directed backjumping.

Example: A and B write x, and C reads first A's x, then B's. If A wrote first, C missed B's write
although it saw it; if B did, C missed A's. Consistent view allows neither.
"""

from __future__ import annotations

from bisect import bisect
from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from heapq import heapify, heappop, heappush
from types import MappingProxyType
from typing import Final, NamedTuple, TypeAlias

import numpy as np

from hearsay.checker.interface.base import Budget
from hearsay.checker.transactions.common_jit import PROCESS, REALTIME, RW, WR, WW
from hearsay.checker.transactions.consistency_models import ruled_out_by
from hearsay.checker.transactions.cycles.classes import CycleEdge
from hearsay.checker.transactions.cycles.find import find_cycles
from hearsay.checker.transactions.cycles.graph import Graph, cyclic_edge_mask, strong_components
from hearsay.checker.transactions.describer import TxnDescriber
from hearsay.checker.transactions.inference.base import Inferred, only_writer, writer_mask
from hearsay.checker.transactions.polygraph.problem import (
    Accesses,
    initial_txn,
    polygraph_of,
    write_of_each_read,
    writes_made_by,
    writes_read_by,
)
from hearsay.checker.transactions.polygraph.solve import Solution
from hearsay.histories.columns.columns import Int32s, Int64s
from hearsay.histories.columns.txn_columns import OK, READ

FORBIDDEN_ANOMALY: Final[Mapping[str, str]] = MappingProxyType(
    {
        "cursor-stability": "G-cursor",
        "monotonic-atomic-view": "observed-transaction-vanishes",
        "update-atomic": "write-conflict",
        "consistent-view": "G-single",
        "prefix": "prefix-violation",
        "update-serializable": "G-update",
    }
)
"""The models that are decided here, weakest first, each with the anomaly that defines it."""

_TRIES_MAX: Final = 500
"""The most orders of commits that one search tries, each a possible level of recursion; a guess."""

_NO_WRITER: Final = -1

Pair: TypeAlias = tuple[int, int]
"""Two transactions that wrote the same key, the earlier one first."""


@dataclass(frozen=True, slots=True)
class Case:
    """A forbidden cycle, and the orders of writes that would create it."""

    assumptions: tuple[Pair, ...]
    cycle: tuple[CycleEdge, ...]


@dataclass(frozen=True, slots=True)
class _Refutation:
    """The proof that no order of commits has all the pairs ``conflict_set``.

    ``conflict_set`` has those of the fixed pairs on which the proof rests. ``cases`` is empty if
    they contradict each other or the known order, so that no forbidden cycle was needed.
    """

    conflict_set: frozenset[Pair]
    cases: tuple[Case, ...]


class _Read(NamedTuple):
    """A read of ``key``, and the other transaction whose write it saw, if there is one."""

    micro_op: int
    source: int | None
    key: int


class _WriteOrder:
    """The order of each key's writes, if transactions commit in the order ``rank``."""

    def __init__(self, accesses: Accesses, rank: Int64s) -> None:
        self._rank = rank
        # These three arrays are sorted by key, and then by the rank of the writer.
        self._writes = np.lexsort((rank[accesses.writer], accesses.key))
        self._keys = accesses.key[self._writes]
        self._writers = accesses.writer[self._writes]

    def overwriters(self) -> Int32s:
        """Return, for each write of ``Accesses``, who writes its key next, or ``_NO_WRITER``."""
        overwriter = np.full(len(self._writes), _NO_WRITER, dtype=np.int32)
        next_has_same_key = self._keys[:-1] == self._keys[1:]
        overwriter[self._writes[:-1]] = np.where(next_has_same_key, self._writers[1:], _NO_WRITER)
        return overwriter

    def writers_between(self, key: int, *, after: int, through: int) -> list[int]:
        """Return the writers of ``key`` that commit after one transaction, up to another."""
        begin = bisect(self._keys_and_ranks, (key, self._rank[after]))
        end = bisect(self._keys_and_ranks, (key, self._rank[through]))
        writers: list[int] = self._writers[begin:end].tolist()
        return writers

    @cached_property
    def _keys_and_ranks(self) -> list[tuple[int, int]]:
        return list(zip(self._keys.tolist(), self._rank[self._writers].tolist(), strict=True))


class CaseSearch:
    """Searches for an order of the writes under which a history satisfies a model.

    Args:
        inferred: The history; it must have no G1c.
        accesses: Its reads and writes.
        model: A key of ``FORBIDDEN_ANOMALY``.
        budget: Only its deadline is used.
        is_list_append: True if reads return lists.
    """

    def __init__(
        self,
        inferred: Inferred,
        accesses: Accesses,
        model: str,
        budget: Budget,
        *,
        is_list_append: bool,
    ) -> None:
        self._inferred = inferred
        self._accesses = accesses
        self._model = model
        self._budget = budget
        self._describer = TxnDescriber(inferred, is_list_append=is_list_append)
        self._is_list_append = is_list_append
        self._polygraph = polygraph_of(
            inferred,
            inferred.graph,
            accesses,
            ignored_edges=(PROCESS, REALTIME, RW),
            is_snapshot=False,
        )
        self._successors: list[list[int]] = [[] for _ in range(self._polygraph.node_count)]
        for src, dst in zip(
            self._polygraph.src.tolist(), self._polygraph.dst.tolist(), strict=True
        ):
            self._successors[src].append(dst)
        self._tries_left = _TRIES_MAX

    def answer(self) -> Solution:
        """Return whether there is such an order.

        Cost: one search for cycles if transactions wrote in the order in which they ended;
        otherwise one more for each decision that is reversed.
        """
        try:
            refutation = self._refute(())
        except TimeoutError:
            return Solution.TIME_LIMIT
        return Solution.ORDER if refutation is None else Solution.NO_ORDER

    def refuting_cases(self) -> tuple[Case, ...]:
        """Return cases that cover every order of writes without G1c, if the search finds them."""
        try:
            refutation = self._refute(())
        except TimeoutError:
            return ()
        return () if refutation is None else refutation.cases

    def _refute(self, fixed: tuple[Pair, ...]) -> _Refutation | None:
        """Return a proof that no order with the pairs ``fixed`` will do, or None if one does."""
        if not self._tries_left or self._budget.deadline():
            raise TimeoutError
        self._tries_left -= 1

        rank = self._ranks(fixed)
        if rank is None:
            return _Refutation(self._cyclic_pairs(fixed), ())
        case = self._forbidden_cycle(rank)
        if case is None:
            return None

        # The cycle goes away only if one of its assumptions is reversed, so try each that is free.
        # No write can precede the initial state.
        initial = initial_txn(self._accesses)
        assumptions = [pair for pair in dict.fromkeys(case.assumptions) if pair[0] != initial]
        conflict_set = {pair for pair in assumptions if pair in fixed}
        cases: tuple[Case, ...] = ()
        # An assumption is implied if its reverse is impossible, and the proof need not state it.
        implied: set[Pair] = set()
        for first, second in (pair for pair in assumptions if pair not in fixed):
            refutation_of_reverse = self._refute((*fixed, (second, first)))
            if refutation_of_reverse is None:
                return None  # An order with the reversed pair will do.
            if (second, first) not in refutation_of_reverse.conflict_set:
                # The reversal is not to blame, so the others would fail alike.
                return refutation_of_reverse

            contradicts_known_order = (
                len(refutation_of_reverse.conflict_set) == 1 and not refutation_of_reverse.cases
            )
            if contradicts_known_order:
                implied.add((first, second))
            conflict_set |= refutation_of_reverse.conflict_set - {(second, first)}
            cases += refutation_of_reverse.cases

        case = Case(tuple(pair for pair in assumptions if pair not in implied), case.cycle)
        return _Refutation(frozenset(conflict_set), (case, *cases))

    def _ranks(self, fixed: Sequence[Pair]) -> Int64s | None:
        """Choose each node's position in the order of commits; return None if there is no order.

        Within what is known and ``fixed``, transactions commit in the order in which they ended.
        """
        polygraph = self._polygraph
        degree = np.bincount(polygraph.dst, minlength=polygraph.node_count).tolist()
        successors = list(self._successors)
        for first, second in fixed:
            successors[first] = [*successors[first], second]
            degree[second] += 1

        # Sort topologically, and always take the ready node that ended first.
        priority = polygraph.priority.tolist()
        ready = [(priority[node], node) for node in range(polygraph.node_count) if not degree[node]]
        heapify(ready)
        order = []
        while ready:
            order.append(heappop(ready)[1])
            for node in successors[order[-1]]:
                degree[node] -= 1
                if not degree[node]:
                    heappush(ready, (priority[node], node))
        return np.argsort(order) if len(order) == polygraph.node_count else None

    def _cyclic_pairs(self, fixed: Sequence[Pair]) -> frozenset[Pair]:
        """Return the pairs that lie on a cycle of ``fixed`` and the known order."""
        first, second = np.array(fixed, dtype=np.int32).reshape(-1, 2).T
        polygraph = self._polygraph
        _, component = strong_components(
            polygraph.node_count, np.append(polygraph.src, first), np.append(polygraph.dst, second)
        )
        return frozenset(pair for pair in fixed if component[pair[0]] == component[pair[1]])

    def _forbidden_cycle(self, rank: Int64s) -> Case | None:
        """Return a cycle that the model forbids, if transactions commit in the order ``rank``."""
        order = _WriteOrder(self._accesses, rank)
        if self._model in ("monotonic-atomic-view", "update-atomic"):
            return next(self._missed_write_cases(order), None)

        graph = self._graph_for(order)
        cycles = find_cycles(
            graph,
            cyclic_edge_mask(graph),
            writer_mask(self._inferred.columns),
            known=(),
            requested=(),
            deadline=self._budget.deadline,
        )
        found = [cycle.edges for cycle in cycles.found if self._model in ruled_out_by([cycle.name])]
        if not found and self._model in ruled_out_by(cycles.undecided):
            raise TimeoutError
        cycle = min(found, key=len, default=None)
        return None if cycle is None else Case(self._assumptions_of(cycle, rank), cycle)

    def _graph_for(self, order: _WriteOrder) -> Graph:
        """Return the dependencies if the writes of each key took effect in this order."""
        accesses, graph = self._accesses, self._inferred.graph
        write_count, read_count = len(accesses.writer), len(accesses.reader)

        # The writer and the readers of each write come before the writer of the next.
        src = np.append(accesses.writer, accesses.reader)
        overwritten = np.append(np.arange(write_count), write_of_each_read(accesses))
        dst = order.overwriters()[overwritten]
        kind = np.repeat(np.array([WW, RW], dtype=np.uint8), [write_count, read_count])
        key = accesses.key[overwritten]
        is_edge = (dst != _NO_WRITER) & (src != dst) & (src != initial_txn(accesses))
        return graph.with_edges(src[is_edge], dst[is_edge], kind[is_edge], key[is_edge])

    def _missed_write_cases(self, order: _WriteOrder) -> Iterator[Case]:
        """Yield a cycle for each read that missed the write of a transaction that it had to see.

        Under monotonic atomic view, a read must see the transactions that earlier reads saw. Under
        update atomicity, it must see all that its transaction read from or overwrote.
        """
        is_update = self._model == "update-atomic"
        for row in np.flatnonzero(self._inferred.columns.outcome == OK).tolist():
            reads = self._reads_of(row)
            written = self._keys_written(row) if is_update else set()
            for i, (micro_op, source, key) in enumerate(reads):
                if source is None or not self._inferred.external[micro_op]:
                    continue

                must_see = reads if is_update else reads[:i]
                key_by_seen_txn = {read.source: read.key for read in must_see}

                # The cycle closes if the reader saw another write of ``missed``, or overwrote one.
                for missed in order.writers_between(key, after=source, through=row):
                    miss = CycleEdge(src=row, dst=missed, kind=RW, key=key)
                    if missed in key_by_seen_txn:
                        saw = CycleEdge(src=missed, dst=row, kind=WR, key=key_by_seen_txn[missed])
                        yield Case(assumptions=((source, missed),), cycle=(miss, saw))
                    elif missed != row and (both := written & self._keys_written(missed)):
                        overwrote = CycleEdge(src=missed, dst=row, kind=WW, key=min(both))
                        assumptions = ((source, missed), (missed, row))
                        yield Case(assumptions=assumptions, cycle=(miss, overwrote))

    def _reads_of(self, row: int) -> list[_Read]:
        columns = self._inferred.columns
        reads = (step for step in self._describer.micro_ops(row) if columns.f[step] == READ)
        return [_Read(read, self._source(read, row), int(columns.key[read])) for read in reads]

    def _source(self, micro_op: int, row: int) -> int | None:
        """Return the other transaction whose write a read saw, or None if there is none.

        The initial state counts as a transaction, numbered as in ``Accesses``.
        """
        newest_first = reversed(self._describer.versions_read(micro_op))
        writers = (only_writer(self._inferred, version) for version in newest_first)
        initial = initial_txn(self._accesses)
        if self._is_list_append:  # Before the reader's own appends, a list shows those of others.
            return next((writer for writer in writers if writer != row), initial)
        writer = next(writers, initial)
        return None if writer == row else writer

    def _keys_written(self, row: int) -> set[int]:
        return set(self._accesses.key[writes_made_by(self._accesses, row)].tolist())

    def _assumptions_of(self, cycle: Sequence[CycleEdge], rank: Int64s) -> tuple[Pair, ...]:
        """Return pairs of writers such that the cycle arises in every order that has them all.

        The writes that the cycle only passes, on its way to a later one, do not matter.  So the
        *chain* T1 -ww-> T2 -ww-> T3 on one key gives the single pair (T1, T3).
        """
        pairs: list[Pair] = []
        edges = deque(cycle)
        while edges:
            chain_start = chain_end = edges.popleft()
            if (older := self._older_writer(chain_start, rank)) is None:
                continue
            while edges and _continues_chain(chain_start, edges[0]):
                chain_end = edges.popleft()
            pairs.append((older, chain_end.dst))
        return tuple(pairs)

    def _older_writer(self, edge: CycleEdge, rank: Int64s) -> int | None:
        """Return the transaction that must write before ``edge.dst`` for this edge to exist."""
        if edge.kind == WR:
            return None
        older: int | None = edge.src
        if edge.kind == RW:  # The version that was read must be older than the one missed.
            accesses = self._accesses
            seen = writes_read_by(accesses, edge.src)
            seen_of_key = seen[accesses.key[seen] == edge.key]
            sources = accesses.writer[seen_of_key].tolist()
            older = min(sources, key=rank.__getitem__, default=None)
        return older if older is not None and rank[older] < rank[edge.dst] else None


def _continues_chain(chain_start: CycleEdge, edge: CycleEdge) -> bool:
    closes_the_cycle = edge.dst == chain_start.src
    return edge.kind == WW and edge.key == chain_start.key and not closes_the_cycle
