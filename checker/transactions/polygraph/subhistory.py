"""Reduce a history to some of its transactions and what they read from each other."""

from __future__ import annotations

from dataclasses import replace

import numpy as np

from hearsay.checker.transactions.common_jit import WriteIndex
from hearsay.histories.columns.columns import Int64s
from hearsay.histories.columns.txn_columns import NO_VERSION, OK, READ, TxnColumns


def subhistory(
    columns: TxnColumns, writes: WriteIndex, rows: Int64s, *, is_list_append: bool
) -> TxnColumns:
    """Return the history reduced to the transactions listed in ``rows``, as if no others had run.

    Elements appended by dropped transactions are removed from the lists that were read, and
    register reads that saw a dropped write are omitted. So an order that explains the whole history
    also explains the result.

    Args:
        columns: The whole history.
        writes: The writes of that history.
        rows: The transactions, ascending.
        is_list_append: True if reads return lists.
    """
    kept = np.zeros(len(columns.index), dtype=np.bool_)
    kept[rows] = True
    writer = writes.writer
    known = (writer < 0) | kept[np.append(writes.txn_of, 0)[writer]]
    micro_of_seen = np.repeat(np.arange(len(columns.f)), np.diff(columns.seen_offset))
    shown = known[columns.seen]
    micro = kept[writes.txn_of]
    if not is_list_append:
        micro[micro_of_seen[~shown]] = False
    # A read without an answer must not look like one that saw the state before all writes.
    micro &= (columns.f != READ) | (columns.outcome[writes.txn_of] == OK)
    shown &= micro[micro_of_seen]
    number = np.cumsum(micro)
    argument, seen = columns.argument[micro], columns.seen[shown]
    used = np.zeros(len(columns.values) + 1, dtype=np.bool_)
    used[argument] = used[seen] = True
    versions = np.flatnonzero(used[:-1])
    renumbered = np.full(len(used), NO_VERSION, dtype=np.int32)
    renumbered[versions] = np.arange(len(versions))
    return replace(
        columns,
        ops=(),
        index=columns.index[rows],
        invoked=columns.invoked[rows],
        completed=columns.completed[rows],
        process=columns.process[rows],
        session=columns.session[rows],
        outcome=columns.outcome[rows],
        offset=np.append(0, np.append(0, number)[columns.offset[rows + 1]]).astype(np.int64),
        f=columns.f[micro],
        key=columns.key[micro],
        argument=renumbered[argument],
        seen_offset=np.append(
            0, np.cumsum(np.bincount(micro_of_seen[shown], minlength=len(columns.f))[micro])
        ).astype(np.int64),
        seen=renumbered[seen],
        reset=renumbered[columns.reset],
        version_key=columns.version_key[versions],
        values=tuple(columns.values[version] for version in versions),
    )
