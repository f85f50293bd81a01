"""A live cluster whose nodes are killed again and again; one disk is damaged and one is lost.

``nox -s stress -- endurance`` runs it for 2 minutes. 16 clients write all the time. Every second a
random node is killed (SIGKILL), even if it is just starting, and started again at once. Once, a
stopped follower's log is damaged, and once another's is lost. In the end no acknowledged write may
be missing, every invariant must hold, and all nodes must have the same log.
"""

from __future__ import annotations

import argparse
import asyncio
import random
import sys
import tempfile
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import TypeAlias

from hearsay.base.exit_codes import ExitCode
from hearsay.base.names import NodeId
from hearsay.base.wall_clock import RunClock, deadline_after, pause
from hearsay.checker.interface.base import Budget
from hearsay.checker.raft.invariants import check_traces
from hearsay.checker.verdicts.verdict import Verdict
from hearsay.histories.journal.journal import read_trace
from hearsay.store.verdict_file import exit_code_of, verdict_message
from hearsay.system_under_test.gossip_raft.core.client_session import CallAnswered, Execute
from hearsay.system_under_test.gossip_raft.core.messages import Status
from hearsay.system_under_test.gossip_raft.core.types import Put
from hearsay.system_under_test.programs.processes.errors import ProcessFailed
from tests.system_under_test.gossip_raft.runtime.live import LiveCluster, live_cluster

CLIENTS = 16
BETWEEN_KILLS_S = 1.0
SETTLE_S = 60.0
KEYS_AT_ONCE = 200
COMPACTING = {"snapshot_entries_max": 500, "log_keep": 100}
Damage: TypeAlias = Callable[[Path, random.Random], None]
KEPT_BY_WIPE = frozenset({"trace.jsonl", "server.log", "lock", "cluster-configuration.json"})


@dataclass(frozen=True, slots=True, kw_only=True)
class Endured:
    """The result of an endurance run.

    Attributes:
        kills: The number of times that a node was killed.
        starting: The number of kills that hit a node while it was still starting up.
        seconds: The time for which nodes were being killed.
        deaths: Nodes that died without being killed: there must be none.
        damaged, wiped: The node whose log was damaged, and the one whose log was deleted.
        missing: Keys whose write was acknowledged, but is gone.
    """

    acknowledged: int
    kills: int
    starting: int
    seconds: float
    deaths: tuple[str, ...]
    damaged: str
    wiped: str
    missing: tuple[str, ...]
    disagreement: str | None
    verdict: Verdict


async def endure(directory: Path, seconds: float, seed: int) -> Endured:
    """Kill nodes and damage disks of a live cluster for ``seconds``, while clients write to it.

    ``seed`` determines which nodes are killed, but not exactly when.
    """
    async with live_cluster(directory, timing=COMPACTING) as cluster:
        acknowledged: dict[str, int] = {}
        stopped = asyncio.Event()
        writers = [
            asyncio.create_task(_write(cluster, number, acknowledged, stopped))
            for number in range(CLIENTS)
        ]
        killer = Killer(cluster, random.Random(seed))
        damaged, wiped = await killer.run(seconds, (_damage, _wipe))
        stopped.set()
        await asyncio.gather(*writers)
        disagreement = await _settle(cluster)
        missing = await _missing(cluster, acknowledged)
        traces = {
            str(node): read_trace(directory / node / "trace.jsonl").events
            for node in cluster.addresses
        }
        verdict = check_traces(traces, budget=Budget())
    return Endured(
        acknowledged=len(acknowledged),
        kills=killer.kills,
        starting=killer.starting,
        seconds=killer.seconds,
        deaths=tuple(str(cluster.deaths.get_nowait()) for _ in range(cluster.deaths.qsize())),
        damaged=damaged,
        wiped=wiped,
        missing=missing,
        disagreement=disagreement,
        verdict=verdict,
    )


async def _write(
    cluster: LiveCluster, number: int, acknowledged: dict[str, int], stopped: asyncio.Event
) -> None:
    """Write one new key after the other; replace the client if it timed out."""
    contacts = tuple(cluster.addresses)
    client = cluster.client(contacts[number % len(contacts)])
    value = 0
    while not stopped.is_set():
        value += 1
        key = f"{number}-{value}"
        if isinstance(await client.call(Execute((Put(key, value),))), CallAnswered):
            acknowledged[key] = value
        if client.dead:
            await client.close()
            client = cluster.client(contacts[value % len(contacts)])
    await client.close()


class Killer:
    """Kills a random node every second, whatever it is doing, and starts it again."""

    def __init__(self, cluster: LiveCluster, rng: random.Random) -> None:
        self._cluster = cluster
        self._rng = rng
        self._nodes = cluster.processes.nodes
        self._coming: dict[NodeId, asyncio.Task[object]] = {}
        self._struck: NodeId | None = None
        self._killing = asyncio.Lock()
        self._damage: list[NodeId] = []
        self.kills = self.starting = 0
        self.seconds = 0.0

    async def run(self, seconds: float, strikes: Sequence[Damage]) -> tuple[str, ...]:
        """Kill and restart nodes for ``seconds``, and damage disks meanwhile.

        Each function in ``strikes`` damages the disk of one node. At the end, wait until all nodes
        serve again, and return the names of the damaged ones.
        """
        clock = RunClock()
        waiting = [
            (seconds * n / (len(strikes) + 1), damage) for n, damage in enumerate(strikes, 1)
        ]
        striking: list[asyncio.Task[str]] = []
        while clock.now() / 1e9 < seconds:
            if waiting and waiting[0][0] <= clock.now() / 1e9:
                await asyncio.gather(*striking)
                striking.append(asyncio.create_task(self._strike(waiting.pop(0)[1])))
            async with self._killing:
                victims = [node for node in self._nodes if node != self._struck]
                await self._kill(self._rng.choice(victims))
            await pause(self.kills * BETWEEN_KILLS_S - clock.now() / 1e9)
        self.seconds = clock.now() / 1e9
        struck = await asyncio.gather(*striking)
        await asyncio.gather(*self._coming.values())
        return tuple(struck)

    async def _kill(self, name: NodeId, *, restart: bool = True) -> None:
        """Kill a node, and by default start it again in the background.

        If its previous start had already failed before this kill, raise that ``ProcessFailed``.
        """
        node, coming = self._nodes[name], self._coming.pop(name, None)
        was_starting = coming is not None and not coming.done()
        await node.kill()
        if coming is not None:
            try:
                await coming
            except ProcessFailed:
                if not was_starting:
                    raise
            await node.kill()  # The start may have continued after the first kill.
        self.kills += 1
        self.starting += was_starting
        if restart:
            self._coming[name] = asyncio.create_task(node.start())

    async def _strike(self, damage: Damage) -> str:
        """Stop a follower that was not damaged before, damage its disk, and return its name.

        The node must refuse to start on that disk, and is then started with ``rebuild``. Until then
        the random kills spare it. Return only when it has recovered and may vote again, because a
        cluster of three cannot survive two lost disks.
        """
        name = await self._follower()
        node = self._nodes[name]
        async with self._killing:
            self._struck = name
            await self._kill(name, restart=False)
        damage(node.spec.directory, self._rng)
        self._damage.append(name)
        try:
            await node.start()
        except ProcessFailed:
            await node.start(rebuild=True)
        else:
            raise AssertionError(f"{name} serves from a disk that is not as it left it")
        self._struck = None
        over = deadline_after(SETTLE_S)
        while await self._is_recovering(name):
            assert not over(), f"{name} does not find back"
            await pause(0.1)
        return name

    async def _is_recovering(self, name: NodeId) -> bool:
        status = (await self._cluster.statuses()).get(name)
        records = () if status is None else status.records
        return all(record.recovering for record in records if record.node == name)

    async def _follower(self) -> NodeId:
        over = deadline_after(SETTLE_S)
        while not over():
            statuses = await self._cluster.statuses()
            followers = [node for node, status in statuses.items() if status.role == "follower"]
            if others := [node for node in followers if node not in self._damage]:
                return self._rng.choice(others)
        raise AssertionError("nobody follows that is not yet hurt")


def _damage(directory: Path, rng: random.Random) -> None:
    """Flip a bit in a node's log file: in the first half, so it cannot pass for a torn write."""
    wal = directory / "wal.log"
    data = bytearray(wal.read_bytes())
    data[rng.randrange(len(data) // 2)] ^= 1 << rng.randrange(8)
    wal.write_bytes(data)


def _wipe(directory: Path, _rng: random.Random) -> None:
    """Delete a node's log and snapshots; its trace stays for the checkers."""
    for path in directory.iterdir():
        if path.name not in KEPT_BY_WIPE and path.name != "identity":
            path.unlink()


async def _settle(cluster: LiveCluster) -> str | None:
    over = deadline_after(SETTLE_S)
    while True:
        statuses = await cluster.statuses()
        if len(statuses) == len(cluster.addresses) and _agree(statuses):
            return None
        if over():
            return (
                f"{ {node: (s.role, s.last, s.commit, s.applied) for node, s in statuses.items()} }"
            )
        await pause(0.1)


def _agree(statuses: Mapping[NodeId, Status]) -> bool:
    first, *others = statuses.values()
    return first.last == first.commit and all(
        (one.last, one.commit, one.applied) == (first.last, first.commit, first.applied)
        for one in others
    )


async def _missing(cluster: LiveCluster, acknowledged: Mapping[str, int]) -> tuple[str, ...]:
    keys = tuple(acknowledged)
    missing: list[str] = []
    for start in range(0, len(keys), KEYS_AT_ONCE):
        requested = keys[start : start + KEYS_AT_ONCE]
        found = await cluster.read(*requested)
        missing += [
            k for k, value in zip(requested, found, strict=True) if value != acknowledged[k]
        ]
    return tuple(missing)


def main() -> ExitCode:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=120.0)
    parser.add_argument("--seed", type=int, default=1)
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory:
        endured = asyncio.run(endure(Path(directory), arguments.seconds, arguments.seed))
    sys.stdout.write(
        f"seed {arguments.seed}: {endured.acknowledged:,} writes acknowledged,"
        f" {endured.kills} kills in {endured.seconds:.0f} s ({endured.starting} amid a start),"
        f" {len(endured.deaths)} other deaths, {endured.damaged} damaged, {endured.wiped} robbed;"
        f" {len(endured.missing)} missing {endured.missing[:5]};"
        f" {endured.disagreement or 'all nodes have the same log'};"
        f" {verdict_message(endured.verdict)}\n"
    )
    if endured.missing or endured.deaths or endured.disagreement is not None:
        return ExitCode.INVALID
    return exit_code_of(endured.verdict)


if __name__ == "__main__":
    sys.exit(main())
