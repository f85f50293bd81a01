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
from collections import Counter
from collections.abc import Hashable, Iterator, Sequence
from itertools import takewhile

from hearsay.checker.transactions.anomalies import Finding
from hearsay.checker.transactions.describer import TxnDescriber
from hearsay.histories.call import Failed, MicroOp, Scan, Value, Write, answered_steps, rows_of
from hearsay.histories.final_reads import steps_of
from hearsay.histories.history import History
from hearsay.histories.notation import describe_key, describe_value
from hearsay.histories.values import value_key


def has_scans(history: History) -> bool:
    calls = (op.call for op in history.first_of_each_function())
    return any(type(step) is Scan for call in calls for step in steps_of(call))


def returned_rows(_: Scan, answer: Value, __: Sequence[MicroOp]) -> list[tuple[str, Value]]:
    """Return only the rows that a scan found: all that counts where phantoms are allowed."""
    return rows_of(answer)


class ScannedKeys:
    """Every value that each key of a history can hold, from which the reads of a scan follow.

    Attributes:
        undecided: A scan and a key of which it is not known what the scan saw, once one was met.
    """

    def __init__(self, history: History) -> None:
        contents = history.initial.contents
        self._values: dict[str, dict[Hashable, Value]] = {
            key: {value_key(value): value} for key, value in contents.items()
        }
        for op in history.ops:
            for step in () if type(op.outcome) is Failed else steps_of(op.call):
                if type(step) is Write:
                    held = self._values.setdefault(step.key, {value_key(None): None})
                    held[value_key(step.value)] = step.value
        self._keys = sorted(self._values)
        self.undecided: tuple[Scan, str] | None = None

    def reads(
        self, scan: Scan, answer: Value, before: Sequence[MicroOp]
    ) -> list[tuple[str, Value]]:
        """Return the (key, value) pairs that a scan read; ``before`` has the steps before it."""
        rows = rows_of(answer)
        found = {key for key, _ in rows}
        own = {step.key: step.value for step in before if type(step) is Write}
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


def wrong_rows(history: History, describer: TxnDescriber) -> Iterator[Finding]:
    """Yield a finding for each row that a scan must not return, whatever the store holds."""
    for row, op in enumerate(history.ops):
        for step, answer in answered_steps(op.call, op.outcome):
            if type(step) is not Scan:
                continue
            rows = rows_of(answer)
            counts = Counter(key for key, _ in rows)
            for key, value in rows:
                if counts[key] > 1:
                    problem = "and found that key once more"
                elif not step.covers(key) or step.selects(value) is False:
                    problem = "which does not match the scan"
                else:
                    continue
                action = f"scanned and found {describe_key(key)} -> {describe_value(value)}"
                yield Finding(
                    kind="wrong-row",
                    txns=(row,),
                    description=f"T1 {action}, {problem}",
                    details=tuple(describer.legend((row,))),
                    headline=f"{describer.processes(row)} {action}, {problem}",
                )
                break
