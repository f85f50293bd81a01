"""Decide sequential consistency of registers and lists with the checker of transactions.

If each call is a transaction, sequential consistency is serializability that keeps the order of
each process. For example, ``cas x 1 -> 2: swapped`` becomes ``txn { read x; write x 2 } -> 1``.

An op *needs* the value that it found in the register, and *installs* the one that it wrote. Each is
``None`` if the op does no such thing.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Mapping, Sequence
from typing import Any, Final

from hearsay.checker.interface.base import Budget
from hearsay.checker.interface.initial_state import initial_states
from hearsay.checker.interface.model import Model, ValueModel, is_value_model, object_key
from hearsay.checker.models.sequences import AppendList
from hearsay.checker.models.store import MultiRegister
from hearsay.checker.transactions.check import check
from hearsay.checker.verdicts.verdict import Verdict
from hearsay.histories.calls.call import Failed, MicroOp, Ok, Read, Txn, Write
from hearsay.histories.history import History
from hearsay.histories.op import Op, answer_of, replace_fields

_LEVELS: Final = ("strong-session-serializable",)


def check_as_transactions(history: History, model: Model[Any], budget: Budget) -> Verdict | None:
    """Return the verdict on the transactions, or ``None`` if the calls cannot be translated."""
    if type(model) is AppendList or type(model) is MultiRegister:  # They need no translation.
        is_list = type(model) is AppendList
        if _has_wrong_shape(history, is_list=is_list):
            return None
        return check(history, workload="append" if is_list else "wr", models=_LEVELS, budget=budget)

    initial = initial_states(history, model)
    if not is_value_model(model):
        return None
    ops = _effective_ops(history, model, initial)
    if ops is None:
        return None
    txns = History(tuple(_register_txns(ops, model, initial)))
    return check(txns, workload="wr", models=_LEVELS, budget=budget)


def _has_wrong_shape(history: History, *, is_list: bool) -> bool:
    """Return whether some answer is a list where a single value is expected, or the reverse."""
    for op in history.ops:
        if type(op.outcome) is not Ok:
            continue
        for value in op.outcome.values:
            if value is not None and isinstance(value, tuple) != is_list:
                return True
    return False


def _effective_ops(
    history: History, model: ValueModel, initial: Mapping[str, Hashable]
) -> list[Op] | None:
    """Return the answered operations, and the unknown ones whose value any of these needs.

    Return ``None`` if one of them is a compare-and-set that may or may not have swapped, because
    its value has another source. A transaction cannot express that.
    """
    unvisited_writers: dict[tuple[str, Hashable], list[Op]] = {}
    for op in history.ops:
        value = model.installs(op.call, answer_of(op))
        if value is not None and not isinstance(op.outcome, Failed):
            unvisited_writers.setdefault((object_key(op.call, model), value), []).append(op)

    effective = [op for op in history.ops if isinstance(op.outcome, Ok)]
    for op in effective:  # The list grows, since an unknown compare-and-set needs a value, too.
        key, value = object_key(op.call, model), model.needs(op.call, answer_of(op))
        sources = unvisited_writers.pop((key, value), [])
        unknown = [source for source in sources if not isinstance(source.outcome, Ok)]
        is_ambiguous = len(sources) > 1 or value == initial[key]
        if is_ambiguous and any(_is_swap(source, model) for source in unknown):
            return None
        effective += unknown
    return sorted(effective, key=lambda op: op.index)


def _is_swap(write: Op, model: ValueModel) -> bool:
    """Return whether a write of unknown outcome is a compare-and-set: it needs a value, too."""
    return model.needs(write.call, None) is not None


def _register_txns(
    ops: Sequence[Op], model: ValueModel, initial: Mapping[str, Hashable]
) -> Iterator[Op]:
    """Yield each operation as a transaction.  Values become numbers, and initial values nil."""
    numbers: dict[Hashable, int] = {}

    def number(key: str, value: Hashable) -> int | None:
        return None if value == initial[key] else numbers.setdefault(value, len(numbers))

    for op in ops:
        key, answer = object_key(op.call, model), answer_of(op)
        steps: list[MicroOp] = []
        values_read: tuple[int | None, ...] = ()
        if (needed := model.needs(op.call, answer)) is not None:
            steps.append(Read(key))
            values_read = (number(key, needed),)
        if (written := model.installs(op.call, answer)) is not None:
            steps.append(Write(key, number(key, written)))
        # A plain write keeps its unknown outcome. An unknown compare-and-set is among ``ops`` only
        # if it must have swapped, so it gets the answer that it then had.
        is_unknown_write = answer is None and needed is None
        outcome = op.outcome if is_unknown_write else Ok(*values_read)
        yield replace_fields(op, call=Txn("", tuple(steps)), outcome=outcome)
