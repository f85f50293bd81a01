"""Write numbers, durations and lists as text for people."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from hearsay.base.units import SECOND

_UNITS: Final = ((SECOND, "s"), (1_000_000, "ms"), (1_000, "µs"))
_NAMES_MAX: Final = 9


def join_names(names: Sequence[str]) -> str:
    """Return ``x``, ``x and y`` or ``x, y and z``."""
    return " and ".join(filter(None, (", ".join(names[:-1]), names[-1])))


def capitalize(text: str) -> str:
    """Return ``text`` with a capital first letter, unless it begins with a name such as n0."""
    return text[:1].upper() + text[1:] if text.partition(" ")[0].isalpha() else text


def join_sentences(*sentences: str) -> str:
    """Join the sentences that are not empty.  Neither they nor the result end in a full stop."""
    first, *others = [sentence for sentence in sentences if sentence] or [""]
    return ". ".join([first, *map(capitalize, others)])


def natural_key(name: str) -> tuple[int, str]:
    """Return the key that sorts numbered names as people do: n2 before n10."""
    return len(name), name


def list_names(names: Iterable[str]) -> str:
    """Return "n0, n2, n10"; of many names only the first, and the number of the others."""
    ordered = sorted(names, key=natural_key)
    if len(ordered) <= _NAMES_MAX:
        return ", ".join(ordered)
    return f"{', '.join(ordered[: _NAMES_MAX - 1])} and {len(ordered) - _NAMES_MAX + 1} more"


def format_count(number: int, noun: str) -> str:
    """Return a number with its noun: "1 fault", "3,000 keys", "2 anomalies"."""
    if number == 1:
        return f"1 {noun}"
    plural = noun[:-1] + "ies" if noun.endswith("y") and noun[-2] not in "aeiou" else noun + "s"
    return f"{number:,} {plural}"


def format_times(times: int) -> str:
    """Return how often something happened: "never", "once", "twice", "3 times"."""
    return {0: "never", 1: "once", 2: "twice"}.get(times, f"{times:,} times")


def format_seconds(at_ns: int) -> str:
    """Format a time in nanoseconds: "1.250 s"."""
    return f"{at_ns / 1e9:.3f} s"


def describe_elapsed(seconds: float) -> str:
    """Return a long duration roughly: "42 s", "12 min", "3 h 20 min"."""
    if seconds < 100:
        return f"{seconds:.0f} s"
    minutes = round(seconds / 60)
    return f"{minutes} min" if minutes < 120 else f"{minutes // 60} h {minutes % 60} min"


def describe_duration(nanos: int) -> str:
    """Return a duration with three significant digits: "812 µs", "4.20 ms", "31.0 s"."""
    for unit_ns, unit in _UNITS:
        if nanos >= unit_ns:
            value = nanos / unit_ns
            if value < 10:
                return f"{value:.2f} {unit}"
            if value < 100:
                return f"{value:.1f} {unit}"
            return f"{value:,.0f} {unit}"
    return f"{nanos} ns"
