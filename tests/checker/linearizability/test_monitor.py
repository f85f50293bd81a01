"""The monitor agrees with the search, reports as early as it can, and drops finished operations."""

from __future__ import annotations

import random
from typing import Any

import pytest

from hearsay.base.units import Nanos
from hearsay.checker.interface.base import Budget
from hearsay.checker.interface.errors import UnknownCall
from hearsay.checker.interface.model import Model
from hearsay.checker.linearizability.monitor import LinearizabilityMonitor
from hearsay.checker.models.register import CasRegister
from hearsay.histories.calls.call import Dequeue, Indeterminate, Ok, Read, Write
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER, Op, ProcessId
from hearsay.histories.text.notation_parser import parse_history
from tests.checker.linearizability.oracle import is_linearizable
from tests.checker.oracles.histories import random_history
from tests.checker.oracles.random_histories import Shape, correct_history
from tests.checker.oracles.vocabulary import VOCABULARIES
from tests.ops import print_history


def events_of(history: History) -> list[tuple[Nanos, bool, Op]]:
    """Return all invocations and completions in time order, as (time, is a completion, op).

    A process's completion comes before its next invocation. Operations that never complete get a
    completion at the time of the last invocation.
    """
    end = max((op.invoked for op in history.ops), default=Nanos(0))
    events = [(op.invoked, op.index, False, op) for op in history.ops]
    events += [
        (end if op.completed == FOREVER else op.completed, op.index, True, op) for op in history.ops
    ]
    events.sort(key=lambda event: event[:3])
    return [(at, is_outcome, op) for at, _, is_outcome, op in events]


def feed(monitor: LinearizabilityMonitor[Any], history: History) -> tuple[bool, int]:
    """Pass all events of ``history`` to ``monitor``.

    Return whether the monitor reported a violation, and the most operations it held at one time.
    """
    most, found = 0, []
    for at, is_outcome, op in events_of(history):
        if is_outcome:
            found.append(monitor.record_completion(op.process, op.outcome, at))
        else:
            found.append(monitor.record_invocation(op.process, op.call, at))
        waiting = sum(len(key.ops) for key in monitor._keys.values())
        most = max(most, len(monitor._in_flight) + waiting)
    # One more call, after all others, lets the monitor check the last answers.
    found.append(monitor.record_invocation(ProcessId(0), history.ops[0].call, FOREVER))
    return any(found), most


@pytest.mark.parametrize("name", VOCABULARIES)
def test_monitor_agrees_with_the_definition(name: str, histories: int) -> None:
    vocabulary = VOCABULARIES[name]
    model: Model[Any] = vocabulary.model(name)
    rng = random.Random(f"monitor {name}")
    bad = 0
    for number in range(histories // 3):
        shape = rng.choice((Shape(ops=8, spread=6), Shape(ops=7, spread=0)))
        history = random_history(rng, shape, vocabulary, model, (0.0, 0.3)[number % 2])
        monitor = LinearizabilityMonitor(model, Budget())
        is_reported, _ = feed(monitor, history)
        expected = is_linearizable(history.ops, model)
        assert is_reported != expected, print_history(history)
        bad += not expected
    assert bad


def test_a_stale_read_is_reported_while_the_run_goes_on() -> None:
    monitor = LinearizabilityMonitor(CasRegister(), Budget())
    monitor.record_invocation(ProcessId(0), Write("x", 1), Nanos(1))
    assert monitor.record_completion(ProcessId(0), Ok(), Nanos(2)) is None
    monitor.record_invocation(ProcessId(1), Read("x"), Nanos(3))
    assert monitor.record_completion(ProcessId(1), Ok(None), Nanos(4)) is None, (
        "a call may begin now"
    )
    anomaly = monitor.record_invocation(ProcessId(0), Write("y", 1), Nanos(5))
    assert anomaly is not None
    assert anomaly.evidence == (1,)
    assert "the register held 1" in anomaly.details[0]


def test_monitor_does_not_report_what_a_call_in_flight_may_still_explain() -> None:
    monitor = LinearizabilityMonitor(CasRegister(), Budget())
    monitor.record_invocation(ProcessId(0), Write("x", 1), Nanos(1))
    monitor.record_invocation(ProcessId(1), Read("x"), Nanos(2))
    assert monitor.record_completion(ProcessId(1), Ok(1), Nanos(3)) is None
    assert monitor.record_completion(ProcessId(0), Indeterminate("timed out"), Nanos(9)) is None
    assert monitor.record_invocation(ProcessId(1), Read("x"), Nanos(10)) is None


def test_memory_is_bounded_by_what_is_open() -> None:
    rng = random.Random(8)
    history = correct_history(rng, Shape(ops=3000, processes=5, values=None, unknown=0, failed=0))
    monitor = LinearizabilityMonitor(CasRegister(), Budget())
    is_reported, most = feed(monitor, history)
    assert not is_reported
    assert most < 60


def test_a_spent_budget_gives_a_key_up() -> None:
    lines = [f"{number}: write x {number} [1, 1000]" for number in range(12)]
    lines += [f"{50 + number}: read x -> {number} [1, 2000]" for number in range(12)]
    monitor = LinearizabilityMonitor(CasRegister(), Budget(states_max=50))
    lines.append("99: read x -> 99 [3000, 3001]")
    is_reported, _ = feed(monitor, parse_history("\n".join(lines)))
    assert not is_reported


def test_a_foreign_call_is_an_error() -> None:
    with pytest.raises(UnknownCall):
        LinearizabilityMonitor(CasRegister(), Budget()).record_invocation(
            ProcessId(0), Dequeue("x"), Nanos(1)
        )
