"""Turn scans into reads of single keys, so that the other checks find phantoms too.

A scan reads every key in its range: those that it returns, and also those that it does not. Only
keys that are ever written matter, and the history names them all. For example, if some transaction
writes k2 and another k3, then ``scan k0 "k5" -> ["k3", 7]`` reads k2 -> nil and k3 -> 7.

A predicate on values hides more. If ``("=", 7)`` does not return k2, that key was absent or held
another value. That is a read only if the history leaves one possibility (Elle's "closed predicate"
test makes sure of that), and otherwise the scan is *undecided*.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Hashable, Iterator, Sequence
from dataclasses import replace
from enum import Enum, auto
from itertools import islice, takewhile
from typing import Any, NamedTuple

from hearsay.histories.calls.call import (
    Failed,
    Ok,
    Read,
    Scan,
    Txn,
    Value,
    Write,
    answered_steps,
    rows_of,
)
from hearsay.histories.calls.values import value_key
from hearsay.histories.final_reads import steps_of
from hearsay.histories.history import History
from hearsay.histories.op import Op, replace_fields


def has_scans(history: History) -> bool:
    calls = (op.call for op in history.first_of_each_function())
    return any(type(step) is Scan for call in calls for step in steps_of(call))


class _ScanInTxn(NamedTuple):
    """A scan and its answer, after the ``earlier`` steps of its transaction and their answers."""

    earlier: list[tuple[Any, Value]]
    scan: Scan
    answer: Value


def _scan_at(op: Op, position: int) -> _ScanInTxn:
    *earlier, (scan, answer) = islice(answered_steps(op.call, op.outcome), position + 1)
    assert isinstance(scan, Scan)
    return _ScanInTxn(earlier, scan, answer)


def item_reads(op: Op, position: int) -> list[tuple[str, Value]]:
    """Return the reads of a scan that count even where phantoms are allowed.

    These are the rows that it found, and the absence of the ``known_rows_missed``.  With a
    predicate, such a row need not be absent, since it may hold another value now.
    """
    _, scan, answer = _scan_at(op, position)
    absent = () if scan.where else known_rows_missed(op, position)
    return rows_of(answer) + [(key, None) for key in absent]


def known_rows_missed(op: Op, position: int) -> dict[str, Value]:
    """Return the matching rows that a scan lacks, although its transaction read or wrote them."""
    earlier, scan, answer = _scan_at(op, position)

    known: dict[str, Value] = {}
    for step, seen in earlier:
        if type(step) is Scan:
            if not step.where:  # It has shown that all other keys in its range are absent.
                known = {key: value for key, value in known.items() if not step.covers(key)}
            known.update(rows_of(seen))
        else:
            known[step.key] = step.value if type(step) is Write else seen

    found = dict(rows_of(answer))
    expected = (key for key, value in known.items() if scan.covers(key) and scan.selects(value))
    return {key: known[key] for key in expected if key not in found}


class _NoRead(Enum):
    """Why a key that a scan did not return does not count as read."""

    NEVER_MATCHES = auto()  # The scan depends on none of the key's writes.
    UNDECIDED = auto()  # The history leaves open what the key held.


class ScannedKeys:
    """Every value that each key of a history can hold, from which the reads of a scan follow.

    Attributes:
        undecided: A scan and a key that it may or may not have had to return, once one was met.
    """

    def __init__(self, history: History) -> None:
        self._values: dict[str, dict[Hashable, Value]] = {
            key: {value_key(value): value} for key, value in history.initial.contents.items()
        }
        for op in history.ops:
            if type(op.outcome) is Failed:
                continue
            for step in steps_of(op.call):
                if type(step) is Write:
                    held = self._values.setdefault(step.key, {value_key(None): None})
                    held[value_key(step.value)] = step.value
        self._keys = sorted(self._values)
        self.undecided: tuple[Scan, str] | None = None

    def reads(self, op: Op, position: int) -> list[tuple[str, Value]]:
        """Return the (key, value) pairs that the scan at ``position`` in ``op`` read."""
        earlier, scan, answer = _scan_at(op, position)
        rows = rows_of(answer)
        found = {key for key, _ in rows}
        for key, value in rows:
            if scan.selects(value) is None:  # Hearsay cannot evaluate the predicate on this value.
                self._note_undecided(scan, key)

        # Add a read for each key in the range that the scan did not return.
        own = {step.key: step.value for step, _ in earlier if type(step) is Write}
        for key in self._keys_in_range(scan):
            if key in found:
                continue
            values = [own[key]] if key in own else list(self._values[key].values())
            hidden = _hidden_value(scan, values)
            if not isinstance(hidden, _NoRead):
                rows.append((key, hidden))
            elif hidden is _NoRead.UNDECIDED:
                self._note_undecided(scan, key)
        return rows

    def _keys_in_range(self, scan: Scan) -> Iterator[str]:
        from_first = range(bisect_left(self._keys, scan.key), len(self._keys))
        return takewhile(scan.covers, map(self._keys.__getitem__, from_first))

    def _note_undecided(self, scan: Scan, key: str) -> None:
        if self.undecided is None:
            self.undecided = scan, key


def _hidden_value(scan: Scan, values: Sequence[Value]) -> Value | _NoRead:
    """Return which of its possible ``values`` a key held that the scan did not return."""
    if not scan.where:
        return None

    # ``selects`` returns ``None`` if it cannot evaluate the predicate.
    may_not_match = [value for value in values if scan.selects(value) is not True]
    if None in map(scan.selects, may_not_match):
        return _NoRead.UNDECIDED
    if len(may_not_match) == len(values):
        return _NoRead.NEVER_MATCHES
    if not may_not_match:
        return None  # Every value matches, so the key looks deleted.
    return may_not_match[0] if len(may_not_match) == 1 else _NoRead.UNDECIDED


def with_final_scans_as_reads(history: History) -> History:
    """Return ``history`` with reads in place of the scans that may be final reads."""
    if not has_scans(history):
        return history
    keys = ScannedKeys(history)

    def expanded(op: Op) -> Op:
        steps = list(answered_steps(op.call, op.outcome))
        only_reads = steps and all(isinstance(step, Read | Scan) for step, _ in steps)
        if not only_reads or type(op.outcome) is not Ok or op.invoked < history.last_reads_from:
            return op

        reads: list[tuple[str, Value]] = []
        for position, (step, answer) in enumerate(steps):
            if type(step) is Scan:
                reads += keys.reads(op, position)
            else:
                reads.append((step.key, answer))
        call = Txn(op.call.key, tuple(Read(key) for key, _ in reads))
        return replace_fields(op, call=call, outcome=Ok(*(value for _, value in reads)))

    return replace(history, ops=tuple(map(expanded, history.ops)))
