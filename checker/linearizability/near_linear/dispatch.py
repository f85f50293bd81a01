"""Choose the near-linear algorithm for a model.

An algorithm is imported when it is first needed, because importing numba takes longer than
searching a small history.
"""

from __future__ import annotations

from typing import Final

from hearsay.checker.linearizability.answer import Answer, Undecided
from hearsay.checker.linearizability.near_linear.base import PatternCounterexample
from hearsay.checker.linearizability.near_linear.runner import Algorithm, run_algorithm
from hearsay.histories.call import Scalar
from hearsay.histories.columns import Columns

MODELS: Final = frozenset(
    {
        "register",
        "cas-register",
        "set",
        "list-append",
        "unique-ids",
        "queue",
        "stack",
        "priority-queue",
        "unordered-queue",
        "kv",
        "owned-mutex",
        "reentrant-mutex",
        "fenced-mutex",
        "semaphore",
    }
)
"""The models with a near-linear algorithm, named as in ``hearsay.checker.models.catalogue``."""


def dispatch(
    columns: Columns, model_name: str, initial: Scalar = None
) -> Answer[PatternCounterexample]:
    """Check the operations on one object with the algorithm for its model.

    Args:
        columns: Operations on one key; for several keys see ``dispatch_all``.
        model_name: The name as users type it; if it is not in ``MODELS``, the answer is
            ``Undecided``.
        initial: The initial state of the object, as the model's factory takes it.
    """
    assert len(columns.keys) <= 1, "dispatch takes one key; use dispatch_all for several"
    return dispatch_all(columns, model_name, initial)[0]


def dispatch_all(
    columns: Columns, model_name: str, initial: Scalar = None
) -> tuple[Answer[PatternCounterexample], ...]:
    """Check each key as ``dispatch`` does, all in one pass.

    The results are in the order of ``columns.keys``, and name ops by their position in ``columns``.
    """
    algorithm = _algorithm(model_name, initial)
    if algorithm is None:
        reason = f"no near-linear algorithm for a {model_name} with this initial value"
        return (Undecided(reason=reason),) * max(len(columns.keys), 1)
    return run_algorithm(columns, algorithm)


def _algorithm(model_name: str, initial: Scalar) -> Algorithm | None:
    match model_name, initial:
        case "register" | "cas-register", _:
            from hearsay.checker.linearizability.near_linear import registers

            return lambda rows: registers.decide_keys(rows, initial)
        case "semaphore", None | int():
            from hearsay.checker.linearizability.near_linear.locks import decide_keys

            return lambda rows: decide_keys(rows, permits=initial or 1)
        case "owned-mutex" | "reentrant-mutex" | "fenced-mutex", None:
            from hearsay.checker.linearizability.near_linear.locks import LockKind, decide_keys

            locks = {"reentrant-mutex": LockKind.REENTRANT, "fenced-mutex": LockKind.FENCED}
            lock = locks.get(model_name, LockKind.PERMITS)
            return lambda rows: decide_keys(rows, lock)
        case "list-append", None:
            from hearsay.checker.linearizability.near_linear import lists

            return lists.decide_keys
        case "kv", None | str():
            from hearsay.checker.linearizability.near_linear import texts

            return lambda rows: texts.decide_keys(rows, initial)
        case "set", None:
            from hearsay.checker.linearizability.near_linear import sets

            return sets.decide_keys
        case "queue", None:
            from hearsay.checker.linearizability.near_linear import queues

            return queues.decide_keys
        case "unordered-queue", None:
            from hearsay.checker.linearizability.near_linear import queues

            return queues.decide_unordered_keys
        case "stack", None:
            from hearsay.checker.linearizability.near_linear import stacks

            return stacks.decide_keys
        case "priority-queue", None:
            from hearsay.checker.linearizability.near_linear import priority_queues

            return priority_queues.decide_keys
        case "unique-ids", None:
            from hearsay.checker.linearizability.near_linear import identifiers

            return identifiers.decide_keys
        case _:
            return None
