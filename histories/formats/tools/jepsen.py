"""Read the history files of Jepsen, Knossos, Elle and Maelstrom, which have one map per entry.

The maps are EDN or JSON:

    {:process 4, :type :invoke, :f :write, :value 2, :time 341187643, :index 0}
    {"process": 4, "type": "invoke", "f": "write", "value": 2}
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from msgspec import Struct, field
from msgspec.structs import replace

from hearsay.histories.formats.codecs.base import to_text
from hearsay.histories.formats.entry import PROCESS_MAX, Data, HistoryEntry

NEMESIS: Final = "nemesis"
TYPES: Final = ("invoke", "ok", "fail", "info")
NO_PROCESS_NOTE: Final = "Entries without a process are read as calls of one client each."


class MalformedRecord(Exception):
    """A record in a history file is not valid.  ``field`` names the bad field, or is ""."""

    def __init__(self, problem: str, number: int, field: str = "") -> None:
        super().__init__(problem)
        self.problem = problem
        self.number = number
        self.field = field


class JepsenReader(Struct):
    """A reader that converts the records of a Jepsen history to ``HistoryEntry`` objects.

    Attributes:
        renames: Maps function names in the file to the names to use instead.
        clients: A temporary, negative process number for each client that has only a name. The
            function ``assign_process_ids`` assigns real ones once the whole file is read.
        nemesis: The entries of the nemesis that were read so far.
        pending_anonymous: The invocations without a process that have no completion yet, by their
            index.
        notes: Sentences about how the entries were read.
    """

    renames: Mapping[str, str]
    clients: dict[str, int] = field(default_factory=dict)
    nemesis: list[HistoryEntry] = field(default_factory=list)
    pending_anonymous: dict[int, Mapping[Data, Data]] = field(default_factory=dict)
    notes: set[str] = field(default_factory=set)

    def entries(self, maps: Iterable[tuple[int, Data]]) -> Iterator[HistoryEntry]:
        """Yield the entries of clients; collect those of the nemesis in ``self.nemesis``.

        Args:
            maps: Consecutive records of the file, each with its index.

        Raises:
            MalformedRecord: A map is not what Jepsen writes.
        """
        # This loop runs for every line of a file, so it calls no helper for an ordinary entry.
        renames = self.renames
        for number, entry in maps:
            if not isinstance(entry, dict):
                raise MalformedRecord(
                    f"{to_text(entry)[:60] or 'nil'!r} is not an entry of a history", number
                )

            get = entry.get
            process, kind, f, time, key = map(get, _FIELDS)
            if type(process) is not int or not 0 <= process <= PROCESS_MAX:
                if process == NEMESIS:
                    self.nemesis.append(_nemesis_entry(number, entry))
                    continue
                process = self._process_id(entry, number)
            if kind not in TYPES:
                problem = f"{to_text(kind)[:60]!r} is not one of {', '.join(TYPES)}"
                raise MalformedRecord(
                    "the entry has no type" if kind is None else problem, number, "type"
                )
            if f is not None and type(f) is not str:
                raise MalformedRecord("must be the name of a call, such as read", number, "f")

            unknown = None if _KNOWN_FIELDS.issuperset(entry) else _unknown_fields(entry)
            yield HistoryEntry(
                number=number,
                process=process,
                type=kind,
                f=renames.get(f, f) if f else "",
                value=get("value"),
                key=key,
                error=to_text(entry["error"]) if "error" in entry else "",
                time=time,
                node=to_text(entry["node"]) if "node" in entry else "",
                final=get("final?") is True or get("final-read?") is True,
                unknown_fields=tuple(unknown) if unknown else (),
                record=entry if unknown else None,
                extra=unknown,
            )

    def _process_id(self, entry: Mapping[Data, Data], number: int) -> int:
        """Return a process number for an entry whose ``process`` is not a plain integer.

        The client may have a name, or no identifier at all.
        """
        name = entry.get("process", entry.get("client"))
        match name:
            case bool() | float() | list() | dict():
                raise MalformedRecord("is neither a whole number nor a name", number, "process")
            case int() if 0 <= name <= PROCESS_MAX:
                return name
            case str() if _DIGITS.fullmatch(name) and int(name) <= PROCESS_MAX:
                return int(name)
            case None:
                self.notes.add(NO_PROCESS_NOTE)
                # The call gets a client of its own, with a name that no file can contain.
                name = f"\0{self._match_invocation(entry, number)}"
            case _:
                pass
        return self.clients.setdefault(str(name), -1 - len(self.clients))

    def _match_invocation(self, entry: Mapping[Data, Data], number: int) -> int:
        """Return the index of the entry that began the call of an entry without a process.

        Raises:
            MalformedRecord: The entry is a completion, and several calls in progress fit it.
        """
        if entry.get("type") == "invoke":
            self.pending_anonymous[number] = entry
            return number

        candidates = list(self.pending_anonymous)
        if len(candidates) > 1:
            candidates = [at for at in candidates if _completes(entry, self.pending_anonymous[at])]
        if self.pending_anonymous and len(candidates) != 1:
            problem = (
                f"the entry has no process, and {len(self.pending_anonymous)} calls are in progress"
            )
            raise MalformedRecord(
                f"{problem}: it is not clear which one it completes", number, "process"
            )
        if not candidates:
            return number
        del self.pending_anonymous[candidates[0]]
        return candidates[0]


def _completes(completion: Mapping[Data, Data], invocation: Mapping[Data, Data]) -> bool:
    """Return whether ``completion`` may belong to ``invocation``."""
    return all(
        completion.get(name) is None or _fills_in(completion[name], invocation.get(name))
        for name in ("f", "key", "value")
    )


def _fills_in(completion: Data, invocation: Data) -> bool:
    """Return whether ``completion`` equals ``invocation`` wherever that is not nil."""
    if isinstance(completion, list) and isinstance(invocation, list):
        if len(completion) != len(invocation):
            return False
        return all(map(_fills_in, completion, invocation, strict=True))
    return invocation is None or completion == invocation


def _nemesis_entry(number: int, entry: Mapping[Data, Data]) -> HistoryEntry:
    """Convert a nemesis record to an entry.  It is not validated: no verdict depends on it."""
    return HistoryEntry(
        number=number,
        process=-1,
        type="info",
        f=to_text(entry.get("f")),
        value=entry.get("value"),
        error=to_text(entry.get("error")),
        time=entry.get("time"),
    )


_DIGITS: Final = re.compile(r"[0-9]{1,19}")
_FIELDS: Final = ("process", "type", "f", "time", "key")
_KNOWN_FIELDS: Final = frozenset({*_FIELDS, "value", "error", "client", "node"}).union(
    ("final?", "final-read?", "index", "op-index", "exception", "debug")
)
"""The fields that are used, or that Jepsen adds without changing what an entry means."""


def _unknown_fields(entry: Mapping[Data, Data]) -> dict[str, Data]:
    return {str(name): value for name, value in entry.items() if name not in _KNOWN_FIELDS}


def assign_process_ids(entries: list[HistoryEntry]) -> list[HistoryEntry]:
    """Give an unused process number to each client that has a name instead of a number.

    In ``entries``, such clients have temporary negative numbers (see ``JepsenReader.clients``).
    """
    if min((entry.process for entry in entries), default=0) >= 0:
        return entries
    # The temporary numbers -1, -2 ... become ``first_free``, ``first_free`` + 1 ...
    first_free = max(max(entry.process for entry in entries) + 1, 0)
    return [
        entry if entry.process >= 0 else replace(entry, process=first_free - 1 - entry.process)
        for entry in entries
    ]
