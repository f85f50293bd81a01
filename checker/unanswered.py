"""Show why a history has less availability than was required."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from hearsay.checker.reasons import reasons_of
from hearsay.checker.verdict import Anomaly
from hearsay.histories.call import Ok
from hearsay.histories.history import History
from hearsay.histories.quantities import format_count, list_names

EXAMPLES_MAX: Final = 3


def with_unanswered(anomaly: Anomaly, history: History) -> Anomaly:
    """Add to the ``anomaly`` of a limit which calls did not succeed, where and why."""
    missed = [op for op in history.ops if not isinstance(op.outcome, Ok)]
    examples, others = missed[:EXAMPLES_MAX], missed[EXAMPLES_MAX:]
    nodes = list_names({op.node for op in missed if op.node})
    commonest = reasons_of(history)[0]
    why = commonest.text or commonest.outcome
    return replace(
        anomaly,
        kind="unavailable",
        explanation=(
            f"{anomaly.explanation} {len(missed):,} of {format_count(len(history.ops), 'call')} did"
            f" not succeed{nodes and f', at {nodes}'} (most often: {why})."
        ),
        rule="the required share of all calls must succeed, during faults too",
        evidence=tuple(op.index for op in examples),
        given=f"the {len(others):,} more that did not succeed" if others else "the number of calls",
        at=examples[0].invoked,
    )
