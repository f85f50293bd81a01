"""Show progress while a long history is read and judged."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from threading import Timer
from typing import Final, Protocol

PATIENCE_S: Final = 1.0
"""Seconds before the progress bar appears; shorter work needs none."""

EXPLAINING: Final = "Invalid; searching for the smallest evidence"


class Waiting(Protocol):
    """A listener that is told the progress of reading and judging a history file."""

    def read(self, size: int) -> None:
        """Note that ``size`` more bytes of the file were read."""

    def judging(self, operations: int) -> None:
        """Note that the whole file was read and that its operations are being judged."""

    def explaining(self) -> None:
        """Note that the history is invalid, and that small evidence is being searched for."""


@contextmanager
def waiting(path: Path) -> Iterator[Waiting]:
    """Show a progress bar while the context lasts, if standard error is a terminal."""
    if not sys.stderr.isatty():
        lines = _Lines()
        try:
            yield lines
        finally:
            lines.timer.cancel()
        return
    from hearsay.cli.bar import ProgressBar

    bar = ProgressBar(path)
    timer = Timer(PATIENCE_S, bar.progress.start)
    timer.start()
    try:
        yield bar
    finally:
        timer.cancel()
        timer.join()  # The timer's thread may be starting the bar right now.
        if bar.progress.live.is_started:
            bar.progress.stop()


class _Lines:
    """The listener for a file or pipe. It only says the verdict, if the evidence takes long."""

    def __init__(self) -> None:
        self.timer = Timer(PATIENCE_S, print, (EXPLAINING,), {"file": sys.stderr, "flush": True})

    def read(self, size: int) -> None:
        pass

    def judging(self, operations: int) -> None:
        pass

    def explaining(self) -> None:
        if self.timer.ident is None:
            self.timer.start()
