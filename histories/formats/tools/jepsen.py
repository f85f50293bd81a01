"""Read the history files of Jepsen, Knossos, Elle and Maelstrom, which have one map per entry.

The maps are EDN or JSON:

    {:process 4, :type :invoke, :f :write, :value 2, :time 341187643, :index 0}
    {"process": 4, "type": "invoke", "f": "write", "value": 2}
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from operator import itemgetter
from typing import Any, Final

from hearsay.histories.formats.codecs.base import to_text
from hearsay.histories.formats.entry import (
    PROCESS_MAX,
    RESULT_FIELD,
    ClientNumbers,
    Data,
    HistoryEntry,
    MalformedRecord,
    assign_process_ids,
    function_named,
)
from hearsay.histories.formats.fields import Layout, layout_of, plain_name, type_named
from hearsay.histories.formats.transcript import NO_PROCESS_NOTE, Transcript

NEMESIS: Final = "nemesis"

_USUAL_ROLES: Final = ("process", "type", "f", "value", "time", "index")
_ROLES: Final = (*_USUAL_ROLES, "key", "error", "node", "exception", "final", "result")
_USUAL_COUNT: Final = len(_USUAL_ROLES)
_usual_values: Final = itemgetter(*_USUAL_ROLES)
_JEPSENS_FIELDS: Final = frozenset({*_USUAL_ROLES, "key", "error", "node", "exception"})
"""A record with only these names needs no translation."""
_CANDIDATES_MAX: Final = 100
"""With more calls in progress, to match entries without a process would take quadratic time."""
_IGNORED: Final = frozenset({"op-index", "debug", "client"})
"""Jepsen and its tests add these fields without changing what an entry means."""


def transcript_of(maps: Iterable[tuple[int, Data]], renames: Mapping[str, str]) -> Transcript:
    """Convert the consecutive records of a file, each with its index.

    Args:
        maps: The records.
        renames: Maps function names in the file to the names to use instead.

    Raises:
        MalformedRecord: A map is not what Jepsen writes.
    """
    reader = _Reader(renames)
    entries, types, functions = reader.entries, reader.types, reader.functions
    record: Any
    for number, record in maps:
        # This runs for every line of a file. Most have just the usual fields, in known spellings.
        try:
            process, kind, f, value, time, index = _usual_values(record)
            entry = HistoryEntry(number, process, types[kind], functions[f], value, time, index)
        except KeyError, TypeError:
            reader.add(record, number)
            continue
        if len(record) == _USUAL_COUNT and type(process) is int and 0 <= process <= PROCESS_MAX:
            entries.append(entry)
        else:
            reader.add(record, number)

    if reader.clients.named:
        assign_process_ids(entries)
    notes = (NO_PROCESS_NOTE,) if reader.clients.has_anonymous else ()
    return Transcript(entries, reader.nemesis, notes=notes, has_results=reader.has_results)


class _Reader:
    """Collects the entries of one file.

    ``types`` and ``functions`` have the meaning of each spelling so far. They also let all entries
    share one copy of each text.
    """

    def __init__(self, renames: Mapping[str, str]) -> None:
        self._renames = renames
        self.entries: list[HistoryEntry] = []
        self.nemesis: list[HistoryEntry] = []
        self.clients = _Clients()
        self.has_results = False
        self.types: dict[Any, str] = {}
        self.functions: dict[Any, str] = {}

    def add(self, record: Any, number: int) -> None:
        # Jepsen's own names are their roles, so only other records need a layout.
        fields, layout = record, None
        if type(record) is not dict or not _JEPSENS_FIELDS.issuperset(record):
            layout = layout_of(record, _ROLES, number)
            fields = layout.by_role(record)
        get = fields.get

        process = get("process")
        if type(process) is not int or not 0 <= process <= PROCESS_MAX:
            if isinstance(process, str) and plain_name(process) == NEMESIS:
                self.nemesis.append(_nemesis_entry(number, fields))
                return
            process = self.clients.number_of(fields, number)
        try:
            kind, f = self.types[fields["type"]], self.functions[get("f")]
        except KeyError, TypeError:
            kind, f = _type_of(fields, number), function_named(get("f"), self._renames, number)
            self.types[fields["type"]], self.functions[get("f")] = kind, f

        entry = HistoryEntry(
            number, process, kind, f, get("value"), get("time"), get("index"), get("key")
        )
        if (error := get("error")) is not None:
            entry.error = error if type(error) is str else to_text(error)
        if (node := get("node")) is not None:
            entry.node = node if type(node) is str else to_text(node)
        if layout is not None:
            entry.final = get("final") is True
            _add_unknown_fields(entry, record, layout)
            if entry.result_field is not None:
                self.has_results = True
        self.entries.append(entry)


def _type_of(fields: Mapping[str, Data], number: int) -> str:
    word = fields.get("type")
    if word is None:
        raise MalformedRecord("the entry has no type: invoke, ok, fail or info", number, "type")
    if (kind := type_named(word)) is None:
        problem = f"{to_text(word)[:60]!r} is not one of invoke, ok, fail, info"
        raise MalformedRecord(problem, number, "type")
    return kind


def _add_unknown_fields(entry: HistoryEntry, record: Mapping[Any, Data], layout: Layout) -> None:
    unknown = {str(name): record[name] for name in layout.unknown if name not in _IGNORED}
    # A user's call may have a field ``status`` of its own, unless that is the entry's type.
    about_entry = [layout.names.get(role) for role in ("process", "type", "f", "time", "result")]
    entry.record = {name: item for name, item in record.items() if name not in about_entry}
    entry.missing = layout.missing

    if (result := layout.names.get("result")) is not None:
        entry.result_field = result
        entry.record[RESULT_FIELD] = record[result]
        if record[result] is not None:
            unknown[result] = record[result]
    if unknown:
        entry.unknown_fields = tuple(unknown)
        entry.extra = unknown


class _Clients(ClientNumbers):
    """Numbers the clients, and finds out which call an entry without a process belongs to."""

    def __init__(self) -> None:
        super().__init__()
        self.has_anonymous = False
        self._pending: dict[int, Mapping[str, Data]] = {}
        """The invocations without a process that have no completion yet, by their index."""

    def number_of(self, fields: Mapping[str, Data], number: int) -> int:
        if (name := fields.get("process")) is not None:
            return self.of_name(name, number)
        self.has_anonymous = True
        return self.of_lone_call(self._match_invocation(fields, number))

    def _match_invocation(self, entry: Mapping[str, Data], number: int) -> int:
        """Return the index of the entry that began the call of an entry without a process.

        Raises:
            MalformedRecord: The entry is a completion, and several calls in progress fit it.
        """
        if _type_of(entry, number) == "invoke":
            self._pending[number] = entry
            return number

        candidates = list(self._pending)
        if 1 < len(candidates) <= _CANDIDATES_MAX:
            candidates = [at for at in candidates if _completes(entry, self._pending[at])]
        if self._pending and len(candidates) != 1:
            raise MalformedRecord(
                f"the entry has no process, and {len(self._pending)} calls are in progress:"
                " it is not clear which one it completes; name each client in a field 'process'",
                number,
                "process",
            )
        if not candidates:
            return number
        del self._pending[candidates[0]]
        return candidates[0]


def _completes(completion: Mapping[str, Data], invocation: Mapping[str, Data]) -> bool:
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


def _nemesis_entry(number: int, fields: Mapping[str, Data]) -> HistoryEntry:
    """Convert a nemesis record to an entry.  It is not validated: no verdict depends on it."""
    return HistoryEntry(
        number=number,
        process=-1,
        type="info",
        f=to_text(fields.get("f")),
        value=fields.get("value"),
        error=to_text(fields.get("error")),
        time=fields.get("time"),
    )
