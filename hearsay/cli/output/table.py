"""Lay out a table in plain columns, for any width, without cutting a cell.

A long last cell wraps in its column. Other cells that do not fit go below their row, by name::

    run                 verdict  system
    20261128T101010Z-7  invalid  etcd
      faults: kill, pause
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import accumulate
from typing import Final

from rich.cells import cell_len
from rich.table import Table
from rich.text import Text

from hearsay.base.printable import printable
from hearsay.report.wrapping import wrap

_GAP: Final = 2
_WRAP_WIDTH_MIN: Final = 24
"""A cell wraps in its column only if the column has this many characters."""


def table_lines(table: Table, width: int) -> Iterator[Text]:
    """Yield the lines of ``table``, whose cells are strings or ``Text`` of one style."""
    names = [str(column.header) for column in table.columns]
    columns = [
        _aligned([Text(name, "bold"), *map(_cell, column.cells)], column.justify)
        for name, column in zip(names, table.columns, strict=True)
    ]
    # Each column is a list of cells, of which the first is its header.
    widths = (max(cell.cell_len for cell in column) + _GAP for column in columns[:-1])
    starts = [0, *accumulate(widths)]
    header, *rows = zip(*columns, strict=True)

    if table.title:
        yield from (Text(row, "bold") for row in wrap(str(table.title), width))
    if table.show_header:  # Names that do not fit are left out: their cells get them as labels.
        yield next(_row_lines(header, names, starts, width))
    for cells, row in zip(rows, table.rows, strict=True):
        for line in _row_lines(cells, names, starts, width):
            line.stylize_before(row.style or "")
            yield line


def _cell(cell: object) -> Text:
    return Text(printable(str(cell)), cell.style if isinstance(cell, Text) else "")


def _aligned(column: list[Text], justify: str) -> list[Text]:
    if justify == "right":
        width = max(cell.cell_len for cell in column)
        for cell in column:
            cell.pad_left(width - cell.cell_len)
    return column


def _row_lines(
    cells: Sequence[Text], names: Sequence[str], starts: Sequence[int], width: int
) -> Iterator[Text]:
    """Yield the line of a row, and then those for the cells that wrap or do not fit."""
    line = Text()
    below = list[Text]()
    for cell, name, start in zip(cells, names, starts, strict=True):
        if not cell.plain.strip():
            continue

        is_first, is_last = start == 0, start == starts[-1]
        available = width - start
        wraps = is_last and available >= _WRAP_WIDTH_MIN
        first, *rest = wrap(cell.plain, available, indent=0) if wraps else [cell.plain]
        # The name must fit, too: otherwise the header has left this column out.
        fits = max(map(cell_len, (name, first, *rest))) <= available
        # The first cell always stays in the line.  Once a cell has gone below, all later ones do.
        if is_first or (fits and not below):
            line.append(" " * (start - line.cell_len)).append(first, cell.style)
            below += (Text(" " * start).append(row, cell.style) for row in rest)
            continue

        # Labelled cells share the first line below for as long as it has room.
        label = f"{name}: " if name else ""
        labelled = f"  {label}{cell.plain.strip()}"
        if name and len(below) == 1 and below[-1].cell_len + cell_len(labelled) <= width:
            below[-1].append(labelled, cell.style)
        else:
            below += (Text(row, cell.style) for row in wrap(labelled, width))
    yield line
    yield from below
