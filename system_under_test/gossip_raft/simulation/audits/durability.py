"""Audit that a node could be restarted from its files at any moment, and would be the same."""

from __future__ import annotations

import random
from collections.abc import Callable, Hashable
from string import digits
from typing import Final, NamedTuple

from hearsay.base.units import SECOND, Nanos
from hearsay.nemesis.conditions import Tearing
from hearsay.system_under_test.gossip_raft.core.config import NodeConfig
from hearsay.system_under_test.gossip_raft.core.log.durable_log import Owner
from hearsay.system_under_test.gossip_raft.core.log.image import MalformedImage
from hearsay.system_under_test.gossip_raft.core.node import Node
from hearsay.system_under_test.gossip_raft.core.ready import Persist, Ready
from hearsay.system_under_test.gossip_raft.core.state import NodeState
from hearsay.system_under_test.gossip_raft.core.types import (
    ORIGIN,
    DurableState,
    InvariantViolation,
    SetMembership,
)
from hearsay.system_under_test.gossip_raft.runtime.disk.storage import (
    DISK_FULL_RETRY_S,
    DataDirectory,
)
from hearsay.system_under_test.gossip_raft.runtime.errors import StorageError
from hearsay.system_under_test.gossip_raft.simulation.audits.auditor import Auditor, DiskStates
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

_WITHOUT_DIGITS: Final = str.maketrans("", "", digits)


class _WriteKind(NamedTuple):
    """What a write changes. Each rare kind of write gets trial restarts of its own."""

    changes_incarnation_or_recovery: bool
    casts_vote: bool
    truncates: bool
    has_snapshot: bool
    compacts: bool
    appends: bool
    changes_membership: bool


class DurabilityAudit:
    """The audits of one process's disk.

    They form a chain: the node equals the sum of its writes, the files hold that sum whenever a
    write has ended, and no message leaves before then. A trial restart is costly, so it is made
    only when ``Auditor.count_and_sample`` says so for the kind of write and the disk's state.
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
        self._previous_write_kind: _WriteKind | None = None
        self._last_write_kind: _WriteKind | None = None
        self._intervals_with_room: set[int] = set()
        """The heartbeat intervals in which the node could have noticed that there is room again."""

    def on_boot(self, found: DurableState) -> None:
        on_disk, node = self._auditor.on_disk, self._config.id
        is_rebuilt = self._disk.is_damaged and found.hard.recovering and not found.log
        if not is_rebuilt and not on_disk[node].allow(found):
            problem = difference(on_disk[node].durable, found, "state")
            raise Broken(
                Audit.FILES_HOLD_WRITES, f"restarted, and did not find its writes: {problem}"
            )
        on_disk[node] = DiskStates(found)

    def on_ready(self, view: NodeView, ready: Ready) -> None:
        """Audit that the node equals the sum of its writes, if it writes or sends anything."""
        state, written = view.node.state, view.durable
        if ready.persist is not None:
            self._previous_write_kind = self._last_write_kind
            self._last_write_kind = _kind_of(ready.persist, written)
            written = ready.persist.applied_to(written)
            self._auditor.on_disk[state.id] = DiskStates(view.durable, being_written=written)
        elif not ready.messages:
            return

        in_memory, on_disk = _in_memory(state, written.hard.commit), _on_disk(written)
        if in_memory != on_disk:
            problem = difference(in_memory, on_disk, "node")
            raise Broken(Audit.DURABLE_BEFORE_SENT, f"goes on, although on its disk {problem}")

        situation = ("restart", self._previous_write_kind, self._last_write_kind)
        if ready.persist is not None and self._auditor.count_and_sample(situation):
            self._compare_restarted(view.node, written)

    def on_persisted(self, view: NodeView) -> None:
        """Audit that the write which has just ended would survive a power loss."""
        on_disk, node = self._auditor.on_disk, self._config.id
        view.durable = on_disk[node].being_written or on_disk[node].durable
        on_disk[node] = DiskStates(view.durable)
        if self._files.has_failed:
            raise Broken(
                Audit.DISK_ERRORS, "treated a write as durable, although its disk has failed"
            )

        has_background_job = self._loop.job is not None
        write_kinds = (self._previous_write_kind, self._last_write_kind)
        situation = ("files", write_kinds, has_background_job, self._disk_state())
        if self._auditor.count_and_sample(situation):
            audit = Audit.FILES_HOLD_WRITES
            prefix = "treated a write as durable, but after a power loss"
            self._try_restart(audit, prefix, torn=False, survives=lambda _: False)
            if self._unsynced_file_kinds():
                self._try_restart(audit, prefix, torn=True, survives=self._by_chance)

    def on_message_sent(self) -> None:
        if self._auditor.on_disk[self._config.id].being_written is not None:
            raise Broken(Audit.DURABLE_BEFORE_SENT, "sent a message before its write had ended")

    def on_rename_or_removal(self, name: str) -> None:
        """Audit that a restart would succeed after a rename to ``name``, or after its removal."""
        situation = (_file_kind(name), self._last_write_kind, self._disk_state())
        if not self._disk.is_damaged and self._auditor.count_and_sample(situation):
            audit = Audit.RESTART_SUCCEEDS
            last = self._files.directory.unsynced[-1]
            action = "renamed a file to" if last.new else "removed"
            prefix = f"{action} {name}, and after a power loss"
            # In the first trial, this change alone survives of all that are not synced.
            self._try_restart(audit, prefix, torn=False, survives=lambda change: change is last)
            self._try_restart(audit, prefix, torn=True, survives=self._by_chance)

    def on_tick(self, view: NodeView) -> None:
        """Audit that the node notices when its disk has room again."""
        state, interval_ns = view.node.state, self._config.heartbeat_interval_ns
        is_still_full = self._disk.room_bytes is not None
        may_be_retrying = self._loop.job is not None
        must_wait = self._files.lacks_space and (is_still_full or may_be_retrying)
        believes_full = state.disk_is_full or self._files.lacks_space
        if must_wait or not believes_full:
            self._intervals_with_room.clear()
            return

        # Count the intervals with a tick, so that the time of a pause does not count.
        self._intervals_with_room.add(state.now // interval_ns)
        waited_ns = len(self._intervals_with_room) * interval_ns
        allowed_ns = 2 * DISK_FULL_RETRY_S * SECOND + 3 * interval_ns  # This is a generous guess.
        if waited_ns > allowed_ns:
            raise Broken(Audit.DISK_ERRORS, "has not noticed that its disk has room again")

    def _disk_state(self) -> Hashable:
        return self._files.lacks_space, self._unsynced_file_kinds()

    def _unsynced_file_kinds(self) -> tuple[str, ...]:
        """Return the kinds of the files whose contents or names a power loss could change."""
        directory = self._files.directory
        names = [name for name, file in directory.files.items() if not file.is_synced]
        names += (f"{change.old}>{change.new}" for change in directory.unsynced)
        return tuple(sorted(set(map(_file_kind, names))))

    def _by_chance(self, change: NameChange) -> bool:
        del change
        return self._rng.random() < 0.5

    def _try_restart(
        self,
        audit: Audit,
        problem_prefix: str,
        torn: Tearing,
        survives: Callable[[NameChange], bool],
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
            raise Broken(audit, f"{problem_prefix} it could not start: {error}") from error
        if not auditor.on_disk[node].allow(found):
            problem = difference(auditor.on_disk[node].durable, found, "state")
            raise Broken(audit, f"{problem_prefix} it would find that {problem}")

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
        is_committed = auditor.is_committed(restarted.state.commit_point)
        expected["commit point"] = "committed"
        found["commit point"] = "committed" if is_committed else "not committed"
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


def _in_memory(state: NodeState, stored_commit: int) -> dict[str, object]:
    """Return the parts of a running node that must be on its disk, as ``_on_disk`` names them."""
    return {
        "incarnation": state.incarnation,
        "term": state.term,
        "vote": state.vote,
        "recovering": state.recovering,
        "recovery term": state.recovery_term,
        "first position": state.log.base,
        "last position": state.log.last,
        "snapshot": state.snapshot,
        # The stored commit index may lag behind the one in memory, but must not lead.
        "commit index": min(state.known_commit_index, stored_commit),
    }


def _on_disk(written: DurableState) -> dict[str, object]:
    hard, log = written.hard, written.log
    return {
        "incarnation": hard.incarnation,
        "term": hard.term,
        "vote": hard.vote,
        "recovering": hard.recovering,
        "recovery term": hard.abstains,
        "first position": written.base,
        "last position": (log[-1].term, log[-1].index) if log else written.base,
        "snapshot": written.snapshot,
        "commit index": hard.commit,
    }


def _kind_of(persist: Persist, before: DurableState) -> _WriteKind:
    hard, old = persist.hard, before.hard
    commands = (command for entry in persist.entries for command in entry.commands)
    return _WriteKind(
        changes_incarnation_or_recovery=(hard.incarnation, hard.recovering, hard.abstains)
        != (old.incarnation, old.recovering, old.abstains),
        casts_vote=hard.vote is not None and (hard.term, hard.vote) != (old.term, old.vote),
        truncates=persist.truncate_from is not None,
        has_snapshot=persist.snapshot is not None,
        compacts=persist.compact_to is not None,
        appends=bool(persist.entries),
        changes_membership=any(type(command) is SetMembership for command in commands),
    )


def _file_kind(name: str) -> str:
    """Return ``name`` without digits, so that all snapshot files count as one kind."""
    return name.translate(_WITHOUT_DIGITS)
