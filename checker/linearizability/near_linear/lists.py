"""Decide whether a list that is appended to and read whole is linearizable.

A list only grows, so every read is a prefix of the longest one. That gives the place of each
element that was seen, and thereby the order of the operations, which must not contradict real time.

Example: 1 is appended in [0, 1], 2 in [2, 3], and a read answers [2, 1]. So 2 was appended first,
although the append of 1 had ended before.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import numpy as np

from hearsay.checker.kernels.jit import jit
from hearsay.checker.linearizability.answer import Answer, Linearizable, Undecided
from hearsay.checker.linearizability.near_linear.base import (
    FAILED,
    OK,
    PatternCounterexample,
    Rows,
    counterexample_of,
    each_once,
)
from hearsay.histories.call import Scalar, Value
from hearsay.histories.columns import Int64s
from hearsay.histories.values import identity

UNSEEN: Final = -1
ODD: Final = -2
"""Markers in the result of ``places``.

UNSEEN marks the append of an element that no read shows. ODD marks a read that is not a prefix of
the longest list read.
"""

_CALLS: Final = ("append", "read")
_APPEND, _READ = range(2)

_FINE, _AMBIGUOUS, _FOREIGN, _PHANTOM, _APART, _LATE, _LOST = range(7)
_REASONS: Final = {
    _AMBIGUOUS: "cannot tell which append a read saw: several calls appended the same element",
    _FOREIGN: "the history has an operation that a list does not support",
}
_HINTS: Final = {
    _PHANTOM: "an element was read more often than it was appended",
    _APART: "neither of the two lists is a prefix of the other",
    _LATE: "one operation ended before the other began, but the list implies the opposite order",
    _LOST: "the read lacks an element whose append had ended before the read began",
}


def decide_keys(rows: Rows) -> list[Answer[PatternCounterexample]]:
    """Decide for each key whether the operations on its list are linearizable.

    The algorithm covers appends and reads of the whole list, if each element that was read was
    appended once.

    Correctness: A list only grows, so everything that was read is a prefix of the longest read,
    which gives the place of each element that was seen. That orders the operations: append of the
    first element, reads of length 1, append of the second, and so on. Appends that nobody saw come
    last, in any order. Reads of the same length may also be in any order. A linearization exists
    unless that order contradicts real time, which one pass checks by keeping the latest invocation
    so far. An indeterminate append that nobody saw need not have happened.

    Cost: O(n + the elements of the distinct lists read).
    """
    return decide_placed(rows, places(rows))


def places(rows: Rows) -> Int64s:
    """Return each row's place in the longest list that was read from its key, shape (n,).

    The place of an append is the index of its element; that of a read is the length read. It is
    ``UNSEEN`` for an append that no read shows and for an indeterminate read, and ``ODD`` for a
    read that is not a prefix of the longest.

    These numbers are all that the algorithm needs to know about the lists. So a streaming caller
    need keep only them and the longest list of each key.
    """
    place = np.full(rows.row.size, UNSEEN, dtype=np.int64)
    kind = rows.kinds(*_CALLS)
    named = Numbers(rows.values, each_once(rows.argument[kind == _APPEND]))
    at_position = np.full(len(rows.values) + 1, UNSEEN, dtype=np.int64)
    for key in range(rows.keys):
        low, high = rows.span(key)
        reads = low + np.flatnonzero((kind[low:high] == _READ) & (rows.outcome[low:high] == OK))
        numbers, which = np.unique(rows.result[reads], return_inverse=True)
        lists = [tuple_of(rows.values[number]) for number in numbers.tolist()]
        longest = max(lists, key=len, default=())
        fits = same_prefixes(longest, lists)
        lengths = [len(each) if fit else ODD for each, fit in zip(lists, fits, strict=True)]
        for at, number in enumerate(numbers.tolist()):
            if not isinstance(rows.values[number], tuple | None):
                lengths[at] = ODD
        place[reads] = np.array(lengths, dtype=np.int64)[which]
        appends = low + np.flatnonzero(kind[low:high] == _APPEND)
        elements = named.of(longest)
        at_position[elements] = np.arange(len(longest))
        at_position[-1] = UNSEEN
        place[appends] = at_position[rows.argument[appends]]
        at_position[elements] = UNSEEN
    return place


def tuple_of(value: Value) -> tuple[Scalar, ...]:
    """Return the elements of a read's answer; anything but a tuple counts as an empty list."""
    return value if isinstance(value, tuple) else ()


class Numbers:
    """A map from values to their indices in ``Rows.values`` that keeps 1, True and 1.0 distinct."""

    def __init__(self, values: Sequence[Value], numbers: Int64s) -> None:
        self._numbers = numbers.tolist()
        self._values = [values[number] for number in self._numbers]
        self._kinds = set(map(type, self._values))
        self._plain = dict(zip(self._values, self._numbers, strict=True))

    def of(self, elements: Sequence[Scalar]) -> Int64s:
        """Translate ``elements`` into indices into ``Rows.values``.

        An element gets -1 unless its index is among the ``numbers`` given to the constructor.
        """
        if is_plain(self._kinds.union(map(type, elements))):
            found = [self._plain.get(element, -1) for element in elements]
        else:
            exact = dict(zip(map(identity, self._values), self._numbers, strict=True))
            found = [exact.get(identity(element), -1) for element in elements]
        return np.array(found, dtype=np.int64)


def is_plain(kinds: set[type]) -> bool:
    """Return whether ``==`` is exact for these types: it is not if they mix 1, 1.0 and True."""
    return len(kinds & {bool, int, float}) <= 1


def same_prefixes(longest: tuple[Scalar, ...], lists: Sequence[tuple[Scalar, ...]]) -> list[bool]:
    """Return for each list whether it is a prefix of ``longest``; element types must match too."""
    kinds = {kind for each in lists for kind in set(map(type, each))}
    if is_plain(kinds):
        return [longest[: len(each)] == each for each in lists]
    return [identity(longest[: len(each)]) == identity(each) for each in lists]


def decide_placed(rows: Rows, place: Int64s) -> list[Answer[PatternCounterexample]]:
    """Decide for each key whether its list is linearizable, from precomputed list positions.

    ``place`` has one number per op. For a read, it is the length of the list returned. For an
    append, it is the index of its element in the longest list that was read.
    """
    codes = np.zeros(rows.keys, dtype=np.int64)
    named = np.full((rows.keys, 2), -1, dtype=np.int64)
    kind = rows.kinds(*_CALLS)
    _decide(rows.starts, kind, rows.outcome, rows.invoked, rows.completed, place, codes, named)
    return [
        _answer(rows, key, place, code, core)
        for key, (code, core) in enumerate(zip(codes.tolist(), named.tolist(), strict=True))
    ]


def _answer(
    rows: Rows, key: int, place: Int64s, code: int, core: list[int]
) -> Answer[PatternCounterexample]:
    if code == _FINE:
        return Linearizable(lambda: _witness(rows, key, place))
    if code in _REASONS:
        return Undecided(reason=_REASONS[code])
    return _violation(rows, key, place, code, core)


def _violation(
    rows: Rows, key: int, place: Int64s, code: int, core: list[int]
) -> PatternCounterexample:
    """Build the proof of a violation; ``code`` is its kind, and ``core`` has the ops at fault.

    Add the ops that a person needs to verify the proof. First add a read that saw the appends in
    ``core``, if there is one. Then, for each read in the proof, add the appends of its elements.
    ``place`` has the length that each read saw, and the list position of each append.
    """
    named = [at for at in core if at >= 0]
    low, high = rows.span(key)
    kind = rows.kinds(*_CALLS)
    reads = [at for at in named if kind[at] == _READ]
    seen = [at for at in named if kind[at] == _APPEND and place[at] >= 0]
    if seen:
        mine = np.where((kind == _READ) & (rows.outcome == OK), place, UNSEEN)[low:high]
        furthest = max(int(place[at]) for at in seen)
        enough = np.where(mine > furthest, mine, np.iinfo(np.int64).max)
        reads.append(low + int(np.argmin(enough)))
    shown = np.full(len(rows.values) + 1, False)
    numbers = Numbers(rows.values, each_once(rows.argument[kind == _APPEND]))
    for at in reads:
        shown[numbers.of(tuple_of(rows.values[rows.result[at]]))] = True
    shown[-1] = False
    appends = (kind == _APPEND) & (rows.outcome != FAILED) & shown[rows.argument]
    evidence = {low + int(at) for at in np.flatnonzero(appends[low:high])}
    return counterexample_of(evidence | set(reads), named, _HINTS[code])


def _witness(rows: Rows, key: int, place: Int64s) -> Int64s:
    low, high = rows.span(key)
    mine, outcome = place[low:high], rows.outcome[low:high]
    appends = rows.kinds(*_CALLS)[low:high] == _APPEND
    level = np.where(appends, 2 * mine + 1, 2 * mine)
    level[appends & (mine == UNSEEN)] = np.iinfo(np.int64).max
    there = (outcome == OK) | (appends & (outcome != FAILED) & (mine >= 0))
    order = np.argsort(level, kind="stable")
    return np.asarray(low + order[there[order]])


@jit
def _decide(starts, kind, outcome, invoked, completed, place, codes, named):  # type: ignore[no-untyped-def]
    for key in range(starts.size - 1):
        codes[key] = _decide_key(
            starts[key], starts[key + 1], kind, outcome, invoked, completed, place, named[key]
        )


@jit
def _decide_key(low, high, kind, outcome, invoked, completed, place, named):  # type: ignore[no-untyped-def]
    longest, odd = -1, -1
    for at in range(low, high):
        if kind[at] < 0 and outcome[at] != FAILED:
            return _FOREIGN
        if kind[at] == _READ and outcome[at] == OK:
            if place[at] == ODD:
                odd = at
            elif longest < 0 or place[at] > place[longest]:
                longest = at
    if odd >= 0:
        named[0], named[1] = odd, longest
        return _APART
    length = place[longest] if longest >= 0 else 0
    # ``maker`` is the append of the element at each position; ``earliest`` and ``latest`` are, for
    # each length, the read that was completed first and the one that was invoked last.
    maker = np.full(length + 1, -1, dtype=np.int64)
    earliest = np.full(length + 1, -1, dtype=np.int64)
    latest = np.full(length + 1, -1, dtype=np.int64)
    for at in range(low, high):
        if outcome[at] == FAILED or place[at] < 0:
            continue
        if kind[at] == _APPEND:
            if maker[place[at]] >= 0:
                return _AMBIGUOUS
            maker[place[at]] = at
        elif outcome[at] == OK:
            reader = earliest[place[at]]
            if reader < 0 or completed[at] < completed[reader]:
                earliest[place[at]] = at
            latest[place[at]] = at
    tail = -1
    for position in range(length + 1):
        if position > 0:
            at = maker[position - 1]
            if at < 0:
                named[0] = longest
                return _PHANTOM
            if tail >= 0 and completed[at] < invoked[tail]:
                named[0], named[1] = tail, at
                return _LOST if kind[tail] == _READ else _LATE
            if tail < 0 or invoked[at] > invoked[tail]:
                tail = at
        if latest[position] >= 0:
            if tail >= 0 and completed[earliest[position]] < invoked[tail]:
                named[0], named[1] = tail, earliest[position]
                return _LATE
            if tail < 0 or invoked[latest[position]] > invoked[tail]:
                tail = latest[position]
    for at in range(low, high):
        if kind[at] == _APPEND and outcome[at] == OK and place[at] < 0 and tail >= 0:
            if completed[at] < invoked[tail]:
                named[0], named[1] = tail, at
                return _LOST if kind[tail] == _READ else _LATE
    return _FINE
