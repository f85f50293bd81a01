"""Numbers and durations are put into words."""

from __future__ import annotations

import pytest

from hearsay.histories.text.formatting import (
    describe_duration,
    format_count,
    format_count_phrase,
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


@pytest.mark.parametrize(
    ("plural", "singular"),
    [
        ("answers that revealed state", "answer that revealed state"),
        ("polled messages", "polled message"),
        ("entries read", "entry read"),
        ("echoes", "echo"),
        ("answers that are not whole", "answer that is not whole"),
        ("elements of queues that were not drained", "element of queues that were not drained"),
        ("without effect", "without effect"),
    ],
)
def test_a_phrase_is_put_in_the_singular_for_one(plural: str, singular: str) -> None:
    assert format_count_phrase(1, plural) == f"1 {singular}"
    assert format_count_phrase(2_000, plural) == f"2,000 {plural}"
