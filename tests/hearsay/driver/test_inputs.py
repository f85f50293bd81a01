"""What the driver makes of single inputs from the world."""

from __future__ import annotations

from functools import partial

import pytest

from hearsay.base.names import NodeId
from hearsay.base.units import MS, SECOND, Nanos
from hearsay.base.user_errors import UserCodeFailed
from hearsay.driver.driver import Driver
from hearsay.driver.effects import Dispatch, Effect, HealCluster, Inject, WriteEvent
from hearsay.driver.faults.fault_queue import FaultTime
from hearsay.driver.outbox import Outbox
from hearsay.driver.run_state import Phase, RunState
from hearsay.histories.calls.call import Failed, Ok, Read, Write
from hearsay.histories.cluster.event import Completed, Event, FaultBegan, FaultEnded, Note
from hearsay.histories.op import FOREVER, ProcessId
from hearsay.nemesis.schedules.trigger import Restarts, TriggerEvent
from hearsay.workloads.generators.base import Calls, Generator, Limit, Repeat, Stagger, once
from hearsay.workloads.generators.rng import RngState
from tests.hearsay.driver.short_run import MAIN_ENDS, phases_of, short_run
from tests.hearsay.virtual_run import some_options, virtual_run

START = Nanos(0)
READS = Repeat(once(Read("k")))
PACED_FAULT = FaultTime(Nanos(100 * MS), Nanos(100 * MS), waits_for_recovery=True)


def started(generator: Generator, *faults: FaultTime, concurrency: int = 3) -> Driver:
    options = some_options(concurrency=concurrency)
    driver = virtual_run(generator, faults=faults, options=options).driver
    driver.start(START)
    return driver


def journaled(effects: tuple[Effect, ...]) -> list[Event]:
    return [effect.event for effect in effects if isinstance(effect, WriteEvent)]


def kill_of_n0(now: Nanos) -> FaultBegan:
    return FaultBegan(time=now, fault=0, kind="kill", nodes=("n0",), detail="")


@pytest.mark.parametrize(("is_live", "topic"), [(True, "main-phase"), (False, "")])
def test_only_a_live_run_marks_its_main_phase(*, is_live: bool, topic: str) -> None:
    (note,) = journaled(virtual_run(READS).driver.start(START, is_live=is_live))
    assert isinstance(note, Note)
    assert note.topic == topic


def test_the_main_phase_ends_with_the_last_call_of_its_generator() -> None:
    assert short_run(generator=Limit(3, READS)).run().times(HealCluster)[0] < MAIN_ENDS // 2


@pytest.mark.parametrize(
    ("faults", "lacks_quorum", "ends_early"),
    [([PACED_FAULT], True, True), ([PACED_FAULT], False, False), ([], True, False)],
)
def test_paced_faults_do_not_wait_for_a_system_that_has_lost_its_majority(
    faults: list[FaultTime], *, lacks_quorum: bool, ends_early: bool
) -> None:
    run = short_run(faults=faults)
    run.at(MS, partial(run.driver.record_absent, ["n0"], lacks_quorum=lacks_quorum))
    assert (run.run().times(HealCluster)[0] < MAIN_ENDS) == ends_early


def test_no_fault_is_due_and_no_trigger_fires_after_the_main_phase() -> None:
    driver = started(
        READS, FaultTime(START, Nanos(SECOND), Restarts()), FaultTime(Nanos(MS), START)
    )
    assert driver.next_fault_ns() == MS

    driver.interrupt("interrupted", START)
    driver.poll(START)
    assert driver.next_fault_ns() == FOREVER
    assert not driver.fire_triggers(TriggerEvent(Restarts, NodeId("n0")), START)


@pytest.mark.parametrize(("answered_by", "writer"), [("", "n0"), ("n2", "n2")])
def test_the_only_node_that_accepts_changes_is_the_one_that_answers_them(
    answered_by: str, writer: str
) -> None:
    driver = started(Repeat(once(Write("k", 1))))
    for now in map(Nanos, range(20)):
        driver.poll(now)
        driver.record_completion(ProcessId(0), Ok(), now, answered_by)
        driver.record_completion(ProcessId(1), Failed("not the leader"), now)
        driver.record_completion(ProcessId(2), Failed("not the leader"), now, "n1")
    assert driver.sole_writer == writer


@pytest.mark.parametrize(("calls", "called"), [(9, [3, 0]), (2, [3]), (1, [])])
def test_a_burst_lets_each_idle_process_at_the_nodes_of_a_fault_make_a_call(
    calls: int, called: list[int]
) -> None:
    rarely = Stagger(Nanos(1000 * SECOND), RngState(1), Limit(calls, READS))
    driver = started(rarely, FaultTime(START, Nanos(SECOND)), concurrency=6)
    assert Inject(0) in driver.poll(START)
    driver.record_completion(ProcessId(0), Ok(None), START)

    driver.record_injection(kill_of_n0(START), burst=True)
    effects = driver.poll(START)
    assert [effect.process for effect in effects if isinstance(effect, Dispatch)] == called


def test_a_script_gets_no_burst() -> None:
    driver = started(READS, FaultTime(START, Nanos(SECOND)))
    driver.poll(START)
    driver.record_completion(ProcessId(0), Ok(None), START)
    driver.record_injection(kill_of_n0(START), burst=True)
    assert Dispatch(ProcessId(0), Read("k")) in driver.poll(START)


def test_the_journal_says_which_nodes_are_still_starting() -> None:
    driver = started(READS)
    events = journaled(
        driver.record_starting(["n0", "n1"], START) + driver.record_starting([], START)
    )
    assert [event.text for event in events if isinstance(event, Note)] == [
        "still starting: n0, n1",
        "no node is starting any more",
    ]


def test_healing_says_which_of_its_faults_took_effect() -> None:
    driver = started(Calls(()), FaultTime(START, Nanos(SECOND)))
    driver.poll(START)
    driver.record_injection(kill_of_n0(START))
    (ended,) = journaled(driver.record_healing("healed", START, effective=[0]))
    assert isinstance(ended, FaultEnded)
    assert ended.effect is True


def test_an_interrupted_run_journals_its_first_reason_and_no_further_phase() -> None:
    run = short_run()
    run.at(100 * MS, lambda: run.driver.interrupt("interrupted", run.now))
    run.at(100 * MS, lambda: run.driver.interrupt("interrupted again", run.now))
    assert phases_of(run.run()) == [Phase.MAIN]
    assert run.finished().abort_reason == "interrupted"


def test_a_pause_of_hearsay_does_not_make_calls_time_out() -> None:
    driver = started(once(Read("k")))
    driver.poll(START)
    driver.record_pause(5 * SECOND, Nanos(5 * SECOND))
    (completed,) = journaled(driver.record_completion(ProcessId(0), Ok(7), Nanos(5 * SECOND)))
    assert isinstance(completed, Completed)
    assert completed.outcome == Ok(7)


def test_the_journal_says_for_how_long_all_clients_were_busy() -> None:
    driver = started(READS)
    driver.poll(Nanos(5 * SECOND))
    for process in range(3):
        driver.record_completion(ProcessId(process), Ok(None), Nanos(5500 * MS))
    note, *_ = journaled(driver.poll(Nanos(10 * SECOND)))
    assert isinstance(note, Note)
    assert "for 5% of the time, no client was free" in note.text


def test_the_first_error_in_a_users_code_is_the_one_that_is_reported() -> None:
    state, first = RunState(Outbox()), UserCodeFailed("the cause")
    state.abort_for_error("the generator", first)
    state.abort_for_error("the generator", UserCodeFailed("a consequence"))
    assert state.user_error is first
