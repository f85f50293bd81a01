"""Add to an anomaly's evidence the failed writes whose values its operations read.

Suppose that a read returns 7, and the only write of 7 was reported as failed. Whoever reads the
anomaly needs to see that write, although the checker left it out.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator
from dataclasses import replace
from typing import NamedTuple

from hearsay.checker.interface.observations import elements_of, identities_of
from hearsay.checker.verdicts.verdict import Anomaly, Invalid, Verdict, with_more_evidence
from hearsay.histories.calls.call import (
    Add,
    Append,
    CompareAndSet,
    Enqueue,
    Failed,
    Value,
    Write,
    item_steps,
    key_of,
    written_value,
)
from hearsay.histories.calls.op_classes import did_not_swap
from hearsay.histories.calls.values import fast_value_key
from hearsay.histories.final_reads import steps_of
from hearsay.histories.history import History
from hearsay.histories.op import Op, precedes


def with_failed_sources(verdict: Verdict, history: History) -> Verdict:
    """Return ``verdict`` with a failed write for each value read that has no other source.

    Cost: O(n) if the verdict is invalid.
    """
    if not isinstance(verdict, Invalid):
        return verdict
    failed = _values_with_only_failed_writes(history)

    def sources_of(read: Op) -> Iterator[Op]:
        for step, answer in item_steps(read.call, read.outcome):
            for value in identities_of(elements_of(answer)):
                source = failed.get((key_of(step), value))
                if source and not precedes(read, source):
                    yield source

    def with_sources(anomaly: Anomaly) -> Anomaly:
        sources = [source for index in anomaly.evidence for source in sources_of(history.op(index))]
        return with_more_evidence(anomaly, sources)

    return replace(verdict, anomalies=tuple(map(with_sources, verdict.anomalies)))


def _values_with_only_failed_writes(history: History) -> dict[tuple[str, Hashable], Op]:
    """Map each (key, value) that only failed or refused calls wrote to the first of those calls."""
    written = {
        (key, value)
        for key, initial in history.initial.contents.items()
        for value in identities_of(elements_of(initial))
    }
    failed: dict[tuple[str, Hashable], Op] = {}
    for op in history.ops:
        for key, value, is_refused_swap in attempted_writes(op):
            if is_refused_swap or isinstance(op.outcome, Failed):
                failed.setdefault((key, fast_value_key(value)), op)
            else:
                written.add((key, fast_value_key(value)))
    return {write_id: op for write_id, op in failed.items() if write_id not in written}


class AttemptedWrite(NamedTuple):
    """A write; ``is_refused_swap`` if it is a compare-and-set that found another value."""

    key: str
    value: Value
    is_refused_swap: bool


def attempted_writes(op: Op) -> Iterator[AttemptedWrite]:
    """Yield each write in ``op``, whatever its outcome."""
    for step in steps_of(op.call):
        if isinstance(step, Write | Add | Append | Enqueue | CompareAndSet):
            yield AttemptedWrite(step.key, written_value(step), did_not_swap(op))
