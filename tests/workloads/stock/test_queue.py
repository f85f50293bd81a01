"""A repeated drain ends a queue only after many empty answers of that very queue."""

from __future__ import annotations

from hearsay.base.units import SECOND, Nanos
from hearsay.histories.calls.call import Dequeue, Failed, Ok, Outcome
from hearsay.histories.op import ProcessId
from hearsay.workloads.generators.base import Completion, Generator
from hearsay.workloads.stock.queue import Drain


def queues_left(*answers: tuple[int, str, Outcome]) -> tuple[str, ...]:
    """Return the queues that a repeated drain has not ended; an answer begins with its second."""
    drain: Generator = Drain(("k0", "k1"), is_repeated=True, workers=3)
    for second, key, outcome in answers:
        completion = Completion(Nanos(second * SECOND), ProcessId(0), Dequeue(key), outcome)
        drain = drain.update(completion)
    assert isinstance(drain, Drain)
    return drain.keys


def test_a_queue_ends_once_it_has_stayed_empty() -> None:
    assert queues_left((1, "k0", Ok()), (2, "k0", Ok())) == ("k1",)


def test_an_element_makes_the_earlier_empty_answers_void() -> None:
    assert queues_left((1, "k0", Ok()), (2, "k0", Ok(7)), (3, "k0", Ok())) == ("k0", "k1")


def test_the_empty_answers_of_one_queue_do_not_end_another() -> None:
    answers = (1, "k0", Ok()), (2, "k0", Failed("busy")), (3, "k1", Ok())
    assert queues_left(*answers) == ("k1", "k0")
