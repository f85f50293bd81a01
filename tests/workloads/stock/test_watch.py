"""Tests of the watch workload, on a fake etcd with one revision counter for all keys."""

from __future__ import annotations

import random

import pytest

from hearsay.base.units import MS, Nanos
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.verdict import Invalid, Valid
from hearsay.histories.calls.call import Call, Ok, Outcome, Poll, Scalar, Send, Txn
from hearsay.workloads.catalogue import all_checkers, workload
from tests.workloads.generators.simulation import history_of, simulate

RECONNECTED = 10
"""One in this many calls to watch a log simulates a lost connection and a reconnect."""


class Store:
    """A fake store that reports every event to its watchers.

    If ``forgets`` is true, it has a bug: a watch that reconnects misses its first event.
    """

    def __init__(self, *, forgets: bool) -> None:
        self._forgets = forgets
        self._events: list[tuple[str, int, Scalar]] = []
        self._revision = 0
        self._watches = 0

    def answer(self, call: Call, now: Nanos) -> tuple[Nanos, Outcome]:
        del now
        match call:
            case Txn(micro=(Poll(key=log, start=start),)):
                self._watches += 1
                first = start or 0
                seen = [event for event in self._events if event[0] == log and event[1] >= first]
                if self._forgets and self._watches % RECONNECTED == 0:
                    seen = seen[1:]
                return Nanos(MS), Ok(tuple(part for event in seen for part in event[1:]))
            case Txn(micro=sends):
                self._revision += 1
                for send in sends:
                    assert isinstance(send, Send)
                    self._events.append((send.key, self._revision, send.element))
                return Nanos(MS), Ok(*((self._revision,) * len(sends)))
            case _:
                raise NotImplementedError(call)


@pytest.mark.parametrize(("forgets", "expected"), [(False, Valid), (True, Invalid)])
def test_an_event_that_is_lost_when_a_watch_reconnects_is_found(
    forgets: bool, expected: type
) -> None:
    watch = workload("watch")
    answer = Store(forgets=forgets).answer
    done = simulate(watch.generator(random.Random(1)), concurrency=5, answer=answer, calls_max=300)
    checker, *_ = all_checkers(watch)
    verdict = checker.check(history_of(done), Budget())
    assert isinstance(verdict, expected)
    if isinstance(verdict, Invalid):
        assert {found.kind for found in verdict.anomalies} <= {"missed-event", "torn-transaction"}
