"""Give the keys of a run a prefix, so that two runs on one database do not interfere."""

from __future__ import annotations

from copy import copy

from msgspec import Struct
from msgspec.structs import replace

from hearsay.histories.call import Call, Transfer, Txn, fields_of
from hearsay.histories.values import set_fields


def with_prefix(call: Call, prefix: str) -> Call:
    """Return ``call`` with ``prefix`` before every key in it that is a text."""
    match call:
        case Txn(key=key, micro=micro):
            steps = tuple(replace(step, key=prefix + step.key) for step in micro)
            return Txn(prefix + key, steps)
        case Transfer(key=key, source=source, target=target, amount=amount):
            return Transfer(prefix + key, prefix + source, prefix + target, amount)
        case Struct():
            return replace(call, key=prefix + call.key)
        case _ if isinstance(fields_of(call).get("key"), str):
            return set_fields(copy(call), {"key": prefix + call.key})
        case _:
            return call
