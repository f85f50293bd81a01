"""Verify that an order is a linearization, independently of the engine that found it."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from hearsay.checker.interface.model import Inconsistent, Model
from hearsay.histories.calls.call import Failed, Ok
from hearsay.histories.op import FOREVER, Op, ProcessId, answer_of
from hearsay.histories.text.notation import describe_op


class WrongWitness(Exception):
    """An engine has given an order that is no linearization. This is a bug in Hearsay."""

    def __init__(self, op: Op, problem: str) -> None:
        super().__init__(
            f"the order that Hearsay found is wrong at op {op.index} ({describe_op(op)}):"
            f" {problem}; this is a bug in Hearsay, so please report it with this history"
        )


def verify(ops: Sequence[Op], model: Model[Any], order: Sequence[Op]) -> None:
    """Raise ``WrongWitness`` unless ``order`` is a linearization of ``ops``.

    It must have every answered operation and no failed one, each once. An operation that ended
    before another began must come first, as must the earlier of two operations of one process. And
    the model must allow each answer in turn.  Cost: O(n) steps of the model.
    """
    left = {op.index: op for op in ops if not isinstance(op.outcome, Failed)}
    # A replay never goes back, so the stock collections need not be copied at each step.
    state = model.mutable_initial() if hasattr(model, "mutable_initial") else model.initial
    latest_invocation = -FOREVER
    latest_index: dict[ProcessId, int] = {}
    for listed in order:
        if (op := left.pop(listed.index, None)) is None:
            raise WrongWitness(listed, "it failed, or is listed twice")
        if op.completed < latest_invocation or latest_index.get(op.process, op.index) > op.index:
            raise WrongWitness(op, "it comes after an op that it must precede")
        latest_invocation = max(latest_invocation, op.invoked)
        latest_index[op.process] = op.index
        state = model.step(state, op.call, answer_of(op))
        if isinstance(state, Inconsistent):
            raise WrongWitness(op, state.reason)
    for op in left.values():
        if isinstance(op.outcome, Ok):
            raise WrongWitness(op, "it was answered, but is left out")
