"""Sort calls by what they need from a system: it may go on serving reads, say, but no writes."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, Literal, TypeAlias

from hearsay.histories.calls.call import (
    Acquire,
    Call,
    CompareAndSet,
    Dequeue,
    Increment,
    Ok,
    Outcome,
    Put,
    Read,
    Release,
    Remove,
    Scan,
    Transfer,
    Txn,
    Write,
    function_of,
    key_of,
)
from hearsay.histories.calls.program_runs import RunProgram
from hearsay.histories.calls.values import strict_equal
from hearsay.histories.final_reads import steps_of
from hearsay.histories.history import History
from hearsay.histories.op import Op

OpClass: TypeAlias = Literal["reads", "writes"]

EMPTY_QUEUE_ANSWERS: Final = (Ok(), Ok(None))
"""The two ways in which a client may say that a dequeue found nothing."""


def class_of(call: Call, outcome: Outcome) -> OpClass | None:
    """Return whether ``call`` counts as a read or as a write, even if it failed.

    A write that was answered but changed nothing, such as a compare-and-set that found another
    value, is ``None``: a system that cannot write may answer it all the same.
    """
    if call.read_only:
        return "reads"
    return None if type(outcome) is Ok and _changed_nothing(call, outcome) else "writes"


def ops_by_class(history: History) -> dict[OpClass, list[Op]]:
    """Return the reads and the writes of ``history``, each in the order of their invocations."""
    found: dict[OpClass, list[Op]] = {"reads": [], "writes": []}
    for op in history.ops:
        if (op_class := class_of(op.call, op.outcome)) is not None:
            found[op_class].append(op)
    return found


def kind_of(call: Call) -> str:
    """Return the kind of a call: "cas", "delete", or for a transaction "multi-key append+read"."""
    if type(call) is RunProgram:
        return call.key
    if type(call) is not Txn:
        return "delete" if type(call) is Write and call.value is None else function_of(call)
    functions = "+".join(sorted(set(map(function_of, call.micro))))
    return f"multi-key {functions}" if len({step.key for step in call.micro}) > 1 else functions


def keys_served(call: Call) -> Iterator[tuple[str, bool]]:
    """Yield the keys of ``call`` that a healed system must serve, and whether it reads each."""
    for step in steps_of(call):
        if type(step) in (Acquire, Release):
            continue  # A lock may stay held because its release was lost.
        if type(step) is Transfer:
            yield step.source, False
            yield step.target, False
        else:
            # The final reads of a queue are dequeues, and one that finds nothing has read it.
            yield key_of(step), type(step) in (Read, Scan, Dequeue)


def did_not_swap(op: Op) -> bool:
    """Return whether ``op`` is a compare-and-set that found another value than it expected."""
    if type(op.call) is not CompareAndSet or type(op.outcome) is not Ok:
        return False
    return any(not strict_equal(found, op.call.expected) for found in op.outcome.values)


def _changed_nothing(call: Call, outcome: Ok) -> bool:
    if type(call) is CompareAndSet:
        found = outcome.values  # An answer of another shape shows no swap, either.
        return len(found) != 1 or not strict_equal(found[0], call.expected)
    if type(call) is Transfer:
        return not call.amount
    if type(call) is Increment:
        return not call.by
    if type(call) is Dequeue:
        return outcome in EMPTY_QUEUE_ANSWERS
    return type(call) in (Put, Remove) and outcome.values == (False,)
