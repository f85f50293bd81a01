"""Parse the times in a file: numbers, numbers with a unit, and dates."""

from __future__ import annotations

import re
from collections.abc import Mapping
from datetime import UTC, datetime
from decimal import Decimal
from typing import Final

from hearsay.base.units import SECOND
from hearsay.histories.formats.entry import Data
from hearsay.histories.op import FOREVER
from hearsay.histories.time_units import TIME_UNITS

_NUMBER: Final = re.compile(
    rf"(?P<number>-?[0-9]{{1,30}}(?P<fraction>(?:\.[0-9]+)?(?:e[+-]?[0-9]{{1,2}})?))"
    rf" ?(?P<unit>{'|'.join(TIME_UNITS)})?"
)
_DATE: Final = re.compile(r"(\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d)(?:[.,](\d+))? ?(Z|[+-][\d:]+)?")

_RAW_TIME_MAX: Final = FOREVER**2
"""This bound excludes infinity, NaN, and integers that are too large for a float."""


class TimeWithUnit(int):
    """The nanoseconds of a time such as "1.5 ms"."""

    __slots__ = ()


class ZonedDate(int):
    """The nanoseconds from 1970 to a date with a time zone."""

    __slots__ = ()


class LocalDate(int):
    """The nanoseconds from 1970 to a date without a time zone, if it were in UTC."""

    __slots__ = ()


EXACT_KINDS: Final[Mapping[type, str]] = {
    TimeWithUnit: "a number with a unit",
    ZonedDate: "a date with a time zone",
    LocalDate: "a date without a time zone",
}
"""The times whose unit is known. Times of different kinds cannot be compared."""


def parse_time(time: Data) -> float | None:
    """Return a bare number as it is, or one of the ``EXACT_KINDS``; ``None`` if it is no time."""
    match time:
        case bool():
            return None
        case int() | float():
            return time if abs(time) < _RAW_TIME_MAX else None
        case str() if found := _NUMBER.fullmatch(time):
            if found["unit"]:
                return TimeWithUnit(round(Decimal(found["number"]) * TIME_UNITS[found["unit"]]))
            return parse_time(float(time) if found["fraction"] else int(time))
        case str():
            return parse_date(time)
        case _:
            return None


def parse_date(text: str) -> ZonedDate | LocalDate | None:
    """Return a time in ISO 8601; ``None`` for any other text."""
    parts = _DATE.fullmatch(text)
    if parts is None:
        return None
    seconds, fraction, zone = parts.groups("")
    try:
        moment = datetime.fromisoformat(seconds + zone)
    except ValueError:
        return None
    whole = int(moment.replace(tzinfo=moment.tzinfo or UTC).timestamp())
    nanos = whole * SECOND + int(fraction[:9].ljust(9, "0"))  # ``datetime`` keeps microseconds.
    return ZonedDate(nanos) if zone else LocalDate(nanos)
