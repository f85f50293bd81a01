"""Values that stock workloads never send, and that betray a client which forgot to convert."""

from __future__ import annotations

import mmap
from collections.abc import Iterable, Iterator
from enum import Enum
from typing import Final

from msgspec import Struct
from msgspec.structs import astuple

from hearsay.histories.call import Call, fields_of
from hearsay.workloads.shapes import SentValue, sent_by

PLAIN: Final = frozenset({int, type(None)})
"""The types of values that are never odd."""


class Oddity(Enum):
    BOOL = "a bool"
    SET = "a set"
    DICT = "a dict"
    BYTES = "bytes"
    NUMERAL = "a number as text"
    WHOLE_FLOAT = "a whole float"


_PLACES: Final[dict[object, int]] = {
    oddity: place for place, oddity in enumerate((*Oddity, *SentValue))
}


class SentOddities:
    """The oddities in the calls so far, and what they stored; a forked process shares them."""

    def __init__(self) -> None:
        self._flags = mmap.mmap(-1, len(_PLACES))

    def __contains__(self, oddity: object) -> bool:
        return bool(self._flags[_PLACES[oddity]])

    def add_those_of(self, call: Call) -> None:
        for sent in sent_by(call):
            self._flags[_PLACES[sent]] = 1
        if isinstance(call, Struct):  # Most calls have only a key like "k1", and integers.
            for part in astuple(call):
                if type(part) not in PLAIN and (type(part) is not str or part.isdecimal()):
                    break
            else:
                return
        for oddity, _ in oddities_in((call,)):
            self._flags[_PLACES[oddity]] = 1


def oddities_in(values: Iterable[object]) -> Iterator[tuple[Oddity, object]]:
    """Yield (oddity, part) for each odd part of ``values``."""
    for value in values:
        match value:
            case bool():
                yield Oddity.BOOL, value
            case int() | None:
                pass
            case tuple():
                yield from oddities_in(value)
            case Call():
                yield from oddities_in(fields_of(value).values())
            case frozenset():
                yield Oddity.SET, value
            case dict():
                yield Oddity.DICT, value
            case bytes():
                yield Oddity.BYTES, value
            case str() if value.isdecimal():
                yield Oddity.NUMERAL, value
            case float() if value.is_integer():
                yield Oddity.WHOLE_FLOAT, value
            case _:
                pass
