"""Find dependency cycles among transactions that send and poll messages.

A cycle of write-write dependencies alone is Adya's G0; any other is G1c.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Literal

from hearsay.checker.by_workload.cycles import Edge, cyclic_components, shortest_cycle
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
    every = list(flows)
    writes = [cycle for _, cycle in _components([flow for flow in every if flow.kind == "ww"])]
    yield from map(_anomaly, writes)
    covered = {flow.earlier.index for cycle in writes for flow in cycle}
    for members, cycle in _components(every):
        if covered.isdisjoint(members):
            yield _anomaly(cycle)


def _components(flows: Iterable[Flow]) -> Iterator[tuple[set[int], list[Flow]]]:
    """Yield each group of mutually dependent operations, by their indices, with a short cycle."""
    by_edge: dict[Edge, Flow] = {}
    for flow in flows:
        by_edge.setdefault((flow.earlier.index, flow.later.index), flow)
    for component in cyclic_components(list(by_edge)):
        yield {index for index, _ in component}, [by_edge[it] for it in shortest_cycle(component)]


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
