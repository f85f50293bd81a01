"""Find out which write a read saw, where a value was written to a register more than once.

Each such read leaves a choice. If one combination of choices explains the history, that is enough.
"""

from __future__ import annotations

from bisect import bisect
from collections.abc import Iterator
from dataclasses import dataclass, replace
from itertools import islice, product
from math import prod
from typing import Final

import numpy as np

from hearsay.checker.transactions.inference.base import Writes
from hearsay.histories.columns import Int32s, Int64s
from hearsay.histories.txn_columns import FAILED, WRITE, TxnColumns

WAYS_MAX: Final = 64
"""At most this many combinations of choices are tried."""

_BEFORE_ALL: Final = -1
"""Stands for a write if a read of nil may have seen the state before all writes."""


@dataclass(frozen=True, slots=True)
class Ambiguity:
    """The reads of a history that may have seen one of several writes.

    Attributes:
        columns: The history.
        writer: Per version the micro-operation that wrote it, if only one did.
        place: Shape (r,), where the answers of these reads are in ``columns.seen``.
        choices: Per read the micro-operations that may have written what it saw, the likeliest
            first.
    """

    columns: TxnColumns
    writer: Int32s
    place: Int64s
    choices: tuple[tuple[int, ...], ...]

    @property
    def is_small(self) -> bool:
        """Return whether there are few enough combinations of choices to try them all."""
        return prod(map(len, self.choices)) <= WAYS_MAX

    def ways(self) -> Iterator[TxnColumns]:
        """Yield the history as if each write had a value of its own, the likeliest choice first."""
        columns = self.columns
        made = np.flatnonzero(columns.f == WRITE)
        argument = np.full(len(columns.f), -1, dtype=np.int32)
        argument[made] = np.arange(len(made))
        # Values that nobody wrote keep a version, numbered after those that were written.
        version = np.arange(len(columns.values), dtype=np.int32) + len(made)
        known = self.writer >= 0
        version[known] = argument[self.writer[known]]
        values = [columns.values[v] for v in columns.argument[made]]
        # Rename written nils, to tell them from the state before all writes.
        values = ["nil" if value is None else value for value in values]
        for way in islice(product(*self.choices), WAYS_MAX if self.is_small else 1):
            seen = version[columns.seen]
            chosen = np.array(way, dtype=np.int64)
            seen[self.place] = np.where(chosen == _BEFORE_ALL, -1, argument[chosen])
            counts = np.diff(columns.seen_offset)
            counts[np.repeat(np.arange(len(counts)), counts)[seen < 0]] = 0
            yield replace(
                columns,
                argument=argument,
                seen=seen[seen >= 0],
                seen_offset=np.concatenate([[0], np.cumsum(counts)]),
                version_key=np.concatenate([columns.key[made], columns.version_key]),
                values=(*values, *columns.values),
            )


def ambiguity_of(columns: TxnColumns, writes: Writes) -> Ambiguity:
    """Return the reads that may have seen one of several writes, according to ``writes``.

    Cost: O(n log n).
    """
    made = np.flatnonzero((columns.f == WRITE) & (writes.repeated[columns.argument] == 1))
    made = made[np.argsort(columns.completed[writes.txn_of[made]], kind="stable")]
    writers: dict[int, list[int]] = {}
    for m in made.tolist():
        writers.setdefault(int(columns.argument[m]), []).append(m)
    place = np.flatnonzero(writes.repeated[columns.seen])
    reads = np.repeat(np.arange(len(columns.f)), np.diff(columns.seen_offset))[place]
    choices = tuple(
        _choices(columns, writes.txn_of, m, writers.get(int(columns.seen[at]), []))
        for m, at in zip(reads.tolist(), place.tolist(), strict=True)
    )
    return Ambiguity(columns, writes.writer, place, choices)


def _choices(columns: TxnColumns, txn_of: Int32s, read: int, made: list[int]) -> tuple[int, ...]:
    """Return the writes that a read may have seen, the likeliest first.

    A transaction that had just written the value itself saw its own write. Otherwise the likeliest
    write is the one that was completed closest to the end of the read.
    """
    own = txn_of[read]
    before = [m for m in range(int(columns.offset[own]), read) if columns.argument[m] >= 0]
    held = next((m for m in reversed(before) if columns.key[m] == columns.key[read]), None)
    if held is not None and held in made:
        return (held,)
    ended = int(columns.completed[own])
    if len(made) > 2 * WAYS_MAX:
        near = bisect(made, ended, key=lambda m: int(columns.completed[txn_of[m]]))
        made = made[max(near - WAYS_MAX, 0) : near + WAYS_MAX]
    others = [m for m in made if txn_of[m] != own]
    sound = [m for m in others if columns.outcome[txn_of[m]] != FAILED] or others or made
    sound.sort(key=lambda m: abs(int(columns.completed[txn_of[m]]) - ended))
    is_nil = columns.values[columns.argument[made[0]]] is None
    return (*sound, _BEFORE_ALL) if is_nil else tuple(sound)
