"""Find out what nodes have synced to disk, with a C library that is preloaded into them.

``record_syncs.c`` logs the syncs. The same library also contains ``fill_disk.c``, which makes
writes fail for ``FullDisk``.
"""

from __future__ import annotations

import shutil
import struct
import subprocess
from pathlib import Path
from typing import Final, TypeAlias

from hearsay.errors import BadInput

SOURCES: Final = tuple(map(Path(__file__).with_name, ("record_syncs.c", "fill_disk.c")))
LIBRARY: Final = "hearsay_disk.so"
_RECORD: Final = struct.Struct("=QQQ")
"""The layout of one record of the sync log: device, inode, and synced size in bytes."""

Inode: TypeAlias = tuple[int, int]
"""A file's device and inode numbers, which identify it even after a rename."""


def build_library(directory: Path) -> Path:
    """Compile the preload library for disk faults into ``directory``, and return its path.

    Raises:
        BadInput: There is no C compiler, compilation fails, or the path has a space or a colon.
    """
    library = directory.resolve() / LIBRARY
    if {" ", ":"} & set(str(library)):  # LD_PRELOAD splits at these, and has no escape for them.
        raise BadInput(
            "--store: choose a path with no space or colon; otherwise LD_PRELOAD cannot load"
            f" the library that injects disk faults ({library})"
        )
    compiler = shutil.which("cc")
    if compiler is None:
        raise BadInput(
            "--faults: disk faults on your own system need a C compiler, and cc is not installed"
            " (apt install gcc libc6-dev)"
        )
    directory.mkdir(parents=True, exist_ok=True)
    sources = map(str, SOURCES)
    command = (compiler, "-shared", "-fPIC", "-O1", "-o", str(library), *sources, "-ldl")
    done = subprocess.run(command, capture_output=True, text=True, check=False)  # noqa: S603
    if done.returncode != 0:
        raise BadInput(
            "--faults: cannot compile the library that disk faults need:"
            f" {' '.join(command)} failed: {done.stderr.strip()}"
        )
    return library
