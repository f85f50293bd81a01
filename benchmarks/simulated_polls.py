"""Poll the nodes of a simulated cluster, as irregularly and carelessly as real ones."""

from __future__ import annotations

import random
from collections.abc import Iterator
from typing import Final

from msgspec import structs

from hearsay.base.names import NodeId
from hearsay.base.units import MS, Nanos
from hearsay.checker.raft.polls.polls import FINAL_POLLING_MAX_NS, SuspectedViolations
from hearsay.histories.cluster.poll import (
    LogEntry,
    LogPoll,
    NodePoll,
    Status,
    StatusPoll,
    diff_logs,
)
from hearsay.system_under_test.gossip_raft.core.log.digest import entry_digest, image_digest
from hearsay.system_under_test.gossip_raft.core.node import Node
from hearsay.system_under_test.gossip_raft.core.types import Entry
from hearsay.system_under_test.gossip_raft.simulation.cluster import SimulatedCluster
from hearsay.system_under_test.gossip_raft.simulation.process import SimulatedProcess

INTERVALS_MS: Final = (20, 100, 100, 100, 100, 100, 100, 300)
ANSWERS_MS: Final = (0, 1, 1, 2, 5, 50)
"""The times between two rounds of questions, and those that an answer takes; one is drawn."""

TORN_FIELDS: Final = ("term", "role", "commit_index", "applied_index", "digest")
LOG_CHANCE: Final = 0.2
LOSS_CHANCE: Final = 0.05


class SimulatedPolling:
    """Collects ``polls`` without changing the run: give ``begin`` to ``simulate`` as ``observe``.

    Each answer is torn: one part is read when the node is asked, and the rest when it answers.
    """

    def __init__(self, rng: random.Random) -> None:
        self.polls: list[NodePoll] = []
        self._rng = rng
        self._suspected = SuspectedViolations()
        self._incarnations: dict[NodeId, list[SimulatedProcess]] = {}
        self._logs: dict[NodeId, list[LogEntry]] = {}
        self._entries: dict[int, tuple[Entry, LogEntry]] = {}
        self._digests: dict[tuple[Node, int], int] = {}
        """The digests of entries (by their identity) and of states, to compute each only once."""

    def begin(self, cluster: SimulatedCluster) -> None:
        self._cluster = cluster

        def resume(follower: Iterator[int]) -> None:
            cluster.scheduler.call_at(cluster.scheduler.now + next(follower) * MS, resume, follower)

        for node in cluster.nodes:
            resume(self._follow(cluster, node))

    def await_rest(self) -> None:
        """Go on polling after the run while answers look wrong, as a live run does."""
        scheduler = self._cluster.scheduler
        deadline = scheduler.now + FINAL_POLLING_MAX_NS
        while self._suspected.exist() and scheduler.now < deadline:
            scheduler.run_for(max(INTERVALS_MS) * MS)

    def _follow(self, cluster: SimulatedCluster, name: NodeId) -> Iterator[int]:
        """Poll a node for ever; yield the milliseconds to wait before going on."""
        while True:
            yield self._rng.choice(INTERVALS_MS)
            yield from self._poll(cluster, name, for_log=False)
            if self._rng.random() < LOG_CHANCE:
                yield from self._poll(cluster, name, for_log=True)
                yield from self._poll(cluster, name, for_log=False)

    def _poll(self, cluster: SimulatedCluster, name: NodeId, *, for_log: bool) -> Iterator[int]:
        process, requested = cluster.processes[name], Nanos(cluster.scheduler.now)
        if not _answers(process):
            return
        early = self._log(process.node) if for_log else self._status(process.node)
        yield self._rng.choice(ANSWERS_MS)
        if not _answers(process) or self._rng.random() < LOSS_CHANCE:
            return
        incarnations = self._incarnations.setdefault(name, [])
        if process not in incarnations:
            incarnations.append(process)
        now = Nanos(cluster.scheduler.now)
        poll: NodePoll
        if isinstance(early, Status):
            stale = {f: getattr(early, f) for f in self._rng.sample(TORN_FIELDS, 2)}
            status = structs.replace(self._status(process.node), **stale)
            self._suspected.record_status(name, status)
            poll = StatusPoll(
                node=name,
                incarnation=len(incarnations),
                requested=requested,
                answered=now,
                status=status,
            )
        else:
            head = early[: self._rng.randint(0, len(early))]
            tail = [e for e in self._log(process.node) if not head or e.index > head[-1].index]
            kept, added = diff_logs(self._logs.get(name, ()), head + tail)
            self._logs[name] = head + tail
            self._suspected.record_log(name, head + tail)
            poll = LogPoll(
                node=name,
                incarnation=len(incarnations),
                requested=requested,
                answered=now,
                kept=kept,
                added=added,
            )
        self.polls.append(poll)

    def _status(self, node: Node) -> Status:
        status = node.status
        if (state := (node, status.applied)) not in self._digests:
            self._digests[state] = image_digest(node.image)
        return Status(
            term=status.term,
            role=status.role,
            commit_index=status.commit.index,
            applied_index=status.applied,
            digest=self._digests[state],
        )

    def _log(self, node: Node) -> list[LogEntry]:
        for entry in (log := node.log):
            if id(entry) not in self._entries:
                digest = entry_digest(entry)
                self._entries[id(entry)] = entry, LogEntry(entry.index, entry.term, digest)
        return [self._entries[id(entry)][1] for entry in log]


def _answers(process: SimulatedProcess) -> bool:
    return process.alive and not process.paused
