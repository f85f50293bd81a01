"""The exit codes of Hearsay's child processes, and the errors from running real processes."""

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
    """A child process failed: for example, it ended early or did not react to a signal."""

    def __init__(
        self,
        problem: str,
        last_log_lines: tuple[str, ...] = (),
        exit_status: int | str | None = None,
    ) -> None:
        super().__init__(problem, last_log_lines, exit_status)
        self.exit_status = exit_status
        self.problem = problem
        self.last_log_lines = last_log_lines

    def __str__(self) -> str:
        # Imported late, because it loads msgspec, and each start of a node imports this module.
        from hearsay.histories.cluster.log_lines import fatal_line, message_of  # noqa: PLC0415

        lines = (fatal_line(self.last_log_lines), *self.last_log_lines[-1:])
        messages = dict.fromkeys(message_of(line).strip() for line in lines)  # Without repeats.
        output = "; ".join(filter(None, messages))
        return f"{self.problem}; its output says: {output}" if output else self.problem


class ProcessControlError(LiveError):
    """We failed to run or to end a process.  The program itself is not to blame."""


class NotReady(ProcessFailed):
    """A process that we started runs, but was not ready to serve in time."""

    ports: frozenset[int] = frozenset()
    """The ports on which it listened by then, if they are known."""


class HarnessInterference(LiveError):
    """A process did not start, and the way in which we run it may be the cause.

    For example, a signal interrupts a system call that waits for the supervisor, and the node fails
    at its first start on an EINTR that it would otherwise never see.
    """
