"""Read 64-bit, little-endian ELF files, and tell from a program's file how it gets the time."""

from __future__ import annotations

import mmap
import struct
from collections.abc import Mapping
from enum import Enum
from pathlib import Path
from typing import Final, NamedTuple

_MAGIC: Final = b"\x7fELF\x02\x01"
_INTERPRETER: Final = 3
"""The type of the segment that names the dynamic loader (PT_INTERP)."""
_GO_SECTIONS: Final = (b".go.buildinfo", b".note.go.buildid", b".gopclntab")


class Build(Enum):
    """A kind of program that libfaketime cannot serve; the value says why."""

    GO = "is a Go program, which bypasses any preloaded library"
    STATIC = "is statically linked, so that no library can be loaded into it"
    JEMALLOC = "uses jemalloc, which clashes with libfaketime"
    TCMALLOC = "has Google's TCMalloc built in, which hangs with libfaketime"


_ALLOCATORS: Final = {b"libjemalloc": Build.JEMALLOC, b"MallocExtension_Internal_": Build.TCMALLOC}
"""The names that give these allocators away.  The older TCMalloc of gperftools does no harm."""


class ElfPart(NamedTuple):
    """A segment or section: its type, and where it lies in the file."""

    kind: int
    start: int
    end: int


def build_of(program: Path) -> Build | None:
    """Return why libfaketime cannot serve ``program``; ``None`` if it can, or for a script.

    Raises:
        OSError: The file cannot be read.
    """
    if not is_elf(program):
        return None
    with program.open("rb") as file, mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as data:
        named = sections(data)
        if any(name in named for name in _GO_SECTIONS):
            return Build.GO
        if all(segment.kind != _INTERPRETER for segment in segments(data)):
            return Build.STATIC
        if names := named.get(b".dynstr"):
            for mark, build in _ALLOCATORS.items():
                if data.find(mark, names.start, names.end) >= 0:
                    return build
    return None


def is_elf(program: Path) -> bool:
    """Return whether ``program`` is such a file; raise ``OSError`` if it cannot be read."""
    with program.open("rb") as file:
        return file.read(len(_MAGIC)) == _MAGIC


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
