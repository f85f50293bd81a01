"""Helpers that measure CPU time, disk speed, and writes sent in a closed loop."""

from __future__ import annotations

import asyncio
import contextlib
import os
import time
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final, Protocol

from hearsay.system_under_test.programs.processes import tree

_TICKS_PER_S: Final = os.sysconf("SC_CLK_TCK")


def now_ns() -> int:
    """Return the machine's monotonic clock, which is the same in all its processes."""
    return time.monotonic_ns()


@dataclass(frozen=True, slots=True)
class Limit:
    """The length of one measurement: no write starts after this many writes or seconds."""

    writes_max: int
    seconds_max: float


@dataclass(frozen=True, slots=True)
class Round:
    """The result of one round: one system under one load."""

    elapsed_ns: int
    latencies_ns: tuple[int, ...]


class System(Protocol):
    """A cluster of three nodes on loopback that takes writes."""

    @property
    def name(self) -> str: ...

    @property
    def durability(self) -> str:
        """Describe how durable a write is when the system acknowledges it."""

    async def start(self) -> None:
        """Start the cluster; return when it has a leader and has acknowledged a write."""

    async def load(self, outstanding: int, limit: Limit) -> Round:
        """Run one round of key-value writes, with ``outstanding`` in flight at all times."""

    async def stop(self) -> None:
        """Stop the cluster and leave no process behind."""


async def closed_loop(
    write: Callable[[int, int], Awaitable[None]], outstanding: int, limit: Limit
) -> Round:
    """Run ``outstanding`` writers; each awaits ``write(writer, number)`` again and again."""
    left = limit.writes_max
    latencies: list[int] = []
    began = now_ns()
    end = began + int(limit.seconds_max * 1e9)

    async def writer(name: int) -> None:
        nonlocal left
        while left > 0:
            before = now_ns()
            if before >= end:
                return
            left -= 1
            await write(name, left)
            latencies.append(now_ns() - before)

    async with asyncio.TaskGroup() as group:
        for name in range(outstanding):
            group.create_task(writer(name))
    return Round(now_ns() - began, tuple(latencies))


def percentile(sorted_values: Sequence[int], share: float) -> int:
    """Return the nearest-rank percentile of ``sorted_values``; ``share`` is 0.5 for the median."""
    rank = max(1, -(-len(sorted_values) * share // 1))
    return sorted_values[int(rank) - 1]


def cpu_ns(pid: int) -> int:
    """Return the CPU time that all threads of process ``pid`` have used so far."""
    fields = Path(f"/proc/{pid}/stat").read_text(encoding="ascii").rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) * 1_000_000_000 // _TICKS_PER_S


def fdatasync_ns(directory: Path, times: int = 200) -> tuple[int, ...]:
    """Return the sorted durations of small appends with fdatasync to a file in ``directory``."""
    taken: list[int] = []
    file = os.open(directory / "probe", os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
    try:
        for _ in range(times):
            before = now_ns()
            os.write(file, bytes(128))
            os.fdatasync(file)
            taken.append(now_ns() - before)
    finally:
        os.close(file)
    return tuple(sorted(taken))


def descendants_cpu_ns() -> int:
    """Return the CPU time of all living processes that this one has started, directly or not."""
    total = 0
    for process in tree.list_tree(os.getpid())[1:]:
        with contextlib.suppress(OSError):  # The process may just have ended.
            total += cpu_ns(process.pid)
    return total
