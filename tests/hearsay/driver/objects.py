"""Correct objects for all stock calls, kept in a dict of immutable values."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, TypeAlias

from hearsay.histories.calls.call import (
    Acquire,
    Add,
    Append,
    Call,
    CompareAndSet,
    Dequeue,
    Enqueue,
    Failed,
    GenerateId,
    Increment,
    Ok,
    Outcome,
    Poll,
    Put,
    Read,
    Release,
    Scan,
    Send,
    Transfer,
    Write,
)
from hearsay.histories.final_reads import steps_of
from hearsay.workloads.stock.log import LOG

Data: TypeAlias = dict[str, Any]


def execute(data: Data, call: Call) -> Outcome:
    """Apply ``call`` to ``data``, and return its outcome.  Locks have no fencing tokens."""
    match call:
        case Acquire(key, owner) if data.get(key) is None:
            data[key] = owner
        case Release(key, owner) if data.get(key) == owner:
            data[key] = None
        case Acquire() | Release():
            return Failed("the lock has another owner")
        case _:
            return Ok(*(value for step in steps_of(call) for value in _execute_step(data, step)))
    return Ok()


def _execute_step(data: Data, step: Call) -> Iterator[object]:  # noqa: C901  It is a flat match.
    key = step.key
    held = data.get(key)
    items = held or ()
    match step:
        case Read():
            yield (0, *items) if key == LOG else held
        case Scan():
            yield tuple(part for row in data.items() if step.covers(row[0]) for part in row)
        case Poll(start=start):
            yield tuple(part for pair in list(enumerate(items))[start:] for part in pair)
        case Write(value=value):
            data[key] = value
        case CompareAndSet(expected=expected, replacement=replacement):
            yield held
            if held == expected:
                data[key] = replacement
        case Put(value=value, version=version):
            yield (matches := version == (held[1] if held else 0))
            if matches:
                data[key] = value, version + 1
        case Add(element=element) if element in items:
            pass
        case Append(element=element) | Add(element=element) | Enqueue(element=element):
            data[key] = (*items, element)
        case Send(element=element):
            data[key] = (*items, element)
            yield len(items)
        case Dequeue() if items:
            data[key] = items[1:]
            yield items[0]
        case Increment() | GenerateId():
            data[key] = (held or 0) + (step.by if isinstance(step, Increment) else 1)
            yield data[key]
        case Transfer(source=source, target=target, amount=amount):
            data[source] = data.get(source, 0) - amount
            data[target] = data.get(target, 0) + amount
        case _:
            pass
