"""A run's key prefix is put before every key, in every kind of call, and before nothing else."""

from __future__ import annotations

from typing import Any

import msgspec
from hypothesis import given

from hearsay.histories.calls.call import Call
from hearsay.histories.calls.keys import with_prefix
from tests.history_strategies import any_calls

PREFIX = "run-"


def prefixed(fields: Any) -> Any:
    """Return a call's JSON ``fields`` with ``PREFIX`` before each value that names a stored key."""
    match fields:
        case dict():
            return {
                name: PREFIX + value if name in ("key", "source", "target") else prefixed(value)
                for name, value in fields.items()
            }
        case list():
            return list(map(prefixed, fields))
        case _:
            return fields


@given(any_calls())
def test_all_keys_and_nothing_else_get_the_prefix(call: Call) -> None:
    before, after = (
        msgspec.json.decode(msgspec.json.encode(one)) for one in (call, with_prefix(call, PREFIX))
    )
    assert after == prefixed(before)
