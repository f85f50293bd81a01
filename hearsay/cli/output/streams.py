"""Standard output and error that outlive their readers.

After ``hearsay check FILE | head -1`` the exit code must still be the verdict, and a run must go
on to its end and be stored. So what nobody reads any more is dropped. A full disk stays an error.
"""

from __future__ import annotations

import io
import os
import sys
from typing import Any, TextIO


class _PipeSafeFile(io.FileIO):
    """A file that drops what is written to it, once a write has raised ``ignored_error``."""

    def __init__(self, fd: int, ignored_error: type[OSError]) -> None:
        super().__init__(fd, "w", closefd=False)
        self._ignored_error = ignored_error
        self.is_broken = False

    def write(self, data: Any, /) -> int:
        try:
            return super().write(data)
        except self._ignored_error:
            self.is_broken = True
            redirect_to_devnull(self.fileno())  # Child processes inherit the descriptor.
            return super().write(data)


def ignore_broken_pipes() -> None:
    """Replace the process's own standard output and error; leave redirected ones alone."""
    if sys.stdout is sys.__stdout__:
        sys.stdout = _reopen(1, sys.stdout, ConnectionError)
    if sys.stderr is sys.__stderr__:
        sys.stderr = _reopen(2, sys.stderr, OSError)  # There is no place to report its failure.


def is_stdout_broken() -> bool:
    """Return whether the reader of standard output has left, so that endless output can end."""
    raw = getattr(getattr(sys.stdout, "buffer", None), "raw", None)
    return isinstance(raw, _PipeSafeFile) and raw.is_broken


def redirect_to_devnull(fd: int) -> None:
    """Send all further output on ``fd`` to nowhere."""
    devnull = os.open(os.devnull, os.O_WRONLY)
    os.dup2(devnull, fd)
    os.set_inheritable(fd, True)
    if devnull != fd:
        os.close(devnull)


def _reopen(fd: int, old: TextIO | None, ignored_error: type[OSError]) -> TextIO:
    if old is None:  # It was closed, as by ">&-". The next file to be opened would take its place.
        redirect_to_devnull(fd)
    return io.TextIOWrapper(
        io.BufferedWriter(_PipeSafeFile(fd, ignored_error)),
        encoding=getattr(old, "encoding", "utf-8"),
        errors="backslashreplace",  # A terminal with another encoding must not cost the verdict.
        line_buffering=any(
            getattr(old, flag, False) for flag in ("line_buffering", "write_through")
        ),
    )
