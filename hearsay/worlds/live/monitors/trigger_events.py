"""Notice the events at a system's nodes for which faults wait."""

from __future__ import annotations

import os
from collections.abc import Awaitable, Callable, Collection
from contextlib import ExitStack
from pathlib import Path
from typing import Final

from hearsay.base.names import NodeId
from hearsay.base.tasks import spawn
from hearsay.base.wall_clock import pause
from hearsay.nemesis.schedules.trigger import (
    BecomesLeader,
    ChangesFile,
    LeaderTracker,
    LogsLine,
    Restarts,
    Trigger,
    TriggerEvent,
)
from hearsay.system_under_test.interface.node_handle import LOG_FILE
from hearsay.system_under_test.nodes.logs import LogFollower, LoggedLine
from hearsay.worlds.live.monitors.inotify import InotifyWatcher

LEADER_INTERVAL_S: Final = 0.02
"""The seconds between two polls of the leader, if a fault waits for a new leader; a guess."""


class TriggerEventWatcher:
    """Reports the events at the nodes of one run, from ``start`` to ``close``.

    Args:
        directory: Has the directory of each node.
        logs: The follower of the nodes' logs.
        leader: Returns the node that leads, if that is known.
        is_running: Returns whether there is a running node of this name.
    """

    def __init__(
        self,
        directory: Path,
        logs: LogFollower,
        leader: Callable[[], Awaitable[NodeId | None]],
        is_running: Callable[[NodeId], bool],
    ) -> None:
        self._directory = directory
        self._logs = logs
        self._leader = leader
        self._is_running = is_running
        self._leader_tracker = LeaderTracker()
        self._report: Callable[[TriggerEvent], None] = lambda _: None
        self._watches = ExitStack()

    def start(
        self, kinds: Collection[type[Trigger]], report: Callable[[TriggerEvent], None]
    ) -> None:
        """Watch for the events of these kinds of triggers; what is logged already is not one.

        Raises:
            EnvironmentFailure: Files cannot be watched.
        """
        if LogsLine in kinds or ChangesFile in kinds:
            changes = InotifyWatcher(
                self._directory, self._on_file_change, recursive=ChangesFile in kinds
            )
            self._watches.callback(changes.close)
        if LogsLine in kinds:
            self._logs.listeners.append(self._on_log_line)
            self._logs.catch_up()
        if BecomesLeader in kinds:
            self._watches.callback(spawn(self._follow_leader()).cancel)
        self._report = report

    def close(self) -> None:
        self._report = lambda _: None
        self._watches.close()

    def on_node_start(self, node: NodeId) -> None:
        """Report that ``node`` has a new process."""
        self._leader_tracker.record_restart(node)
        self._report(TriggerEvent(Restarts, node))

    def _on_log_line(self, line: LoggedLine) -> None:
        self._report(TriggerEvent(LogsLine, NodeId(line.node), line.text))

    def _on_file_change(self, path: Path) -> None:
        name, *parts = path.relative_to(self._directory).parts
        if not self._is_running(node := NodeId(name)):
            return  # It was Hearsay that changed the file, or the system's ``command``.
        if parts == [LOG_FILE]:
            self._logs.catch_up(node)
        else:
            file = os.fsencode("/".join(parts)).decode(errors="replace")
            self._report(TriggerEvent(ChangesFile, node, file))

    async def _follow_leader(self) -> None:
        while True:
            leader = await self._leader()
            if leader is not None and self._leader_tracker.record_leader(leader):
                self._report(TriggerEvent(BecomesLeader, leader))
            await pause(LEADER_INTERVAL_S)
