"""Complete a proof with the failed or refused calls that alone can have written what it reads."""

from __future__ import annotations

from collections.abc import Hashable, Iterator
from dataclasses import replace

from hearsay.checker.interface.observations import elements_of, identities_of
from hearsay.checker.verdicts.verdict import Anomaly, Invalid, Verdict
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
    """Return ``verdict`` with such a call for each value in its evidence that has no other source.

    Cost: O(n) if the verdict is invalid.
    """
    if not isinstance(verdict, Invalid):
        return verdict
    failed: dict[tuple[str, Hashable], Op] = {}
    written = {
        (key, value)
        for key, initial in history.initial.contents.items()
        for value in identities_of(elements_of(initial))
    }
    for op in history.ops:
        for key, value, is_refused in attempted_writes(op):
            if is_refused or isinstance(op.outcome, Failed):
                failed.setdefault((key, fast_value_key(value)), op)
            else:
                written.add((key, fast_value_key(value)))

    def completed(anomaly: Anomaly) -> Anomaly:
        sources = [
            source
            for op in map(history.op, anomaly.evidence)
            for step, answer in item_steps(op.call, op.outcome)
            for value in identities_of(elements_of(answer))
            if (key_of(step), value) not in written
            if (source := failed.get((key_of(step), value))) and not precedes(op, source)
        ]
        return replace(anomaly, ops=sources)

    return replace(verdict, anomalies=tuple(map(completed, verdict.anomalies)))


def attempted_writes(op: Op) -> Iterator[tuple[str, Value, bool]]:
    """Yield (key, value, whether the answer refuses it) for each write in ``op``."""
    for step in steps_of(op.call):
        if isinstance(step, Write | Add | Append | Enqueue | CompareAndSet):
            yield step.key, written_value(step), did_not_swap(op)
