"""The console through which all text for people is printed, and its tables.

Histories, logs and users' programs contain untrusted text: an escape sequence in it could clear
the screen, and a carriage return or a direction mark could hide what was printed.
"""

from __future__ import annotations

import json
import re
import sys
from collections.abc import Iterable, Iterator, Sequence
from itertools import accumulate
from typing import Any, Final

from rich.cells import cell_len
from rich.console import Console, ConsoleOptions, RenderableType
from rich.segment import Segment
from rich.table import Table
from rich.text import Text

from hearsay.report.wording import visible, wrap

WIDTH_OF_FILES: Final = 1_000
"""The width of a console that writes to a file or pipe, and wraps nothing."""

_WIDTH_OF_SCREENS: Final = 120
_WIDTH_MIN: Final = 60
"""Summaries are laid out for at least this many columns, and wrap in a narrower terminal."""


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
            self._width = None if self.file.isatty() else WIDTH_OF_FILES

    def print(self, *objects: Any, **options: Any) -> None:
        """Print as rich does, but lay out strings and tables for the width of the console."""
        super().print(*map(self.lay_out, objects), **options)

    def lay_out(self, printed: RenderableType) -> RenderableType:
        """Return a string or table in lines that fit the console; anything else as it is."""
        width = self.width if self.width < WIDTH_OF_FILES else sys.maxsize
        if isinstance(printed, Table):
            return Text("\n").join(table_lines(printed, width))
        if isinstance(printed, str):
            lines = map(visible, printed.expandtabs().split("\n"))
            return "\n".join(row for line in lines for row in wrap(line, width))
        return printed

    def render(
        self, renderable: RenderableType, options: ConsoleOptions | None = None
    ) -> Iterable[Segment]:
        """Render with control characters escaped, except those that rich itself adds."""
        for segment in super().render(renderable, options):
            if segment.control or segment.text.isprintable():
                yield segment
            else:
                yield segment._replace(text="\n".join(map(visible, segment.text.split("\n"))))


def print_text(text: str = "") -> None:
    """Print a message to standard output."""
    Terminal().print(text)


def print_docstring(text: str) -> None:
    """Print text whose sentences were broken into lines for a source file."""
    print_text(re.sub(r"(?<![.:\n])\n(?=[\w(`])", " ", text).replace(".  ", ". "))


def print_columns(rows: Iterable[Sequence[str]]) -> None:
    """Print a table without a header."""
    table = Table(show_header=False)
    for row in rows:
        table.add_row(*row)
    if table.rows:
        Terminal().print(table)


def print_json(text: str) -> None:
    """Print JSON text, replacing unprintable characters other than newlines by JSON escapes."""
    plain = (c if c.isprintable() or c == "\n" else json.dumps(c)[1:-1] for c in text)
    print(text if text.isprintable() else "".join(plain))


def print_error(line: str) -> None:
    """Print one message to standard error."""
    Terminal(stderr=True).print(visible(line))


# --------------------------------------------------------------------------------------
# Lay out a table in plain columns, for any width, without cutting a cell.
#
# A long last cell wraps in its column. Other cells that do not fit go below their row, by name::
#
#     run                 verdict  system
#     20261128T101010Z-7  invalid  etcd
#       faults: kill, pause

_GAP: Final = 2
_ROOM_MIN: Final = 24
"""A cell wraps in its column only if the column has this many characters."""


def table_lines(table: Table, width: int) -> Iterator[Text]:
    """Yield the lines of ``table``, whose cells are strings or ``Text`` of one style."""
    names = [str(column.header) for column in table.columns]
    columns = [
        _aligned([Text(name, "bold"), *map(_cell, column.cells)], column.justify)
        for name, column in zip(names, table.columns, strict=True)
    ]
    widths = (max(cell.cell_len for cell in column) + _GAP for column in columns[:-1])
    starts = [0, *accumulate(widths)]
    header, *rows = zip(*columns, strict=True)
    if table.title:
        yield from (Text(row, "bold") for row in wrap(str(table.title), width))
    if table.show_header:
        yield next(_row_lines(header, names, starts, width))
    for cells, row in zip(rows, table.rows, strict=True):
        for line in _row_lines(cells, names, starts, width):
            line.stylize_before(row.style or "")
            yield line


def _cell(cell: object) -> Text:
    return Text(visible(str(cell)), cell.style if isinstance(cell, Text) else "")


def _aligned(column: list[Text], justify: str) -> list[Text]:
    if justify == "right":
        width = max(cell.cell_len for cell in column)
        for cell in column:
            cell.pad_left(width - cell.cell_len)
    return column


def _row_lines(
    cells: Sequence[Text], names: Sequence[str], starts: Sequence[int], width: int
) -> Iterator[Text]:
    line = Text()
    below = list[Text]()
    for cell, name, start in zip(cells, names, starts, strict=True):
        if not cell.plain.strip():
            continue
        room = width - start
        wraps = start == starts[-1] and room >= _ROOM_MIN
        first, *rest = wrap(cell.plain, room, hang=0) if wraps else [cell.plain]
        if not start or (not below and max(map(cell_len, (name, first, *rest))) <= room):
            line.append(" " * (start - line.cell_len)).append(first, cell.style)
            below += (Text(" " * start).append(row, cell.style) for row in rest)
            continue
        said = f"  {name}{': ' if name else ''}{cell.plain.strip()}"
        if name and len(below) == 1 and below[-1].cell_len + cell_len(said) <= width:
            below[-1].append(said, cell.style)
        else:
            below += (Text(row, cell.style) for row in wrap(said, width))
    yield line
    yield from below
