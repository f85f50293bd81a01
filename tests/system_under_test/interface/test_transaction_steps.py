"""Tests of splitting a call into single reads and writes, and building its outcome from them."""

from __future__ import annotations

from typing import Any

import pytest

from hearsay import (
    Acquire,
    Add,
    Append,
    Call,
    CompareAndSet,
    Increment,
    Ok,
    Read,
    Scan,
    Step,
    Transfer,
    Txn,
    Write,
    in_steps,
)


class Table:
    """A fake database that executes single reads and writes, with a plain and an async method."""

    def __init__(self) -> None:
        self.rows: dict[str, Any] = {"a": 5, "list": (1,)}

    def take(self, step: Step) -> object:
        match step:
            case Read(key=key):
                return self.rows.get(key)
            case Write(key=key, value=value):
                self.rows[key] = value
            case Append(key=key, element=element) | Add(key=key, element=element):
                self.rows[key] = (*self.rows.get(key, ()), element)
            case Scan():
                return [(key, value) for key, value in self.rows.items() if step.covers(key)]
        return "ignored"

    async def take_later(self, step: Step) -> object:
        return self.take(step)


@pytest.mark.parametrize(
    ("call", "values", "changes"),
    [
        (Read("a"), (5,), {}),
        (Read("z"), (None,), {}),
        (Write("a", 6), (), {"a": 6}),
        (Append("list", 2), (), {"list": (1, 2)}),
        (Add("new", 2), (), {"new": (2,)}),
        (CompareAndSet("a", 5, 7), (5,), {"a": 7}),
        (CompareAndSet("a", 4, 7), (5,), {}),
        (Increment("a", 2), (7,), {"a": 7}),
        (Increment("z", 2), (2,), {"z": 2}),
        (Transfer("bank", "a", "b", 2), (), {"a": 3, "b": 2}),
        (
            Txn("store", (Read("list"), Append("list", 2), Read("list"), Write("a", 1), Read("a"))),
            ((1,), (1, 2), 1),
            {"list": (1, 2), "a": 1},
        ),
    ],
    ids=str,
)
async def test_a_call_is_made_in_steps(
    call: Call, values: tuple[object, ...], changes: dict[str, object]
) -> None:
    plain, later = Table(), Table()
    assert in_steps(call, plain.take) == Ok(*values)
    assert await in_steps(call, later.take_later) == Ok(*values)
    assert plain.rows == later.rows == {**Table().rows, **changes}


def test_steps_other_than_reads_and_writes_are_refused() -> None:
    with pytest.raises(NotImplementedError, match="Acquire"):
        in_steps(Acquire("lock", 1), Table().take)
