"""Values that stock workloads never send, and that betray a client which forgot to convert."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from enum import Enum
from typing import Final

from msgspec import Struct
from msgspec.structs import astuple

from hearsay.histories.calls.call import Call, fields_of
from hearsay.workloads.shapes import SentValue, sent_value_kinds

PLAIN_TYPES: Final = frozenset({int, type(None)})
"""The types of values that are never unusual."""


class UnusualKind(Enum):
    BOOL = "a bool"
    SET = "a set"
    DICT = "a dict"
    BYTES = "bytes"
    NUMERAL = "a number as text"
    WHOLE_FLOAT = "a whole float"


class SentKinds:
    """The kinds of values that calls have sent or stored so far.

    Besides the unusual kinds, it has the ``SentValue`` kinds.  For example, if calls have stored
    only single numbers, ``Ok((5,))`` from a read is a client's slip for ``Ok(5)``.
    """

    def __init__(self) -> None:
        self._kinds: set[UnusualKind | SentValue] = set()

    def __contains__(self, kind: object) -> bool:
        return kind in self._kinds

    def record(self, call: Call) -> None:
        self._kinds.update(sent_value_kinds(call))
        if not (isinstance(call, Struct) and _is_plain(call)):
            self._kinds.update(kind for kind, _ in find_unusual((call,)))


def _is_plain(call: Struct) -> bool:
    """Return quickly whether ``call`` has only integers and keys like "k1", as most have."""
    for part in astuple(call):
        is_key = type(part) is str and not part.isdecimal()
        if not is_key and type(part) not in PLAIN_TYPES:
            return False
    return True


def find_unusual(values: Iterable[object]) -> Iterator[tuple[UnusualKind, object]]:  # noqa: C901  It is a flat match.
    """Yield (kind, part) for each unusual part of ``values``."""
    for value in values:
        match value:
            case bool():
                yield UnusualKind.BOOL, value
            case int() | None:
                pass
            case tuple():
                yield from find_unusual(value)
            case Call():
                yield from find_unusual(fields_of(value).values())
            case frozenset():
                yield UnusualKind.SET, value
            case dict():
                yield UnusualKind.DICT, value
            case bytes():
                yield UnusualKind.BYTES, value
            case str() if value.isdecimal():
                yield UnusualKind.NUMERAL, value
            case float() if value.is_integer():
                yield UnusualKind.WHOLE_FLOAT, value
            case _:
                pass
