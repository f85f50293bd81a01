"""Operations are stored as columns of numbers."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from hypothesis import given
from hypothesis import strategies as st

from hearsay.histories.columns import NO_VALUE, factorize
from hearsay.histories.notation import describe_value
from hearsay.histories.notation_parser import parse_history

DENSE, SPARSE = st.integers(NO_VALUE, 6), st.integers(NO_VALUE, 10_000)


@given(st.lists(st.tuples(DENSE, DENSE)) | st.lists(st.tuples(SPARSE, SPARSE)))
def test_numbers_are_renumbered_as_they_come(rows: Sequence[tuple[int, int]]) -> None:
    known: dict[int, int] = {}
    expected = [
        [NO_VALUE if number == NO_VALUE else known.setdefault(number, len(known)) for number in row]
        for row in rows
    ]
    renumbered, old = factorize(np.array(rows, dtype=np.int32).reshape(-1, 2))
    assert renumbered.tolist() == expected
    assert old == list(known)


def test_a_large_number_takes_no_memory_for_the_smaller_ones() -> None:
    renumbered, old = factorize(np.array([[2**50, 7]]))
    assert (renumbered.tolist(), old) == ([[0, 1]], [2**50, 7])


def test_equal_values_of_different_types_get_different_numbers() -> None:
    answers = ["1", "true", "1.0", "[1]", "[true]", "[1.0]", "[]", "nil"]
    lines = (f"0: read x -> {answer} [{at}, {at}]" for at, answer in enumerate(answers * 2))
    columns = parse_history("\n".join(lines)).columns()
    assert columns.result.tolist() == [*range(len(answers))] * 2
    assert list(map(describe_value, columns.values)) == answers


def test_a_history_is_converted_once_and_its_parts_by_themselves() -> None:
    text = "0: write x 1 [0, 1]\n0: cas x 1 -> 2: swapped [2, 3]\n0: read x -> 2 [4, 5]"
    history = parse_history(text)
    assert history.columns() is history.columns()
    assert history.observations() == 2
    assert history == parse_history(text)
    part = history.only([0, 1])
    assert part.observations() == 1
    columns = part.columns()
    assert columns.values == (1, 2)
    assert columns.argument.tolist() == [0, 1]
    assert columns.expected.tolist() == columns.result.tolist() == [NO_VALUE, 0]
