"""Measure what the switch costs: ``python -m benchmarks.switch``.

Whole ``hearsay run`` commands test etcd without faults, as fast as the clients can, by turns: with
nothing between the nodes and clients, with proxies, and with hosts.
"""

from __future__ import annotations

import re
import statistics
import subprocess
import sys
import tempfile
from dataclasses import replace
from typing import Annotated, Final

import typer
from rich.console import Console
from rich.table import Table

from benchmarks.measure import now_ns
from hearsay import Node
from hearsay.system_under_test.databases.etcd import Client, Etcd
from hearsay.system_under_test.programs.processes.ports import ReservedPort

WAYS: Final = {
    "direct": ("--system", "benchmarks.switch:DirectEtcd"),
    "proxies": ("--system", "etcd"),
    "hosts": ("--system", "etcd", "--network", "hosts"),
}
NODES: Final = 3


class DirectEtcd(Etcd):
    """An etcd whose nodes and clients all go past the proxies."""

    def __init__(self) -> None:
        self._peers = {f"n{number}": ReservedPort() for number in range(NODES)}
        self.nodes: dict[str, Node] = {}

    def command(self, node: Node) -> list[str]:
        self.nodes[node.name] = node
        members = {name: {"peer": port.address} for name, port in self._peers.items()}
        ports = {**node.ports, "peer": int(members[node.name]["peer"].rpartition(":")[2])}
        return super().command(replace(node, members=members, ports=ports))

    def connect(self, node: Node) -> Client:
        return super().connect(self.nodes[node.name])


def main(
    turns: Annotated[int, typer.Option(help="Runs of each way.")] = 3,
    seconds: Annotated[int, typer.Option(help="The length of each run.")] = 4,
) -> None:
    """Print the medians of each way, and their ratios to those of direct connections."""
    runs = [{way: _run(WAYS[way], seconds, seed) for way in WAYS} for seed in range(turns)]
    table = Table("", *WAYS)
    for index, name in enumerate(("answers a second", "ms of the command outside the run")):
        medians = [statistics.median(run[way][index] for run in runs) for way in WAYS]
        table.add_row(name, *(f"{median:,.0f} ({median / medians[0]:.2f})" for median in medians))
    Console().print(table)


def _run(way: tuple[str, ...], seconds: int, seed: int) -> tuple[float, float]:
    """Return the answers a second, and the milliseconds for starting, stopping and checking."""
    with tempfile.TemporaryDirectory() as store:
        options = f"--nodes {NODES} --faults none --rate 100000 --time {seconds} --seed {seed}"
        command = [sys.executable, "-m", "hearsay", "run", *way, *options.split(), "--store", store]
        began = now_ns()
        done = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True)  # noqa: S603
        took_ms = (now_ns() - began) / 1e6
    (counts,) = re.findall(r"operations: ([\d,]+) ok, ([\d,]+) failed", done.stdout)
    return sum(int(count.replace(",", "")) for count in counts) / seconds, took_ms - 1e3 * seconds


if __name__ == "__main__":
    typer.run(main)
