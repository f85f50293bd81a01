"""Tell reads from changes: a system may go on serving one but not the other."""

from __future__ import annotations

from typing import Literal, TypeAlias

from hearsay.histories.call import (
    Call,
    CompareAndSet,
    Dequeue,
    Increment,
    Ok,
    Outcome,
    Put,
    Remove,
    Transfer,
)
from hearsay.histories.history import History
from hearsay.histories.op import Op

OpClass: TypeAlias = Literal["reads", "changes"]


def class_of(call: Call, outcome: Outcome) -> OpClass | None:
    """Return whether ``call`` counts as a read or as a change, even if it failed.

    A change that was answered but changed nothing, such as a compare-and-set that found another
    value, is ``None``: a system that cannot write may answer it all the same.
    """
    if call.read_only:
        return "reads"
    return None if type(outcome) is Ok and _changed_nothing(call, outcome) else "changes"


def ops_by_class(history: History) -> dict[OpClass, list[Op]]:
    """Return the reads and the changes of ``history``, each in the order of their invocations."""
    found: dict[OpClass, list[Op]] = {"reads": [], "changes": []}
    for op in history.ops:
        if (op_class := class_of(op.call, op.outcome)) is not None:
            found[op_class].append(op)
    return found


def _changed_nothing(call: Call, outcome: Ok) -> bool:
    if type(call) is CompareAndSet:
        return outcome.values != (call.expected,)
    if type(call) is Transfer:
        return not call.amount
    if type(call) is Increment:
        return not call.by
    if type(call) is Dequeue:
        return not outcome.values
    return type(call) in (Put, Remove) and outcome.values == (False,)
