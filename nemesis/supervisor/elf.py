"""Read 64-bit, little-endian ELF files, such as the vDSO."""

from __future__ import annotations

import struct
from collections.abc import Mapping
from typing import Final, NamedTuple

# The parts of the headers that we read, with the names that elf(5) has for them.
_SEGMENT_TABLE: Final = struct.Struct("<32xQ14xHH")  # e_phoff, e_phentsize, e_phnum
_SEGMENT: Final = struct.Struct("<I4xQ16xQ")  # p_type, p_offset, p_filesz
_SECTION_TABLE: Final = struct.Struct("<40xQ10xHHH")  # e_shoff, e_shentsize, e_shnum, e_shstrndx
_SECTION: Final = struct.Struct("<II16xQQ")  # sh_name, sh_type, sh_offset, sh_size


class ElfPart(NamedTuple):
    """A segment or section: its type, and where it lies in the file."""

    kind: int
    start: int
    end: int


def segments(data: bytes) -> list[ElfPart]:
    """Return the segments of an ELF file."""
    offset, size, count = _SEGMENT_TABLE.unpack_from(data)
    headers = (_SEGMENT.unpack_from(data, offset + n * size) for n in range(count))
    return [ElfPart(kind, start, start + length) for kind, start, length in headers]


def sections(data: bytes) -> Mapping[bytes, ElfPart]:
    """Return the sections of an ELF file by their names; none if their headers were cut off.

    A section's header holds the offset of its name within another section, the string table, whose
    number is in the file's header.
    """
    offset, size, count, string_table = _SECTION_TABLE.unpack_from(data)
    if string_table >= count or offset + count * size > len(data):
        return {}
    headers = [_SECTION.unpack_from(data, offset + n * size) for n in range(count)]
    _, _, names_start, _ = headers[string_table]
    return {
        string_at(data, names_start + name_offset): ElfPart(kind, start, start + length)
        for name_offset, kind, start, length in headers
    }


def string_at(data: bytes, start: int) -> bytes:
    """Return the bytes from ``start`` to the next zero."""
    return data[start : data.find(b"\0", start)]
