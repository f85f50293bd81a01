"""Run a generator in virtual time, against a fake system that the caller supplies."""

from __future__ import annotations

import heapq
from collections import deque
from collections.abc import Callable, Iterable
from typing import NamedTuple, TypeAlias, assert_never

from hearsay.base.units import Nanos
from hearsay.histories.calls.call import Call, Indeterminate, Outcome
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER, Op, ProcessId
from hearsay.workloads.generators.base import (
    Completion,
    Context,
    Exhausted,
    Generator,
    Invoke,
    Pending,
)

Answer: TypeAlias = Callable[[Call, Nanos], tuple[Nanos, Outcome]]
"""Takes a call and the time of its invocation; returns how long it takes, and its outcome."""


class SimulatedCall(NamedTuple):
    process: ProcessId
    call: Call
    outcome: Outcome
    invoked: Nanos
    completed: Nanos


def simulate(
    generator: Generator, *, concurrency: int, answer: Answer, calls_max: int = 1_000_000
) -> list[SimulatedCall]:
    """Return the calls that ``generator`` makes until it is exhausted, in order of completion.

    Like the real driver, this handles completions before making new calls, and replaces a process
    after an indeterminate outcome. It starts at most ``calls_max`` calls, and lets them all
    complete.
    """
    now = Nanos(0)
    free = deque(ProcessId(worker) for worker in range(concurrency))
    flights: list[tuple[Nanos, int, SimulatedCall]] = []
    done: list[SimulatedCall] = []
    invoked = 0
    while True:
        while flights and flights[0][0] <= now:
            ended = heapq.heappop(flights)[2]
            done.append(ended)
            retired = isinstance(ended.outcome, Indeterminate)
            free.append(ProcessId(ended.process + concurrency) if retired else ended.process)
            generator = generator.update(Completion(now, ended.process, ended.call, ended.outcome))
        wake = FOREVER
        if invoked < calls_max:
            step, generator = generator.next(Context(now, tuple(free), concurrency))
            match step:
                case Invoke(process=process, call=call):
                    latency, outcome = answer(call, now)
                    completed = Nanos(now + latency)
                    flight = SimulatedCall(
                        process=process,
                        call=call,
                        outcome=outcome,
                        invoked=now,
                        completed=completed,
                    )
                    heapq.heappush(flights, (completed, invoked, flight))
                    free.remove(process)
                    invoked += 1
                    continue
                case Pending(until=until):
                    wake = until
                case Exhausted():
                    pass
                case _:
                    assert_never(step)
        now = min(wake, flights[0][0]) if flights else wake
        if now == FOREVER:
            return done


def history_of(calls: Iterable[SimulatedCall]) -> History:
    """Return simulated calls as a history, to be checked."""
    in_order = sorted(calls, key=lambda call: call.invoked)
    return History(tuple(Op(index=at, **call._asdict()) for at, call in enumerate(in_order)))
