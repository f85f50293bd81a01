"""The console through which all text for people is printed.

Histories, logs and users' programs contain untrusted text: an escape sequence in it could clear
the screen, and a carriage return or a direction mark could hide what was printed.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Iterable
from typing import Final

from rich.console import Console, ConsoleOptions, RenderableType
from rich.segment import Segment

from hearsay.report.wording import visible

WIDTH_OF_FILES: Final = 1_000
"""The line width for output to a file or pipe: wide enough that no table is wrapped."""

_WIDTH_OF_SCREENS: Final = 120
_WIDTH_MIN: Final = 60
"""Summaries are laid out for at least this many columns, and wrap in a narrower terminal."""


class Terminal(Console):
    """A rich console that escapes control characters and does not interpret markup."""

    def __init__(
        self,
        *,
        stderr: bool = False,
        quiet: bool = False,
        width: int | None = None,
        soft_wrap: bool = True,
    ) -> None:
        """Open a console ``width`` characters wide; with ``soft_wrap``, lines may be longer."""
        super().__init__(
            stderr=stderr,
            quiet=quiet,
            width=width,
            markup=False,
            emoji=False,
            highlight=False,
            soft_wrap=soft_wrap,
        )
        if self._width is None and not self.is_terminal:
            self.width = WIDTH_OF_FILES

    def render(
        self, renderable: RenderableType, options: ConsoleOptions | None = None
    ) -> Iterable[Segment]:
        """Render with control characters escaped, except those that rich itself adds."""
        for segment in super().render(renderable, options):
            if segment.control or segment.text.isprintable():
                yield segment
            else:
                yield segment._replace(text="\n".join(map(visible, segment.text.split("\n"))))


def screen_width(console: Console) -> int:
    """Return the number of columns for which a summary is laid out."""
    # Output that goes to a file or a pipe is most often read on a screen, too.
    return max(console.width if console.width < WIDTH_OF_FILES else _WIDTH_OF_SCREENS, _WIDTH_MIN)


def print_json(text: str) -> None:
    """Print JSON text, replacing unprintable characters other than newlines by JSON escapes."""
    plain = (c if c.isprintable() or c == "\n" else json.dumps(c)[1:-1] for c in text)
    print(text if text.isprintable() else "".join(plain))


def print_error(line: str) -> None:
    """Print one line to standard error, with control characters escaped."""
    print(visible(line), file=sys.stderr)
