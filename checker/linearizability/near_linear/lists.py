"""Decide whether a list that is appended to and read whole is linearizable.

A list only grows, so every read is a prefix of the longest one. That gives the position of each
element that was seen, and thereby the order of the operations, which must not contradict real time.

Example: 1 is appended in [0, 1], 2 in [2, 3], and a read answers [2, 1]. So 2 was appended first,
although the append of 1 had ended before.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import numpy as np

from hearsay.checker.jit.decorators import jit
from hearsay.checker.linearizability.answer import Answer, Linearizable, Undecided
from hearsay.checker.linearizability.near_linear.base import (
    FAILED,
    OK,
    PatternCounterexample,
    Rows,
    counterexample_of,
    unique_indices,
)
from hearsay.histories.call import Scalar, Value
from hearsay.histories.columns import Int64s
from hearsay.histories.values import value_key

UNSEEN: Final = -1
INCOMPATIBLE: Final = -2
"""Markers in the result of ``list_positions``.

UNSEEN marks the append of an element that no read shows. INCOMPATIBLE marks a read that is not a
prefix of the longest list read.
"""

_CALLS: Final = ("append", "read")
_APPEND, _READ = range(2)

_VALID, _AMBIGUOUS, _UNSUPPORTED, _UNWRITTEN, _DIVERGED, _WRONG_ORDER, _LOST = range(7)
_REASONS: Final = {
    _AMBIGUOUS: "cannot tell which append a read saw: several calls appended the same element",
    _UNSUPPORTED: "the history has an operation that a list does not support",
}
_HINTS: Final = {
    _UNWRITTEN: "an element was read more often than it was appended",
    _DIVERGED: "neither of the two lists is a prefix of the other",
    _WRONG_ORDER: (
        "one operation ended before the other began, but the list implies the opposite order"
    ),
    _LOST: "the read lacks an element whose append had ended before the read began",
}


def decide_keys(rows: Rows) -> list[Answer[PatternCounterexample]]:
    """Decide for each key whether the operations on its list are linearizable.

    The algorithm covers appends and reads of the whole list, if each element that was read was
    appended once.

    Correctness: A list only grows, so everything that was read is a prefix of the longest read,
    which gives the position of each element that was seen. That orders the operations: append of
    the first element, reads of length 1, append of the second, and so on. Appends that nobody saw
    come last, in any order. Reads of the same length may also be in any order. A linearization
    exists unless that order contradicts real time, which one pass checks by keeping the latest
    invocation so far. An indeterminate append that nobody saw need not have happened.

    Cost: O(n + the elements of the distinct lists read).
    """
    return decide_from_positions(rows, list_positions(rows))


def list_positions(rows: Rows) -> Int64s:
    """Return each row's position in the longest list that was read from its key, shape (n,).

    The position of an append is the index of its element; that of a read is the length read. It is
    ``UNSEEN`` for an append that no read shows and for an indeterminate read, and ``INCOMPATIBLE``
    for a read that is not a prefix of the longest.

    These numbers are all that the algorithm needs to know about the lists. So a streaming caller
    need keep only them and the longest list of each key.
    """
    pos = np.full(rows.row.size, UNSEEN, dtype=np.int64)
    kind = rows.kinds(*_CALLS)
    value_indices = ValueIndices(rows.values, unique_indices(rows.argument[kind == _APPEND]))
    at_position = np.full(len(rows.values) + 1, UNSEEN, dtype=np.int64)
    for key in range(rows.key_count):
        low, high = rows.span(key)
        reads = low + np.flatnonzero((kind[low:high] == _READ) & (rows.outcome[low:high] == OK))
        numbers, inverse = np.unique(rows.result[reads], return_inverse=True)
        lists = [tuple_of(rows.values[number]) for number in numbers.tolist()]
        longest = max(lists, key=len, default=())
        fits = are_prefixes(longest, lists)
        lengths = [
            len(each) if fit else INCOMPATIBLE for each, fit in zip(lists, fits, strict=True)
        ]
        for i, number in enumerate(numbers.tolist()):
            if not isinstance(rows.values[number], tuple | None):
                lengths[i] = INCOMPATIBLE
        pos[reads] = np.array(lengths, dtype=np.int64)[inverse]
        appends = low + np.flatnonzero(kind[low:high] == _APPEND)
        elements = value_indices.of(longest)
        at_position[elements] = np.arange(len(longest))
        at_position[-1] = UNSEEN
        pos[appends] = at_position[rows.argument[appends]]
        at_position[elements] = UNSEEN
    return pos


def tuple_of(value: Value) -> tuple[Scalar, ...]:
    """Return the elements of a read's answer; anything but a tuple counts as an empty list."""
    return value if isinstance(value, tuple) else ()


class ValueIndices:
    """A map from values to their indices in ``Rows.values`` that keeps 1, True and 1.0 distinct."""

    def __init__(self, values: Sequence[Value], numbers: Int64s) -> None:
        self._numbers = numbers.tolist()
        self._values = [values[number] for number in self._numbers]
        self._types = set(map(type, self._values))
        self._by_value = dict(zip(self._values, self._numbers, strict=True))

    def of(self, elements: Sequence[Scalar]) -> Int64s:
        """Translate ``elements`` into indices into ``Rows.values``.

        An element gets -1 unless its index is among the ``numbers`` given to the constructor.
        """
        if has_exact_equality(self._types.union(map(type, elements))):
            found = [self._by_value.get(element, -1) for element in elements]
        else:
            exact = dict(zip(map(value_key, self._values), self._numbers, strict=True))
            found = [exact.get(value_key(element), -1) for element in elements]
        return np.array(found, dtype=np.int64)


def has_exact_equality(types: set[type]) -> bool:
    """Return whether ``==`` is exact for these types: it is not if they mix 1, 1.0 and True."""
    return len(types & {bool, int, float}) <= 1


def are_prefixes(longest: tuple[Scalar, ...], lists: Sequence[tuple[Scalar, ...]]) -> list[bool]:
    """Return for each list whether it is a prefix of ``longest``; element types must match too."""
    types = {kind for each in lists for kind in set(map(type, each))}
    if has_exact_equality(types):
        return [longest[: len(each)] == each for each in lists]
    return [value_key(longest[: len(each)]) == value_key(each) for each in lists]


def decide_from_positions(rows: Rows, pos: Int64s) -> list[Answer[PatternCounterexample]]:
    """Decide for each key whether its list is linearizable, from precomputed list positions.

    ``pos`` has one number per op. For a read, it is the length of the list returned. For an
    append, it is the index of its element in the longest list that was read.
    """
    codes = np.zeros(rows.key_count, dtype=np.int64)
    culprits = np.full((rows.key_count, 2), -1, dtype=np.int64)
    kind = rows.kinds(*_CALLS)
    _decide(rows.starts, kind, rows.outcome, rows.invoked, rows.completed, pos, codes, culprits)
    return [
        _answer(rows, key, pos, code, culprits)
        for key, (code, culprits) in enumerate(zip(codes.tolist(), culprits.tolist(), strict=True))
    ]


def _answer(
    rows: Rows, key: int, pos: Int64s, code: int, culprits: list[int]
) -> Answer[PatternCounterexample]:
    if code == _VALID:
        return Linearizable(lambda: _linearization(rows, key, pos))
    if code in _REASONS:
        return Undecided(reason=_REASONS[code])
    return _violation(rows, key, pos, code, culprits)


def _violation(
    rows: Rows, key: int, pos: Int64s, code: int, contradicting: list[int]
) -> PatternCounterexample:
    """Build the proof of a violation.

    ``code`` is its kind, and ``contradicting`` has the ops at fault.

    Add the ops that a person needs to verify the proof. First add a read that saw the appends in
    ``contradicting``, if there is one. Then, for each read in the proof, add the appends of its
    elements. ``pos`` has the length that each read saw, and the list position of each append.
    """
    culprits = [i for i in contradicting if i >= 0]
    low, high = rows.span(key)
    kind = rows.kinds(*_CALLS)
    reads = [i for i in culprits if kind[i] == _READ]
    seen = [i for i in culprits if kind[i] == _APPEND and pos[i] >= 0]
    if seen:
        key_pos = np.where((kind == _READ) & (rows.outcome == OK), pos, UNSEEN)[low:high]
        furthest = max(int(pos[i]) for i in seen)
        enough = np.where(key_pos > furthest, key_pos, np.iinfo(np.int64).max)
        reads.append(low + int(np.argmin(enough)))
    shown = np.full(len(rows.values) + 1, False)
    numbers = ValueIndices(rows.values, unique_indices(rows.argument[kind == _APPEND]))
    for i in reads:
        shown[numbers.of(tuple_of(rows.values[rows.result[i]]))] = True
    shown[-1] = False
    appends = (kind == _APPEND) & (rows.outcome != FAILED) & shown[rows.argument]
    evidence = {low + int(i) for i in np.flatnonzero(appends[low:high])}
    return counterexample_of(evidence | set(reads), culprits, _HINTS[code])


def _linearization(rows: Rows, key: int, pos: Int64s) -> Int64s:
    low, high = rows.span(key)
    key_pos, outcome = pos[low:high], rows.outcome[low:high]
    appends = rows.kinds(*_CALLS)[low:high] == _APPEND
    level = np.where(appends, 2 * key_pos + 1, 2 * key_pos)
    level[appends & (key_pos == UNSEEN)] = np.iinfo(np.int64).max
    included = (outcome == OK) | (appends & (outcome != FAILED) & (key_pos >= 0))
    order = np.argsort(level, kind="stable")
    return np.asarray(low + order[included[order]])


@jit
def _decide(starts, kind, outcome, invoked, completed, pos, codes, culprits):  # type: ignore[no-untyped-def]
    for key in range(starts.size - 1):
        codes[key] = _decide_key(
            starts[key], starts[key + 1], kind, outcome, invoked, completed, pos, culprits[key]
        )


@jit
def _decide_key(low, high, kind, outcome, invoked, completed, pos, culprits):  # type: ignore[no-untyped-def]
    longest, incompatible = -1, -1
    for i in range(low, high):
        if kind[i] < 0 and outcome[i] != FAILED:
            return _UNSUPPORTED
        if kind[i] == _READ and outcome[i] == OK:
            if pos[i] == INCOMPATIBLE:
                incompatible = i
            elif longest < 0 or pos[i] > pos[longest]:
                longest = i
    if incompatible >= 0:
        culprits[0], culprits[1] = incompatible, longest
        return _DIVERGED
    length = pos[longest] if longest >= 0 else 0
    # ``appender`` is the append of the element at each position; ``earliest`` and ``latest`` are,
    # for each length, the read that was completed first and the one that was invoked last.
    appender = np.full(length + 1, -1, dtype=np.int64)
    earliest = np.full(length + 1, -1, dtype=np.int64)
    latest = np.full(length + 1, -1, dtype=np.int64)
    for i in range(low, high):
        if outcome[i] == FAILED or pos[i] < 0:
            continue
        if kind[i] == _APPEND:
            if appender[pos[i]] >= 0:
                return _AMBIGUOUS
            appender[pos[i]] = i
        elif outcome[i] == OK:
            reader = earliest[pos[i]]
            if reader < 0 or completed[i] < completed[reader]:
                earliest[pos[i]] = i
            latest[pos[i]] = i
    tail = -1
    for position in range(length + 1):
        if position > 0:
            i = appender[position - 1]
            if i < 0:
                culprits[0] = longest
                return _UNWRITTEN
            if tail >= 0 and completed[i] < invoked[tail]:
                culprits[0], culprits[1] = tail, i
                return _LOST if kind[tail] == _READ else _WRONG_ORDER
            if tail < 0 or invoked[i] > invoked[tail]:
                tail = i
        if latest[position] >= 0:
            if tail >= 0 and completed[earliest[position]] < invoked[tail]:
                culprits[0], culprits[1] = tail, earliest[position]
                return _WRONG_ORDER
            if tail < 0 or invoked[latest[position]] > invoked[tail]:
                tail = latest[position]
    for i in range(low, high):
        if kind[i] == _APPEND and outcome[i] == OK and pos[i] < 0 and tail >= 0:
            if completed[i] < invoked[tail]:
                culprits[0], culprits[1] = tail, i
                return _LOST if kind[tail] == _READ else _WRONG_ORDER
    return _VALID
