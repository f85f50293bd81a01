"""Split a ``msgspec`` validation error into the path of the invalid field and the problem."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

import msgspec
from msgspec import inspect

from hearsay.base.names import FieldPath
from hearsay.base.spelling import not_one_of, suggest_choices

_UNKNOWN: Final = re.compile(r"Object contains unknown field `(.*?)`")
_INVALID_ENUM: Final = re.compile(r"Invalid enum value '(.*)'")
_MISSING: Final = re.compile(r"Object missing required field `(.*?)`")
_WRONG_TYPE: Final = re.compile(r"Expected `([^`]*)`(?:, got `(\w+)`|( .*))")
_TYPE_NAMES: Final = {
    "int": "an integer",
    "float": "a number",
    "str": "a string",
    "bool": "a boolean",
    "array": "a list",
    "object": "a table",
}


def parse_validation_error(
    error: msgspec.ValidationError, kind: object = None
) -> tuple[FieldPath, str]:
    """Return the path of the field that failed validation, and the problem with it.

    If ``kind``, the type of the whole document, is given, a wrong name gets the right ones.
    """
    problem, _, path = str(error).partition(" - at `$")
    found = re.findall(r"\.([\w-]+)|\[(\d+)\]", path)
    field: FieldPath = tuple(name or int(index) for name, index in found)

    if missing := _MISSING.match(problem):
        field = (*field, missing[1])
        values = ", ".join(_enum_values(_types_at(kind, field)))
        return field, f"is missing; choose one of {values}" if values else "is missing"
    if wrong := _WRONG_TYPE.fullmatch(problem):
        # Null stands for a field that is left out, and TOML cannot even write it.
        expected = (_TYPE_NAMES.get(name, name) for name in wrong[1].split(" | ") if name != "null")
        ending = wrong[3] or f", but is {_TYPE_NAMES.get(wrong[2], wrong[2])}"
        return field, f"must be {' or '.join(expected) or 'null'}{ending}"
    if unknown := _UNKNOWN.match(problem):
        names = [known.encode_name for known in _fields(_types_at(kind, field))]
        advice = f"; {suggest_choices(unknown[1], names)}" if names else ""
        return (*field, unknown[1]), f"unknown field{advice}"
    if invalid := _INVALID_ENUM.match(problem):
        choices = list(_enum_values(_types_at(kind, field)))
        if choices:
            return field, not_one_of(invalid[1], choices)
    return field, problem


def _types_at(kind: object, field: FieldPath) -> list[inspect.Type]:
    """Return the types that ``field`` may have in a document of the type ``kind``."""
    types = list(_alternatives(inspect.type_info(kind)))
    for name in field:
        if isinstance(name, str):
            inner = [member.type for member in _fields(types) if member.encode_name == name]
            types = [alternative for outer in inner for alternative in _alternatives(outer)]
    return types


def _alternatives(kind: inspect.Type) -> Iterator[inspect.Type]:
    """Yield the members of a union, and for a list those of its items."""
    match kind:
        case inspect.UnionType(types=members):
            for member in members:
                yield from _alternatives(member)
        case inspect.CollectionType(item_type=inner) | inspect.Metadata(type=inner):
            yield from _alternatives(inner)
        case _:
            yield kind


def _fields(types: list[inspect.Type]) -> Iterator[inspect.Field]:
    for kind in types:
        if isinstance(kind, inspect.StructType):
            yield from kind.fields


def _enum_values(types: list[inspect.Type]) -> Iterator[str]:
    for kind in types:
        if isinstance(kind, inspect.LiteralType):
            yield from map(str, kind.values)
        elif isinstance(kind, inspect.EnumType):
            yield from (str(member.value) for member in kind.cls)
