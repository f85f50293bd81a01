"""Measure what the supervisor of system calls costs: ``python -m benchmarks.supervisor``.

Clusters of etcd run as they do in a run that plans a certain fault, but none is injected. They take
writes by turns. The clients share this process with the supervisors, as they do in a run.
"""

from __future__ import annotations

import asyncio
import random
import tempfile
from collections.abc import Mapping, Sequence
from contextlib import AsyncExitStack
from pathlib import Path
from statistics import median
from typing import Annotated, Final

import typer
from rich.console import Console
from rich.table import Table

from benchmarks.cluster.etcd import EtcdCluster
from benchmarks.measure import Limit
from hearsay.nemesis.faults.disk import DiskFailSync, DiskFull, PowerLoss
from hearsay.nemesis.faults.fault import Fault
from hearsay.nemesis.faults.target import All
from hearsay.system_under_test.databases.etcd import Etcd
from hearsay.system_under_test.interface.node_handle import Node
from hearsay.worlds.live.system import LiveSystem

PLANS: Final[Mapping[str, Sequence[Fault]]] = {
    "no supervisor": (),
    "syncs trapped (disk:fail-sync)": (DiskFailSync(All()),),
    "syncs trapped and recorded (power)": (PowerLoss(All()),),
    "syncs and writes trapped (disk:full, too)": (DiskFailSync(All()), DiskFull(All())),
}
OUTSTANDING: Final = (1, 16)


class Located(Etcd):
    """An etcd that notes where its members listen, so that clients can bypass the proxies."""

    def __init__(self) -> None:
        self.addresses: list[str] = []

    def command(self, node: Node) -> list[str]:
        self.addresses.append(f"{node.host}:{node.port()}")
        return super().command(node)


async def measure(nodes: int, turns: int, seconds: float) -> dict[tuple[str, int], list[float]]:
    """Return the writes per second in each turn, by plan and number of writes in flight."""
    async with AsyncExitStack() as stack:
        clusters = {}
        for name, faults in PLANS.items():
            directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
            system = Located()
            runner = LiveSystem(system, nodes, directory, random.Random(0), faults=faults)
            await stack.enter_async_context(runner)
            clusters[name] = cluster = EtcdCluster("", directory)
            stack.push_async_callback(cluster.stop)
            await cluster.find_leader(system.addresses)
        rates: dict[tuple[str, int], list[float]] = {}
        for outstanding in OUTSTANDING * turns:
            for name, cluster in clusters.items():
                done = await cluster.load(outstanding, Limit(1_000_000, seconds))
                rate = len(done.latencies_ns) / done.elapsed_ns * 1e9
                rates.setdefault((name, outstanding), []).append(rate)
        return rates


def main(
    nodes: Annotated[int, typer.Option(help="Number of members of each cluster.")] = 3,
    turns: Annotated[int, typer.Option(help="Number of measurements of each cluster.")] = 7,
    seconds: Annotated[float, typer.Option(help="Length of one measurement.")] = 1.0,
) -> None:
    rates = asyncio.run(measure(nodes, turns, seconds))
    table = Table("median writes a second (ratio)", *(f"{n} in flight" for n in OUTSTANDING))
    for name in PLANS:
        cells = []
        for outstanding in OUTSTANDING:
            rate, base = (median(rates[plan, outstanding]) for plan in (name, next(iter(PLANS))))
            cells.append(f"{rate:,.0f} ({rate / base:.2f})")
        table.add_row(name, *cells)
    Console().print(table)


if __name__ == "__main__":
    typer.run(main)
