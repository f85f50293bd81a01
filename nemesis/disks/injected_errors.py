"""Keep track of whether an injected disk error may still explain what a node does.

Suppose that a write of n0 fails with ENOSPC.  That error is then *recent*, and explains the exit of
n0 and its *alarms* (log lines that would fail the run).  That ends when its process ends, or when
the disk is repaired and n0 has acknowledged a new write.
"""

from __future__ import annotations

from collections.abc import Mapping

from hearsay.base.names import NodeId
from hearsay.nemesis.conditions import SlowToSync
from hearsay.nemesis.disks.faulty_disk import FaultyDisk
from hearsay.nemesis.disks.refusal import reports_cpu_fault
from hearsay.system_under_test.nodes.logs import AlarmScanner, LogFollower


class InjectedErrors:
    """The errors that ``disks`` have returned to their nodes."""

    def __init__(
        self, disks: Mapping[str, FaultyDisk], logs: LogFollower, alarms: AlarmScanner
    ) -> None:
        self._disks = disks
        self._logs = logs
        self._alarms = alarms

    def record_ack(self, node: NodeId, sent_ns: int) -> None:
        """Forget the recent error of ``node`` if a write that was sent then shows its recovery."""
        if node in self._disks and self._disks[node].has_recovered_by(sent_ns):
            self._logs.catch_up(node)  # It may have logged the error only just now.
            if self._disks[node].has_recovered_by(sent_ns):
                self._forget_recent(node)

    def has_recent(self, node: NodeId) -> bool:
        """Return whether an injected error may explain what ``node`` logs, and its exit."""
        self._logs.catch_up(node)  # A new line that names the error makes it recent again.
        return node in self._disks and self._disks[node].last_error_ns is not None

    def fails_calls(self, node: NodeId) -> bool:
        """Return whether the disk of ``node`` has a condition that fails calls, not slows them."""
        conditions = self._disks[node].conditions if node in self._disks else ()
        return not all(isinstance(condition, SlowToSync) for condition in conditions)

    def _forget_recent(self, node: NodeId) -> None:
        """Hold ``node`` responsible again, until it next gets or logs an injected error."""
        if self.has_recent(node):
            self._alarms.skip(node, unless=reports_cpu_fault)
            self._disks[node].last_error_ns = None

    def forget_all(self, node: NodeId) -> None:
        """Let no error so far explain what ``node`` does; its process has ended."""
        if node in self._disks:
            self._forget_recent(node)
            self._disks[node].on_process_end()
