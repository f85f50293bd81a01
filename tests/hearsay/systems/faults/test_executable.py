"""The harness can tell from an executable file whether a preloaded clock library affects it."""

from __future__ import annotations

import struct
import sys
from pathlib import Path

import pytest

from hearsay.systems.faults.executable import why_deaf

HEADER = 64
SEGMENT, SECTION = 56, 64


def elf(sections: tuple[bytes, ...], segments: tuple[int, ...]) -> bytes:
    """Return the smallest ELF file with these sections and kinds of segments."""
    names = (b"", *sections, b".shstrtab")
    text = b"\0".join(names) + b"\0"
    segments_at = HEADER
    text_at = segments_at + SEGMENT * len(segments)
    sections_at = text_at + len(text)
    header = b"\x7fELF\x02\x01".ljust(32, b"\0") + struct.pack("<QQ", segments_at, sections_at)
    header += struct.pack("<IHHHHHH", 0, HEADER, SEGMENT, len(segments), SECTION, len(names), 0)
    # Set e_shstrndx to the last section, which holds the section names.
    header = header[:62] + struct.pack("<H", len(names) - 1)
    table = b"".join(struct.pack("<I", kind).ljust(SEGMENT, b"\0") for kind in segments)
    for name in names:
        where = struct.pack("<I", text.index(name + b"\0") if name else 0).ljust(24, b"\0")
        table_entry = (where + struct.pack("<Q", text_at)).ljust(SECTION, b"\0")
        text += table_entry
    return header + table + text


@pytest.mark.parametrize(
    ("sections", "segments", "why"),
    [
        ((b".text", b".go.buildinfo"), (1,), "is a Go program"),
        ((b".text", b".go.buildinfo"), (3, 1), "is a Go program"),
        ((b".text",), (1,), "is statically linked"),
        ((b".text",), (3, 1), None),
    ],
)
def test_program_that_bypasses_the_c_library_is_deaf(
    tmp_path: Path, sections: tuple[bytes, ...], segments: tuple[int, ...], why: str | None
) -> None:
    program = tmp_path / "program"
    program.write_bytes(elf(sections, segments))
    found = why_deaf(program)
    assert found is None if why is None else str(found).startswith(why)


def test_python_hears_and_a_script_is_judged_by_what_it_starts(tmp_path: Path) -> None:
    assert why_deaf(Path(sys.executable)) is None
    script = tmp_path / "script"
    script.write_text("#!/bin/sh\n", encoding="utf-8")
    assert why_deaf(script) is None
