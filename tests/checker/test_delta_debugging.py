"""``ddmin`` finds the items that cause a failure; ``shrink_greedily`` simplifies a value."""

from __future__ import annotations

from collections.abc import Iterator

from hypothesis import given
from hypothesis import strategies as st

from hearsay.checker.delta_debugging import ddmin, shrink_greedily

ITEMS = tuple(range(40))


class Oracle:
    """A predicate for delta debugging that counts how often it is called.

    ``Oracle(3, 7)`` returns true ("still fails") for any input that contains both 3 and 7.
    """

    def __init__(self, *culprits: int) -> None:
        self.culprits = frozenset(culprits)
        self.queries = 0

    def __call__(self, items: tuple[int, ...]) -> bool:
        self.queries += 1
        return self.culprits <= frozenset(items)


def test_nothing_is_left_of_what_fails_without_it() -> None:
    assert ddmin(ITEMS, lambda _: True) == ()
    assert ddmin((), lambda _: False) == ()


def test_a_single_culprit_is_found_with_few_queries() -> None:
    requested = Oracle(29)
    assert ddmin(ITEMS, requested) == (29,)
    assert requested.queries < 20


@given(st.sets(st.sampled_from(ITEMS), min_size=1))
def test_just_the_culprits_are_left_and_in_their_order(culprits: set[int]) -> None:
    assert ddmin(ITEMS, Oracle(*culprits)) == tuple(sorted(culprits))


@given(st.lists(st.integers(0, 20), min_size=1, max_size=15))
def test_reduced_input_fails_and_does_not_without_any_one_item(items: list[int]) -> None:
    # The test is not monotone: a part may fail although a larger one does not.

    def fails(chosen: tuple[int, ...]) -> bool:
        return sum(chosen) % 7 == sum(items) % 7

    left = ddmin(items, fails)
    assert fails(left)
    for number in range(len(left)):
        assert not fails(left[:number] + left[number + 1 :])


def test_descent_takes_the_first_simpler_value_that_fails_until_none_does() -> None:
    seen: list[int] = []

    def halves_and_less(value: int) -> Iterator[int]:
        yield from (value // 2, value - 1)

    def fails(value: int) -> bool:
        seen.append(value)
        return value >= 13

    assert shrink_greedily(100, halves_and_less, fails) == 13
    assert seen[:3] == [50, 25, 12]
