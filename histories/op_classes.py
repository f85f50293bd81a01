"""Tell reads from changes: a system may go on serving one but not the other."""

from __future__ import annotations

from typing import Final, Literal, TypeAlias, get_args

from hearsay.histories.call import (
    Call,
    CompareAndSet,
    Contains,
    Dequeue,
    Increment,
    ListCommitted,
    Ok,
    Outcome,
    Poll,
    Put,
    Read,
    Remove,
    Scan,
    StockCall,
    Transfer,
    Txn,
    function_of,
)
from hearsay.histories.history import History
from hearsay.histories.op import Op

OpClass: TypeAlias = Literal["reads", "changes"]

_STOCK: Final = frozenset(get_args(StockCall))
_READS: Final = frozenset({Read, Scan, Contains, Poll, ListCommitted})


class OpClassifier:
    """Classifies the calls of one run.

    A user's call does not say what it does.  It is a change once a call of its class has been
    answered with no value or with a bool.
    """

    def __init__(self) -> None:
        self._changes: set[str] = set()

    def classify(self, call: Call, outcome: Outcome) -> OpClass | None:
        """Return whether ``call`` counts as a read or as a change, even if it failed.

        A change that was answered but changed nothing, such as a compare-and-set that found another
        value, is ``None``: a system that cannot write may answer it all the same.
        """
        if type(call) is Txn:
            return "reads" if _READS.issuperset(map(type, call.micro)) else "changes"
        if type(call) in _READS:
            return "reads"
        if type(call) in _STOCK:
            return None if type(outcome) is Ok and _changed_nothing(call, outcome) else "changes"
        if type(outcome) is Ok and all(type(value) is bool for value in outcome.values):
            self._changes.add(function_of(call))
        return "changes" if function_of(call) in self._changes else "reads"


def ops_by_class(history: History) -> dict[OpClass, list[Op]]:
    """Return the reads and the changes of ``history``, each in the order of their invocations."""
    classifier = OpClassifier()
    found: dict[OpClass, list[Op]] = {"reads": [], "changes": []}
    for op in history.ops:
        if (op_class := classifier.classify(op.call, op.outcome)) is not None:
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
