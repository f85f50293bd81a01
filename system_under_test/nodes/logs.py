"""Follow the logs of nodes as they grow, and watch them for lines that must not be there."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final, TypeAlias

from hearsay.histories.cluster.log_lines import decode_log, message_of, normalize_line

LINE_MAX_CHARS: Final = 500
"""A reported log line is cut to this many characters."""
ALARMS_MAX: Final = 1_000
"""A run reports at most this many different lines.  Both limits are guesses."""

_AlarmKey: TypeAlias = tuple[str, str]
"""A node, and the message of its line without the numbers."""


@dataclass(frozen=True, slots=True, kw_only=True)
class LoggedLine:
    """A complete line of the log of ``node``."""

    node: str
    text: str


class LogFollower:
    """Reads each line of the nodes' logs once, and shows it to all ``listeners``."""

    def __init__(self, logs: Mapping[str, Path]) -> None:
        """Follow ``logs``, which maps node names to files; these need not exist yet."""
        self.listeners: Final[list[Callable[[LoggedLine], None]]] = []
        self._logs = logs
        self._offsets = dict.fromkeys(logs, 0)

    def catch_up(self, *nodes: str) -> None:
        """Read the lines that were completed since the last call, of ``nodes`` or else of all."""
        if self.listeners:
            for node in nodes or self._logs:
                for text in self._new_lines(node):
                    line = LoggedLine(node=node, text=text)
                    for listener in self.listeners:
                        listener(line)

    def sizes(self) -> dict[str, int]:
        """Return the number of bytes in each log that exists, without reading any."""
        sizes = {}
        for node, log in self._logs.items():
            with suppress(OSError):
                sizes[node] = log.stat().st_size
        return sizes

    def _new_lines(self, node: str) -> list[str]:
        try:
            with self._logs[node].open("rb") as file:
                file.seek(self._offsets[node])
                added = file.read()
        except FileNotFoundError:
            return []
        complete = added[: added.rfind(b"\n") + 1]
        self._offsets[node] += len(complete)
        return decode_log(complete).splitlines()


@dataclass(frozen=True, slots=True, kw_only=True)
class Alarm:
    """A line in the log of ``node``, and the regular expression that it matches."""

    node: str
    line: str
    pattern: str


class AlarmScanner:
    """Scans the nodes' logs for regular expressions, and reports each line once per node.

    Lines that differ only in their numbers count as one.
    """

    def __init__(self, logs: LogFollower, patterns: Iterable[str]) -> None:
        """Watch for lines that match one of ``patterns``."""
        self._logs = logs
        self._patterns = tuple(map(re.compile, patterns))
        self._pending: dict[_AlarmKey, Alarm] = {}
        self._reported: set[_AlarmKey] = set()
        if self._patterns:
            logs.listeners.append(self._scan)

    def skip(self, node: str, *, unless: Callable[[str], bool]) -> None:
        """Discard the new alarms of ``node``, except if ``unless`` is true of their lines.

        For example, a node logs a fatal error after an injected failure of a write.  ``unless``
        keeps the lines that no such fault explains, such as the report of a segmentation fault.
        """
        self._logs.catch_up(node)
        self._pending = {
            key: alarm
            for key, alarm in self._pending.items()
            if alarm.node != node or unless(alarm.line)
        }

    def new_alarms(self) -> Iterator[Alarm]:
        """Yield the alarms in the lines that have been read, once per node and line.

        This reads nothing, because it would then report lines that a later ``skip`` should discard.
        """
        for key in tuple(self._pending):
            self._reported.add(key)
            yield self._pending.pop(key)

    def _scan(self, line: LoggedLine) -> None:
        pattern = next((known for known in self._patterns if known.search(line.text)), None)
        if pattern is None or len(self._reported) + len(self._pending) >= ALARMS_MAX:
            return
        message = message_of(line.text)[:LINE_MAX_CHARS]
        key = line.node, normalize_line(message)
        if key in self._reported:
            return

        # A long line is replaced by its message: JSON that is cut short could not be decoded later.
        shown = line.text if len(line.text) <= LINE_MAX_CHARS else message
        self._pending.setdefault(key, Alarm(node=line.node, line=shown, pattern=pattern.pattern))
