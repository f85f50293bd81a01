"""A run can be stopped at its first violation, and is stopped only once."""

from __future__ import annotations

from typing import Any

import pytest

from hearsay.base.units import Nanos
from hearsay.built_in_cluster.simulated.exploration.swarm import sample_plan
from hearsay.built_in_cluster.simulated.run import simulate
from hearsay.checker.interface.base import Budget
from hearsay.checker.interface.model import Model
from hearsay.checker.linearizability.monitor import LinearizabilityMonitor
from hearsay.checker.models import preparation
from hearsay.checker.models.register import CasRegister
from hearsay.checker.verdicts.verdict import Invalid
from hearsay.driver.run_state import Phase
from hearsay.histories.calls.call import Call, Ok, Read, Write
from hearsay.histories.cluster.event import Completed, Event, Invoked
from hearsay.histories.op import ProcessId
from hearsay.workloads.catalogue import all_checkers, workload
from hearsay.worlds.live.monitors.online_check import StopOnViolation, monitor_for


class RecordingWatcher:
    def __init__(self) -> None:
        self.events: list[Event] = []

    def on_event(self, event: Event) -> None:
        self.events.append(event)

    def enter_phase(self, phase: Phase, deadline: Nanos) -> None:
        raise AssertionError(phase, deadline)


def test_the_run_is_stopped_once_and_the_watcher_sees_everything() -> None:
    watcher = RecordingWatcher()
    reasons: list[str] = []
    monitor = LinearizabilityMonitor(CasRegister(), Budget())
    stopper = StopOnViolation(watcher, monitor, reasons.append)
    one, two = ProcessId(0), ProcessId(1)
    events: list[Event] = [
        Invoked(time=Nanos(1), op=0, process=one, call=Write("x", 1)),
        Completed(time=Nanos(2), op=0, process=one, outcome=Ok()),
        Invoked(time=Nanos(3), op=1, process=two, call=Read("x")),
        Completed(time=Nanos(4), op=1, process=two, outcome=Ok(None)),
    ]
    for event in events:
        stopper.on_event(event)
    assert reasons == []
    for number in range(2, 5):
        stopper.on_event(Invoked(time=Nanos(10 * number), op=number, process=one, call=Read("x")))
        stopper.on_event(
            Completed(time=Nanos(10 * number + 1), op=number, process=one, outcome=Ok(1))
        )
    assert len(reasons) == 1
    assert "key x: process 1: read x -> nil" in reasons[0]
    assert len(watcher.events) == 10


@pytest.mark.deep
@pytest.mark.parametrize(("bug", "stopped"), [("stale-read", 1), (None, 0)])
def test_a_simulated_run_is_stopped_if_and_only_if_it_is_bad(bug: str | None, stopped: int) -> None:
    plan = sample_plan(3, {"workload": "register", "faults": ("partition",), "bug": bug})
    run = simulate(plan)
    is_bad = isinstance(run.verdicts(Budget())["linearizable"], Invalid)
    assert is_bad == bool(stopped), "another seed is needed"
    reasons: list[str] = []
    stopper = StopOnViolation(
        RecordingWatcher(),
        monitor_for("register", all_checkers(workload("register"))),
        reasons.append,
    )
    seen = 0
    for event in run.events:
        stopper.on_event(event)
        seen += not reasons
    assert len(reasons) == stopped
    if stopped:
        assert "is impossible: after the" in reasons[0]
        assert seen < len(run.events) - 100, "long before the end"


class Spinning(Model[int]):
    initial = 0

    def apply(self, state: int, call: Any) -> tuple[int, object]:
        while isinstance(call, Read):
            pass
        return state, None


@pytest.mark.deep
def test_a_model_that_hangs_stops_the_run_with_its_line(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(preparation, "STEP_MAX_S", 0.2)
    reasons: list[str] = []
    monitor = LinearizabilityMonitor(Spinning(), Budget())
    stopper = StopOnViolation(RecordingWatcher(), monitor, reasons.append)
    process = ProcessId(0)
    calls: list[Call] = [Write("x", 1), Write("x", 2), Read("x"), Read("x")]
    for op, call in enumerate(calls):
        assert stopper.user_error is None
        stopper.on_event(Invoked(time=Nanos(2 * op), op=op, process=process, call=call))
        stopper.on_event(Completed(time=Nanos(2 * op + 1), op=op, process=process, outcome=Ok()))
    assert reasons == [str(stopper.user_error)]
    assert "Spinning did not return within 0.2 s" in reasons[0]
    assert "test_stop_on_violation.py:" in reasons[0]
