"""Export operations as rows, for spreadsheets and data frames."""

from __future__ import annotations

import csv
import re
from pathlib import Path
from typing import Any, BinaryIO, Final, TextIO

from hearsay.base.errors import BadInput
from hearsay.base.printable import printable, printable_json
from hearsay.histories.calls.json_values import to_json
from hearsay.histories.columns.table import column_type, table_of
from hearsay.histories.history import History
from hearsay.histories.text.notation import describe_call, describe_outcome

_NUMBER: Final = re.compile(r"-[0-9]+(?:\.[0-9]+)?(?:e[+-]?[0-9]+)?")
_SIGN: Final = r"[=+@\-\uff1d\uff0b\uff20\uff0d]"
_FORMULA_START: Final = re.compile(rf'^(?=\s*+{_SIGN})|(?<=;)(?=[\s"]*+{_SIGN})')
"""Matches where a spreadsheet would see a formula, also with the wide signs of East Asia.

Where decimals are written with a comma, Excel begins a new cell at each semicolon.
"""


def write_csv(history: History, file: TextIO) -> None:
    """Write the operations as CSV (RFC 4180), with the names of the columns in the first line.

    No cell is a formula, and none has control characters; Parquet keeps every text exactly.
    """
    columns = _columns(history)
    writer = csv.writer(file)
    writer.writerow(map(_csv_cell, columns))
    for row in zip(*columns.values(), strict=True):
        writer.writerow(map(_csv_cell, row))


def write_parquet(history: History, file: Path | BinaryIO) -> None:
    """Write the operations as a Parquet file with typed columns.

    A column that holds collections, or values of several types, holds their JSON.

    Raises:
        BadInput: pyarrow is not installed.
    """
    try:
        import pyarrow
        from pyarrow import parquet
    except ModuleNotFoundError as error:
        raise BadInput("--to parquet: needs pyarrow; install it: pip install pyarrow") from error
    types = {bool: "bool", int: "int64", float: "double", str: "string", bytes: "binary"}
    arrays = {}
    for name, cells in _columns(history).items():
        if kind := types.get(column_type(name, cells)):
            arrays[name] = pyarrow.array(cells, type=kind)
        else:
            arrays[name] = pyarrow.array(list(map(_as_text, cells)), type="string")
    parquet.write_table(pyarrow.table(arrays), file)


def _columns(history: History) -> dict[str, list[Any]]:
    """Return the columns of ``History.to_frame``, and ``call`` and ``answer`` for people."""
    return table_of(history.ops) | {
        "call": [describe_call(op.call) for op in history.ops],
        "answer": [describe_outcome(op.call, op.outcome) for op in history.ops],
    }


def _csv_cell(cell: object) -> str:
    """Return the text of a cell; a spreadsheet shows =2+3 as text after an apostrophe."""
    text = printable(cell) if isinstance(cell, str) else _as_text(cell) or ""
    return text if _NUMBER.fullmatch(text) else _FORMULA_START.sub("'", text)


def _as_text(cell: object) -> str | None:
    return None if cell is None else printable_json(to_json(cell))
