"""The disk of one simulated machine, and the faults that a process meets when it uses it."""

from __future__ import annotations

import errno
import os
import random
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final, NamedTuple

from hearsay.base.units import MS, SECOND
from hearsay.nemesis.conditions import (
    CrashMoment,
    DiskCondition,
    FailingSync,
    Full,
    ReadOnly,
    SlowToSync,
    Tearing,
)
from hearsay.nemesis.evidence import Evidence
from hearsay.system_under_test.gossip_raft.runtime.disk.snapshot_file import is_snapshot
from hearsay.system_under_test.gossip_raft.runtime.disk.storage import WAL
from hearsay.system_under_test.gossip_raft.runtime.disk.write_ahead_log import last_record_offset
from hearsay.system_under_test.gossip_raft.simulation.files import (
    Directory,
    File,
    MemoryFiles,
    os_error,
)

# The sizes, shares and default speeds of this module are guesses.
ROOM_MAX_BYTES: Final = 200
"""A disk that fills up still has room for up to this many bytes, so that a write ends midway."""
_SYNC_FAILURE_SHARE: Final = 0.5
"""A ``FailingSync`` fails one sync, but not always the next, which is never a directory's."""
_WRITTEN_ANYWAY_SHARE: Final = 0.3
"""The share of the failed syncs whose data reach the disk all the same."""
_NAME_CHANGE_SURVIVAL_SHARE: Final = 0.5
"""The share of the unsynced creations, renames and removals that survive a power loss."""
_SHORT_WRITE_SHARE: Final = 0.02
"""The share of the writes that end early, as POSIX lets any write do."""


class _Imposed(NamedTuple):
    """An active condition, and how many operations had been slowed or failed before it began."""

    condition: DiskCondition
    affected_before: int


@dataclass(frozen=True, slots=True, kw_only=True)
class DiskOptions:
    """The speed of simulated disks.

    Attributes:
        sync_min_ns, sync_max_ns: The shortest and longest time that a write and its sync take in a
            thread. In the event loop they take no time.
        bytes_per_s: The speed of writes in a thread, on top of that.
        hiccup, hiccup_max_ns: The probability that a sync takes longer, and by how much at most.
    """

    sync_min_ns: int = 200_000
    sync_max_ns: int = 3 * MS
    bytes_per_s: int = 200_000_000
    hiccup: float = 0.0
    hiccup_max_ns: int = 4_000 * MS


class SimulatedDisk:
    """A node's data directory, which outlives its processes, and the conditions imposed on it.

    Attributes:
        is_damaged: True from a fault that destroyed durable data until the node has started again.
        room_bytes: The free space; ``None`` if there is plenty.
        written_bytes: The bytes that were written since the last ``take_write_ns``.
    """

    def __init__(self, rng: random.Random, options: DiskOptions) -> None:
        self.directory = Directory()
        self.is_damaged = False
        self.room_bytes: int | None = None
        self.rng: Final = rng
        self._options = options
        self._conditions: list[_Imposed] = []
        self._affected = 0
        """The number of operations that were slowed or failed so far."""
        self._owes_failed_sync = False
        self.written_bytes = 0

    def sample_sync_ns(self) -> int:
        options, sample = self._options, self.rng.random
        latency_ns = options.sync_min_ns + (options.sync_max_ns - options.sync_min_ns) * sample()
        if sample() < options.hiccup:
            latency_ns += options.hiccup_max_ns * sample()
        for condition, _ in self._conditions:
            if isinstance(condition, SlowToSync):
                self._affected += 1
                latency_ns += condition.latency_ns
        return int(latency_ns)

    def take_write_ns(self) -> int:
        """Return the time that the bytes take which were written since the last call."""
        size_bytes, self.written_bytes = self.written_bytes, 0
        return size_bytes * SECOND // self._options.bytes_per_s

    # --- conditions --------------------------------------------------------------------

    def impose(self, condition: DiskCondition) -> None:
        self._conditions.append(_Imposed(condition, self._affected))
        if isinstance(condition, FailingSync):
            self._owes_failed_sync = True
        if isinstance(condition, Full):
            self.room_bytes = self.rng.randrange(ROOM_MAX_BYTES)

    def lift(self, condition: DiskCondition) -> int:
        """Undo one ``impose``, if any; return how many operations were slowed or failed since."""
        imposed = next((entry for entry in self._conditions if entry.condition == condition), None)
        if imposed is None:
            return 0
        self._conditions.remove(imposed)
        if not self._has(FailingSync()):
            self._owes_failed_sync = False
        if not (self._has(Full(reclaims=False)) or self._has(Full(reclaims=True))):
            self.room_bytes = None
        return self._affected - imposed.affected_before

    def repair(self) -> None:
        """Remove all conditions; damaged or lost data stay that way."""
        while self._conditions:
            self.lift(self._conditions[0].condition)

    def end_hiccups(self) -> None:
        self._options = replace(self._options, hiccup=0.0)

    def check_writable(self) -> None:
        if self._conditions and self._has(ReadOnly()):
            raise self._count_failure(errno.EROFS)

    def maybe_fail_sync(self, file: File) -> None:
        """Raise ``OSError`` if this sync fails; its data are then on disk, or never will be."""
        if self._owes_failed_sync and self.rng.random() < _SYNC_FAILURE_SHARE:
            self._owes_failed_sync = False
            if self.rng.random() < _WRITTEN_ANYWAY_SHARE:
                file.sync()
            file.fail_sync()
            raise self._count_failure(errno.EIO)

    def allocate(self, least_bytes: int, most_bytes: int) -> int:
        """Take as much space as there is, within the limits; raise ``OSError`` if it is less."""
        if self.room_bytes is None:
            return most_bytes
        if self.room_bytes < least_bytes:
            raise self._count_failure(errno.ENOSPC)
        taken_bytes = min(most_bytes, self.room_bytes)
        self.room_bytes -= taken_bytes
        return taken_bytes

    def free(self, size_bytes: int) -> None:
        if self.room_bytes is not None and not self._has(Full(reclaims=False)):
            self.room_bytes += size_bytes

    def _has(self, condition: DiskCondition) -> bool:
        return any(active == condition for active, _ in self._conditions)

    def _count_failure(self, number: int) -> OSError:
        self._affected += 1
        return os_error(number)

    # --- faults while no process runs ------------------------------------------------------

    def lose_power(self, torn: Tearing) -> None:
        rng = self.rng
        self.directory = self.directory.after_power_loss(
            rng, torn, lambda _: rng.random() < _NAME_CHANGE_SURVIVAL_SHARE
        )

    def tear_log(self) -> None:
        """Make the log end in an incomplete record, as a kill during a write may."""
        if (wal := self.directory.files.get(WAL)) is not None:
            record = wal.data[last_record_offset(bytes(wal.data)) :]
            wal.write(len(wal.data), bytes(record[: len(record) // 2]))

    def flip_bit(self) -> Evidence:
        """Damage the log or a snapshot; return what was hit.

        The log's last record is never hit. Damage there looks like an unfinished write (guarantee 3
        of ``core.log.durable_log``), so the node would drop the record without noticing the loss.
        """
        contents = {name: file.data for name, file in self.directory.files.items()}
        sizes = {name: len(data) for name, data in contents.items() if is_snapshot(Path(name))}
        sizes[WAL] = last_record_offset(bytes(contents.get(WAL, b"")))
        names = sorted(name for name, size_bytes in sizes.items() if size_bytes)
        if not names:
            return Evidence(
                "damaged nothing: a flip in the log's only record would pass for a torn write",
                effect=False,
            )
        name = self.rng.choice(names)
        offset = self.rng.randrange(sizes[name])
        contents[name][offset] ^= 1 << self.rng.randrange(8)
        # Sync everything.  Otherwise a later power loss could drop the records after the damaged
        # one, which would then pass for a torn write.
        self.directory = Directory({name: File(data) for name, data in contents.items()})
        self.is_damaged = True
        return Evidence(f"flipped a bit of {name} at byte {offset:,}", effect=True)

    def wipe(self) -> None:
        self.directory = Directory()
        self.is_damaged = True


class FaultyFiles(MemoryFiles):
    """The system calls of one process on a disk that may fail. Each change is a crash point.

    ``survives`` is called at each crash point, and returns whether the process is still alive.
    ``on_change`` gets the name of each file that was written, renamed to or removed.  For the
    last two, ``on_name_lost`` gets it first.

    Attributes:
        has_failed: True once the disk has failed an operation, other than for lack of space.
        lacks_space: True from an operation that found the disk full until space was reserved.
    """

    def __init__(
        self,
        disk: SimulatedDisk,
        survives: Callable[[CrashMoment], bool],
        *,
        on_change: Callable[[str], None],
        on_name_lost: Callable[[str], None],
    ) -> None:
        super().__init__(disk.directory)
        self.has_failed = self.lacks_space = False
        self._disk = disk
        self._survives = survives
        self._on_change = on_change
        self._on_name_lost = on_name_lost
        self._names: dict[File, str] = {}

    def open(self, path: Path, flags: int, mode: int) -> int:
        if flags & os.O_ACCMODE != os.O_RDONLY:
            self._begin_change(CrashMoment.ANY)
        if flags & os.O_CREAT and path.name not in self.directory.files:
            self._allocate(least_bytes=1, most_bytes=1)
        fd = super().open(path, flags, mode)
        self._names[self.opened(fd).file] = path.name
        return fd

    def pwrite(self, fd: int, data: memoryview, offset: int) -> int:
        self._begin_change(CrashMoment.BEFORE_WRITE)
        opened, size_bytes = self.opened(fd), len(data)
        if self._disk.rng.random() < _SHORT_WRITE_SHARE:
            size_bytes = (size_bytes + 1) // 2
        if opened.flags & os.O_APPEND or offset + size_bytes > len(opened.file.data):
            size_bytes = self._allocate(least_bytes=1, most_bytes=size_bytes)
        super().pwrite(fd, data[:size_bytes], offset)
        self._disk.written_bytes += size_bytes
        self._on_change(self._names[opened.file])
        self._pass_crash_point(CrashMoment.AFTER_WRITE)
        return size_bytes

    def fsync(self, fd: int) -> None:
        self._pass_crash_point(CrashMoment.BEFORE_SYNC)
        try:
            self._disk.maybe_fail_sync(self.opened(fd).file)
        except OSError:
            self.has_failed = True
            raise
        super().fsync(fd)
        self._pass_crash_point(CrashMoment.AFTER_SYNC)

    def ftruncate(self, fd: int, size_bytes: int) -> None:
        self._begin_change(CrashMoment.ANY)
        self._disk.free(max(0, len(self.opened(fd).file.data) - size_bytes))
        super().ftruncate(fd, size_bytes)

    def posix_fallocate(self, fd: int, offset: int, size_bytes: int) -> None:
        self._begin_change(CrashMoment.ANY)
        missing_bytes = max(0, offset + size_bytes - self.opened(fd).file.reserved_bytes)
        self._allocate(missing_bytes, missing_bytes)
        super().posix_fallocate(fd, offset, size_bytes)
        self.lacks_space = False

    def replace(self, source: Path, target: Path) -> None:
        self._begin_change(CrashMoment.BEFORE_RENAME)
        super().replace(source, target)
        self._names[self.stat(target)] = target.name
        self._on_name_lost(target.name)
        self._on_change(target.name)
        self._pass_crash_point(CrashMoment.AFTER_RENAME)

    def unlink(self, path: Path) -> None:
        self._begin_change(CrashMoment.ANY)
        file = self.stat(path)
        self._disk.free(len(file.data) + file.reserved_bytes)
        super().unlink(path)
        self._on_name_lost(path.name)
        self._on_change(path.name)

    def link(self, source: Path, target: Path) -> None:
        self._begin_change(CrashMoment.ANY)
        super().link(source, target)

    def _pass_crash_point(self, moment: CrashMoment) -> None:
        if not self._survives(moment):
            raise os_error(errno.ESRCH)  # What a dead process does with this has no effect.

    def _begin_change(self, moment: CrashMoment) -> None:
        self._pass_crash_point(moment)
        try:
            self._disk.check_writable()
        except OSError:
            self.has_failed = True
            raise

    def _allocate(self, least_bytes: int, most_bytes: int) -> int:
        try:
            return self._disk.allocate(least_bytes, most_bytes)
        except OSError:
            self.lacks_space = True
            raise
