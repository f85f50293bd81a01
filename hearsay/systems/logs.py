"""Follow the logs of nodes as they grow."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final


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
        self._read = dict.fromkeys(logs, 0)

    def catch_up(self, *nodes: str) -> None:
        """Read the lines that were completed since the last call, of ``nodes`` or else of all."""
        for node in (nodes or self._logs) if self.listeners else ():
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
                file.seek(self._read[node])
                added = file.read()
        except FileNotFoundError:
            return []
        complete = added[: added.rfind(b"\n") + 1]
        self._read[node] += len(complete)
        return complete.decode("utf-8", "replace").splitlines()
