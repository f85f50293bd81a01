"""Detect a *bypass*: data that nodes keep outside their directories, out of reach of faults."""

from __future__ import annotations

import asyncio
import stat

from hearsay.base.mounts import walk
from hearsay.base.wall_clock import utc_now
from hearsay.nemesis.disks.outside_files import OutsideFiles
from hearsay.nemesis.disks.power.page_cache import OUTSIDE_ADVICE
from hearsay.nemesis.evidence import Evidence, merge_evidence
from hearsay.system_under_test.interface.node_handle import HARNESS_FILES
from hearsay.system_under_test.nodes.nodes import Nodes


class BypassDetector:
    """Watches where the nodes write their data.

    Attributes:
        has_written: True once a node is seen to have written data since ``record_baseline``.
    """

    def __init__(self, nodes: Nodes) -> None:
        self.has_written = False
        self._nodes = nodes
        self._baseline_s = 0.0
        self._outside_files = OutsideFiles()
        self._outside_write = ""
        """A sentence such as "n0 wrote /tmp/db", once ``detect`` has found one."""
        self._power_losses: list[Evidence] = []

    def record_baseline(self) -> None:
        self._baseline_s = utc_now().timestamp()

    def record_power_loss(self, evidence: Evidence) -> None:
        self._power_losses.append(evidence)

    def look_for_new_data(self) -> None:
        self.has_written = self.has_written or self._has_new_data()

    async def detect(self) -> None:
        """Look for data outside the nodes' directories, while those have none; call this often."""
        if self.has_written or self._outside_write:
            return
        nodes = {node.name: node for node in self._nodes.all}
        found = await asyncio.to_thread(
            self._outside_files.find, self._nodes.root_pids(), nodes, self._baseline_s
        )
        if found and not self._has_new_data():  # Else it may be a node's first file in there.
            self._outside_write = found

    def describe(self, evading_file: str, *, has_synced: bool) -> str:
        """Say that the nodes keep their data outside their directories; or else return "".

        ``has_synced`` is true if some node has synced data in its directory, or in the shared one.
        ``evading_file`` is a file outside that a node wrote during a fault of its disk, if any.
        """
        if self._outside_write and not self.has_written:
            return (
                f"{self._outside_write}, and no node wrote in its own directory; keep the data in"
                " node.directory or node.shared_directory, and print mere messages instead"
            )

        # A node may write its PID or its messages into its directory, and its data somewhere else.
        # But if it syncs files in there, those are its data, and the one outside is incidental.
        losses = merge_evidence(self._power_losses)
        if losses.outside_files and not (losses.effect or has_synced):
            return (
                f"no power loss could roll back {losses.outside_files[0]}, which lies outside the"
                f" node's directory{OUTSIDE_ADVICE}"
            )
        if evading_file and not has_synced:
            return (
                f"the faults of the disk did not hit {evading_file}, which lies outside the node's"
                f" directory{OUTSIDE_ADVICE}"
            )
        return ""

    def _has_new_data(self) -> bool:
        nodes = self._nodes.all
        directories = {node.directory for node in nodes} | {node.shared_directory for node in nodes}
        for directory in sorted(directories):
            for path, status in walk(directory.resolve()).items():
                has_content = stat.S_ISREG(status.st_mode) and status.st_size > 0
                is_new = status.st_mtime > self._baseline_s
                if has_content and is_new and path.name not in HARNESS_FILES:
                    return True
        return False
