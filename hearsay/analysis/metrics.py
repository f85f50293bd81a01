"""Measure a history, and hold its metrics to their limits."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from itertools import islice
from typing import TYPE_CHECKING, Final

from hearsay.base.user_errors import call_with_watchdog, user_error_in, wrap_user_errors
from hearsay.checker.interface.base import TIMEOUT_PER_OP_S, TIMEOUT_S
from hearsay.checker.metrics.metrics import (
    ALL_MSGS_PER_OP,
    AVAILABILITY,
    MSGS_PER_OP,
    Metric,
    MetricLimit,
)
from hearsay.histories.calls.call import Ok
from hearsay.histories.calls.user_calls import restore_calls
from hearsay.histories.history import History
from hearsay.histories.journal.messages import MessageCounts

if TYPE_CHECKING:
    from hearsay.workloads.base import Workload

METRICS_MAX: Final = 100
"""A workload may yield metrics without end, so only this many are taken; a guess."""


def metrics_of(
    history: History,
    workload: Workload | None,
    limits: Sequence[MetricLimit],
    counts: MessageCounts | None,
) -> dict[str, Metric]:
    """Return the metrics of a history by name: those of its messages, and its workload's.

    As in Maelstrom, every call that was invoked is an operation, also a final read.  Availability
    is left out unless it is limited or messages were counted: the counts of outcomes tell it, too.

    Raises:
        UserCodeFailed: A user's ``Workload.metrics`` raises, hangs or returns something else.
    """
    if not (ops := len(history.ops)):
        return {}

    metrics = []
    if counts is not None:
        metrics.append(Metric(MSGS_PER_OP, counts.between_servers / ops))
        metrics.append(Metric(ALL_MSGS_PER_OP, counts.in_all / ops))
    if counts is not None or any(limit.metric == AVAILABILITY for limit in limits):
        answered = sum(isinstance(op.outcome, Ok) for op in history.ops)
        metrics.append(Metric(AVAILABILITY, answered / ops))
    if workload is not None and workload.measures:
        seconds = round(TIMEOUT_S + TIMEOUT_PER_OP_S * ops, 1)
        metrics += call_with_watchdog(
            lambda: list(_measure(workload, history.through_final_reads())), "metrics()", seconds
        )
    return {metric.name: metric for metric in metrics}


def _measure(workload: Workload, history: History) -> Iterator[Metric]:
    label = f"{type(workload).__name__}.metrics()"
    with wrap_user_errors(label, workload.metrics):
        results: list[object] = [
            *islice(workload.metrics(restore_calls(history, workload)), METRICS_MAX)
        ]
    for result in results:
        match result:
            case Metric(str(), int() | float(), str()) if math.isfinite(result.value):
                yield Metric(result.name, float(result.value), result.unit)
            case _:
                expected = 'a Metric("name", 1.5, "ms") with a finite value'
                raise user_error_in(
                    workload.metrics, f"{label} gave {result!r:.80}, not {expected}"
                )
