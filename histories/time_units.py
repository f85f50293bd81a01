"""Convert the times that others give us to whole nanoseconds."""

from __future__ import annotations

from collections.abc import Sequence
from types import MappingProxyType
from typing import Final

from hearsay.base.units import SECOND

TIME_UNITS: Final = MappingProxyType({"s": SECOND, "ms": 1_000_000, "us": 1_000, "ns": 1})
"""The nanoseconds in each unit, by the name that users type."""

_PLAUSIBLE_EPOCH_S: Final = 10**9, 4 * 10**9
"""A time between these seconds since 1970, in the years 2001 to 2096, may be a date; a guess."""

_START_MAX_NS: Final = 600 * 10**9
"""A history that begins later than this does not count its times from its own start; a guess."""


def guess_unit(times: Sequence[float]) -> str | None:
    """Return the key in ``TIME_UNITS`` that these times are in, or ``None`` if nothing shows it.

    The size of a wall-clock time shows its unit: 1766700000000 is a date in milliseconds. A clock
    that counts from the start of a test passes such numbers too, but only a wall clock stays within
    a thousandth of them (a guess).  Other times with a fraction are taken as seconds.
    """
    earliest = min(times)
    latest = max(times)
    unit = date_unit(earliest)
    if unit and (latest - earliest) * 1000 < earliest:
        return unit
    return "s" if any(time % 1 for time in times) else None


def date_unit(time: float) -> str | None:
    """Return the unit in which ``time`` is a plausible date; ``None`` if there is none."""
    for unit, nanos in TIME_UNITS.items():
        if _PLAUSIBLE_EPOCH_S[0] <= time * nanos // SECOND < _PLAUSIBLE_EPOCH_S[1]:
            return unit
    return None


def to_nanos(times: Sequence[float], unit: str) -> list[int]:
    """Convert finite times from ``unit``, and count them from the start; see ``time_origin``."""
    nanos = TIME_UNITS[unit]
    origin = time_origin(min(times), nanos)
    return [round((time - origin) * nanos) for time in times]


def time_origin[Number: (int, float)](earliest: Number, unit_ns: int = 1) -> Number | int:
    """Return the time that counts as 0 in a history, whose unit of time has this many ``unit_ns``.

    Times that begin near 0 stay as they are.  Others are those of a wall clock or of a machine's
    uptime, and count from the ``earliest``.
    """
    return 0 if 0 <= earliest * unit_ns < _START_MAX_NS else earliest
