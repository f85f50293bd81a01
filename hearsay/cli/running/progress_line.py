"""Show how far a campaign, a shrink or a bisection has come."""

from __future__ import annotations

from datetime import timedelta
from typing import Final, Self

from rich.console import Console
from rich.live import Live
from rich.progress_bar import ProgressBar
from rich.table import Table
from rich.text import Text

PRINT_INTERVAL_S: Final = 60.0
"""Without a terminal, a line of progress is printed after this many seconds; a guess."""

_BAR_WIDTH: Final = 16


class ProgressLine:
    """One line with a bar, which disappears at the end; in a file or pipe, a line a minute."""

    def __init__(self, console: Console) -> None:
        self._console = console
        self._printed_at_s = 0.0
        # Workers are forked while the line is shown, and a fork is unsafe if there are threads.
        self._live = Live(console=console, transient=True, auto_refresh=False)

    def __enter__(self) -> Self:
        if self._console.is_terminal:
            self._live.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._live.stop()

    def show(
        self, elapsed_s: float, message: str, fraction: float | None = None, *details: str
    ) -> None:
        """Show ``message``; the bar is filled to ``fraction``, or pulses if that is unknown.

        A terminal shows each of the ``details`` below it; in a file, they continue the line.
        """
        text = f"{timedelta(seconds=int(elapsed_s))} {message}"
        if self._console.is_terminal:
            lines = Table.grid()
            lines.add_row(bar_with_text(Text(text), fraction))
            for detail in details:
                lines.add_row(Text(detail))
            self._live.update(lines, refresh=True)
        elif elapsed_s >= self._printed_at_s + PRINT_INTERVAL_S:
            self._printed_at_s = elapsed_s - elapsed_s % PRINT_INTERVAL_S
            self._console.print(". ".join((text, *details)))


def bar_with_text(text: Text, fraction: float | None) -> Table:
    """Return a bar followed by ``text``, which is cut off at the edge of the terminal."""
    text.no_wrap, text.overflow = True, "ellipsis"
    line = Table.grid(padding=(0, 1))
    line.add_column(width=_BAR_WIDTH, no_wrap=True)
    line.add_row(ProgressBar(1.0, fraction or 0.0, _BAR_WIDTH, pulse=fraction is None), text)
    return line
