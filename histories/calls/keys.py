"""Find the keys in calls and answers, and put a run's prefix before them.

A run may put a prefix before all keys that its clients send, so that it does not meet the data of
other runs in the same database. The history has the keys without it.
"""

from __future__ import annotations

from collections.abc import Sequence
from copy import copy
from itertools import chain
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from hearsay.histories.calls.call import (
    STEPS_WITH_ANSWER,
    Call,
    Ok,
    Outcome,
    Scan,
    Transfer,
    Txn,
    answered_steps,
    fields_of,
    functions_of,
    rows_of,
)
from hearsay.histories.calls.values import set_fields

_AFTER_ALL_KEYS: Final = "~"
"""The last printable character of ASCII.  A scan misses the keys that begin with a later one."""


def keys_of(call: Call) -> Sequence[str]:
    """Return the keys of the objects that a call involves: its own, or those of its steps.

    A scan has a range and no key, so it is left out.
    """
    match call:
        case Txn(micro=micro):
            return [step.key for step in micro if type(step) is not Scan]
        case Transfer(source=source, target=target):
            return source, target
        case _:
            return (call.key,)


def with_prefix(call: Call, prefix: str) -> Call:
    """Return ``call`` with ``prefix`` before every key in it that is a text."""
    match call:
        case Txn(key=key, micro=micro):
            steps: Any = tuple(with_prefix(step, prefix) for step in micro)
            return Txn(prefix + key, steps)
        case Scan(key=key, end=end):
            # Other runs have other prefixes, so a range without an end must get one.
            return replace(
                call, key=prefix + key, end=prefix + (_AFTER_ALL_KEYS if end is None else end)
            )
        case Transfer(key=key, source=source, target=target, amount=amount):
            return Transfer(prefix + key, prefix + source, prefix + target, amount)
        case Struct():  # Any other stock call.
            return replace(call, key=prefix + call.key)
        case _ if isinstance(fields_of(call).get("key"), str):  # A user's call.
            return set_fields(copy(call), {"key": prefix + call.key})
        case _:
            return call


def without_prefix(call: Call, outcome: Outcome, prefix: str) -> Outcome:
    """Return ``outcome`` without ``prefix`` before the keys that its scans found."""
    if not prefix or type(outcome) is not Ok or "scan" not in functions_of(call):
        return outcome

    values: list[Any] = []
    for step, answer in answered_steps(call, outcome):
        if type(step) is Scan:
            rows = ((key.removeprefix(prefix), value) for key, value in rows_of(answer))
            values.append(tuple(chain.from_iterable(rows)))
        elif type(step) in STEPS_WITH_ANSWER:
            values.append(answer)
    return replace(outcome, values=tuple(values))
