"""Convert the times that others give us to whole nanoseconds."""

from __future__ import annotations

from collections.abc import Sequence
from types import MappingProxyType
from typing import Final

from hearsay.base.names import SECOND

UNITS: Final = MappingProxyType({"s": SECOND, "ms": 1_000_000, "us": 1_000, "ns": 1})
"""The nanoseconds in each unit, by the name that users type."""

_OUR_ERA: Final = 10**9, 4 * 10**9
"""The seconds from 1970 to the years 2001 and 2096."""

_YEARS_NS: Final = 10**17
"""About three years.  Larger times are read as wall-clock times, and shifted to begin at 0."""


def guess_unit(times: Sequence[float]) -> str | None:
    """Return the key in ``UNITS`` that these times are in, or ``None`` if nothing shows it.

    The size of a wall-clock time shows its unit: 1766700000000 is a date in milliseconds. A clock
    that counts from the start of a test passes such numbers too, but only a wall clock stays within
    a thousandth of them. Other times with a fraction are taken as seconds.
    """
    earliest, latest = min(times), max(times)
    for unit, nanos in UNITS.items():
        if _OUR_ERA[0] <= earliest * nanos // SECOND < _OUR_ERA[1] and (
            (latest - earliest) * 1000 < earliest
        ):
            return unit
    return "s" if any(time % 1 for time in times) else None


def in_nanoseconds(times: Sequence[float], unit: str) -> list[int]:
    """Convert finite times from ``unit``; shift wall-clock and negative times to begin at 0."""
    nanos, earliest = UNITS[unit], min(times)
    origin = 0 if 0 <= earliest * nanos < _YEARS_NS else earliest
    return [round((time - origin) * nanos) for time in times]
