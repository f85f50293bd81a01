"""Tests of the generator of final reads."""

from __future__ import annotations

from collections.abc import Callable
from itertools import count
from typing import Any

from hearsay.base.units import SECOND, Nanos
from hearsay.histories.calls.call import Call, Failed, Ok, Outcome, Poll, Read, Txn
from hearsay.histories.op import ProcessId
from hearsay.workloads.generators.base import Completion, Context, Generator, Invoke, Pending
from hearsay.workloads.generators.final_reads import RECENT_KEYS, ROUNDS_MAX, read_all, sample_order

NODES, WORKERS = 3, 7
READS = tuple(Read(f"k{number}") for number in range(50))
Answer = Callable[[int, Call, Nanos], Outcome]
"""A fake system: returns the outcome of a call at a node and a time."""


def made(generator: Generator, answer: Answer) -> list[tuple[int, Call, Outcome]]:
    """Run ``generator`` to its end; return each call with its node and its outcome."""
    now, calls = Nanos(0), list[tuple[int, Call, Outcome]]()
    while True:
        free = tuple(map(ProcessId, range(WORKERS)))
        step, generator = generator.next(Context(now, free, WORKERS, NODES))
        match step:
            case Invoke(process=process, call=call):
                outcome = answer(process % NODES, call, now)
                calls.append((process % NODES, call, outcome))
                generator = generator.update(Completion(now, process, call, outcome))
            case Pending(until=until):
                now = until
            case _:
                return calls


def test_every_key_is_read_at_every_node_and_old_keys_only_once() -> None:
    calls = made(read_all(READS), lambda *_: Ok(1))
    assert {call[:2] for call in calls} == {(node, r) for node in range(NODES) for r in READS}
    assert len(calls) == RECENT_KEYS * WORKERS + (len(READS) - RECENT_KEYS) * NODES


def test_reads_that_are_cut_off_early_cover_the_whole_run() -> None:
    order = sample_order(range(1000))
    assert sorted(order) == list(range(1000))
    assert {key // 100 for key in order[:100]} == set(range(10))


def test_a_node_that_serves_no_reads_is_given_up_and_a_failed_read_is_repeated() -> None:
    def answer(node: int, call: Call, now: Nanos) -> Outcome:
        return Failed("no") if node == 0 or (call == READS[20] and not now) else Ok(1)

    calls = made(read_all(READS), answer)
    answered = {(node, call) for node, call, outcome in calls if isinstance(outcome, Ok)}
    assert answered == {(node, read) for node in (1, 2) for read in READS}


def test_a_key_is_read_again_until_the_nodes_agree() -> None:
    def lagging(node: int, _: Call, now: Nanos) -> Outcome:
        return Ok((1,) if node == 2 and now < 3 * SECOND else (1, 2) if node else (2, 1))

    calls = made(read_all(READS[:1]), lagging)
    assert [outcome for node, _, outcome in calls if node == 2][-1] == Ok((1, 2))
    for_ever = made(read_all(READS[:1]), lambda node, *_: Ok(node))
    assert len(calls) < len(for_ever) == WORKERS + (ROUNDS_MAX - 1) * NODES


def test_a_poll_that_fails_is_repeated_where_it_stopped() -> None:
    tries = count()

    def fails_every_third(_node: int, call: Any, _now: Nanos) -> Outcome:
        start = call.micro[0].start
        return Ok((start, "message") if start < 5 else ()) if next(tries) % 3 else Failed("busy")

    calls = made(read_all([Txn("log", (Poll("log", 0),))]), fails_every_third)
    assert sum(outcome == Ok(()) for *_, outcome in calls) == WORKERS


def test_a_log_is_polled_until_nothing_comes() -> None:
    def one_by_one(_node: int, call: Call, _now: Nanos) -> Outcome:
        assert isinstance(call, Txn)
        (poll,) = call.micro
        assert isinstance(poll, Poll)
        return Ok((poll.start, "message") if poll.start in (0, 1) else ())

    polls = [Txn("log", (Poll("log", start),)) for start in range(3)]
    assert [call for _, call, _ in made(read_all(polls[:1]), one_by_one)] == polls * WORKERS
