"""The power of the directory that all nodes share.

The nodes reach it through one page cache, as processes on one machine do.  So a sync by any node
counts for all, and unsynced data are lost only if no node is left running.
"""

from __future__ import annotations

import threading
from pathlib import Path
from typing import Final

from hearsay.nemesis.disks.power.power_supply import PowerSupply
from hearsay.system_under_test.interface.settings import Files


class SharedSupply(PowerSupply):
    """A ``Handler`` for the system calls of all nodes.

    Attributes:
        running: The nodes that have started, and are not known to have ended.
    """

    def __init__(self, directory: Path, files: Files, *, syncs_fail: bool) -> None:
        super().__init__(directory, files, syncs_fail=syncs_fail)
        self.running: Final[set[str]] = set()
        self._running_lock = threading.Lock()

    def on_node_start(self, node: str) -> None:
        with self._running_lock:
            if not self.running:
                self.on_start()
            self.running.add(node)
            # ``on_start`` is skipped while other nodes run, but no sync may stay stalled.
            self._is_losing_power = False

    def on_node_stop(self, node: str) -> None:
        with self._running_lock:
            self.running.discard(node)
            if not self.running:
                self.on_stop()
