"""Errors that the harness raises.  Each class sets the exit code of the failing command."""

from __future__ import annotations

from typing import ClassVar

from hearsay.exit_codes import ExitCode


class HarnessError(Exception):
    """Base class of the harness's errors.  The text is one line that a terminal can show."""

    exit_code: ClassVar[ExitCode] = ExitCode.ENVIRONMENT


class BadInput(HarnessError):
    """The user asked for something impossible.  The text names the option or file, and says why."""

    exit_code = ExitCode.BAD_INPUT


class EnvironmentFailure(HarnessError):
    """A port, a disk or a process was not available; the system under test is not to blame."""

    exit_code = ExitCode.ENVIRONMENT


class ReportError(HarnessError):
    """The report could not be written.  The verdict of the run stands nevertheless."""
