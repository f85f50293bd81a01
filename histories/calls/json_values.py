"""Calls and values as JSON, in a form from which they come back the same.

A tuple is an array, and a dict with text keys an object.  What JSON lacks is an object with one
field, whose name begins with a dollar sign:

    {"$bytes": "00ff"}   {"$set": [1, 2]}   {"$dict": [[1, "one"]]}   {"$float": "inf"}

A user's call is ``{"f": "rename", "fields": {"old": "a", "new": "b"}}``.  No stock call has
``fields``, so a user's ``Read`` is never taken for ours.
"""

from __future__ import annotations

import math
from operator import is_
from typing import Any, Final, get_args

import msgspec
from msgspec import UNSET, Struct, structs

from hearsay.histories.calls.call import (
    VALUE_FIELDS,
    Call,
    Code,
    Ok,
    StockCall,
    StoredCall,
    Txn,
    Value,
    fields_of,
    function_of,
)
from hearsay.histories.calls.values import freeze

_PLAIN: Final = frozenset({int, str, bool, type(None)})
_STOCK: Final = frozenset(get_args(StockCall))


def to_json(value: Any) -> Any:
    """Return a value, a call, or a struct that holds such, in a form that msgspec encodes exactly.

    A value that needs no translation is returned itself, so ``is`` tells whether it has changed.

    Raises:
        UnsupportedValue: Some part of it cannot be recorded.
    """
    # This runs for every event of a journal. The usual calls and answers need no translation.
    kind = type(value)
    if kind in _PLAIN or kind is Code or value is UNSET:
        return value
    if kind is Ok and _PLAIN.issuperset(map(type, value.values)):
        return value
    if kind in _STOCK and _PLAIN.issuperset(map(type, structs.astuple(value))):
        return value
    if kind is tuple:
        return value if _PLAIN.issuperset(map(type, value)) else _each_to_json(value)

    match value:
        case Struct() if not isinstance(value, StoredCall):
            parts = structs.astuple(value)
            if (translated := to_json(parts)) is parts:
                return value
            return type(value)(**dict(zip(value.__struct_fields__, translated, strict=True)))
        case Call():
            fields = {name: to_json(part) for name, part in fields_of(value).items()}
            return {"f": function_of(value), "fields": fields}
        case _:
            return _encode_tagged(freeze(value))


def from_json(data: Any) -> Value:
    """Return the frozen value that ``to_json`` wrote as ``data``.  Raises ValueError, TypeError."""
    return freeze(_decode_tagged(data))  # type: ignore[no-any-return]


def convert(data: Any, kind: Any) -> Any:
    """Do as ``msgspec.convert``, but allow users' calls and all values.

    ``data`` is decoded JSON: a call, an outcome, or an event that holds one.  msgspec checks it
    with stand-ins for what its types cannot express; then these are exchanged for the real ones.

    Raises:
        msgspec.ValidationError: ``data`` is not a ``kind``.
    """
    checked = msgspec.convert(_with_placeholders(data), kind)
    try:
        return _restore_values(checked, data)
    except (ValueError, TypeError) as error:
        raise msgspec.ValidationError(f"a value is malformed: {error}") from error


def _each_to_json(parts: Any) -> Any:
    """Translate each part; return ``parts`` itself if none has changed."""
    translated = list(map(to_json, parts))
    return parts if all(map(is_, translated, parts, strict=True)) else translated


def _encode_tagged(value: Any) -> Any:
    match value:
        case bytes():
            return {"$bytes": value.hex()}
        case frozenset():
            return {"$set": sorted(map(to_json, value), key=repr)}
        case dict() if all(type(key) is str and not key.startswith("$") for key in value):
            return {key: to_json(part) for key, part in value.items()}
        case dict():
            return {"$dict": sorted(map(to_json, value.items()), key=repr)}
        case float() if math.isinf(value):
            return {"$float": str(value)}
        case tuple():  # It was a list.
            return to_json(value)
        case _:
            return value


def _decode_tagged(data: Any) -> Any:
    match data:
        case list():
            return list(map(_decode_tagged, data))
        case {"$bytes": text, **others} if not others:
            return bytes.fromhex(text)
        case {"$set": parts, **others} if not others:
            return frozenset(map(from_json, parts))
        case {"$dict": pairs, **others} if not others:
            return {from_json(key): _decode_tagged(part) for key, part in pairs}
        case {"$float": text, **others} if not others:
            return float(text)
        case dict():
            return {key: _decode_tagged(part) for key, part in data.items()}
        case _:
            return data


def _with_placeholders(data: Any) -> Any:
    """Replace users' calls, answers and values by stand-ins that msgspec accepts.

    For example, ``{"f": "write", "key": "x", "value": {"$bytes": "00"}}`` gets the value ``None``,
    and a user's call becomes a read of the key "". ``_restore_values`` undoes this.
    """
    match data:
        case {"f": str(), "fields": dict()} if _is_user_call(data):
            return {"f": "read", "key": ""}
        case {"type": "ok", "values": list()}:
            return {**data, "values": []}
        case {"f": str()}:  # A stock call.
            return {
                k: None if k in VALUE_FIELDS else _with_placeholders(v) for k, v in data.items()
            }
        case dict():
            return {k: _with_placeholders(v) for k, v in data.items()}
        case list():
            return list(map(_with_placeholders, data))
        case _:
            return data


def _is_user_call(data: Any) -> bool:
    return "key" not in data  # Every stock call has a key.


def _restore_values(checked: Any, data: Any) -> Any:
    """Replace the stand-ins in ``checked`` by what the original ``data`` has in their place."""
    match checked:
        case Call() if _is_user_call(data):
            fields = freeze({k: _decode_tagged(v) for k, v in data["fields"].items()})
            return StoredCall(data["f"], fields, data.get("read_only") is True)
        case Ok():
            return Ok(*map(from_json, data.get("values", ())), version=checked.version)
        case Txn(key=key, micro=micro):
            if any(map(_is_user_call, data["micro"])):
                raise ValueError("a step of a transaction must be a stock call")
            return Txn(key, tuple(map(_restore_values, micro, data["micro"], strict=True)))
        case tuple():
            return tuple(map(_restore_values, checked, data, strict=True))
        case Struct():
            names = (name for name in checked.__struct_fields__ if name in data)
            return structs.replace(
                checked, **{name: _restore_field(checked, name, data) for name in names}
            )
        case _:
            return checked


def _restore_field(checked: Struct, name: str, data: Any) -> Any:
    if name in VALUE_FIELDS:
        return from_json(data[name])
    return _restore_values(getattr(checked, name), data[name])
