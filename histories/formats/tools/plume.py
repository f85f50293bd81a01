"""The text format of checkers of isolation levels (Plume, PolySI, AWDIT), one step per line.

    w(7,1,0,3)
    r(7,1,1,4)

The numbers are key, value, session and transaction; transaction -1 marks an aborted step. Each key
holds 0 at first. The format has no times, only the order within each session.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

from hearsay.histories.formats.entry import Data, HistoryEntry, MalformedRecord

_STEP: Final = re.compile(
    r"\s*([rw])\(\s*(\d{1,18})\s*,\s*(\d{1,18})\s*,\s*(\d{1,18})\s*,\s*(-?\d{1,18})\s*\)\s*"
)
_ABORTED: Final = "-1"


class Transaction(NamedTuple):
    """A transaction without times.

    ``number`` is its entry's, a step is [f, key, value], and ``id`` is its name in the file.
    """

    number: int
    session: int
    is_committed: bool
    steps: list[list[Data]]
    id: str = ""


def is_step(line: str) -> bool:
    """Return whether a line begins like a step."""
    return re.match(r"\s*[rw]\(\s*\d+\s*,", line, re.IGNORECASE) is not None


def entries_of(lines: Iterable[str]) -> list[HistoryEntry]:
    """Group the lines by transaction, and return one completion entry for each transaction.

    Each line must be one read or write, such as ``r(key,value,session,transaction)``. Any other
    line that is not blank raises ``MalformedRecord``.
    """
    transactions: dict[tuple[str, ...], Transaction] = {}
    for number, line in enumerate(lines):
        if not line.strip():
            continue
        step = _STEP.fullmatch(line.lower())
        if step is None:
            raise MalformedRecord(
                "must have the form r(key,value,session,transaction) or w(...)", number
            )

        f, key, value, session, txn_id = step.groups()
        is_committed = txn_id != _ABORTED
        # Nothing tells which aborted steps belong together, so each becomes its own transaction.
        name = (session, txn_id, "" if is_committed else str(number))
        new_txn = Transaction(
            number, int(session), is_committed, steps=[], id=txn_id if is_committed else ""
        )
        transactions.setdefault(name, new_txn).steps.append([f, int(key), int(value)])
    return completion_entries(list(transactions.values()))


def completion_entries(transactions: Sequence[Transaction]) -> list[HistoryEntry]:
    """Return one completion entry for each transaction.

    A read of 0 becomes a read of nil if nobody wrote that 0: it is the initial value.
    """
    # These files have no nil. But once a step writes 0 to a key, a read of 0 may have seen that.
    steps = (step for txn in transactions for step in txn.steps)
    zeroed = {repr(key) for f, key, value in steps if f == "w" and value == 0}

    def with_initial_as_nil(f: Data, key: Data, value: Data) -> Data:
        is_initial = value == 0 and repr(key) not in zeroed
        return [f, key, None if is_initial else value]

    return [
        HistoryEntry(
            number=txn.number,
            process=txn.session,
            type="ok" if txn.is_committed else "fail",
            f="txn",
            value=[with_initial_as_nil(*step) for step in txn.steps],
            extra={"transaction": txn.id} if txn.id else None,
        )
        for txn in transactions
    ]
