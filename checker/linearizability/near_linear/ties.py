"""Adjust times so that each operation of a process ends strictly before its next one begins.

Two operations *touch* if one begins at the very moment at which the other ends. By their times
alone they count as concurrent. That is wrong if one process ran both, since their order is then
known. ``break_ties`` replaces times by ranks that differ wherever the order of a process demands
it.

Example: a process writes 1 in [0, 5] and then reads nil in [5, 9]. These times allow the read to
come first. Their ranks, [1, 2] and [3, 4], do not.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import chain

from hearsay.checker.linearizability.near_linear.base import invocation
from hearsay.histories.op import FOREVER, Op, ProcessId, replace_fields


def keeps_process_order(order: Iterable[Op]) -> bool:
    """Return whether the ops of each process appear in the order in which it made them."""
    latest: dict[ProcessId, int] = {}
    for op in order:
        if latest.get(op.process, op.index) > op.index:
            return False
        latest[op.process] = op.index
    return True


def break_ties(ops: Sequence[Op]) -> list[Op]:
    """Return copies of ``ops`` with ranks in place of times, in the order of their invocations.

    Each moment is divided into steps. Invocations normally happen at step 0 and completions at step
    1, so that ops which touch stay concurrent. But an op begins at least one step after its
    process's previous op ended. As a side effect, it then also follows the ops of other processes
    that ended at that moment.
    """
    steps_per_moment = 2 * len(ops)  # Enough even if one process makes all ops at one moment.
    free_at: dict[ProcessId, int] = {}
    spans: list[tuple[int, int]] = []
    for op in ops:
        begin = op.invoked * steps_per_moment
        begin = max(begin, free_at.get(op.process, begin))
        end = max(begin, op.completed * steps_per_moment) + 1
        free_at[op.process] = end + 1
        spans.append((begin, end))
    # Ranks stay below FOREVER, which the multiplied times need not.
    rank = {time: at for at, time in enumerate(sorted(chain.from_iterable(spans)), start=1)}
    indeterminate_end = FOREVER * steps_per_moment + 1
    rank[indeterminate_end] = FOREVER
    moved = (
        replace_fields(op, invoked=rank[begin], completed=rank[end])
        for op, (begin, end) in zip(ops, spans, strict=True)
    )
    return sorted(moved, key=invocation)
