"""Shorten and rotate dependency cycles, so that a person can follow them easily."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from typing import Final

from hearsay.checker.transactions.common_jit import NO_KEY, PROCESS, REALTIME, RW
from hearsay.checker.transactions.consistency_models import ruled_out_by
from hearsay.checker.transactions.cycles.classes import (
    CycleEdge,
    classify_cycle,
)
from hearsay.checker.transactions.cycles.find import Cycle
from hearsay.histories.columns.txn_columns import TxnColumns

_SHORTENED_MAX: Final = 100
"""Cycles with more edges than this are not shortened, as that takes quadratic time; a guess."""


def simplify_cycles(
    cycles: Iterable[Cycle], columns: TxnColumns, can_merge: Callable[[CycleEdge], bool]
) -> Iterator[Cycle]:
    """Yield each cycle shortened and rotated for the reader, skipping near duplicates.

    A cycle is skipped if it shares a transaction with one already yielded for the same anomaly.
    ``can_merge(edge)`` says whether the history itself shows ``edge``, so that T1 -ww-> T2 -ww-> T3
    may be told as T1 -ww-> T3.
    """
    shown: dict[str, set[int]] = {}
    for cycle in cycles:
        short = _shortened_and_rotated(
            Cycle(cycle.name, _merge_edges(cycle.edges, can_merge)), columns
        )
        rows = {edge.src for edge in short.edges}
        if rows.isdisjoint(shown.setdefault(short.name, set())):
            shown[short.name] |= rows
            yield short


def _shortened_and_rotated(cycle: Cycle, columns: TxnColumns) -> Cycle:
    """Return ``cycle``, shortened and rotated so that it is easy to explain.

    The result still violates every consistency model that the original does. It ends with an rw
    edge (a missed write), if it has one. Its first edge is chosen by a fixed rule, so equal cycles
    print alike.
    """
    if cycle.name.endswith(("-process", "-realtime")):
        cycle = Cycle(cycle.name, _merge_edges(cycle.edges, lambda edge: edge.kind == PROCESS))
        while len(cycle.edges) <= _SHORTENED_MAX and (shorter := _shortcut(cycle, columns)):
            cycle = shorter
    edges = cycle.edges

    def rank(index: int) -> tuple[bool, bool, int]:
        """Rate the rotation that begins at ``index``; the highest is chosen.

        It should end with an rw edge, or else with an order of clients. Among equals, the one that
        begins with the earliest transaction wins.
        """
        last = edges[index - 1]
        return last.kind == RW, last.kind in (PROCESS, REALTIME), -edges[index].src

    first = max(range(len(edges)), key=rank)
    return Cycle(cycle.name, (*edges[first:], *edges[:first]))


def _merge_edges(
    edges: tuple[CycleEdge, ...], can_merge: Callable[[CycleEdge], bool]
) -> tuple[CycleEdge, ...]:
    """Merge consecutive edges of one kind and key into one, if ``can_merge`` accepts that one."""
    joined = [edges[0]]
    for edge in edges[1:]:
        merged = replace(edge, src=joined[-1].src)
        is_alike = edge.kind == joined[-1].kind and edge.key == joined[-1].key
        if is_alike and can_merge(merged):
            joined[-1] = merged
        else:
            joined.append(edge)
    return tuple(joined)


def _shortcut(cycle: Cycle, columns: TxnColumns) -> Cycle | None:
    """Replace several edges of ``cycle`` by one shortcut; return None if no shortcut exists.

    A shortcut is a single process-order or real-time edge, and skips as many edges as possible. The
    result must still violate every consistency model that ``cycle`` does.
    """
    size = len(cycle.edges)
    rows = [edge.src for edge in cycle.edges]
    process, invoked, completed = (
        column[rows].tolist() for column in (columns.process, columns.invoked, columns.completed)
    )
    ruled_out = frozenset(ruled_out_by([cycle.name]))

    # In the cycle A -> B -> C -> D -> A, suppose that one process ran A and later C. The edge A ->
    # C then skips one transaction, and the ``rest`` is C -> D -> A.
    for skipped in range(size - 2, 0, -1):
        for begin in range(size):
            end = (begin + skipped + 1) % size
            if process[begin] == process[end] and rows[begin] < rows[end]:
                kind = PROCESS
            elif cycle.name.endswith("-realtime") and completed[begin] < invoked[end]:
                kind = REALTIME
            else:
                continue

            rest = (*cycle.edges[end:], *cycle.edges[:end])[: size - skipped - 1]
            edges = (CycleEdge(src=rows[begin], dst=rows[end], kind=kind, key=NO_KEY), *rest)
            name = classify_cycle(edges)
            if ruled_out <= frozenset(ruled_out_by([name])):
                return Cycle(name, edges)
    return None
