"""Search for the write that each read saw, where a value was written to a key more than once.

Each such read leaves a choice. If one combination of choices explains the history, that is enough.
A correct history stays correct when reads are left out. So a partial set of choices can be tested
with all undecided reads left out; if it fails, no extension of it needs to be tried.

Example: T1, T2 and T3 each write x = 1 and y = 1, and T4 reads x -> 1 and y -> nil. Whichever of
the three T4 read x from, it missed that writer's y. So the history is invalid, whatever any further
reads saw.

A delete writes nil, so each read of nil is such a read. A delete may also leave a choice of its
own: in most databases it does nothing if it finds no row, and then it conflicts with nobody. Such
an *idle* delete is just a read of nil.  There are three cases:

- Its transaction first read a value there.  The delete is a write.
- Its transaction first read nil.  The delete is idle, unless another transaction saw it.
- Its transaction did not read the key.  The delete is *blind*, and either may be true.

In the code, a *step* is a micro-operation, which is one read or write inside a transaction. A
*version* is a number for one value of one key, so equal writes share a version until
``Ambiguity.resolve`` gives each its own.
"""

from __future__ import annotations

from bisect import bisect, bisect_left
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Final, NamedTuple, TypeAlias

import numpy as np

from hearsay.checker.transactions.common_jit import INITIAL_STATE, INTERNAL
from hearsay.checker.transactions.inference.base import Inferred
from hearsay.histories.columns.columns import Bools, Int32s, Int64s
from hearsay.histories.columns.txn_columns import FAILED, NO_VERSION, OK, READ, WRITE, TxnColumns

_CANDIDATES_PER_SIDE_MAX: Final = 64
"""A limit on the candidate writes of a read, when many writes wrote the same value; a guess.

For a register, the search tries this many writes that completed before the read did, and as many
that completed after it. For a list, it tries the same total: twice this many appends.
"""

INITIAL_WRITER: Final = -1
"""The pseudo-writer of the initial state, which a read of the initial value may have seen."""
_UNDECIDED: Final = -2
DELETE_WROTE: Final = -3
"""The decision that a blind delete found a row and removed it."""

_NO_DELETE: Final = -1
"""In ``Ambiguity.governing_delete``: the step counts whichever deletes were idle."""

Decisions: TypeAlias = Mapping[int, int]
"""Decisions about which write a read saw, where several wrote the same value.

The key is the number of a choice (see ``Ambiguity``); the value is the write (a step), or
``INITIAL_WRITER``.  For a blind delete it is ``DELETE_WROTE``, or the write whose nil it found.
"""


@dataclass(frozen=True, slots=True)
class Ambiguity:
    """The reads of values that were written more than once, and the writes they may have seen.

    Each open question "which write was it?" is a *choice*. For a register, each read has its own
    choice. For a list, "who appended the second 5?" is one choice for all reads, because they must
    agree on the order of appends.  An *observation* is one such value in the answer of one read.

    Attributes:
        columns: The history.
        writer: The step that wrote each version, or -1. The entries of values that were written
            more than once do not matter.
        seen_index: For each observation, the index of the value in ``columns.seen``.
        step_of_observation: The step that read the value.
        choice_of_observation: The number of the choice that decides who wrote the value.
        candidates_of_choice: The writes (steps) that each choice is between, the likeliest first.
        is_complete: True if no possible writer was left out of the candidates.
        is_list_append: True if the writes are appends.
        txn_of: The transaction of each step.
        governing_delete: For each step that would not count if a delete were idle, that delete.  A
            delete governs its transaction's steps on its key, from the first write on.
        blind_delete_of_choice: The delete of each choice that is about a blind delete.
    """

    columns: TxnColumns
    writer: Int32s
    seen_index: Int64s
    step_of_observation: Int64s
    choice_of_observation: Int64s
    candidates_of_choice: tuple[tuple[int, ...], ...]
    is_complete: bool
    is_list_append: bool
    txn_of: Int32s
    governing_delete: Int64s
    blind_delete_of_choice: Mapping[int, int]

    def search(self, is_valid: Callable[[Decisions], bool], decided: Decisions) -> Decisions | None:
        """Decide which write each ambiguous read saw, so that ``is_valid`` accepts the result.

        ``decided`` has the decisions that are already fixed. Return them with all others added, or
        None if no combination is accepted. The likeliest writes are tried first. If that fails,
        bisection finds the first bad decision, and each alternative for it is tried.
        """
        guesses: list[tuple[int, int]] = []  # The likeliest write for each undecided choice.
        used = set(decided.values())
        for choice in range(len(self.candidates_of_choice)):
            if choice not in decided:
                likeliest = self._available(choice, used)[0]
                guesses.append((choice, likeliest))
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
        choice, _ = guesses[first_bad]
        for writer in self._available(choice, set(decided.values())):
            if (found := self.search(is_valid, {**decided, choice: writer})) is not None:
                return found
        return None

    def _available(self, choice: int, used: set[int]) -> tuple[int, ...]:
        """Return the writes that may be the source of a value that was read, the likeliest first.

        For a register, these are all of its candidates. For a list such as [5 5], each 5
        needs its own append, so the appends that are already taken (``used``) are left out. If all
        are taken, return only the likeliest.
        """
        writers = self.candidates_of_choice[choice]
        if not self.is_list_append:
            return writers
        return tuple(writer for writer in writers if writer not in used) or writers[:1]

    def resolve(self, decided: Decisions) -> TxnColumns:
        """Return a copy of the history in which each ambiguous read saw the write chosen for it.

        Writes of equal values get distinct version numbers. Reads without a decision in ``decided``
        are left out, and so are deletes that may be idle.
        """
        copy = _ResolvedCopy(self, decided)
        copy.apply_decisions_on_reads()
        copy.drop_steps_of_idle_deletes()
        copy.turn_idle_deletes_into_reads()
        return copy.to_columns()


class _ResolvedCopy:
    """The copy of a history that ``Ambiguity.resolve`` builds, one method after the other.

    Its versions are numbered anew: the n-th write of the history writes version n.  A value that
    nobody wrote gets its old version plus the number of writes.
    """

    def __init__(self, ambiguity: Ambiguity, decided: Decisions) -> None:
        self._ambiguity = ambiguity
        self._decided = decided
        self._columns = columns = ambiguity.columns
        step_count = len(columns.f)

        self._all_writes = np.flatnonzero(columns.f == WRITE)
        self._version_of_write = np.full(step_count, NO_VERSION, dtype=np.int32)
        self._version_of_write[self._all_writes] = np.arange(len(self._all_writes))

        self._f = columns.f.copy()
        self._outcome = columns.outcome.copy()
        self._is_kept = np.ones(step_count, dtype=np.bool_)
        """For each step, whether the copy has it."""
        self._seen = self._new_version_of_old()[columns.seen]
        """As ``TxnColumns.seen``, but an item is ``INITIAL_STATE`` if its read saw no write."""
        self._step_of_seen = np.repeat(np.arange(step_count), np.diff(columns.seen_offset))

    def _new_version_of_old(self) -> Int32s:
        writer = self._ambiguity.writer
        versions = np.arange(len(self._columns.values), dtype=np.int32) + len(self._all_writes)
        is_written = writer >= 0
        versions[is_written] = self._version_of_write[writer[is_written]]
        return versions

    def apply_decisions_on_reads(self) -> None:
        """Let each ambiguous read see the write that was chosen for it, or else leave it out."""
        ambiguity = self._ambiguity
        decision_of_choice = np.full(len(ambiguity.candidates_of_choice), _UNDECIDED)
        decision_of_choice[list(self._decided)] = list(self._decided.values())
        decision = decision_of_choice[ambiguity.choice_of_observation]

        is_undecided = decision == _UNDECIDED
        names_write = ~is_undecided & (decision != INITIAL_WRITER)
        versions = np.full(len(decision), INITIAL_STATE)
        versions[names_write] = self._version_of_write[decision[names_write]]
        self._seen[ambiguity.seen_index] = versions
        self._is_kept[ambiguity.step_of_observation[is_undecided]] = False

    def drop_steps_of_idle_deletes(self) -> None:
        """Leave out the steps that a delete governs, unless that delete certainly wrote."""
        governing_delete = self._ambiguity.governing_delete
        certain_writes = np.append(self._writes_seen_by_others(), self._deletes_decided_to_write())
        # If a write took effect, so did the delete that governs it, which may be that write itself.
        deletes_that_wrote = governing_delete[certain_writes]
        is_ungoverned = governing_delete == _NO_DELETE
        self._is_kept &= is_ungoverned | np.isin(governing_delete, deletes_that_wrote)

    def _writes_seen_by_others(self) -> Int64s:
        """Return the writes that a remaining read of another transaction saw."""
        txn_of = self._ambiguity.txn_of
        shows_a_write = self._shows_a_value() & (self._seen < len(self._all_writes))
        reads = self._step_of_seen[shows_a_write]
        writes = self._all_writes[self._seen[shows_a_write]]
        seen_by_others: Int64s = writes[txn_of[reads] != txn_of[writes]]
        return seen_by_others

    def _deletes_decided_to_write(self) -> Int64s:
        """Return the deletes that wrote according to the decisions on blind deletes."""
        deletes = []
        for choice, delete in self._ambiguity.blind_delete_of_choice.items():
            decision = self._decided.get(choice)
            if decision == DELETE_WROTE:
                deletes.append(delete)
            elif decision is not None and decision != INITIAL_WRITER:
                deletes.append(decision)  # It found the nil of this other delete, which so wrote.
        return np.array(deletes, dtype=np.int64)

    def turn_idle_deletes_into_reads(self) -> None:
        """Put back each blind delete that was decided to be idle, as a read of the nil it found."""
        columns = self._columns
        for choice, delete in self._ambiguity.blind_delete_of_choice.items():
            source = self._decided.get(choice)
            if source is None or self._is_kept[delete]:
                continue

            txn = self._ambiguity.txn_of[delete]
            if self._outcome[txn] != OK:
                # Only an answered transaction can have reads.  The decision assumes that this one
                # ran, so we call it answered, and drop its own reads, whose answers nobody knows.
                steps = slice(columns.offset[txn], columns.offset[txn + 1])
                self._is_kept[steps] &= columns.f[steps] == WRITE
                self._outcome[txn] = OK

            self._is_kept[delete] = True
            self._f[delete] = READ
            found = INITIAL_STATE if source == INITIAL_WRITER else self._version_of_write[source]
            at = np.searchsorted(self._step_of_seen, delete)
            self._step_of_seen = np.insert(self._step_of_seen, at, delete)
            self._seen = np.insert(self._seen, at, found)

    def _shows_a_value(self) -> Bools:
        """Return, for each item of ``_seen``, whether it is a version that a remaining read saw."""
        shows: Bools = self._is_kept[self._step_of_seen] & (self._seen != INITIAL_STATE)
        return shows

    def to_columns(self) -> TxnColumns:
        columns, kept = self._columns, self._is_kept
        shows_a_value = self._shows_a_value()
        seen_count = np.bincount(self._step_of_seen[shows_a_value], minlength=len(kept))
        argument = np.where(self._f == WRITE, self._version_of_write, np.int32(NO_VERSION))
        written_values = (columns.values[old] for old in columns.argument[self._all_writes])
        return replace(
            columns,
            outcome=self._outcome,
            offset=np.concatenate([[0], np.cumsum(kept)])[columns.offset],
            f=self._f[kept],
            key=columns.key[kept],
            argument=argument[kept],
            seen=self._seen[shows_a_value],
            seen_offset=np.concatenate([[0], np.cumsum(seen_count[kept])]),
            version_key=np.concatenate([columns.key[self._all_writes], columns.version_key]),
            values=(*written_values, *columns.values),
            reset=np.full_like(columns.reset, NO_VERSION),
        )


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

    repeated_writes = _repeated_writes_by_completion(inferred)
    writes_of_version: dict[int, list[int]] = {}
    for step in repeated_writes.tolist():
        writes_of_version.setdefault(int(columns.argument[step]), []).append(step)

    seen_index = np.flatnonzero(writes.repeated[columns.seen])
    reads = np.repeat(np.arange(len(columns.f)), np.diff(columns.seen_offset))[seen_index]
    observations = zip(columns.seen[seen_index].tolist(), reads.tolist(), strict=True)
    find_choices = _list_choices if is_list_append else _register_choices
    choice_of_observation, candidates = find_choices(inferred, observations, writes_of_version)
    for choice in choice_of_observation[np.isin(reads, final_reads)].tolist():
        real_writes = tuple(write for write in candidates[choice] if write != INITIAL_WRITER)
        candidates[choice] = real_writes or candidates[choice]

    # Each blind delete is one more choice: it was a write, or it found the nil of some source.
    governing_delete = np.full(len(columns.f), _NO_DELETE, dtype=np.int64)
    blind_delete_of_choice: dict[int, int] = {}
    deletes = () if is_list_append else _maybe_idle_deletes(inferred, repeated_writes)
    for delete, steps, is_blind in deletes:
        governing_delete[steps] = delete
        if not is_blind:
            continue
        sources: tuple[int, ...] = ()
        if not is_serial:
            nil = columns.argument[delete]
            sources = _writes_of_other_txns(
                columns, writes.txn_of, delete, writes_of_version[nil], nil
            )
        blind_delete_of_choice[len(candidates)] = delete
        candidates.append((DELETE_WROTE, *sources))

    most_equal_writes = max(map(len, writes_of_version.values()), default=0)
    return Ambiguity(
        columns=columns,
        writer=writes.writer,
        seen_index=seen_index,
        step_of_observation=reads,
        choice_of_observation=choice_of_observation,
        candidates_of_choice=tuple(candidates),
        is_complete=most_equal_writes <= 2 * _CANDIDATES_PER_SIDE_MAX,
        is_list_append=is_list_append,
        txn_of=writes.txn_of,
        governing_delete=governing_delete,
        blind_delete_of_choice=blind_delete_of_choice,
    )


def _repeated_writes_by_completion(inferred: Inferred) -> Int64s:
    """Return the writes of the repeated versions, in the order in which they completed."""
    columns, writes = inferred.columns, inferred.writes
    steps = np.flatnonzero((columns.f == WRITE) & (writes.repeated[columns.argument] == 1))
    completed_ns = columns.completed[writes.txn_of[steps]]
    return steps[np.argsort(completed_ns, kind="stable")]


class _Choices(NamedTuple):
    """The choice of each observation, and the candidates of each choice."""

    of_observation: Int64s
    candidates: list[tuple[int, ...]]


def _register_choices(
    inferred: Inferred,
    observations: Iterable[tuple[int, int]],
    writes_of_version: Mapping[int, list[int]],
) -> _Choices:
    """Return a choice for each of the ``observations``, which are pairs (version, read)."""
    columns, txn_of = inferred.columns, inferred.writes.txn_of
    candidates = [
        _candidates_for_read(columns, txn_of, read, writes_of_version[version])
        for version, read in observations
    ]
    return _Choices(np.arange(len(candidates)), candidates)


def _list_choices(
    inferred: Inferred,
    observations: Iterable[tuple[int, int]],
    writes_of_version: Mapping[int, list[int]],
) -> _Choices:
    """Return a choice for the first copy of a version in any list, one for the second, etc."""
    copies_seen = Counter[tuple[int, int]]()
    choice_of_copy: dict[tuple[int, int], int] = {}
    choices = []
    for version, read in observations:
        nth = copies_seen[version, read]
        copies_seen[version, read] += 1
        choices.append(choice_of_copy.setdefault((version, nth), len(choice_of_copy)))

    columns, txn_of = inferred.columns, inferred.writes.txn_of
    candidates = [
        _candidates_for_copy(columns, txn_of, nth, writes_of_version[version])
        for version, nth in choice_of_copy
    ]
    return _Choices(np.array(choices, dtype=np.int64), candidates)


class _Delete(NamedTuple):
    """A delete that may be idle, and the ``steps`` of its transaction that then do not count."""

    micro_op: int
    steps: list[int]
    is_blind: bool


def _maybe_idle_deletes(inferred: Inferred, repeated_writes: Int64s) -> Iterator[_Delete]:
    """Yield the deletes among ``repeated_writes`` that may have found no row."""
    columns, writes = inferred.columns, inferred.writes
    for delete in repeated_writes[writes.final[repeated_writes] == 1].tolist():
        txn, key = writes.txn_of[delete], columns.key[delete]
        if columns.values[columns.argument[delete]] is not None or columns.outcome[txn] == FAILED:
            continue

        of_txn = range(columns.offset[txn], columns.offset[txn + 1])
        on_key = [step for step in of_txn if columns.key[step] == key]
        first_write = next(at for at, step in enumerate(on_key) if columns.f[step] == WRITE)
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


def _candidates_for_copy(
    columns: TxnColumns, txn_of: Int32s, nth: int, equal_writes: list[int]
) -> tuple[int, ...]:
    """Return the appends that may have put the ``nth`` copy of a repeated value into a list.

    ``equal_writes`` has all appends of that value.  If they completed in the order a, b, c, the
    second copy is likeliest b's, then a's, then c's.  Failed appends count as the latest.
    """
    appends = np.array(equal_writes)
    failed_last = appends[np.argsort(columns.outcome[txn_of[appends]] == FAILED, kind="stable")]
    distance_from_nth = np.abs(np.arange(len(equal_writes)) - nth)
    nearest = np.argsort(distance_from_nth, kind="stable")
    return tuple(failed_last[nearest[: 2 * _CANDIDATES_PER_SIDE_MAX]].tolist())


def _candidates_for_read(
    columns: TxnColumns, txn_of: Int32s, read: int, equal_writes: list[int]
) -> tuple[int, ...]:
    """Return the writes that a read may have seen, the likeliest first.

    If the reader's own transaction wrote the value earlier, that write is the only candidate.
    Otherwise the likeliest write is the one that completed closest in time to the read, before or
    after.
    """
    for step in reversed(range(int(columns.offset[txn_of[read]]), read)):
        if columns.argument[step] == columns.argument[equal_writes[0]]:
            return (step,)
    sources = _writes_of_other_txns(
        columns, txn_of, read, equal_writes, columns.argument[equal_writes[0]]
    )
    # If only impossible writes are left, the check must see one of them to report the read.
    return sources or tuple(equal_writes[:1])


def _writes_of_other_txns(
    columns: TxnColumns, txn_of: Int32s, step: int, equal_writes: list[int], version: int
) -> tuple[int, ...]:
    """Return the writes in which ``step`` may have found ``version``, the likeliest first.

    ``equal_writes`` has all writes of that version, in the order in which they completed.  The
    result includes ``INITIAL_WRITER`` if the key began with this value.
    """
    own = txn_of[step]
    ended_ns = int(columns.completed[own])
    if len(equal_writes) > 2 * _CANDIDATES_PER_SIDE_MAX:
        near = bisect(
            equal_writes, ended_ns, key=lambda write: int(columns.completed[txn_of[write]])
        )
        equal_writes = equal_writes[
            max(near - _CANDIDATES_PER_SIDE_MAX, 0) : near + _CANDIDATES_PER_SIDE_MAX
        ]

    others = [write for write in equal_writes if txn_of[write] != own]
    candidates = [write for write in others if columns.outcome[txn_of[write]] != FAILED] or others
    candidates.sort(key=lambda write: abs(int(columns.completed[txn_of[write]]) - ended_ns))
    # ``reset`` has, for each key, the version that equals its initial value, if one was written.
    if columns.reset[columns.key[step]] == version:
        candidates.append(INITIAL_WRITER)

    # Reading a dirty write is an anomaly by itself, so those are tried last.
    return tuple(
        sorted(
            candidates,
            key=lambda write: write != INITIAL_WRITER and _is_dirty(columns, txn_of, write),
        )
    )


def _is_dirty(columns: TxnColumns, txn_of: Int32s, write: int) -> bool:
    """Return whether ``write`` failed, or was not its transaction's last write to the key."""
    later = range(write + 1, columns.offset[txn_of[write] + 1])
    return columns.outcome[txn_of[write]] == FAILED or any(
        columns.f[step] == WRITE and columns.key[step] == columns.key[write] for step in later
    )
