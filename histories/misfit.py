"""Split a ``msgspec`` validation error into the path of the invalid field and the problem."""

from __future__ import annotations

import re
from typing import Final, TypeAlias

import msgspec

Field: TypeAlias = tuple[str | int, ...]
"""The path of a field in a document: ``("matrix", 0, "nodes")``."""

_UNKNOWN: Final = re.compile(r"Object contains unknown field `(.*?)`")
_MISSING: Final = re.compile(r"Object missing required field `(.*?)`")


def misfit_of(error: msgspec.ValidationError) -> tuple[Field, str]:
    """Return the path of the field that failed validation, and the problem with it."""
    problem, _, path = str(error).partition(" - at `$")
    found = re.findall(r"\.([\w-]+)|\[(\d+)\]", path)
    field: Field = tuple(name or int(index) for name, index in found)
    if missing := _MISSING.match(problem):
        return (*field, missing[1]), "is missing"
    if unknown := _UNKNOWN.match(problem):
        return (*field, unknown[1]), "unknown field"
    return field, problem
