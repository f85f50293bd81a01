"""What the disk certainly holds of one file: a copy that is brought up to date at each sync.

1. A write through an O_DSYNC descriptor is a sync of the sectors that it covers, and of no others.
2. After a failed sync, Linux counts the pages that it could not write as clean. They can still be
   read, but later syncs skip them until they are written again (Rebello et al., ATC 2020).
"""

from __future__ import annotations

import math
import os
import random
import sys
import tempfile
from collections.abc import Iterator
from contextlib import AbstractContextManager
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from hearsay.system_under_test.control import Tearing
from hearsay.systems.faults.power import inodes
from hearsay.systems.faults.power.survivors import SECTOR, choose_survivors, surviving_size
from hearsay.systems.supervisor.call import SystemCall, WriteSpan

PAGE: Final = 4096
BYTES_PER_S: Final = 50e6
"""How much of one file is compared with its copy, in the long run; this takes 2 % of a core."""
BURST_S: Final = 2.0
"""For how many seconds unused allowance is saved up."""
_COST_MIN_BYTES: Final = 1 << 18
"""What the system calls of one update are worth, however small the file is."""
_END: Final = sys.maxsize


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
        is_resized: The node has changed the file's size or layout since its last sync.
        is_mapped: The node may write to the file without any system call.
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
        self.is_behind = self.is_resized = self.is_mapped = False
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
            self._skipped = {
                at: page
                for at, page in self._skipped.items()
                if _page(file, at) == page and not self.is_mapped
            }
            on_disk = {at: _page(self._copy, at) for at in self._skipped}
            cost = max(_COST_MIN_BYTES, inodes.mirror(file, self._copy))
        size = os.fstat(self._copy).st_size
        for at, page in on_disk.items():
            inodes.write_at(self._copy, page[: max(0, size - at)], at)
        self._paid_until = max(self._paid_until, now - BURST_S) + cost / BYTES_PER_S
        self.is_behind = self.is_resized = False

    def fail_sync(self) -> None:
        """Let later syncs skip the pages that are unsynced now."""
        self.settle()
        if not self.is_behind:  # Otherwise it is unknown which ones these are.
            with self._opened() as file:
                pages = {at - at % PAGE for at in self._changed(file)}
                self._skipped |= {at: _page(file, at) for at in pages}

    def write(self, call: SystemCall, span: WriteSpan) -> None:
        """Note a write that is about to be made."""
        self.settle(call.thread)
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
            synced_size, size = os.fstat(self._copy).st_size, os.fstat(file).st_size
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
            for at in range(0, len(new), SECTOR) if new != old else ():
                if new[at : at + SECTOR] != old[at : at + SECTOR]:
                    yield offset + at


def _page(file: int, at: int) -> bytes:
    return os.pread(file, PAGE, at).ljust(PAGE, b"\0")
