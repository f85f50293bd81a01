"""Find the writes that were under way during a wrong answer.

A minimal proof leaves them out, because the answer is wrong with or without them.  Yet they are
often its cause: a write that first deletes the old value lets a concurrent read find nothing.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from heapq import nlargest
from typing import Final

from hearsay.checker.verdicts.proofs import Operations, indices_of
from hearsay.checker.verdicts.verdict import (
    Anomaly,
    Invalid,
    Verdict,
    with_proof_changed,
)
from hearsay.histories.calls.call import Failed, Ok
from hearsay.histories.calls.keys import keys_of
from hearsay.histories.calls.op_classes import class_of
from hearsay.histories.history import History
from hearsay.histories.op import Op, precedes

SHOWN_MAX: Final = 4
"""A proof names at most this many concurrent writes."""


def wrong_answer_of(anomaly: Anomaly, history: History) -> Op | None:
    """Return the operation that ``anomaly`` blames, or else the one that was answered last."""
    ops = (history.op(index) for index in anomaly.evidence if index < len(history.ops))
    answered = [op for op in ops if isinstance(op.outcome, Ok)]
    culprit = anomaly.culprit
    return max(answered, key=lambda op: (op.index == culprit, op.completed), default=None)


def with_concurrent_writes(verdict: Verdict, history: History) -> Verdict:
    """Return ``verdict`` with ``Operations.concurrent`` filled in."""
    if not isinstance(verdict, Invalid):
        return verdict

    def completed(anomaly: Anomaly) -> Anomaly:
        answer = wrong_answer_of(anomaly, history)
        if answer is None or not isinstance(anomaly.proof, Operations):
            return anomaly

        # A write of unknown outcome overlaps all later calls.  It is only noise if it began before
        # the proof's previous operation, such as the write that a stale read has missed.
        previous = max((at for at in anomaly.evidence if at < answer.index), default=0)
        writes = (
            op
            for op in writes_during(answer, history.ops)
            if op.index not in anomaly.evidence
            and (isinstance(op.outcome, Ok) or op.index > previous)
        )
        nearest = nlargest(SHOWN_MAX, writes, key=lambda op: (isinstance(op.outcome, Ok), op.index))
        return with_proof_changed(anomaly, concurrent=indices_of(nearest))

    return replace(verdict, anomalies=tuple(map(completed, verdict.anomalies)))


def writes_during(answer: Op, ops: Iterable[Op]) -> list[Op]:
    """Return those ``ops`` that overlap ``answer``, and may have changed one of its keys."""
    keys = set(keys_of(answer.call))
    overlapping = []
    for op in ops:
        if precedes(answer, op):
            break  # The operations are in the order of their calls.
        if not precedes(op, answer) and op is not answer:
            overlapping.append(op)
    return [
        op
        for op in overlapping
        if not isinstance(op.outcome, Failed)
        and class_of(op.call, op.outcome) == "writes"
        and not keys.isdisjoint(keys_of(op.call))
    ]
