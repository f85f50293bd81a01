"""Turn the exception that ends a command into one line and an exit code."""

from __future__ import annotations

import errno
import tempfile
import traceback

from hearsay.base.errors import HearsayError
from hearsay.base.exit_codes import ExitCode
from hearsay.base.installation import installation_problem
from hearsay.histories.errors import HistoryError, UnwritableHistory


def explain_failure(error: BaseException) -> tuple[str, ExitCode]:
    """Return what went wrong, in one line, and the exit code for ``error``."""
    text = ": ".join(line.strip() for line in str(error).splitlines())
    for cause in (error, error.__cause__):
        if isinstance(cause, OSError) and cause.errno in (errno.ENOSPC, errno.EDQUOT):
            problem = "no space left on the disk" if cause is error else text
            return f"{problem}; 'hearsay runs --prune' deletes old runs", ExitCode.ENVIRONMENT
    match error:
        case HearsayError():
            return text, error.exit_code
        case UnwritableHistory():
            return text, ExitCode.ENVIRONMENT
        case HistoryError():
            return text, ExitCode.BAD_INPUT
        case MemoryError():
            return "out of memory; try a shorter run or history", ExitCode.ENVIRONMENT
        case _ if missing := installation_problem(error):
            return f"{missing}; see {_save_traceback(error)}", ExitCode.ENVIRONMENT
        case OSError():
            line = f"the environment failed: {text}; see {_save_traceback(error)}"
            return line, ExitCode.ENVIRONMENT
        case _:
            problem = f"{type(error).__name__}: {text}" if text else type(error).__name__
            line = f"a bug in Hearsay, so there is no verdict: {problem}"
            line += f"; please report it, and attach the traceback: {_save_traceback(error)}"
            return line, ExitCode.ENVIRONMENT


def _save_traceback(error: BaseException) -> str:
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
