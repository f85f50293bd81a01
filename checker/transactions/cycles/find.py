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
from functools import cached_property
from typing import Final, NamedTuple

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
from hearsay.histories.columns.columns import Int32s, Int64s, UInt8s

EXAMPLES_MAX: Final = 5
"""At most this many cycles are shown for each anomaly; no two of them share a transaction."""

# The next four numbers are guesses.

_MASK_BITS: Final = 2_048
"""This many searches for a path share one pass over the graph; each takes a bit at every node."""

_WORK_MAX: Final = 30
"""The work limit, in graph traversals, for more or shorter examples of an anomaly already found."""

_EDGES_MIN: Final = 1_000
"""A traversal counts as this many edges more than the graph has, so that small ones get enough."""

_FIRST_EXAMPLE_FACTOR: Final = 8
"""The search for a class that may have no cycle gets this many times ``_WORK_MAX``."""

_WORK_UNLIMITED: Final = 1 << 55
_LENGTH_UNLIMITED: Final = 1 << 30
_LENGTH_MIN: Final = 2
"""A cycle of this many dependencies is short enough to end the search for a shorter one."""

_ADYA: Final = (G0, G1C, G_SINGLE, G_NONADJACENT, G2_ITEM)
"""Adya's classes of cycles, from the worst to the mildest."""


@dataclass(frozen=True, slots=True)
class Cycle:
    """An anomaly that is a cycle of dependencies; each edge ends where the next begins."""

    name: str
    edges: tuple[CycleEdge, ...]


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
    at least one example, with three exceptions:

    - If there is a plain G1c, say, G1c-process and G1c-realtime are skipped.
    - An anomaly other than G0 to G2 or a fractured read is skipped if the anomalies found so far
      already rule out every consistency model that forbids it.
    - The search for a class that may have no cycle has a work limit.  A special class is then
      undecided.  One of G0 to G2 is just left out, because a worse one has been found.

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
        node_of_original = np.cumsum(is_cyclic) - 1
        self.src: Int64s = node_of_original[src]
        self.dst: Int64s = node_of_original[dst]
        self.kind = graph.kind[cyclic].astype(np.int64)
        self.key = graph.key[cyclic]
        self.node_count = len(nodes)
        self.original_of_node = nodes
        self.auxiliary = nodes >= graph.txn_count
        self.reads_only = np.zeros(self.node_count, dtype=np.uint8)
        is_txn = ~self.auxiliary
        self.reads_only[is_txn] = 1 - update_txns[nodes[is_txn]]
        start, by_source = adjacency(self.node_count, self.src, np.arange(len(self.src)))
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
        out = adjacency(self.node_count, self.src[edges], self.dst[edges])
        return topological_order(out) is not None

    def edges_on_cycles(self, edges: NDArray[np.intp], kind: int) -> Int64s:
        """Return the edges of this kind that lie on a cycle made only of ``edges``."""
        _, component = strong_components(self.node_count, self.src[edges], self.dst[edges])
        inside = edges[component[self.src[edges]] == component[self.dst[edges]]]
        chosen: Int64s = inside[self.kind[inside] == kind].astype(np.int64)
        return chosen

    def closing_rw_edges(self, kinds: Sequence[int]) -> Int64s:
        """Return each rw edge that closes a cycle whose other edges have a kind in ``kinds``."""
        path_edges = self.edges_of_kinds(kinds)
        count, component = strong_components(
            self.node_count, self.src[path_edges], self.dst[path_edges]
        )
        src, dst = component[self.src], component[self.dst]
        condensation = _Condensation(count, src, dst, path_edges[np.argsort(-src[path_edges])])

        # No path leads back up from a lower component, so an rw edge to one closes no cycle.
        candidates = np.flatnonzero((self.kind == RW) & (src <= dst))
        candidates = candidates[np.argsort(dst[candidates])]

        closes = np.zeros(len(self.src), dtype=np.bool_)
        for begin in range(0, len(candidates), _MASK_BITS):
            batch = candidates[begin : begin + _MASK_BITS]
            closes[batch] = condensation.closes_cycle(batch)
        return np.flatnonzero(closes)

    @cached_property
    def g_single_edges(self) -> Int64s:
        """The rw edges of plain G-single cycles, with which most special cycles begin, too."""
        return self.closing_rw_edges((WW, WW_INFERRED, WR))

    def rw_edges_only_after(self, before_rw: Sequence[int], extras: Sequence[int]) -> Int64s:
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

        _, component = strong_components(2 * self.node_count, split_src, split_dst)
        on_cycle = component[2 * src] == component[target_from_first]
        chosen: Int64s = edges[on_cycle & (kind == RW)].astype(np.int64)
        return chosen


class _Condensation(NamedTuple):
    """A graph in which each strongly connected component of the ``path_edges`` is one node.

    Attributes:
        component_count: The number of those nodes.
        src_component, dst_component: The ends of every edge of the graph.
        path_edges: The edges of which paths may consist.  None leads to a higher component, and
            they are in topological order: those that leave the highest component come first.
    """

    component_count: int
    src_component: Int32s
    dst_component: Int32s
    path_edges: Int64s

    def closes_cycle(self, candidates: Int64s) -> list[int]:
        """Return 1 for each of the edges ``candidates`` from whose end a path leads to its start.

        The candidate u -> v sets its own bit at v, the bits flow along the paths, and we look for
        that bit at u.
        """
        src, dst, path_edges = self.src_component, self.dst_component, self.path_edges
        # Only the edges between the candidates' highest and lowest ends can lie on their paths.
        highest, lowest = dst[candidates].max(), src[candidates].min()
        between = path_edges[(src[path_edges] <= highest) & (dst[path_edges] >= lowest)]

        reached_by = [0] * self.component_count
        for bit, v in enumerate(dst[candidates].tolist()):
            reached_by[v] |= 1 << bit
        for tail, head in zip(src[between].tolist(), dst[between].tolist(), strict=True):
            reached_by[head] |= reached_by[tail]
        return [reached_by[u] >> bit & 1 for bit, u in enumerate(src[candidates].tolist())]


class _WorkLimits(NamedTuple):
    """How many edges a search may look at.

    Attributes:
        to_find: The limit while it has found no cycle.
        to_improve: The limit once it has one, and looks for a shorter one; 0 takes the first.
    """

    to_find: int
    to_improve: int

    def after_example(self, work: int) -> _WorkLimits:
        """Return the limits for a further example, which gets only what ``work`` has left over."""
        left = max(0, self.to_improve - work)
        return _WorkLimits(to_find=left, to_improve=left)


class _Shortest(NamedTuple):
    """The result of one search for a shortest cycle.

    Attributes:
        path: The edges of the shortest cycle that was found; empty if none was.
        work: The number of edges that were looked at.
        gave_up: True if the search reached its work limit before it had found any cycle.
    """

    path: list[int]
    work: int
    gave_up: bool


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
        self.found: list[Cycle] = []
        self.undecided: list[str] = []

    def find_adya_cycles(self) -> None:
        """Find cycles of G0 to G2 and their variants, from the worst class to the mildest."""
        with_candidates: set[str] = set()
        for suffix in SUFFIXES:
            extras = EXTRA_EDGE_KINDS[suffix]
            all_kinds = (WW, WW_INFERRED, WR, RW, *extras)
            if not with_candidates and self._subgraph.is_acyclic(all_kinds):
                continue  # One pass over the graph has saved one for each class.

            for rank, cycle_class in enumerate(_ADYA):
                if cycle_class.name in with_candidates:
                    continue  # After plain G1c, say, G1c-process and G1c-realtime are skipped.
                start_edges = self._candidates(cycle_class, extras)
                if len(start_edges):
                    with_candidates.add(cycle_class.name)
                    # A candidate lies on a cycle of its class or of a worse one.  So only the
                    # worst class that has candidates is certain to have a cycle.
                    is_worst = with_candidates.isdisjoint(worse.name for worse in _ADYA[:rank])
                    self._search(cycle_class, suffix, start_edges, must_exist=is_worst)

    def find_special_cycles(self) -> None:
        """Find special cycles, such as fractured reads, that Adya's classes do not single out."""
        subgraph = self._subgraph
        for cycle_class in (FRACTURED_READ, G_CURSOR, WRITE_CONFLICT, CAUSAL_VIOLATION):
            if cycle_class is FRACTURED_READ or self._rules_out_more(cycle_class):
                self._search(cycle_class, "", subgraph.g_single_edges, must_exist=False)
        if self._rules_out_more(PREFIX_VIOLATION):
            self._search(
                PREFIX_VIOLATION, "", subgraph.rw_edges_only_after((WR,), ()), must_exist=True
            )
        if self._rules_out_more(G_UPDATE):
            edges = subgraph.edges_of_kinds((WW, WW_INFERRED, WR, RW))
            start_edges = subgraph.edges_on_cycles(edges, RW)
            self._search(G_UPDATE, "", start_edges, must_exist=False, banned=subgraph.reads_only)

    def _rules_out_more(self, cycle_class: CycleClass) -> bool:
        """Return whether finding this anomaly would rule out any further consistency model."""
        so_far = ruled_out_by([*self._known, *(cycle.name for cycle in self.found)])
        return not frozenset(RULES_OUT[cycle_class.name]) <= frozenset(so_far)

    def _candidates(self, cycle_class: CycleClass, extras: Sequence[int]) -> Int64s:
        """Return the edges from which to search for the anomaly ``cycle_class``.

        Each returned edge is already known to lie on a cycle that shows this anomaly or a worse
        one. Cycles may also use the kinds of edges in ``extras`` (process, realtime).
        """
        subgraph = self._subgraph
        depends = (WW, WW_INFERRED, WR, *extras)
        match cycle_class.name:
            case "G0":
                return subgraph.edges_on_cycles(subgraph.edges_of_kinds((WW, *extras)), WW)
            case "G1c":
                edges = subgraph.edges_of_kinds(depends)
                start_edges = subgraph.edges_on_cycles(edges, WR)
                if len(start_edges):
                    return start_edges
                # A cycle of ww edges alone is a G1c, too, if one of them is only inferred.
                return subgraph.edges_on_cycles(edges, WW_INFERRED)
            case "G-single":
                return subgraph.closing_rw_edges(depends) if extras else subgraph.g_single_edges
            case "G-nonadjacent":
                return subgraph.rw_edges_only_after(depends, extras)
            case _:
                return subgraph.edges_on_cycles(subgraph.edges_of_kinds((*depends, RW)), RW)

    def _search(
        self,
        cycle_class: CycleClass,
        suffix: str,
        start_edges: Int64s,
        *,
        must_exist: bool,
        banned: UInt8s | None = None,
    ) -> None:
        """Search for short cycles of ``cycle_class``, and add them to ``self.found``.

        Args:
            suffix: "", or "-process" or "-realtime" if the cycles may use such edges.
            start_edges: The edges with which a cycle may begin.
            must_exist: True if such a cycle is known to exist; the search then has no work limit
                until it has found one.
            banned: Marks the graph nodes that a cycle may start from, but not pass through.
        """
        subgraph = self._subgraph
        if len(start_edges) and self._deadline():
            self.undecided.append(cycle_class.name + suffix)
            return

        shown = np.zeros(subgraph.node_count, dtype=np.uint8)  # The nodes of the examples so far.
        avoid = np.zeros_like(shown) if banned is None else banned.copy()  # Those, and ``banned``.

        is_requested = not self._requested.isdisjoint(RULES_OUT[cycle_class.name + suffix])
        limits = self._work_limits(must_exist=must_exist, is_requested=is_requested)
        examples_max = EXAMPLES_MAX if is_requested else 1
        examples = 0

        # Of equally short cycles, the first one that is found is kept: make that the earliest.
        later_end = np.maximum(subgraph.src[start_edges], subgraph.dst[start_edges])
        start_edges = start_edges[np.argsort(later_end, kind="stable")]

        while len(start_edges) and examples < examples_max:
            if examples and self._deadline():
                return
            touches_example = shown[subgraph.src[start_edges]] | shown[subgraph.dst[start_edges]]
            start_edges = start_edges[touches_example == 0]
            path, work, gave_up = self._shortest(
                cycle_class, EXTRA_EDGE_KINDS[suffix], start_edges, avoid, limits
            )
            if not path:
                # The work limit leaves no Adya class undecided: such a search has one only after a
                # worse class was found, and that one already rules out the same models.
                if gave_up and not examples and cycle_class not in _ADYA:
                    self.undecided.append(cycle_class.name)
                return

            self._add_example(cycle_class, path)
            shown[subgraph.src[path]] = 1
            avoid[subgraph.src[path]] = 1
            examples += 1
            limits = limits.after_example(work)

    def _add_example(self, cycle_class: CycleClass, path: Sequence[int]) -> None:
        edges = _simple_cycle(cycle_class, self._as_cycle_edges(path))
        cycle = Cycle(_specific_name(cycle_class, edges), edges)
        # The walk may reduce to a cycle of a worse class, which may have been found already.
        if cycle not in self.found:
            self.found.append(cycle)

    def _work_limits(self, *, must_exist: bool, is_requested: bool) -> _WorkLimits:
        limit = _WORK_MAX * (len(self._subgraph.src) + _EDGES_MIN)
        return _WorkLimits(
            to_find=_WORK_UNLIMITED if must_exist else _FIRST_EXAMPLE_FACTOR * limit,
            to_improve=limit if is_requested else 0,
        )

    def _shortest(
        self,
        cycle_class: CycleClass,
        extras: Sequence[int],
        start_edges: Int64s,
        avoid: UInt8s,
        limits: _WorkLimits,
    ) -> _Shortest:
        """Search from each of ``start_edges`` in turn, and keep the shortest cycle.

        The search stops early at a cycle of length two, or at its ``limits``.
        """
        subgraph = self._subgraph
        pattern = Pattern(cycle_class.table(extras), cycle_class.accepting(), avoid)
        states = len(pattern.table)
        searched_from, distance, parents = np.full((3, subgraph.node_count * states), -1)
        # A vertex enters a frontier a second time if a shorter path to it is found.
        frontier, next_frontier = np.empty((2, 2 * len(searched_from) + 2), dtype=np.int64)
        tree = SearchTree(searched_from, distance, parents, frontier, next_frontier)

        best: list[int] = []
        length_max = _LENGTH_UNLIMITED
        work_done = 0
        for edge in start_edges:
            search = sized(shortest_cycle, work_done)  # Once the job proves large, it is compiled.
            vertex, work = search(subgraph.arrays, pattern, edge, length_max, tree)
            work_done += work
            if vertex >= 0:
                # From now on, only a shorter cycle is of interest.
                length_max = int(distance[vertex]) - 1
                best = [int(edge), *self._path_to(vertex, tree, states)]
            work_max = limits.to_improve if best else limits.to_find
            if length_max < _LENGTH_MIN or work_done >= work_max:
                break
        return _Shortest(best, work_done, gave_up=not best and work_done >= limits.to_find)

    def _path_to(self, vertex: int, tree: SearchTree, states: int) -> list[int]:
        """Return the edges by which the last search reached ``vertex`` after its start edge."""
        # A vertex is ``node * states + state``, and its parent is ``edge * states + state``, with
        # the state before that edge.
        backwards = []
        while (parent := int(tree.parent[vertex])) >= 0:
            edge, state = divmod(parent, states)
            backwards.append(edge)
            vertex = self._subgraph.src[edge] * states + state
        return backwards[::-1]

    def _as_cycle_edges(self, path: Sequence[int]) -> tuple[CycleEdge, ...]:
        """Convert a path to dependencies between transactions, skipping its auxiliary nodes."""
        subgraph = self._subgraph
        dependencies: list[CycleEdge] = []
        first_edge: int | None = None  # The edge with which the current dependency began.
        for edge in path:
            if first_edge is None:
                first_edge = edge
            if subgraph.auxiliary[subgraph.dst[edge]]:
                continue
            dependencies.append(
                CycleEdge(
                    src=int(subgraph.original_of_node[subgraph.src[first_edge]]),
                    dst=int(subgraph.original_of_node[subgraph.dst[edge]]),
                    kind=int(subgraph.kind[first_edge]),
                    key=int(subgraph.key[first_edge]),
                )
            )
            first_edge = None
        return tuple(dependencies)


def _simple_cycle(cycle_class: CycleClass, edges: tuple[CycleEdge, ...]) -> tuple[CycleEdge, ...]:
    """Reduce a closed walk to a simple cycle, of the same class of anomaly if possible."""
    wanted = classify_cycle(edges)

    def loses_its_class(part: tuple[CycleEdge, ...]) -> bool:
        if cycle_class is PREFIX_VIOLATION:
            return any(edge.kind == RW and part[at - 1].kind != WR for at, edge in enumerate(part))
        return classify_cycle(part) != wanted

    # A walk that visits a transaction twice falls into two cycles there. Keep the better one.
    while (visits := _first_repeated_visit(edges)) is not None:
        first, second = visits
        inner, outer = edges[first:second], edges[:first] + edges[second:]
        edges = min(inner, outer, key=lambda part: (loses_its_class(part), len(part)))
    return edges


def _first_repeated_visit(edges: Sequence[CycleEdge]) -> tuple[int, int] | None:
    """Return the positions of the first two edges that leave the same transaction, if any do."""
    position_of_txn: dict[int, int] = {}
    for position, edge in enumerate(edges):
        if edge.src in position_of_txn:
            return position_of_txn[edge.src], position
        position_of_txn[edge.src] = position
    return None


def _specific_name(cycle_class: CycleClass, edges: Sequence[CycleEdge]) -> str:
    """Return the most specific name for a cycle, such as ``write-skew`` instead of ``G2-item``."""
    if cycle_class not in _ADYA:
        return cycle_class.name

    name = classify_cycle(edges)
    edge_kinds = {edge.kind for edge in edges}
    keys = {edge.key for edge in edges}
    if name == "G-nonadjacent" and len(edges) == 4 and edge_kinds == {RW, WR}:
        return "long-fork"  # Two readers each saw one of two writes, and missed the other.
    if name == "G2-item" and len(edges) == 2 and len(keys) == 2:
        return "write-skew"  # Two transactions each missed the other's write, on different keys.
    if name == "G-single" and len(keys) == 1 and edge_kinds <= {RW, WW}:
        return "G-cursor"  # A transaction missed a write, and then overwrote it.
    return name
