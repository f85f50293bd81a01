"""Give the keys of a run a prefix, so that two runs on one database do not interfere."""

from __future__ import annotations

from msgspec.structs import replace

from hearsay.histories.call import Call, Transfer, Txn


def with_prefix(call: Call, prefix: str) -> Call:
    """Return ``call`` with ``prefix`` before every key in it."""
    match call:
        case Txn(key=key, micro=micro):
            steps = tuple(replace(step, key=prefix + step.key) for step in micro)
            return Txn(prefix + key, steps)
        case Transfer(key=key, source=source, target=target, amount=amount):
            return Transfer(prefix + key, prefix + source, prefix + target, amount)
        case _:
            return replace(call, key=prefix + call.key)
