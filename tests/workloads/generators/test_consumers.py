"""Each process polls a log from where its last poll of that log ended."""

from __future__ import annotations

import random
from collections import defaultdict

from hearsay.base.units import Nanos
from hearsay.histories.calls.call import Call, Ok, Outcome, Poll, Txn
from hearsay.workloads.catalogue import workload
from tests.workloads.generators.simulation import history_of, simulate


def test_a_poll_begins_just_after_the_last_message_that_its_process_got() -> None:
    def answer(call: Call, _: Nanos) -> tuple[Nanos, Outcome]:
        """Answer each poll with the messages at its start and two offsets later."""
        assert isinstance(call, Txn)
        (step,) = call.micro
        if isinstance(step, Poll):
            start = step.start or 0
            return Nanos(1), Ok((start, "a", start + 2, "b"))
        return Nanos(1), Ok(0)

    generator = workload("kafka", {"ops-per-key": 40}).generator(random.Random(1))
    history = history_of(simulate(generator, concurrency=2, answer=answer, calls_max=100))
    starts = defaultdict(list)
    for op in history.ops:
        if isinstance(op.call, Txn) and isinstance(poll := op.call.micro[0], Poll):
            starts[op.process, poll.key].append(poll.start)

    assert max(map(len, starts.values())) > 2
    assert all(found == list(range(0, 3 * len(found), 3)) for found in starts.values())
