"""The disk of one simulated machine; its content survives restarts of the node."""

from __future__ import annotations

import random
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from typing import Final, NoReturn

from hearsay.base.names import NodeId
from hearsay.base.units import MS
from hearsay.nemesis.conditions import DiskCondition, FailingSync, Full, ReadOnly, SlowToSync
from hearsay.nemesis.evidence import Evidence
from hearsay.system_under_test.gossip_raft.core.log.durable_log import (
    DamagedLog,
    Owner,
    Record,
    SnapshotName,
    recover,
    rewritten_records,
    state_after_disk_loss,
)
from hearsay.system_under_test.gossip_raft.core.ready import Persist
from hearsay.system_under_test.gossip_raft.core.types import (
    ORIGIN,
    DurableState,
    Entry,
    HardState,
    Incarnation,
    Snapshot,
)
from hearsay.system_under_test.gossip_raft.ports import SyncFailed
from hearsay.system_under_test.gossip_raft.simulation.scheduler import Scheduler

RETRY_NS: Final = 500 * MS
"""Time between two attempts to write to a full disk."""
INCARNATIONS_PER_REBUILD: Final = 1_000_000
"""After its n-th rebuild, a node has the incarnation ``n * INCARNATIONS_PER_REBUILD``.

No node restarts this many times, so the new incarnation exceeds all earlier ones.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class DiskOptions:
    """The behavior of simulated disks.

    Attributes:
        sync_min_ns, sync_max_ns: The shortest and longest time that a write and its sync take.
        survives: The probability that all of an unsynced write survives a kill, in the page cache.
        torn: The probability that such a write survives only in part. In all other cases it is
            lost.
        hiccup, hiccup_max_ns: The probability that a sync takes longer, and by how much at most.
    """

    sync_min_ns: int = 200_000
    sync_max_ns: int = 3 * MS
    survives: float = 0.4
    torn: float = 0.3
    hiccup: float = 0.0
    hiccup_max_ns: int = 4_000 * MS


class SimulatedDisk:
    """The durable content of a disk: one record for each ``Persist``, as in a write-ahead log.

    1. A write is durable when its sync completes, and not before.
    2. ``core.log.durable_log`` decides what a node finds when it starts, as for a live node.
    3. A write or sync that fails raises ``SyncFailed`` immediately. A failed sync leaves either the
       whole record or a damaged one. The damaged record looks like an unfinished last write (a
       *torn tail*) until another record follows it.
    """

    def __init__(
        self, node: NodeId, scheduler: Scheduler, rng: random.Random, options: DiskOptions
    ) -> None:
        self._owner = Owner("simulated", node)
        self._scheduler = scheduler
        self._random = rng.random
        self._options = options
        self._records: list[Record | None] = []  # ``None`` is a damaged record.
        self._snapshot: Snapshot | None = None
        self._snapshot_is_damaged = False
        # These fields hold the result of replaying the records, and are updated as a node writes.
        self._hard = HardState()
        self._log: list[Entry] = []
        self._base = ORIGIN
        self._pending_write: Persist | None = None
        self._write_id = 0
        self._rebuild_count = 0
        self._is_torn = False
        self._is_lost = False
        self._conditions: list[tuple[DiskCondition, int]] = []
        """The active conditions, each with the value of ``_affected_writes`` when it was imposed.

        ``lift`` subtracts that value to report how many writes were slowed or failed meanwhile.
        """
        self._affected_writes = 0
        self._slow_ns = 0
        self._is_read_only = False
        self._fails_next_sync = False
        self.is_full = False

    # --- the storage port, wrapped by SimulatedProcess -------------------------------------

    def open(self) -> str:
        """Prepare the disk for a start of the node; return a description of any damage, or "".

        An unfinished last record is cut off. After any other damage the disk is emptied and marked
        as lost, so that the node recovers its data from the other nodes.
        """
        assert self._pending_write is None, (
            "a write from before the node's restart is still under way"
        )
        problem = "the last record was incomplete" if self._is_torn else ""
        try:
            state = self._recover()
        except DamagedLog as damaged:
            self._rebuild_count += 1
            state = state_after_disk_loss(
                Incarnation(self._rebuild_count * INCARNATIONS_PER_REBUILD)
            )
            self._records = list(rewritten_records(self._owner, state, None))
            self._snapshot = None
            problem = f"damage at log record {damaged}; the node is rebuilt from the other nodes"
        self._is_torn = self._is_lost = self._snapshot_is_damaged = False
        self._hard, self._log, self._base = state.hard, list(state.log), state.base
        return problem

    def load(self) -> DurableState:
        """Return the content of the disk, which must be open."""
        return self._recover()

    def persist(self, persist: Persist, on_durable: Callable[[], None]) -> None:
        """Start writing one record, and invoke the callback ``on_durable`` once it is synced.

        Raises:
            SyncFailed: The disk is read-only, or its sync fails.
        """
        assert self._pending_write is None, "the host persists one thing at a time"
        if self._is_read_only or self._fails_next_sync:
            self._fail(persist)
        self._pending_write = persist
        self._write_id += 1
        options, scheduler = self._options, self._scheduler
        span_ns = options.sync_max_ns - options.sync_min_ns
        sample = self._random()
        latency_ns = options.sync_min_ns + int(span_ns * sample) + self._slow_ns
        if self._slow_ns > 0:
            self._affected_writes += 1
        # The sample is reused: taking another would change the runs of all fixed seeds.
        if sample < options.hiccup:
            latency_ns += int(options.hiccup_max_ns * self._random())
        scheduler.call_at(scheduler.now + latency_ns, self._sync, (self._write_id, on_durable))

    def _sync(self, completion: tuple[int, Callable[[], None]]) -> None:
        write_id, on_durable = completion
        persist = self._pending_write
        if write_id != self._write_id or persist is None:
            return  # The process ended during the sync.
        if self.is_full and persist.entries:
            # Writes without entries are small, and fit into the space that nodes reserve
            # (the ballast).
            self._affected_writes += 1
            self._scheduler.call_at(self._scheduler.now + RETRY_NS, self._sync, completion)
        else:
            self._pending_write = None
            self._make_durable(persist)
            on_durable()

    def _fail(self, persist: Persist) -> NoReturn:
        self._fails_next_sync = False
        self._affected_writes += 1
        if self._is_read_only:
            raise SyncFailed("the disk is read-only")
        if self._random() < self._options.survives:
            self._make_durable(persist)
        else:
            self._records.append(None)
        raise SyncFailed("fdatasync failed")

    def _make_durable(self, persist: Persist) -> None:
        """Make ``persist`` durable; a snapshot or a compaction rewrites all records."""
        log = self._log
        if persist.truncate_from is not None:
            del log[persist.truncate_from - self._base.index - 1 :]
        self._hard = persist.hard
        if persist.snapshot is None and persist.compact_to is None:
            log.extend(persist.entries)
            self._records.append(persist)
            return
        if persist.compact_to is not None:
            del log[: persist.compact_to.index - self._base.index]
            self._base = persist.compact_to
        log.extend(persist.entries)
        if persist.snapshot is not None:
            self._snapshot = persist.snapshot
            self._snapshot_is_damaged = False
        name = None if self._snapshot is None else SnapshotName(self._snapshot.position.index, 0)
        state = DurableState(self._hard, tuple(log), base=self._base)
        self._records = list(rewritten_records(self._owner, state, name))

    # --- crashes and stops -----------------------------------------------------------------

    def on_process_kill(self) -> None:
        """Simulate a kill: the write under way survives whole, in part or not at all."""
        self._crash(self._options.survives)

    def on_power_loss(self, *, is_torn: bool = False) -> None:
        """Simulate a power loss: the write under way is lost.

        The write may leave an incomplete record on disk, and always does if ``is_torn`` is set.
        """
        if is_torn and self._pending_write is not None:
            self._is_torn = True
            self._pending_write = None
        self._crash(0.0)

    def _crash(self, survival_probability: float) -> None:
        persist, self._pending_write = self._pending_write, None
        self._write_id += 1
        if self._records and self._records[-1] is None:
            del self._records[-1]
            self._is_torn = True
        if persist is None:
            return
        sample = self._random()
        if sample < survival_probability:
            self._make_durable(persist)
        elif sample < survival_probability + self._options.torn:
            self._is_torn = True

    # --- faults ----------------------------------------------------------------------------

    @property
    def is_intact(self) -> bool:
        """Return whether nothing that was durable is lost or damaged."""
        return not (self._is_lost or self._snapshot_is_damaged or None in self._records)

    def flip_bit(self) -> Evidence:
        """Damage a durable record or the snapshot; return which was hit.

        The last record is never hit. Damage there looks like an unfinished write (law 3 of
        ``core.log.durable_log``), so the node would drop the record without noticing the loss.
        """
        parts = len(self._records) - 1
        if self._snapshot is not None:
            parts += 1
        if parts <= 0:
            return Evidence(
                "damaged nothing: a flip in the log's only record would pass for a torn write",
                effect=False,
            )
        index = int(self._random() * parts)
        if index == len(self._records) - 1:
            self._snapshot_is_damaged = True
            return Evidence("flipped a bit of the snapshot", effect=True)
        self._records[index] = None
        return Evidence(f"flipped a bit of log record {index} of {len(self._records)}", effect=True)

    def wipe(self, *, unnoticed: bool = False) -> None:
        """Delete everything. If ``unnoticed`` is true, the node cannot tell that it lost data."""
        self._records = []
        self._snapshot = None
        self._is_lost = not unnoticed

    def tear(self) -> None:
        """Make the log end in an incomplete record, as a kill during a write may."""
        self._is_torn = True

    def impose(self, condition: DiskCondition) -> None:
        self._conditions.append((condition, self._affected_writes))
        self._fails_next_sync |= isinstance(condition, FailingSync)
        self._apply_conditions()

    def lift(self, condition: DiskCondition) -> int:
        """Remove one occurrence of ``condition``, if there is any.

        Return how many writes were slowed or failed since it was imposed.
        """
        for position, (active, before) in enumerate(self._conditions):
            if active == condition:
                del self._conditions[position]
                self._fails_next_sync &= FailingSync() in self._active_conditions
                self._apply_conditions()
                return self._affected_writes - before
        return 0

    def repair(self) -> None:
        """Remove all conditions; damaged or lost data stays that way."""
        self._conditions.clear()
        self._fails_next_sync = False
        self._apply_conditions()

    def _apply_conditions(self) -> None:
        active = self._active_conditions
        self._slow_ns = sum(c.latency_ns for c in active if isinstance(c, SlowToSync))
        self._is_read_only = ReadOnly() in active
        self.is_full = any(isinstance(condition, Full) for condition in active)

    @property
    def _active_conditions(self) -> list[DiskCondition]:
        return [condition for condition, _ in self._conditions]

    # --- records ---------------------------------------------------------------------------

    def _recover(self) -> DurableState:
        """Cut off a torn tail and return the state that is left.

        Raises:
            DamagedLog: Something that was durable is damaged or lost.
        """
        if self._is_lost:
            raise DamagedLog(0, "the log is missing, but the node ran before")
        recovered = recover(self._read_records(), len(self._records))
        del self._records[recovered.end_offset :]
        if recovered.owner is None:
            self._records.append(self._owner)
        snapshot = None if recovered.snapshot is None else self._snapshot
        if snapshot is not None and self._snapshot_is_damaged:
            raise DamagedLog(recovered.end_offset, "the snapshot is damaged: its checksum is wrong")
        return replace(recovered.state, snapshot=snapshot)

    def _read_records(self) -> Iterator[tuple[int, Record | None]]:
        yield from enumerate(self._records)
        if self._is_torn:
            yield len(self._records), None
