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

    # A version remains if its writer does, or if nobody wrote it.
    writer = writes.writer
    is_version_kept = (writer < 0) | kept[np.append(writes.txn_of, 0)[writer]]
    is_seen_kept = is_version_kept[columns.seen]
    step_of_seen = np.repeat(np.arange(len(columns.f)), np.diff(columns.seen_offset))

    is_step_kept = kept[writes.txn_of]
    if not is_list_append:
        is_step_kept[step_of_seen[~is_seen_kept]] = False
    # A read without an answer must not look like one that saw the state before all writes.
    is_step_kept &= (columns.f != READ) | (columns.outcome[writes.txn_of] == OK)
    is_seen_kept &= is_step_kept[step_of_seen]
    steps_before = np.append(0, np.cumsum(is_step_kept))
    seen_counts = np.bincount(step_of_seen[is_seen_kept], minlength=len(columns.f))[is_step_kept]

    # Number the remaining versions from 0. The extra last element stands for ``NO_VERSION``.
    argument, seen = columns.argument[is_step_kept], columns.seen[is_seen_kept]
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
        offset=np.append(0, steps_before[columns.offset[rows + 1]]).astype(np.int64),
        f=columns.f[is_step_kept],
        key=columns.key[is_step_kept],
        argument=renumbered[argument],
        seen_offset=np.append(0, np.cumsum(seen_counts)).astype(np.int64),
        seen=renumbered[seen],
        reset=renumbered[columns.reset],
        version_key=columns.version_key[versions],
        values=tuple(columns.values[version] for version in versions),
    )
