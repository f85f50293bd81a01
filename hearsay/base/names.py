"""The types of names that all packages share."""

from __future__ import annotations

from typing import NewType, TypeAlias

NodeId = NewType("NodeId", str)

FieldPath: TypeAlias = tuple[str | int, ...]
"""The path of a field in a document: ``("matrix", 0, "nodes")``."""
