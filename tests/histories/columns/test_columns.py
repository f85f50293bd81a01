"""Operations are stored as columns of numbers."""

from __future__ import annotations

from hearsay.histories.text.notation_parser import parse_history


def test_a_history_is_converted_once_and_its_parts_by_themselves() -> None:
    text = "0: write x 1 [0, 1]\n0: cas x 1 -> 2: swapped [2, 3]\n0: read x -> 2 [4, 5]"
    history = parse_history(text)
    assert history.columns() is history.columns()
    assert history.observations() == 2
    assert history == parse_history(text)
    part = history.only([0, 1])
    assert part.observations() == 1
    assert part.columns().index.tolist() == [0, 1]
