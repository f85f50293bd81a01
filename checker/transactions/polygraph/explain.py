"""Prove in words that a small set of transactions fits no order.

The proof finds two writes to one key, and shows that neither can have come before the other.

Example: T1 and T2 both write x and y, and T3 reads x from T1 and y from T2. If T1 wrote x first, T3
should have seen T2's x, because it saw T2's y. So T2 precedes T1, which is a *conclusion* that
later steps may use. But by the same reasoning about y, T1 precedes T2.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator
from itertools import combinations
from typing import Final, NamedTuple

import numpy as np

from hearsay.checker.transactions.common_jit import (
    INITIAL_STATE,
    NO_KEY,
    PROCESS,
    REALTIME,
    RW,
    WR,
    WW,
)
from hearsay.checker.transactions.cycles.classes import CycleEdge
from hearsay.checker.transactions.describer import TxnDescriber
from hearsay.checker.transactions.inference.base import Inferred
from hearsay.checker.transactions.polygraph.problem import OrderKind, external_reads
from hearsay.histories.columns.txn_columns import WRITE
from hearsay.histories.text.formatting import join_names

_NO_WRITER: Final = -1


class _Moment(NamedTuple):
    """The start or the commit of a transaction.  Without snapshots, the start stands for both."""

    txn: int
    is_commit: bool


class _Write(NamedTuple):
    """A version of a key and its writer; ``INITIAL_STATE`` has ``_NO_WRITER``."""

    key: int
    version: int
    writer: int

    @property
    def is_initial(self) -> bool:
        return self.version == INITIAL_STATE


class _Edge(NamedTuple):
    """One "precedes" step of a proof, which leads to ``dst``, a transaction's start or commit.

    Attributes:
        why: The reason, in words; empty for the edge from a transaction's start to its commit.
        implies_visibility: True if the later transaction must see the earlier one's writes, as with
            wr and process edges.
        premises: The earlier conclusions that this step needs, as indices in
            ``ProofBuilder._conclusions``.
        dependency: The same edge between whole transactions, for the drawing of the cycle.
    """

    dst: _Moment
    why: str
    implies_visibility: bool
    premises: frozenset[int] = frozenset()
    dependency: CycleEdge | None = None


class _Refutation(NamedTuple):
    """The evidence that write A cannot have come before write B of the same key.

    Usually it is a path of dependencies from B's writer, either to A's writer or to a transaction
    that read A. "A before B" would turn that path into a cycle.

    Attributes:
        path: The edges of the path that have a reason to print (``_Edge.why``). It is empty if no
            path is needed: a read of a list shows B first, or B is the initial state.
        reader: The reader of A at which the path ends, or ``None`` if it ends at A's writer.
        premises: The orders of other writes that were deduced earlier and that the path uses, as
            indices in ``ProofBuilder._conclusions``.
        cycle: The edges of the cycle.
    """

    path: tuple[_Edge, ...] = ()
    reader: int | None = None
    premises: frozenset[int] = frozenset()
    cycle: tuple[CycleEdge, ...] = ()

    @property
    def vividness(self) -> tuple[bool, bool]:
        """Return a rank: a stale read makes the best ending of a proof, and then a path."""
        return self.reader is not None, bool(self.path)


class _Candidate(NamedTuple):
    """A ``path`` that ``closing_edge`` would turn into a cycle; see ``_Refutation.reader``."""

    reader: int | None
    closing_edge: CycleEdge
    path: tuple[_Edge, ...]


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


class Proof(NamedTuple):
    """The proof that two writes A and B fit in neither order.

    Attributes:
        lines: The proof in words.
        alternatives: The cycles that "A before B" and "B before A" would create.
        keys: The keys that the proof mentions.
        stale: The stale read with which the proof ends, if any.
    """

    lines: tuple[str, ...]
    alternatives: tuple[tuple[CycleEdge, ...], ...] = ()
    keys: frozenset[int] = frozenset()
    stale: StaleRead | None = None


class ProofBuilder:
    """Proves in words that a few transactions, called T1, T2, ..., cannot be ordered as demanded.

    Args:
        inferred: The history.
        describer: Describes its transactions.
        order_kind: The kind of order that the consistency model demands.
        ignored_edges: The kinds of edges (``PROCESS``, ``REALTIME``) that this order may ignore.
        is_list_append: True if reads return lists.
    """

    def __init__(
        self,
        inferred: Inferred,
        describer: TxnDescriber,
        order_kind: OrderKind,
        ignored_edges: tuple[int, ...],
        *,
        is_list_append: bool,
    ) -> None:
        self._inferred = inferred
        self._describer = describer
        self._order_kind = order_kind
        self._is_list_append = is_list_append
        self._out_edges: dict[_Moment, list[_Edge]] = {}
        self._conclusions: list[_Conclusion] = []
        self._readers: dict[_Write, list[int]] = {}
        self._add_accesses()
        self._add_client_edges(ignored_edges)

    def prove(self) -> Proof | None:
        """Return a proof that no order exists; ``None`` if it would have to try cases."""
        pairs = [pair for pair in combinations(self._readers, 2) if pair[0].key == pair[1].key]

        # Each pair that is ordered adds edges, which may decide further pairs.
        progress = True
        while progress:
            progress = False
            for pair in list(pairs):
                a, b = pair
                against_a_first, against_b_first = self._refute(a, b), self._refute(b, a)
                if against_a_first is not None and against_b_first is not None:
                    return self._proof_of(a, b, against_a_first, against_b_first)
                if against_a_first is not None:
                    self._conclude(b, a, against_a_first)
                elif against_b_first is not None:
                    self._conclude(a, b, against_b_first)
                else:
                    continue
                pairs.remove(pair)
                progress = True
        return None

    def _commit_of(self, txn: int) -> _Moment:
        return _Moment(txn, is_commit=self._order_kind is OrderKind.SNAPSHOT)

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
            if version == INITIAL_STATE:
                entry.setdefault((key, version), _Write(key, version, _NO_WRITER))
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
            _start_of(reader),
            reason,
            implies_visibility=True,
            dependency=_dependency(writer, reader, WR, key),
        )
        self._add(self._commit_of(writer), edge)

    def _add_client_edges(self, ignored_edges: tuple[int, ...]) -> None:
        columns = self._inferred.columns
        if self._order_kind is OrderKind.SNAPSHOT:
            for row in range(len(columns.index)):
                self._add(_start_of(row), _Edge(self._commit_of(row), "", implies_visibility=False))
        for one, other in combinations(range(len(columns.index)), 2):
            if PROCESS not in ignored_edges and columns.process[one] == columns.session[other]:
                reason = f"{_describe_order(one, other)} in process {columns.process[one]}"
                dependency = _dependency(one, other, PROCESS, NO_KEY)
                edge = _Edge(
                    _start_of(other), reason, implies_visibility=True, dependency=dependency
                )
                self._add(self._commit_of(one), edge)
            elif REALTIME not in ignored_edges and columns.completed[one] < columns.invoked[other]:
                reason = f"{_name(one)} ended before {_name(other)} began"
                dependency = _dependency(one, other, REALTIME, NO_KEY)
                edge = _Edge(
                    _start_of(other), reason, implies_visibility=False, dependency=dependency
                )
                self._add(self._commit_of(one), edge)

    def _add(self, src: _Moment, edge: _Edge) -> None:
        self._out_edges.setdefault(src, []).append(edge)

    def _refute(self, first: _Write, second: _Write) -> _Refutation | None:
        """Return the reason why ``first`` cannot have been written before ``second``, or None."""
        if self._is_known_before(second, first):
            return _Refutation()

        # The writer of ``second`` may have to precede the writer of ``first``, or a reader of it.
        found = []
        path = self._shortest_path(
            _start_of(second.writer),
            self._commit_of(first.writer),
            visibility_only=self._order_kind is OrderKind.CAUSAL_PAST,
        )
        if path is not None:
            ww_edge = _dependency(first.writer, second.writer, WW, first.key)
            found.append(_Candidate(None, ww_edge, path))
        for reader in self._readers[first]:
            path = self._shortest_path(
                self._commit_of(second.writer), _start_of(reader), visibility_only=True
            )
            if reader != second.writer and path is not None:
                rw_edge = _dependency(reader, second.writer, RW, first.key)
                found.append(_Candidate(reader, rw_edge, path))
        if not found:
            return None

        best = min(found, key=lambda candidate: len(candidate.path))
        return _Refutation(
            path=tuple(edge for edge in best.path if edge.why),
            reader=best.reader,
            premises=frozenset().union(*(edge.premises for edge in best.path)),
            cycle=(best.closing_edge, *filter(None, (edge.dependency for edge in best.path))),
        )

    def _is_known_before(self, one: _Write, other: _Write) -> bool:
        """Return whether version ``one`` is known, without any deduction, to precede ``other``.

        The initial state precedes every other version, and a read of a list shows the order of its
        elements.
        """
        if one.is_initial or other.is_initial:
            return one.is_initial
        one_at, other_at = self._inferred.position[[one.version, other.version]].tolist()
        if one_at < 0:
            return False
        return bool(other_at < 0 or one_at < other_at)  # An append that nobody saw comes last.

    def _shortest_path(
        self, src: _Moment, dst: _Moment, *, visibility_only: bool = False
    ) -> tuple[_Edge, ...] | None:
        """Return the shortest path of dependencies from ``src`` to ``dst``, or None.

        Each end is the start or the commit of a transaction. ``visibility_only`` asks for a path
        which proves that ``dst`` must see the writes of ``src``. Under causal consistency, this
        allows only wr and process edges; under read atomicity, only one such edge. Under
        serializability and snapshot isolation, it makes no difference.
        """
        limited = visibility_only and not self._order_kind.is_total
        only_one_edge = limited and self._order_kind is OrderKind.ATOMIC

        paths: dict[_Moment, tuple[_Edge, ...]] = {src: ()}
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

        dependency = _dependency(first.writer, second.writer, WW, first.key)
        ww_edge = _Edge(
            _start_of(second.writer),
            order,
            implies_visibility=False,
            premises=premises,
            dependency=dependency,
        )
        self._add(self._commit_of(first.writer), ww_edge)

        if self._order_kind.is_total:
            source = "" if first.is_initial else f" from {_name(first.writer)}"
            read = f"read {self._describer.key(first.key)}{source}"
            for reader in self._readers[first]:
                reason = f"{_name(reader)} {read} before {_name(second.writer)} wrote it"
                dependency = _dependency(reader, second.writer, RW, first.key)
                missed = _Edge(
                    self._commit_of(second.writer),
                    reason,
                    implies_visibility=False,
                    premises=premises,
                    dependency=dependency,
                )
                self._add(_start_of(reader), missed)

    def _proof_of(
        self,
        first: _Write,
        second: _Write,
        against_order: _Refutation,
        against_opposite: _Refutation,
    ) -> Proof:
        """Prove that two writes fit neither in the order (first, second) nor in the opposite one.

        The proof begins with the orders of other writes on which the two refutations rely.
        """
        conclusions = self._conclusions_behind(against_order.premises | against_opposite.premises)
        lines = [
            _with_reason(*conclusion, self._why_it_must_precede(*conclusion))
            for conclusion in conclusions
        ]
        final = (against_order, against_opposite)
        refutations = (*(conclusion.refutation for conclusion in conclusions), *final)
        keys = {edge.key for refutation in refutations for edge in refutation.cycle}
        alternatives = tuple(refutation.cycle for refutation in final if refutation.cycle)

        # The proof ends with ``against_order``, so make that the more vivid one.
        if against_opposite.vividness > against_order.vividness:
            first, second = second, first
            against_order, against_opposite = against_opposite, against_order
        lines += self._contradiction(first, second, against_order, against_opposite)
        stale = None
        if against_order.reader is not None:
            stale = StaleRead(against_order.reader, first.key, first.version, second.version)
        return Proof(tuple(lines), alternatives, frozenset({*keys, first.key}), stale)

    def _conclusions_behind(self, premises: Iterable[int]) -> list[_Conclusion]:
        """Return the conclusions with these numbers, and those on which they rest, in order."""
        # A conclusion rests only on earlier ones, so one pass backwards finds all that are needed.
        needed = set(premises)
        for number in range(len(self._conclusions) - 1, -1, -1):
            if number in needed:
                needed |= self._conclusions[number].refutation.premises
        return [self._conclusions[number] for number in sorted(needed)]

    def _contradiction(
        self,
        first: _Write,
        second: _Write,
        against_order: _Refutation,
        against_opposite: _Refutation,
    ) -> Iterator[str]:
        """Yield the proof's last lines; the arguments are as in ``_proof_of``."""
        if against_order.reader is not None and against_opposite.reader is not None:
            both = f"{_name(first.writer)} and {_name(second.writer)}"
            key = self._describer.key(first.key)
            order = _describe_order(first.writer, second.writer)
            opposite = _describe_order(second.writer, first.writer)
            yield f"{both} wrote {key}, so one must precede the other. But neither is possible:"
            yield f"If {order}: {self._why_it_cannot_precede(first, second, against_order)}"
            yield f"If {opposite}: {self._why_it_cannot_precede(second, first, against_opposite)}"
            return

        # Say why ``first`` must precede ``second``, unless that is obvious or has been said.
        if not first.is_initial and not _is_restatement(first, second, against_opposite):
            why = "as the reads of the list show"
            if against_opposite.path:
                why = self._why_it_must_precede(first, second, against_opposite)
            yield _with_reason(first, second, against_opposite, why)

        # Then say why it cannot.
        path_text = self._describe_path(second, against_order)
        if against_order.reader is None:
            yield f"But {_with_reason(second, first, against_order, path_text)}"
        else:
            yield path_text
            yield f"But {_name(against_order.reader)} {self._describe_miss(first, second)}"

    def _why_it_must_precede(
        self, first: _Write, second: _Write, against_opposite: _Refutation
    ) -> str:
        """Say why ``first`` was written before ``second``, as an intermediate step of a proof."""
        why = self._why_it_cannot_precede(second, first, against_opposite)
        if against_opposite.reader is None:
            return why
        return f"{why}, so {_name(second.writer)} wrote {self._describer.key(second.key)} last"

    def _why_it_cannot_precede(
        self, first: _Write, second: _Write, against_order: _Refutation
    ) -> str:
        """Say why ``first`` cannot have been written before ``second``."""
        path_text = self._describe_path(second, against_order)
        if against_order.reader is None:
            return path_text
        miss = self._describe_miss(first, second)
        return f"{path_text}. Yet {_name(against_order.reader)} {miss}"

    def _describe_path(self, path_start: _Write, refutation: _Refutation) -> str:
        """Join the phrases of the dependency path ``refutation.path`` into one clause of a proof.

        Example: ``T3 read y from T2 and T4 read z from T3, so T4 must see T2's writes``. Here T2 is
        ``path_start.writer`` and T4 is ``refutation.reader``. If there is no reader, "so ..." is
        left out.
        """
        path_text = join_names(tuple(dict.fromkeys(edge.why for edge in refutation.path)))
        if refutation.reader is None:
            return path_text
        reader, writer = _name(refutation.reader), _name(path_start.writer)
        return f"{path_text}, so {reader} must see {writer}'s writes"

    def _describe_miss(self, seen: _Write, missed: _Write) -> str:
        """Say that a read saw the version ``seen`` of a key, and not the version ``missed``.

        Example: ``read x -> 1 from T1, not the 2 from T2``.
        """
        read = f"read {self._describer.key(seen.key)}"
        missed_text = f"the {self._describer.value(missed.version)} from {_name(missed.writer)}"
        if seen.is_initial:
            # The list may have had elements of transactions that are no part of the proof.
            if self._is_list_append:
                return f"{read} without {missed_text}"
            return f"{read} -> {self._describer.describe_initial(seen.key)}, not {missed_text}"
        seen_text = f"{self._describer.value(seen.version)} from {_name(seen.writer)}"
        if self._is_list_append:
            return f"{read} with the {seen_text}, but without {missed_text}"
        return f"{read} -> {seen_text}, not {missed_text}"


def _is_restatement(first: _Write, second: _Write, refutation: _Refutation) -> bool:
    """Return whether the path is just an earlier conclusion about the same two writers."""
    return len(refutation.path) == 1 and _is_direct_edge(refutation.path[0], first, second, WW)


def _is_direct_edge(edge: _Edge, first: _Write, second: _Write, kind: int) -> bool:
    """Return whether ``edge`` is of this kind, and leads from the one writer to the other."""
    dependency = edge.dependency
    if dependency is None:
        return False
    return (dependency.src, dependency.dst, dependency.kind) == (first.writer, second.writer, kind)


def _with_reason(first: _Write, second: _Write, refutation: _Refutation, reason: str) -> str:
    """Join a claim such as "T1 precedes T2" and its reason, unless the reason restates it."""
    if refutation.path and _is_direct_edge(refutation.path[0], first, second, PROCESS):
        return reason
    return f"{_describe_order(first.writer, second.writer)}: {reason}"


def _describe_order(one: int, other: int) -> str:
    return f"{_name(one)} precedes {_name(other)}"


def _start_of(txn: int) -> _Moment:
    return _Moment(txn, is_commit=False)


def _dependency(src: int, dst: int, kind: int, key: int) -> CycleEdge:
    return CycleEdge(src=src, dst=dst, kind=kind, key=key)


def _name(row: int) -> str:
    return f"T{row + 1}"
