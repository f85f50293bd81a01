"""Match the names of a node's files against globs, without looking at the disk."""

from __future__ import annotations

from collections.abc import Sequence
from fnmatch import fnmatchcase

from hearsay.base.errors import BadField


def matches(name: str, glob: str) -> bool:
    """Return whether ``Path.glob`` would find the file ``name``: only ``**`` spans directories."""
    return _match(name.split("/"), [part for part in glob.split("/") if part not in ("", ".")])


def is_glob(text: str) -> bool:
    """Return whether ``text`` is a well-formed glob that can find files within a directory."""
    parts = text.split("/")
    return parts[-1] != "." and not any(
        part in ("", "..") or "\0" in part or ("**" in part and part != "**") for part in parts
    )


def require_glob(field: str, text: str) -> None:
    """Raise ``BadField`` unless ``text``, the value of ``field``, is such a glob."""
    if not is_glob(text):
        raise BadField(
            field, f'{text!r} is not a glob within the node\'s directory, such as "*.wal"'
        )


def recursive_glob(glob: str) -> str:
    """Return ``glob`` as a fault means it: without a slash, it matches in any directory."""
    return glob if "/" in glob else f"**/{glob}"


def _match(parts: Sequence[str], globs: Sequence[str]) -> bool:
    if not parts or not globs:
        return not parts and not globs
    if globs[0] == "**":
        return any(_match(parts[at:], globs[1:]) for at in range(len(parts) + 1))
    return fnmatchcase(parts[0], globs[0]) and _match(parts[1:], globs[1:])
