"""The raw log: the applied entries that clients can read back, as far as they are retained.

A raw entry holds ``Raw`` commands: JSON texts that are stored but not interpreted (PROTOCOL D11).
"""

from __future__ import annotations

from bisect import bisect_left
from collections import deque
from collections.abc import Iterable
from dataclasses import dataclass, replace
from itertools import islice
from operator import attrgetter
from typing import Final

from hearsay.system_under_test.gossip_raft.core.log.log import bytes_of_commands
from hearsay.system_under_test.gossip_raft.core.types import (
    NOTHING_COMPACTED,
    Compacted,
    Entry,
    LogIndex,
    Raw,
)


@dataclass(frozen=True, slots=True)
class Retention:
    """The limits on how many of the newest ``Raw`` commands stay readable: a count, and bytes.

    This belongs to the state machine and cannot be configured per node: nodes with different limits
    would have different states after the same entries.
    """

    commands_max: int
    bytes_max: int


RETENTION: Final = Retention(commands_max=10_000, bytes_max=4 * 1024 * 1024)


class RawLog:
    """The newest raw entries, kept for clients to read, up to the size limits of a ``Retention``.

    1. Nodes that have applied the same entries keep the same ones.
    2. The newest entry is kept, whatever its size, and older ones while there is room. Entries are
       never split.
    3. ``compacted`` counts the ``Raw`` commands in the entries that were dropped.
    """

    def __init__(
        self,
        retention: Retention = RETENTION,
        entries: Iterable[Entry] = (),
        compacted: Compacted = NOTHING_COMPACTED,
    ) -> None:
        """Start with ``entries``, which must contain only ``Raw`` commands.

        ``compacted`` says how many older commands were already dropped.
        """
        self._retention = retention
        self._entries = deque(entries)
        self._commands = sum(len(entry.commands) for entry in self._entries)
        self._bytes = sum(bytes_of_commands(entry.commands) for entry in self._entries)
        self.compacted = compacted

    @property
    def entries(self) -> Iterable[Entry]:
        return self._entries

    def add(self, entry: Entry) -> None:
        """Keep the ``Raw`` commands in ``entry``, if any; drop old entries beyond the limits."""
        raw = tuple(command for command in entry.commands if isinstance(command, Raw))
        if not raw:
            return
        self._entries.append(entry if raw == entry.commands else replace(entry, commands=raw))
        self._commands += len(raw)
        self._bytes += bytes_of_commands(raw)
        while len(self._entries) > 1 and self._exceeds_retention:
            dropped = self._entries.popleft()
            self._commands -= len(dropped.commands)
            self._bytes -= bytes_of_commands(dropped.commands)
            dropped_count = self.compacted.commands + len(dropped.commands)
            self.compacted = Compacted(dropped.index, dropped_count)

    def page(self, first: LogIndex, entries_max: int) -> tuple[Entry, ...]:
        """Return at most ``entries_max`` of the kept entries from ``first`` on."""
        start = bisect_left(self._entries, first, key=attrgetter("index"))
        # Clients choose ``entries_max``, and ``islice`` refuses numbers beyond ``sys.maxsize``.
        return tuple(islice(self._entries, start, min(start + entries_max, len(self._entries))))

    @property
    def _exceeds_retention(self) -> bool:
        retention = self._retention
        return self._commands > retention.commands_max or self._bytes > retention.bytes_max
