"""Measure what the proxy layer costs: ``python -m benchmarks.proxy``.

Client and server run in processes of their own. They talk directly and through a proxy, by turns:
single round trips of 1 KiB, bulk transfer, and thousands of connections. gRPC calls also go through
a relay, which parses each call. Here the proxy has this process to itself; in a run it shares the
harness's event loop.
"""

from __future__ import annotations

import asyncio
import random
import resource
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Annotated, Any

import typer
from rich.console import Console
from rich.table import Table

from benchmarks.measure import percentile
from benchmarks.proxy_peers import (
    Address,
    Peer,
    call,
    crowd,
    ping_pong,
    pour,
    serve,
    serve_calls,
)
from hearsay.base.wall_clock import cpu_seconds
from hearsay.nemesis.conditions import CLIENTS, Link
from hearsay.nemesis.links.conditions import RpcFault, RpcFaultKind
from hearsay.nemesis.links.proxy.proxy_layer import ProxyLayer

NODE = "server"
DIRECT, PROXIED, FOLLOWED = "direct", "through a proxy", "through a relay"
SIZE = 1024
ROUNDS = 500
BULK_BYTES = 512 << 20


RELAYED = RpcFault(RpcFaultKind.FAIL, methods=("Never",))
"""A link fault that matches no gRPC call, so the proxy parses every call but changes none."""


@dataclass(slots=True)
class Measured:
    """All samples taken on one path between client and server: direct, or through a proxy."""

    round_trips_ns: list[int] = field(default_factory=list)
    bytes_per_s: list[float] = field(default_factory=list)
    bytes_per_cpu_s: list[float] = field(default_factory=list)
    echoed: int = 0
    opening_ns: int = 0
    echoing_ns: int = 0
    calls_ns: list[int] = field(default_factory=list)
    cpu_ns_per_call: list[float] = field(default_factory=list)


async def run_in(client: Peer, work: Callable[..., Any], *arguments: Any) -> Any:
    """Run ``work`` in the process ``client`` and return its result, without blocking the proxy."""
    done = asyncio.Event()
    loop = asyncio.get_running_loop()
    loop.add_reader(client.answers.fileno(), done.set)
    try:
        client.request(work, *arguments)
        await done.wait()
        return client.answer()
    finally:
        loop.remove_reader(client.answers.fileno())


async def measure_bytes(turns: int, connections: int) -> dict[str, Measured]:
    """Measure round trips, bulk transfer and many connections, directly and through a proxy."""
    client, server = Peer(), Peer()
    try:
        host, port = await run_in(server, serve)
        async with ProxyLayer([NODE], random.Random(0)) as layer:
            layer.retarget(NODE, host, port)
            ways = {DIRECT: (host, port), PROXIED: layer.address(CLIENTS, NODE)}
            found = {way: Measured() for way in ways}
            for _ in range(turns):
                for way, address in ways.items():
                    await _bytes_turn(client, found[way], address)
            for way, address in ways.items():
                measured = found[way]
                measured.echoed, measured.opening_ns, measured.echoing_ns = await run_in(
                    client, crowd, address, connections
                )
            return found
    finally:
        client.end()
        server.end()


async def _bytes_turn(client: Peer, measured: Measured, address: Address) -> None:
    measured.round_trips_ns += await run_in(client, ping_pong, address, SIZE, ROUNDS)
    before = cpu_seconds()
    taken = await run_in(client, pour, address, BULK_BYTES)
    measured.bytes_per_s.append(BULK_BYTES / taken * 1e9)
    measured.bytes_per_cpu_s.append(BULK_BYTES / max(1e-9, cpu_seconds() - before))


async def measure_calls(turns: int) -> dict[str, Measured]:
    """Measure gRPC calls on three paths: direct, proxied as bytes, and proxied call by call."""
    client, server = Peer(), Peer()
    try:
        host, port = await run_in(server, serve_calls)
        async with (
            ProxyLayer([NODE], random.Random(0)) as plain,
            ProxyLayer([NODE], random.Random(0)) as following,
        ):
            for layer in (plain, following):
                layer.retarget(NODE, host, port)
            await following.impose([Link(CLIENTS, NODE)], RELAYED)
            ways = {
                DIRECT: (host, port),
                PROXIED: plain.address(CLIENTS, NODE),
                FOLLOWED: following.address(CLIENTS, NODE),
            }
            found = {way: Measured() for way in ways}
            for _ in range(turns):
                for way, address in ways.items():
                    before = cpu_seconds()
                    found[way].calls_ns += await run_in(client, call, address, SIZE, ROUNDS)
                    used_ns = (cpu_seconds() - before) * 1e9
                    if way != DIRECT:
                        found[way].cpu_ns_per_call.append(used_ns / ROUNDS)
            return found
    finally:
        client.end()
        server.end()


def main(
    turns: Annotated[
        int, typer.Option(help="Number of measurements of each path (direct, proxied).")
    ] = 10,
    connections: Annotated[int, typer.Option(help="Number of simultaneous connections.")] = 2_000,
) -> None:
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, min(hard, 5 * connections)), hard))
    found = asyncio.run(measure_bytes(turns, connections))
    _print(
        found,
        (
            ("round trip of 1 KiB, p50", lambda m: _share(m.round_trips_ns, 0.5) / 1e3, "us"),
            ("round trip of 1 KiB, p99", lambda m: _share(m.round_trips_ns, 0.99) / 1e3, "us"),
            ("bulk, best round", lambda m: max(m.bytes_per_s) / 1e6, "MB/s"),
            ("bulk, median round", lambda m: sorted(m.bytes_per_s)[turns // 2] / 1e6, "MB/s"),
            ("connections that echo", lambda m: m.echoed, ""),
            ("opening them", lambda m: m.opening_ns / 1e6, "ms"),
            ("one echo on all of them", lambda m: m.echoing_ns / 1e6, "ms"),
        ),
    )
    best = max(found[PROXIED].bytes_per_cpu_s) / 1e6
    print(f"bulk data forwarded per CPU second of the proxy: {best:,.0f} MB")
    _print(
        asyncio.run(measure_calls(turns)),
        (
            ("gRPC call of 1 KiB, p50", lambda m: _share(m.calls_ns, 0.5) / 1e3, "us"),
            ("gRPC call of 1 KiB, p99", lambda m: _share(m.calls_ns, 0.99) / 1e3, "us"),
            ("CPU time of the proxy per call, best round", _cpu_us, "us"),
        ),
    )


def _print(
    found: Mapping[str, Measured],
    lines: Sequence[tuple[str, Callable[[Measured], float], str]],
) -> None:
    """Print a table that compares each proxied path with the direct one."""
    direct, *others = found
    table = Table("", direct)
    for way in others:
        table.add_column(way)
        table.add_column("difference, ratio")
    for name, value, unit in lines:
        base = value(found[direct])
        cells = [name, f"{base:,.0f} {unit}"]
        for way in others:
            through = value(found[way])
            ratio = f", {through / base:.2f}" if base else ""
            cells += [f"{through:,.0f} {unit}", f"{through - base:+,.0f}{ratio}"]
        table.add_row(*cells)
    Console().print(table)


def _cpu_us(measured: Measured) -> float:
    return min(measured.cpu_ns_per_call, default=0.0) / 1e3


def _share(latencies_ns: list[int], share: float) -> float:
    return percentile(sorted(latencies_ns), share)


if __name__ == "__main__":
    typer.run(main)
