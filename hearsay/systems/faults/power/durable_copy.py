"""What the disk certainly holds of one file: a copy that is brought up to date at each sync."""

from __future__ import annotations

import math
import os
import random
import tempfile
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from hearsay.system_under_test.control import Tearing
from hearsay.systems.faults.power import inodes
from hearsay.systems.faults.power.survivors import SECTOR, choose_survivors, surviving_size

BYTES_PER_S: Final = 50e6
"""How much of one file is compared with its copy, in the long run; this takes 2 % of a core."""
BURST_S: Final = 2.0
"""For how many seconds unused allowance is saved up."""
_COST_MIN_BYTES: Final = 1 << 18
"""What the system calls of one update are worth, however small the file is."""


@dataclass(frozen=True, slots=True)
class Loss:
    """``lost`` of a file's ``unsynced`` sectors are gone; with none, only a change of size is."""

    lost: int
    unsynced: int


class DurableCopy:
    """The content of one file at its last sync, or at some later moment.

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
        self._paid_until = -math.inf

    def is_affordable(self, now: float) -> bool:
        """Return whether one more update would still leave the node about as fast as it was."""
        return self._paid_until <= now

    def update(self, now: float) -> None:
        with inodes.opened(inodes.path_of(self.pin), os.O_RDONLY) as file:
            cost = max(_COST_MIN_BYTES, inodes.mirror(file, self._copy))
        self._paid_until = max(self._paid_until, now - BURST_S) + cost / BYTES_PER_S
        self.is_behind = False

    def roll_back(self, path: Path, torn: Tearing, rng: random.Random) -> Loss | None:
        """Leave at ``path`` what a power loss leaves; return ``None`` if all had been synced."""
        with inodes.unlocked(path) as file:
            synced_size, size = os.fstat(self._copy).st_size, os.fstat(file).st_size
            changed = [
                offset + at
                for offset, new, old in inodes.chunks(file, self._copy, size)
                if new != old
                for at in range(0, len(new), SECTOR)
                if new[at : at + SECTOR] != old[at : at + SECTOR]
            ]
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
