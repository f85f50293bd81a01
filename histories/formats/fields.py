"""The names that files and Python's dicts give to the fields of a record, and to outcomes.

Letter case and punctuation never matter: ``ClientId``, ``client_id`` and ``:client-id`` are one
name. A field's *role* is what it means, such as "process".
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping
from functools import lru_cache
from typing import Any, Final

from msgspec import Struct

from hearsay.histories.formats.codecs.base import to_text
from hearsay.histories.formats.entry import Data, HistoryEntry, MalformedRecord
from hearsay.histories.time_units import TIME_UNITS

FIELD_NAMES: Final[Mapping[str, tuple[str, ...]]] = {
    "process": ("process", "processid", "client", "clientid"),
    "type": ("type", "outcome", "status", "event"),
    "f": ("f", "op", "operation", "function", "method"),
    "key": ("key", "k"),
    "value": ("value", "val", "v", "input"),
    "result": ("result", "output", "answer"),
    "error": ("error", "err"),
    "exception": ("exception",),
    "time": ("time", "timestamp"),
    "start": ("start", "starttime", "call", "calltime"),
    "end": ("end", "endtime", "return", "returntime"),
    "index": ("index",),
    "node": ("node",),
    "final": ("final", "finalread"),
}
"""The plain names for each role. If a record has several, the first counts."""

_TIME_ROLES: Final = ("time", "start", "end")
"""The name of such a field may end in its unit, as ``time_ms`` does."""

_TYPE_NAMES: Final = {
    "invoke": ("invoke",),
    "ok": ("ok", "success", "succeeded"),
    "fail": ("fail", "failed"),
    "info": ("info", "unknown", "indeterminate", "timeout", "timedout"),
}
_TYPES: Final = {name: kind for kind, names in _TYPE_NAMES.items() for name in names}
UPDATES: Final = frozenset(
    {"write", "put", "set", "append", "cas", "delete", "del", "insert", "create", "put-if-absent"}
    | {"add", "remove", "enqueue", "push", "offer", "increment", "inc", "decrement", "dec"}
    | {"acquire", "lock", "release", "unlock", "transfer"}
)
"""The stock functions that change something, and need not answer with a stored value."""
_NO_ERROR: Final = frozenset({"", "ok", "success", "none", "nil", "null", "noerror", "na", "nan"})
_PUNCTUATION: Final = re.compile(r"[\W_]")


def plain_name(name: object) -> str:
    """Return a name in lower case and without punctuation: "clientid" for "Client_Id"."""
    return _plain_text(str(name))


@lru_cache(maxsize=2**10)
def _plain_text(text: str) -> str:
    return _PUNCTUATION.sub("", text).lower()


def names_of(role: str) -> dict[str, str]:
    """Return the plain names for a role, each with the unit that it ends in, or ""."""
    names = FIELD_NAMES[role]
    with_units = {name + unit: unit for name in names for unit in reversed(TIME_UNITS)}
    # Beside a ``time`` in whole seconds, a record may have the precise ``time_ns``.
    return (with_units if role in _TIME_ROLES else {}) | dict.fromkeys(names, "")


def type_named(word: Data) -> str | None:
    """Return "invoke", "ok", "fail" or "info" for a word such as "OK" or "timed out", or None."""
    return _TYPES.get(plain_name(word)) if isinstance(word, str) else None


def error_text(value: Data) -> str:
    """Return the error in a field that the records without one may have, too; "" if none."""
    if not value:
        return "an error" if value == {} else ""  # Go writes {} since its fields are private.
    text = to_text(value)
    return "" if plain_name(text) in _NO_ERROR else text


class Layout(Struct, frozen=True):
    """What the fields mean in all records that have the same names.

    Attributes:
        names: The record's own name for each role that it has.
        units: The unit of each time whose name ends in one, by role.
        unknown: The names that have no role.
        missing: The roles that the record lacks.
    """

    names: Mapping[str, Any]
    units: Mapping[str, str]
    unknown: tuple[Any, ...]
    missing: frozenset[str]

    def by_role(self, record: Mapping[Any, Any]) -> dict[Any, Any]:
        """Return the values of the known fields by their roles; a time gets its unit."""
        values = {role: record[name] for role, name in self.names.items()}
        for role, unit in self.units.items():
            if values[role] is not None:
                values[role] = f"{values[role]} {unit}"
        return values


def layout_of(record: Data, roles: tuple[str, ...], number: int) -> Layout:
    """Return which fields of the record with the index ``number`` have these ``roles``.

    Raises:
        MalformedRecord: The record is no map, or it has two spellings of one name.
    """
    if not isinstance(record, dict):
        shown = to_text(record)[:60] or "nil"
        raise MalformedRecord(f"{shown!r} is not an entry of a history", number)
    try:
        return _layout(tuple[Any, ...](record), roles)
    except ValueError as error:
        raise MalformedRecord(str(error), number) from error


@lru_cache(maxsize=2**10)
def _layout(own_names: tuple[Any, ...], roles: tuple[str, ...]) -> Layout:
    names, units = {}, {}
    for role in roles:
        unit_by_name = names_of(role)
        if (name := find_name(own_names, unit_by_name)) is None:
            continue
        names[role] = name
        if unit := unit_by_name[plain_name(name)]:
            units[role] = unit

    unknown = tuple(name for name in own_names if name not in names.values())
    return Layout(names, units, unknown, missing=frozenset(roles).difference(names))


def own_name(field: str, own_names: Collection[Any], entry: HistoryEntry | None = None) -> str:
    """Return what a record calls the field that an error is about; ``field`` is usually a role.

    If the record holds a whole operation, ``entry`` shows which of its two halves is meant.
    """
    # An entry has a time and a value. An operation has a start and an end, and maybe a result.
    roles = [field]
    is_invocation = entry is not None and entry.type == "invoke"
    if field == "time":
        roles.append("start" if is_invocation else "end")
    if field == "value" and entry is not None and entry.is_return_value and not is_invocation:
        roles.insert(0, "result")

    for role in roles:
        for wanted in names_of(role) if role in FIELD_NAMES else [plain_name(role)]:
            for name in own_names:
                if plain_name(name) == wanted:
                    return str(name)
    return field


def find_name(own_names: Iterable[Data], wanted: Iterable[str]) -> Any:
    """Return the one of ``own_names`` that spells the first possible of the ``wanted`` plain names.

    Return ``None`` if none does.  Raises ValueError if two do.
    """
    spellings: dict[str, list[Data]] = {}
    for name in own_names:
        spellings.setdefault(plain_name(name), []).append(name)
    found = next((spellings[name] for name in wanted if name in spellings), [None])
    if len(found) > 1:
        raise ValueError(f"{found[0]!r} and {found[1]!r} are two spellings of one field; keep one")
    return found[0]
