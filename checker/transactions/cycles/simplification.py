"""Shorten and rotate dependency cycles, so that a person can follow them easily."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from typing import Final

from hearsay.checker.transactions.common_jit import PROCESS, REALTIME, RW
from hearsay.checker.transactions.consistency_models import ruled_out_by
from hearsay.checker.transactions.cycles.classes import (
    CycleEdge,
    classify_cycle,
)
from hearsay.checker.transactions.cycles.find import Cycle
from hearsay.histories.columns.txn_columns import TxnColumns

_SHORTENED_MAX: Final = 100
"""Cycles with more steps than this are not shortened, as that takes quadratic time."""


def simplify_cycles(
    cycles: Iterable[Cycle], columns: TxnColumns, is_proven: Callable[[CycleEdge], object]
) -> Iterator[Cycle]:
    """Yield each cycle shortened and rotated for the reader, skipping near duplicates.

    A cycle is skipped if it shares a transaction with one already yielded for the same anomaly.
    ``is_proven`` says whether the history shows an edge that replaces several of its kind.
    """
    shown: dict[str, set[int]] = {}
    for cycle in cycles:
        short = simplify_cycle(Cycle(cycle.name, _merge_edges(cycle.steps, is_proven)), columns)
        rows = {step.src for step in short.steps}
        if rows.isdisjoint(shown.setdefault(short.name, set())):
            shown[short.name] |= rows
            yield short


def simplify_cycle(cycle: Cycle, columns: TxnColumns) -> Cycle:
    """Return ``cycle``, shortened and rotated so that it is easy to explain.

    The result still violates every consistency model that the original does. It ends with an rw
    edge (a missed write), if it has one. Its first edge is chosen by a fixed rule, so equal cycles
    print alike.
    """
    if cycle.name.endswith(("-process", "-realtime")):
        cycle = Cycle(cycle.name, _merge_edges(cycle.steps, lambda step: step.kind == PROCESS))
        while len(cycle.steps) <= _SHORTENED_MAX and (shorter := _shortcut(cycle, columns)):
            cycle = shorter
    steps = cycle.steps

    def rank(index: int) -> tuple[bool, bool, int]:
        """Rate the rotation that begins at ``index``; the highest is chosen.

        It should end with an rw edge, or else with an order of clients. Among equals, the one that
        begins with the earliest transaction wins.
        """
        last = steps[index - 1]
        return last.kind == RW, last.kind in (PROCESS, REALTIME), -steps[index].src

    first = max(range(len(steps)), key=rank)
    return Cycle(cycle.name, (*steps[first:], *steps[:first]))


def _merge_edges(
    steps: tuple[CycleEdge, ...], is_proven: Callable[[CycleEdge], object]
) -> tuple[CycleEdge, ...]:
    """Merge consecutive edges of one kind and key into single edges, where these are proven."""
    joined = [steps[0]]
    for step in steps[1:]:
        merged = replace(step, src=joined[-1].src)
        is_alike = step.kind == joined[-1].kind and step.key == joined[-1].key
        if is_alike and is_proven(merged):
            joined[-1] = merged
        else:
            joined.append(step)
    return tuple(joined)


def _shortcut(cycle: Cycle, columns: TxnColumns) -> Cycle | None:
    """Replace several edges of ``cycle`` by one shortcut; return None if no shortcut exists.

    A shortcut is a single process-order or real-time edge, and skips as many edges as possible. The
    result must still violate every consistency model that ``cycle`` does.
    """
    size = len(cycle.steps)
    rows = [step.src for step in cycle.steps]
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

            rest = (*cycle.steps[end:], *cycle.steps[:end])[: size - skipped - 1]
            steps = (CycleEdge(src=rows[begin], dst=rows[end], kind=kind, key=-1), *rest)
            name = classify_cycle(steps)
            if ruled_out <= frozenset(ruled_out_by([name])):
                return Cycle(name, steps)
    return None
