"""Tell by its path whether a file is one of a node's, without looking at the disk."""

from __future__ import annotations

from collections.abc import Sequence
from fnmatch import fnmatchcase
from pathlib import Path, PurePosixPath

from hearsay.systems.faults.named_files import OUTPUT


def name_in(directory: Path, path: str) -> str | None:
    """Return ``path`` relative to a node's ``directory``, or "." for the directory itself.

    Return ``None`` for a path outside it, and for the node's log, which is Hearsay's.
    """
    prefix = f"{directory}/"
    if not f"{path}/".startswith(prefix):
        return None
    name = path[len(prefix) :] or "."
    return None if name == OUTPUT else name


def matches(name: str, glob: str) -> bool:
    """Return whether ``Path.glob`` would find the file ``name``: only ``**`` spans directories."""
    return _match(name.split("/"), PurePosixPath(glob).parts)


def _match(parts: Sequence[str], globs: Sequence[str]) -> bool:
    if not parts or not globs:
        return not parts and not globs
    if globs[0] == "**":
        return any(_match(parts[at:], globs[1:]) for at in range(len(parts) + 1))
    return fnmatchcase(parts[0], globs[0]) and _match(parts[1:], globs[1:])
