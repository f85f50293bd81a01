"""Read durations as people write them: "30s", "5m", "1h30m", "250 ms".

This module is pure: it does no input or output.
"""

from __future__ import annotations

import math
import re
from fractions import Fraction
from typing import Final, Literal, TypeAlias

from hearsay.base.errors import BadInput
from hearsay.base.units import SECOND

Unit: TypeAlias = Literal["s", "ms"]
"""The unit in which an option keeps its value."""

_UNIT_NS: Final = {
    "d": 86_400 * SECOND,
    "h": 3_600 * SECOND,
    "min": 60 * SECOND,
    "ms": 1_000_000,
    "m": 60 * SECOND,
    "s": SECOND,
    "us": 1_000,
    "ns": 1,
}
_DIGITS_MAX: Final = 40
_DIGITS: Final = f"[0-9]{{1,{_DIGITS_MAX}}}"
_PART: Final = re.compile(rf"({_DIGITS}(?:\.{_DIGITS})?|\.{_DIGITS}) ?({'|'.join(_UNIT_NS)}) ?")
_PARTS: Final = re.compile(rf"[+-]?(?:{_PART.pattern}){{1,7}}")
_UNIT_NAMES: Final = {"s": "seconds", "ms": "milliseconds"}


def parse_duration(value: object, unit: Unit = "s") -> float:
    """Return a duration in ``unit``.  A bare number means seconds.

    If ``unit`` is "ms", a bare number is refused: nobody could tell which unit was meant.

    Raises:
        BadInput: The value is no duration, or a negative one.  The message does not name the option
            or field; the caller adds that.
    """
    if isinstance(value, str) and (time_ns := parse_nanos(value)) is not None:
        number = float(time_ns / _UNIT_NS[unit])
    else:
        number = _to_float(value)
        if unit == "ms" and 0 <= number < math.inf:
            raise BadInput(f"{number:g} needs a unit: write {number:g}ms or {number:g}s")
    if not math.isfinite(number):
        forms = "30s, 5m, 1h30m or 250ms" + (", or as a number of seconds" if unit == "s" else "")
        raise BadInput(f"{value!r} is not a duration; write it like {forms}")
    if number < 0:
        raise BadInput(f"{value} is negative, but a duration cannot be")
    return number


def parse_whole_duration(value: object, unit: Unit) -> int:
    """Return ``parse_duration(value, unit)``, but raise ``BadInput`` for a fraction, too."""
    number = parse_duration(value, unit)
    if not number.is_integer():
        raise BadInput(f"{value} is not a whole number of {_UNIT_NAMES[unit]}")
    return int(number)


def parse_nanos(text: str) -> Fraction | None:
    """Return the length of a duration that names its units and may have a sign; else ``None``."""
    if not _PARTS.fullmatch(text):
        return None
    # A history in the notation has two of these in each line, and sums of fractions are slow.
    total, previous_size = 0, math.inf
    for count, unit in _PART.findall(text):
        size = _UNIT_NS[unit]
        if size >= previous_size:  # "5s5m" and "1m1m" are typos.
            return None
        whole, _, decimals = count.partition(".")
        total += int(whole + decimals.ljust(_DIGITS_MAX, "0")) * size
        previous_size = size
    return Fraction(-total if text.startswith("-") else total, 10**_DIGITS_MAX)


def _to_float(value: object) -> float:
    """Return ``value`` as a float; NaN if it is no number."""
    if isinstance(value, bool) or not isinstance(value, int | float | str):
        return math.nan
    try:
        return float(value)
    except ValueError, OverflowError:
        return math.nan
