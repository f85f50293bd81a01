"""Notice the events at a system's nodes for which faults wait."""

from __future__ import annotations

import os
from collections.abc import Awaitable, Callable, Collection
from contextlib import ExitStack
from pathlib import Path
from typing import Final

from hearsay.base.names import NodeId
from hearsay.base.tasks import in_background
from hearsay.base.wall_clock import pause
from hearsay.live.inotify import FileChanges
from hearsay.nemesis.trigger import (
    ChangesFile,
    Leads,
    LogsLine,
    Occurrence,
    Restarts,
    Succession,
    Trigger,
)
from hearsay.system_under_test.node import OUTPUT
from hearsay.system_under_test.nodes.logs import LogFollower, LoggedLine

LEADER_INTERVAL_S: Final = 0.02
"""The seconds between two questions who leads, if a fault waits for a new leader."""


class EventWatch:
    """Reports the events at the nodes of one run, from ``begin`` to ``close``.

    Args:
        directory: Has the directory of each node.
        logs: The follower of the nodes' logs.
        leader: Returns the node that leads, if that is known.
        runs: Returns whether there is a running node of this name.
    """

    def __init__(
        self,
        directory: Path,
        logs: LogFollower,
        leader: Callable[[], Awaitable[NodeId | None]],
        runs: Callable[[NodeId], bool],
    ) -> None:
        self._directory = directory
        self._logs = logs
        self._leader = leader
        self._runs = runs
        self._succession = Succession()
        self._report: Callable[[Occurrence], None] = lambda _: None
        self._watches = ExitStack()

    def begin(self, kinds: Collection[type[Trigger]], report: Callable[[Occurrence], None]) -> None:
        """Watch for the events of these kinds of triggers; what is logged already is not one.

        Raises:
            EnvironmentFailure: Files cannot be watched.
        """
        if LogsLine in kinds or ChangesFile in kinds:
            changes = FileChanges(self._directory, self._changed, is_deep=ChangesFile in kinds)
            self._watches.callback(changes.close)
        if LogsLine in kinds:
            self._logs.listeners.append(self._logged)
            self._logs.catch_up()
        if Leads in kinds:
            self._watches.callback(in_background(self._follow_leader()).cancel)
        self._report = report

    def close(self) -> None:
        self._report = lambda _: None
        self._watches.close()

    def started(self, node: NodeId) -> None:
        """Report that ``node`` has a new process."""
        self._succession.restarted(node)
        self._report(Occurrence(Restarts, node))

    def _logged(self, line: LoggedLine) -> None:
        self._report(Occurrence(LogsLine, NodeId(line.node), line.text))

    def _changed(self, path: Path) -> None:
        name, *parts = path.relative_to(self._directory).parts
        if not self._runs(node := NodeId(name)):
            return  # It was Hearsay that changed the file, or the system's ``command``.
        if parts == [OUTPUT]:
            self._logs.catch_up(node)
        else:
            file = os.fsencode("/".join(parts)).decode(errors="replace")
            self._report(Occurrence(ChangesFile, node, file))

    async def _follow_leader(self) -> None:
        while True:
            leader = await self._leader()
            if leader is not None and self._succession.is_new(leader):
                self._report(Occurrence(Leads, leader))
            await pause(LEADER_INTERVAL_S)
