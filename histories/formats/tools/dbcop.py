"""Read the JSON histories of dbcop (Biswas & Enea 2019): a list of sessions of transactions.

    [[{"events": [{"Write": {"variable": 7, "version": 1}}], "committed": true}], ...]

The list may be the field "data" of a map that describes the test. Old versions write "success" for
"committed", and an event as ``{"write": true, "variable": 7, "value": 1, "success": true}``. The
compact spelling is ``["w", 7, 1]``. The format has no times, only the order within each session.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator
from typing import Final

from hearsay.histories.formats.codecs.base import to_edn
from hearsay.histories.formats.entry import Data, HistoryEntry, MalformedRecord
from hearsay.histories.formats.tools.plume import Transaction, completion_entries

_METADATA_FIELDS: Final = frozenset({"params", "info", "start", "end"})


def entries_of(values: Iterable[tuple[int, Data]], left_out: Counter[str]) -> list[HistoryEntry]:
    """Return one completion entry for each transaction, and count in ``left_out`` what has none.

    ``values`` are the sessions, or the one map around them, each with its index in the file.

    Raises:
        MalformedRecord: A value is not what dbcop writes.
    """
    transactions: list[Transaction] = []
    for session, (number, listed) in enumerate(_sessions(values)):
        for index, transaction in enumerate(listed):
            try:
                steps, is_committed = _transaction(transaction, left_out)
            except ValueError as error:
                location = f"session {session + 1}, transaction {index + 1}"
                raise MalformedRecord(f"{location}: {error}", number) from error
            if steps:
                transactions.append(Transaction(number, session, is_committed, steps))
            else:
                left_out["transactions without events"] += 1
    return completion_entries(transactions)


def _sessions(values: Iterable[tuple[int, Data]]) -> Iterator[tuple[int, list[Data]]]:
    for number, value in values:
        match value:
            case {"data": list(sessions), **rest} if not number and rest.keys() <= _METADATA_FIELDS:
                pass
            case dict():
                known = ", ".join(sorted(_METADATA_FIELDS))
                raise MalformedRecord(
                    f"dbcop writes one map, with no fields but data, {known}", number
                )
            case _:
                sessions = [value]
        for session in sessions:
            if not isinstance(session, list):
                raise MalformedRecord("a session must be a list of transactions", number)
            yield number, session


def _transaction(value: Data, left_out: Counter[str]) -> tuple[list[list[Data]], bool]:
    """Return the steps of a transaction, and whether it committed.  Raises ValueError."""
    fields = dict(value) if isinstance(value, dict) else {}
    events = fields.pop("events", None)
    succeeded = fields.pop("committed" if "committed" in fields else "success", None)
    if fields or not isinstance(events, list) or not isinstance(succeeded, bool):
        raise ValueError("it must have the fields events and committed, and no others")
    steps = [step for event in events if (step := _step(event))]
    if failed := len(events) - len(steps):
        left_out["events that failed"] += failed
    return steps, succeeded


def _step(event: Data) -> list[Data] | None:
    """Return an event as [f, key, value]; ``None`` if it failed.  Raises ValueError."""
    match event:
        case ["r" | "w" as f, key, value]:
            return [f, key, value]
        case {"Read": {"variable": key, "version": value, **more}, **rest} if not (more or rest):
            return ["r", key, value]
        case {"Write": {"variable": key, "version": value, **more}, **rest} if not (more or rest):
            return ["w", key, value]
        case {"write": bool(writes), "variable": key, "value": value, **rest} if _is_status(rest):
            if not rest.get("success", True):
                return None
            return ["w" if writes else "r", key, value]
        case _:
            raise ValueError(f"{to_edn(event)[:80]} is not a read or a write of a variable")


def _is_status(fields: dict[object, object]) -> bool:
    """Return whether there is no field but "success", which is true or false if it is there."""
    return fields.keys() <= {"success"} and isinstance(fields.get("success", True), bool)
