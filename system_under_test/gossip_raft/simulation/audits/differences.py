"""Name the part in which two values differ."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator, Mapping
from typing import Any, Final

from msgspec import Struct

SHOWN_CHARACTERS_MAX: Final = 80


def difference(expected: Any, found: Any, path: str) -> str:
    """Describe the innermost difference of two unequal values, which are both called ``path``.

    An example is "state.hard.vote is None instead of 'n1'".
    """
    if type(expected) is type(found):
        for inner, one, other in _parts(expected, found):
            if one != other:
                return difference(one, other, path + inner)
        if type(expected) is tuple:
            return f"the length of {path} is {len(found)} instead of {len(expected)}"
    return f"{path} is {_shown(found)} instead of {_shown(expected)}"


def _parts(expected: Any, found: Any) -> Iterator[tuple[str, Any, Any]]:
    names: tuple[str, ...] = ()
    if isinstance(expected, Struct):
        names = expected.__struct_fields__
    elif dataclasses.is_dataclass(expected):
        names = tuple(field.name for field in dataclasses.fields(expected) if field.compare)
    elif isinstance(expected, Mapping):
        for key in {**expected, **found}:
            yield f"[{key!r}]", expected.get(key, _ABSENT), found.get(key, _ABSENT)
    elif type(expected) is tuple:
        for index, pair in enumerate(zip(expected, found, strict=False)):
            yield f"[{index}]", *pair
    for name in names:
        yield f".{name}", getattr(expected, name), getattr(found, name)


_ABSENT: Final = object()


def _shown(value: object) -> str:
    text = "absent" if value is _ABSENT else repr(value)
    return text if len(text) <= SHOWN_CHARACTERS_MAX else f"{text[:SHOWN_CHARACTERS_MAX]}[...]"
