"""Search for the write that each read saw, where a value was written to a key more than once.

Each such read leaves a choice. If one combination of choices explains the history, that is enough.
A correct history stays correct when reads are left out. So a partial set of choices can be tested
with all undecided reads left out; if it fails, no extension of it needs to be tried.

Example: T1, T2 and T3 each write x = 1 and y = 1, and T4 reads x -> 1 and y -> nil. Whichever of
the three T4 read x from, it missed that writer's y. So the history is invalid, whatever any further
reads saw.

A delete writes nil, so each read of nil is such a read. A delete may also leave a choice of its
own: in most databases it does nothing if it finds no row, and then it conflicts with nobody. Such
an *idle* delete is just a read of nil. A delete is certainly not idle if its transaction read a
value there, and it may be left out if its transaction read nil. Otherwise it is *blind*.

In the code, a *step* is a micro-operation, which is one read or write inside a transaction. A
*version* is a number for one value of one key, so equal writes share a version until
``Ambiguity.resolve`` gives each its own.
"""

from __future__ import annotations

from bisect import bisect, bisect_left
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Final, NamedTuple, TypeAlias

import numpy as np

from hearsay.checker.transactions.common_jit import INTERNAL
from hearsay.checker.transactions.inference.base import Inferred
from hearsay.histories.columns.columns import Int32s, Int64s
from hearsay.histories.columns.txn_columns import FAILED, NO_VERSION, OK, READ, WRITE, TxnColumns

_CANDIDATES_PER_SIDE_MAX: Final = 64
"""A limit on the candidate writes of a read, when many writes wrote the same value.

For a register, the search tries this many writes that completed before the read did, and as many
that completed after it. For a list, it tries the same total: twice this many appends.
"""

INITIAL_WRITER: Final = -1
"""The pseudo-writer of the initial state, which a read of the initial value may have seen."""
_UNDECIDED: Final = -2
EFFECTIVE: Final = -3
"""The decision that a blind delete was a write; any other names the write whose nil it found."""

Decisions: TypeAlias = Mapping[int, int]
"""Decisions about which write a read saw, where several wrote the same value.

The key is an index into ``Ambiguity.choices``; the value is the write (a micro-operation), or
``INITIAL_WRITER``. For a blind delete it may also be ``EFFECTIVE``.
"""


@dataclass(frozen=True, slots=True)
class Ambiguity:
    """The reads of values that were written more than once, and the writes they may have seen.

    Each open question "which write was it?" is a *choice*. For a register, each read has its own
    choice. For a list, "who appended the second 5?" is one choice for all reads, because they must
    agree on the order of appends. The arrays ``seen_index``, ``read`` and ``choice`` have one
    element for each time that a read saw such a value.

    Attributes:
        columns: The history.
        writer: The micro-operation that wrote each version (a value of a key), or -1. The entries
            of values that were written more than once do not matter.
        seen_index: The index of the value in ``columns.seen``.
        read: The micro-operation that read the value.
        choice: The number of the choice that decides who wrote the value.
        choices: The candidate writes (micro-operations) for each choice, the likeliest first.
        is_complete: True if no possible writer was left out of ``choices``.
        is_list_append: True if the writes are appends.
        txn_of: The transaction of each micro-operation.
        void_if_idle: For each step that would not count if a delete were idle, that delete; else
            -1. These are the transaction's steps on that key, from its first write on.
        blind: Maps the choice of each blind delete to that delete.
    """

    columns: TxnColumns
    writer: Int32s
    seen_index: Int64s
    read: Int64s
    choice: Int64s
    choices: tuple[tuple[int, ...], ...]
    is_complete: bool
    is_list_append: bool
    txn_of: Int32s
    void_if_idle: Int64s
    blind: Mapping[int, int]

    def search(self, is_valid: Callable[[Decisions], bool], decided: Decisions) -> Decisions | None:
        """Decide which write each ambiguous read saw, so that ``is_valid`` accepts the result.

        ``decided`` has the decisions that are already fixed. Return them with all others added, or
        None if no combination is accepted. The likeliest writes are tried first. If that fails,
        bisection finds the first bad decision, and each alternative for it is tried.
        """
        guesses: list[tuple[int, int]] = []  # The likeliest write for each undecided choice.
        used = set(decided.values())
        for i in range(len(self.choices)):
            if i not in decided:
                likeliest = self._available(i, used)[0]
                guesses.append((i, likeliest))
                used.add(likeliest)

        def with_guesses(count: int) -> Decisions:
            return {**decided, **dict(guesses[:count])}

        if is_valid(with_guesses(len(guesses))):
            return with_guesses(len(guesses))
        if not guesses or not is_valid(decided):
            return None

        # The history is valid with none of the guesses, and invalid with all. If it is valid with
        # the first three but not with four, ``first_bad`` is 3, the index of the fourth.
        counts = range(1, len(guesses))
        first_bad = bisect_left(counts, True, key=lambda count: not is_valid(with_guesses(count)))
        i, _ = guesses[first_bad]
        for writer in self._available(i, set(decided.values())):
            if (found := self.search(is_valid, {**decided, i: writer})) is not None:
                return found
        return None

    def _available(self, i: int, used: set[int]) -> tuple[int, ...]:
        """Return the writes that may be the source of a value that was read, the likeliest first.

        For a register, these are all of ``self.choices[i]``. For a list such as [5 5], each 5
        needs its own append, so the appends that are already taken (``used``) are left out. If all
        are taken, return only the likeliest.
        """
        writers = self.choices[i]
        if not self.is_list_append:
            return writers
        return tuple(writer for writer in writers if writer not in used) or writers[:1]

    def resolve(self, decided: Decisions) -> TxnColumns:
        """Return a copy of the history in which each ambiguous read saw the write chosen for it.

        Writes of equal values get distinct version numbers. Reads without a decision in ``decided``
        are left out, and so are deletes that may be idle.
        """
        columns = self.columns

        # Give each write a version of its own.
        write_ops = np.flatnonzero(columns.f == WRITE)
        argument = np.full(len(columns.f), -1, dtype=np.int32)
        argument[write_ops] = np.arange(len(write_ops))
        # Values that nobody wrote keep a version, numbered after those that were written.
        version = np.arange(len(columns.values), dtype=np.int32) + len(write_ops)
        known = self.writer >= 0
        version[known] = argument[self.writer[known]]
        values = [*(columns.values[v] for v in columns.argument[write_ops]), *columns.values]

        # Let each ambiguous read see the version of its chosen write, or leave it out.
        writers = np.full(len(self.choices), _UNDECIDED)
        writers[list(decided)] = list(decided.values())
        chosen = writers[self.choice]
        seen = version[columns.seen]
        seen[self.seen_index] = np.where(chosen < 0, -1, argument[np.maximum(chosen, 0)])
        kept = np.ones(len(columns.f), dtype=np.bool_)
        kept[self.read[chosen == _UNDECIDED]] = False

        # Leave out the steps that depend on a delete which may be idle.
        counts = np.diff(columns.seen_offset)
        reads = np.repeat(np.arange(len(counts)), counts)  # The step of each item of ``seen``.
        f, outcome = columns.f.copy(), columns.outcome.copy()
        is_seen = kept[reads] & (seen >= 0) & (seen < len(write_ops))
        effective = self._effective_deletes(decided, reads[is_seen], write_ops[seen[is_seen]])
        kept &= (self.void_if_idle < 0) | np.isin(self.void_if_idle, effective)

        for choice, delete in self.blind.items():
            if choice not in decided or kept[delete]:
                continue
            # The delete was idle, so it becomes a read, and that needs an answered transaction.
            txn, source = self.txn_of[delete], decided[choice]
            if outcome[txn] != OK:
                steps = slice(columns.offset[txn], columns.offset[txn + 1])
                kept[steps] &= columns.f[steps] == WRITE
            kept[delete], f[delete], outcome[txn] = True, READ, OK
            at = np.searchsorted(reads, delete)
            reads = np.insert(reads, at, delete)
            seen = np.insert(seen, at, -1 if source == INITIAL_WRITER else argument[source])

        is_seen = kept[reads] & (seen >= 0)
        counts = np.bincount(reads[is_seen], minlength=len(kept))
        return replace(
            columns,
            outcome=outcome,
            offset=np.concatenate([[0], np.cumsum(kept)])[columns.offset],
            f=f[kept],
            key=columns.key[kept],
            argument=np.where(f == WRITE, argument, np.int32(NO_VERSION))[kept],
            seen=seen[is_seen],
            seen_offset=np.concatenate([[0], np.cumsum(counts[kept])]),
            version_key=np.concatenate([columns.key[write_ops], columns.version_key]),
            values=tuple(values),
            reset=np.full_like(columns.reset, NO_VERSION),
        )

    def _effective_deletes(self, decided: Decisions, reads: Int64s, writes: Int64s) -> Int64s:
        """Return the deletes that cannot be idle, given that ``reads[i]`` saw ``writes[i]``."""
        # A delete was a write if another transaction saw it, or if a decision says or implies so.
        witnessed = writes[self.txn_of[reads] != self.txn_of[writes]]
        named = []
        for choice, delete in self.blind.items():
            # An undecided delete shows no write to be effective, like one that found the initial
            # nil.
            decision = decided.get(choice, INITIAL_WRITER)
            if decision == EFFECTIVE:
                named.append(delete)
            elif decision != INITIAL_WRITER:
                named.append(decision)  # It found the nil of this other delete, so that one wrote.
        effective: Int64s = self.void_if_idle[np.append(witnessed, np.array(named, dtype=np.int64))]
        return effective


def ambiguity_of(
    inferred: Inferred, *, is_list_append: bool, final_reads: Int64s, is_serial: bool
) -> Ambiguity:
    """Find the reads of values that were written more than once, and their possible sources.

    Args:
        final_reads: The reads that cannot have seen the initial state.
        is_serial: True if transactions must run one at a time.  It then makes no difference
            whether a blind delete was idle.

    Cost: O(n log n).
    """
    columns, writes = inferred.columns, inferred.writes

    # List the writes of each repeated version, in the order in which they completed.
    write_ops = np.flatnonzero((columns.f == WRITE) & (writes.repeated[columns.argument] == 1))
    write_ops = write_ops[np.argsort(columns.completed[writes.txn_of[write_ops]], kind="stable")]
    writers: dict[int, list[int]] = {}
    for m in write_ops.tolist():
        writers.setdefault(int(columns.argument[m]), []).append(m)

    seen_index = np.flatnonzero(writes.repeated[columns.seen])
    reads = np.repeat(np.arange(len(columns.f)), np.diff(columns.seen_offset))[seen_index]
    choice, choice_ids = _number_choices(
        columns.seen[seen_index].tolist(), reads.tolist(), is_list_append=is_list_append
    )
    candidates = _appenders if is_list_append else _writers
    choices = [
        candidates(columns, writes.txn_of, at, writers[version]) for version, at in choice_ids
    ]
    for i in choice[np.isin(reads, final_reads)].tolist():
        choices[i] = tuple(write for write in choices[i] if write != INITIAL_WRITER) or choices[i]

    # Each blind delete is one more choice: it was a write, or it found the nil of some source.
    void_if_idle = np.full(len(columns.f), -1, dtype=np.int64)
    blind: dict[int, int] = {}
    deletes = () if is_list_append else _maybe_idle_deletes(inferred, write_ops)
    for delete, steps, is_blind in deletes:
        void_if_idle[steps] = delete
        if is_blind:
            nil = columns.argument[delete]
            blind[len(choices)] = delete
            sources = (
                () if is_serial else _sources(columns, writes.txn_of, delete, writers[nil], nil)
            )
            choices.append((EFFECTIVE, *sources))

    return Ambiguity(
        columns=columns,
        writer=writes.writer,
        seen_index=seen_index,
        read=reads,
        choice=choice,
        choices=tuple(choices),
        is_complete=all(
            len(candidates) <= 2 * _CANDIDATES_PER_SIDE_MAX for candidates in writers.values()
        ),
        is_list_append=is_list_append,
        txn_of=writes.txn_of,
        void_if_idle=void_if_idle,
        blind=blind,
    )


def _number_choices(
    versions: list[int], reads: list[int], *, is_list_append: bool
) -> tuple[Int64s, list[tuple[int, int]]]:
    """Return the number of the choice for each time that ``reads[i]`` saw ``versions[i]``.

    The second result identifies each choice: by (version, read), or for lists by (version, how
    often it came earlier in the list).
    """
    numbers: dict[tuple[int, int], int] = {}
    occurrences = Counter[tuple[int, int]]()
    choice = np.empty(len(reads), dtype=np.int64)
    for i, (version, read) in enumerate(zip(versions, reads, strict=True)):
        choice_id = (version, occurrences[version, read] if is_list_append else read)
        choice[i] = numbers.setdefault(choice_id, len(numbers))
        occurrences[version, read] += 1
    return choice, list(numbers)


class _Delete(NamedTuple):
    """A delete that may be idle, and the ``steps`` of its transaction that then do not count."""

    micro_op: int
    steps: list[int]
    is_blind: bool


def _maybe_idle_deletes(inferred: Inferred, write_ops: Int64s) -> Iterator[_Delete]:
    """Yield the deletes among ``write_ops`` that may have found no row."""
    columns, writes = inferred.columns, inferred.writes
    for delete in write_ops[writes.final[write_ops] == 1].tolist():
        txn, key = writes.txn_of[delete], columns.key[delete]
        if columns.values[columns.argument[delete]] is not None or columns.outcome[txn] == FAILED:
            continue

        on_key = [m for m in range(*columns.offset[txn : txn + 2]) if columns.key[m] == key]
        first_write = next(at for at, m in enumerate(on_key) if columns.f[m] == WRITE)
        steps = on_key[first_write:]
        if (inferred.problem_flags[steps] & INTERNAL).any():
            continue  # Leaving out these steps would hide a read that missed an own write.

        has_read_first = first_write > 0 and columns.outcome[txn] == OK
        if not has_read_first:
            yield _Delete(delete, steps, is_blind=True)
            continue
        read = on_key[first_write - 1]
        seen = columns.seen[columns.seen_offset[read] : columns.seen_offset[read + 1]]
        found = columns.values[seen[0]] if len(seen) else columns.initial[key]
        if found is None:
            yield _Delete(delete, steps, is_blind=False)


def _appenders(
    columns: TxnColumns, txn_of: Int32s, nth: int, write_ops: list[int]
) -> tuple[int, ...]:
    """Return the appends that may have put the ``nth`` copy of a repeated value into a list.

    The argument ``write_ops`` lists all appends of that value. Appends are indices of
    micro-operations; the likeliest is returned first.
    """
    appends = np.array(write_ops)
    failed_last = appends[np.argsort(columns.outcome[txn_of[appends]] == FAILED, kind="stable")]
    nearest = np.argsort(np.abs(np.arange(len(write_ops)) - nth), kind="stable")
    return tuple(failed_last[nearest[: 2 * _CANDIDATES_PER_SIDE_MAX]].tolist())


def _writers(
    columns: TxnColumns, txn_of: Int32s, read: int, write_ops: list[int]
) -> tuple[int, ...]:
    """Return the writes that a read may have seen, the likeliest first.

    If the reader's own transaction wrote the value earlier, that write is the only candidate.
    Otherwise the likeliest write is the one that completed closest in time to the read, before or
    after.
    """
    for m in reversed(range(int(columns.offset[txn_of[read]]), read)):
        if columns.argument[m] == columns.argument[write_ops[0]]:
            return (m,)
    sources = _sources(columns, txn_of, read, write_ops, columns.argument[write_ops[0]])
    # If only impossible writes are left, the check must see one of them to report the read.
    return sources or tuple(write_ops[:1])


def _sources(
    columns: TxnColumns, txn_of: Int32s, step: int, write_ops: list[int], version: int
) -> tuple[int, ...]:
    """Return the writes in which ``step`` may have found ``version``, the likeliest first.

    ``write_ops`` has all writes of that version, in the order in which they completed. Those of the
    step's own transaction are left out. The result includes ``INITIAL_WRITER`` if the key began
    with this value.
    """
    own = txn_of[step]
    ended_ns = int(columns.completed[own])
    if len(write_ops) > 2 * _CANDIDATES_PER_SIDE_MAX:
        near = bisect(write_ops, ended_ns, key=lambda m: int(columns.completed[txn_of[m]]))
        write_ops = write_ops[
            max(near - _CANDIDATES_PER_SIDE_MAX, 0) : near + _CANDIDATES_PER_SIDE_MAX
        ]

    others = [m for m in write_ops if txn_of[m] != own]
    candidates = [m for m in others if columns.outcome[txn_of[m]] != FAILED] or others
    candidates.sort(key=lambda m: abs(int(columns.completed[txn_of[m]]) - ended_ns))
    # ``reset`` has, for each key, the version that equals its initial value, if one was written.
    if columns.reset[columns.key[step]] == version:
        candidates.append(INITIAL_WRITER)

    # Reading a dirty write is an anomaly by itself, so those are tried last.
    return tuple(
        sorted(candidates, key=lambda m: m != INITIAL_WRITER and _is_dirty(columns, txn_of, m))
    )


def _is_dirty(columns: TxnColumns, txn_of: Int32s, write: int) -> bool:
    """Return whether ``write`` failed, or was not its transaction's last write to the key."""
    later = range(write + 1, columns.offset[txn_of[write] + 1])
    return columns.outcome[txn_of[write]] == FAILED or any(
        columns.f[m] == WRITE and columns.key[m] == columns.key[write] for m in later
    )
