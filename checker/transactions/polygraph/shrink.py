"""Shrink a set of transactions that violates a model to a minimal one."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

from hearsay.checker.interface.base import Deadline, no_deadline

_READABLE_TXNS_MAX: Final = 6
"""A larger counterexample is hard to follow, so a smaller one is searched for; a guess."""

_PRIME: Final = 1009
_SHUFFLE_FACTORS: Final = (541, 547, 557, 563)
"""Multipliers that shuffle the transactions when the search for a counterexample is retried.

Each gives one repeatable shuffle: transaction i is sorted by ``i * factor % _PRIME``.  That four
retries are enough is a guess.
"""


def shrink_txns(
    window: range,
    txn_count: int,
    fails: Callable[[tuple[int, ...]], bool],
    deadline: Deadline = no_deadline,
) -> tuple[int, ...]:
    """Return a small set of transactions for which ``fails`` is true.

    Transactions are numbered from 0 to ``txn_count - 1``. First shrink the set ``window``. If more
    than ``_READABLE_TXNS_MAX`` transactions remain, try again from a range twice as wide. Those
    tries use several shuffled orders, because the order affects how far a set shrinks.
    """
    rows = min(
        (minimal_subset(candidates, fails, deadline) for candidates in (window, window[::-1])),
        key=len,
    )
    if len(rows) <= _READABLE_TXNS_MAX:
        return rows

    margin = len(window) // 2
    wide = range(max(0, window[0] - margin), min(txn_count, window[-1] + 1 + margin))
    orders = (
        sorted(wide, key=lambda row: (row * factor % _PRIME, row)) for factor in _SHUFFLE_FACTORS
    )
    return min(
        (rows, *(minimal_subset(candidates, fails, deadline) for candidates in orders)), key=len
    )


def minimal_subset(
    candidates: Sequence[int], fails: Callable[[tuple[int, ...]], bool], deadline: Deadline
) -> tuple[int, ...]:
    """Return a failing subset of the candidates that stops failing if any one member is removed.

    Every superset of a failing set must fail too. Each round
    finds one member: it bisects for the shortest prefix of ``candidates`` that fails together with
    the members so far, and takes that prefix's last element. The next round searches the rest of
    the prefix in reverse, because members usually lie close together. At the ``deadline``, all
    candidates that are left become members.

    Cost: O(log n) calls of ``fails`` for each member.
    """
    needed: list[int] = []
    while candidates and not fails(tuple(sorted(needed))):
        if deadline():
            return tuple(sorted((*candidates, *needed)))

        low = 0
        high = len(candidates)
        while high - low > 1 and not deadline():
            middle = (low + high) // 2
            part = tuple(sorted((*candidates[:middle], *needed)))
            if fails(part):
                high = middle
            else:
                low = middle

        needed.append(candidates[high - 1])
        candidates = candidates[: high - 1][::-1]
    return tuple(sorted(needed))
