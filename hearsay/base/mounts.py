"""Find mounts, and walk, fill and delete directories without entering a mount or a link.

What is mounted below a directory is somebody else's. Comparing devices, as ``rm`` does, would
miss a bind mount within one file system.
"""

from __future__ import annotations

import os
import re
from collections.abc import Collection, Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple


class Mount(NamedTuple):
    """The directory ``root`` of the file system ``device`` shows at ``point``."""

    device: str
    root: Path
    point: Path


def mounts_of(process: int | str = "self") -> list[Mount]:
    """Return the mounts that a process sees, the latest last; none on a system without /proc."""
    try:
        table = Path(f"/proc/{process}/mountinfo").read_bytes()
    except FileNotFoundError:
        return []
    rows = (line.split() for line in table.splitlines())
    return [Mount(row[2].decode(), _unescape(row[3]), _unescape(row[4])) for row in rows]


def translate_path(path: Path, theirs: Sequence[Mount], ours: Sequence[Mount]) -> Path:
    """Return our name for what is called ``path`` among the mounts ``theirs``, if we have one."""
    above = (mount for mount in reversed(theirs) if path.is_relative_to(mount.point))
    if (mount := max(above, key=lambda mount: len(mount.point.parts), default=None)) is None:
        return path
    inner = mount.root / path.relative_to(mount.point)
    same = (it for it in ours if it.device == mount.device and inner.is_relative_to(it.root))
    names = [it.point / inner.relative_to(it.root) for it in same]
    return path if path in names or not names else names[0]


def mount_points_under(directory: Path) -> set[Path]:
    """Return the mount points below ``directory``, as paths that begin with it."""
    real = directory.resolve()
    below = (mount.point for mount in mounts_of() if real in mount.point.parents)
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


def move_into(directory: Path, source: Path) -> None:
    """Move the contents of ``source`` into a ``directory`` that ``clear_directory`` has emptied."""
    mounted = mount_points_under(directory)
    for entry in source.iterdir():
        if not os.path.lexists(target := directory / entry.name):
            entry.rename(target)
        elif target not in mounted and target.is_dir() and not target.is_symlink():
            move_into(target, entry)


def _unescape(field: bytes) -> Path:
    return Path(os.fsdecode(re.sub(rb"\\(\d{3})", lambda it: bytes([int(it[1], 8)]), field)))
