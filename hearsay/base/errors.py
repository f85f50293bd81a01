"""The errors that the harness raises."""

from __future__ import annotations

from typing import ClassVar

from hearsay.base.exit_codes import ExitCode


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


class TrialCrashed(Exception):
    """A test of whether this machine allows some feature has crashed, instead of giving an answer.

    This is no ``HearsayError``, so that it is reported as our bug, with its traceback.
    """


class BadField(ValueError):
    """A field of a fault, a trigger or a condition has an impossible value."""

    def __init__(self, field: str, problem: str) -> None:
        super().__init__(field, problem)  # So that it can be pickled.
        self.field = field
        self.problem = problem

    def __str__(self) -> str:
        return f"{self.field}: {self.problem}"
