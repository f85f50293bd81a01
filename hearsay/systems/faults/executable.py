"""Determine from a program's ELF file whether a preloaded library can affect the program."""

from __future__ import annotations

import mmap
import struct
from collections.abc import Iterator
from pathlib import Path
from typing import Final

_MAGIC: Final = b"\x7fELF\x02\x01"
"""The first bytes of a 64-bit, little-endian ELF file; no other kind is examined."""
_INTERPRETER: Final = 3
"""The type of the segment that names the dynamic loader (PT_INTERP)."""


def why_deaf(program: Path) -> str | None:
    """Return why ``program`` ignores preloaded libraries: "is a Go program, ..."; else ``None``.

    Such a library replaces functions of the C library, so it reaches only programs that load the C
    library and call it.

    Raises:
        OSError: The file cannot be read.
    """
    with program.open("rb") as file:
        if file.read(len(_MAGIC)) != _MAGIC:
            return None
        with mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as data:
            if b".go.buildinfo" in _sections(data):
                return "is a Go program, whose system calls bypass any preloaded library"
            if _INTERPRETER not in _segments(data):
                return "is statically linked, so that no library can be loaded into it"
    return None


def _segments(data: mmap.mmap) -> Iterator[int]:
    """Yield the type of each segment of an ELF file."""
    (at,) = struct.unpack_from("<Q", data, 32)
    size, count = struct.unpack_from("<HH", data, 54)
    for number in range(count):
        yield struct.unpack_from("<I", data, at + number * size)[0]


def _sections(data: mmap.mmap) -> Iterator[bytes]:
    """Yield the name of each section of an ELF file.

    A section's header holds the offset of its name within another section, the string table, whose
    number is in the file's header.
    """
    (at,) = struct.unpack_from("<Q", data, 40)
    size, count, names = struct.unpack_from("<HHH", data, 58)
    if not count:
        return
    (text,) = struct.unpack_from("<Q", data, at + names * size + 24)
    for number in range(count):
        (name,) = struct.unpack_from("<I", data, at + number * size)
        yield data[text + name : data.find(b"\0", text + name)]
