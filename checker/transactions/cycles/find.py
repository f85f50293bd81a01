"""Find the cycles of a dependency graph, one class of anomalies after the other.

Cycles are never enumerated. Whether the graph has a cycle of one of Adya's classes is decided in
linear time, from the strongly connected components of a graph derived for that class.

Only then is a short example searched for. Each class is defined by an automaton over the kinds of
edges (``CycleClass``). The search goes breadth first over pairs (graph node, automaton state), so
unlike a search over paths it never repeats work.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from hearsay.checker.base import Deadline
from hearsay.checker.consistency_models import RULES_OUT, implied_by, ruled_out_by
from hearsay.checker.transactions.cycles.classes import (
    CAUSAL_VIOLATION,
    EXTRAS,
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
    Step,
    name_of,
)
from hearsay.checker.transactions.cycles.graph import (
    Bools,
    Graph,
    adjacency,
    components,
    is_of_kinds,
)
from hearsay.checker.transactions.engine import engine
from hearsay.checker.transactions.kernels import ON, RW, WR, WW, WW_INFERRED
from hearsay.histories.columns import Int64s, UInt8s

EXAMPLES_MAX: Final = 5
"""At most this many cycles are shown for each anomaly; no two of them share a transaction."""

_SEARCHES: Final = 50
"""Roughly how often ``find_cycles`` traverses the graph; used to decide if compiling pays off."""

_WORK_MAX: Final = 30
"""The work limit, in graph traversals, for more or shorter examples of an anomaly already found."""

_WORK_UNLIMITED: Final = 1 << 55


@dataclass(frozen=True, slots=True)
class Cycle:
    """An anomaly that is a cycle of dependencies; each step ends where the next begins."""

    name: str
    steps: tuple[Step, ...]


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
    wanted: Iterable[str],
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
        wanted: The models that were asked for. Anomalies that none of them forbids get only one
            example, which need not be the shortest.
        deadline: Checked between searches; classes that were not searched by then are undecided.
    """
    if not cyclic.any():
        return Cycles((), ())
    region = _Region(graph, cyclic, update_txns)
    hunt = _Hunt(region, known, wanted, deadline)
    hunt.adya()
    hunt.patterns()
    return Cycles(tuple(hunt.found), tuple(hunt.undecided))


class _Region:
    """The part of a graph that lies on cycles, with its nodes numbered from 0."""

    def __init__(self, graph: Graph, cyclic: Bools, update_txns: UInt8s) -> None:
        src, dst = graph.src[cyclic], graph.dst[cyclic]
        is_cyclic = np.zeros(graph.nodes, dtype=np.bool_)
        is_cyclic[src] = is_cyclic[dst] = True
        nodes = np.flatnonzero(is_cyclic)
        number = np.cumsum(is_cyclic) - 1
        self.src: Int64s = number[src]
        self.dst: Int64s = number[dst]
        self.kind = graph.kind[cyclic].astype(np.int64)
        self.key = graph.key[cyclic].astype(np.int64)
        self.edges = np.stack([self.src, self.dst, self.kind, self.key])
        self.nodes = len(nodes)
        self.name = nodes
        self.auxiliary = (nodes >= graph.txns).astype(np.int64)
        self.reads_only = np.zeros(self.nodes, dtype=np.uint8)
        is_txn = self.auxiliary == 0
        self.reads_only[is_txn] = 1 - update_txns[nodes[is_txn]]
        # Each search may look at the whole region.
        self.run = engine(_SEARCHES * (self.nodes + len(self.src)))

    def of_kinds(self, kinds: Sequence[int]) -> NDArray[np.intp]:
        """Return the indices of the edges that make up the dependencies of these kinds.

        A dependency may be a path through helper nodes (see ``Graph``), so all edges that leave
        such nodes are included.
        """
        return np.flatnonzero(is_of_kinds(self.kind, [*kinds, ON]))

    def within_components(self, edges: NDArray[np.intp], kind: int) -> Int64s:
        """Return the edges of this kind that lie on a cycle made only of ``edges``."""
        _, component = components(self.nodes, self.src[edges], self.dst[edges])
        inside = edges[component[self.src[edges]] == component[self.dst[edges]]]
        chosen: Int64s = inside[self.kind[inside] == kind].astype(np.int64)
        return chosen

    def closing(self, kinds: Sequence[int]) -> Int64s:
        """Return each rw edge that closes a cycle whose other edges have a kind in ``kinds``."""
        travel = self.of_kinds(kinds)
        _, component = components(self.nodes, self.src[travel], self.dst[travel])
        forward = travel[np.argsort(-component[self.src[travel]], kind="stable")]
        candidates = np.flatnonzero(self.kind == RW)
        closes = np.zeros(len(candidates), dtype=np.uint8)
        reach = np.zeros(self.nodes, dtype=np.int64)
        self.run.closing(self.src, self.dst, forward, candidates, reach, closes)
        chosen: Int64s = candidates[closes == 1].astype(np.int64)
        return chosen

    def layered_edges(self, after_write: Sequence[int], extras: Sequence[int]) -> Int64s:
        """Return the rw edges of cycles in which only certain kinds of edge precede an rw edge.

        ``after_write`` lists those kinds. If it has every kind but rw, for example, the cycles are
        those without two rw edges in a row. Cycles consist of ww, wr and rw edges, and of the kinds
        in ``extras`` (process, realtime).

        Each node is split in two, to remember how it was entered: by a kind in ``after_write``, or
        by another kind. Only the first copy keeps its outgoing rw edges.
        """
        edges = self.of_kinds([WW, WW_INFERRED, WR, RW, *extras])
        kind, src, dst = self.kind[edges], self.src[edges], self.dst[edges]
        carried = kind == ON
        good = is_of_kinds(kind, after_write)
        from_good = 2 * src
        from_other = 2 * src + 1
        to = 2 * dst + ~good
        low = np.concatenate([from_good, from_other[kind != RW]])
        high = np.concatenate(
            [np.where(carried, 2 * dst, to), np.where(carried, 2 * dst + 1, to)[kind != RW]]
        )
        _, component = components(2 * self.nodes, low, high)
        whole = component[low[: len(edges)]] == component[high[: len(edges)]]
        chosen: Int64s = edges[whole & (kind == RW)].astype(np.int64)
        return chosen


class _Hunt:
    """Collects example cycles of each anomaly from the cyclic part of a dependency graph."""

    def __init__(
        self, region: _Region, known: Iterable[str], wanted: Iterable[str], deadline: Deadline
    ) -> None:
        self._region = region
        self._known = tuple(known)
        self._wanted = frozenset().union(*map(implied_by, wanted))
        self._deadline = deadline
        self._by_source = adjacency(region.nodes, region.src, region.run)
        self._single: Int64s = np.empty(0, dtype=np.int64)
        self.found: list[Cycle] = []
        self.undecided: list[str] = []

    def adya(self) -> None:
        """Find cycles of G0 to G2 and their variants, from the worst class to the mildest."""
        settled: set[str] = set()
        for suffix in SUFFIXES:
            extras = EXTRAS[suffix]
            proven = False
            for kind in (G0, G1C, G_SINGLE, G_NONADJACENT, G2_ITEM):
                if kind.name in settled:
                    proven = True
                    continue
                first = self._candidates(kind, extras)
                if not len(first):
                    continue
                settled.add(kind.name)
                self._search(kind, suffix, first, proven=not proven)
                proven = True

    def patterns(self) -> None:
        """Find special cycles, such as fractured reads, that Adya's classes do not single out."""
        region = self._region
        for kind in (FRACTURED_READ, G_CURSOR, WRITE_CONFLICT, CAUSAL_VIOLATION):
            if kind is FRACTURED_READ or self._tells_more(kind):
                self._search(kind, "", self._single, proven=False)
        if self._tells_more(PREFIX_VIOLATION):
            self._search(PREFIX_VIOLATION, "", region.layered_edges((WR,), ()), proven=True)
        if self._tells_more(G_UPDATE):
            edges = region.of_kinds((WW, WW_INFERRED, WR, RW))
            first = region.within_components(edges, RW)
            self._search(G_UPDATE, "", first, proven=False, banned=region.reads_only)

    def _tells_more(self, kind: CycleClass) -> bool:
        """Return whether finding this anomaly would rule out any further consistency model."""
        so_far = ruled_out_by([*self._known, *(cycle.name for cycle in self.found)])
        return not frozenset(RULES_OUT[kind.name]) <= frozenset(so_far)

    def _candidates(self, kind: CycleClass, extras: Sequence[int]) -> Int64s:
        """Return the edges from which to search for the anomaly ``kind``.

        Each returned edge is already known to lie on a cycle that shows this anomaly or a worse
        one. Cycles may also use the kinds of edges in ``extras`` (process, realtime).
        """
        region = self._region
        depends = (WW, WW_INFERRED, WR, *extras)
        match kind.name:
            case "G0":
                return region.within_components(region.of_kinds((WW, *extras)), WW)
            case "G1c":
                edges = region.of_kinds(depends)
                first = region.within_components(edges, WR)
                return first if len(first) else region.within_components(edges, WW_INFERRED)
            case "G-single":
                first = region.closing(depends)
                if not extras:
                    self._single = first
                return first
            case "G-nonadjacent":
                return region.layered_edges(depends, extras)
            case _:
                return region.within_components(region.of_kinds((*depends, RW)), RW)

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
        region = self._region
        if len(first) and self._deadline():
            self.undecided.append(kind.name + suffix)
            return
        shown = np.zeros(region.nodes, dtype=np.uint8)
        avoid = shown if banned is None else banned.copy()
        enough = _WORK_MAX * (len(region.src) + 1_000)
        give_up = _WORK_UNLIMITED if proven else 8 * enough
        seen, most = 0, EXAMPLES_MAX
        # Of equally short cycles, the first one that is found is kept: make that the earliest.
        first = first[np.argsort(np.maximum(region.src[first], region.dst[first]), kind="stable")]
        if self._wanted.isdisjoint(RULES_OUT[kind.name + suffix]):
            enough, most = 0, 1
        while len(first) and seen < most and not (seen and self._deadline()):
            first = first[(shown[region.src[first]] | shown[region.dst[first]]) == 0]
            edges, work = self._shortest(kind, EXTRAS[suffix], first, avoid, (enough, give_up))
            if not edges:
                # An Adya class is never undecided: its search gives up only after a worse class was
                # found, and that one already rules out the same models.
                if not seen and work >= give_up and kind not in _ADYA:
                    self.undecided.append(kind.name)
                return
            steps = _simplest(kind, self._steps(edges))
            cycle = Cycle(_special_name(kind, steps), steps)
            # The walk may reduce to a cycle of a worse class, which may have been found already.
            if cycle not in self.found:
                self.found.append(cycle)
            shown[region.src[edges]] = 1
            avoid[region.src[edges]] = 1
            seen += 1
            enough = max(0, enough - work)
            give_up = enough

    def _shortest(
        self,
        kind: CycleClass,
        extras: Sequence[int],
        first: Int64s,
        avoid: UInt8s,
        limits: tuple[int, int],
    ) -> tuple[list[int], int]:
        """Return the edges of the shortest cycle found, and how many edges were looked at.

        The search stops early at a cycle of length two. It also stops after examining ``limits[0]``
        edges if it has found a cycle, or ``limits[1]`` edges if it has not.
        """
        region = self._region
        table = kind.table(extras)
        accepts = kind.accepting()
        states = len(table)
        places = region.nodes * states
        way = np.full((2, places), -1, dtype=np.int64)
        queues = np.empty((3, 2 * places + 2), dtype=np.int64)
        best: list[int] = []
        length_max = 1 << 30
        done = 0
        for edge in first:
            place, work, used = region.run.walk_home(
                self._by_source.start,
                self._by_source.order,
                region.edges,
                region.auxiliary,
                avoid,
                edge,
                table,
                accepts,
                length_max,
                way,
                queues,
            )
            done += work
            if place >= 0:
                length_max = int(way[0, place]) - 1
                best = []
                while (led := int(way[1, place])) >= 0:
                    best.append(led // states)
                    place = region.src[best[-1]] * states + led % states
                best.append(int(edge))
                best.reverse()
            way[0, queues[2, :used]] = -1
            if length_max < 2 or done >= limits[0 if best else 1]:
                break
        return best, done

    def _steps(self, edges: Sequence[int]) -> tuple[Step, ...]:
        """Convert a path to dependencies between transactions, skipping its auxiliary nodes."""
        region = self._region
        steps: list[Step] = []
        begun: Any = None
        for edge in edges:
            begun = edge if begun is None else begun
            if region.auxiliary[region.dst[edge]]:
                continue
            steps.append(
                Step(
                    src=int(region.name[region.src[begun]]),
                    dst=int(region.name[region.dst[edge]]),
                    kind=int(region.kind[begun]),
                    key=int(region.key[begun]),
                )
            )
            begun = None
        return tuple(steps)


_ADYA: Final = (G0, G1C, G_SINGLE, G_NONADJACENT, G2_ITEM)


def _simplest(kind: CycleClass, steps: tuple[Step, ...]) -> tuple[Step, ...]:
    """Reduce a closed walk to a simple cycle, of the same class of anomaly if possible."""
    wanted = name_of(steps)

    def is_other(part: tuple[Step, ...]) -> bool:
        if kind is PREFIX_VIOLATION:
            return any(step.kind == RW and part[at - 1].kind != WR for at, step in enumerate(part))
        return name_of(part) != wanted

    while True:
        seen: dict[int, int] = {}
        for place, step in enumerate(steps):
            if step.src in seen:
                inner = steps[seen[step.src] : place]
                outer = steps[: seen[step.src]] + steps[place:]
                steps = min(inner, outer, key=lambda part: (is_other(part), len(part)))
                break
            seen[step.src] = place
        else:
            return steps


def _special_name(kind: CycleClass, steps: Sequence[Step]) -> str:
    """Return the most specific name for a cycle, such as ``write-skew`` instead of ``G2-item``."""
    if kind not in _ADYA:
        return kind.name
    name = name_of(steps)
    if name == "G-nonadjacent" and len(steps) == 4 and {step.kind for step in steps} == {RW, WR}:
        return "long-fork"
    keys = {step.key for step in steps}
    if name == "G2-item" and len(steps) == 2 and len(keys) == 2:
        return "write-skew"
    if name == "G-single" and len(keys) == 1 and all(step.kind in (RW, WW) for step in steps):
        return "G-cursor"
    return name
