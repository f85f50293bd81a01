"""Tell by its path whether a file is one of a node's, without looking at the disk."""

from __future__ import annotations

from pathlib import Path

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
