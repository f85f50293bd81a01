"""Find dependency cycles among transactions that send and poll messages.

A cycle of write-write dependencies alone is Adya's G0; any other is G1c.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Literal

from hearsay.checker.by_workload.cycles import Edge, cyclic_components, shortest_cycle
from hearsay.checker.verdicts.proofs import Dependency, Transactions, indices_of
from hearsay.checker.verdicts.verdict import Anomaly
from hearsay.histories.op import Op
from hearsay.histories.text.notation import describe_key, describe_op


@dataclass(frozen=True, slots=True)
class LogDependency:
    """A dependency: ``earlier`` must come before ``later``.

    ``why`` gives the reason: "process 2 polled 3 from x, sent by process 1".
    """

    earlier: Op
    later: Op
    kind: Literal["ww", "wr"]
    key: str
    why: str


def cycle_anomalies(dependencies: Iterable[LogDependency]) -> Iterator[Anomaly]:
    """Yield an anomaly with a short cycle for each group of mutually dependent transactions.

    If a group has cycles of write-write dependencies alone (G0), its other cycles are not reported.
    """
    all_deps = list(dependencies)
    ww_cycles = [cycle for _, cycle in _components([dep for dep in all_deps if dep.kind == "ww"])]
    yield from map(_anomaly, ww_cycles)
    covered = {dep.earlier.index for cycle in ww_cycles for dep in cycle}
    for members, cycle in _components(all_deps):
        if covered.isdisjoint(members):
            yield _anomaly(cycle)


def _components(
    dependencies: Iterable[LogDependency],
) -> Iterator[tuple[set[int], list[LogDependency]]]:
    """Yield each group of mutually dependent operations, by their indices, with a short cycle."""
    by_edge: dict[Edge, LogDependency] = {}
    for dep in dependencies:
        by_edge.setdefault((dep.earlier.index, dep.later.index), dep)
    for component in cyclic_components(list(by_edge)):
        members = {index for index, _ in component}
        yield members, [by_edge[edge] for edge in shortest_cycle(component)]


def _anomaly(cycle: Sequence[LogDependency]) -> Anomaly:
    kind = "G0" if all(dep.kind == "ww" for dep in cycle) else "G1c"
    edges = tuple(
        Dependency(
            earlier=dep.earlier.index,
            later=dep.later.index,
            kind=dep.kind,
            key=describe_key(dep.key),
            why=dep.why,
        )
        for dep in cycle
    )
    names = (
        f"T{number} = op {dep.earlier.index}, {describe_op(dep.earlier)[:200]}"
        for number, dep in enumerate(cycle, start=1)
    )
    return Anomaly(
        kind=kind,
        explanation=f"{len(cycle)} transactions form a cycle, in which each must precede the next: "
        + "; ".join(dep.why for dep in cycle[:3]),
        details=(*names, *(dep.why for dep in cycle)),
        proof=Transactions(indices_of(dep.earlier for dep in cycle), cycle=edges),
    )
