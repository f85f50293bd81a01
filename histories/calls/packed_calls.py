"""Put any call into a document that msgspec encodes and decodes by itself, such as ``run.json``.

A stock call needs nothing for that.  A user's call is *packed*:

    {"f": "user-call", "name": "rename", "fields": {"old": "a", "new": {"$bytes": "00"}}}
"""

from __future__ import annotations

from typing import Any

from msgspec import Struct

from hearsay.histories.calls.call import Call, StockCall, StoredCall, fields_of, function_of
from hearsay.histories.calls.json_values import from_json, to_json
from hearsay.histories.calls.values import FrozenDict


class PackedCall(Struct, frozen=True, tag_field="f", tag="user-call"):
    """A user's call: its function, and its fields in the form of ``json_values``."""

    name: str
    fields: dict[str, Any]

    def __post_init__(self) -> None:
        unpack(self)  # So the reader of a file reports a malformed value, and says where it is.


def pack(call: Call) -> StockCall | PackedCall:
    """Return ``call`` in a form that a document can hold."""
    if isinstance(call, StockCall):
        return call
    fields = {name: to_json(value) for name, value in fields_of(call).items()}
    return PackedCall(function_of(call), fields)


def unpack(call: StockCall | PackedCall) -> StockCall | StoredCall:
    """Undo ``pack``, but without the user's class; ``user_calls.CallRestorer`` finds that."""
    if not isinstance(call, PackedCall):
        return call
    fields: Any = FrozenDict((name, from_json(data)) for name, data in call.fields.items())
    return StoredCall(call.name, fields)
