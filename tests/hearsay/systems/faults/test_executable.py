"""The harness can tell from an executable file whether libfaketime can serve it."""

from __future__ import annotations

import struct
import sys
from pathlib import Path

import pytest

from hearsay.systems.faults import fake_time
from hearsay.systems.faults.clock_means import library_for
from hearsay.systems.faults.executable import Build, build_of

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


@pytest.mark.parametrize(
    ("sections", "segments", "build"),
    [
        ((b".text", b".go.buildinfo"), (1,), Build.GO),
        ((b".text", b".go.buildinfo"), (3, 1), Build.GO),
        ((b".text",), (1,), Build.STATIC),
        ((b".dynstr", b"libjemalloc.so.2"), (3, 1), Build.JEMALLOC),
        ((b".dynstr", b"MallocExtension_Internal_GetStats"), (3, 1), Build.TCMALLOC),
        ((b".dynstr", b"tc_malloc"), (3, 1), None),
        ((b".dynstr", b"libc.so.6"), (3, 1), None),
    ],
)
def test_build_is_read_from_the_file(
    tmp_path: Path, sections: tuple[bytes, ...], segments: tuple[int, ...], build: Build | None
) -> None:
    program = tmp_path / "program"
    program.write_bytes(elf(sections, segments))
    assert build_of(program) is build


def test_python_is_ordinary_and_a_script_is_judged_by_what_it_starts(tmp_path: Path) -> None:
    assert build_of(Path(sys.executable)) is None
    script = tmp_path / "script"
    script.write_text("#!/bin/sh\n", encoding="utf-8")
    assert build_of(script) is None


def test_libfaketime_is_kept_from_go_and_from_jemalloc_behind_a_wrapper(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv(fake_time.VARIABLE, "library")
    go, redis = tmp_path / "go", tmp_path / "redis"
    go.write_bytes(elf((b".go.buildinfo",), (3, 1)))
    redis.write_bytes(elf((b".dynstr", b"libjemalloc.so.2"), (3, 1)))
    go.chmod(0o755)
    redis.chmod(0o755)
    assert library_for([str(go)]) is None
    assert library_for(["sh", "-c", f"exec {redis} redis.conf"]) is None
    assert library_for([sys.executable, "--backup-by", str(go)]) == Path("library")
