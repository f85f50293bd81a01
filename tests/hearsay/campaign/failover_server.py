"""A node of a store that fails over: failover_server.py PORT MANNER PEER=ADDRESS...

The nodes share one append-only file of calls, so the store is always linearizable.  Only its
availability depends on the network: each node greets its peers all the time, and the leader serves
only while a peer answers.  A follower takes over when neither it nor another reaches the leader.

A MANNER such as "stalls-after-pause" plants a flaw: nobody takes over after that way of losing the
leader.  ``failover_system.py`` lists the other manners, which are correct.
"""

# ruff: noqa: TID251  A server under test has real timers.

from __future__ import annotations

import asyncio
import json
import os
import sys
import threading
import time
import uuid
from contextlib import suppress
from pathlib import Path
from typing import Any

SHARED = Path("..")
NAME = Path.cwd().name
SILENCE_S = 0.5
"""A peer is lost when it has not answered for this long."""
LEASE_S = 5
BACKOFF_S = (0, 1, 0, 2, 0, 8)
"""The delays of successive takeovers in the manner "back-off"."""


def read_leader() -> tuple[str, int]:
    """Return the leader, and the number of changes of leader so far."""
    with suppress(FileNotFoundError):
        name, term = (SHARED / "leader").read_text().split()
        return name, int(term)
    return "n0", 0


def make_leader(name: str) -> None:
    draft = SHARED / f"leader.{NAME}"
    draft.write_text(f"{name} {read_leader()[1] + 1}")
    draft.replace(SHARED / "leader")


class Data:
    """The registers.  No lock guards them, since a paused node could hold it."""

    def __init__(self) -> None:
        self._writer = os.open(SHARED / "calls", os.O_WRONLY | os.O_APPEND | os.O_CREAT)
        self._reader = (SHARED / "calls").open("rb")
        self._values: dict[str, object] = {}

    def execute(self, request: list[Any]) -> object:
        """Append ``request``, apply all calls up to it, and return the key's previous value."""
        own_id = uuid.uuid4().hex
        os.write(self._writer, json.dumps([own_id, *request]).encode() + b"\n")
        while True:
            call_id, function, key, *values = json.loads(self._reader.readline())
            previous = self._values.get(key)
            if function == "write" or (function == "cas" and previous == values[0]):
                self._values[key] = values[-1]
            if call_id == own_id:
                return previous


class Node:
    def __init__(self, manner: str, peers: dict[str, str]) -> None:
        self.manner = manner
        self.peers = peers
        self.data = Data()
        self.answered_at = dict.fromkeys(peers, time.monotonic())
        self.greeted_at = dict.fromkeys(peers, 0.0)
        self.lost_by: dict[str, list[str]] = {peer: [] for peer in peers}
        """The nodes that each peer does not reach."""
        self.serves_from = 0.0

    def lost(self) -> list[str]:
        now = time.monotonic()
        return [peer for peer in self.peers if now - self.answered_at[peer] > SILENCE_S]

    async def greet(self, peer: str) -> None:
        host, port = self.peers[peer].split(":")
        while True:
            with suppress(OSError, ValueError):
                async with asyncio.timeout(SILENCE_S / 2):
                    reader, writer = await asyncio.open_connection(host, port)
                try:
                    while True:
                        writer.write(json.dumps(["hello", NAME]).encode() + b"\n")
                        line = await asyncio.wait_for(reader.readline(), SILENCE_S / 2)
                        self.lost_by[peer] = json.loads(line)
                        self.answered_at[peer] = time.monotonic()
                        await asyncio.sleep(0.05)
                finally:
                    writer.close()
            await asyncio.sleep(0.05)

    async def watch_leader(self) -> None:
        ticks_without_leader = 0
        while True:
            await asyncio.sleep(0.1)
            self.publish_state()
            leader, term = read_leader()
            ticks_without_leader = ticks_without_leader + 1 if self.may_replace(leader) else 0
            delay_s = BACKOFF_S[term % len(BACKOFF_S)] if self.manner == "back-off" else 0
            if ticks_without_leader > 1 + 10 * delay_s:
                make_leader(NAME)
                self.serves_from = time.monotonic() + (LEASE_S if self.manner == "lease" else 0)

    def publish_state(self) -> None:
        """Tell the others, past the network, that this node runs and whether it is greeted."""
        is_greeted = time.monotonic() - max(self.greeted_at.values()) < SILENCE_S
        draft = SHARED / f"{NAME}.draft"
        draft.write_text(json.dumps([os.getpid(), is_greeted]))
        draft.replace(SHARED / f"{NAME}.state")

    def may_replace(self, leader: str) -> bool:
        lost = self.lost()
        if leader not in lost or self.manner in ("manual", "shards", "broker"):
            return False
        supporters = [
            peer for peer in self.peers if peer not in lost and leader in self.lost_by[peer]
        ]
        if not supporters or min(supporters) < NAME:
            return False
        return self.manner != f"stalls-after-{self.way_of_loss(leader)}"

    def way_of_loss(self, leader: str) -> str:
        state = SHARED / f"{leader}.state"
        if not state.exists():
            return "start"
        pid, is_greeted = json.loads(state.read_text())
        if not Path(f"/proc/{pid}").exists():
            return "kill"
        if (SHARED / f"{NAME}.state").stat().st_mtime - state.stat().st_mtime > SILENCE_S / 2:
            return "pause"
        greets_us = time.monotonic() - self.greeted_at[leader] < SILENCE_S
        return "one-way-cut" if is_greeted or greets_us else "isolation"

    def answer(self, request: list[Any]) -> object:
        match request:
            case ["hello", peer]:
                self.greeted_at[peer] = time.monotonic()
                return self.lost()
            case ["take-over"]:
                make_leader(NAME)
                if self.manner == "stalls-after-transfer":
                    self.serves_from = float("inf")
                return ["ok", None]
            case _ if self.serves(request[1]):
                return ["ok", self.data.execute(request)]
            case _:
                return ["refused", read_leader()[0]]

    def serves(self, key: str) -> bool:
        lost = self.lost()
        if self.manner == "shards":
            # Every call needs n0, which has the directory of shards, and the owner of its key.
            return not {"n0", f"n{sum(key.encode()) % 3}"} & set(lost)
        if len(lost) == len(self.peers):
            return False
        return read_leader()[0] == NAME and time.monotonic() >= self.serves_from

    async def converse(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(OSError, ValueError):
            async for line in reader:
                writer.write(json.dumps(self.answer(json.loads(line))).encode() + b"\n")
        writer.close()

    async def run(self, port: int) -> None:
        await asyncio.start_server(self.converse, "127.0.0.1", port, backlog=200)
        await asyncio.gather(self.watch_leader(), *map(self.greet, self.peers))


def write_own_file() -> None:
    """Write and sync a file in this node's directory, again and again.

    If a node wrote only outside of it during a run, Hearsay would report that disk faults cannot
    reach it.
    """
    while True:
        with suppress(OSError), Path("pid").open("w") as file:
            print(os.getpid(), file=file, flush=True)
            os.fsync(file.fileno())
        time.sleep(0.5)


if __name__ == "__main__":
    threading.Thread(target=write_own_file, daemon=True).start()
    addresses = dict(argument.split("=") for argument in sys.argv[3:])
    asyncio.run(Node(sys.argv[2], addresses).run(int(sys.argv[1])))
