"""Simulate a full disk for one node's processes, with the preloaded code in ``fill_disk.c``."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Final

from hearsay.system_under_test.control import Evidence


class FullDisk:
    """The disk of one node.  While it is full, no file below ``directory`` can become longer."""

    def __init__(self, directory: Path, file: Path) -> None:
        """Start with free space.  The marker ``file`` will exist only while the disk is full."""
        self._file = file
        self._held = 0
        self.environment: Final[Mapping[str, str]] = {
            "HEARSAY_DISK": str(directory.resolve()),
            "HEARSAY_FULL": str(file),
        }

    @property
    def is_full(self) -> bool:
        return self._held > 0

    @property
    def refused(self) -> int:
        """Return how many system calls failed since the disk became full; 0 if there is room."""
        return self._file.stat().st_size if self._held else 0

    def fill(self) -> None:
        self._held += 1
        self._file.touch()
        self._file.chmod(0o666)  # The node appends to this file, and may run as any user.

    def free(self) -> Evidence:
        """Undo one ``fill``, if any; report how many system calls failed for lack of room."""
        if not self._held:
            return Evidence()
        refused = self.refused
        self._held -= 1
        if not self._held:
            self._file.unlink()
        return Evidence(f"calls that failed for lack of room: {refused:,}", refused > 0)
