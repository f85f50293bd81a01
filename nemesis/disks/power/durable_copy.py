"""What the disk certainly holds of one file: a copy that is brought up to date at each sync.

1. A write through an O_DSYNC descriptor is a sync of the sectors that it covers, and of no others.
   It also makes the file's size durable.
2. After a failed sync, Linux counts the pages that it could not write as clean. They can still be
   read, but later syncs skip them until they are written again (Rebello et al., ATC 2020).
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
from hearsay.nemesis.disks.power.torn_writes import SECTOR, choose_survivors, surviving_size
from hearsay.nemesis.supervisor.call import SystemCall, WriteSpan

PAGE: Final = 4096
BYTES_PER_S: Final = 50e6
"""How much of one file is compared with its copy, in the long run; this takes 2 % of a core."""
BURST_S: Final = 2.0
"""For how many seconds unused allowance is saved up."""
_COST_MIN_BYTES: Final = 1 << 18
"""What the system calls of one update are worth, however small the file is."""
_END: Final = sys.maxsize
_GET_FLAGS, _SYNC_FLAG = 0x80086601, 8


@dataclass(frozen=True, slots=True)
class Loss:
    """``lost`` of a file's ``unsynced`` sectors are gone; with none, only a change of size is."""

    lost: int
    unsynced: int


class DurableCopy:
    """The content of each sector of one file at its last sync, or at some later moment.

    Attributes:
        pin: Leads to the file.
        is_behind: The file was synced after the copy was made, so that it must not be rolled back.
    """

    def __init__(self, path: Path, store: Path) -> None:
        """Begin with an empty copy in the directory ``store``, where it has no name."""
        self.pin: Final = inodes.pin(path)
        try:
            with tempfile.TemporaryFile(dir=store) as file:
                self._copy = inodes.set_aside(file.fileno())
        except OSError:
            os.close(self.pin)
            raise
        self.is_behind = False
        self._intact_until: int | None = None
        """If the file was resized since its last sync: the offset from which on it was cut."""
        self._may_skip = True
        self._paid_until = -math.inf
        self._under_way: dict[SystemCall, range] = {}
        """The durable writes that the kernel may still be busy with."""
        self._queued: list[range] = []
        """The durable writes whose end cannot be seen."""
        self._skipped: dict[int, bytes] = {}
        """The content of each page that syncs skip, by its offset."""

    def is_affordable(self, now: float) -> bool:
        """Return whether one more update would still leave the node about as fast as it was."""
        return self._paid_until <= now

    def update(self, now: float) -> None:
        with self._opened() as file:
            self._skipped = {at: it for at, it in self._skipped.items() if _page(file, at) == it}
            on_disk = {at: _page(self._copy, at) for at in self._skipped}
            cost = max(_COST_MIN_BYTES, inodes.mirror(file, self._copy))
        size = os.fstat(self._copy).st_size
        for at, page in on_disk.items():
            inodes.write_at(self._copy, page[: max(0, size - at)], at)
        self._paid_until = max(self._paid_until, now - BURST_S) + cost / BYTES_PER_S
        self.is_behind, self._intact_until = False, None

    def fail_sync(self) -> None:
        """Let later syncs skip the pages that are unsynced now."""
        self.settle()
        if self._may_skip and not self.is_behind:  # If it is, nobody knows which ones these are.
            with self._opened() as file:
                pages = {at - at % PAGE for at in self._changed(file)}
                self._skipped |= {at: _page(file, at) for at in pages}

    def skip_nothing(self) -> None:
        """Let failed syncs have written their pages after all, which a disk may do, too."""
        self._may_skip = False
        while self._skipped:
            at, _ = self._skipped.popitem()
            self._keep(range(at, at + PAGE))

    def resize(self, intact_until: int = _END) -> None:
        """Note that the node is about to change the size, and all from ``intact_until`` on."""
        if self._intact_until is None or intact_until < self._intact_until:
            self._intact_until = intact_until

    def write(self, call: SystemCall, span: WriteSpan) -> None:
        """Note a write that is about to be made."""
        self.settle(call.thread)
        if span.is_durable and self._intact_until is not None:
            os.ftruncate(self._copy, os.fstat(self.pin).st_size)
            self._keep(range(self._intact_until, _END))
            self._intact_until = None
        covered = range(span.start, span.start + span.length)
        if span.place == "unknown":
            covered = range(_END)
        elif span.place == "end" or (span.place == "position" and self._under_way):
            covered = range(span.start, _END)  # Another write may get in first, and shift it.
            self._under_way = {it: range(its.start, _END) for it, its in self._under_way.items()}
        for at in [at for at in self._skipped if covered.start - PAGE < at < covered.stop]:
            del self._skipped[at]
        if span.is_durable and call.is_queued:
            self._queued.append(covered)
        elif span.is_durable:
            self._under_way[call] = covered

    def settle(self, idle_thread: int | None = None) -> None:
        """Copy what the durable writes that have returned have written.

        ``idle_thread`` is making another call, so its earlier ones have returned.
        """
        for call in [it for it in self._under_way if it.thread == idle_thread or it.has_returned()]:
            self._keep(self._under_way.pop(call))

    def roll_back(self, path: Path, torn: Tearing, rng: random.Random) -> Loss | None:
        """Leave at ``path`` what a power loss leaves; return ``None`` if all had been synced."""
        with inodes.unlocked(path) as file:
            for covered in (*self._under_way.values(), *self._queued):
                self._keep(covered)
            if _is_always_synced(file):
                return None
            cut, synced_size = self._intact_until, os.fstat(self._copy).st_size
            if torn and cut is not None and cut < synced_size and rng.choice((True, False)):
                os.ftruncate(self._copy, synced_size := cut)  # It may come before any new data.
            size = os.fstat(file).st_size
            changed = list(self._changed(file))
            if not changed and size == synced_size:
                return None
            survivors = choose_survivors(changed, synced_size, torn, rng)
            for offset in survivors:
                inodes.write_at(self._copy, os.pread(file, SECTOR, offset), offset)
            os.ftruncate(self._copy, surviving_size(synced_size, size, survivors))
            inodes.mirror(self._copy, file)
        return Loss(len(changed) - len(survivors), len(changed))

    def close(self) -> None:
        os.close(self.pin)
        os.close(self._copy)

    def _opened(self) -> AbstractContextManager[int]:
        return inodes.opened(inodes.path_of(self.pin), os.O_RDONLY)

    def _keep(self, covered: range) -> None:
        start = covered.start - covered.start % SECTOR
        with self._opened() as file:
            stop = min(covered.stop + -covered.stop % SECTOR, os.fstat(file).st_size)
            for at in range(start, stop, inodes.CHUNK):
                inodes.write_at(self._copy, os.pread(file, min(inodes.CHUNK, stop - at), at), at)

    def _changed(self, file: int) -> Iterator[int]:
        """Yield the offsets of the sectors in which ``file`` differs from the copy."""
        for offset, new, old in inodes.chunks(file, self._copy, os.fstat(file).st_size):
            if new != old:
                for at in range(0, len(new), SECTOR):
                    if new[at : at + SECTOR] != old[at : at + SECTOR]:
                        yield offset + at


def _is_always_synced(file: int) -> bool:
    """Return whether ``chattr +S`` or the mount's option "sync" makes each write durable."""
    flags = bytearray(8)
    with suppress(OSError):  # The file system has no such flags.
        fcntl.ioctl(file, _GET_FLAGS, flags)
    return bool(flags[0] & _SYNC_FLAG or os.fstatvfs(file).f_flag & os.ST_SYNCHRONOUS)


def _page(file: int, at: int) -> bytes:
    return os.pread(file, PAGE, at).ljust(PAGE, b"\0")
