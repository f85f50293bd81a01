"""The console for tables and live displays; it escapes and wraps text as ``printing`` does."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Sequence
from typing import Any, Final

from rich.console import Console, ConsoleOptions, RenderableType
from rich.segment import Segment
from rich.table import Table
from rich.text import Text

from hearsay.base.printable import printable
from hearsay.cli.output.printing import fit_text
from hearsay.cli.output.table import table_lines

NON_TTY_WIDTH: Final = 1_000
"""The width of a console that writes to a file or pipe, and wraps nothing."""


class Terminal(Console):
    """A rich console that wraps between words, escapes control characters and ignores markup.

    Output to a file or pipe keeps each message on one line, for grep, unless $COLUMNS is set.
    """

    def __init__(self, *, stderr: bool = False, quiet: bool = False) -> None:
        # With ``soft_wrap``, rich itself breaks no line: it would break paths, too.
        super().__init__(
            stderr=stderr, quiet=quiet, markup=False, emoji=False, highlight=False, soft_wrap=True
        )
        if not self._width:  # Rich takes it from $COLUMNS.
            self._width = None if self.file.isatty() else NON_TTY_WIDTH

    def print(self, *objects: Any, **options: Any) -> None:
        """Print as rich does, but lay out strings and tables for the width of the console."""
        super().print(*map(self.lay_out, objects), **options)

    def lay_out(self, renderable: RenderableType) -> RenderableType:
        """Return a string or table in lines that fit the console; anything else as it is."""
        width = self.width if self.width < NON_TTY_WIDTH else sys.maxsize
        if isinstance(renderable, Table):
            return Text("\n").join(table_lines(renderable, width))
        if isinstance(renderable, str):
            return fit_text(renderable, width)
        return renderable

    def render(
        self, renderable: RenderableType, options: ConsoleOptions | None = None
    ) -> Iterable[Segment]:
        """Render with control characters escaped, except those that rich itself adds."""
        for segment in super().render(renderable, options):
            if segment.control or segment.text.isprintable():
                yield segment
            else:
                yield segment._replace(text="\n".join(map(printable, segment.text.split("\n"))))


def print_columns(rows: Iterable[Sequence[str]]) -> None:
    """Print a table without a header."""
    table = Table(show_header=False)
    for row in rows:
        table.add_row(*row)
    if table.rows:
        Terminal().print(table)
