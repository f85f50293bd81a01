"""A preloaded library makes a program's disk seem full, but only while the fault is active."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

from hearsay.systems.faults.full_disk import FullDisk
from hearsay.systems.faults.syncs import build_library

NEEDS_ROOM = (
    "os.write(appended, b'more')",
    "os.write(file, bytes(7))",
    "os.writev(file, [b'more', b'and more'])",
    "os.pwrite(file, b'more', 3)",
    "os.pwritev(file, [b'more'], 3)",
    "os.ftruncate(file, 7)",
    "os.posix_fallocate(file, 3, 4)",
    "call(libc.fallocate64, 0, long(3), long(4))",
    "call(libc.pwritev64, struct.pack('PN', ctypes.addressof(text), 4), 1, long(3))",
)
NEEDS_NONE = (
    "os.write(file, b'others')",
    "os.pwrite(file, b'new', 3)",
    "os.write(file, b'')",
    "os.ftruncate(file, 5)",
    "call(libc.fallocate64, 1, long(3), long(4))",  # FALLOC_FL_KEEP_SIZE
    "os.write(os.open('../elsewhere', os.O_WRONLY | os.O_CREAT), b'more')",
    "os.write(os.pipe()[1], b'more')",
)
PROGRAM = """
import ctypes, errno, json, os, struct, sys

libc, long, text = ctypes.CDLL(None, use_errno=True), ctypes.c_long, ctypes.create_string_buffer(4)

def call(function, *arguments):
    if function(file, *arguments) < 0:
        raise OSError(ctypes.get_errno(), "")

failed = {}
for attempt in json.loads(sys.argv[1]):
    os.system("rm -f data; printf sixsix > data")
    file, appended = os.open("data", os.O_RDWR), os.open("data", os.O_WRONLY | os.O_APPEND)
    try:
        eval(attempt)
    except OSError as error:
        failed[attempt] = errno.errorcode[error.errno]
print(json.dumps(failed))
"""


def test_files_become_longer_only_while_there_is_room(tmp_path: Path) -> None:
    library, directory = build_library(tmp_path / "library"), tmp_path / "node"
    directory.mkdir()
    disk = FullDisk(directory, tmp_path / "full")

    def failures() -> dict[str, str]:
        """Try all file operations in a subprocess; map each one that fails to its error."""
        done = subprocess.run(
            (sys.executable, "-c", PROGRAM, json.dumps(NEEDS_ROOM + NEEDS_NONE)),
            env={**os.environ, **disk.environment, "LD_PRELOAD": str(library)},
            cwd=directory,
            capture_output=True,
            check=True,
        )
        found: dict[str, str] = json.loads(done.stdout)
        return found

    assert failures() == {}
    disk.fill()
    assert failures() == dict.fromkeys(NEEDS_ROOM, "ENOSPC")
    disk.fill()
    assert disk.free().effect
    assert disk.is_full, "another fault still fills it"
    assert disk.free().words == f"calls that failed for lack of room: {len(NEEDS_ROOM)}"
    assert failures() == {}
    assert disk.free().effect is None
