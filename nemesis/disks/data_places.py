"""Tell which files may hold a node's data, and see whether it keeps them within reach."""

from __future__ import annotations

import os
import re
import stat
from collections.abc import Callable
from pathlib import Path
from typing import Final

from hearsay.base.globs import matches
from hearsay.base.mounts import walk
from hearsay.histories.cluster.assertions import ASSERTIONS_SUFFIX
from hearsay.nemesis.disks.damage import reachable_name
from hearsay.nemesis.supervisor.bpf import traps_of
from hearsay.nemesis.supervisor.handler import Decision
from hearsay.nemesis.supervisor.system_call import SYNCS, WRITES, SystemCall
from hearsay.system_under_test.interface.settings import ALL_FILES

_SCRATCH: Final = re.compile(r"^/(proc/|sys/|dev/shm/sem\.)|/hsperfdata_|/__pycache__/|\.pyc$")
"""Files outside a node's directory that its runtime writes, and that hold no data."""


def may_hold_data(directory: Path, patterns: tuple[str, ...], path: Path) -> bool:
    """Return whether ``path`` may be data of the node with this directory and ``Files.durable``."""
    if name := reachable_name(directory, str(path)):
        return any(matches(name, glob) for glob in patterns)
    if path.is_relative_to(directory):
        # ``reachable_name`` leaves out only Hearsay's own files there, such as the log.
        return False
    if patterns == ALL_FILES:  # The data may be anywhere.
        is_ours = path.parent == directory.parent and (
            path.match("n*.jsonl") or path.suffix == ASSERTIONS_SUFFIX
        )
        return not is_ours and not _SCRATCH.search(str(path))

    # Match a file outside by links: with data -> /mnt/db, /mnt/db/log counts as data/log.
    links = (link for link, status in walk(directory).items() if stat.S_ISLNK(status.st_mode))
    targets = ((link, Path(os.path.realpath(link))) for link in links)
    return any(
        may_hold_data(directory, patterns, link / path.relative_to(target))
        for link, target in targets
        if path.is_relative_to(target)
    )


class EvadingWrites:
    """Sees the writes that evade the faults of a node's disk: a ``Handler`` that changes no call.

    Suppose that a node keeps its data in /var/db, and its messages in its own directory.  A full
    disk then fails many writes, but none that matters.

    Attributes:
        file: A file outside that the node wrote while its disk was faulty; or "".
        has_synced_data: Whether it has synced a file within reach, which shows where its data are.
    """

    def __init__(
        self, directory: Path, patterns: tuple[str, ...], is_faulty: Callable[[], bool]
    ) -> None:
        self.traps: Final = traps_of((*WRITES, *SYNCS))
        self.file = ""
        self.has_synced_data = False
        self._directory = directory
        self._patterns = patterns
        self._is_faulty = is_faulty

    def handle(self, call: SystemCall) -> Decision:
        if self.has_synced_data:  # The data are within reach, so no other file matters.
            return None
        is_sync = call.name in SYNCS
        is_suspect = call.name in WRITES and not self.file and self._is_faulty()
        if not ((is_sync or is_suspect) and call.paths) or call.is_on_special_file:
            return None

        path = call.paths[0]
        if reachable_name(self._directory, path):
            self.has_synced_data = is_sync
        elif is_suspect and may_hold_data(self._directory, self._patterns, Path(path)):
            self.file = path
        return None
