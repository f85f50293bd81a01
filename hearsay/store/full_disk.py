"""Tell whether the real disk under a run's store is full, for which no node is to blame."""

from __future__ import annotations

import os
import threading
from collections.abc import Iterable
from pathlib import Path
from typing import Final

from hearsay.base.mounts import walk

FREE_BYTES_MIN: Final = 32 << 20
"""A disk with less free space than this counts as full; a guess.

It is well above zero, because a node that meets a full disk may give some space back at once.
"""
_POLL_INTERVAL_S: Final = 0.005
_STAT_BLOCK_BYTES: Final = 512


def describe_full_disk(directory: Path, needed_bytes: int = 0) -> str:
    """Say that the disk under ``directory`` is full, or lacks ``needed_bytes``; or return ""."""
    try:
        disk = os.statvfs(directory)
    except OSError:
        return ""

    free_bytes, needed_bytes = disk.f_bavail * disk.f_frsize, max(needed_bytes, FREE_BYTES_MIN)
    # A file system without a limit on its files reports 0 for both of these numbers.
    if disk.f_files > 0 and disk.f_favail == 0:
        lack = "it can hold no more files"
    elif free_bytes < needed_bytes:
        lack = f"only {free_bytes >> 20:,} MiB are free, and a run needs {needed_bytes >> 20:,}"
    else:
        return ""
    return (
        f"no space left for runs in {directory}: {lack}; make room, for example with"
        " 'hearsay runs --prune', or choose another --store"
    )


class DiskMonitor:
    """Notices that the disk under ``directory`` is full, even if that lasts only for a moment.

    Suppose that another program fills the disk, fails, and deletes its file.  A node that wrote
    just then dies, but the disk has room again by the time that we learn of its death.  So a thread
    looks all the time, however busy the event loop is.
    """

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._needed_bytes = 0
        self._problem = ""
        self._is_closed = threading.Event()
        self._thread = threading.Thread(target=self._watch, name="disk monitor", daemon=True)

    def start(self) -> None:
        self._thread.start()

    def measure_need(self, node_directories: Iterable[Path]) -> None:
        """Require room for one more file as large as the largest that the nodes have.

        For example, etcd reserves 64 MB for each log in one call, which fails if 40 MB are free.
        """
        files = (status for folder in node_directories for status in walk(folder).values())
        self._needed_bytes = _STAT_BLOCK_BYTES * max((file.st_blocks for file in files), default=0)

    def check(self) -> str:
        """Say that the disk is full or has been; or return ""."""
        if not self._problem and (found := describe_full_disk(self._directory, self._needed_bytes)):
            self._problem = found
        return self._problem

    def close(self) -> None:
        self._is_closed.set()
        if self._thread.is_alive():
            self._thread.join()

    def _watch(self) -> None:
        while not (self.check() or self._is_closed.wait(_POLL_INTERVAL_S)):
            pass
