"""A repeated drain ends a queue only after many empty answers of that very queue."""

from __future__ import annotations

from itertools import count, product

from hearsay.base.units import SECOND, Nanos
from hearsay.histories.calls.call import Dequeue, Failed, Ok, Outcome
from hearsay.histories.op import ProcessId
from hearsay.workloads.generators.base import EXHAUSTED, Completion, Context, Generator, Invoke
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


def test_each_node_that_serves_is_asked_for_each_queue() -> None:
    drain: Generator = Drain(("k0", "k1", "k2"))
    asked = set()
    for step in count():
        # The three workers take turns, and n2 is a follower.
        process, now = ProcessId(step % 3), Nanos(step * SECOND)
        decision, drain = drain.next(Context(now=now, free=(process,), concurrency=3, nodes=3))
        if decision is EXHAUSTED:
            break
        if isinstance(decision, Invoke):
            outcome = Failed("not the leader") if process == 2 else Ok()
            drain = drain.update(Completion(now, process, decision.call, outcome))
            asked.add((decision.call.key, process))
    assert asked >= set(product(("k0", "k1", "k2"), (0, 1)))
