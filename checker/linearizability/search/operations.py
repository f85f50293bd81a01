"""What the searches need to know about operations: which matter, and which are alike or tied."""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from typing import TypeAlias

from hearsay.base.units import Nanos
from hearsay.checker.model import Model, State, ValueModel, is_value_model
from hearsay.checker.models.locks import Mutex
from hearsay.histories.call import Call, Failed, MicroOp, Ok, Txn, fields_of
from hearsay.histories.op import FOREVER, Op, ProcessId
from hearsay.histories.values import fast_value_key, value_key

Trail: TypeAlias = "tuple[Op, Trail] | None"
"""A linked list of the operations that are linearized so far, newest first."""


def unwind(trail: Trail) -> list[Op]:
    """Return the operations of a trail, oldest first."""
    ops = []
    while trail is not None:
        op, trail = trail
        ops.append(op)
    return ops[::-1]


def kind_of(op: Op, model: Model[State]) -> Hashable:
    """Return a key that ops share if they have the same call and answer; 1 differs from True."""
    answer = tuple(map(fast_value_key, op.outcome.values)) if isinstance(op.outcome, Ok) else None
    # Anybody may release a plain mutex, so the owner in its calls makes no difference.
    return type(op.call) if type(model) is Mutex else call_key(op.call), answer


def call_key(call: Call | MicroOp) -> Hashable:
    """Return a key that equal calls share; 1 differs from True."""
    if isinstance(call, Txn):
        return call.key, tuple(map(call_key, call.micro))
    return type(call), *map(value_key, fields_of(call).values())


def relevant_ops(ops: Sequence[Op], model: Model[State]) -> list[Op]:
    """Return the answered ops, and the indeterminate ones whose effect may be noticed."""
    answered = [op for op in ops if isinstance(op.outcome, Ok)]
    indeterminate = [
        op
        for op in ops
        if not isinstance(op.outcome, Ok | Failed) and not model.observes_only(op.call, None)
    ]
    if is_value_model(model):
        indeterminate = _observed_indeterminate_ops(answered, indeterminate, model)
    return sorted([*answered, *indeterminate], key=lambda op: op.index)


def _observed_indeterminate_ops(
    answered: Sequence[Op], indeterminate: Sequence[Op], model: ValueModel
) -> list[Op]:
    """Return the indeterminate ops whose value an answered op saw, directly or via a cas chain."""
    seen = {model.needs(op.call, op.outcome) for op in answered if isinstance(op.outcome, Ok)}
    writers: dict[Hashable, list[Op]] = {}
    for op in indeterminate:
        writers.setdefault(model.installs(op.call, None), []).append(op)
    observed: list[Op] = []
    work = [value for value in writers if value in seen]
    while work:
        for op in writers.pop(work.pop(), ()):
            observed.append(op)
            needed = model.needs(op.call, None)
            if needed is not None:
                work.append(needed)
    return observed


def tied_predecessors(ops: Sequence[Op]) -> dict[int, int]:
    """Map each op to its process's previous op (by index), if no time passed between the two.

    Such ops are *tied*: their times alone would allow a search to swap them.
    """
    latest: dict[ProcessId, tuple[int, Nanos]] = {}
    tied: dict[int, int] = {}
    for op in ops:
        previous = latest.get(op.process)
        if previous is not None and previous[1] >= op.invoked:
            tied[op.index] = previous[0]
        if op.completed != FOREVER:
            latest[op.process] = op.index, op.completed
    return tied
