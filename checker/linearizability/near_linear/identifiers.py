"""Decide whether a generator of unique identifiers is linearizable.

It is if no two answers are equal: then any order that respects time is a linearization.

Example: two clients ask at the same time, and both are answered 5. No order explains that.
"""

from __future__ import annotations

from typing import Final

import numpy as np

from hearsay.checker.linearizability.answer import Answer, Linearizable, Undecided
from hearsay.checker.linearizability.near_linear.base import (
    FAILED,
    OK,
    PatternCounterexample,
    Rows,
    counterexample_of,
)
from hearsay.histories.columns import Int64s

_CALLS: Final = ("generate-id",)


def decide_keys(rows: Rows) -> list[Answer[PatternCounterexample]]:
    """Decide for each key whether all identifiers that were given out differ.

    Cost: O(n log n).
    """
    kind = rows.kinds(*_CALLS)
    return [_decide_key(rows, kind, *rows.span(key)) for key in range(rows.key_count)]


def _decide_key(rows: Rows, kind: Int64s, low: int, high: int) -> Answer[PatternCounterexample]:
    if np.any((kind[low:high] < 0) & (rows.outcome[low:high] != FAILED)):
        return Undecided(reason="the history has an operation that does not ask for an identifier")
    answered = low + np.flatnonzero(rows.outcome[low:high] == OK)
    ids = rows.result[answered]
    order = np.argsort(ids, kind="stable")
    duplicates = np.flatnonzero(np.diff(ids[order]) == 0)
    if duplicates.size:
        culprits = answered[order[duplicates[0] : duplicates[0] + 2]].tolist()
        return counterexample_of(set(), culprits, "both got the same identifier")
    return Linearizable(lambda: answered)
