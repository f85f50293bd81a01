"""Decide whether a *text* is linearizable: a string with the calls write, append and read.

If no string was written or appended twice, a read reveals which value each append extended. The
append then acts like a compare-and-set from the old string to the new one, so the algorithm in
``registers.py`` applies. An append that no read shows is treated as a write that nobody read.

Example: "a" is written, then "b" and "c" are appended at the same time, and later reads answer
"ab" and "ac". Both appends replaced "a", but only one of them can have done so.

If several sequences of writes and appends give the same string, only stale reads are found here;
the rest is left to a search.
"""

from __future__ import annotations

from bisect import bisect
from collections.abc import Iterator
from dataclasses import replace
from typing import Final, NamedTuple

import numpy as np

from hearsay.checker.linearizability.answer import Answer, Undecided
from hearsay.checker.linearizability.near_linear import registers
from hearsay.checker.linearizability.near_linear.base import (
    FAILED,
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

_MANY_WRITERS: Final = -1
"""A marker used instead of an op's index when several ops could have supplied a piece of text.

It marks a piece that was written or appended twice, and the empty string, which fits anywhere.
"""


class _Derivation(NamedTuple):
    """One step in the making of a string that was read, such as appending "b" to "a".

    ``row`` is the index of the write or append. ``before`` is the string that it extended ("a"), or
    None for a write. ``reader`` is the index of a read that reveals this step, say by returning
    "ab" or "abc".
    """

    row: int
    before: str | None
    reader: int


class _Calls(NamedTuple):
    """Three lists with one entry per op: its kind of call, its outcome, and its string.

    ``value`` has the string that the op wrote, appended or read, as an index into ``Rows.values``.
    """

    kind: list[int]
    outcome: list[int]
    value: list[int]


def decide_keys(rows: Rows, initial: Scalar = None) -> list[Answer[PatternCounterexample]]:
    """Decide whether the operations on the text of each key are linearizable.

    The algorithm requires that only one sequence of writes and appends can produce each read's
    answer.

    Correctness: If a read shows an appended piece, the prefix before that piece is the value that
    the append extended. So the append acts like a compare-and-set from that prefix, and
    ``registers.decide_keys`` applies. An append that no read shows either never happened, or was
    overwritten before the next read. So it acts like a write of a value that nobody read.

    Cost: O(n log n), and the length of all distinct texts that were read.
    """
    initial_text = str(initial or "")
    numbers: dict[Value, int] = {}
    names = ("f", "argument", "expected", "result")
    as_register = {name: np.full(rows.row.size, NO_VALUE, dtype=np.int64) for name in names}
    as_register["f"][:] = FUNCTIONS.index("read")
    decided: dict[int, Answer[PatternCounterexample]] = {}
    kind = rows.kinds("read", "write", "append")
    value_ids = np.where(kind == _READ, rows.result, rows.argument)
    calls_by_row = _Calls(kind.tolist(), rows.outcome.tolist(), value_ids.tolist())
    keys = [_KeyHistory(rows, calls_by_row, key, initial_text) for key in range(rows.key_count)]
    for key, calls in enumerate(keys):
        problem = calls.derive_reads()
        if problem is _AMBIGUOUS:
            problem = calls.stale_read(rows) or problem
        if problem is not None:
            decided[key] = problem
            continue
        for row, function, *values in calls.as_register_ops():
            as_register["f"][row] = FUNCTIONS.index(function)
            for name, value in zip(names[1:], values, strict=True):
                if value is not None:
                    as_register[name][row] = numbers.setdefault(value, len(numbers))
    answers = registers.decide_keys(
        replace(rows, values=tuple(numbers), **as_register), initial_text
    )
    return [
        decided.get(key)
        or (calls.add_reads(answer) if isinstance(answer, PatternCounterexample) else answer)
        for key, (calls, answer) in enumerate(zip(keys, answers, strict=True))
    ]


class _KeyHistory:
    """The operations on one key, and the writes and appends that produced each read's answer."""

    def __init__(self, rows: Rows, calls: _Calls, key: int, initial: str) -> None:
        self._initial = initial
        self._kind, self._outcome, value_ids = calls
        self._rows = [row for row in range(*rows.span(key)) if self._outcome[row] != FAILED]
        values = {row: rows.values[value_ids[row]] for row in self._rows if value_ids[row] >= 0}
        self._text = {row: "" if value is None else value for row, value in values.items()}
        self._writers: tuple[dict[Value, int], ...] = ({}, {}, {})
        for row in self._rows:
            writers = self._writers[self._kind[row]]
            text = self._text.get(row)
            writers[text] = _MANY_WRITERS if text in writers or text == "" else row
        self._lengths = sorted({len(str(text)) for text in self._writers[_APPEND] if text})
        self._derivations: dict[str, _Derivation] = {}
        self._text_after: dict[int, str] = {}
        self._possible: dict[str, bool] = {}

    def derive_reads(self) -> Answer[PatternCounterexample] | None:
        """Explain each read's answer as one write followed by appends; return None on success.

        Otherwise return the key's verdict: a ``PatternCounterexample``, or ``Undecided``.
        """
        if any(self._kind[row] < 0 for row in self._rows) or not all(
            isinstance(text, str) for text in self._text.values()
        ):
            return _UNSUPPORTED
        if any(self._initial.endswith(str(piece)) for piece in self._writers[_APPEND]):
            return _AMBIGUOUS  # An append is empty, or may produce the initial text again.
        for row in self._rows:
            if self._kind[row] == _READ and self._outcome[row] == OK:
                problem = self._derive(str(self._text[row]), row)
                if problem is not None:
                    return problem
        return None

    def _derive(self, text: str, reader: int) -> Answer[PatternCounterexample] | None:
        """Record which write and appends produced ``text``; ``reader`` is the index of its read.

        Return None on success, ``Undecided`` if the text can be composed in several ways, or a
        ``PatternCounterexample`` if no composition is consistent.
        """
        full_text = text
        while text != self._initial and text not in self._derivations:
            writer = self._writers[_WRITE].get(text)
            suffixes = self._appended_suffixes(text)
            if (writer is not None) + len(suffixes) > 1:
                # "5,12," ends with "2," as well as with "12,", but nothing can produce "5,1".
                suffixes = [
                    suffix for suffix in suffixes if self._is_possible(text[: -len(suffix)])
                ]
            if (writer is not None) + len(suffixes) > 1:
                return _AMBIGUOUS
            row = self._writers[_APPEND][suffixes[0]] if suffixes else writer
            if row == _MANY_WRITERS:
                return _AMBIGUOUS
            if row is None:
                return counterexample_of(self._source_rows(full_text), [reader], _UNWRITTEN)
            self._derivations[text] = _Derivation(
                row, text[: -len(suffixes[0])] if suffixes else None, reader
            )
            if suffixes:
                other = self._text_after.setdefault(row, text)
                if other != text:
                    readers = [self._derivations[other].reader, reader]
                    evidence = self._source_rows(full_text) | self._source_rows(
                        str(self._text[readers[0]])
                    )
                    return counterexample_of(evidence, readers, _DIVERGED)
                text = text[: -len(suffixes[0])]
        is_written = self._initial in self._writers[_WRITE]
        return _AMBIGUOUS if text == self._initial and is_written else None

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

    def stale_read(self, rows: Rows) -> PatternCounterexample | None:
        """Return a counterexample if a read misses the last write or append before it, else None.

        The miss is excused if another write may have overwritten the missed op, and the read's
        answer begins with the value of that write.
        """
        invoked = dict(zip(self._rows, rows.invoked[self._rows].tolist(), strict=True))
        ended = dict(zip(self._rows, rows.completed[self._rows].tolist(), strict=True))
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

    def _source_rows(self, text: str) -> set[int]:
        """Return the indices of the write and appends whose values concatenate to ``text``.

        Only those that ``_derive`` has identified so far are included.
        """
        rows = set()
        while text in self._derivations:
            derivation = self._derivations[text]
            rows.add(derivation.row)
            if derivation.before is None:
                break
            text = derivation.before
        return rows

    def add_reads(self, counterexample: PatternCounterexample) -> PatternCounterexample:
        """Add to ``counterexample`` the reads that show which string each append extended."""
        evidence = set(counterexample.evidence)
        for row in counterexample.evidence:
            if row in self._text_after:
                reader = self._derivations[self._text_after[row]].reader
                evidence |= {reader, *self._source_rows(str(self._text[reader]))}
        return counterexample_of(evidence, counterexample.culprits, counterexample.hint)

    def as_register_ops(self) -> Iterator[tuple[int, str, Value, Value, Value]]:
        """Yield each op as a register op: (index, function, argument, cas's old value, result)."""
        for row in self._rows:
            text = self._text.get(row)
            if self._kind[row] == _READ:
                yield row, "read", None, None, text
            elif self._kind[row] == _WRITE:
                yield row, "write", text, None, None
            elif row in self._text_after:
                after = self._text_after[row]
                before = self._derivations[after].before
                yield row, "cas", after, before, before if self._outcome[row] == OK else None
            else:
                # Nobody saw this text, so it gets a value that no other operation has.
                yield row, "write", (row,), None, None
