"""Tell a node's ``PageCache`` about its system calls, and let its power fail."""

from __future__ import annotations

import asyncio
import errno
import math
import os
import random
import stat
import sys
import threading
from collections.abc import Collection, Sequence
from pathlib import Path
from typing import Final

from hearsay.nemesis.globs import matches
from hearsay.system_under_test.control import Evidence, Tearing
from hearsay.systems.faults.globs import name_in
from hearsay.systems.faults.power.inodes import Inode, inode_of
from hearsay.systems.faults.power.page_cache import PageCache
from hearsay.systems.interface.system import System
from hearsay.systems.supervisor.call import RENAMES, SYNCS, SystemCall
from hearsay.systems.supervisor.filter import Trap, traps_of
from hearsay.systems.supervisor.handler import Answer, Decision, Handler, Hold
from hearsay.wall_clock import monotonic_seconds, pause

_FAILING_S: Final = 0.1
"""For how long the nodes live on while no sync returns, as if the disk went first.

A sync takes so little time that a kill alone would seldom find anything unsynced, and would hardly
ever catch a program that answers before its sync is through.
"""

_WRITES: Final = os.O_WRONLY | os.O_RDWR | os.O_TRUNC
_RWF_SYNCS: Final = 2 | 4
"""``RWF_DSYNC`` and ``RWF_SYNC``."""
_SYNC_TRAPS: Final = traps_of(SYNCS)
_LINKS: Final = ("link", "linkat")
_QUEUES: Final = ("io_uring_setup", "io_setup")
"""Syncs that are queued in these ways cannot be seen. Programs do without them on older kernels."""


async def fail_together(supplies: Sequence[PowerSupply]) -> None:
    """Stop the syncs of several nodes at once; return when it is time to kill those nodes."""
    are_behind = [supply.fail() for supply in supplies]
    if any(are_behind):
        await pause(_FAILING_S)  # A copy is most exact if it is made at a sync.
        for supply in supplies:
            await asyncio.to_thread(supply.catch_up)
    await pause(_FAILING_S)


class PowerSupply:
    """The power of one node, over all its lives.  Its methods may be called from any thread."""

    traps: Final = (
        *_SYNC_TRAPS,
        *(Trap("open", 1, _WRITES), Trap("openat", 2, _WRITES), Trap("pwritev2", 5, _RWF_SYNCS)),
        *map(Trap, ("openat2", "creat", "truncate", *RENAMES, *_LINKS, *_QUEUES)),
    )

    def __init__(self, directory: Path, system: System) -> None:
        """Supply the node of ``system`` whose files are in ``directory``."""
        self._directory = directory = directory.resolve()
        self._patterns = tuple(system.files)
        self._cache = PageCache(
            directory, self._is_chosen, monotonic_seconds, loses_entries=system.syncs_directories
        )
        self._lock = threading.Lock()
        self._is_failing = False
        self._is_blind = False

    @property
    def handlers(self) -> tuple[Handler, ...]:
        # They are two so that a held sync is still noted, should anybody release it.
        return _Gate(self), self

    def wake(self) -> None:
        """Call this just before the node starts."""
        with self._lock:
            self._is_failing = False
            self._cache.wake()

    def rest(self) -> None:
        """Call this when the node is dead, before anybody else touches its files."""
        with self._lock:
            self._cache.rest()

    def write_back(self) -> None:
        """Count the present contents of all files as durable, as if a long time had passed."""
        with self._lock:
            self._cache.find_created()
            self._cache.sync(self._cache.watched, at_any_cost=True)

    def catch_up(self) -> None:
        """Make the copies that were put off; call this often."""
        with self._lock:
            self._cache.catch_up(at_any_cost=self._is_failing)

    def fail(self) -> bool:
        """Let no sync return until the node's next start; return whether a copy is behind."""
        with self._lock:
            self._is_failing = True
            return any(map(self._cache.is_behind, self._cache.watched))

    def cut(self, torn: Tearing, rng: random.Random) -> Evidence:
        """Discard what the dead node had not synced."""
        with self._lock:
            if not self._is_blind:
                return self._cache.lose(torn, rng)
            self._cache.close()
            self._is_blind = False
        why = "one of its processes does not let Hearsay see which files it syncs; run as root"
        return Evidence(f"{self._directory.name} lost nothing, because {why}", effect=False)

    def close(self) -> None:
        with self._lock:
            self._cache.close()

    def holds(self, call: SystemCall) -> bool:
        """Return whether a sync must not return.

        One more is let through to a file whose copy is behind: it makes the copy exact.
        """
        if not self._is_failing:
            return False
        with self._lock:
            try:
                return not any(map(self._cache.is_behind, self._synced_by(call)))
            except PermissionError:
                return True

    def handle(self, call: SystemCall) -> Decision:
        if call.name in _QUEUES:
            return Answer(errno.ENOSYS)
        with self._lock:
            self._cache.find_created()
            try:
                self._note(call)
            except PermissionError:
                # A caller that was killed meanwhile has no memory, and forbids looking, too.
                self._is_blind |= "VmSize" in call.describe("status")
        return None

    def _note(self, call: SystemCall) -> None:
        cache = self._cache
        if call.name in ("sync", "syncfs"):
            cache.sync(cache.watched, at_any_cost=self._is_failing)
            cache.sync_directory(None)
        elif call.name == "msync":
            cache.sync(self._synced_by(call), at_any_cost=self._is_failing)
        elif call.descriptor is not None:
            if (status := call.status()) is None:
                return
            if call.name == "pwritev2":
                cache.write_through(inode_of(status))
            elif stat.S_ISDIR(status.st_mode):
                cache.sync_directory(inode_of(status))
            else:
                cache.sync([inode_of(status)], at_any_cost=self._is_failing)
        elif call.name in (*RENAMES, *_LINKS):
            if call.paths[1:]:
                cache.name(Path(call.paths[0]), Path(call.paths[1]), moves=call.name in RENAMES)
        elif call.paths and (flags := _open_flags(call)) & _WRITES:
            cache.open(
                Path(call.paths[0]),
                creates=bool(flags & os.O_CREAT),
                writes_through=bool(flags & os.O_DSYNC),  # O_SYNC includes this bit.
            )

    def _synced_by(self, call: SystemCall) -> Collection[Inode]:
        if call.name in ("sync", "syncfs"):
            return self._cache.watched
        if call.name == "msync":
            mapped = _mapped_inode_numbers(call)
            return [inode for inode in self._cache.watched if inode[1] in mapped]
        return [] if (status := call.status()) is None else [inode_of(status)]

    def _is_chosen(self, path: Path) -> bool:
        name = name_in(self._directory, str(path))
        return name is not None and any(matches(name, glob) for glob in self._patterns)


class _Gate:
    traps: Final = _SYNC_TRAPS

    def __init__(self, supply: PowerSupply) -> None:
        self._supply = supply

    def handle(self, call: SystemCall) -> Decision:
        return Hold(math.inf) if self._supply.holds(call) else None


def _open_flags(call: SystemCall) -> int:
    match call.name:
        case "open":
            return call.arguments[1]
        case "openat":
            return call.arguments[2]
        case "openat2" if call.arguments[2]:
            return int.from_bytes(call.read(call.arguments[2], 8), sys.byteorder)
        case "creat":
            return os.O_WRONLY | os.O_CREAT
        case _:
            return os.O_TRUNC


def _mapped_inode_numbers(call: SystemCall) -> Collection[int]:
    """Return what ``msync`` syncs. A mapping's path may be gone, and its device is not stat's."""
    start, length = call.arguments[:2]
    found = set()
    for line in call.describe("maps").splitlines():
        span, _, _, _, number, *_ = line.split()
        low, high = (int(bound, 16) for bound in span.split("-"))
        if low < start + length and start < high:
            found.add(int(number))
    return found
