"""Exit codes of our processes, and the errors that processes on this machine can cause."""

from __future__ import annotations

from enum import IntEnum


class ChildExitCode(IntEnum):
    """The exit code of a process of ours."""

    STOPPED = 0
    BROKEN_INVARIANT = 1
    CONFIGURATION = 2
    ENVIRONMENT = 4


class LiveError(Exception):
    """Base of all errors that real processes and their connections raise."""


class ProcessFailed(LiveError):
    """A process that we started did not do what it was started for."""


class NotReady(ProcessFailed):
    """A process that we started runs, but was not ready to serve in time."""
