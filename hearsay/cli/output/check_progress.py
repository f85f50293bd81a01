"""Show progress while a long history is read and checked."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from threading import Timer
from typing import Final

from hearsay.analysis.progress import CheckProgress

BAR_DELAY_S: Final = 1.0
"""Seconds before the progress bar appears; shorter work needs none; a guess."""

EXPLAINING_MESSAGE: Final = "Invalid; searching for the smallest evidence"


@contextmanager
def show_progress(path: Path | None = None) -> Iterator[CheckProgress]:
    """Show a progress bar while the context lasts, if standard error is a terminal.

    ``path`` is the history file that is read, if any.
    """
    if not sys.stderr.isatty():
        progress = _PlainProgress()
        try:
            yield progress
        finally:
            progress.timer.cancel()
        return
    from hearsay.cli.output.progress_bar import ProgressBar

    bar = ProgressBar(path, EXPLAINING_MESSAGE)
    timer = Timer(BAR_DELAY_S, bar.progress.start)
    timer.start()
    try:
        yield bar
    finally:
        timer.cancel()
        timer.join()  # The timer's thread may be starting the bar right now.
        if bar.progress.live.is_started:
            bar.progress.stop()


class _PlainProgress(CheckProgress):
    """The listener for a file or pipe. It only says the verdict, if the evidence takes long."""

    def __init__(self) -> None:
        self.timer = Timer(
            BAR_DELAY_S, print, (EXPLAINING_MESSAGE,), {"file": sys.stderr, "flush": True}
        )

    def on_explain(self) -> None:
        if self.timer.ident is None:  # It has not been started; a thread can start only once.
            self.timer.start()
