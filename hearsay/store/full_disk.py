"""Tell whether the real disk under a run's store is full, for which no node is to blame."""

from __future__ import annotations

import errno
import os
from collections.abc import Iterable
from pathlib import Path
from typing import Final

FULL_BYTES: Final = 1 << 20
"""A disk with less free space than this counts as full, whatever the nodes have logged; a guess."""
SCARCE_BYTES: Final = 4 << 30
"""A disk with less free space than this counts as full if a node has logged that it is.

A node may have reserved a large file in vain and removed it again, which only its log shows.
The value is a guess.
"""

_TAIL_BYTES: Final = 16 << 10
"""This much of the end of each log is searched for ``_ERRORS``; a guess."""
_ERRORS: Final = (
    *(os.strerror(code).lower().encode() for code in (errno.ENOSPC, errno.EDQUOT)),
    b"enospc",
)


def describe_full_disk(directory: Path, logs: Iterable[Path]) -> str:
    """Say that the disk under ``directory`` is full, or is too full for one of the nodes; or ""."""
    try:
        disk = os.statvfs(directory)
    except OSError:
        return ""

    free_bytes = disk.f_bavail * disk.f_frsize
    # A file system without a limit on its files reports 0 for both of these numbers.
    lacks_inodes = disk.f_files > 0 and disk.f_favail == 0
    is_full = free_bytes < FULL_BYTES or lacks_inodes
    is_scarce = free_bytes < SCARCE_BYTES
    if not (is_full or (is_scarce and any(map(_reports_no_space, logs)))):
        return ""
    return (
        f"the disk under {directory} has only {free_bytes >> 20:,} MiB left, so the nodes may have"
        " run out of space; make room, or choose another --store"
    )


def _reports_no_space(log: Path) -> bool:
    try:
        with log.open("rb") as file:
            file.seek(max(0, log.stat().st_size - _TAIL_BYTES))
            tail = file.read().lower()
    except OSError:
        return False
    return any(error in tail for error in _ERRORS)
