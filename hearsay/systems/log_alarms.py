"""Watch the logs of nodes for lines that must not be there (``System.log_alarms``)."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

LINE_MAX: Final = 500
"""A reported log line is cut to this many characters."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Alarm:
    """A line in the log of ``node``, and the regular expression that it matches."""

    node: str
    line: str
    pattern: str


class LogWatch:
    """Scans the nodes' logs for regular expressions, and reports each expression once per node."""

    def __init__(self, logs: Mapping[str, Path], patterns: Iterable[str]) -> None:
        """Watch for lines that match one of ``patterns``; ``logs`` maps node names to log files."""
        self._logs = logs
        self._patterns = tuple(map(re.compile, patterns))
        self._read = dict.fromkeys(logs, 0)
        self._reported: set[tuple[str, str]] = set()

    def skip(self, node: str) -> None:
        """Discard the unread lines of ``node``'s log, so that they raise no alarms."""
        self._new_lines(node, self._logs[node])

    def look(self, later: Collection[str] = ()) -> Iterator[Alarm]:
        """Yield an alarm for each new log line that matches a pattern, once per node and pattern.

        The logs of the nodes listed in ``later`` are left for a later call.
        """
        logs = ((node, log) for node, log in self._logs.items() if node not in later)
        for node, log in logs if self._patterns else ():
            for line in self._new_lines(node, log):
                for pattern in self._patterns:
                    key = node, pattern.pattern
                    if key not in self._reported and pattern.search(line):
                        self._reported.add(key)
                        yield Alarm(node=node, line=line[:LINE_MAX], pattern=pattern.pattern)

    def _new_lines(self, node: str, log: Path) -> list[str]:
        """Return the complete lines that were added to ``log`` since the last look."""
        try:
            with log.open("rb") as file:
                file.seek(self._read[node])
                added = file.read()
        except FileNotFoundError:
            return []
        complete = added[: added.rfind(b"\n") + 1]
        self._read[node] += len(complete)
        return complete.decode("utf-8", "replace").splitlines()
