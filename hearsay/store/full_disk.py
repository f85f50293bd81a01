"""Tell whether the real disk under a run's store is full, for which no node is to blame."""

from __future__ import annotations

import errno
import os
from collections.abc import Iterable
from pathlib import Path
from typing import Final

FULL_BYTES: Final = 1 << 20
SCARCE_BYTES: Final = 4 << 30
"""A node may have reserved a large file in vain and removed it again, which only its log shows."""

_TAIL_BYTES: Final = 16 << 10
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
    is_full = free_bytes < FULL_BYTES or disk.f_favail == 0 < disk.f_files
    if not is_full and not (free_bytes < SCARCE_BYTES and any(map(_reports_no_space, logs))):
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
