"""Choose the near-linear algorithm for a model, and run it."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any, Final, TypeAlias

from hearsay.checker.interface.model import Model
from hearsay.checker.linearizability.answer import Answer, Linearizable, Undecided
from hearsay.checker.linearizability.near_linear.base import Decision, PatternCounterexample
from hearsay.checker.linearizability.near_linear.identifiers import decide_identifiers
from hearsay.checker.linearizability.near_linear.lists import decide_list
from hearsay.checker.linearizability.near_linear.locks import decide_mutex, decide_semaphore
from hearsay.checker.linearizability.near_linear.priority_queues import decide_priority_queue
from hearsay.checker.linearizability.near_linear.queues import decide_queue, decide_unordered_queue
from hearsay.checker.linearizability.near_linear.registers import decide_register
from hearsay.checker.linearizability.near_linear.sets import decide_set
from hearsay.checker.linearizability.near_linear.stacks import decide_stack
from hearsay.checker.linearizability.near_linear.texts import decide_text
from hearsay.checker.linearizability.near_linear.ties import break_ties, keeps_process_order
from hearsay.checker.models.catalogue import identify_stock_model
from hearsay.histories.calls.call import Failed
from hearsay.histories.op import Op

_Algorithm: TypeAlias = Callable[[Sequence[Op]], Decision]

_WITHOUT_PARAMETER: Final[Mapping[str, _Algorithm]] = {
    "list-append": decide_list,
    "set": decide_set,
    "unique-ids": decide_identifiers,
    "queue": decide_queue,
    "unordered-queue": decide_unordered_queue,
    "priority-queue": decide_priority_queue,
    "stack": decide_stack,
    "owned-mutex": decide_mutex,
    "reentrant-mutex": partial(decide_mutex, is_reentrant=True),
    "fenced-mutex": partial(decide_mutex, is_fenced=True),
}


def decide_near_linear(ops: Sequence[Op], model: Model[Any]) -> Answer[PatternCounterexample]:
    """Check the operations on one object, ascending by index, with the algorithm for its model.

    An algorithm sees intervals only, so it may swap two operations of one process that touch. It
    thus allows more orders than the history does, and a violation that it finds is certain. If its
    order has such a swap, it runs again with the times from ``break_ties``. These allow fewer
    orders than the history does, so a linearization found with them is certain.
    """
    algorithm = _algorithm_for(model)
    if algorithm is None:
        return Undecided(reason="the model has no near-linear algorithm")
    answer = algorithm(_without_failed(ops))
    if not isinstance(answer, Linearizable) or keeps_process_order(answer.order):
        return answer
    answer = algorithm(_without_failed(break_ties(ops)))
    if not isinstance(answer, Linearizable):
        return Undecided(reason="the verdict depends on the order of operations that touch")
    originals = {op.index: op for op in ops}
    return Linearizable([originals[op.index] for op in answer.order])


def _algorithm_for(model: Model[Any]) -> _Algorithm | None:
    match identify_stock_model(model):
        case "cas-register", initial:
            return partial(decide_register, initial=initial)
        case "kv", str(text):
            return partial(decide_text, initial=text)
        case "semaphore", int(permits):
            return partial(decide_semaphore, permits=permits)
        case name, None:
            return _WITHOUT_PARAMETER.get(name)
        case _:
            return None


def _without_failed(ops: Sequence[Op]) -> list[Op]:
    return [op for op in ops if type(op.outcome) is not Failed]
