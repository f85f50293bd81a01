"""Audit that a node could be restarted from its files at any moment, and would be the same."""

from __future__ import annotations

import random
from collections.abc import Callable, Hashable
from dataclasses import replace
from itertools import chain
from string import digits
from typing import Final

from hearsay.base.units import SECOND, Nanos
from hearsay.nemesis.conditions import Tearing
from hearsay.system_under_test.gossip_raft.core.config import NodeConfig
from hearsay.system_under_test.gossip_raft.core.log.durable_log import Owner
from hearsay.system_under_test.gossip_raft.core.log.image import MalformedImage
from hearsay.system_under_test.gossip_raft.core.node import Node
from hearsay.system_under_test.gossip_raft.core.ready import Persist, Ready
from hearsay.system_under_test.gossip_raft.core.types import (
    ORIGIN,
    DurableState,
    InvariantViolation,
    SetMembership,
)
from hearsay.system_under_test.gossip_raft.runtime.disk.storage import RETRY_S, DataDirectory
from hearsay.system_under_test.gossip_raft.runtime.errors import StorageError
from hearsay.system_under_test.gossip_raft.simulation.audits.auditor import Auditor
from hearsay.system_under_test.gossip_raft.simulation.audits.catalogue import Audit, Broken
from hearsay.system_under_test.gossip_raft.simulation.audits.differences import difference
from hearsay.system_under_test.gossip_raft.simulation.audits.node_audit import NodeView
from hearsay.system_under_test.gossip_raft.simulation.clock import SimulatedClock
from hearsay.system_under_test.gossip_raft.simulation.disk import (
    FaultyFiles,
    SimulatedDisk,
)
from hearsay.system_under_test.gossip_raft.simulation.files import (
    DATA_DIRECTORY,
    MemoryFiles,
    NameChange,
)
from hearsay.system_under_test.gossip_raft.simulation.loop import SimulatedLoop

_STORED: Final = (
    *("incarnation", "term", "vote", "recovering", "recovery term"),
    *("first position", "last position", "snapshot", "commit index"),
)
"""The names of the values that ``DurabilityAudit.on_ready`` compares, in its order."""
_WITHOUT_DIGITS: Final = str.maketrans("", "", digits)


class DurabilityAudit:
    """The audits of one process's disk.

    They form a chain: the node equals the sum of its writes, the files hold that sum whenever a
    write has ended, and no message leaves before then. A trial restart is costly, so it is made
    only when ``Auditor.is_due`` says so for the kind of the write and the state of the disk.
    """

    def __init__(
        self,
        auditor: Auditor,
        config: NodeConfig,
        disk: SimulatedDisk,
        files: FaultyFiles,
        loop: SimulatedLoop,
    ) -> None:
        self._auditor = auditor
        self._config = config
        self._disk = disk
        self._files = files
        self._loop = loop
        self._rng = random.Random(auditor.scheduler.now)
        self._writes: tuple[Hashable, Hashable] = (None, None)
        """The kinds of the last two writes."""
        self._roomy_intervals: set[int] = set()
        """The heartbeat intervals in which the node could have noticed that there is room again."""

    def on_boot(self, found: DurableState) -> None:
        on_disk, node = self._auditor.on_disk, self._config.id
        is_rebuilt = self._disk.is_damaged and found.hard.recovering and not found.log
        if not is_rebuilt and found not in on_disk[node]:
            problem = difference(on_disk[node][0], found, "state")
            raise Broken(
                Audit.FILES_HOLD_WRITES, f"restarted, and did not find its writes: {problem}"
            )
        on_disk[node] = (found,)

    def on_ready(self, view: NodeView, ready: Ready) -> None:
        """Audit that the node equals the sum of its writes, if it writes or sends anything."""
        state, written = view.node.state, view.durable
        if ready.persist is not None:
            self._writes = (self._writes[1], _kind_of(ready.persist, written))
            written = ready.persist.applied_to(written)
            self._auditor.on_disk[state.id] = (view.durable, written)
        elif not ready.messages:
            return

        hard = written.hard
        last = (written.log[-1].term, written.log[-1].index) if written.log else written.base
        running = (
            (state.incarnation, state.term, state.vote, state.recovering, state.recovery_term),
            (
                state.log.base,
                state.log.last,
                state.snapshot,
                # The stored commit index may lag behind the one in memory, but must not lead.
                min(state.known_commit_index, hard.commit),
            ),
        )
        stored = (
            (hard.incarnation, hard.term, hard.vote, hard.recovering, hard.abstains),
            (written.base, last, written.snapshot, hard.commit),
        )
        if running != stored:
            in_memory = dict(zip(_STORED, chain(*running), strict=True))
            on_disk = dict(zip(_STORED, chain(*stored), strict=True))
            problem = difference(in_memory, on_disk, "node")
            raise Broken(Audit.DURABLE_BEFORE_SENT, f"goes on, although on its disk {problem}")

        if ready.persist is not None and self._auditor.is_due(("restart", self._writes)):
            self._compare_restarted(view.node, written)

    def on_persisted(self, view: NodeView) -> None:
        """Audit that the write which has just ended would survive a power loss."""
        on_disk, node = self._auditor.on_disk, self._config.id
        view.durable = on_disk[node][-1]
        on_disk[node] = (view.durable,)
        if self._files.has_failed:
            raise Broken(
                Audit.DISK_ERRORS, "treated a write as durable, although its disk has failed"
            )
        is_writing = self._loop.job is not None
        if self._auditor.is_due(("files", self._writes, is_writing, self._disk_state())):
            when = "treated a write as durable, but after a power loss"
            self._try_restart(Audit.FILES_HOLD_WRITES, when, torn=False, survives=lambda _: False)
            if self._unsynced():
                self._try_restart(
                    Audit.FILES_HOLD_WRITES, when, torn=True, survives=self._by_chance
                )

    def on_leave(self) -> None:
        # During a write, ``on_disk`` has both the old and the new state.
        is_writing = len(self._auditor.on_disk[self._config.id]) > 1
        if is_writing:
            raise Broken(Audit.DURABLE_BEFORE_SENT, "sent a message before its write had ended")

    def on_name_lost(self, name: str) -> None:
        """Audit that a restart would succeed after a rename to ``name``, or after its removal."""
        situation = (name.translate(_WITHOUT_DIGITS), self._writes[1], self._disk_state())
        if not self._disk.is_damaged and self._auditor.is_due(situation):
            # In the first trial, this change alone survives of all that are not synced.
            last = self._files.directory.unsynced[-1]
            when = (
                f"{'renamed a file to' if last.new else 'removed'} {name}, and after a power loss"
            )
            self._try_restart(
                Audit.RESTART_SUCCEEDS, when, torn=False, survives=lambda change: change is last
            )
            self._try_restart(Audit.RESTART_SUCCEEDS, when, torn=True, survives=self._by_chance)

    def on_tick(self, view: NodeView) -> None:
        """Audit that the node notices when its disk has room again."""
        state, interval_ns = view.node.state, self._config.heartbeat_interval_ns
        if self._files.lacks_space and (self._disk.room_bytes is not None or self._loop.job):
            self._roomy_intervals.clear()  # The disk is still full, or a retry may be under way.
        elif state.disk_is_full or self._files.lacks_space:
            self._roomy_intervals.add(state.now // interval_ns)
            # The storage gets the time for two retries, and three intervals more.
            if (len(self._roomy_intervals) - 3) * interval_ns > 2 * RETRY_S * SECOND:
                raise Broken(Audit.DISK_ERRORS, "has not noticed that its disk has room again")
        else:
            self._roomy_intervals.clear()

    def _disk_state(self) -> Hashable:
        return self._files.lacks_space, self._unsynced()

    def _unsynced(self) -> tuple[str, ...]:
        """Return the kinds of the files whose contents or names a power loss could change."""
        directory = self._files.directory
        names = [name for name, file in directory.files.items() if not file.is_synced]
        names += (f"{change.old}>{change.new}" for change in directory.unsynced)
        return tuple(sorted({name.translate(_WITHOUT_DIGITS) for name in names}))

    def _by_chance(self, change: NameChange) -> bool:
        del change
        return self._rng.random() < 0.5

    def _try_restart(
        self, audit: Audit, when: str, torn: Tearing, survives: Callable[[NameChange], bool]
    ) -> None:
        """Load a copy of the files, as a power loss would leave them, with the real storage."""
        auditor, node = self._auditor, self._config.id
        left = self._files.directory.after_power_loss(self._rng, torn, survives)
        files = MemoryFiles(left).file_ops()
        directory = DataDirectory(DATA_DIRECTORY, files)
        owner = Owner(auditor.cluster, node)
        storage = auditor.parts.storage(
            directory, owner, lambda _: None, SimulatedClock(auditor.scheduler), files=files
        )
        try:
            found = storage.load()
        except StorageError as error:
            raise Broken(audit, f"{when} it could not start: {error}") from error
        if found not in auditor.on_disk[node]:
            problem = difference(auditor.on_disk[node][0], found, "state")
            raise Broken(audit, f"{when} it would find that {problem}")

    def _compare_restarted(self, running: Node, written: DurableState) -> None:
        auditor = self._auditor
        try:
            restarted = Node(
                self._config,
                written,
                self._rng,
                Nanos(0),
                auditor.parts.rules(),
                retention=auditor.limits.retention,
            )
        except (InvariantViolation, MalformedImage) as error:
            raise Broken(
                Audit.RESTART_IS_EQUAL, f"could not start from its writes: {error}"
            ) from error

        expected, found = _derived(running), _derived(restarted)
        if written.snapshot is not None:
            expected["state"] = auditor.states[written.snapshot.position.index]
            found["state"] = restarted.machine.contents
        expected["incarnation"] = running.state.incarnation + 1
        # These two words only make the comparison below fail, with a readable message.
        if not auditor.is_committed(restarted.state.commit_point):
            expected["commit point"], found["commit point"] = "committed", "not committed"
        if found != expected:
            problem = difference(expected, found, "node")
            raise Broken(
                Audit.RESTART_IS_EQUAL, f"would have another state after a restart: {problem}"
            )


def _derived(node: Node) -> dict[str, object]:
    """Return what a node reads from its disk or derives from that, apart from its state machine."""
    state, log = node.state, node.state.log
    snapshot_index = (ORIGIN if state.snapshot is None else state.snapshot.position).index
    return {
        "incarnation": state.incarnation,
        "term": state.term,
        "vote": state.vote,
        "recovering": state.recovering,
        "recovery term": state.recovery_term,
        "log": node.log,
        "positions": tuple(map(log.position_at, range(log.base.index, log.last.index + 1))),
        "term ends": log.term_ends,
        "bytes": log.bytes_after(log.base.index),
        "operations": log.operations_after(log.base.index),
        "membership": state.membership,
        "membership index": max(state.memberships.current_index, snapshot_index),
        "membership at the snapshot": state.memberships.at(snapshot_index),
        "peers": state.peers,
    }


def _kind_of(persist: Persist, before: DurableState) -> Hashable:
    """Return which parts of the durable state a write changes.

    The result is only a key, so that each rare kind of write gets trial restarts of its own.
    """
    hard, old = persist.hard, before.hard
    commands = (command for entry in persist.entries for command in entry.commands)
    return (
        replace(hard, commit=old.commit, term=old.term, vote=old.vote) != old,
        (hard.term, hard.vote) != (old.term, old.vote) and hard.vote is not None,
        persist.truncate_from is not None,
        persist.snapshot is not None,
        persist.compact_to is not None,
        bool(persist.entries),
        any(type(command) is SetMembership for command in commands),
    )
