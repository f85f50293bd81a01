"""The texts of calls and answers: short ones for the plots, and whole ones to search and to expand.

Reads of a growing list repeat each other: 10,000 reads of up to 10,000 elements would print 50
million elements.  So each key has a table of the elements that were seen in it, and a long list or
set is stored as ranges of that table::

    read x -> [7, 3, 9, 4]       table 0: 7, 3, 9, 4       list, table 0, elements 0 to 4
    read x -> [7, 3, 4, 8]       table 0: 7, 3, 9, 4, 8    list, table 0, elements 0 to 2, 3 to 5

``script/texts.js`` reads the result.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from itertools import count, pairwise, repeat
from typing import Final, NamedTuple

from msgspec import UNSET

from hearsay.base.printable import printable
from hearsay.histories.calls.call import (
    STEPS_WITH_ANSWER,
    CompareAndSet,
    Ok,
    Txn,
    Value,
    key_of,
)
from hearsay.histories.calls.values import are_ints
from hearsay.histories.op import Op
from hearsay.histories.text import notation
from hearsay.histories.text.abridging import UNABRIDGED_MAX
from hearsay.report.html.script_json import Json
from hearsay.report.wording import TEXT_MAX, shorten, value_formatter

WHOLE_BYTES_MAX: Final = 30_000_000
"""A page holds about this much of whole texts, besides those of evidence; a guess."""

_BOUND_BYTES: Final = 5
"""The usual size of one end of a range, in JSON."""
_LIST_END: Final = 3
"""A short text shows this many elements at each end of a long list."""


class _Ranges(NamedTuple):
    """A long list or set.  ``bounds`` has the start and the end of each range of its table."""

    is_set: bool
    table: int
    bounds: tuple[int, ...]


type _Whole = tuple[str | _Ranges, ...]
"""The parts of a whole text; empty if the short text lacks nothing."""


class _ElementTable:
    """The elements that were seen in one key, numbered in the order in which they were seen."""

    def __init__(self, number: int) -> None:
        self._number = number
        # An int is its own key here, to save printing it.  Any other element is printed first,
        # because 1, 1.0 and True are equal in Python.
        self._positions: dict[object, int] = defaultdict(count().__next__)

    def ranges_of(self, value: Collection[object]) -> _Ranges:
        elements = value if are_ints(value) else _table_keys(value)
        positions = list(map(self._positions.__getitem__, elements))
        is_set = isinstance(value, frozenset)
        if is_set:
            positions.sort()

        first = positions[0]
        if positions == list(range(first, first + len(positions))):
            return _Ranges(is_set, self._number, (first, first + len(positions)))
        bounds = [first]
        for before, after in pairwise(positions):
            if after != before + 1:
                bounds += (before + 1, after)
        return _Ranges(is_set, self._number, (*bounds, positions[-1] + 1))

    def printed(self) -> list[str]:
        return list(map(str, self._positions))


def _table_keys(value: Collection[object]) -> list[object]:
    keys: list[object] = [
        element if type(element) is int else printable(notation.describe_value(element))
        for element in value
    ]
    # The order of a set of texts differs between processes, but the page must not.
    return sorted(keys, key=str) if isinstance(value, frozenset) else keys


class OpTexts:
    """The distinct texts of operations.  Each method that adds a text returns its index.

    Attributes:
        cut_count: The number of texts whose whole form did not fit into ``WHOLE_BYTES_MAX``.
    """

    def __init__(self) -> None:
        self.cut_count = 0
        self._indexes: dict[str | tuple[str, _Whole], int] = {}
        self._tables: dict[str, _ElementTable] = {}
        self._whole_bytes = 0

    def add(self, text: str, *, is_evidence: bool = False) -> int:
        if len(text) <= TEXT_MAX:
            return self._indexes.setdefault(printable(text), len(self._indexes))
        return self._add_long(shorten(text), (printable(text),), is_evidence=is_evidence)

    def add_answer(self, op: Op, elements: Sequence[str], *, is_evidence: bool) -> int:
        """Add the answer of ``op``; its short text shows a long list around ``elements``."""
        outcome = op.outcome
        extra = f"  {{{op.extra}}}" if op.extra else ""
        if isinstance(outcome, Ok) and outcome.version is not UNSET:
            extra = f" (version {outcome.version}){extra}"
        # The answer of a compare-and-set is "swapped" or "saw ...", and no list of values.
        has_values = isinstance(outcome, Ok) and not isinstance(op.call, CompareAndSet)
        values = outcome.values if has_values and isinstance(outcome, Ok) else ()
        if not any(map(_is_long, values)):
            text = notation.describe_outcome(op.call, outcome) + extra
            return self.add(text, is_evidence=is_evidence)

        describe = value_formatter(op, elements) if elements else _describe_briefly
        short = shorten(notation.describe_outcome(op.call, outcome, describe) + extra)
        whole = (*self._parts(op, values), printable(extra))
        return self._add_long(short, whole, is_evidence=is_evidence)

    def short_texts(self) -> list[str]:
        return [key if isinstance(key, str) else key[0] for key in self._indexes]

    def whole_texts(self) -> Json:
        """Return the tables of elements, and the parts of each whole text by the text's index."""
        wholes = {str(index): key[1] for key, index in self._indexes.items() if type(key) is tuple}
        return {"tables": [table.printed() for table in self._tables.values()], "texts": wholes}

    def _parts(self, op: Op, values: Sequence[Value]) -> Iterator[str | _Ranges]:
        separator = f"{notation.ANSWER_ARROW} "
        for value, key in zip(values, _answered_keys(op), strict=False):
            yield separator
            separator = " | "
            if isinstance(value, tuple | frozenset) and _is_long(value):
                if key not in self._tables:
                    self._tables[key] = _ElementTable(len(self._tables))
                yield self._tables[key].ranges_of(value)
            else:
                yield printable(notation.describe_value(value))

    def _add_long(self, short: str, whole: _Whole, *, is_evidence: bool) -> int:
        if (short, whole) not in self._indexes:
            size_bytes = sum(
                len(part) if isinstance(part, str) else _BOUND_BYTES * len(part.bounds)
                for part in whole
            )
            if self._whole_bytes + size_bytes > WHOLE_BYTES_MAX and not is_evidence:
                self.cut_count += 1
                return self._indexes.setdefault(short, len(self._indexes))
            self._whole_bytes += size_bytes
        return self._indexes.setdefault((short, whole), len(self._indexes))


def _answered_keys(op: Op) -> Iterator[str]:
    """Yield the key of each value in the answer of ``op``, and then the call's key for ever."""
    if isinstance(op.call, Txn):
        yield from (step.key for step in op.call.micro if type(step) in STEPS_WITH_ANSWER)
    yield from repeat(key_of(op.call))


def _is_long(value: object) -> bool:
    return isinstance(value, tuple | frozenset) and len(value) > UNABRIDGED_MAX


def _describe_briefly(value: object) -> str:
    """Print a value; a long list or set is printed without looking at most of its elements."""
    if not isinstance(value, tuple | frozenset) or not _is_long(value):
        return notation.describe_value(value)
    if isinstance(value, frozenset):
        return f"#{{{len(value):,} elements}}"
    start, end = (
        ", ".join(map(notation.describe_value, part))
        for part in (value[:_LIST_END], value[-_LIST_END:])
    )
    return f"[{start}, ..., {end}] ({len(value):,} elements)"
