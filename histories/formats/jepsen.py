"""Read the history files of Jepsen, Knossos, Elle and Maelstrom, which have one map per entry.

The maps are EDN or JSON:

    {:process 4, :type :invoke, :f :write, :value 2, :time 341187643, :index 0}
    {"process": 4, "type": "invoke", "f": "write", "value": 2}
"""

from __future__ import annotations

import math
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Final

from msgspec.structs import replace

from hearsay.histories.formats.entry import PROCESS_MAX, Data, HistoryEntry
from hearsay.histories.formats.forms.base import in_words

NEMESIS: Final = "nemesis"
TYPES: Final = ("invoke", "ok", "fail", "info")


class Strange(Exception):
    """A record in a history file is not valid.  ``field`` names the bad field, or is ""."""

    def __init__(self, problem: str, number: int, field: str = "") -> None:
        super().__init__(problem)
        self.problem = problem
        self.number = number
        self.field = field


@dataclass(slots=True)
class Jepsen:
    """A reader that converts the records of a Jepsen history to ``HistoryEntry`` objects.

    Attributes:
        renamed: Maps function names in the file to the names to use instead.
        clients: A temporary, negative process number for each client that has only a name. The
            function ``numbered`` assigns real ones once the whole file is read.
        nemesis: The entries of the nemesis that were read so far.
        fractional: The numbers of the entries with a fractional time, which is taken as seconds.
    """

    renamed: Mapping[str, str]
    clients: dict[str, int] = field(default_factory=dict)
    nemesis: list[HistoryEntry] = field(default_factory=list)
    fractional: set[int] = field(default_factory=set)

    def entries(self, maps: Iterable[tuple[int, Data]]) -> Iterator[HistoryEntry]:
        """Yield the entries of clients; collect those of the nemesis in ``self.nemesis``.

        Args:
            maps: Consecutive records of the file, each with its index.  A record is a dict, or
                already a ``HistoryEntry`` if the fast path decoded it (see ``UsualOnLists``).

        Raises:
            Strange: A map is not what Jepsen writes.
        """
        renamed = self.renamed
        for number, entry in maps:
            if isinstance(entry, HistoryEntry):
                yield entry if entry.number == number else replace(entry, number=number)
                continue
            if not isinstance(entry, dict):
                raise Strange(
                    f"{in_words(entry)[:60] or 'nil'!r} is not an entry of a history", number
                )
            get = entry.get
            process, kind, f, time, key = map(get, _FIELDS)
            if type(time) is float and time % 1 > 0:
                self.fractional.add(number)
            if type(process) is not int or not 0 <= process <= PROCESS_MAX:
                if process == NEMESIS:
                    self.nemesis.append(_by_nemesis(number, entry))
                    continue
                process = self._client(entry, number)
            if kind not in TYPES:
                named = f"{in_words(kind)[:60]!r} is not one of {', '.join(TYPES)}"
                raise Strange("the entry has no type" if kind is None else named, number, "type")
            if f is not None and type(f) is not str:
                raise Strange("must be the name of a call, such as read", number, "f")
            yield HistoryEntry(
                number=number,
                process=process,
                type=kind,
                f=renamed.get(f, f) if f else "",
                value=get("value"),
                key=key,
                error=in_words(entry["error"]) if "error" in entry else "",
                time=time if type(time) is int else _nanoseconds(time),
                final=get("final?") is True,
                unused=() if _ORDINARY.issuperset(entry) else _unused(entry),
            )

    def in_one_unit(self, entries: list[HistoryEntry]) -> list[HistoryEntry]:
        """Return ``entries`` with all times in nanoseconds.

        A time with a fraction is taken as seconds, and was converted when it was read. If the file
        has any such time, its whole-number times are seconds too, and are converted here.
        """
        if not self.fractional:
            return entries
        return [
            entry
            if entry.time is None or entry.number in self.fractional
            else replace(entry, time=entry.time * 10**9)
            for entry in entries
        ]

    def _client(self, entry: Mapping[Data, Data], number: int) -> int:
        """Return a process number for an entry whose ``process`` is not a plain integer.

        The client may have a name, or no identifier at all.
        """
        name = entry.get("process", entry.get("client"))
        match name:
            case bool() | float() | list() | dict():
                raise Strange("is neither a whole number nor a name", number, "process")
            case int() if 0 <= name <= PROCESS_MAX:
                return name
            case str() if _DIGITS.fullmatch(name) and int(name) <= PROCESS_MAX:
                return int(name)
            case None if entry.get("type") == "invoke":
                raise Strange("the entry has no process", number, "process")
            case None:
                name = f"\0{number}"  # Each entry without a process gets a client of its own.
            case _:
                pass
        return self.clients.setdefault(str(name), -1 - len(self.clients))


def _by_nemesis(number: int, entry: Mapping[Data, Data]) -> HistoryEntry:
    """Convert a nemesis record to an entry.  It is not validated: no verdict depends on it."""
    time = entry.get("time")
    return HistoryEntry(
        number=number,
        process=-1,
        type="info",
        f=in_words(entry.get("f")),
        value=entry.get("value"),
        error=in_words(entry.get("error")),
        time=time if type(time) is int else _nanoseconds(time),
    )


_DIGITS: Final = re.compile(r"[0-9]{1,19}")
_FIELDS: Final = ("process", "type", "f", "time", "key")
_ORDINARY: Final = frozenset(
    (*_FIELDS, "value", "error", "final?", "client", "index", "node", "exception", "debug")
)
"""The fields that are used, or that Jepsen adds without changing what an entry means."""


def _unused(entry: Mapping[Data, Data]) -> tuple[str, ...]:
    return tuple(str(name) for name in entry if name not in _ORDINARY)


def _nanoseconds(time: Data) -> int | None:
    """Convert a float time to nanoseconds; return ``None`` if it is not a finite float.

    A time with a fraction (1.5) is assumed to be in seconds, a whole one (2.0) in nanoseconds.
    """
    if not isinstance(time, float) or not math.isfinite(time):
        return None
    return int(time) if time.is_integer() else round(time * 1e9)


def numbered(entries: list[HistoryEntry]) -> list[HistoryEntry]:
    """Give an unused process number to each client that has a name instead of a number.

    In ``entries``, such clients have temporary negative numbers (see ``Jepsen.clients``).
    """
    if min((entry.process for entry in entries), default=0) >= 0:
        return entries
    free = max(entry.process for entry in entries) + 1
    return [
        entry if entry.process >= 0 else replace(entry, process=max(free, 0) - 1 - entry.process)
        for entry in entries
    ]
