"""Check subsets of a history, to find a few transactions that by themselves have no valid order."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import numpy as np

from hearsay.checker.interface.base import Deadline, no_deadline
from hearsay.checker.transactions.common_jit import PROCESS, REALTIME
from hearsay.checker.transactions.inference.base import Inferred
from hearsay.checker.transactions.polygraph.decide import OrderSpec
from hearsay.checker.transactions.polygraph.problem import accesses_of
from hearsay.histories.columns.columns import Bools, Int32s, Int64s
from hearsay.histories.columns.txn_columns import OK

REFUTER_TXNS_MAX: Final = 5_000
"""The most transactions for which ``TransactionRefuter``, with its n-by-n matrices, is used."""

_WINDOW_SIZES: Final = (32, 64, 128, 256, 512)
"""The window sizes, in consecutive transactions, in which a violation is looked for, in turn."""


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
        # ``accesses`` adds a last transaction, which writes the initial state of every key.
        self._is_ok = np.append(columns.outcome == OK, True)

        # _read[u, v] says that v read from u; _visible[u, v] says that v must see the writes of u.
        self._read = np.zeros((accesses.txn_count, accesses.txn_count), dtype=np.bool_)
        self._write_seen = np.repeat(np.arange(len(accesses.key)), np.diff(accesses.reader_offset))
        self._read[accesses.writer[self._write_seen], accesses.reader] = True
        self._visible = self._read.copy()
        self._visible[-1, :-1] = True  # Every transaction sees the initial state.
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
        kind = self._order_kind
        part = np.append(np.array(rows, dtype=np.int64), self._accesses.txn_count - 1)

        # Under snapshot isolation, a transaction reads at one moment and writes at a second one.
        moments = 2 if kind == "snapshot" else 1
        begin, commit = slice(0, None, moments), slice(moments - 1, None, moments)
        order = np.zeros((moments * len(part), moments * len(part)), dtype=np.bool_)
        # These are views of ``order``: u commits before v begins, and u begins before v commits.
        precedes, begins_before = order[commit, begin], order[begin, commit]
        np.fill_diagonal(begins_before, kind == "snapshot")
        precedes |= self._visible[np.ix_(part, part)]
        visible = precedes.copy() if kind in ("atomic", "causal") else precedes
        if kind == "causal":
            _close_transitively(visible)

        # Add what follows from the order so far, until there is a cycle or nothing new.
        share_key, (reader, source, rival) = self._rivals(part)
        while _close_transitively(order):
            known = np.count_nonzero(order)
            # A rival that the reader had to see wrote before the source.  One that wrote after the
            # source also did so after the read.
            is_older, is_newer = visible[rival, reader], begins_before[source, rival]
            if kind == "past":  # Writes need no common order, so nothing further follows.
                return bool((is_older & is_newer).any())
            precedes[rival[is_older], source[is_older]] = True
            if kind in ("serial", "snapshot"):
                precedes |= share_key & begins_before  # Two writers of a key never overlap.
                begins_before[reader[is_newer], rival[is_newer]] = True
            if np.count_nonzero(order) == known:
                return False
        return True

    def _rivals(self, part: Int64s) -> tuple[Bools, Int64s]:
        """Return which transactions of ``part`` compete for keys, by their indices in ``part``.

        The first result is a matrix that says which two wrote a common key. The second has a column
        (reader, source, rival) wherever a reader got a key from a source, and a third transaction,
        the rival, also wrote that key.
        """
        accesses = self._accesses
        index = np.full(accesses.txn_count, -1)
        index[part] = np.arange(len(part))
        # A transaction of unknown outcome counts only if another one in ``part`` has read from it.
        took_effect = np.zeros(accesses.txn_count, dtype=np.bool_)
        took_effect[part] = self._is_ok[part] | self._read[np.ix_(part, part)].any(axis=1)
        is_made = took_effect[accesses.writer]
        key, writer = accesses.key[is_made], index[accesses.writer[is_made]]

        share_key = np.zeros((len(part), len(part)), dtype=np.bool_)
        one, other = _matches(key, key)
        share_key[writer[one], writer[other]] = one != other

        reads = np.flatnonzero(is_made[self._write_seen] & (index[accesses.reader] >= 0))
        seen = self._write_seen[reads]
        read, other = _matches(accesses.key[seen], key)
        reader, source = index[accesses.reader[reads]][read], index[accesses.writer[seen]][read]
        rival = writer[other]
        is_third = (rival != reader) & (rival != source)
        return share_key, np.stack([reader, source, rival])[:, is_third]


def _matches(numbers: Int32s, ascending: Int32s) -> tuple[Int64s, Int64s]:
    """Return all pairs (i, j) with ``numbers[i] == ascending[j]``, as two arrays.

    For example, [7, 5] and [5, 7, 7] give i = [0, 0, 1] and j = [1, 2, 0].
    """
    end = np.searchsorted(ascending, numbers, side="right")
    count = end - np.searchsorted(ascending, numbers)
    i = np.repeat(np.arange(len(numbers)), count)
    return i, np.arange(len(i)) + (end - np.cumsum(count))[i]


def _close_transitively(order: Bools) -> bool:
    """Add an edge for each path to the adjacency matrix ``order``; return whether it is acyclic."""
    for v in range(len(order)):
        order[order[:, v].nonzero()] |= order[v]
    return not order.diagonal().any()
