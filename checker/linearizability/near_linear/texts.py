"""Decide whether a *text* is linearizable: a string with the calls write, append and read.

If no string was written or appended twice, a read reveals which value each append extended. The
append then acts like a compare-and-set from the old string to the new one, so the algorithm in
``registers.py`` applies. An append that no read shows is treated as a write that nobody read.

Example: "a" is written, then "b" and "c" are appended at the same time, and later reads answer
"ab" and "ac". Both appends replaced "a", but only one of them can have done so.

If several sequences of writes and appends give the same string, the algorithm *guesses* that the
read saw the latest of them. A linearization that it finds in this way is a real one. But if it
finds none, the guess may have been wrong. It then reports only stale reads, and leaves the rest to
a search.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import chain
from operator import attrgetter
from typing import Final

from msgspec import Struct

from hearsay.checker.linearizability.answer import Linearizable, Undecided
from hearsay.checker.linearizability.near_linear.base import (
    UNSUPPORTED,
    Decision,
    PatternCounterexample,
    completion,
    counterexample_of,
    invocation,
)
from hearsay.checker.linearizability.near_linear.registers import Access, RegisterHistory
from hearsay.checker.models.text import text_of
from hearsay.histories.calls.call import Append, Ok, Read, Value, Write
from hearsay.histories.op import Op

_AMBIGUOUS: Final = Undecided(reason="several sequences of writes and appends fit the same read")
_UNWRITTEN: Final = "no sequence of the writes and appends produces the text that was read"
_DIVERGED: Final = "a string was appended only once, but reads show it after two different prefixes"
_STALE: Final = "the read misses an earlier, completed update that nothing had overwritten"

_INITIAL: Final = -1
"""Stands for the initial text where the index of a write or append is expected."""


class _Observation(Struct, gc=False):
    """A ``read`` shows an appended string, which ends at the position ``end`` of its answer."""

    read: Op
    end: int


def decide_text(ops: Sequence[Op], initial: str) -> Decision:
    """Decide whether the operations on a text are linearizable.

    Correctness: If a read shows an appended piece, the prefix before that piece is the value that
    the append extended. So the append acts like a compare-and-set from that prefix. An append that
    no read shows either never happened, or was overwritten before the next read. So it acts like a
    write of a value that nobody read. The register's values are the indices of the ops that
    produced them, so equal texts stay apart.

    Cost: O(n log n), and the length of all texts that were read.
    """
    strings: dict[int, str] = {}
    for op in ops:
        string: Value = None
        if type(op.call) is Write:
            string = op.call.value
        elif type(op.call) is Append:
            string = op.call.element
        elif type(op.call) is Read:
            if not isinstance(op.outcome, Ok):
                continue
            string = text_of(op.outcome)
        if not isinstance(string, str):
            return UNSUPPORTED
        strings[op.index] = string
    return _TextHistory([op for op in ops if op.index in strings], strings, initial).decide()


class _TextHistory:
    """The operations on one text, and the writes and appends that produced each read's answer.

    A prefix is passed as ``text, end``, because copying every prefix would take quadratic time.
    """

    def __init__(self, ops: Sequence[Op], strings: Mapping[int, str], initial: str) -> None:
        self._ops = {op.index: op for op in ops}
        self._strings = strings
        """Maps the index of an op to the string that it wrote, appended or read."""
        self._initial = initial
        self._reads = [op for op in ops if type(op.call) is Read]
        self._updates = [op for op in ops if type(op.call) is not Read]
        self._writes: dict[str, list[Op]] = {}
        self._appends: dict[str, list[Op]] = {}
        for op in self._updates:
            by_string = self._writes if type(op.call) is Write else self._appends
            by_string.setdefault(strings[op.index], []).append(op)
        self._write_lengths = set(map(len, self._writes))
        self._append_lengths = sorted(set(map(len, self._appends)))
        self._source: dict[int, int] = {}
        """Maps a read, or an append that a read shows, to the op whose result it found."""
        self._first_observation: dict[int, _Observation] = {}
        """Maps an append to the first read that shows it."""
        self._has_guessed = False

    def decide(self) -> Decision:
        if not self._may_have_invisible_append():
            answer = self._decide_as_register()
            if isinstance(answer, Linearizable) or not self._has_guessed:
                return answer
        return self._find_stale_read() or _AMBIGUOUS

    def _may_have_invisible_append(self) -> bool:
        """Return whether an append is empty, or may produce the initial text again."""
        return any(map(self._initial.endswith, self._appends))

    def _decide_as_register(self) -> Decision:
        for read in self._reads:
            if violation := self._record_sources_of(read):
                return violation
        accesses = [
            Access(op, self._source.get(index), None if type(op.call) is Read else index)
            for index, op in self._ops.items()
        ]
        answer = RegisterHistory(accesses, _INITIAL).decide()
        if not isinstance(answer, PatternCounterexample):
            return answer
        # Only the reads show which text each append extended.
        reads = [
            self._first_observation[op.index].read
            for op in answer.evidence
            if op.index in self._first_observation
        ]
        context = self._with_sources([*answer.evidence, *reads])
        return counterexample_of(answer.culprits, answer.hint, context)

    def _record_sources_of(self, read: Op) -> PatternCounterexample | None:
        """Record which write and appends produced the answer of ``read``, from the last one back.

        Return a counterexample if nothing can produce it, or if it contradicts another read.
        """
        text = self._strings[read.index]
        consumer, end = read.index, len(text)
        producible: dict[int, bool] = {}
        while (source := self._choose_producer(read, end, producible)) is not None:
            self._source[consumer] = source
            if source == _INITIAL or type(self._ops[source].call) is Write:
                return None
            if source in self._first_observation:
                if self._has_produced(source, text, end):
                    return None
                culprits = [self._first_observation[source].read, read]
                context = [*self._with_sources(culprits), *self._parts_of(read)]
                return counterexample_of(culprits, _DIVERGED, context)
            self._first_observation[source] = _Observation(read, end)
            consumer, end = source, end - len(self._strings[source])
        return counterexample_of([read], _UNWRITTEN, self._with_sources([read]))

    def _choose_producer(self, read: Op, end: int, producible: dict[int, bool]) -> int | None:
        """Return the index of an op whose result can be this prefix of the answer of ``read``."""
        text = self._strings[read.index]
        is_initial, writes = self._is_initial(text, end), self._writes_of(text, end)
        pieces = self._last_pieces(text, end)
        is_ambiguous = is_initial or len(writes) > 0 or len(pieces) > 1
        if is_ambiguous:
            # "5,12," ends with "2," as well as with "12,", but nothing can produce "5,1".
            pieces = [
                piece for piece in pieces if self._is_producible(text, end - len(piece), producible)
            ]
        # There is one group of candidates for each string that was written or appended.
        groups = [ops for ops in (writes, *map(self._appends.get, pieces)) if ops]
        if not groups:
            return _INITIAL if is_initial else None
        has_one_candidate = not is_initial and len(groups) == 1 and len(groups[0]) == 1
        if has_one_candidate:
            return groups[0][0].index

        self._has_guessed = True
        if guess := _last_begun_by(read.completed, groups):
            return guess.index
        return _INITIAL if is_initial else None

    def _is_initial(self, text: str, end: int) -> bool:
        return end == len(self._initial) and text.startswith(self._initial)

    def _writes_of(self, text: str, end: int) -> Sequence[Op]:
        return self._writes.get(text[:end], ()) if end in self._write_lengths else ()

    def _last_pieces(self, text: str, end: int) -> list[str]:
        """Return the appended strings with which the prefix ends."""
        return [
            piece
            for size in self._append_lengths
            if size <= end and (piece := text[end - size : end]) in self._appends
        ]

    def _has_produced(self, append: int, text: str, end: int) -> bool:
        """Return whether a read has shown that the prefix is the result of this append."""
        if append not in self._first_observation:
            return False
        observation = self._first_observation[append]
        return observation.end == end and self._strings[observation.read.index].startswith(
            text[:end]
        )

    def _is_producible(self, text: str, end: int, producible: dict[int, bool]) -> bool:
        """Return whether zero or more appends turn the initial or a written text into the prefix.

        ``producible`` keeps the answers for the prefixes of ``text``, by their lengths.
        """
        pending = [end]  # This is a depth-first search of ever shorter prefixes, with a stack.
        while end not in producible:
            top = pending[-1]
            pieces = self._last_pieces(text, top)
            shorter = [top - len(piece) for piece in pieces]
            if any(map(producible.get, shorter)) or self._is_known_text(text, top, pieces):
                producible[pending.pop()] = True
            elif unknown := [length for length in shorter if length not in producible]:
                pending.append(unknown[-1])
            else:
                producible[pending.pop()] = False
        return producible[end]

    def _is_known_text(self, text: str, end: int, last_pieces: Iterable[str]) -> bool:
        """Return whether the prefix is the initial text, a written one, or an append's result."""
        if self._is_initial(text, end) or self._writes_of(text, end):
            return True
        appends = (self._appends[piece][0] for piece in last_pieces)
        return any(self._has_produced(append.index, text, end) for append in appends)

    def _with_sources(self, ops: Iterable[Op]) -> Iterable[Op]:
        """Return ``ops``, and the updates that are known to have produced what they found."""
        found: dict[int, Op] = {}
        for op in ops:
            index = op.index
            while index != _INITIAL and index not in found:
                found[index] = self._ops[index]
                index = self._source.get(index, _INITIAL)
        return found.values()

    def _parts_of(self, read: Op) -> list[Op]:
        """Return the updates that may have contributed to the answer of ``read``."""
        text = self._strings[read.index]
        pieces = {piece for end in range(len(text) + 1) for piece in self._last_pieces(text, end)}
        appends = [op for piece in pieces for op in self._appends[piece]]
        return [*chain(*self._writes_of_prefixes(text)), *appends]

    def _writes_of_prefixes(self, text: str) -> list[Sequence[Op]]:
        """Return the writes of each string with which ``text`` begins."""
        return [self._writes_of(text, end) for end in self._write_lengths if end <= len(text)]

    def _find_stale_read(self) -> PatternCounterexample | None:
        """Return a counterexample if a read misses the last write or append before it, else None.

        The miss is legal if another write may have overwritten the missed op, and the read's
        answer begins with the value of that write.
        """
        ending = deque(sorted(self._updates, key=completion))
        newest: Op | None = None  # Of the updates that ended before the read, the last to begin.
        for read in self._reads:
            while ending and ending[0].completed < read.invoked:
                update = ending.popleft()
                if newest is None or update.index > newest.index:
                    newest = update
            text = self._strings[read.index]
            if newest is None or self._strings[newest.index] in text:
                continue

            overwriters = (
                op
                for ops in self._writes_of_prefixes(text)
                for op in _begun_by(read.completed, ops)
            )
            if all(write.completed < newest.invoked for write in overwriters):
                parts = (op for op in self._parts_of(read) if op.invoked <= read.completed)
                return counterexample_of([read, newest], _STALE, parts)
        return None


def _last_begun_by(moment: int, groups: Iterable[Sequence[Op]]) -> Op | None:
    """Return the op that began last by ``moment``; each group is in order of invocation."""
    last_of_groups = (next(_begun_by(moment, ops), None) for ops in groups)
    return max(filter(None, last_of_groups), key=attrgetter("invoked", "index"), default=None)


def _begun_by(moment: int, ops: Sequence[Op]) -> Iterator[Op]:
    """Yield the ops that had begun by ``moment``, the latest first."""
    return (ops[at] for at in reversed(range(bisect_right(ops, moment, key=invocation))))
