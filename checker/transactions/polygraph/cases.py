"""Decide the models that lie between read committed and serializability, by trying cases.

Such a model holds if the writes of each key can be ordered so that no cycle arises which the model
forbids (Adya 1999). All of these models forbid G1c, so one order of commits orders every key. The
search picks such an order, and looks for a forbidden cycle. If it finds one, then one of the few
decisions on which the cycle rests must be wrong, and each is reversed in turn.

Example: A and B write x, and C reads first A's x, then B's. If A wrote first, C missed B's write
although it saw it; if B did, C missed A's. Consistent view allows neither.
"""

from __future__ import annotations

from bisect import bisect
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from heapq import heapify, heappop, heappush
from types import MappingProxyType
from typing import Final, TypeAlias

import numpy as np

from hearsay.checker.interface.base import Budget
from hearsay.checker.transactions.common_jit import PROCESS, REALTIME, RW, WR, WW
from hearsay.checker.transactions.consistency_models import ruled_out_by
from hearsay.checker.transactions.cycles.classes import CycleEdge
from hearsay.checker.transactions.cycles.find import find_cycles
from hearsay.checker.transactions.cycles.graph import cyclic_edge_mask, strong_components
from hearsay.checker.transactions.describer import TxnDescriber
from hearsay.checker.transactions.inference.base import Inferred, writer_mask
from hearsay.checker.transactions.polygraph.problem import Accesses, polygraph_of
from hearsay.checker.transactions.polygraph.solve import Solution
from hearsay.histories.columns.columns import Int64s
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
"""The most orders of commits that one search tries; each may add a level of recursion."""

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


class CaseSearch:
    """Searches for an order of the writes under which a history satisfies a model.

    Args:
        inferred: The history; it must have no G1c.
        accesses: Its reads and writes.
        model: A key of ``FORBIDDEN_ANOMALY``.
        budget: Only its deadline is used.
        is_list_append: True if reads return lists.

    Attributes:
        cases: After the answer ``NO_ORDER``, cases that cover every order of writes without G1c.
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
        self.cases: tuple[Case, ...] = ()

    def answer(self) -> Solution:
        """Return whether there is such an order.

        Cost: one search for cycles if transactions wrote in the order in which they ended;
        otherwise one more for each decision that is reversed.
        """
        try:
            refutation = self._refute(())
        except TimeoutError:
            return Solution.TIME_LIMIT
        if refutation is None:
            return Solution.ORDER
        self.cases = refutation.cases
        return Solution.NO_ORDER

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
        # The last transaction stands for the initial state, which no write can precede.
        initial = self._accesses.txn_count - 1
        assumptions = [pair for pair in dict.fromkeys(case.assumptions) if pair[0] != initial]
        conflict_set = {pair for pair in assumptions if pair in fixed}
        cases: tuple[Case, ...] = ()
        # An assumption is implied if its reverse is impossible, and the proof need not state it.
        implied: set[Pair] = set()
        for first, second in (pair for pair in assumptions if pair not in fixed):
            reverse = self._refute((*fixed, (second, first)))
            if reverse is None:
                return None
            if (second, first) not in reverse.conflict_set:
                return reverse  # The reversal is not to blame, so the others would fail alike.

            contradicts_known_order = len(reverse.conflict_set) == 1 and not reverse.cases
            if contradicts_known_order:
                implied.add((first, second))
            conflict_set |= reverse.conflict_set - {(second, first)}
            cases += reverse.cases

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
        accesses = self._accesses
        order = np.lexsort((rank[accesses.writer], accesses.key))
        if self._model in ("monotonic-atomic-view", "update-atomic"):
            return next(self._missed_write_cases(order, rank), None)

        # For each write, find the transaction that writes its key next.
        successor = np.full(len(order), -1, dtype=np.int32)
        successor[order[:-1]] = np.where(np.diff(accesses.key) == 0, accesses.writer[order[1:]], -1)

        # The writer and the readers of each version come before the writer of the next.
        read = np.repeat(np.arange(len(order)), np.diff(accesses.reader_offset))
        version = np.append(np.arange(len(order)), read)
        src = np.append(accesses.writer, accesses.reader)
        dst = successor[version]
        kind = np.repeat(np.array([WW, RW], dtype=np.uint8), [len(order), len(read)])
        graph = self._inferred.graph
        new = (dst >= 0) & (src != dst) & (src < graph.txn_count)
        graph = graph.with_edges(src[new], dst[new], kind[new], accesses.key[version[new]])

        cycles = find_cycles(
            graph,
            cyclic_edge_mask(graph),
            writer_mask(self._inferred.columns),
            known=(),
            requested=(),
            deadline=self._budget.deadline,
        )
        found = [cycle.steps for cycle in cycles.found if self._model in ruled_out_by([cycle.name])]
        if not found and self._model in ruled_out_by(cycles.undecided):
            raise TimeoutError
        cycle = min(found, key=len, default=None)
        return None if cycle is None else Case(self._assumptions_of(cycle, rank), cycle)

    def _missed_write_cases(self, order: Int64s, rank: Int64s) -> Iterator[Case]:
        """Yield a cycle for each read that missed the write of a transaction that it had to see.

        Under monotonic atomic view, a read must see the transactions that earlier reads saw. Under
        update atomicity, it must see all that its transaction read from or overwrote.

        Args:
            order: The writes, sorted by key and then by ``rank``.
            rank: The position of each transaction in the order of commits.
        """
        accesses = self._accesses
        sort_keys = list(
            zip(accesses.key.tolist(), rank[accesses.writer[order]].tolist(), strict=True)
        )
        is_update = self._model == "update-atomic"
        for row in np.flatnonzero(self._inferred.columns.outcome == OK).tolist():
            reads, sources = self._reads_with_sources(row)
            written = self._keys_written(row) if is_update else set()
            for i, (source, key) in enumerate(sources):
                if source is None or not self._inferred.external[reads[i]]:
                    continue

                # The read has missed the writers of its key that commit between its source and
                # its own transaction.
                key_by_seen_txn = dict(sources if is_update else sources[:i])
                begin = bisect(sort_keys, (key, rank[source]))
                end = bisect(sort_keys, (key, rank[row]))
                for missed in accesses.writer[order[begin:end]].tolist():
                    miss = CycleEdge(src=row, dst=missed, kind=RW, key=key)
                    if missed in key_by_seen_txn:
                        saw = CycleEdge(src=missed, dst=row, kind=WR, key=key_by_seen_txn[missed])
                        yield Case(assumptions=((source, missed),), cycle=(miss, saw))
                    elif missed != row and (both := written & self._keys_written(missed)):
                        overwrote = CycleEdge(src=missed, dst=row, kind=WW, key=min(both))
                        assumptions = ((source, missed), (missed, row))
                        yield Case(assumptions=assumptions, cycle=(miss, overwrote))

    def _reads_with_sources(self, row: int) -> tuple[list[int], list[tuple[int | None, int]]]:
        """Return the reads of a transaction, and for each of them its ``_source`` and its key."""
        columns = self._inferred.columns
        reads = [step for step in self._describer.micro_ops(row) if columns.f[step] == READ]
        return reads, [(self._source(read, row), int(columns.key[read])) for read in reads]

    def _source(self, micro_op: int, row: int) -> int | None:
        """Return the other transaction whose write a read saw, or None if there is none.

        The initial state counts as a transaction, numbered as in ``Accesses``.
        """
        writes = self._inferred.writes
        for version in reversed(self._describer.versions_read(micro_op)):
            if writes.repeated[version] or writes.writer[version] < 0:
                return None
            if (writer := int(writes.txn_of[writes.writer[version]])) != row:
                return writer
            if not self._is_list_append:
                return None
        return self._accesses.txn_count - 1

    def _keys_written(self, row: int) -> set[int]:
        accesses = self._accesses
        own = accesses.write[accesses.write_offset[row] : accesses.write_offset[row + 1]]
        return set(accesses.key[own].tolist())

    def _assumptions_of(self, cycle: Sequence[CycleEdge], rank: Int64s) -> tuple[Pair, ...]:
        """Return pairs of writers such that the cycle arises in every order that has them all."""
        accesses = self._accesses
        pairs: list[Pair] = []
        # ``run`` is the step that began the last pair, while that may be extended. For example,
        # T1 -ww-> T2 -ww-> T3 on one key gives the single pair (T1, T3).
        run: CycleEdge | None = None
        for step in cycle:
            if run and step.kind == WW and step.key == run.key and step.dst != run.src:
                # The writes that the cycle only passes, on its way to a later one, do not matter.
                pairs[-1] = pairs[-1][0], step.dst
                continue

            # An rw edge assumes that the version which was read is older than the one missed.
            first = step.src
            if step.kind == RW:
                read = accesses.read[slice(*accesses.read_offset[step.src : step.src + 2])]
                sources = accesses.writer[read[accesses.key[read] == step.key]].tolist()
                first = min(sources, key=rank.__getitem__, default=step.dst)
            run = step if step.kind != WR and rank[first] < rank[step.dst] else None
            if run:
                pairs.append((first, step.dst))
        return tuple(pairs)
