"""Tests of a run's statistics: counts, quantiles, rates, periods without answers, and vacuity."""

from __future__ import annotations

import pytest

from hearsay.base.units import SECOND, Nanos
from hearsay.checker.inconclusive.vacuity import VacuityChecker, peak_concurrency
from hearsay.checker.interface.base import Budget
from hearsay.checker.metrics.stats import Counts, TimeSpan, stats
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Inconclusive, Valid
from hearsay.histories.calls.call import Ok
from hearsay.histories.history import History
from hearsay.histories.text.notation_parser import parse_history


def test_operations_are_counted_by_function_and_outcome() -> None:
    metrics = stats(
        parse_history(
            """
            0: read x -> nil             [1, 2]
            0: read x: failed            [3, 4]
            0: write x 1                 [5, 6]
            0: cas x 1 -> 2: saw nil     [7, 8]
            0: write x 3: unknown        [9, ?]
            """
        )
    )
    assert metrics.counts == Counts(ok=3, failed=1, unknown=1)
    assert metrics.counts.total == 5
    assert dict(metrics.by_function) == {
        "read": Counts(ok=1, failed=1, unknown=0),
        "write": Counts(ok=1, failed=0, unknown=1),
        "cas": Counts(ok=1, failed=0, unknown=0),
    }


def test_quantiles_are_measured_values_of_answered_operations() -> None:
    lines = [
        f"0: read x -> nil [{1000 * number}, {1000 * number + number}]" for number in range(1, 101)
    ]
    lines.append("1: read x: failed [1, 900000]")
    lines.append("2: write x 1: unknown [1, ?]")
    latency = stats(parse_history("\n".join(lines))).latency
    assert list(latency) == ["read"]
    read = latency["read"]
    assert (read.p50, read.p95, read.p99, read.max) == (51, 96, 100, 100)


def test_a_silence_with_attempts_is_unavailability() -> None:
    metrics = stats(
        parse_history(
            """
            0: read x -> nil       [0.0 s, 0.1 s]
            0: read x: failed      [0.5 s, 0.6 s]
            0: write x 1: unknown  [0.7 s, ?]
            1: read x -> nil       [0.8 s, 4.0 s]
            """
        )
    )
    assert metrics.unavailable == (TimeSpan(Nanos(SECOND // 2), Nanos(4 * SECOND)),)
    assert metrics.unavailable[0].length == 3.5 * SECOND


def test_a_call_in_flight_makes_the_whole_silence_unavailable() -> None:
    metrics = stats(
        parse_history("0: read x -> nil [0.0 s, 0.4 s]\n1: read x -> nil [0.2 s, 5.0 s]")
    )
    assert metrics.unavailable == (TimeSpan(Nanos(2 * SECOND // 5), Nanos(5 * SECOND)),)


def test_a_pause_of_the_clients_is_not_unavailability() -> None:
    metrics = stats(
        parse_history(
            """
            1: write x 1: unknown  [0.0 s, ?]
            0: read x -> nil       [0.0 s, 0.1 s]
            0: read x -> nil       [9.0 s, 9.1 s]
            """
        )
    )
    assert metrics.unavailable == ()


def test_a_run_that_ends_in_silence_ends_unavailable() -> None:
    metrics = stats(
        parse_history("0: read x -> nil [0.0 s, 0.1 s]\n0: read x: failed [0.2 s, 7.0 s]")
    )
    assert metrics.unavailable == (TimeSpan(Nanos(SECOND // 5), Nanos(7 * SECOND)),)


@pytest.mark.parametrize(
    ("later", "is_unavailable"),
    [
        pytest.param("[1.0 s, 1.5 s]", False, id="half a second"),
        pytest.param("[1.0 s, 1.6 s]", True, id="longer"),
        pytest.param("[0.1 s, 0.7 s]", True, id="it begins with the last answer"),
        pytest.param("[9.0 s, 9.0 s]", False, id="answered at once"),
        pytest.param("[8 s, 8 s]\n2: read x -> nil [9 s, 10 s]", True, id="after an idle time"),
    ],
)
def test_a_wait_is_unavailability_if_it_exceeds_half_a_second(
    later: str, *, is_unavailable: bool
) -> None:
    history = parse_history(f"0: read x -> nil [0.0 s, 0.1 s]\n1: read x -> nil {later}")
    assert bool(stats(history).unavailable) == is_unavailable


def test_nothing_has_no_metrics() -> None:
    metrics = stats(History(()))
    assert metrics.counts.total == 0
    assert (metrics.unavailable, dict(metrics.latency)) == ((), {})


@pytest.mark.parametrize(
    ("text", "peak"),
    [
        ("", 0),
        ("0: read x -> nil [1, 2]\n1: read x -> nil [3, 4]", 1),
        ("0: read x -> nil [1, 2]\n1: read x -> nil [2, 4]", 2),
        ("0: write x 1 [1, 9]\n1: write x 1 [2, 3]\n2: write x 2 [4, 5]", 2),
        ("0: write x 1 [1, 9]\n1: write x 1: unknown [2, ?]\n2: write x 2: failed [4, 5]", 1),
    ],
)
def test_peak_concurrency_counts_answered_operations(text: str, peak: int) -> None:
    answered = [op for op in parse_history(text).ops if isinstance(op.outcome, Ok)]
    assert (
        peak_concurrency([op.invoked for op in answered], [op.completed for op in answered]) == peak
    )


RUN = """
0: write x 1    [1, 9]
1: read x -> 1  [2, 3]
0: read x -> 1  [10, 11]
"""


def test_a_run_with_answers_reads_and_overlap_is_not_vacuous() -> None:
    checker = VacuityChecker(acknowledged_min=3, observed_min=2, concurrency_min=2)
    assert checker.name == "vacuity"
    verdict = checker.check(parse_history(RUN), Budget())
    assert isinstance(verdict, Valid)
    assert verdict.observed.used == 2
    assert verdict.note == "2 answers that revealed state; up to 2 concurrent operations"


def test_reads_in_transactions_count_as_reads() -> None:
    history = parse_history(
        """
        0: txn { append x 1; read x } -> [1]  [1, 3]
        1: txn { append x 2 }: ok             [2, 4]
        """
    )
    verdict = VacuityChecker().check(history, Budget())
    assert isinstance(verdict, Valid)
    assert verdict.observed.used == 1


@pytest.mark.parametrize(
    ("checker", "text", "reason"),
    [
        (VacuityChecker(), "", "only 0 operations were answered"),
        (VacuityChecker(), "0: read x: failed [1, 2]", "only 0 operations were answered (of 1"),
        (VacuityChecker(), "0: write x 1 [1, 2]", "only 0 answers showed any stored data"),
        (VacuityChecker(acknowledged_min=1000), RUN, "at least 1,000 are needed"),
        (VacuityChecker(observed_min=3), RUN, "only 2 answers showed any stored data"),
        (
            VacuityChecker(concurrency_min=3),
            RUN,
            "only 2 answered operations were in flight at the same time",
        ),
    ],
)
def test_a_run_that_tested_too_little_is_unknown(
    checker: VacuityChecker, text: str, reason: str
) -> None:
    verdict = checker.check(parse_history(text), Budget())
    assert isinstance(verdict, Inconclusive)
    assert verdict.cause is Cause.NOTHING_TO_CHECK
    assert reason in verdict.detail
