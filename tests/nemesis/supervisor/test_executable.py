"""The harness can tell from an executable file whether Go has made it."""

from __future__ import annotations

import struct
import sys
from pathlib import Path

import pytest

from hearsay.nemesis.supervisor.executable import is_go

HEADER = 64
SEGMENT, SECTION = 56, 64


def elf(sections: tuple[bytes, ...], segments: tuple[int, ...]) -> bytes:
    """Return an ELF file with these segments and sections; each section holds all names."""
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
        table_entry = (where + struct.pack("<QQ", text_at, sections_at - text_at)).ljust(
            SECTION, b"\0"
        )
        text += table_entry
    return header + table + text


@pytest.mark.parametrize("section", [b".go.buildinfo", b".dynstr"])
def test_go_is_known_by_its_sections(tmp_path: Path, section: bytes) -> None:
    (program := tmp_path / "program").write_bytes(elf((b".text", section), (3, 1)))
    assert is_go(program) == section.startswith(b".go")


def test_neither_python_nor_a_script_is_go(tmp_path: Path) -> None:
    (script := tmp_path / "script").write_text("#!/bin/sh\n", encoding="utf-8")
    assert not is_go(script)
    assert not is_go(Path(sys.executable))
