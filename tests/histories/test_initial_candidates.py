"""The initial values that are worth a try are listed in bounded time."""

from __future__ import annotations

from hearsay.histories.initial_candidates import initial_candidates
from hearsay.histories.text.notation_parser import parse_history


def test_many_equal_elements_of_a_queue_have_one_order() -> None:
    lines = (f"0: dequeue q -> 7 [{2 * n}, {2 * n + 1}]" for n in range(20))
    history = parse_history("\n".join(lines))
    candidates = initial_candidates(history, {"enqueue", "dequeue"}, in_real_time=True)
    assert candidates["q"].values == ((7,) * 20,)
