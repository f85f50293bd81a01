"""Numbers and durations are put into words."""

from __future__ import annotations

import pytest

from hearsay.histories.text.formatting import (
    describe_duration,
    format_count,
    format_times,
)


@pytest.mark.parametrize(
    ("nanos", "text"),
    [
        (0, "0 ns"),
        (999, "999 ns"),
        (1_500, "1.50 µs"),
        (12_345_678, "12.3 ms"),
        (812_000_000, "812 ms"),
        (31_000_000_000, "31.0 s"),
        (4_000_000_000_000, "4,000 s"),
    ],
)
def test_durations_have_three_digits_and_the_unit_that_suits(nanos: int, text: str) -> None:
    assert describe_duration(nanos) == text


def test_counts_agree_with_their_nouns() -> None:
    assert format_count(1, "anomaly") == "1 anomaly"
    assert format_count(3000, "operation") == "3,000 operations"
    assert format_count(0, "anomaly") == "0 anomalies"
    assert format_count(2, "key") == "2 keys"


def test_how_often_something_happened_is_a_word_if_there_is_one() -> None:
    assert [format_times(times) for times in (0, 1, 2000)] == ["never", "once", "2,000 times"]
