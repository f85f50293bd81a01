"""What the disk certainly holds of one file: a copy that is brought up to date at each sync.

1. A write through an O_DSYNC descriptor is a sync of the sectors that it covers, and of no others.
   It also makes the earlier truncations, extensions and holes of the file durable.
2. After a failed sync, Linux counts the pages that it could not write as clean. They can still be
   read, but later syncs skip them until they are written again (Rebello et al., ATC 2020).

For example, a node writes A, syncs, and appends B. The sync calls ``update``, so the copy holds A.
At a power loss, ``roll_back`` finds that the sectors of B differ from the copy, and discards them.

We see a system call only before the kernel does, so we never learn whether it has succeeded. Its
arguments may therefore make us copy more of the file, which is always safe: a disk may write at any
time. But a power loss leaves only bytes and sizes that were *observed* in the file.

An update compares the whole file, so each file has a *budget* of ``BYTES_PER_S``. A sync beyond
that budget only marks the copy as *stale*, and the update is made later.
"""

from __future__ import annotations

import fcntl
import math
import os
import random
import sys
import tempfile
from collections.abc import Iterator
from contextlib import AbstractContextManager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from hearsay.nemesis.conditions import Tearing
from hearsay.nemesis.disks.power import inodes
from hearsay.nemesis.disks.power.torn_writes import SECTOR_BYTES, choose_survivors, surviving_size
from hearsay.nemesis.supervisor.system_call import SystemCall, WriteSpan

PAGE_BYTES: Final = 4096
BYTES_PER_S: Final = 50e6
"""How much of one file is compared with its copy, in the long run; this takes 2 % of a core."""
BURST_S: Final = 2.0
"""For how many seconds unused allowance is saved up; a guess."""
_COST_MIN_BYTES: Final = 1 << 18
"""What the system calls of one update are worth, however small the file is; a guess."""
_END: Final = sys.maxsize
_FS_IOC_GETFLAGS, _FS_SYNC_FL = 0x80086601, 8


@dataclass(frozen=True, slots=True)
class Loss:
    """What a power loss took from a file; without lost sectors, only a change of its size."""

    lost_sectors: int
    unsynced_sectors: int


class DurableCopy:
    """The content of each sector of one file at its last sync, or at some later moment.

    Attributes:
        pin_fd: Leads to the file.
        is_stale: The file was synced after the copy was made, so that it must not be rolled back.
    """

    def __init__(self, pin_fd: int, store: Path) -> None:
        """Take over ``pin_fd``; begin with an empty copy without a name in the folder ``store``."""
        self.pin_fd: Final = pin_fd
        try:
            with tempfile.TemporaryFile(dir=store) as temp_file:
                self._copy_fd = inodes.dup_high(temp_file.fileno())
        except OSError:
            os.close(self.pin_fd)
            raise
        self.is_stale = False
        self._cut_to: int | None = None
        """The smallest size that was observed, if that is below the size of the copy."""
        self._extended_to = 0
        """The size to which the file was observed to grow in one step, without being written."""
        self._holes_from = _END
        """The lowest offset at which a hole may have been punched."""
        self._may_skip = True
        """Whether a failed sync makes later ones skip its pages (rule 2)."""
        self._next_update_s = -math.inf
        """The time from which the budget allows the next update."""
        self._in_flight: dict[SystemCall, range] = {}
        """The durable writes that the kernel may still be busy with."""
        self._async_writes: list[range] = []
        """Durable writes through io_submit.  We never see them return, so they count as done."""
        self._skipped_pages: dict[int, bytes] = {}
        """The content of each page that syncs skip, by its offset."""

    def is_within_budget(self, now_s: float) -> bool:
        """Return whether one more update would still leave the node about as fast as it was."""
        return self._next_update_s <= now_s

    def update(self, now_s: float) -> None:
        """Copy the file's present content, except for the pages that syncs skip."""
        with self._open() as fd:
            # A page that was written again is no longer skipped.
            self._skipped_pages = {
                at: page for at, page in self._skipped_pages.items() if _read_page(fd, at) == page
            }
            # ``mirror`` copies everything, so save what the copy has there, and put it back.
            on_disk = {at: _read_page(self._copy_fd, at) for at in self._skipped_pages}
            cost_bytes = max(_COST_MIN_BYTES, inodes.mirror(fd, self._copy_fd))
        size = os.fstat(self._copy_fd).st_size
        for at, page in on_disk.items():
            inodes.write_at(self._copy_fd, page[: max(0, size - at)], at)

        unspent_since_s = max(self._next_update_s, now_s - BURST_S)
        self._next_update_s = unspent_since_s + cost_bytes / BYTES_PER_S
        self.is_stale = False
        self._forget_resizes()

    def on_failed_sync(self) -> None:
        """Let later syncs skip the pages that are unsynced now."""
        self.copy_completed_writes()
        if self._may_skip and not self.is_stale:  # A stale copy cannot tell which are unsynced.
            with self._open() as fd:
                pages = {at - at % PAGE_BYTES for at in self._dirty_sectors(fd)}
                self._skipped_pages |= {at: _read_page(fd, at) for at in pages}

    def stop_skipping_pages(self) -> None:
        """Let failed syncs have written their pages after all, which a disk may do, too."""
        self._may_skip = False
        while self._skipped_pages:
            at, _ = self._skipped_pages.popitem()
            self._copy_range(range(at, at + PAGE_BYTES))

    def before_hole(self, offset: int) -> None:
        """Note that data from ``offset`` on may be about to be replaced by zeros."""
        self._holes_from = min(self._holes_from, offset)

    def observe_resize(self, size_before: int) -> None:
        """Note what a call that sets the size has made of ``size_before``, if anything."""
        size = self._observe_size()
        if size > size_before:
            self._extended_to = size

    def _observe_size(self) -> int:
        size = os.fstat(self.pin_fd).st_size
        smallest = os.fstat(self._copy_fd).st_size if self._cut_to is None else self._cut_to
        if size < smallest:
            self._cut_to = size
        self._extended_to = min(self._extended_to, size)
        return size

    def _forget_resizes(self) -> None:
        self._cut_to, self._extended_to, self._holes_from = None, 0, _END

    def before_write(self, call: SystemCall, span: WriteSpan) -> None:
        """Note a write that is about to be made."""
        self.copy_completed_writes(call.tid)
        self._observe_size()  # The write may hide a truncation that we could not tie to this file.

        # Find the offsets that the write may touch. If its place is "unknown", those are all.
        covered = range(max(0, span.start), span.start + span.length)
        if span.whence == "unknown":
            covered = range(_END)
        elif span.whence == "end" or (span.whence == "position" and self._in_flight):
            # Concurrent writes may shift each other, so each may touch anything after its start.
            covered = range(covered.start, _END)
            self._in_flight = {
                other: range(extent.start, _END) for other, extent in self._in_flight.items()
            }

        for at in list(self._skipped_pages):
            if covered.start - PAGE_BYTES < at < covered.stop:  # The page is written again.
                del self._skipped_pages[at]
        if span.is_durable and call.is_aio:
            self._async_writes.append(covered)
        elif span.is_durable:
            self._in_flight[call] = covered

    def copy_completed_writes(self, idle_thread: int | None = None) -> None:
        """Copy what the durable writes that have returned have written.

        ``idle_thread`` is making another call, so its earlier ones have returned.
        """
        done = [call for call in self._in_flight if call.tid == idle_thread or call.has_returned()]
        for call in done:
            self._copy_durable_write(self._in_flight.pop(call))

    def _copy_durable_write(self, covered: range) -> None:
        # The resizes before the write are durable with it (rule 1).  So are those that came before
        # we saw it return, because they may have destroyed its data.  Suppose that a log holds A,
        # one thread appends B, and another empties the log: A alone must not come back.
        size = self._observe_size()
        changed_from = min(self._holes_from, _END if self._cut_to is None else self._cut_to)
        if changed_from < _END or self._extended_to:
            os.ftruncate(self._copy_fd, size)
            self._copy_range(range(changed_from, size))
            self._forget_resizes()
        self._copy_range(covered)

    def roll_back(self, path: Path, torn: Tearing, rng: random.Random) -> Loss | None:
        """Leave at ``path`` what a power loss leaves; return ``None`` if all had been synced."""
        with inodes.force_open(path) as fd:
            for covered in (*self._in_flight.values(), *self._async_writes):
                self._copy_durable_write(covered)
            if _is_always_synced(fd):
                return None

            size, synced_size = self._observe_size(), os.fstat(self._copy_fd).st_size
            if torn and self._cut_to is not None and rng.choice((True, False)):
                # The truncation may reach the disk before any new data.
                os.ftruncate(self._copy_fd, self._cut_to)
                synced_size = self._cut_to

            changed = list(self._dirty_sectors(fd))
            if not changed and size == synced_size:
                return None

            # Add the surviving sectors to the copy, and then replace the file's content by it.
            survivors = choose_survivors(changed, synced_size, torn, rng)
            for offset in survivors:
                inodes.write_at(self._copy_fd, os.pread(fd, SECTOR_BYTES, offset), offset)
            new_size = surviving_size(synced_size, size, survivors, extended_to=self._extended_to)
            os.ftruncate(self._copy_fd, new_size)
            inodes.mirror(self._copy_fd, fd)
        return Loss(lost_sectors=len(changed) - len(survivors), unsynced_sectors=len(changed))

    def close(self) -> None:
        os.close(self.pin_fd)
        os.close(self._copy_fd)

    def _open(self) -> AbstractContextManager[int]:
        return inodes.open_fd(inodes.path_of(self.pin_fd), os.O_RDONLY)

    def _copy_range(self, covered: range) -> None:
        start = covered.start - covered.start % SECTOR_BYTES
        sector_end = covered.stop + -covered.stop % SECTOR_BYTES  # Rounded up.
        with self._open() as fd:
            stop = min(sector_end, os.fstat(fd).st_size)
            for at in range(start, stop, inodes.CHUNK_BYTES):
                inodes.write_at(
                    self._copy_fd, os.pread(fd, min(inodes.CHUNK_BYTES, stop - at), at), at
                )

    def _dirty_sectors(self, fd: int) -> Iterator[int]:
        """Yield the offsets of the sectors in which ``fd`` differs from the copy."""
        for offset, new, old in inodes.chunks(fd, self._copy_fd, os.fstat(fd).st_size):
            if new != old:
                for at in range(0, len(new), SECTOR_BYTES):
                    if new[at : at + SECTOR_BYTES] != old[at : at + SECTOR_BYTES]:
                        yield offset + at


def _is_always_synced(fd: int) -> bool:
    """Return whether ``chattr +S`` or the mount's option "sync" makes each write durable."""
    flags = bytearray(8)
    with suppress(OSError):  # The file system has no such flags.
        fcntl.ioctl(fd, _FS_IOC_GETFLAGS, flags)
    return bool(flags[0] & _FS_SYNC_FL or os.fstatvfs(fd).f_flag & os.ST_SYNCHRONOUS)


def _read_page(fd: int, at: int) -> bytes:
    return os.pread(fd, PAGE_BYTES, at).ljust(PAGE_BYTES, b"\0")
