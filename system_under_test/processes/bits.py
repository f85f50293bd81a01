"""Damage one bit of a file."""

from __future__ import annotations

from pathlib import Path


def flip(path: Path, offset: int, bit: int) -> None:
    """Flip bit ``bit`` (0 to 7) of the byte at ``offset``; a second flip undoes the first."""
    with path.open("r+b") as file:
        file.seek(offset)
        (byte,) = file.read(1)
        file.seek(offset)
        file.write(bytes((byte ^ 1 << bit,)))
