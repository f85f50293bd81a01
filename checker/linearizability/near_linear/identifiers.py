"""Decide whether a generator of unique identifiers is linearizable.

It is if no two answers are equal: then any order that respects time is a linearization.

Example: two clients ask at the same time, and both are answered 5. No order explains that.
"""

from __future__ import annotations

from collections.abc import Hashable, Sequence

from hearsay.checker.linearizability.answer import Linearizable
from hearsay.checker.linearizability.near_linear.base import (
    UNSUPPORTED,
    Decision,
    counterexample_of,
)
from hearsay.histories.calls.call import GenerateId, Ok
from hearsay.histories.calls.values import fast_value_key
from hearsay.histories.op import Op


def decide_identifiers(ops: Sequence[Op]) -> Decision:
    """Decide whether all identifiers that were given out differ.  Cost: O(n)."""
    receivers: dict[Hashable, Op] = {}
    for op in ops:
        if not isinstance(op.call, GenerateId):
            return UNSUPPORTED
        if isinstance(op.outcome, Ok):
            first = receivers.setdefault(fast_value_key(op.outcome.values[0]), op)
            if first is not op:
                return counterexample_of([first, op], "both got the same identifier")
    return Linearizable(list(receivers.values()))
