"""Check what users type: numbers against a table of limits, names against the known ones.

The command line, campaign files and stored runs are all checked against the table, which is keyed
by option name.  A number whose option is not listed must be finite and have at most 64 bits.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from hearsay.base.durations import parse_duration
from hearsay.base.errors import BadInput, BadOption
from hearsay.base.spelling import did_you_mean
from hearsay.histories.text.formatting import natural_key
from hearsay.options.option_types import DAY_S, AllowedRange
from hearsay.options.options import OPTIONS

# These limits only catch typing errors, so they are guesses far above any real use.
SEEDS_MAX: Final = 100_000_000
OPERATIONS_MAX: Final = 100_000_000


_NAMES_MAX: Final = 20
_INTEGER_MAX: Final = 2**63 - 1
_SEEDS: Final = re.compile(r"(\d{1,100})(?:\.\.(\d{1,100}))?")


LIMITS: Final[Mapping[str, AllowedRange]] = {
    **{name: option.allowed for name, option in OPTIONS.items() if option.allowed is not None},
    # The rest are options of single commands, and no part of ``RunOptions``.
    "repeat": AllowedRange(1, 1_000_000),
    "jobs": AllowedRange(0, 1_000),
    "failures": AllowedRange(1, SEEDS_MAX),
    "runs": AllowedRange(1, SEEDS_MAX),
    "until": AllowedRange(0, 7 * DAY_S, " seconds"),
    "budget": AllowedRange(0, 365 * DAY_S, " seconds", exclusive_min=True),
    "staleness-max": AllowedRange(0, 365 * DAY_S, " seconds"),
    "within": AllowedRange(0, _INTEGER_MAX, " ms"),
    "first": AllowedRange(0, _INTEGER_MAX),
    "limit": AllowedRange(0, _INTEGER_MAX),
    "keep-last": AllowedRange(0, _INTEGER_MAX),
    "under": AllowedRange(0, 1_000_000, " GiB"),
    "port": AllowedRange(0, 65_535),
    "gateway-port": AllowedRange(0, 65_535),
}
_DEFAULT_RANGE: Final = AllowedRange(-_INTEGER_MAX - 1, _INTEGER_MAX)


def check_number(name: str, value: float) -> None:
    """Raise ``BadInput`` if ``value`` is out of range for the option called ``name``."""
    problem = LIMITS.get(name, _DEFAULT_RANGE).problem(value)
    if problem is not None:
        raise BadOption(f"--{name}", problem)


def read_duration(name: str, value: object) -> float:
    """Return a duration, such as "5m" or a number, in the unit of the option called ``name``.

    Raises:
        BadInput: It is no duration, or not one that the option can hold.
    """
    try:
        return parse_duration(value, "ms" if name == "within" else "s")
    except BadInput as error:
        raise BadOption(f"--{name}", str(error)) from error


def unknown_bug_message(name: str, known: Iterable[str]) -> str:
    """Return the error message for an unknown bug, without listing the many known ones."""
    advice = f"{did_you_mean(name, known)} 'hearsay run --bug list' shows all"
    return f"{name!r} is not a known bug; {advice.lstrip()}"


def require_known(option: str, wanted: Sequence[object], known: Iterable[object]) -> None:
    """Raise ``BadInput``, naming ``option``, if a value in ``wanted`` is not in ``known``."""
    if not wanted:
        return
    names = sorted(set(map(str, known)), key=natural_key)
    for name in map(str, wanted):
        if name not in names:
            raise BadOption(option, f"there is no {name!r}{_describe_choices(name, names)}")


def _describe_choices(name: str, names: Sequence[str]) -> str:
    if not names:
        return ""
    listed = ", ".join(names[:_NAMES_MAX])
    if len(names) > _NAMES_MAX:
        listed += f" and {len(names) - _NAMES_MAX:,} more"
    suggestion = did_you_mean(name, names)
    return f"; {suggestion} There are {listed}" if suggestion else f", only {listed}"


def parse_seeds(text: str) -> range:
    """Parse a range of seeds, "A..B" (inclusive), or a single seed, "A".

    Raises:
        BadInput: The text is malformed, or the range is empty or longer than ``SEEDS_MAX``.  The
            message does not name the option or field; the caller adds that.
    """
    match = _SEEDS.fullmatch(text)
    if match is None:
        raise BadInput(f"{text!r} is neither a range of seeds (A..B) nor a single seed")
    first, last = int(match[1]), int(match[2] or match[1])
    if last < first:
        raise BadInput(f"{text!r} is an empty range, since it ends before it begins")
    if last - first >= SEEDS_MAX:
        raise BadInput(f"{text!r} holds more than {SEEDS_MAX:,} seeds")
    return range(first, last + 1)
