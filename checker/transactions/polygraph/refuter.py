"""Check subsets of a history, to find a few transactions that by themselves have no valid order."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

import numpy as np

from hearsay.checker.interface.base import Deadline, no_deadline
from hearsay.checker.transactions.common_jit import PROCESS, REALTIME
from hearsay.checker.transactions.inference.base import Inferred
from hearsay.checker.transactions.polygraph.decide import OrderSpec
from hearsay.checker.transactions.polygraph.problem import (
    OrderKind,
    accesses_of,
    initial_txn,
    write_of_each_read,
)
from hearsay.histories.columns.columns import Bools, Int32s, Int64s
from hearsay.histories.columns.txn_columns import OK

REFUTER_TXNS_MAX: Final = 5_000
"""The most transactions for which the refuter, with its n-by-n matrices, is used; a guess."""

_WINDOW_SIZES: Final = (32, 64, 128, 256, 512)
"""A violation is looked for among this many consecutive transactions, in turn; a guess."""


class _Rivals(NamedTuple):
    """The transactions that compete for keys.

    Attributes:
        share_key: A matrix that says which two transactions wrote a common key.
        reader, source, rival: ``reader[i]`` got a key from ``source[i]``, and a third transaction,
            ``rival[i]``, also wrote that key.
    """

    share_key: Bools
    reader: Int64s
    source: Int64s
    rival: Int64s


class _MomentOrder(NamedTuple):
    """A ``matrix`` that says which moment precedes which, and two views that share its memory.

    Under snapshot isolation, a transaction begins (and reads) at one moment, and commits at a
    second one.  Otherwise these are the same moment, and both views are the whole matrix.

    Attributes:
        commits_before_begin: Element [u, v] says that transaction u commits before v begins.
        begins_before_commit: Element [u, v] says that u begins before v commits.
    """

    matrix: Bools
    commits_before_begin: Bools
    begins_before_commit: Bools


def _empty_order(txn_count: int, kind: OrderKind) -> _MomentOrder:
    if kind is not OrderKind.SNAPSHOT:
        matrix = np.zeros((txn_count, txn_count), dtype=np.bool_)
        return _MomentOrder(matrix, matrix, matrix)
    matrix = np.zeros((2 * txn_count, 2 * txn_count), dtype=np.bool_)
    begin, commit = slice(0, None, 2), slice(1, None, 2)
    np.fill_diagonal(matrix[begin, commit], val=True)  # Each begins before it commits.
    return _MomentOrder(matrix, matrix[commit, begin], matrix[begin, commit])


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
        self._write_seen = write_of_each_read(accesses)
        self._read[accesses.writer[self._write_seen], accesses.reader] = True
        self._visible = self._read.copy()
        initial = initial_txn(accesses)
        real = slice(0, initial)
        self._visible[initial, real] = True
        if PROCESS not in spec.ignored_edges:
            earlier_in_session = np.triu(columns.process[:, None] == columns.session, k=1)
            self._visible[real, real] |= earlier_in_session
        if REALTIME not in spec.ignored_edges:
            self._visible[real, real] |= columns.completed[:, None] < columns.invoked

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
        part = np.append(np.array(rows, dtype=np.int64), initial_txn(self._accesses))
        order, commits_before_begin, begins_before_commit = _empty_order(len(part), kind)
        commits_before_begin |= self._visible[np.ix_(part, part)]

        if kind in (OrderKind.ATOMIC, OrderKind.CAUSAL):
            visible = commits_before_begin.copy()  # Deduced orders of writes make nothing visible.
        else:
            visible = commits_before_begin  # This is an alias, so it grows with the order.
        if kind is OrderKind.CAUSAL:
            _close_transitively(visible)

        # Add what follows from the order so far, until there is a cycle or nothing new.
        share_key, reader, source, rival = self._rivals(part)
        while True:
            _close_transitively(order)
            has_cycle = order.diagonal().any()
            if has_cycle:
                return True
            known = np.count_nonzero(order)

            # A rival that the reader had to see wrote before the source.  One that wrote after the
            # source also did so after the read.
            is_older, is_newer = visible[rival, reader], begins_before_commit[source, rival]
            if kind is OrderKind.CAUSAL_PAST:  # Writes need no common order, so no more follows.
                return bool((is_older & is_newer).any())
            commits_before_begin[rival[is_older], source[is_older]] = True
            if kind.is_total:
                # Two writers of a key never overlap.
                commits_before_begin |= share_key & begins_before_commit
                begins_before_commit[reader[is_newer], rival[is_newer]] = True
            if np.count_nonzero(order) == known:
                return False

    def _rivals(self, part: Int64s) -> _Rivals:
        """Return which transactions of ``part`` compete for keys, by their indices in ``part``."""
        accesses = self._accesses
        index_in_part = np.full(accesses.txn_count, -1)
        index_in_part[part] = np.arange(len(part))
        # A transaction of unknown outcome counts only if another one in ``part`` has read from it.
        took_effect = np.zeros(accesses.txn_count, dtype=np.bool_)
        took_effect[part] = self._is_ok[part] | self._read[np.ix_(part, part)].any(axis=1)
        write_took_effect = took_effect[accesses.writer]
        key = accesses.key[write_took_effect]
        writer = index_in_part[accesses.writer[write_took_effect]]

        share_key = np.zeros((len(part), len(part)), dtype=np.bool_)
        one, other = _matches(key, key)
        share_key[writer[one], writer[other]] = one != other

        is_reader_in_part = index_in_part[accesses.reader] >= 0
        reads = np.flatnonzero(write_took_effect[self._write_seen] & is_reader_in_part)
        seen = self._write_seen[reads]
        read, other = _matches(accesses.key[seen], key)
        reader = index_in_part[accesses.reader[reads]][read]
        source = index_in_part[accesses.writer[seen]][read]
        rival = writer[other]
        is_third = (rival != reader) & (rival != source)
        return _Rivals(share_key, reader[is_third], source[is_third], rival[is_third])


def _matches(numbers: Int32s, ascending: Int32s) -> tuple[Int64s, Int64s]:
    """Return all pairs (i, j) with ``numbers[i] == ascending[j]``, as two arrays.

    For example, [7, 5] and [5, 7, 7] give i = [0, 0, 1] and j = [1, 2, 0].
    """
    begin = np.searchsorted(ascending, numbers)
    count = np.searchsorted(ascending, numbers, side="right") - begin
    i = np.repeat(np.arange(len(numbers)), count)
    pairs_before = np.cumsum(count) - count
    rank_in_group = np.arange(len(i)) - pairs_before[i]
    return i, begin[i] + rank_in_group


def _close_transitively(order: Bools) -> None:
    """Add an edge for each path to the adjacency matrix ``order``."""
    for v in range(len(order)):
        order[order[:, v].nonzero()] |= order[v]
