"""Split a call into single reads and writes, to execute inside a database transaction.

transfer 5 from a to b  ->  read a, read b, write a, write b
"""

from __future__ import annotations

import inspect
from collections.abc import Awaitable, Callable, Generator
from typing import Any, Final, TypeAlias, overload

from hearsay.histories.calls.call import (
    Add,
    Append,
    Call,
    CompareAndSet,
    Increment,
    Ok,
    Read,
    Scan,
    Transfer,
    Txn,
    Value,
    Write,
)

STEP_WORKLOADS: Final = (
    "register",
    "set-full",
    "append",
    "mini",
    "list",
    "counter",
    "cas-register",
    "bank",
    "wr",
    "set",
    "read-modify-write",
    "multi-register",
    "insert",
    "long-fork",
    "monotonic",
    "causal",
    "causal-reverse",
    "sequential",
    "session-guarantees",
    "broadcast",
    "echo",
)
"""The names of the workloads whose calls ``in_steps`` can execute, for ``System.workloads``.

Those that find the most bugs come first.
"""

Step: TypeAlias = Read | Write | Append | Add | Scan
"""One of the basic operations into which a call is split.

Only a ``Read`` and a ``Scan`` have an answer, and only the workload phantom has scans.
"""

_Steps: TypeAlias = Generator[Step, Any, tuple[Value, ...]]


@overload
def in_steps(call: Call, take: Callable[[Step], Awaitable[Any]]) -> Awaitable[Ok]: ...
@overload
def in_steps(call: Call, take: Callable[[Step], Any]) -> Ok: ...
def in_steps(call: Call, take: Callable[[Step], Any]) -> Ok | Awaitable[Ok]:
    """Execute ``call`` as a sequence of single reads and writes, and return its outcome.

    Call this inside a transaction of your database: the steps belong together.  For example::

        async def call(self, call: Call) -> Outcome:
            async with self.connection.transaction():
                return await in_steps(call, self.step)

        async def step(self, step: Step) -> object:
            match step:
                case Read(key=key):
                    return await self.connection.fetchval("select v from kv where k = $1", key)
                case Write(key=key, value=value):
                    await self.connection.execute("update kv set v = $2 where k = $1", key, value)

    Args:
        call: A ``Txn``, or a read, write, append, addition, compare-and-set, increment or transfer.
        take: Your callback that executes one step. For a ``Read`` it must return the value, and for
            a ``Scan`` the rows as (key, value) pairs; for other steps its result is ignored. If it
            is an ``async def``, await ``in_steps``.

    Raises:
        NotImplementedError: The call cannot be made of such steps.
    """
    steps = _steps_of(call)
    if inspect.iscoroutinefunction(take):
        return _run_steps_async(steps, take)
    return _run_steps(steps, take)


def _run_steps(steps: _Steps, execute: Callable[[Step], Any]) -> Ok:
    answer = None
    while True:
        try:
            step = steps.send(answer)
        except StopIteration as end:
            return Ok(*end.value)
        answer = execute(step)


async def _run_steps_async(steps: _Steps, execute: Callable[[Step], Awaitable[Any]]) -> Ok:
    answer = None
    while True:
        try:
            step = steps.send(answer)
        except StopIteration as end:
            return Ok(*end.value)
        answer = await execute(step)


def _steps_of(call: Call) -> _Steps:
    """Break ``call`` into simple steps, such as reads and writes, and yield them one by one.

    The caller executes each step and passes its answer back with ``send``. In the end, the
    generator returns the values for the call's ``Ok``.
    """
    match call:
        case Txn():
            return (yield from _steps_of_txn(call))
        case Read():
            value = yield call
            return (value,)
        case Write() | Append() | Add():
            yield call
            return ()
        case CompareAndSet(key=key, expected=expected, replacement=replacement):
            current = yield Read(key)
            if current == expected:
                yield Write(key, replacement)
            return (current,)
        case Increment(key=key, by=by):
            total = ((yield Read(key)) or 0) + by
            yield Write(key, total)
            return (total,)
        case Transfer(source=source, target=target, amount=amount):
            source_balance = (yield Read(source)) or 0
            target_balance = (yield Read(target)) or 0
            yield Write(source, source_balance - amount)
            yield Write(target, target_balance + amount)
            return ()
        case _:
            raise NotImplementedError(call)


def _steps_of_txn(txn: Txn) -> _Steps:
    values: list[Value] = []
    for step in txn.micro:
        if not isinstance(step, Step):
            raise NotImplementedError(step)
        answer = yield step
        if isinstance(step, Read):
            values.append(answer)
        elif isinstance(step, Scan):
            # The rows become one flat tuple: (key, value, key, value ...).
            values.append(tuple(part for key, value in answer for part in (key, value)))
    return tuple(values)
