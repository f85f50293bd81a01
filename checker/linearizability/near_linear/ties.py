"""Adjust times so that each operation of a process ends strictly before its next one begins.

Two operations *touch* if one begins at the very moment at which the other ends. By their times
alone they count as concurrent. That is wrong if one process ran both, since their order is then
known. ``break_ties`` replaces times by ranks that differ wherever the order of a process demands
it.

Example: a process writes 1 in [0, 5] and then reads nil in [5, 9]. These times allow the read to
come first. Their ranks, [1, 2] and [3, 4], do not.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

import numpy as np

from hearsay.checker.jit.decorators import jit
from hearsay.checker.linearizability.near_linear.base import Rows
from hearsay.histories.columns import Int64s


def keys_with_ties(rows: Rows) -> Int64s:
    """Return the keys on which a process began an operation just as its previous one ended."""
    process = rows.process
    bound = int(process.max(initial=0)) + 1
    if bound > 8 * process.size + 1024:  # The process numbers are too sparse for a table.
        process_ids, process = np.unique(process, return_inverse=True)
        bound = process_ids.size
    level = np.zeros(process.size, dtype=np.int64)
    keys = _tie_levels(rows.starts, rows.invoked, rows.completed, process, bound, level)
    return np.flatnonzero(keys)


def break_ties(rows: Rows, keys: Sequence[int]) -> Rows:
    """Replace timestamps by ranks, so that each op ends strictly before its process's next op.

    Only the ops on ``keys`` are returned. For example, if one process runs ops in [0, 5] and [5,
    9], they become [1, 2] and [3, 4]. An op that preceded another still does.

    At equal times, invocations normally rank before completions, so that the ops stay concurrent.
    The invocation at time 5 above is the exception. As a side effect, it also ranks after the
    completions of other processes at time 5.
    """
    pieces = [np.arange(*rows.span(key)) for key in keys]
    sizes = [piece.size for piece in pieces]
    chosen = rows.select(np.concatenate(pieces), np.concatenate(([0], np.cumsum(sizes))))
    process_ids, process = np.unique(chosen.process, return_inverse=True)
    level = np.zeros(process.size, dtype=np.int64)
    _tie_levels(chosen.starts, chosen.invoked, chosen.completed, process, process_ids.size, level)
    ended = np.where(chosen.completed == chosen.invoked, level + 1, 1)
    times = np.concatenate((chosen.invoked, chosen.completed))
    levels = np.concatenate((level, ended))
    order = np.lexsort((levels, times))
    new = np.ones(order.size, dtype=np.int64)
    new[1:] = (np.diff(times[order]) != 0) | (np.diff(levels[order]) != 0)
    rank = np.empty(order.size, dtype=np.int64)
    rank[order] = np.cumsum(new)
    invoked, completed = rank[: process.size], rank[process.size :]
    forever = chosen.completed == np.iinfo(np.int64).max
    completed = np.where(forever, chosen.completed, completed)
    key = np.repeat(np.arange(len(sizes)), sizes)
    by_invocation = np.lexsort((invoked, key))
    moved = replace(chosen, invoked=invoked, completed=completed)
    return moved.select(by_invocation, chosen.starts)


@jit
def _tie_levels(starts, invoked, completed, process, processes, level):  # type: ignore[no-untyped-def]
    """Fill ``level`` with a tie-breaker that orders each invocation among simultaneous events.

    The caller gives completions the level 1, so the default of 0 sorts an invocation before them.
    If a process runs ops in [0, 5], [5, 5] and [5, 9], their invocations get the levels 0, 2 and 4,
    so that each sorts after the previous op's completion (levels 1 and 3).

    Return an array with one flag per key: true if any op on that key got a level above 0.
    """
    has_ties = np.zeros(starts.size - 1, dtype=np.bool_)
    latest = np.full(processes, -1, dtype=np.int64)
    for key in range(starts.size - 1):
        for i in range(starts[key], starts[key + 1]):
            before = latest[process[i]]
            if before >= starts[key] and completed[before] >= invoked[i]:
                has_ties[key] = True
                began = level[before] if invoked[before] == completed[before] else 0
                level[i] = began + 2
            latest[process[i]] = i
    return has_ties
