"""Find the cycles of a dependency graph, one class of anomalies after the other.

Cycles are never enumerated. Whether the graph has a cycle of one of Adya's classes is decided in
linear time, from the strongly connected components of a graph derived for that class.

Only then is a short example searched for. Each class is defined by an automaton over the kinds of
edges (``CycleClass``). The search goes breadth first over pairs (graph node, automaton state), so
unlike a search over paths it never repeats work.

The graph also has *auxiliary* nodes, which are no transactions and only let many dependencies share
edges. A path A -rw-> auxiliary -> B is one rw dependency, and has length 1.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Final

import numpy as np
from numpy.typing import NDArray

from hearsay.checker.interface.base import Deadline
from hearsay.checker.transactions.common_jit import AUXILIARY, RW, WR, WW, WW_INFERRED
from hearsay.checker.transactions.consistency_models import RULES_OUT, implied_by, ruled_out_by
from hearsay.checker.transactions.cycles.classes import (
    CAUSAL_VIOLATION,
    EXTRA_EDGE_KINDS,
    FRACTURED_READ,
    G0,
    G1C,
    G2_ITEM,
    G_CURSOR,
    G_NONADJACENT,
    G_SINGLE,
    G_UPDATE,
    PREFIX_VIOLATION,
    SUFFIXES,
    WRITE_CONFLICT,
    CycleClass,
    CycleEdge,
    classify_cycle,
)
from hearsay.checker.transactions.cycles.graph import (
    Bools,
    Graph,
    adjacency,
    is_of_kinds,
    strong_components,
    topological_order,
)
from hearsay.checker.transactions.cycles.graph_jit import (
    Pattern,
    SearchGraph,
    SearchTree,
    shortest_cycle,
)
from hearsay.checker.transactions.jit_dispatch import sized
from hearsay.histories.columns.columns import Int64s, UInt8s

EXAMPLES_MAX: Final = 5
"""At most this many cycles are shown for each anomaly; no two of them share a transaction."""

_MASK_BITS: Final = 2_048
"""This many searches for a path share one pass over the graph; each takes a bit at every node."""

_WORK_MAX: Final = 30
"""The work limit, in graph traversals, for more or shorter examples of an anomaly already found."""

_EDGES_MIN: Final = 1_000
"""A traversal counts as this many edges more than the graph has, so that small ones get enough."""

_FIRST_EXAMPLE_FACTOR: Final = 8
"""The search for a class that may have no cycle gets this many times ``_WORK_MAX``."""

_WORK_UNLIMITED: Final = 1 << 55

_ADYA: Final = (G0, G1C, G_SINGLE, G_NONADJACENT, G2_ITEM)
"""Adya's classes of cycles, from the worst to the mildest."""


@dataclass(frozen=True, slots=True)
class Cycle:
    """An anomaly that is a cycle of dependencies; each step ends where the next begins."""

    name: str
    steps: tuple[CycleEdge, ...]


@dataclass(frozen=True, slots=True)
class Cycles:
    """The cycles that were found, and the names of the anomalies whose search was given up."""

    found: tuple[Cycle, ...]
    undecided: tuple[str, ...]


def find_cycles(
    graph: Graph,
    cyclic: Bools,
    update_txns: UInt8s,
    *,
    known: Iterable[str],
    requested: Iterable[str],
    deadline: Deadline,
) -> Cycles:
    """Find example cycles for the anomalies in a dependency graph, short ones first.

    A *class* is the set of cycles that show one anomaly, such as G1c. Each class in the graph gets
    at least one example, with two exceptions. If there is a plain G1c, say, G1c-process and
    G1c-realtime are skipped. And an anomaly other than G0 to G2 or a fractured read is skipped if
    the anomalies found so far already rule out every consistency model that forbids it.

    Args:
        graph: The dependencies, with process and realtime edges.
        cyclic: A mask that is true for each edge on a cycle.
        update_txns: Shape (txns,), 1 for each transaction that writes.
        known: Anomalies that the history is known to have.
        requested: The models that were asked for. Anomalies that none of them forbids get only one
            example, which need not be the shortest.
        deadline: Checked between searches; classes that were not searched by then are undecided.
    """
    if not cyclic.any():
        return Cycles((), ())
    subgraph = _CyclicSubgraph(graph, cyclic, update_txns)
    search = _CycleSearch(subgraph, known, requested, deadline)
    search.find_adya_cycles()
    search.find_special_cycles()
    return Cycles(tuple(search.found), tuple(search.undecided))


class _CyclicSubgraph:
    """The part of a graph that lies on cycles, with its nodes numbered from 0."""

    def __init__(self, graph: Graph, cyclic: Bools, update_txns: UInt8s) -> None:
        src, dst = graph.src[cyclic], graph.dst[cyclic]
        is_cyclic = np.zeros(graph.node_count, dtype=np.bool_)
        is_cyclic[src] = is_cyclic[dst] = True
        nodes = np.flatnonzero(is_cyclic)
        number = np.cumsum(is_cyclic) - 1
        self.src: Int64s = number[src]
        self.dst: Int64s = number[dst]
        self.kind = graph.kind[cyclic].astype(np.int64)
        self.key = graph.key[cyclic]
        self.nodes = len(nodes)
        self.original_node = nodes
        self.auxiliary = nodes >= graph.txn_count
        self.reads_only = np.zeros(self.nodes, dtype=np.uint8)
        is_txn = ~self.auxiliary
        self.reads_only[is_txn] = 1 - update_txns[nodes[is_txn]]
        start, by_source = adjacency(self.nodes, self.src, np.arange(len(self.src)))
        self.arrays = SearchGraph(
            start, by_source, self.src, self.dst, self.kind, self.key, self.auxiliary
        )

    def edges_of_kinds(self, kinds: Sequence[int]) -> NDArray[np.intp]:
        """Return the indices of the edges that make up the dependencies of these kinds.

        A dependency may be a path through auxiliary nodes (see ``Graph``), so all edges that leave
        such nodes are included.
        """
        return np.flatnonzero(is_of_kinds(self.kind, [*kinds, AUXILIARY]))

    def is_acyclic(self, kinds: Sequence[int]) -> bool:
        """Return whether the dependencies of these kinds form no cycle."""
        edges = self.edges_of_kinds(kinds)
        out = adjacency(self.nodes, self.src[edges], self.dst[edges])
        return topological_order(out) is not None

    def within_components(self, edges: NDArray[np.intp], kind: int) -> Int64s:
        """Return the edges of this kind that lie on a cycle made only of ``edges``."""
        _, component = strong_components(self.nodes, self.src[edges], self.dst[edges])
        inside = edges[component[self.src[edges]] == component[self.dst[edges]]]
        chosen: Int64s = inside[self.kind[inside] == kind].astype(np.int64)
        return chosen

    def closing_rw_edges(self, kinds: Sequence[int]) -> Int64s:
        """Return each rw edge that closes a cycle whose other edges have a kind in ``kinds``."""
        path_edges = self.edges_of_kinds(kinds)
        count, component = strong_components(self.nodes, self.src[path_edges], self.dst[path_edges])

        # From here on, a node is a whole component, and paths lead only to lower numbers.  So an rw
        # edge to a lower number closes no cycle, and ``forward`` is in topological order.
        src, dst = component[self.src], component[self.dst]
        forward = path_edges[np.argsort(-src[path_edges])]
        candidates = np.flatnonzero((self.kind == RW) & (src <= dst))
        candidates = candidates[np.argsort(dst[candidates])]

        # The candidate u -> v closes a cycle if v reaches u. So each candidate of a batch sets its
        # own bit at v, the bits flow along the paths, and we look for that bit at u.
        closes = np.zeros(len(src), dtype=np.bool_)
        for begin in range(0, len(candidates), _MASK_BITS):
            batch = candidates[begin : begin + _MASK_BITS]
            # Only the edges between the batch's highest and lowest ends can lie on its paths.
            between = forward[
                (src[forward] <= dst[batch].max()) & (dst[forward] >= src[batch].min())
            ]
            reached_by = [0] * count
            for bit, v in enumerate(dst[batch].tolist()):
                reached_by[v] |= 1 << bit
            for tail, head in zip(src[between].tolist(), dst[between].tolist(), strict=True):
                reached_by[head] |= reached_by[tail]
            closes[batch] = [reached_by[u] >> bit & 1 for bit, u in enumerate(src[batch].tolist())]
        return np.flatnonzero(closes)

    def layered_edges(self, before_rw: Sequence[int], extras: Sequence[int]) -> Int64s:
        """Return the rw edges of cycles in which only certain kinds of edge precede an rw edge.

        ``before_rw`` lists those kinds. If it has every kind but rw, for example, the cycles are
        those without two rw edges in a row. Cycles consist of ww, wr and rw edges, and of the kinds
        in ``extras`` (process, realtime).

        Each node is split in two, to remember how it was entered: by a kind in ``before_rw``, or
        by another kind. Only the first copy keeps its outgoing rw edges.
        """
        edges = self.edges_of_kinds([WW, WW_INFERRED, WR, RW, *extras])
        kind, src, dst = self.kind[edges], self.src[edges], self.dst[edges]
        is_aux = kind == AUXILIARY

        # Node u becomes 2u, which an rw edge may leave, and 2u + 1. An edge out of an auxiliary
        # node only continues a dependency, so it stays in the same copy.
        allows_rw = is_of_kinds(kind, before_rw)
        target = np.where(allows_rw, 2 * dst, 2 * dst + 1)
        target_from_first = np.where(is_aux, 2 * dst, target)
        target_from_second = np.where(is_aux, 2 * dst + 1, target)
        split_src = np.concatenate([2 * src, (2 * src + 1)[kind != RW]])
        split_dst = np.concatenate([target_from_first, target_from_second[kind != RW]])

        _, component = strong_components(2 * self.nodes, split_src, split_dst)
        on_cycle = component[2 * src] == component[target_from_first]
        chosen: Int64s = edges[on_cycle & (kind == RW)].astype(np.int64)
        return chosen


class _CycleSearch:
    """Collects example cycles of each anomaly from the cyclic part of a dependency graph."""

    def __init__(
        self,
        subgraph: _CyclicSubgraph,
        known: Iterable[str],
        requested: Iterable[str],
        deadline: Deadline,
    ) -> None:
        self._subgraph = subgraph
        self._known = tuple(known)
        self._requested = frozenset().union(*map(implied_by, requested))
        self._deadline = deadline
        self._g_single_edges: Int64s = np.empty(0, dtype=np.int64)
        """The rw edges of plain G-single cycles.  ``find_adya_cycles`` finds them, at some cost,
        and most special cycles begin with one."""
        self.found: list[Cycle] = []
        self.undecided: list[str] = []

    def find_adya_cycles(self) -> None:
        """Find cycles of G0 to G2 and their variants, from the worst class to the mildest."""
        # The classes that have been searched for. Once G1c is among them, G1c-process and
        # G1c-realtime are skipped.
        settled: set[str] = set()
        for suffix in SUFFIXES:
            extras = EXTRA_EDGE_KINDS[suffix]
            if not settled and self._subgraph.is_acyclic((WW, WW_INFERRED, WR, RW, *extras)):
                continue  # One pass over the graph has saved one for each class.

            # A candidate lies on a cycle of its class or of a worse one. So only the worst class
            # that has candidates is certain to have a cycle.
            has_worse = False
            for kind in _ADYA:
                if kind.name in settled:
                    has_worse = True
                    continue
                first = self._candidates(kind, extras)
                if not len(first):
                    continue
                settled.add(kind.name)
                self._search(kind, suffix, first, proven=not has_worse)
                has_worse = True

    def find_special_cycles(self) -> None:
        """Find special cycles, such as fractured reads, that Adya's classes do not single out."""
        subgraph = self._subgraph
        for kind in (FRACTURED_READ, G_CURSOR, WRITE_CONFLICT, CAUSAL_VIOLATION):
            if kind is FRACTURED_READ or self._rules_out_more(kind):
                self._search(kind, "", self._g_single_edges, proven=False)
        if self._rules_out_more(PREFIX_VIOLATION):
            self._search(PREFIX_VIOLATION, "", subgraph.layered_edges((WR,), ()), proven=True)
        if self._rules_out_more(G_UPDATE):
            edges = subgraph.edges_of_kinds((WW, WW_INFERRED, WR, RW))
            first = subgraph.within_components(edges, RW)
            self._search(G_UPDATE, "", first, proven=False, banned=subgraph.reads_only)

    def _rules_out_more(self, kind: CycleClass) -> bool:
        """Return whether finding this anomaly would rule out any further consistency model."""
        so_far = ruled_out_by([*self._known, *(cycle.name for cycle in self.found)])
        return not frozenset(RULES_OUT[kind.name]) <= frozenset(so_far)

    def _candidates(self, kind: CycleClass, extras: Sequence[int]) -> Int64s:
        """Return the edges from which to search for the anomaly ``kind``.

        Each returned edge is already known to lie on a cycle that shows this anomaly or a worse
        one. Cycles may also use the kinds of edges in ``extras`` (process, realtime).
        """
        subgraph = self._subgraph
        depends = (WW, WW_INFERRED, WR, *extras)
        match kind.name:
            case "G0":
                return subgraph.within_components(subgraph.edges_of_kinds((WW, *extras)), WW)
            case "G1c":
                edges = subgraph.edges_of_kinds(depends)
                first = subgraph.within_components(edges, WR)
                # A cycle of ww edges alone is a G1c, too, if one of them is only inferred.
                return first if len(first) else subgraph.within_components(edges, WW_INFERRED)
            case "G-single":
                first = subgraph.closing_rw_edges(depends)
                if not extras:
                    self._g_single_edges = first
                return first
            case "G-nonadjacent":
                return subgraph.layered_edges(depends, extras)
            case _:
                return subgraph.within_components(subgraph.edges_of_kinds((*depends, RW)), RW)

    def _search(
        self,
        kind: CycleClass,
        suffix: str,
        first: Int64s,
        *,
        proven: bool,
        banned: UInt8s | None = None,
    ) -> None:
        """Search for short cycles that show the anomaly ``kind``, and add them to ``self.found``.

        Args:
            suffix: "", or "-process" or "-realtime" if the cycles may use such edges.
            first: The edges with which a cycle may begin.
            proven: True if such a cycle is known to exist; the search then has no work limit until
                it has found one.
            banned: Marks the graph nodes that a cycle may start from, but not pass through.
        """
        subgraph = self._subgraph
        if len(first) and self._deadline():
            self.undecided.append(kind.name + suffix)
            return

        shown = np.zeros(subgraph.nodes, dtype=np.uint8)  # The nodes of the examples so far.
        avoid = np.zeros_like(shown) if banned is None else banned.copy()  # Those, and ``banned``.

        # Both limits count edges.  The soft one ends the search for a shorter or a further example,
        # and the hard one that for the first.
        soft_limit = _WORK_MAX * (len(subgraph.src) + _EDGES_MIN)
        hard_limit = _WORK_UNLIMITED if proven else _FIRST_EXAMPLE_FACTOR * soft_limit
        examples, examples_max = 0, EXAMPLES_MAX
        # Of equally short cycles, the first one that is found is kept: make that the earliest.
        first = first[
            np.argsort(np.maximum(subgraph.src[first], subgraph.dst[first]), kind="stable")
        ]
        if self._requested.isdisjoint(RULES_OUT[kind.name + suffix]):
            soft_limit, examples_max = 0, 1

        while len(first) and examples < examples_max:
            if examples and self._deadline():
                return
            first = first[(shown[subgraph.src[first]] | shown[subgraph.dst[first]]) == 0]
            edges, work = self._shortest(
                kind,
                EXTRA_EDGE_KINDS[suffix],
                first,
                avoid,
                soft_limit=soft_limit,
                hard_limit=hard_limit,
            )
            if not edges:
                # The work limit leaves no Adya class undecided: such a search has one only after a
                # worse class was found, and that one already rules out the same models.
                if not examples and work >= hard_limit and kind not in _ADYA:
                    self.undecided.append(kind.name)
                return

            steps = _simple_cycle(kind, self._steps(edges))
            cycle = Cycle(_specific_name(kind, steps), steps)
            # The walk may reduce to a cycle of a worse class, which may have been found already.
            if cycle not in self.found:
                self.found.append(cycle)

            shown[subgraph.src[edges]] = 1
            avoid[subgraph.src[edges]] = 1
            examples += 1
            soft_limit = max(0, soft_limit - work)
            hard_limit = soft_limit

    def _shortest(
        self,
        kind: CycleClass,
        extras: Sequence[int],
        first: Int64s,
        avoid: UInt8s,
        *,
        soft_limit: int,
        hard_limit: int,
    ) -> tuple[list[int], int]:
        """Return the edges of the shortest cycle found, and how many edges were looked at.

        The search stops early at a cycle of length two. It also stops after examining
        ``soft_limit`` edges if it has found a cycle, or ``hard_limit`` edges if it has not.
        """
        subgraph = self._subgraph
        pattern = Pattern(kind.table(extras), kind.accepting(), avoid)
        states = len(pattern.table)
        root, distance, parents = np.full((3, subgraph.nodes * states), -1)
        # A vertex enters a frontier a second time if a shorter path to it is found.
        frontier, next_frontier = np.empty((2, 2 * len(root) + 2), dtype=np.int64)
        tree = SearchTree(root, distance, parents, frontier, next_frontier)

        best: list[int] = []
        length_max = 1 << 30
        done = 0
        for edge in first:
            search = sized(shortest_cycle, done)  # Once the job proves large, it is compiled.
            vertex, work = search(subgraph.arrays, pattern, edge, length_max, tree)
            done += work
            if vertex >= 0:
                # From now on, only a shorter cycle is of interest.
                length_max = int(distance[vertex]) - 1
                # Follow the parents back to the start.  A vertex is ``node * states + state``, and
                # its parent is ``edge * states + state``, with the state before that edge.
                best = []
                while (parent := int(parents[vertex])) >= 0:
                    best.append(parent // states)
                    vertex = subgraph.src[best[-1]] * states + parent % states
                best.append(int(edge))
                best.reverse()
            if length_max < 2 or done >= (soft_limit if best else hard_limit):
                break
        return best, done

    def _steps(self, edges: Sequence[int]) -> tuple[CycleEdge, ...]:
        """Convert a path to dependencies between transactions, skipping its auxiliary nodes."""
        subgraph = self._subgraph
        steps: list[CycleEdge] = []
        first_edge: int | None = None  # The edge with which the current dependency began.
        for edge in edges:
            if first_edge is None:
                first_edge = edge
            if subgraph.auxiliary[subgraph.dst[edge]]:
                continue
            steps.append(
                CycleEdge(
                    src=int(subgraph.original_node[subgraph.src[first_edge]]),
                    dst=int(subgraph.original_node[subgraph.dst[edge]]),
                    kind=int(subgraph.kind[first_edge]),
                    key=int(subgraph.key[first_edge]),
                )
            )
            first_edge = None
        return tuple(steps)


def _simple_cycle(kind: CycleClass, steps: tuple[CycleEdge, ...]) -> tuple[CycleEdge, ...]:
    """Reduce a closed walk to a simple cycle, of the same class of anomaly if possible."""
    wanted = classify_cycle(steps)

    def is_other(part: tuple[CycleEdge, ...]) -> bool:
        if kind is PREFIX_VIOLATION:
            return any(step.kind == RW and part[at - 1].kind != WR for at, step in enumerate(part))
        return classify_cycle(part) != wanted

    # A walk that visits a transaction twice falls into two cycles there. Keep the better one.
    while True:
        seen: dict[int, int] = {}
        for index, step in enumerate(steps):
            if step.src in seen:
                inner = steps[seen[step.src] : index]
                outer = steps[: seen[step.src]] + steps[index:]
                steps = min(inner, outer, key=lambda part: (is_other(part), len(part)))
                break
            seen[step.src] = index
        else:
            return steps


def _specific_name(kind: CycleClass, steps: Sequence[CycleEdge]) -> str:
    """Return the most specific name for a cycle, such as ``write-skew`` instead of ``G2-item``."""
    if kind not in _ADYA:
        return kind.name

    name = classify_cycle(steps)
    edge_kinds = {step.kind for step in steps}
    keys = {step.key for step in steps}
    if name == "G-nonadjacent" and len(steps) == 4 and edge_kinds == {RW, WR}:
        return "long-fork"  # Two readers each saw one of two writes, and missed the other.
    if name == "G2-item" and len(steps) == 2 and len(keys) == 2:
        return "write-skew"  # Two transactions each missed the other's write, on different keys.
    if name == "G-single" and len(keys) == 1 and edge_kinds <= {RW, WW}:
        return "G-cursor"  # A transaction missed a write, and then overwrote it.
    return name
