"""The exit codes of commands, and which of several is the worst."""

from __future__ import annotations

from collections.abc import Iterable
from enum import IntEnum


class ExitCode(IntEnum):
    VALID = 0
    INVALID = 1
    BAD_INPUT = 2
    INCONCLUSIVE = 3
    ENVIRONMENT = 4


WORST_FIRST = (
    ExitCode.INVALID,
    ExitCode.ENVIRONMENT,
    ExitCode.BAD_INPUT,
    ExitCode.INCONCLUSIVE,
    ExitCode.VALID,
)


def worst(codes: Iterable[ExitCode]) -> ExitCode:
    """Return the worst of ``codes``, or ``INCONCLUSIVE`` if there are none.

    The order from worst to best is: invalid, failure of the environment, bad input, inconclusive,
    valid.
    """
    return min(codes, key=WORST_FIRST.index, default=ExitCode.INCONCLUSIVE)
