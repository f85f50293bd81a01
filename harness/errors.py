"""Errors that the harness raises, each with the exit code of the command that it ends."""

from __future__ import annotations

from pathlib import Path
from typing import ClassVar

from hearsay.harness.exit_codes import ExitCode


class HarnessError(Exception):
    """Base class of the harness's errors.  The text is one line that a terminal can show."""

    exit_code: ClassVar[ExitCode] = ExitCode.ENVIRONMENT


class BadInput(HarnessError):
    """The user asked for something impossible.  The text names the option or file, and says why."""

    exit_code = ExitCode.BAD_INPUT


class TooNew(BadInput):
    """A file was written by a newer version of Hearsay, so its format may have changed."""

    def __init__(self, file: Path, schema_version: int) -> None:
        super().__init__(
            f"{file}: a newer version of hearsay wrote this file (schema_version {schema_version});"
            " update hearsay to read it"
        )


class EnvironmentFailure(HarnessError):
    """A port, a disk or a process was not available; the system under test is not to blame."""

    exit_code = ExitCode.ENVIRONMENT


class ReportError(HarnessError):
    """The report could not be written.  The verdict of the run stands nevertheless."""
