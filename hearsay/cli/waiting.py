"""Show progress while a long history is read and judged."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from threading import Timer
from typing import Final

from hearsay.library.progress import CheckProgress

PATIENCE_S: Final = 1.0
"""Seconds before the progress bar appears; shorter work needs none."""

EXPLAINING: Final = "Invalid; searching for the smallest evidence"


@contextmanager
def waiting(path: Path | None = None) -> Iterator[CheckProgress]:
    """Show a progress bar while the context lasts, if standard error is a terminal.

    ``path`` is the history file that is read, if any.
    """
    if not sys.stderr.isatty():
        lines = _Lines()
        try:
            yield lines
        finally:
            lines.timer.cancel()
        return
    from hearsay.cli.bar import ProgressBar

    bar = ProgressBar(path, EXPLAINING)
    timer = Timer(PATIENCE_S, bar.progress.start)
    timer.start()
    try:
        yield bar
    finally:
        timer.cancel()
        timer.join()  # The timer's thread may be starting the bar right now.
        if bar.progress.live.is_started:
            bar.progress.stop()


class _Lines(CheckProgress):
    """The listener for a file or pipe. It only says the verdict, if the evidence takes long."""

    def __init__(self) -> None:
        self.timer = Timer(PATIENCE_S, print, (EXPLAINING,), {"file": sys.stderr, "flush": True})

    def explaining(self) -> None:
        if self.timer.ident is None:
            self.timer.start()
