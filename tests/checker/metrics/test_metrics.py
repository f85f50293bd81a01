"""A metric that is beyond its limit fails the run, and the message shows by how much."""

from __future__ import annotations

import pytest

from hearsay.checker.metrics.metrics import Metric, MetricLimit, check_limits, format_metric
from hearsay.checker.verdicts.verdict import Anomaly, Invalid
from hearsay.histories.text.notation_parser import parse_history

HALF = MetricLimit(option="least", metric="availability", bound=0.5, is_minimum=True)


def anomaly_of(limit: MetricLimit, value: float, history: str = "") -> Anomaly | None:
    metrics = {limit.metric: Metric(limit.metric, value)}
    verdict = check_limits([limit], metrics, parse_history(history))
    return verdict.anomalies[0] if isinstance(verdict, Invalid) else None


@pytest.mark.parametrize(
    ("value", "text"), [(0.987654, "0.9877"), (1.234, "1.23"), (1380, "1,380")]
)
def test_a_metric_below_1_gets_four_decimals_and_any_other_two(value: float, text: str) -> None:
    assert format_metric(value) == text


def test_a_metric_may_reach_its_limit() -> None:
    assert anomaly_of(HALF, 0.5) is None
    assert anomaly_of(MetricLimit(option="most", metric="m", bound=2), 2) is None


def test_a_metric_just_beyond_its_limit_gets_as_many_decimals_as_show_that() -> None:
    anomaly = anomaly_of(MetricLimit(option="most", metric="m", bound=2), 2.00123)
    assert anomaly is not None
    assert anomaly.explanation == "m is 2.001, above the limit of 2 (--option most)"


@pytest.mark.parametrize(
    ("call", "count", "ending", "given"),
    [
        ("0: read x: failed", 3, "succeed (most often: failed).", "the number of calls"),
        (
            "0 at n1: read x: failed (busy)",
            5,
            "succeed, at n1 (most often: busy).",
            "the 2 more that did not succeed",
        ),
    ],
)
def test_too_little_availability_shows_the_first_calls_that_failed(
    call: str, count: int, ending: str, given: str
) -> None:
    lines = [f"{call} [{2 * k}, {2 * k + 1}]" for k in range(1, count + 1)]
    anomaly = anomaly_of(HALF, 0.25, "\n".join(["1 at n0: write x 1 [0, 1]", *lines]))
    assert anomaly is not None
    assert anomaly.explanation == (
        "availability is 0.25, below the limit of 0.5 (--option least)."
        f" {count} of {count + 1} calls did not {ending}"
    )
    assert (anomaly.evidence, anomaly.at, anomaly.given) == ((1, 2, 3), 2, given)
