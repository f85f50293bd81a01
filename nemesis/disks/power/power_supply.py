"""Tell a node's ``PageCache`` about its system calls, and let its power fail.

The cache keeps a *copy* of each file as it was at its last sync. It may put off the update of a
copy that is synced often; such a copy is *stale*, or *behind*.

Power fails in three steps: ``stall_all_syncs`` holds all further syncs and brings the copies up to
date; the caller kills the nodes; and ``PowerSupply.cut`` rolls their files back to the copies.
"""

from __future__ import annotations

import asyncio
import errno
import fcntl
import math
import mmap
import os
import random
import stat
import threading
from collections.abc import Collection, Sequence
from functools import partial
from pathlib import Path
from typing import Final

from hearsay.base.wall_clock import monotonic_seconds, pause, utc_now
from hearsay.nemesis.conditions import Tearing
from hearsay.nemesis.disks.data_places import may_hold_data
from hearsay.nemesis.disks.power.durable_copy import DurableCopy
from hearsay.nemesis.disks.power.inodes import Inode, inode_of, try_lstat
from hearsay.nemesis.disks.power.page_cache import PageCache
from hearsay.nemesis.evidence import Evidence
from hearsay.nemesis.supervisor.bpf import Trap, traps_of
from hearsay.nemesis.supervisor.handler import Decision, Hold, SyscallResult
from hearsay.nemesis.supervisor.system_call import (
    ACCESS_REMEDY,
    RENAMES,
    SYNCS,
    WRITES,
    SideEffect,
    SystemCall,
)
from hearsay.system_under_test.interface.settings import Files
from hearsay.system_under_test.programs.processes import tree
from hearsay.system_under_test.programs.processes.errors import ProcessControlError

_SYNC_STALL_S: Final = 0.1
"""For how long the nodes live on while no sync returns, as if the disk went first; a guess.

A sync takes so little time that a kill alone would seldom find anything unsynced, and would hardly
ever catch a program that answers before its sync is through.
"""

_WRITE_FLAGS: Final = os.O_WRONLY | os.O_RDWR | os.O_TRUNC
_LINKS: Final = ("link", "linkat")
_TRAPS: Final = (
    *traps_of((*SYNCS, *WRITES, *RENAMES, *_LINKS, "truncate", "ftruncate", "fallocate")),
    *traps_of(("openat2", "creat", "io_submit", "io_uring_setup")),
    Trap("open").if_argument_has(1, _WRITE_FLAGS),
    Trap("openat").if_argument_has(2, _WRITE_FLAGS),
)
_CACHE_BYPASS_TRAPS: Final = (
    Trap("mmap").if_argument_has(2, mmap.PROT_WRITE).if_argument_has(3, mmap.MAP_SHARED),
    Trap("open").if_argument_has(1, os.O_DIRECT),
    Trap("openat").if_argument_has(2, os.O_DIRECT),
    Trap("fcntl").if_argument_has(1, fcntl.F_SETFL).if_argument_has(2, os.O_DIRECT),
    Trap("fadvise64").if_argument_has(3, os.POSIX_FADV_DONTNEED),
)
"""After a failed sync we skip its pages until they are written again, but not after these calls.

They would let a node write those pages unseen (mmap), or expect to read what the disk holds
(O_DIRECT, fadvise).
"""
_FALLOC_FL_KEEP_SIZE: Final = 1
"""The only mode of ``fallocate`` that changes no data."""
_FALLOC_SHIFTS: Final = 0x08 | 0x20
"""The modes that move all data behind a range: FALLOC_FL_COLLAPSE_RANGE and _INSERT_RANGE."""
_RENAME_EXCHANGE: Final = 2
_NO_IO_URING: Final = (
    "Hearsay refused it io_uring (ENOSYS), because a power loss could not see the syncs in there"
)


async def stall_all_syncs(supplies: Sequence[PowerSupply]) -> None:
    """Stop the syncs of several nodes at once; return when it is time to kill those nodes."""
    are_stale = [supply.stall_syncs() for supply in supplies]
    if any(are_stale):
        # Leave time for one more sync of each stale file (see ``_must_wait``), which makes its
        # copy exact.  Then copy the rest ourselves.
        await pause(_SYNC_STALL_S)
        for supply in supplies:
            await asyncio.to_thread(supply.catch_up)
    await pause(_SYNC_STALL_S)


class PowerSupply:
    """The power of one node across restarts: a ``Handler``.  Any thread may call its methods.

    Attributes:
        opened_siblings: The directories next to its own, such as another node's, in which it has
            opened files for writing.
        has_synced_data: Whether it has synced a file in ``directory`` while it served.
    """

    def __init__(
        self,
        directory: Path,
        files: Files,
        *,
        syncs_fail: bool = False,
        shared: PowerSupply | None = None,
    ) -> None:
        """Supply the node whose ``files`` are in ``directory``.

        If ``syncs_fail``, no copy is put off: a failed sync must know what was synced before it.
        Files that the node moves into the directory of ``shared`` are left to that supply.
        """
        self.traps: Final = (*_TRAPS, *(_CACHE_BYPASS_TRAPS if syncs_fail else ()))
        self.directory: Final = directory.resolve()
        self.opened_siblings: Final[set[Path]] = set()
        self.has_synced_data = False
        self._is_serving = False
        self._may_hold_data = partial(may_hold_data, self.directory, tuple(files.durable))
        self._cache = PageCache(
            self.directory,
            self._may_hold_data,
            monotonic_seconds,
            loses_entries=files.syncs_directories,
        )
        self._lock = threading.Lock()
        self._syncs_fail = syncs_fail
        self._shared = shared
        self._unnotified_fds: set[tuple[int, int | None]] = set()
        """The other descriptors of a file whose sync has failed, as (process, number)."""
        self._tracks_writes = False
        """Whether all writes are examined.

        They matter once one may be durable or go to a file without a name, or a sync has failed.
        """
        self._is_losing_power = False
        """True from ``stall_syncs`` until the next start: the power is about to fail."""
        self._was_denied_access = False
        self._has_refused_io_uring = False

    def on_start(self) -> None:
        """Call this just before the node starts."""
        with self._lock:
            self._is_losing_power = self._is_serving = False
            self._cache.on_start(utc_now())

    def on_serving(self) -> None:
        """Call this when the node has started: what it writes from now on counts as its data."""
        self._is_serving = True
        self._cache.on_serving(utc_now())

    def on_stop(self) -> None:
        """Call this when the node is dead, before anybody else touches its files."""
        with self._lock:
            self._cache.on_stop()

    def write_back(self) -> None:
        """Count the present contents of all files as durable, as if a long time had passed."""
        with self._lock:
            self._cache.observe()
            self._cache.sync(self._cache.watched, force=True)
            self._is_serving = True
        self._cache.on_serving(utc_now())

    def catch_up(self) -> None:
        """Make the copies that were put off; call this often."""
        with self._lock:
            self._cache.catch_up(force=self._is_losing_power)

    def stall_syncs(self) -> bool:
        """Let no sync return until the node's next start; return whether a copy is behind."""
        with self._lock:
            self._is_losing_power = True
            return any(map(self._cache.is_stale, self._cache.watched))

    def cut(self, torn: Tearing, rng: random.Random, also_cut: Collection[Path] = ()) -> Evidence:
        """Discard what the dead node had not synced; the directories ``also_cut`` lose power too.

        Raises:
            ProcessControlError: The machine has kept us from seeing that.
        """
        with self._lock:
            if self._was_denied_access:
                raise ProcessControlError(
                    f"cannot cut the power of {self.directory.name}: one of its processes does not"
                    f" let Hearsay see which files it syncs; {ACCESS_REMEDY}"
                )
            return self._cache.discard_unsynced(
                torn, rng, also_cut, has_synced=self.has_synced_data
            )

    def close(self) -> None:
        with self._lock:
            self._cache.close()

    def fail_sync(self, call: SystemCall) -> None:
        """Note that ``call``, a sync of one file, has failed."""
        if call.name not in ("fsync", "fdatasync") or (status := call.fstat()) is None:
            return
        writers = tree.find_writers(os.getpid(), Path(call.paths[0]))
        with self._lock:
            self._unnotified_fds |= writers - {(call.pid(), call.descriptor)}
            self._tracks_writes = True
            self._cache.observe(call.tid)
            self._cache.change(inode_of(status), DurableCopy.on_failed_sync)

    def handle(self, call: SystemCall) -> Decision:
        if call.name == "io_uring_setup":
            if not self._has_refused_io_uring:  # If it asks again, it has survived the refusal.
                call.side_effect = SideEffect(_NO_IO_URING)
                self._has_refused_io_uring = True
            return SyscallResult(errno.ENOSYS)
        is_plain_write = call.name in WRITES and not (self._tracks_writes or call.has_sync_flag)
        if is_plain_write and not self._cache.awaits_effects:
            return None

        with self._lock:
            self._cache.observe(call.tid)
            if is_plain_write:
                return None
            try:
                requests = list(call.requests())
                if self._is_losing_power and any(map(self._must_wait, requests)):
                    return Hold(math.inf)
                for request in requests:
                    self._record(request)
            except PermissionError:
                # A caller that was killed meanwhile has no memory, and forbids looking, too.
                is_alive = "VmSize" in call.read_proc("status")
                if is_alive:
                    self._was_denied_access = True
        return None

    def _must_wait(self, call: SystemCall) -> bool:
        """Return whether ``call`` is a sync, which does not return while the power fails.

        One more is let through to a file whose copy is behind: it makes the copy exact.
        """
        if call.name in WRITES:
            status = call.fstat()
            return status is not None and call.write_span(status.st_size).is_durable
        return call.name in SYNCS and not any(map(self._cache.is_stale, self._synced_by(call)))

    def _record(self, call: SystemCall) -> None:
        if call.name in SYNCS:
            self._record_sync(call)
        elif call.descriptor is not None:
            if (status := call.fstat()) is not None:
                self._record_change(call, status)
        elif call.name in (*RENAMES, *_LINKS):
            self._record_new_name(call)
        else:
            self._record_open(call)

    def _record_new_name(self, call: SystemCall) -> None:
        # A path is missing if the kernel is going to reject the call.
        if len(call.paths) < 2:
            return
        old, new = map(Path, call.paths[:2])
        self._cache.rename_or_link(old, new, is_rename=call.name in RENAMES)
        if call.name == "renameat2" and call.arguments[4] & _RENAME_EXCHANGE:
            self._cache.rename_or_link(new, old, is_rename=True)
        if (shared := self._shared) and new.is_relative_to(shared.directory):
            with shared._lock:  # noqa: SLF001  It is of this class.
                self._cache.hand_over(old, shared._cache)  # noqa: SLF001

    def _record_open(self, call: SystemCall) -> None:
        """Note an ``open``, or a ``truncate``, which counts as an ``open`` with O_TRUNC."""
        flags = os.O_TRUNC if call.name == "truncate" else call.open_flags()
        if flags & os.O_DSYNC:  # O_SYNC includes this bit.
            self._tracks_writes = True

        for path in map(Path, call.paths):
            if flags & _WRITE_FLAGS:
                self._record_open_for_writing(path, flags)

            if (status := try_lstat(path)) is None:
                if flags & os.O_CREAT:
                    self._cache.observe_after(call, partial(self._cache.open, path))
                continue
            if flags & os.O_TRUNC:
                self._record_resize(call, status)
            if flags & os.O_DIRECT:
                self._cache.change(inode_of(status), DurableCopy.stop_skipping_pages)

    def _record_open_for_writing(self, path: Path, flags: int) -> None:
        self._cache.open(path)
        if flags & os.O_TMPFILE == os.O_TMPFILE and path.is_relative_to(self.directory):
            self._tracks_writes = True  # Only a write can lead us to a file that has no name.

        parent = self.directory.parent
        if path.is_relative_to(parent):
            # For example, a write to "nodes/n1/data/log" adds "nodes/n1".
            self.opened_siblings.add(parent.joinpath(*path.relative_to(parent).parts[:1]))

    def _record_sync(self, call: SystemCall) -> None:
        cache = self._cache
        synced = self._synced_by(call)
        # Linux reports a failed sync through every descriptor of the file, but we reported it
        # through only one. A sync through another one has thus succeeded, and the node may rely on
        # it, so the pages of the failed sync must count as written.
        if self._unnotified_fds and (call.pid(), call.descriptor) in self._unnotified_fds:
            for inode in synced:
                cache.change(inode, DurableCopy.stop_skipping_pages)

        self._note_synced(synced)
        cache.sync(synced, force=self._is_losing_power or self._syncs_fail)
        if self._syncs_file_system(call):
            cache.sync_all_directories()
        elif (status := call.fstat()) is not None and stat.S_ISDIR(status.st_mode):
            cache.sync_directory(inode_of(status))

    def _record_change(self, call: SystemCall, status: os.stat_result) -> None:
        if not stat.S_ISREG(status.st_mode):
            return

        cache, inode = self._cache, inode_of(status)
        cache.open_unnamed(call, status)
        match call.name, call.arguments:
            case name, _ if name in WRITES:
                self._tracks_writes = True
                span = call.write_span(status.st_size)
                if span.is_durable:
                    self._note_synced([inode])
                cache.change(inode, partial(DurableCopy.before_write, call=call, span=span))
            case "fcntl", (_, command, *_) if command != fcntl.F_SETFL:
                pass  # The filter tests only bits of the command, so others get here, too.
            case "mmap" | "fcntl" | "fadvise64", _:  # These are the ``_CACHE_BYPASS_TRAPS``.
                cache.change(inode, DurableCopy.stop_skipping_pages)
            case "fallocate", (_, mode, *_) if mode & _FALLOC_SHIFTS:
                # Suppose that a synced log A B C becomes B C.  A mix of both, such as B B, would
                # lose C.  Linux writes the data out first, and moves them in its journal.
                cache.observe_after(call, partial(cache.sync, [inode], force=self._syncs_fail))
            case "fallocate", (_, mode, offset, *_) if mode & ~_FALLOC_FL_KEEP_SIZE:
                self._record_resize(call, status)
                cache.change(inode, partial(DurableCopy.before_hole, offset=offset))
            case _:
                self._record_resize(call, status)

    def _record_resize(self, call: SystemCall, status: os.stat_result) -> None:
        """Note a call that may set the size of a file; whether it does is observed afterwards."""
        cache, inode = self._cache, inode_of(status)
        cache.change(inode, partial(DurableCopy.copy_completed_writes, idle_thread=call.tid))
        look = partial(DurableCopy.observe_resize, size_before=status.st_size)
        cache.observe_after(call, partial(cache.change, inode, look))

    def _note_synced(self, files: Collection[Inode]) -> None:
        if self._is_serving and not self.has_synced_data:
            self.has_synced_data = not set(files).isdisjoint(self._cache.watched)

    def _synced_by(self, call: SystemCall) -> Collection[Inode]:
        if self._syncs_file_system(call):
            return self._cache.watched
        if call.name == "msync" and call.arguments[0] % mmap.PAGESIZE == 0:  # Unaligned, it fails.
            # A mapping's path may be gone, and its device is not stat's.
            mapped = {inode_number for inode_number, _ in call.mappings()}
            return [(device, number) for device, number in self._cache.watched if number in mapped]
        is_file_sync = call.name in ("fsync", "fdatasync")
        return [inode_of(status)] if is_file_sync and (status := call.fstat()) is not None else []

    def _syncs_file_system(self, call: SystemCall) -> bool:
        """Return whether ``call`` syncs the whole file system of the node's directory."""
        if call.name == "syncfs" and (status := call.fstat()) is not None:
            return status.st_dev == self.directory.stat().st_dev
        return call.name == "sync"
