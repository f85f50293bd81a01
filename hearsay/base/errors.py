"""The errors that the harness raises, and the exit codes of commands."""

from __future__ import annotations

from collections.abc import Iterable
from enum import IntEnum
from typing import ClassVar

# Exit codes, shared by all commands that report a verdict.


class ExitCode(IntEnum):
    VALID = 0
    INVALID = 1
    BAD_INPUT = 2
    INCONCLUSIVE = 3
    ENVIRONMENT = 4


_WORST_FIRST = (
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
    return min(codes, key=_WORST_FIRST.index, default=ExitCode.INCONCLUSIVE)


# --------------------------------------------------------------------------------------


class HearsayError(Exception):
    """The base class of Hearsay's errors, except ``HistoryError``.  Its text is one line."""

    exit_code: ClassVar[ExitCode] = ExitCode.ENVIRONMENT


class BadInput(HearsayError):
    """The user asked for something impossible.  The text names the option or file, and says why."""

    exit_code = ExitCode.BAD_INPUT


class BadOption(BadInput):
    """An option, such as "--nodes", has a value that is wrong."""

    def __init__(self, option: str, problem: str) -> None:
        super().__init__(option, problem)
        self.option = option
        self.problem = problem

    def __str__(self) -> str:
        return ": ".join(self.args)


class EnvironmentFailure(HearsayError):
    """A port, a disk or a process was not available; the system under test is not to blame."""

    exit_code = ExitCode.ENVIRONMENT


class ReportError(HearsayError):
    """The report could not be written.  The verdict of the run stands nevertheless."""


class WrongField(ValueError):
    """A field of a fault, a trigger or a condition has an impossible value."""

    def __init__(self, field: str, problem: str) -> None:
        super().__init__(f"{field}: {problem}")
        self.field = field
        self.problem = problem
