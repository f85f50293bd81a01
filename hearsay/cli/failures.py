"""How a command ends early: an exception becomes one line and an exit code; Ctrl-C is noted."""

from __future__ import annotations

import errno
import signal
import tempfile
import traceback
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from hearsay.base.errors import ExitCode, HearsayError
from hearsay.histories.errors import HistoryError, UnwritableHistory


def explain_failure(error: BaseException) -> tuple[str, ExitCode]:
    """Return what went wrong, in one line, and the exit code for ``error``."""
    text = ": ".join(line.strip() for line in str(error).splitlines())
    match error:
        case HearsayError():
            return text, error.exit_code
        case UnwritableHistory():
            return text, ExitCode.ENVIRONMENT
        case HistoryError():
            return text, ExitCode.BAD_INPUT
        case MemoryError():
            return "out of memory; a shorter run or history needs less", ExitCode.ENVIRONMENT
        case OSError(errno=errno.ENOSPC):
            line = "no space left on the disk; 'hearsay runs --prune' deletes old runs"
            return line, ExitCode.ENVIRONMENT
        case OSError():
            line = f"the environment failed: {text}; see {_keep_traceback(error)}"
            return line, ExitCode.ENVIRONMENT
        case _:
            problem = f"{type(error).__name__}: {text}" if text else type(error).__name__
            line = f"a bug in Hearsay, so there is no verdict: {problem}"
            line += f"; please report it, and attach the traceback: {_keep_traceback(error)}"
            return line, ExitCode.ENVIRONMENT


def _keep_traceback(error: BaseException) -> str:
    """Write the traceback to a temporary file; return its path, or the traceback if that fails."""
    lines = "".join(traceback.format_exception(error))
    try:
        with tempfile.NamedTemporaryFile(
            "w", prefix="hearsay-", suffix=".txt", delete=False, encoding="utf-8"
        ) as file:
            file.write(lines)
    except OSError:
        return lines
    return file.name


# --------------------------------------------------------------------------------------
# The reaction of commands to Ctrl-C and SIGTERM.

_SIGNALS: Final = (signal.SIGINT, signal.SIGTERM)


@contextmanager
def interrupted_once() -> Iterator[None]:
    """Raise ``KeyboardInterrupt`` at the first SIGINT or SIGTERM, and ignore later ones.

    A signal may arrive twice: sent to this process, and again to its whole process group. The
    second must not interrupt the command while it prints its results so far.
    """

    def interrupt(*_: object) -> None:
        for number in _SIGNALS:
            signal.signal(number, signal.SIG_IGN)
        raise KeyboardInterrupt

    before = {number: signal.signal(number, interrupt) for number in _SIGNALS}
    try:
        yield
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)
