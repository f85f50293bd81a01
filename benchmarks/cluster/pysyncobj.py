"""A PySyncObj cluster to measure: three processes, each with its Raft log in a file.

Writes are made inside the leader's process.
"""

from __future__ import annotations

import asyncio
import json
import sys
from importlib.util import find_spec
from pathlib import Path
from typing import Any, Final

from benchmarks.cluster.hearsay import WriteFailed
from benchmarks.measure import Limit, Round
from hearsay.base.wall_clock import pause
from hearsay.system_under_test.programs.processes.ports import ReservedPort

START_TIMEOUT_S: Final = 30.0
_LINE_BYTES_MAX: Final = 64 * 1024 * 1024


def is_installed() -> bool:
    return find_spec("pysyncobj") is not None


class PySyncObjCluster:
    """Three PySyncObj nodes; ``batch`` is their option appendEntriesUseBatch (default: on)."""

    durability = (
        "writes are acknowledged WITHOUT a sync, so a power cut can lose them (version 0.3"
        " writes its journal through mmap, and syncs it only at a clean shutdown)"
    )

    def __init__(self, directory: Path, *, batch: bool) -> None:
        self.name: Final = "pysyncobj" if batch else "pysyncobj, unbatched"
        self._batch = batch
        self._directory = directory
        self._processes: list[asyncio.subprocess.Process] = []
        self._leader: asyncio.subprocess.Process | None = None

    async def start(self) -> None:
        ports = [ReservedPort() for _ in range(3)]
        for port in ports:
            port.close()
        for number, port in enumerate(ports):
            others = [other.address for other in ports if other is not port]
            self._processes.append(await self._start_node(number, port.address, others))
        async with asyncio.timeout(START_TIMEOUT_S):
            while self._leader is None:
                for process in self._processes:
                    if (await _request(process, {"do": "status"}))["leads"]:
                        self._leader = process
                await pause(0.1)

    async def load(self, outstanding: int, limit: Limit) -> Round:
        assert self._leader is not None
        request = {
            "do": "load",
            "outstanding": outstanding,
            "writes_max": limit.writes_max,
            "seconds_max": limit.seconds_max,
        }
        message = await _request(self._leader, request)
        if message["failed"]:
            raise WriteFailed(f"{self.name}: {message['failed']} writes failed")
        return Round(message["elapsed_ns"], tuple(message["latencies_ns"]))

    async def stop(self) -> None:
        for process in self._processes:
            if process.returncode is None:
                process.kill()
            await process.wait()

    async def _start_node(
        self, number: int, address: str, others: list[str]
    ) -> asyncio.subprocess.Process:
        with (self._directory / f"p{number}.log").open("wb") as log:
            return await asyncio.create_subprocess_exec(
                *(sys.executable, "-m", "benchmarks.cluster.pysyncobj_node"),
                str(self._directory / f"p{number}.journal"),
                "batch" if self._batch else "single",
                *(address, *others),
                stdin=asyncio.subprocess.PIPE,
                stdout=asyncio.subprocess.PIPE,
                stderr=log,
                limit=_LINE_BYTES_MAX,
            )


async def _request(process: asyncio.subprocess.Process, request: dict[str, Any]) -> dict[str, Any]:
    assert process.stdin is not None
    assert process.stdout is not None
    process.stdin.write(json.dumps(request).encode() + b"\n")
    await process.stdin.drain()
    message: dict[str, Any] = json.loads(await process.stdout.readline())
    return message
