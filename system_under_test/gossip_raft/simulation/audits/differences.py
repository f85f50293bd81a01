"""Name the part in which two values differ."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator, Mapping
from typing import Any, Final

from msgspec import Struct

from hearsay.base.contrast import WHOLE_CHARS_MAX, contrast, first_difference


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

    shown = " instead of ".join(contrast(_printed(found), _printed(expected)))
    are_bytes = isinstance(expected, bytes) and isinstance(found, bytes)
    if not are_bytes or max(len(expected), len(found)) <= WHOLE_CHARS_MAX:
        return f"{path} is {shown}"

    # An excerpt of a snapshot does not show where it lies, nor how many blanks it has.
    where = f"from byte {first_difference(expected, found):,} on"
    if len(found) == len(expected):
        return f"{where}, {path} is {shown}"
    return (
        f"{path} has {len(found):,} bytes instead of {len(expected):,}, and {where}, it is {shown}"
    )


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


def _printed(value: object) -> str:
    return "absent" if value is _ABSENT else repr(value)
