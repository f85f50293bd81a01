"""Find out what nodes have synced to disk, with a C library that is preloaded into them.

``record_syncs.c`` logs the syncs. The same library also contains ``fill_disk.c``, which makes
writes fail for ``FullDisk``.
"""

from __future__ import annotations

import shutil
import struct
import subprocess
from collections import defaultdict
from collections.abc import Iterable, Mapping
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


class SyncLog:
    """The record of what the processes of one node have synced since the run began."""

    def __init__(self, library: Path, file: Path) -> None:
        """Create ``file``, world-writable, for ``library`` to append its records to."""
        file.touch()
        file.chmod(0o666)
        self._file = file
        self.environment: Final[Mapping[str, str]] = {
            "LD_PRELOAD": str(library),
            "HEARSAY_SYNCS": str(file),
        }

    def add(self, files: Iterable[Path]) -> None:
        """Count the current contents of these files as synced."""
        with self._file.open("ab") as log:
            for path in files:
                log.write(_RECORD.pack(*inode_of(path), path.stat().st_size))

    def sizes(self) -> Mapping[Inode, frozenset[int]] | None:
        """Map each file to the set of sizes that it had at its syncs.

        Return ``None`` if the node also syncs by other means than fsync and fdatasync, since those
        syncs are not recorded.
        """
        found = defaultdict(set)
        for device, inode, size in _RECORD.iter_unpack(self._file.read_bytes()):
            found[device, inode].add(size)
        if (0, 0) in found:
            return None
        return {inode: frozenset(sizes) for inode, sizes in found.items()}


def inode_of(path: Path) -> Inode:
    status = path.stat()
    return status.st_dev, status.st_ino
