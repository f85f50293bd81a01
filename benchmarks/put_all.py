"""Load the built-in cluster through its gateway: ``nox -s bench -- put_all --help``.

``size`` writes a gigabyte in requests of several sizes, each into a new cluster of three nodes.
``crowd`` lets more and more clients write small objects, each as fast as it is answered.
"""

from __future__ import annotations

import argparse
import asyncio
import json
import re
import signal
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from rich.console import Console
from rich.table import Table

from benchmarks.measure import now_ns, percentile
from hearsay.base.units import SECOND

MB: Final = 10**6
REQUESTS: Final = ((1, 100_000), (1, MB), (1, 4 * MB), (10_000, 400))
"""The requests of ``size``, each as the number of its objects and the bytes of one."""
CROWDS: Final = (1, 8, 32, 128, 300, 600)
CROWD_S: Final = 8


@dataclass(frozen=True, slots=True)
class Cluster:
    """A running ``hearsay cluster up``, with its gateway at ``port``."""

    port: int
    pid: int
    data: Path

    async def request(self, path: str, body: bytes = b"") -> tuple[int, bytes]:
        """Send a request on a new connection; return the status and the body of the answer."""
        reader, writer = await asyncio.open_connection("127.0.0.1", self.port)
        head = (
            f"{'POST' if body else 'GET'} {path} HTTP/1.1\r\nHost: 127.0.0.1:{self.port}\r\n"
            f"Connection: close\r\nContent-Length: {len(body)}\r\n\r\n"
        )
        writer.write(head.encode() + body)
        answer = await reader.read()
        writer.close()
        return int(answer.split(maxsplit=2)[1]), answer.partition(b"\r\n\r\n")[2]

    async def term(self) -> int:
        _, body = await self.request("/status")
        return int(max(status["term"] for status in json.loads(body)["nodes"].values() if status))

    def peak_memory_bytes(self) -> int:
        """Return the most memory that one of its processes has ever used."""
        tasks = Path(f"/proc/{self.pid}/task").glob("*/children")
        children = " ".join(task.read_text() for task in tasks).split()
        statuses = "".join(Path(f"/proc/{child}/status").read_text() for child in children)
        return 1024 * max(map(int, re.findall(r"VmHWM:\s+(\d+)", statuses)))

    def disk_bytes(self) -> int:
        """Return the size of the log and the snapshots of the node that has the most."""
        sizes = Counter[Path]()
        for file in (*self.data.glob("*/wal.log*"), *self.data.glob("*/snapshot-*")):
            with suppress(FileNotFoundError):  # The node has just renamed or removed it.
                sizes[file.parent] += file.stat().st_size
        return max(sizes.values())


@contextmanager
def running_cluster() -> Iterator[Cluster]:
    with tempfile.TemporaryDirectory(prefix="hearsay-benchmark-") as folder:
        data = Path(folder, "data")
        argv = (
            sys.executable,
            "-m",
            "hearsay",
            "cluster",
            "up",
            "--gateway-port",
            "0",
            "--data",
            data,
        )
        with subprocess.Popen(argv, stdout=subprocess.PIPE, text=True) as process:  # noqa: S603
            assert process.stdout is not None
            output = ""
            while not (
                "is leader" in output and (url := re.search(r"http://[\d.]+:(\d+)", output))
            ):
                output += next(process.stdout)
            try:
                yield Cluster(int(url[1]), process.pid, data)
            finally:
                process.send_signal(signal.SIGINT)
                process.communicate()


async def write_much(cluster: Cluster, body: bytes, total_bytes: int) -> list[str]:
    first_term, began_ns = await cluster.term(), now_ns()
    errors = disk_bytes = 0
    for _ in range(total_bytes // len(body)):
        status, _ = await cluster.request("/put_all", body)
        errors += status != 200
        disk_bytes = max(disk_bytes, cluster.disk_bytes())

    bytes_per_s = total_bytes * SECOND / (now_ns() - began_ns)
    elections = await cluster.term() - first_term
    sizes_mb = (size / MB for size in (bytes_per_s, cluster.peak_memory_bytes(), disk_bytes))
    return [str(errors), str(elections), *(f"{size:.0f}" for size in sizes_mb)]


async def crowd(cluster: Cluster, clients: int) -> list[str]:
    first_term, until_ns = await cluster.term(), now_ns() + CROWD_S * SECOND
    latencies_ns: dict[int, list[int]] = {200: [], 503: [], 504: []}

    async def write_in_a_loop() -> None:
        while (began_ns := now_ns()) < until_ns:
            status, _ = await cluster.request("/put_all", b'[{"item": "tea"}]')
            latencies_ns[status].append(now_ns() - began_ns)

    await asyncio.gather(*(write_in_a_loop() for _ in range(clients)))

    cells = []
    for latencies in latencies_ns.values():
        median = f" ({percentile(sorted(latencies), 0.5) / 1e6:.0f} ms)" if latencies else ""
        cells.append(f"{len(latencies) / CROWD_S:.0f}{median}")
    return [*cells, str(await cluster.term() - first_term)]


def size_table(total_bytes: int) -> Table:
    columns = ("request", "errors", "elections", "MB/s", "memory, MB", "disk, MB")
    table = Table(*columns, title=f"{total_bytes // MB} MB of put_all")
    for objects, object_bytes in REQUESTS:
        text = "x" * (object_bytes - len('{"t": ""}, '))
        body = json.dumps([{"t": text}] * objects).encode()
        with running_cluster() as cluster:
            cells = asyncio.run(write_much(cluster, body, total_bytes))
        table.add_row(f"{objects:,} x {object_bytes:,} bytes", *cells)
    return table


def crowd_table() -> Table:
    columns = ("clients", "written", "refused", "timed out", "elections")
    table = Table(*columns, title="Requests a second (median latency)")
    with running_cluster() as cluster:
        for clients in CROWDS:
            table.add_row(str(clients), *asyncio.run(crowd(cluster, clients)))
    return table


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("part", choices=("size", "crowd"))
    parser.add_argument("--megabytes", type=int, default=1_000, help="the total for size")
    arguments = parser.parse_args()
    is_size = arguments.part == "size"
    Console().print(size_table(arguments.megabytes * MB) if is_size else crowd_table())


if __name__ == "__main__":
    main()
