"""Find dependency cycles among transactions that send and poll messages.

A cycle of write-write dependencies alone is Adya's G0; any other is G1c.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Literal

import numpy as np

from hearsay.checker.transactions.cycles.graph import components
from hearsay.checker.verdict import Anomaly, Dependency
from hearsay.histories.notation import describe_key, describe_op
from hearsay.histories.op import Op


@dataclass(frozen=True, slots=True)
class Flow:
    """A dependency: ``earlier`` must come before ``later``.

    ``why`` gives the reason: "process 2 polled 3 from x, sent by process 1".
    """

    earlier: Op
    later: Op
    kind: Literal["ww", "wr"]
    key: str
    why: str


def cycles(flows: Iterable[Flow]) -> Iterator[Anomaly]:
    """Yield an anomaly with a short cycle for each group of mutually dependent transactions.

    If a group has cycles of write-write dependencies alone (G0), its other cycles are not reported.
    """
    edges = list(flows)
    writes = [_cycle(group) for group in _groups([flow for flow in edges if flow.kind == "ww"])]
    yield from map(_anomaly, writes)
    covered = {flow.earlier.index for way in writes for flow in way}
    for group in _groups(edges):
        if covered.isdisjoint(flow.earlier.index for flow in group):
            yield _anomaly(_cycle(group))


def _groups(flows: Sequence[Flow]) -> Iterable[Sequence[Flow]]:
    """Return the dependency edges that lie on cycles, grouped by strongly connected component."""
    numbers: dict[int, int] = {}
    for flow in flows:
        for op in (flow.earlier, flow.later):
            numbers.setdefault(op.index, len(numbers))
    source = np.array([numbers[flow.earlier.index] for flow in flows], dtype=np.int32)
    target = np.array([numbers[flow.later.index] for flow in flows], dtype=np.int32)
    component = components(len(numbers), source, target)[1]
    groups: dict[int, list[Flow]] = {}
    for at in np.flatnonzero(component[source] == component[target]).tolist():
        groups.setdefault(int(component[source[at]]), []).append(flows[at])
    return groups.values()


def _cycle(flows: Sequence[Flow]) -> Sequence[Flow]:
    """Return a shortest cycle through the edge ``flows[0]`` of a strongly connected graph."""
    leaving: dict[int, list[Flow]] = {}
    for flow in flows:
        leaving.setdefault(flow.earlier.index, []).append(flow)
    start, first = flows[0].earlier.index, flows[0]
    into = {first.later.index: first}
    queue = deque(into)
    while start not in into:
        for flow in leaving[queue.popleft()]:
            if flow.later.index not in into:
                into[flow.later.index] = flow
                queue.append(flow.later.index)
    way = [into[start]]
    while way[-1] is not first:
        way.append(into[way[-1].earlier.index])
    return way[::-1]


def _anomaly(way: Sequence[Flow]) -> Anomaly:
    kind = "G0" if all(flow.kind == "ww" for flow in way) else "G1c"
    return Anomaly(
        kind=kind,
        source="Adya 1999, applied to logs",
        evidence=tuple(sorted({flow.earlier.index for flow in way})),
        explanation=f"{len(way)} transactions form a cycle, in which each must precede the next: "
        + "; ".join(flow.why for flow in way[:3]),
        details=tuple(describe_op(flow.earlier)[:200] for flow in way),
        cycle=tuple(
            Dependency(
                earlier=flow.earlier.index,
                later=flow.later.index,
                kind=flow.kind,
                key=describe_key(flow.key),
                why=flow.why,
            )
            for flow in way
        ),
    )
