"""Read the history files of Jepsen, Knossos, Elle and Maelstrom, which have one map per entry.

The maps are EDN or JSON:

    {:process 4, :type :invoke, :f :write, :value 2, :time 341187643, :index 0}
    {"process": 4, "type": "invoke", "f": "write", "value": 2}
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Final

from msgspec.structs import replace

from hearsay.histories.formats.codecs.base import in_words
from hearsay.histories.formats.entry import PROCESS_MAX, Data, HistoryEntry

NEMESIS: Final = "nemesis"
TYPES: Final = ("invoke", "ok", "fail", "info")
NO_PROCESS: Final = "Entries without a process are read as calls of one client each."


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
            function ``number_clients`` assigns real ones once the whole file is read.
        nemesis: The entries of the nemesis that were read so far.
        nameless: The invocations without a process that have no completion yet, by their index.
        notes: Sentences about how the entries were read.
    """

    renamed: Mapping[str, str]
    clients: dict[str, int] = field(default_factory=dict)
    nemesis: list[HistoryEntry] = field(default_factory=list)
    nameless: dict[int, Mapping[Data, Data]] = field(default_factory=dict)
    notes: set[str] = field(default_factory=set)

    def entries(self, maps: Iterable[tuple[int, Data]]) -> Iterator[HistoryEntry]:
        """Yield the entries of clients; collect those of the nemesis in ``self.nemesis``.

        Args:
            maps: Consecutive records of the file, each with its index.

        Raises:
            Strange: A map is not what Jepsen writes.
        """
        renamed = self.renamed
        for number, entry in maps:
            if not isinstance(entry, dict):
                raise Strange(
                    f"{in_words(entry)[:60] or 'nil'!r} is not an entry of a history", number
                )
            get = entry.get
            process, kind, f, time, key = map(get, _FIELDS)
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
            is_ordinary = _ORDINARY.issuperset(entry)
            yield HistoryEntry(
                number=number,
                process=process,
                type=kind,
                f=renamed.get(f, f) if f else "",
                value=get("value"),
                key=key,
                error=in_words(entry["error"]) if "error" in entry else "",
                time=time,
                node=in_words(entry["node"]) if "node" in entry else "",
                final=get("final?") is True or get("final-read?") is True,
                unused=() if is_ordinary else _unused(entry),
                record=None if is_ordinary else entry,
            )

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
            case None:
                self.notes.add(NO_PROCESS)
                name = f"\0{self._call_of(entry, number)}"
            case _:
                pass
        return self.clients.setdefault(str(name), -1 - len(self.clients))

    def _call_of(self, entry: Mapping[Data, Data], number: int) -> int:
        """Return the index of the entry that began the call of an entry without a process.

        Raises:
            Strange: The entry is a completion, and several calls in progress fit it.
        """
        if entry.get("type") == "invoke":
            self.nameless[number] = entry
            return number
        fitting = list(self.nameless)
        if len(fitting) > 1:
            fitting = [at for at in fitting if _completes(entry, self.nameless[at])]
        if self.nameless and len(fitting) != 1:
            problem = f"the entry has no process, and {len(self.nameless)} calls are in progress"
            raise Strange(f"{problem}: it is not clear which one it completes", number, "process")
        if not fitting:
            return number
        del self.nameless[fitting[0]]
        return fitting[0]


def _completes(answered: Mapping[Data, Data], asked: Mapping[Data, Data]) -> bool:
    """Return whether the completion ``answered`` may belong to the invocation ``asked``."""
    return all(
        answered.get(name) is None or _fills_in(answered[name], asked.get(name))
        for name in ("f", "key", "value")
    )


def _fills_in(answered: Data, asked: Data) -> bool:
    """Return whether ``answered`` equals ``asked`` wherever that is not nil."""
    if isinstance(answered, list) and isinstance(asked, list):
        return len(answered) == len(asked) and all(map(_fills_in, answered, asked))
    return asked is None or answered == asked


def _by_nemesis(number: int, entry: Mapping[Data, Data]) -> HistoryEntry:
    """Convert a nemesis record to an entry.  It is not validated: no verdict depends on it."""
    return HistoryEntry(
        number=number,
        process=-1,
        type="info",
        f=in_words(entry.get("f")),
        value=entry.get("value"),
        error=in_words(entry.get("error")),
        time=entry.get("time"),
    )


_DIGITS: Final = re.compile(r"[0-9]{1,19}")
_FIELDS: Final = ("process", "type", "f", "time", "key")
_ORDINARY: Final = frozenset({*_FIELDS, "value", "error", "client", "node"}).union(
    ("final?", "final-read?", "index", "op-index", "exception", "debug")
)
"""The fields that are used, or that Jepsen adds without changing what an entry means."""


def _unused(entry: Mapping[Data, Data]) -> tuple[str, ...]:
    return tuple(str(name) for name in entry if name not in _ORDINARY)


def number_clients(entries: list[HistoryEntry]) -> list[HistoryEntry]:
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
