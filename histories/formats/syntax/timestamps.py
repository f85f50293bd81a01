"""Parse times that are written as text."""

from __future__ import annotations

import re
from datetime import UTC, datetime
from typing import Final

from hearsay.base.units import SECOND

_NUMBER: Final = re.compile(r"-?[0-9]{1,30}(\.[0-9]+)?")
_DATE: Final = re.compile(r"(\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d)(?:[.,](\d+))? ?(Z|[+-][\d:]+)?")


def parse_time(text: str) -> float | None:
    """Return the number in a text such as "12" or "1.5", or else the result of ``parse_date``."""
    number = _NUMBER.fullmatch(text)
    if number is None:
        return parse_date(text)
    return float(text) if number[1] else int(text)


def parse_date(text: str) -> int | None:
    """Return the nanoseconds from 1970 to a time in ISO 8601; ``None`` for any other text.

    A time without a zone is taken as UTC.
    """
    parts = _DATE.fullmatch(text)
    if parts is None:
        return None
    seconds, fraction, zone = parts.groups("")
    try:
        moment = datetime.fromisoformat(seconds + zone)
    except ValueError:
        return None
    whole = int(moment.replace(tzinfo=moment.tzinfo or UTC).timestamp())
    return whole * SECOND + int(fraction[:9].ljust(9, "0"))  # ``datetime`` keeps only microseconds.
