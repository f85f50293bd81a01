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


class Waiting(Protocol):
    """A listener that is told the progress of reading and judging a history file."""

    def read(self, size: int) -> None:
        """Note that ``size`` more bytes of the file were read."""

    def judging(self, operations: int) -> None:
        """Note that the whole file was read and that its operations are being judged."""


@contextmanager
def waiting(path: Path) -> Iterator[Waiting]:
    """Show a progress bar while the context lasts, if standard error is a terminal."""
    if not sys.stderr.isatty():
        yield _Silence()
        return
    from hearsay.harness.cli.bar import ProgressBar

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


class _Silence:
    def read(self, size: int) -> None:
        pass

    def judging(self, operations: int) -> None:
        pass
