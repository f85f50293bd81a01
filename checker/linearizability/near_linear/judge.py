"""Run a near-linear algorithm on a history.

An algorithm sees intervals only: ``a`` precedes ``b`` if ``a`` ended strictly before ``b`` began.
A history says more, since the operations of one process follow one another even where they *touch*:
one begins at the very moment at which the other ends. ``judge`` therefore runs the algorithm twice
if a process has such operations. The original times allow more orders than the history does, so a
violation found with them is certain. The times from ``ties.spread``, which moves touching
operations apart, allow fewer orders, so a linearization found with them is certain.
Anything else stays undecided.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import TypeAlias

import numpy as np

from hearsay.checker.kernels.jit import jit
from hearsay.checker.linearizability.answer import Answer, Linearizable, Undecided
from hearsay.checker.linearizability.near_linear.base import PatternCounterexample, Rows
from hearsay.histories.columns import Columns, Int64s

Algorithm: TypeAlias = Callable[[Rows], Sequence[Answer[PatternCounterexample]]]
"""A check that returns one result per key. Results name ops by their position in the input."""


def judge(columns: Columns, algorithm: Algorithm) -> tuple[Answer[PatternCounterexample], ...]:
    """Run ``algorithm`` on each key; the results name ops by their position in ``columns``."""
    rows = Rows.of(columns)
    answers = [_mapped(answer, rows.row) for answer in algorithm(rows)]
    proven = [isinstance(answer, Linearizable) for answer in answers]
    unsure = [key for key in touching(rows).tolist() if proven[key]] if any(proven) else []
    if unsure:
        stricter = spread(rows, unsure)
        for key, answer in zip(unsure, algorithm(stricter), strict=True):
            if isinstance(answer, Linearizable):
                answers[key] = _mapped(answer, stricter.row)
            else:
                answers[key] = Undecided(
                    reason="one operation begins exactly when another ends, and the verdict"
                    " depends on their order"
                )
    return tuple(answers)


def _mapped(answer: Answer[PatternCounterexample], row: Int64s) -> Answer[PatternCounterexample]:
    match answer:
        case Linearizable(order=order):
            return Linearizable(lambda: row[order()])
        case PatternCounterexample(evidence=evidence, core=core, hint=hint):
            return PatternCounterexample(
                evidence=tuple(sorted(row[list(evidence)].tolist())),
                core=tuple(row[list(core)].tolist()),
                hint=hint,
            )
        case _:
            return answer


# --------------------------------------------------------------------------------------
# Adjust times so that each operation of a process ends strictly before its next one begins.
#
# Two operations *touch* if one begins at the very moment at which the other ends. By their times
# alone they count as concurrent. That is wrong if one process ran both, since their order is then
# known. ``spread`` replaces times by ranks that differ wherever the order of a process demands it.
#
# Example: a process writes 1 in [0, 5] and then reads nil in [5, 9]. These times allow the read to
# come first. Their ranks, [1, 2] and [3, 4], do not.


def touching(rows: Rows) -> Int64s:
    """Return the keys on which a process began an operation just as its previous one ended."""
    process = rows.process
    bound = int(process.max(initial=0)) + 1
    if bound > 8 * process.size + 1024:  # The process numbers are too sparse for a table.
        names, process = np.unique(process, return_inverse=True)
        bound = names.size
    level = np.zeros(process.size, dtype=np.int64)
    keys = _levels(rows.starts, rows.invoked, rows.completed, process, bound, level)
    return np.flatnonzero(keys)


def spread(rows: Rows, keys: Sequence[int]) -> Rows:
    """Replace timestamps by ranks, so that each op ends strictly before its process's next op.

    Only the ops on ``keys`` are returned. For example, if one process runs ops in [0, 5] and [5,
    9], they become [1, 2] and [3, 4]. An op that preceded another still does.

    At equal times, invocations normally rank before completions, so that the ops stay concurrent.
    The invocation at time 5 above is the exception. As a side effect, it also ranks after the
    completions of other processes at time 5.
    """
    pieces = [np.arange(*rows.span(key)) for key in keys]
    sizes = [piece.size for piece in pieces]
    chosen = rows.only(np.concatenate(pieces), np.concatenate(([0], np.cumsum(sizes))))
    names, process = np.unique(chosen.process, return_inverse=True)
    level = np.zeros(process.size, dtype=np.int64)
    _levels(chosen.starts, chosen.invoked, chosen.completed, process, names.size, level)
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
    return moved.only(by_invocation, chosen.starts)


@jit
def _levels(starts, invoked, completed, process, processes, level):  # type: ignore[no-untyped-def]
    """Fill ``level`` with a tie-breaker that orders each invocation among simultaneous events.

    The caller gives completions the level 1, so the default of 0 sorts an invocation before them.
    If a process runs ops in [0, 5], [5, 5] and [5, 9], their invocations get the levels 0, 2 and 4,
    so that each sorts after the previous op's completion (levels 1 and 3).

    Return an array with one flag per key: true if any op on that key got a level above 0.
    """
    touched = np.zeros(starts.size - 1, dtype=np.bool_)
    latest = np.full(processes, -1, dtype=np.int64)
    for key in range(starts.size - 1):
        for at in range(starts[key], starts[key + 1]):
            before = latest[process[at]]
            if before >= starts[key] and completed[before] >= invoked[at]:
                touched[key] = True
                began = level[before] if invoked[before] == completed[before] else 0
                level[at] = began + 2
            latest[process[at]] = at
    return touched
