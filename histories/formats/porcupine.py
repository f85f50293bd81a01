"""Read histories of Porcupine: its operations as JSON, or its HTML visualization (the *page*).

    {"ClientId": 4, "Input": {"Op": "put", "Key": "x", "Value": "2"}, "Call": 5,
     "Output": {}, "Return": 9}

Each user of Porcupine defines the fields of ``Input`` and ``Output``. This module understands the
names above and those of MIT's course 6.5840. The page has a text for each operation instead, such
as ``get('x') -> '2'``.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from hearsay.histories.formats.entry import Data, HistoryEntry
from hearsay.histories.formats.forms.base import in_words, is_integer
from hearsay.histories.formats.jepsen import Strange, numbered

PAGE_DATA: Final = re.compile(r"\s*(?:const|var|let) data = (?P<data>[\[{].*?);?\s*")
"""Matches the line that holds the history in an HTML visualization written by Porcupine."""

_DESCRIBED: Final = re.compile(
    r"(?P<f>[A-Za-z][\w-]*)\s*\((?P<given>.*?)\)(?:\s*->\s*(?P<told>.*))?", re.DOTALL
)
_ITEM: Final = re.compile(
    r"""\s*(?:'(?P<single>.*?)'|"(?P<double>.*?)"|(?P<bare>[^,]*?))\s*(?:,|\Z)""", re.DOTALL
)
_WHOLE: Final = re.compile(r"-?[0-9]{1,18}")
_NUMBERED: Final = ("get", "put", "append")
"""The function names for the op codes 0, 1 and 2, as used in the labs of MIT's course 6.5840."""

_UNKNOWN: Final = ("maybe", "unknown", "timeout", "timed out", "deadline")
_REFUSAL: Final = re.compile(r"^fail(ed)?$|version|nokey|mismatch|wrong|not ?leader|refus|reject")
"""Matches errors that prove a call had no effect.  After any other, its outcome is unknown."""
_READS: Final = frozenset({"get", "read"})
_WRITES: Final = frozenset({"put", "write", "set", "append"})
_LOOKUPS: Final = frozenset({"contains", "remove", "delete"})
_TAKES: Final = frozenset({"dequeue", "pop"})
_QUESTIONS: Final = _READS | _LOOKUPS | _TAKES
"""The calls for which false is a real answer.  For all others, false means that the call failed."""


class Operation(NamedTuple):
    """A call with its answer.  ``error`` is the error that it ended with, or ""."""

    number: int
    client: int
    called: int
    returned: int
    f: str
    key: str | None
    asked: Data
    answered: Data
    error: str


def operations_of(maps: Iterable[tuple[int, Data]]) -> Iterator[Operation]:
    """Convert (index, JSON record) pairs to operations.  A malformed record raises ``Strange``."""
    for number, value in maps:
        fields = _fields(value)
        called, returned = fields.get("call"), fields.get("return")
        if not is_integer(called) or not is_integer(returned):
            raise Strange("an operation needs the fields Call and Return (times in ns)", number)
        asked, told = _fields(fields.get("input")), fields.get("output")
        f = _first(asked, "op", "f", "kind", "type", "method")
        if is_integer(f) and 0 <= f < len(_NUMBERED):
            f = _NUMBERED[f]
        if not isinstance(f, str):
            raise Strange(
                "needs a field Op that names the call, such as get, put or cas", number, "Input"
            )
        key = _first(asked, "key", "k")
        outputs = _fields(told) if isinstance(told, dict) else {"value": told}
        client = fields.get("clientid")
        yield Operation(
            number=number,
            client=client if is_integer(client) else 0,
            called=called,
            returned=returned,
            f=f.lower(),
            key=None if key is None else in_words(key),
            asked=None if f.lower() in _READS else _versioned(asked),
            answered=_answer(f.lower(), outputs),
            error=_error(outputs),
        )


def operations_on(page: Data, line: int) -> Iterator[Operation]:
    """Yield the operations in an HTML visualization written by Porcupine.

    ``page`` is the JSON data embedded in the HTML, and ``line`` the index of the line that has it.

    Raises:
        Strange: The data has no history, or describes its operations in an unknown way.
    """
    partitions = page.get("Partitions") if isinstance(page, dict) else page
    if not isinstance(partitions, list):
        raise Strange("Porcupine's HTML page contains no history", line)
    for at, partition in enumerate(partitions):
        shown = partition.get("History") if isinstance(partition, dict) else None
        for value in shown if isinstance(shown, list) else ():
            fields = _fields(value)
            begin, end, client = map(fields.get, ("start", "end", "clientid"))
            if not (is_integer(begin) and is_integer(end) and is_integer(client)):
                raise Strange("an operation lacks its client, start or end", line)
            f, key, asked, answered, error = _described(in_words(fields.get("description")), line)
            if key is None and len(partitions) > 1:
                key = str(at)  # Each partition is an object of its own.
            yield Operation(line, client, begin, end, f, key, asked, answered, error)


def entries_of(operations: Iterable[Operation], renamed: Mapping[str, str]) -> list[HistoryEntry]:
    """Return an invocation and a completion for each operation, in the order of the calls.

    Some test programs record client 0 for every call, but a process can make only one call at a
    time. So if any calls of a client overlap, each call of that client gets its own process.
    """
    listed = sorted(operations, key=lambda operation: operation.called)
    overlapping = _overlapping(listed)
    entries: list[HistoryEntry] = []
    for at, each in enumerate(listed):
        f = renamed.get(each.f, each.f)
        process = -1 - at if each.client in overlapping or each.client < 0 else each.client
        answered, error = each.answered, each.error
        if f in _READS and "nokey" in error.lower():
            answered, error = None, ""
        if answered is False and f not in _QUESTIONS:
            error = error or "failed"
        refused = _REFUSAL.search(error.lower()) and not any(w in error.lower() for w in _UNKNOWN)
        kind = "fail" if refused else "info" if error else "ok"
        asked = HistoryEntry(
            number=each.number,
            process=process,
            type="invoke",
            f=f,
            key=each.key,
            value=each.asked,
            time=each.called,
        )
        ended = replace(asked, type=kind, value=answered, time=each.returned, error=error)
        entries += (asked, ended)
    return numbered(entries)


def _overlapping(operations: Sequence[Operation]) -> set[int]:
    free_from: dict[int, int] = {}
    found: set[int] = set()
    for each in operations:
        if each.called < free_from.get(each.client, each.called):
            found.add(each.client)
        free_from[each.client] = max(each.returned, free_from.get(each.client, each.returned))
    return found


def _fields(value: Data) -> dict[str, Data]:
    """Return the map ``value`` with normalized keys: "Client_Id" becomes "clientid".

    Return an empty dict if ``value`` is not a map.
    """
    if not isinstance(value, dict):
        return {}
    return {str(name).replace("_", "").lower(): item for name, item in value.items()}


def _first(fields: Mapping[str, Data], *names: str) -> Data:
    return next((fields[name] for name in names if name in fields), None)


def _versioned(fields: Mapping[str, Data]) -> Data:
    """Return the value in the "Input" or "Output" object of a Porcupine operation.

    Usually that is a plain value. It is [value, version] if the object has a version, [expected,
    new] for a compare-and-set, and ``None`` if the key was not found.
    """
    if fields.get("exists") is False or fields.get("found") is False:
        return None
    value, version = _first(fields, "value", "v", "val", "arg"), fields.get("version")
    if value is None and "expected" in fields:
        return [fields["expected"], _first(fields, "new", "replacement")]
    return value if version is None else [value, version]


def _answer(f: str, outputs: Mapping[str, Data]) -> Data:
    """Return the answer in the "Output" object of a call of the function ``f``.

    For a write, return ``False`` if the output is false (the write failed), and ``None`` otherwise.
    """
    if f in _LOOKUPS:
        return _first(outputs, "found", "exists", "value", "v", "val")
    answer = _versioned(outputs)
    return None if f in _WRITES and answer is not False else answer


def _error(outputs: Mapping[str, Data]) -> str:
    if outputs.get("unknown") is True:
        return "unknown"
    error = in_words(_first(outputs, "err", "error"))
    if error.lower() in {"", "ok"}:
        return "failed" if outputs.get("ok") is False else ""
    return error


def _described(text: str, line: int) -> tuple[str, str | None, Data, Data, str]:
    """Parse a text such as ``get('x') -> '2'`` into function, key, argument, answer and error."""
    parts = _DESCRIBED.fullmatch(text.strip())
    if parts is None:
        raise Strange(f"{text[:60]!r} does not have the form f(key, value) -> answer", line)
    f, given, told = parts["f"].lower(), _listed(parts["given"]), parts["told"] or ""
    answers = _listed(told[1:-1] if told.startswith("(") else told)
    if f in _READS:
        key = in_words(given[0]) if given else None
        if len(answers) == 3:  # A value, its version and an error.
            value, version, error = answers
            return f, key, None, [value, _integer(version)], _error({"err": error})
        return f, key, None, answers[0] if answers else None, told if told in _UNKNOWN else ""
    answer, error = answers[-1] if answers else None, ""
    if answer in ("true", "false"):
        answer = answer == "true"
    elif f in _TAKES and told == "empty":
        answer = None
    elif isinstance(answer, str) and (told[0] not in "'\"" or answer.startswith("Err")):
        answer, error = None, _error({"err": answer})
    key = None
    if len(given) > (2 if f == "cas" else 0 if f in _TAKES else 1):
        key, *given = in_words(given[0]), *given[1:]
    if f != "cas" and len(given) == 2:
        given[1] = _integer(given[1])
    return f, key, given[0] if len(given) == 1 else given, answer, error


def _listed(text: str) -> list[Data]:
    """Split comma-separated text into values; each item may be quoted or bare."""
    found: list[Data] = []
    at = 0
    while at < len(text) and (item := _ITEM.match(text, at)):
        at = item.end()
        bare = item["bare"]
        if bare is None:
            found.append(item["single"] if item["double"] is None else item["double"])
        else:
            found.append(None if bare in {"null", "nil", "<nil>"} else _integer(bare))
    return found


def _integer(value: Data) -> Data:
    """Convert a string such as "12" to an ``int``; return any other value unchanged."""
    return int(value) if isinstance(value, str) and _WHOLE.fullmatch(value) else value
