"""A CSV export is safe to open in a spreadsheet, and to print in a terminal."""

from __future__ import annotations

import csv
import io

import pytest

from hearsay.histories.text.notation import describe_value
from hearsay.histories.text.notation_parser import parse_history
from hearsay.report.export.table import write_csv


def exported(text: str) -> dict[str, str]:
    write_csv(parse_history(text), file := io.StringIO())
    (row,) = csv.DictReader(io.StringIO(file.getvalue()))
    return row


@pytest.mark.parametrize(
    ("value", "cell"),
    [
        ("=2+3", "'=2+3"),
        ("+A1", "'+A1"),
        ("-2+3", "'-2+3"),
        ("@SUM(A1)", "'@SUM(A1)"),
        (" =A1", "' =A1"),
        ("\uff1dA1", "'\uff1dA1"),
        ("a;=A1", "a;'=A1"),
        ("\t=A1", "\\t=A1"),
        ("\r=A1", "\\r=A1"),
        ("\x1b[2J", "\\x1b[2J"),
        ("ключ=1", "ключ=1"),
        (-5, "-5"),
        (-1.5e-9, "-1.5e-09"),
    ],
)
def test_a_value_is_no_formula_and_a_number_stays_a_number(value: object, cell: str) -> None:
    assert exported(f"0: write x {describe_value(value)} [1, 2]")["value"] == cell


def test_no_other_column_holds_a_formula() -> None:
    row = exported("0 at =a: read =b: failed (=c) [1, 2]")
    assert (row["node"], row["key"], row["reason"]) == ("'=a", "'=b", "'=c")
    assert exported("0: read x -> 5 [1, 2]")["answer"] == "'-> 5"
