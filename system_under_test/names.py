"""The names of nodes and the units of time that every system under test uses."""

from __future__ import annotations

from typing import Final, NewType

NodeId = NewType("NodeId", str)
Nanos = NewType("Nanos", int)
"""Nanoseconds on a monotonic clock; only differences mean anything."""

US: Final = 1_000
MS: Final = 1_000_000
SECOND: Final = 1_000_000_000
"""One second in nanoseconds. ``US`` and ``MS`` are a microsecond and a millisecond."""

PPM: Final = 1_000_000
"""One million, the denominator of rates that are given in parts per million."""


class WrongField(ValueError):
    """A field of a fault, a trigger or a condition has an impossible value."""

    def __init__(self, field: str, problem: str) -> None:
        super().__init__(f"{field}: {problem}")
        self.field = field
        self.problem = problem
