"""Read 64-bit, little-endian ELF files, such as the vDSO."""

from __future__ import annotations

import struct
from collections.abc import Mapping
from typing import NamedTuple


class ElfPart(NamedTuple):
    """A segment or section: its type, and where it lies in the file."""

    kind: int
    start: int
    end: int


def segments(data: bytes) -> list[ElfPart]:
    """Return the segments of an ELF file."""
    offset, size, count = struct.unpack_from("<Q14xHH", data, 32)
    headers = (struct.unpack_from("<I4xQ16xQ", data, offset + n * size) for n in range(count))
    return [ElfPart(kind, start, start + length) for kind, start, length in headers]


def sections(data: bytes) -> Mapping[bytes, ElfPart]:
    """Return the sections of an ELF file by their names; none if their headers were cut off.

    A section's header holds the offset of its name within another section, the string table, whose
    number is in the file's header.
    """
    offset, size, count, string_table = struct.unpack_from("<Q10xHHH", data, 40)
    if string_table >= count or offset + count * size > len(data):
        return {}
    headers = [struct.unpack_from("<II16xQQ", data, offset + n * size) for n in range(count)]
    return {
        string_at(data, headers[string_table][2] + name): ElfPart(kind, start, start + length)
        for name, kind, start, length in headers
    }


def string_at(data: bytes, start: int) -> bytes:
    """Return the bytes from ``start`` to the next zero."""
    return data[start : data.find(b"\0", start)]
