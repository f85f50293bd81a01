"""A part of a history looks as if the other transactions had never run."""

from __future__ import annotations

import numpy as np
import pytest

from hearsay.checker.transactions.check import infer_dependencies
from hearsay.checker.transactions.polygraph.subhistory import subhistory
from hearsay.histories.columns.txn_columns import WRITE
from hearsay.histories.text.notation_parser import parse_history

REGISTERS = """
    0: write x 1                                              [0, 9]
    1: txn { read y; write x 2 }: unknown                     [0, ?]
    2: txn { read x; read x; read y } -> 1 | 2 | 7            [0, 9]"""
LISTS = """
    0: append x 1                                             [0, 9]
    1: txn { read y; append x 2 }: unknown                    [0, ?]
    2: txn { read x; read x; read y } -> [1] | [1, 2] | [7]   [0, 9]"""


@pytest.mark.parametrize(
    ("workload", "text", "steps"),
    [("wr", REGISTERS, [2, [2], [7]]), ("append", LISTS, [2, [], [2], [7]])],
    ids=["registers", "lists"],
)
def test_unanswered_reads_and_the_values_of_others_are_dropped(
    workload: str, text: str, steps: list[object]
) -> None:
    whole = infer_dependencies(parse_history(text), workload, None)
    rows = np.array([1, 2])
    part = subhistory(whole.columns, whole.writes, rows, is_list_append=workload == "append")

    # A write is shown as its value, and a read as the list of the values that it saw.
    seen = np.split(part.seen, part.seen_offset[1:-1])
    assert steps == [
        part.values[argument] if f == WRITE else [part.values[version] for version in versions]
        for f, argument, versions in zip(part.f, part.argument, seen, strict=True)
    ]
    assert part.offset.tolist() == [0, 1, len(steps)]
