"""Watch the logs of nodes for lines that must not be there (``System.log_alarms``)."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass
from typing import Final

from hearsay.histories.cluster.log_lines import without_numbers
from hearsay.systems.logs import LogFollower, LoggedLine

LINE_MAX: Final = 500
"""A reported log line is cut to this many characters."""
ALARMS_MAX: Final = 1_000
"""A run reports at most this many different lines."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Alarm:
    """A line in the log of ``node``, and the regular expression that it matches."""

    node: str
    line: str
    pattern: str


class LogWatch:
    """Scans the nodes' logs for regular expressions, and reports each line once per node.

    Lines that differ only in their numbers count as one.
    """

    def __init__(self, logs: LogFollower, patterns: Iterable[str]) -> None:
        """Watch for lines that match one of ``patterns``."""
        self._logs = logs
        self._patterns = tuple(map(re.compile, patterns))
        self._found: dict[tuple[str, str], Alarm] = {}
        self._reported: set[tuple[str, str]] = set()
        if self._patterns:
            logs.listeners.append(self._scan)

    def skip(self, node: str) -> None:
        """Discard what ``node`` has logged since its last alarms, so that it raises none."""
        self._logs.catch_up(node)
        self._found = {key: alarm for key, alarm in self._found.items() if alarm.node != node}

    def look(self, later: Collection[str] = ()) -> Iterator[Alarm]:
        """Yield an alarm for each new log line that matches a pattern, once per node and line.

        The alarms of the nodes listed in ``later`` are left for a later call.
        """
        self._logs.catch_up()
        for key in [key for key, alarm in self._found.items() if alarm.node not in later]:
            self._reported.add(key)
            yield self._found.pop(key)

    def _scan(self, line: LoggedLine) -> None:
        for pattern in self._patterns:
            if pattern.search(line.text) and len(self._reported) + len(self._found) < ALARMS_MAX:
                alarm = Alarm(node=line.node, line=line.text[:LINE_MAX], pattern=pattern.pattern)
                if (key := (line.node, without_numbers(alarm.line))) not in self._reported:
                    self._found.setdefault(key, alarm)
