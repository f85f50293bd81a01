"""Prove in words that a small set of transactions fits no order.

The proof finds two writes to one key, and shows that neither can have come before the other.

Example: T1 and T2 both write x and y, and T3 reads x from T1 and y from T2. If T1 wrote x first, T3
should have seen T2's x, because it saw T2's y. So T2 precedes T1, which is a *conclusion* that
later steps may use. But by the same reasoning about y, T1 precedes T2.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from itertools import combinations
from typing import Final, NamedTuple

import numpy as np

from hearsay.checker.transactions.common_jit import PROCESS, REALTIME, RW, WR, WW
from hearsay.checker.transactions.cycles.classes import CycleEdge
from hearsay.checker.transactions.describer import TxnDescriber
from hearsay.checker.transactions.inference.base import Inferred
from hearsay.checker.transactions.polygraph.problem import external_reads
from hearsay.histories.columns.txn_columns import WRITE
from hearsay.histories.text.formatting import join_names

_TOTAL_ORDERS: Final = ("serial", "snapshot")
"""The kinds of order, as ``OrderSpec.kind`` names them, that put all transactions on one timeline.

They belong to serializability and snapshot isolation. Weaker models order at most the writes.
"""

TxnEvent = tuple[int, int]
"""A pair (transaction, 0 for its start or 1 for its commit). The second number is always 0 if the
model treats start and commit as one instant."""


class _Write(NamedTuple):
    """A version of a key and its writer; the initial state has version -1 and writer -1."""

    key: int
    version: int
    writer: int


class _Edge(NamedTuple):
    """One "precedes" step of a proof, which leads to ``dst``, a transaction's start or commit.

    Attributes:
        why: The reason, in words; empty for the edge from a transaction's start to its commit.
        implies_visibility: True if the later transaction must see the earlier one's writes, as with
            wr and process edges.
        premises: The earlier conclusions that this step needs, as indices in
            ``ProofBuilder._conclusions``.
    """

    dst: TxnEvent
    why: str
    implies_visibility: bool
    premises: frozenset[int] = frozenset()
    step: CycleEdge | None = None


class _Refutation(NamedTuple):
    """The evidence that write A cannot have come before write B of the same key.

    Usually it is a path of dependencies from B's writer, either to A's writer or to a transaction
    that read A. "A before B" would turn that path into a cycle.

    Attributes:
        path: The edges of the path that have a reason to print (``_Edge.why``). It is empty if no
            path is needed: a read of a list shows B first, or B is the initial state.
        reader: The reader of A at which the path ends, or -1 if it ends at A's writer.
        premises: The orders of other writes that were deduced earlier and that the path uses, as
            indices in ``ProofBuilder._conclusions``.
        cycle: The steps of the cycle.
    """

    path: tuple[_Edge, ...] = ()
    reader: int = -1
    premises: frozenset[int] = frozenset()
    cycle: tuple[CycleEdge, ...] = ()


class _Conclusion(NamedTuple):
    """The order of two writes, and the reason why the opposite order is impossible."""

    first: _Write
    second: _Write
    refutation: _Refutation


class StaleRead(NamedTuple):
    """A read that saw one version of a key, although it should have seen a later one."""

    reader: int
    key: int
    seen: int
    later: int


class ProofBuilder:
    """Proves in words that a few transactions, called T1, T2, ..., cannot be ordered as demanded.

    Args:
        inferred: The history.
        describer: Describes its transactions.
        order_kind: The kind of order that the consistency model demands, such as "serial"; see
            ``OrderSpec``.
        ignored_edges: The kinds of edges (``PROCESS``, ``REALTIME``) that this order may ignore.
        is_list_append: True if reads return lists.
    """

    def __init__(
        self,
        inferred: Inferred,
        describer: TxnDescriber,
        order_kind: str,
        ignored_edges: tuple[int, ...],
        *,
        is_list_append: bool,
    ) -> None:
        self._inferred = inferred
        self._describer = describer
        self._order_kind = order_kind
        self._is_list_append = is_list_append
        self._commit = 1 if order_kind == "snapshot" else 0
        """The second number of the ``TxnEvent`` of a commit."""
        self._out_edges: dict[TxnEvent, list[_Edge]] = {}
        self._conclusions: list[_Conclusion] = []
        self.alternatives: tuple[tuple[CycleEdge, ...], ...] = ()
        """The dependency cycles with which the proof ends; the method ``lines`` sets them.

        The proof finds two writes A and B that fit in neither order: "A before B" would create one
        cycle, and "B before A" another.
        """
        self.keys: frozenset[int] = frozenset()
        """The keys that the proof of "no valid order" mentions; the method ``lines`` sets them."""
        self.stale: StaleRead | None = None
        """The stale read with which the proof ends, if any; the method ``lines`` sets it."""
        self._readers: dict[_Write, list[int]] = {}
        self._add_accesses()
        self._add_client_edges(ignored_edges)

    def lines(self) -> tuple[str, ...]:
        """Return the lines of a proof that no order exists.

        Return () if deduction alone finds no contradiction, so that a proof would have to try
        cases.
        """
        pairs = [pair for pair in combinations(self._readers, 2) if pair[0].key == pair[1].key]

        # Each pair that is ordered adds edges, which may decide further pairs.
        progress = True
        while progress:
            progress = False
            for pair in list(pairs):
                a, b = pair
                against_a_first, against_b_first = self._refute(a, b), self._refute(b, a)
                if against_a_first is not None and against_b_first is not None:
                    return tuple(self._proof_lines(pair, against_a_first, against_b_first))
                if against_a_first is not None:
                    self._conclude(b, a, against_a_first)
                elif against_b_first is not None:
                    self._conclude(a, b, against_b_first)
                else:
                    continue
                pairs.remove(pair)
                progress = True
        return ()

    def _add_accesses(self) -> None:
        columns, writes = self._inferred.columns, self._inferred.writes
        final = (columns.f == WRITE) & (writes.final == 1)
        entry: dict[tuple[int, int], _Write] = {}
        for m in np.flatnonzero(final & (self._inferred.committed[writes.txn_of] == 1)):
            key, version = int(columns.key[m]), int(columns.argument[m])
            entry[key, version] = _Write(key, version, int(writes.txn_of[m]))
        self._readers = {write: [] for write in entry.values()}

        # A read of a value that was written twice does not show which write it saw.
        for repeated in np.flatnonzero(writes.repeated):
            entry.pop((int(columns.version_key[repeated]), int(repeated)), None)
        for m in external_reads(self._inferred):
            key = int(columns.key[m])
            version = self._describer.last_seen(int(m))
            if version < 0:
                entry.setdefault((key, version), _Write(key, version, -1))
            seen = entry.get((key, version))
            reader = int(writes.txn_of[m])
            if seen is not None and reader != seen.writer:
                self._readers.setdefault(seen, []).append(reader)
                self._add_wr_edge(seen.writer, reader, key)

        graph = self._inferred.graph  # The graph also has reads after the reader's own append.
        for at in np.flatnonzero(graph.kind == WR):
            self._add_wr_edge(int(graph.src[at]), int(graph.dst[at]), int(graph.key[at]))

    def _add_wr_edge(self, writer: int, reader: int, key: int) -> None:
        reason = f"{_name(reader)} read {self._describer.key(key)} from {_name(writer)}"
        edge = _Edge(
            (reader, 0), reason, implies_visibility=True, step=_step(writer, reader, WR, key)
        )
        self._add((writer, self._commit), edge)

    def _add_client_edges(self, ignored_edges: tuple[int, ...]) -> None:
        columns = self._inferred.columns
        # Under snapshot isolation, the start and the commit are two events, in that order.
        if self._commit:
            for row in range(len(columns.index)):
                self._add((row, 0), _Edge((row, 1), "", implies_visibility=False))
        for one, other in combinations(range(len(columns.index)), 2):
            if PROCESS not in ignored_edges and columns.process[one] == columns.session[other]:
                reason = f"{_describe_order(one, other)} in process {columns.process[one]}"
                step = _step(one, other, PROCESS, -1)
                edge = _Edge((other, 0), reason, implies_visibility=True, step=step)
                self._add((one, self._commit), edge)
            elif REALTIME not in ignored_edges and columns.completed[one] < columns.invoked[other]:
                reason = f"{_name(one)} ended before {_name(other)} began"
                step = _step(one, other, REALTIME, -1)
                edge = _Edge((other, 0), reason, implies_visibility=False, step=step)
                self._add((one, self._commit), edge)

    def _add(self, src: TxnEvent, edge: _Edge) -> None:
        self._out_edges.setdefault(src, []).append(edge)

    def _refute(self, first: _Write, second: _Write) -> _Refutation | None:
        """Return the reason why ``first`` cannot have been written before ``second``, or None."""
        if self._is_known_before(second, first):
            return _Refutation()

        # The writer of ``second`` may have to precede the writer of ``first``, or a reader of it.
        found = []  # Each item is (that reader or -1, the edge that closes the cycle, the path).
        path = self._shortest_path(
            (second.writer, 0),
            (first.writer, self._commit),
            visibility_only=self._order_kind == "past",
        )
        if path is not None:
            found.append((-1, _step(first.writer, second.writer, WW, first.key), path))
        for reader in self._readers[first]:
            path = self._shortest_path(
                (second.writer, self._commit), (reader, 0), visibility_only=True
            )
            if reader != second.writer and path is not None:
                found.append((reader, _step(reader, second.writer, RW, first.key), path))
        if not found:
            return None

        # Take the candidate with the shortest path.
        reader, closing, path = min(found, key=lambda candidate: len(candidate[2]))
        return _Refutation(
            path=tuple(edge for edge in path if edge.why),
            reader=reader,
            premises=frozenset().union(*(edge.premises for edge in path)),
            cycle=(closing, *(edge.step for edge in path if edge.step is not None)),
        )

    def _is_known_before(self, one: _Write, other: _Write) -> bool:
        """Return whether version ``one`` is known, without any deduction, to precede ``other``.

        The initial state precedes every other version, and a read of a list shows the order of its
        elements.
        """
        if one.version < 0 or other.version < 0:
            return one.version < 0
        one_at, other_at = self._inferred.position[[one.version, other.version]].tolist()
        if one_at < 0:
            return False
        return bool(other_at < 0 or one_at < other_at)  # An append that nobody saw comes last.

    def _shortest_path(
        self, src: TxnEvent, dst: TxnEvent, *, visibility_only: bool = False
    ) -> tuple[_Edge, ...] | None:
        """Return the shortest path of dependencies from ``src`` to ``dst``, or None.

        Each end is the start or the commit of a transaction. ``visibility_only`` asks for a path
        which proves that ``dst`` must see the writes of ``src``. Under causal consistency, this
        allows only wr and process edges; under read atomicity, only one such edge. Under
        serializability and snapshot isolation, it makes no difference.
        """
        limited = visibility_only and self._order_kind not in _TOTAL_ORDERS
        only_one_edge = limited and self._order_kind == "atomic"

        paths: dict[TxnEvent, tuple[_Edge, ...]] = {src: ()}
        queue = deque([src])
        while queue:
            node = queue.popleft()
            if node == dst:
                return paths[node]
            if only_one_edge and paths[node]:
                continue
            for edge in self._out_edges.get(node, ()):
                if edge.dst not in paths and (edge.implies_visibility or not limited):
                    paths[edge.dst] = (*paths[node], edge)
                    queue.append(edge.dst)
        return None

    def _conclude(self, first: _Write, second: _Write, refutation: _Refutation) -> None:
        """Record that version ``first`` precedes version ``second``, and add the implied edges.

        ``refutation`` is the reason why the opposite order is impossible.
        """
        order = _describe_order(first.writer, second.writer)
        premises = refutation.premises
        if refutation.path and not _is_restatement(first, second, refutation):
            premises = frozenset([len(self._conclusions)])
            self._conclusions.append(_Conclusion(first, second, refutation))

        step = _step(first.writer, second.writer, WW, first.key)
        ww_edge = _Edge(
            (second.writer, 0), order, implies_visibility=False, premises=premises, step=step
        )
        self._add((first.writer, self._commit), ww_edge)

        if self._order_kind in _TOTAL_ORDERS:
            source = f" from {_name(first.writer)}" if first.version >= 0 else ""
            read = f"read {self._describer.key(first.key)}{source}"
            for reader in self._readers[first]:
                reason = f"{_name(reader)} {read} before {_name(second.writer)} wrote it"
                step = _step(reader, second.writer, RW, first.key)
                missed = _Edge(
                    (second.writer, self._commit),
                    reason,
                    implies_visibility=False,
                    premises=premises,
                    step=step,
                )
                self._add((reader, 0), missed)

    def _proof_lines(
        self, pair: tuple[_Write, _Write], one: _Refutation, other: _Refutation
    ) -> Iterator[str]:
        """Yield the lines of a proof that neither of the two writes in ``pair`` can come first.

        ``one`` is the evidence against the order (pair[0], pair[1]), and ``other`` against the
        reverse. The proof begins with the orders of other writes on which that evidence relies.
        """
        # A conclusion rests only on earlier ones, so one pass backwards finds all that are needed.
        needed = set(one.premises | other.premises)
        for number in range(len(self._conclusions) - 1, -1, -1):
            if number in needed:
                needed |= self._conclusions[number].refutation.premises
        conclusions = [self._conclusions[number] for number in sorted(needed)]
        for first, second, refutation in conclusions:
            yield _with_reason(
                first, second, refutation, self._why_before(first, second, refutation)
            )

        reasons = (*(conclusion.refutation for conclusion in conclusions), one, other)
        self.alternatives = tuple(reason.cycle for reason in (one, other) if reason.cycle)
        steps = (step for reason in reasons for step in reason.cycle)
        self.keys = frozenset(step.key for step in steps) | {pair[0].key}
        yield from self._contradiction(*pair, one, other)

    def _contradiction(
        self, first: _Write, second: _Write, one: _Refutation, other: _Refutation
    ) -> Iterator[str]:
        """Yield the proof's last lines: why two versions of a key fit in neither order."""
        # The proof ends with ``one``, so make that the refutation with a reader, or else a path.
        if (other.reader >= 0, bool(other.path)) > (one.reader >= 0, bool(one.path)):
            first, second, one, other = second, first, other, one
        order = _describe_order(first.writer, second.writer)
        opposite = _describe_order(second.writer, first.writer)

        if one.reader >= 0:
            self.stale = StaleRead(one.reader, first.key, first.version, second.version)
        if one.reader >= 0 and other.reader >= 0:
            both = f"{_name(first.writer)} and {_name(second.writer)}"
            key = self._describer.key(first.key)
            yield f"{both} wrote {key}, so one must precede the other. But neither is possible:"
            yield f"If {order}: {self._reason(first, second, one)}"
            yield f"If {opposite}: {self._reason(second, first, other)}"
            return

        # Give no reason if ``first`` is the initial state, or if it would only repeat ``order``.
        if first.version >= 0 and not _is_restatement(first, second, other):
            how = (
                self._why_before(first, second, other)
                if other.path
                else "as the reads of the list show"
            )
            yield _with_reason(first, second, other, how)
        if one.reader >= 0:
            yield self._describe_path(second, one)
            yield f"But {_name(one.reader)} {self._describe_miss(first, second)}"
        else:
            yield f"But {_with_reason(second, first, one, self._describe_path(second, one))}"

    def _why_before(self, first: _Write, second: _Write, refutation: _Refutation) -> str:
        """Say why ``first`` was written before ``second``, as an intermediate step of a proof."""
        path_text = self._describe_path(first, refutation)
        if refutation.reader < 0:
            return path_text
        read = f"{_name(refutation.reader)} {self._describe_miss(second, first)}"
        last = f"{_name(second.writer)} wrote {self._describer.key(second.key)} last"
        return f"{path_text}. Yet {read}, so {last}"

    def _reason(self, first: _Write, second: _Write, refutation: _Refutation) -> str:
        """Say why version ``first`` cannot precede version ``second``."""
        path_text = self._describe_path(second, refutation)
        if refutation.reader < 0:
            return path_text
        return f"{path_text}. Yet {_name(refutation.reader)} {self._describe_miss(first, second)}"

    def _describe_path(self, second: _Write, refutation: _Refutation) -> str:
        """Join the phrases of the dependency path ``refutation.path`` into one clause of a proof.

        Example: ``T3 read y from T2 and T4 read z from T3, so T4 must see T2's writes``. Here T2 is
        ``second.writer`` and T4 is ``refutation.reader``. If there is no reader, "so ..." is left
        out.
        """
        path_text = join_names(tuple(dict.fromkeys(edge.why for edge in refutation.path)))
        if refutation.reader >= 0:
            path_text += f", so {_name(refutation.reader)} must see {_name(second.writer)}'s writes"
        return path_text

    def _describe_miss(self, first: _Write, second: _Write) -> str:
        """Say that a read saw the version ``first`` of a key, and not the version ``second``.

        Example: ``read x -> 1 from T1, not the 2 from T2``.
        """
        read = f"read {self._describer.key(first.key)}"
        missed = f"the {self._describer.value(second.version)} from {_name(second.writer)}"
        if first.version < 0:
            # The list may have had elements of transactions that are no part of the proof.
            if self._is_list_append:
                return f"{read} without {missed}"
            return f"{read} -> {self._describer.describe_initial(first.key)}, not {missed}"
        seen = f"{self._describer.value(first.version)} from {_name(first.writer)}"
        if self._is_list_append:
            return f"{read} with the {seen}, but without {missed}"
        return f"{read} -> {seen}, not {missed}"


def _is_restatement(first: _Write, second: _Write, refutation: _Refutation) -> bool:
    """Return whether the path is just an earlier conclusion about the same two writers."""
    return len(refutation.path) == 1 and _links(refutation.path[0], first, second, WW)


def _links(edge: _Edge, first: _Write, second: _Write, kind: int) -> bool:
    step = edge.step
    return step is not None and step == _step(first.writer, second.writer, kind, step.key)


def _with_reason(first: _Write, second: _Write, refutation: _Refutation, reason: str) -> str:
    """Join a claim such as "T1 precedes T2" and its reason, unless the reason restates it."""
    if refutation.path and _links(refutation.path[0], first, second, PROCESS):
        return reason
    return f"{_describe_order(first.writer, second.writer)}: {reason}"


def _describe_order(one: int, other: int) -> str:
    return f"{_name(one)} precedes {_name(other)}"


def _step(src: int, dst: int, kind: int, key: int) -> CycleEdge:
    return CycleEdge(src=src, dst=dst, kind=kind, key=key)


def _name(row: int) -> str:
    return f"T{row + 1}"
