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

from bisect import bisect
from collections.abc import Iterator
from dataclasses import replace
from typing import Final, NamedTuple

import numpy as np

from hearsay.checker.linearizability.answer import Answer, Linearizable, Undecided
from hearsay.checker.linearizability.near_linear import registers
from hearsay.checker.linearizability.near_linear.base import (
    FAILED,
    MIN_TIME,
    OK,
    PatternCounterexample,
    Rows,
    counterexample_of,
)
from hearsay.histories.call import Scalar, Value
from hearsay.histories.columns import FUNCTIONS, NO_VALUE

_READ, _WRITE, _APPEND = range(3)

_AMBIGUOUS: Final = Undecided(reason="several sequences of writes and appends fit the same read")
_UNSUPPORTED: Final = Undecided(reason="a call is not a read, write or append of a string")
_UNWRITTEN: Final = "no sequence of the writes and appends produces the text that was read"
_DIVERGED: Final = "a string was appended only once, but reads show it after two different prefixes"
_STALE: Final = "the read misses an earlier, completed update that nothing had overwritten"

_INITIAL: Final = -1
"""Stands for the initial text where the index of a write or append is expected."""


class _Calls(NamedTuple):
    """Lists with one entry per op: its kind of call, its outcome, its string, and its times.

    ``value`` has the string that the op wrote, appended or read, as an index into ``Rows.values``.
    """

    kind: list[int]
    outcome: list[int]
    value: list[int]
    invoked: list[int]
    completed: list[int]


def decide_keys(rows: Rows, initial: Scalar = None) -> list[Answer[PatternCounterexample]]:
    """Decide whether the operations on the text of each key are linearizable.

    Correctness: If a read shows an appended piece, the prefix before that piece is the value that
    the append extended. So the append acts like a compare-and-set from that prefix, and
    ``registers.decide_keys`` applies. An append that no read shows either never happened, or was
    overwritten before the next read. So it acts like a write of a value that nobody read. The
    register's values are the indices of the ops that produced them, so equal texts stay apart.

    Cost: O(n log n), and the length of all distinct texts that were read.
    """
    initial_text = str(initial or "")
    numbers: dict[Value, int] = {}
    names = ("f", "argument", "expected", "result")
    as_register = {name: np.full(rows.row.size, NO_VALUE, dtype=np.int64) for name in names}
    as_register["f"][:] = FUNCTIONS.index("read")
    kind = rows.kinds("read", "write", "append")
    value_ids = np.where(kind == _READ, rows.result, rows.argument)
    columns = (kind, rows.outcome, value_ids, rows.invoked, rows.completed)
    calls_by_row = _Calls(*(column.tolist() for column in columns))
    keys = [_KeyHistory(rows, calls_by_row, key, initial_text) for key in range(rows.key_count)]
    problems = [calls.derive_reads() for calls in keys]
    for calls, problem in zip(keys, problems, strict=True):
        for row, function, *values in calls.as_register_ops() if problem is None else ():
            as_register["f"][row] = FUNCTIONS.index(function)
            for name, value in zip(names[1:], values, strict=True):
                if value is not None:
                    as_register[name][row] = numbers.setdefault(value, len(numbers))
    answers = registers.decide_keys(replace(rows, values=tuple(numbers), **as_register), _INITIAL)
    return [
        calls.conclude(problem, answer)
        for calls, problem, answer in zip(keys, problems, answers, strict=True)
    ]


class _KeyHistory:
    """The operations on one key, and the writes and appends that produced each read's answer."""

    def __init__(self, rows: Rows, calls: _Calls, key: int, initial: str) -> None:
        self._initial = initial
        self._kind, self._outcome, value_ids, self._invoked, self._completed = calls
        self._rows = [row for row in range(*rows.span(key)) if self._outcome[row] != FAILED]
        values = {row: rows.values[value_ids[row]] for row in self._rows if value_ids[row] >= 0}
        self._text = {row: "" if value is None else value for row, value in values.items()}
        self._writers: tuple[dict[Value, list[int]], ...] = ({}, {}, {})
        for row in self._rows:
            self._writers[self._kind[row]].setdefault(self._text.get(row), []).append(row)
        self._lengths = sorted({len(str(text)) for text in self._writers[_APPEND] if text})
        self._producers: dict[str, list[int]] = {}
        """The ops that may have produced each text, as far as reads were derived."""
        self._source: dict[int, int] = {}
        """Maps a read, or an append that a read shows, to the op whose result it found."""
        self._shown: dict[int, tuple[str, int]] = {}
        """Maps a write or append to the text that it produced, and the first read that shows so."""
        self._possible: dict[str, bool] = {}
        self._is_ambiguous = False

    def derive_reads(self) -> Answer[PatternCounterexample] | None:
        """Explain each read's answer as one write followed by appends; return None on success."""
        if any(self._kind[row] < 0 for row in self._rows) or not all(
            isinstance(text, str) for text in self._text.values()
        ):
            return _UNSUPPORTED
        if any(self._initial.endswith(str(piece)) for piece in self._writers[_APPEND]):
            self._is_ambiguous = True  # An append is empty, or may produce the initial text again.
            return _AMBIGUOUS
        for row in self._rows:
            if self._kind[row] == _READ and self._outcome[row] == OK:
                problem = self._derive(row)
                if problem is not None:
                    return problem
        return None

    def conclude(
        self, problem: Answer[PatternCounterexample] | None, answer: Answer[PatternCounterexample]
    ) -> Answer[PatternCounterexample]:
        """Return the key's verdict, from that of ``derive_reads`` and that of the register."""
        if problem is None and isinstance(answer, Linearizable):
            return answer
        if self._is_ambiguous:
            return self._stale_read() or _AMBIGUOUS
        if problem is None and isinstance(answer, PatternCounterexample):
            return self._add_reads(answer)
        return problem or answer

    def _derive(self, reader: int) -> PatternCounterexample | None:
        """Record which write and appends produced the answer of ``reader``, from the last one back.

        Return a counterexample if nothing can produce it, or if it contradicts another read.
        """
        later, text = reader, str(self._text[reader])
        while producers := self._producers_of(text):
            # Rows are in the order of invocation, so this is the latest that began in time.
            begun = bisect(producers, self._completed[reader], key=self._invoked_at)
            row = producers[max(begun - 1, 0)]
            self._is_ambiguous |= len(producers) > 1
            self._source[later] = row
            if row == _INITIAL:
                return None
            if row in self._shown:
                other_text, other_reader = self._shown[row]
                if other_text == text:
                    return None
                evidence = self._source_rows(reader) | self._source_rows(other_reader)
                return counterexample_of(evidence, [other_reader, reader], _DIVERGED)
            self._shown[row] = (text, reader)
            if self._kind[row] == _WRITE:
                return None
            later, text = row, text.removesuffix(str(self._text[row]))
        return counterexample_of(self._source_rows(reader), [reader], _UNWRITTEN)

    def _invoked_at(self, row: int) -> int:
        return MIN_TIME if row == _INITIAL else self._invoked[row]

    def _producers_of(self, text: str) -> list[int]:
        """Return the writes and appends that can have ``text`` as their result, ascending."""
        if text not in self._producers:
            starts = [_INITIAL] if text == self._initial else []
            starts += self._writers[_WRITE].get(text, ())
            suffixes = self._appended_suffixes(text)
            if len(starts) + len(suffixes) > 1:
                # "5,12," ends with "2," as well as with "12,", but nothing can produce "5,1".
                suffixes = [it for it in suffixes if self._is_possible(text.removesuffix(it))]
            appends = (row for suffix in suffixes for row in self._writers[_APPEND][suffix])
            self._producers[text] = sorted((*starts, *appends))
        return self._producers[text]

    def _appended_suffixes(self, text: str) -> list[str]:
        """Return the suffixes of ``text`` that some op appended."""
        suffixes = (text[-size:] for size in self._lengths if size <= len(text))
        return [suffix for suffix in suffixes if suffix in self._writers[_APPEND]]

    def _is_possible(self, text: str) -> bool:
        """Return whether zero or more appends turn the initial or a written value into ``text``."""
        possible = self._possible
        pending = [text]
        while text not in possible:
            top = pending[-1]
            prefixes = [top[: -len(suffix)] for suffix in self._appended_suffixes(top)]
            if unknown := [prefix for prefix in prefixes if prefix not in possible]:
                pending += unknown
            else:
                is_start = top == self._initial or top in self._writers[_WRITE]
                possible[pending.pop()] = is_start or any(possible[prefix] for prefix in prefixes)
        return possible[text]

    def _stale_read(self) -> PatternCounterexample | None:
        """Return a counterexample if a read misses the last write or append before it, else None.

        The miss is excused if another write may have overwritten the missed op, and the read's
        answer begins with the value of that write.
        """
        invoked, ended = self._invoked, self._completed
        writes = [row for row in self._rows if self._kind[row] == _WRITE]
        answered = [row for row in self._rows if self._outcome[row] == OK]
        changes = [row for row in answered if self._kind[row] != _READ]
        changes.sort(key=ended.__getitem__, reverse=True)
        newest = -1
        for read in (row for row in answered if self._kind[row] == _READ):
            while changes and ended[changes[-1]] < invoked[read]:
                newest = max(newest, changes.pop())  # Rows are in the order of invocation.
            text, piece = str(self._text[read]), str(self._text.get(newest, ""))
            if piece in text:
                continue
            begun = bisect(writes, ended[read], key=invoked.__getitem__)
            earlier = (writes[at] for at in reversed(range(begun)))
            starts = (write for write in earlier if text.startswith(str(self._text[write])))
            if all(ended[write] < invoked[newest] for write in starts):
                writers = (row for row in self._rows if self._kind[row] != _READ)
                parts = {
                    r for r in writers if invoked[r] <= ended[read] and str(self._text[r]) in text
                }
                return counterexample_of(parts, [read, newest], _STALE)
        return None

    def _source_rows(self, reader: int) -> set[int]:
        """Return the write and the appends whose values concatenate to the answer of ``reader``.

        Only those that ``_derive`` has identified so far are included.
        """
        rows = set()
        text = str(self._text[reader])
        while (producers := self._producers.get(text)) and (row := producers[0]) != _INITIAL:
            rows.add(row)
            if self._kind[row] == _WRITE:
                break
            text = text.removesuffix(str(self._text[row]))
        return rows

    def _add_reads(self, counterexample: PatternCounterexample) -> PatternCounterexample:
        """Add to ``counterexample`` the reads that show which string each append extended."""
        evidence = set(counterexample.evidence)
        for row in counterexample.evidence:
            if self._kind[row] == _APPEND and row in self._shown:
                _, reader = self._shown[row]
                evidence |= {reader, *self._source_rows(reader)}
        return counterexample_of(evidence, counterexample.culprits, counterexample.hint)

    def as_register_ops(self) -> Iterator[tuple[int, str, int | None, int | None, int | None]]:
        """Yield each op as a register op: (index, function, argument, cas's old value, result)."""
        for row in self._rows:
            source = self._source.get(row)
            if self._kind[row] == _READ:
                yield row, "read", None, None, source
            elif source is None:  # It is a write, or an append that no read shows.
                yield row, "write", row, None, None
            else:
                yield row, "cas", row, source, source if self._outcome[row] == OK else None
