"""The units of time and of clock rates."""

from __future__ import annotations

from typing import Final, NewType

Nanos = NewType("Nanos", int)
"""Nanoseconds on a monotonic clock; in a history, since the start of the run."""

US: Final = 1_000
MS: Final = 1_000_000
SECOND: Final = Nanos(1_000_000_000)
"""One second in nanoseconds. ``US`` and ``MS`` are a microsecond and a millisecond."""

PPM: Final = 1_000_000
"""One million, the denominator of rates that are given in parts per million."""
