"""Verify that an order is a linearization, independently of the algorithm that found it."""

from __future__ import annotations

from collections.abc import Sequence

from hearsay.checker.model import Inconsistent, Model, State
from hearsay.histories.call import Failed, Ok
from hearsay.histories.notation import describe_op
from hearsay.histories.op import Op, ProcessId


def verify(ops: Sequence[Op], model: Model[State], order: Sequence[int]) -> str | None:
    """Return why ``order`` is not a linearization of ``ops``, or None if it is one.

    ``order`` lists positions in ``ops``.  It must name every answered operation and no failed
    one, each once; an operation that ended before another began must come first, as must the
    earlier of two operations of one process; and the model must allow each answer in turn.
    Cost: O(n) steps of the model.
    """
    if missing := {at for at, op in enumerate(ops) if isinstance(op.outcome, Ok)} - set(order):
        return f"the order leaves out op {min(missing)}, which was answered"
    if len(set(order)) != len(order):
        return "the order names an op twice"
    state, begun = model.initial, -1
    latest: dict[ProcessId, int] = {}
    for at in order:
        op = ops[at]
        if isinstance(op.outcome, Failed):
            return f"the order contains an op that failed: {describe_op(op)}"
        if op.completed < begun or latest.get(op.process, -1) > op.index:
            return f"the order puts this op after one that it must precede: {describe_op(op)}"
        begun, latest[op.process] = max(begun, op.invoked), op.index
        after = model.step(state, op.call, op.outcome if isinstance(op.outcome, Ok) else None)
        if isinstance(after, Inconsistent):
            return f"{describe_op(op)}: {after.reason}"
        state = after
    return None
