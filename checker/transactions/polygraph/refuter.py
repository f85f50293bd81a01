"""Check subsets of a history, to find a few transactions that by themselves have no valid order."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

import numpy as np

from hearsay.checker.base import Deadline, no_deadline
from hearsay.checker.transactions.common_jit import PROCESS, REALTIME
from hearsay.checker.transactions.inference.base import Inferred
from hearsay.checker.transactions.jit_dispatch import jit_functions
from hearsay.checker.transactions.polygraph.decide import OrderSpec
from hearsay.checker.transactions.polygraph.deduction_jit import (
    ORDER_ALL,
    ORDER_NOTHING,
    ORDER_WRITES,
)
from hearsay.checker.transactions.polygraph.problem import accesses_of
from hearsay.histories.txn_columns import OK

REFUTER_TXNS_MAX: Final = 5_000
"""The most transactions for which ``TransactionRefuter``, with its n-by-n matrices, is used."""

_WINDOW_SIZES: Final = (32, 64, 128, 256, 512)
"""The window sizes, in consecutive transactions, in which a violation is looked for, in turn."""

_ORDER_SCOPE: Final[Mapping[str, int]] = {
    "serial": ORDER_ALL,
    "snapshot": ORDER_ALL,
    "past": ORDER_NOTHING,
}


class TransactionRefuter:
    """Proves, without backtracking, that transactions on registers cannot satisfy an ``OrderSpec``.

    For each pair of writes of a key, if one order would close a cycle, the other one must hold, and
    that may decide other pairs. ``explain.ProofBuilder`` puts the same reasoning into words.

    This class serves to find a small counterexample, so it is asked about hundreds of subsets of
    the transactions. To be fast, it reuses the dependencies of the whole history.
    """

    def __init__(self, inferred: Inferred, spec: OrderSpec) -> None:
        columns = inferred.columns
        self._order_kind = spec.kind
        self._accesses = accesses = accesses_of(inferred, is_list_append=False)
        self._is_ok = np.append(columns.outcome == OK, True)
        # _read[u, v] is 1 if v read from u; _visible[u, v] is 1 if v must see the writes of u.
        self._read = np.zeros((accesses.txn_count, accesses.txn_count), dtype=np.uint8)
        source = np.repeat(accesses.writer, np.diff(accesses.reader_offset))
        self._read[source, accesses.reader] = 1
        self._visible = self._read.copy()
        self._visible[-1, :-1] = 1  # Every transaction sees the initial state.
        if PROCESS not in spec.ignored_edges:
            same = columns.process[:, None] == columns.session
            self._visible[:-1, :-1] |= np.triu(same, 1)
        if REALTIME not in spec.ignored_edges:
            self._visible[:-1, :-1] |= columns.completed[:, None] < columns.invoked

    def failing_window(self, deadline: Deadline = no_deadline) -> range:
        """Return a range of transactions that together violate the model, or an empty range.

        The range is also empty if none was found by the ``deadline``.

        Most anomalies span few transactions, so short ranges are tried first. That is cheaper than
        beginning with the whole history, as the cost grows with the cube of a range's length.
        """
        txns = self._accesses.txn_count - 1
        for width in _WINDOW_SIZES:
            for begin in range(0, max(txns - width // 2, 1), width // 2):
                part = range(begin, min(begin + width, txns))
                if deadline():
                    return range(0)
                if self.refutes(part):
                    return part
            if width >= txns:
                break
        return range(0)

    def refutes(self, rows: Sequence[int]) -> bool:
        """Return True if the given transactions alone provably violate the consistency model.

        ``rows`` lists them in ascending order. False proves nothing: this method only deduces the
        order of writes, and misses violations that show only when both orders of a pair are tried.
        """
        accesses = self._accesses
        part = np.append(np.array(rows, dtype=np.int64), accesses.txn_count - 1)
        inside = np.ix_(part, part)
        order = visible = self._visible[inside]
        events = 1
        jit = jit_functions(len(part) ** 2)
        if self._order_kind == "snapshot":
            # A transaction reads at its first moment and writes at its second one.
            events = 2
            order = np.zeros((2 * len(part), 2 * len(part)), dtype=np.uint8)
            order[1::2, ::2] = visible
            np.fill_diagonal(order[::2, 1::2], 1)
            visible = order
        elif self._order_kind in ("atomic", "causal"):
            order = visible.copy()
            if self._order_kind == "causal":
                jit.transitive_closure(visible)
        position = np.full(accesses.txn_count, -1, dtype=np.int64)
        position[part] = events * np.arange(len(part))
        took_effect = np.zeros(accesses.txn_count, dtype=np.bool_)
        took_effect[part] = self._is_ok[part] | self._read[inside].any(axis=1)
        entries = np.flatnonzero(took_effect[accesses.writer])
        while jit.transitive_closure(order):
            added = jit.deduce(
                entries,
                accesses.key,
                accesses.writer,
                accesses.reader_offset,
                accesses.reader,
                position,
                events,
                _ORDER_SCOPE.get(self._order_kind, ORDER_WRITES),
                visible,
                order,
            )
            if added <= 0:
                return bool(added < 0)
        return True
