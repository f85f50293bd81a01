"""Metrics, which measure a run, and limits on them, which can fail it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from types import MappingProxyType
from typing import Final

from msgspec import Struct

from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.proofs import Operations, indices_of
from hearsay.checker.verdicts.reasons import reasons_of
from hearsay.checker.verdicts.severity import Severity
from hearsay.checker.verdicts.verdict import (
    Anomaly,
    Inconclusive,
    Invalid,
    Observations,
    Valid,
    Verdict,
)
from hearsay.histories.calls.call import Ok
from hearsay.histories.history import History
from hearsay.histories.text.formatting import format_count, list_names

MSGS_PER_OP: Final = "msgs-per-op"
"""Messages between servers (nodes and services), for each operation that was invoked."""

ALL_MSGS_PER_OP: Final = "all-msgs-per-op"
"""The same with the clients' requests and their replies."""

AVAILABILITY: Final = "availability"
"""The share of operations that ended ok, from 0 to 1."""

STABLE_LATENCY_MEDIAN: Final = "stable-latency-median"
STABLE_LATENCY_MAX: Final = "stable-latency-max"

LIMIT_EXCEEDED: Final = "limit exceeded"

EXAMPLES_MAX: Final = 3
"""An anomaly about availability shows this many of the calls that did not succeed."""


@dataclass(frozen=True, slots=True)
class Metric:
    """One number that measures a run, such as ``Metric("stable-latency-median", 380, "ms")``.

    ``Workload.metrics`` returns them, and ``Result.metrics`` has those of a run.
    """

    name: str
    value: float
    unit: str = ""

    @property
    def amount(self) -> str:
        """The value, rounded, with its unit: "380 ms"."""
        return format_metric(self.value, self.unit)

    def __str__(self) -> str:
        return f"{self.name} {self.amount}"


NO_METRICS: Final[Mapping[str, Metric]] = MappingProxyType({})


class MetricLimit(Struct, frozen=True, kw_only=True):
    """The most that a metric may be, or the least if ``is_minimum``; ``option`` has set it."""

    option: str
    metric: str
    bound: float
    is_minimum: bool = False

    def allows(self, value: float) -> bool:
        return value >= self.bound if self.is_minimum else value <= self.bound


def format_metric(value: float, unit: str = "", decimals: int | None = None) -> str:
    """Return a value with its unit and without trailing zeros: "23.4", "1,380 ms", "0.9987"."""
    decimals = decimals or _decimals_for(value)
    number = f"{value:,.{decimals}f}".rstrip("0").rstrip(".")
    return f"{number} {unit}" if unit else number


def _decimals_for(value: float) -> int:
    return 4 if abs(value) < 1 else 2


def check_limits(
    limits: Sequence[MetricLimit], metrics: Mapping[str, Metric], history: History
) -> Verdict:
    """Return whether the ``metrics`` of ``history`` keep to ``limits``, if they were measured."""
    exceeded = {
        limit.metric: _describe_excess(limit, metrics[limit.metric])
        for limit in limits
        if limit.metric in metrics and not limit.allows(metrics[limit.metric].value)
    }

    found = []
    if too_few := exceeded.pop(AVAILABILITY, ""):
        found.append(_unavailable(too_few, history))
    if exceeded:  # One anomaly for all, since a summary shows only the first.
        message = "; ".join(exceeded.values())
        found.append(
            Anomaly(
                LIMIT_EXCEEDED,
                message,
                symptom=", ".join(sorted(exceeded)),
                severity=Severity.DELAY,
            )
        )
    if found:
        return Invalid(tuple(found))

    for limit in limits:
        if limit.metric not in metrics:
            detail = f"{limit.metric} was not measured, so --option {limit.option} is undecided"
            return Inconclusive(Cause.INCOMPLETE_EVIDENCE, detail)
    limits_text = ", ".join(f"{limit.option}={limit.bound:g}" for limit in limits)
    return Valid(
        Observations(used=len(limits), what="metrics", noun="metric"), f"within {limits_text}"
    )


def _describe_excess(limit: MetricLimit, metric: Metric) -> str:
    # With too few decimals, a metric that is just beyond its limit would seem to keep to it.
    decimals = _decimals_for(metric.value)
    while limit.allows(round(metric.value, decimals)):
        decimals += 1
    return (
        f"{metric.name} is {format_metric(metric.value, metric.unit, decimals)},"
        f" {'below' if limit.is_minimum else 'above'} the limit of"
        f" {format_metric(limit.bound, metric.unit, decimals=9)} (--option {limit.option})"
    )


def _unavailable(shortfall: str, history: History) -> Anomaly:
    """Return the anomaly that says, after ``shortfall``, which calls did not succeed and why."""
    unanswered = [op for op in history.ops if not isinstance(op.outcome, Ok)]
    examples, others = unanswered[:EXAMPLES_MAX], unanswered[EXAMPLES_MAX:]
    nodes = list_names({op.node for op in unanswered if op.node})
    where = f", at {nodes}" if nodes else ""
    commonest = reasons_of(history)[0]
    reason = commonest.text or commonest.outcome
    given = f"the {len(others):,} more that did not succeed" if others else "the number of calls"
    return Anomaly(
        "unavailable",
        f"{shortfall}. {len(unanswered):,} of {format_count(len(history.ops), 'call')} did not"
        f" succeed{where} (most often: {reason}).",
        symptom=AVAILABILITY,
        severity=Severity.DELAY,
        proof=Operations(indices_of(examples), given=given),
        at=examples[0].invoked,
    )
