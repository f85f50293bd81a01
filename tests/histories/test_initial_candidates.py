"""The initial values that are worth a try are listed in bounded time."""

from __future__ import annotations

from hearsay.histories.initial_candidates import initial_candidates
from hearsay.histories.text.notation_parser import parse_history


def test_many_equal_elements_of_a_queue_have_one_order() -> None:
    lines = (f"0: dequeue q -> 7 [{2 * n}, {2 * n + 1}]" for n in range(20))
    history = parse_history("\n".join(lines))
    candidates = initial_candidates(history, {"enqueue", "dequeue"}, in_real_time=True)
    assert candidates["q"].values == ((7,) * 20,)


def test_an_element_that_is_read_before_its_removal_was_in_the_set() -> None:
    history = parse_history("0: read s -> [7] [0, 1]\n0: remove s 7 -> true [2, 3]")
    candidates = initial_candidates(history, {"add", "remove", "read"}, in_real_time=True)
    assert candidates["s"].values == ((7,),)
