"""Two values that differ are never shown as the same text."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from hearsay.base.contrast import WHOLE_CHARS_MAX, contrast
from hearsay.histories.text.notation import describe_value

NUMBERS = tuple(range(100))


def test_short_values_are_shown_whole() -> None:
    assert contrast("[1, 2]", '"two"') == ("[1, 2]", '"two"')


@pytest.mark.parametrize(
    ("other", "shown", "other_shown"),
    [
        (
            (*NUMBERS[:50], 777, *NUMBERS[51:]),
            "[..., 45, 46, 47, 48, 49, 50, 51, 52, 53, 54, 55, 56, 57, 58, 59, ...]",
            "[..., 45, 46, 47, 48, 49, 777, 51, 52, 53, 54, 55, 56, 57, 58, ...]",
        ),
        (NUMBERS[:-1], "[..., 93, 94, 95, 96, 97, 98, 99]", "[..., 93, 94, 95, 96, 97, 98]"),
        (None, "[0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, ...]", "nil"),
    ],
)
def test_long_lists_are_cut_at_commas(other: object, shown: str, other_shown: str) -> None:
    assert contrast(describe_value(NUMBERS), describe_value(other)) == (shown, other_shown)


_PARTS = st.lists(st.sampled_from(["a" * 30, ", ", "1", "]", '"', "..."]), max_size=12).map("".join)


@given(common=_PARTS, one=_PARTS, other=_PARTS, end=_PARTS)
def test_the_excerpts_are_short_and_differ_exactly_if_the_texts_do(
    common: str, one: str, other: str, end: str
) -> None:
    shown, other_shown = contrast(f"{common}<{one}>{end}", f"{common}<{other}>{end}")
    assert (shown == other_shown) == (one == other)
    assert max(len(shown), len(other_shown)) <= WHOLE_CHARS_MAX
