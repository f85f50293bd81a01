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
from collections.abc import Hashable, Sequence
from dataclasses import replace
from itertools import islice, takewhile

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


def item_reads(op: Op, position: int) -> list[tuple[str, Value]]:
    """Return the reads of a scan that count even where phantoms are allowed.

    These are the rows that it found, and the absence of the ``known_rows_missed``.  With a
    predicate, such a row need not be absent, since it may hold another value now.
    """
    scan, answer = next(islice(answered_steps(op.call, op.outcome), position, None))
    assert isinstance(scan, Scan)
    absent = () if scan.where else known_rows_missed(op, position)
    return rows_of(answer) + [(key, None) for key in absent]


def known_rows_missed(op: Op, position: int) -> dict[str, Value]:
    """Return the matching rows that a scan lacks, although its transaction read or wrote them."""
    *before, (scan, answer) = islice(answered_steps(op.call, op.outcome), position + 1)
    assert isinstance(scan, Scan)

    known: dict[str, Value] = {}
    for step, seen in before:
        if type(step) is Scan:
            if not step.where:  # It has shown that all other keys in its range are absent.
                known = {key: value for key, value in known.items() if not step.covers(key)}
            known.update(rows_of(seen))
        else:
            known[step.key] = step.value if type(step) is Write else seen

    found = dict(rows_of(answer))
    expected = (key for key, value in known.items() if scan.covers(key) and scan.selects(value))
    return {key: known[key] for key in expected if key not in found}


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
        *before, (scan, answer) = islice(answered_steps(op.call, op.outcome), position + 1)
        assert isinstance(scan, Scan)
        rows = rows_of(answer)
        found = {key for key, _ in rows}
        for key, value in rows:
            if scan.selects(value) is None:  # Hearsay cannot evaluate the predicate on this value.
                self.undecided = self.undecided or (scan, key)

        # Add a read for each key in the range that the scan did not return.
        own = {step.key: step.value for step, _ in before if type(step) is Write}
        indices = range(bisect_left(self._keys, scan.key), len(self._keys))
        for key in takewhile(scan.covers, map(self._keys.__getitem__, indices)):
            if key not in found:
                values = [own[key]] if key in own else list(self._values[key].values())
                rows += ((key, value) for value in self._hidden_value(scan, key, values))
        return rows

    def _hidden_value(self, scan: Scan, key: str, values: Sequence[Value]) -> Sequence[Value]:
        """Return which of ``values`` a key held that the scan did not return, if that is clear."""
        if not scan.where:
            return (None,)

        hidden = [value for value in values if not scan.selects(value)]
        is_known = None not in map(scan.selects, hidden)
        if is_known and len(hidden) == len(values):
            return ()  # The key never matches, so the scan depends on none of its writes.
        if len(hidden) > 1 or not is_known:
            self.undecided = self.undecided or (scan, key)
            return ()
        return hidden or (None,)  # If every value matches, the key looks deleted.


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
