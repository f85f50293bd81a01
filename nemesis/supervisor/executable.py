"""Read 64-bit, little-endian ELF files: a program's, or the vDSO."""

from __future__ import annotations

import mmap
import struct
from collections.abc import Mapping
from pathlib import Path
from typing import Final, NamedTuple

_MAGIC: Final = b"\x7fELF\x02\x01"
_GO_SECTIONS: Final = (b".go.buildinfo", b".note.go.buildid", b".gopclntab")


class ElfPart(NamedTuple):
    """A segment or section: its type, and where it lies in the file."""

    kind: int
    start: int
    end: int


def is_go(program: Path) -> bool:
    """Return whether ``program`` was made by Go; raise ``OSError`` if it cannot be read."""
    with program.open("rb") as file:
        if file.read(len(_MAGIC)) != _MAGIC:
            return False
        with mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as data:
            return not sections(data).keys().isdisjoint(_GO_SECTIONS)


def segments(data: bytes | mmap.mmap) -> list[ElfPart]:
    """Return the segments of an ELF file."""
    at, size, count = struct.unpack_from("<Q14xHH", data, 32)
    headers = (struct.unpack_from("<I4xQ16xQ", data, at + n * size) for n in range(count))
    return [ElfPart(kind, start, start + length) for kind, start, length in headers]


def sections(data: bytes | mmap.mmap) -> Mapping[bytes, ElfPart]:
    """Return the sections of an ELF file by their names; none if their headers were cut off.

    A section's header holds the offset of its name within another section, the string table, whose
    number is in the file's header.
    """
    at, size, count, names = struct.unpack_from("<Q10xHHH", data, 40)
    if names >= count or at + count * size > len(data):
        return {}
    headers = [struct.unpack_from("<II16xQQ", data, at + n * size) for n in range(count)]
    return {
        string_at(data, headers[names][2] + name): ElfPart(kind, start, start + length)
        for name, kind, start, length in headers
    }


def string_at(data: bytes | mmap.mmap, start: int) -> bytes:
    """Return the bytes from ``start`` to the next zero."""
    return data[start : data.find(b"\0", start)]
