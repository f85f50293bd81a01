"""The text format of checkers of isolation levels (Plume, PolySI, AWDIT), one step per line.

    w(7,1,0,3)
    r(7,1,1,4)

The numbers are key, value, session and transaction; transaction -1 marks an aborted step. Each key
holds 0 at first. The format has no times, only the order within each session.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final

from hearsay.histories.formats.entry import Data, HistoryEntry
from hearsay.histories.formats.jepsen import Strange

_STEP: Final = re.compile(
    r"\s*([rw])\(\s*(\d{1,18})\s*,\s*(\d{1,18})\s*,\s*(\d{1,18})\s*,\s*(-?\d{1,18})\s*\)\s*"
)
_ABORTED: Final = "-1"


def entries_of(lines: Iterable[str]) -> list[HistoryEntry]:
    """Group the lines by transaction, and return one completion entry for each transaction.

    Each line must be one read or write, such as ``r(key,value,session,transaction)``. Any other
    line that is not blank raises ``Strange``.
    """
    transactions: dict[tuple[str, ...], list[list[Data]]] = {}
    first_lines: dict[tuple[str, ...], int] = {}
    written: set[tuple[int, int]] = set()
    for number, line in enumerate(lines):
        if not line.strip():
            continue
        step = _STEP.fullmatch(line)
        if step is None:
            raise Strange("must have the form r(key,value,session,transaction) or w(...)", number)
        f, key, value = step[1], int(step[2]), int(step[3])
        # Nothing tells which aborted steps belong together, so each becomes its own transaction.
        name = (*step.groups()[3:], str(number) if step[5] == _ABORTED else "")
        first_lines.setdefault(name, number)
        transactions.setdefault(name, []).append([f, key, value])
        if f == "w":
            written.add((key, value))
    return [
        HistoryEntry(
            number=first_lines[name],
            process=int(name[0]),
            type="fail" if name[1] == _ABORTED else "ok",
            f="txn",
            value=[_with_nil(step, written) for step in steps],
        )
        for name, steps in transactions.items()
    ]


def _with_nil(step: list[Data], written: set[tuple[int, int]]) -> list[Data]:
    """Turn a read of 0 into a read of nil if nobody wrote that 0: it is the initial value."""
    f, key, value = step
    return [f, key, None] if f == "r" and value == 0 and (key, 0) not in written else step
