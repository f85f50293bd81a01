"""Find mounts, and walk and delete directories without entering a mount or a link.

What is mounted below a directory is somebody else's. Comparing devices, as ``rm`` does, would
miss a bind mount within one file system.
"""

from __future__ import annotations

import os
import re
from collections.abc import Collection, Sequence
from contextlib import suppress
from functools import lru_cache
from pathlib import Path
from typing import NamedTuple


class Mount(NamedTuple):
    """The directory ``root`` of the file system ``device`` shows at ``point``."""

    device: str
    root: Path
    point: Path
    fstype: str


@lru_cache(maxsize=4096)  # A node in an image waits for this at each of its trapped calls.
def translate_path(name: str, theirs: bytes, ours: bytes) -> str:
    """Return our path for the file that another process calls ``name``; else ``name`` itself.

    ``theirs`` and ``ours`` are the contents of the two ``/proc/PID/mountinfo``.  For example, a
    container has our /runs/n0 mounted at /data.  Its "/data/wal" is then our "/runs/n0/wal".
    """
    # First find where the file lies within its file system, and then where we have mounted that.
    path = Path(name)
    above = (mount for mount in reversed(parse_mounts(theirs)) if _is_below(path, mount.point))
    if (mount := max(above, key=lambda mount: len(mount.point.parts), default=None)) is None:
        return name
    inner = mount.root / path.relative_to(mount.point)

    same = (
        own
        for own in parse_mounts(ours)
        if own.device == mount.device and _is_below(inner, own.root)
    )
    names = [str(own.point / inner.relative_to(own.root)) for own in same]
    return name if name in names or not names else names[0]


def mount_points_under(directory: Path) -> set[Path]:
    """Return the mount points below ``directory``, as paths that begin with it."""
    try:
        mounts = parse_mounts(Path("/proc/self/mountinfo").read_bytes())
    except FileNotFoundError:
        return set()
    real = directory.resolve()
    below = (mount.point for mount in mounts if real in mount.point.parents)
    return {directory / point.relative_to(real) for point in below}


def walk(directory: Path) -> dict[Path, os.stat_result]:
    """Return all that is below ``directory``, parents first, but nothing that is mounted there.

    Links are listed, and not followed.
    """
    found = {}
    mounted = mount_points_under(directory)
    if not directory.is_symlink():
        for parent, folders, files in os.walk(directory):
            folders[:] = (name for name in folders if Path(parent, name) not in mounted)
            for path in (Path(parent, name) for name in (*folders, *files)):
                with suppress(FileNotFoundError):
                    if path not in mounted:
                        found[path] = path.lstat()
    return found


def clear_directory(directory: Path, keep: Collection[Path] = ()) -> None:
    """Delete what ``walk`` finds, except ``keep``, mount points' parents, and what is protected."""
    for path in reversed(walk(directory)):
        with suppress(OSError):
            if path.is_dir() and not path.is_symlink():
                path.rmdir()
            elif path not in keep:
                path.unlink()


def remove_tree(directory: Path) -> None:
    """Delete as much as ``clear_directory`` does, and then ``directory`` if nothing is left."""
    clear_directory(directory)
    with suppress(OSError):
        directory.rmdir()


@lru_cache(maxsize=128)
def parse_mounts(mountinfo: bytes) -> Sequence[Mount]:
    """Return the mounts that a process sees, the latest last."""
    # A line is "36 35 98:0 /root /point rw,noatime master:1 - ext3 /dev/sda1 rw"; see proc(5).
    rows = (line.split() for line in mountinfo.splitlines())
    return [
        Mount(
            device=row[2].decode(),
            root=_unescape(row[3]),
            point=_unescape(row[4]),
            fstype=os.fsdecode(row[row.index(b"-") + 1]),
        )
        for row in rows
    ]


def _is_below(path: Path, folder: Path) -> bool:
    return path.parts[: len(folder.parts)] == folder.parts  # Far faster than ``is_relative_to``.


def _unescape(field: bytes) -> Path:
    return Path(os.fsdecode(re.sub(rb"\\(\d{3})", lambda octal: bytes([int(octal[1], 8)]), field)))
