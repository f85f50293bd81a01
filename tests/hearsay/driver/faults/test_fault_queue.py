"""A fault with a trigger begins at its event, or the journal says that it never did."""

from __future__ import annotations

from functools import partial

from hearsay.base.names import NodeId
from hearsay.base.units import MS, Nanos
from hearsay.driver.effects import Effect, ExpediteUndo, Inject, Undo
from hearsay.driver.faults.fault_queue import FaultQueue, FaultTime
from hearsay.histories.calls.call import Read
from hearsay.histories.cluster.event import FaultBegan, Note
from hearsay.nemesis.schedules.trigger import ChangesFile, LogsLine, Restarts, Trigger, TriggerEvent
from hearsay.workloads.generators.base import Repeat, once
from tests.hearsay.virtual_run import Run, after, virtual_run

N0, N1 = NodeId("n0"), NodeId("n1")
RESTART = TriggerEvent(Restarts, N0)


def ms(count: int) -> Nanos:
    return Nanos(count * MS)


def fault(at: int, lasts: int, when: Trigger | None = None, *, repeats: bool = False) -> FaultTime:
    return FaultTime(Nanos(at * MS), Nanos(lasts * MS), when, repeats)


def played(faults: list[FaultTime], events: dict[int, TriggerEvent], step_ms: int = 1) -> Run:
    """Make a run of 10 s with ``events`` at their milliseconds."""
    run = virtual_run(Repeat(once(Read("k"))), after(700 * MS), faults=faults)
    run.confirm_after = step_ms * MS

    def notice(event: TriggerEvent) -> tuple[Effect, ...] | None:
        return () if run.driver.fire_triggers(event, run.now) else None

    for at, event in events.items():
        run.at(at * MS, partial(notice, event))
    return run.run()


def steps(run: Run) -> list[tuple[int, Effect]]:
    return [
        (at // MS, one) for at, one in run.effects if isinstance(one, Inject | Undo | ExpediteUndo)
    ]


def misses(run: Run) -> list[str]:
    return [
        one.description for one in run.events if isinstance(one, Note) and one.fault is not None
    ]


def test_fault_begins_after_the_first_matching_event_since_its_time() -> None:
    events = {
        500: TriggerEvent(LogsLine, N0, "elected too early"),
        1_500: TriggerEvent(LogsLine, N0, "something else"),
        1_600: TriggerEvent(LogsLine, N1, "elected elsewhere"),
        1_700: TriggerEvent(ChangesFile, N0, "elected"),
        2_000: TriggerEvent(LogsLine, N0, "elected at last"),
        4_000: TriggerEvent(LogsLine, N0, "elected again"),
    }
    run = played([fault(1_000, 300, LogsLine("elect", nodes=(N0,), after_ns=ms(50)))], events)
    assert steps(run) == [(2_050, Inject(0)), (2_350, Undo(0))]
    (began,) = (event for event in run.events if isinstance(event, FaultBegan))
    assert began.detail == "51 ms after n0 logged 'elected at last'"
    assert misses(run) == []


def test_waiting_fault_holds_up_no_other_and_is_reported_if_it_never_fires() -> None:
    faults = [
        fault(0, 100, Restarts(within_ns=ms(2_000))),
        fault(0, 100, Restarts(count=2)),
        fault(0, 100, Restarts(after_ns=ms(9_000))),
        fault(1_000, 100),
    ]
    run = played(faults, {2_000: RESTART})
    assert steps(run) == [(1_000, Inject(3)), (1_100, Undo(3))]
    assert misses(run) == [
        "fault 0 never began, because its event did not happen within 2 s",
        "fault 1 never began, because its event happened only 1 of 2 times before the workload"
        " ended",
        "fault 2 was skipped, because the workload ended before the fault was due",
    ]


def test_event_hurries_an_undo_but_never_overtakes_it() -> None:
    run = played([fault(0, 1_000), fault(1_000, 900, Restarts())], {1_100: RESTART}, step_ms=400)
    assert steps(run)[1:4] == [(1_000, Undo(0)), (1_100, ExpediteUndo()), (1_400, Inject(1))]


def test_fault_that_waits_for_a_slow_step_keeps_its_duration_unless_it_is_far_too_late() -> None:
    faults = [fault(0, 9_000), fault(0, 500, Restarts())]
    run = played(faults, {100: RESTART}, step_ms=1_000)
    assert steps(run)[1] == (1_000, Inject(1))
    run = played([fault(0, 9_000), fault(0, 2_000, Restarts())], {100: RESTART}, step_ms=1_000)
    assert steps(run)[2] == (3_000, Undo(1))
    run = played(faults, {100: RESTART}, step_ms=2_100)
    assert misses(run) == ["fault 1 was skipped, because the previous fault took too long"]


def test_fault_at_a_time_hurries_nothing() -> None:
    assert played([fault(0, 1_000), fault(1_100, 900)], {}, step_ms=400).times(ExpediteUndo) == []


def test_repetition_waits_until_the_fault_before_is_undone() -> None:
    faults = [fault(0, 500, Restarts(within_ns=ms(5_000)), repeats=n > 0) for n in range(4)]
    run = played(faults, dict.fromkeys((1_000, 1_200, 2_000), RESTART))
    assert run.times(Inject) == [1_000 * MS, 2_000 * MS]
    assert [text[:19] for text in misses(run)] == ["fault 2 never began", "fault 3 never began"]


def test_busy_file_does_not_fire_a_trigger_for_quiet_ones() -> None:
    events = dict.fromkeys(range(0, 5_000, 100), TriggerEvent(ChangesFile, N0, "wal"))
    events[3_050] = TriggerEvent(ChangesFile, N0, "meta/epoch")
    run = played([fault(1_000, 100, ChangesFile("*", ms(1_000)))], events)
    assert run.times(Inject) == [3_050 * MS]


def test_fault_that_has_fired_but_is_not_due_yet_hurries_nothing() -> None:
    faults = [fault(0, 1_000), fault(1_000, 900, Restarts(after_ns=ms(2_000)))]
    assert played(faults, {1_100: RESTART}, step_ms=400).times(ExpediteUndo) == []


def test_faults_that_had_not_begun_to_wait_are_skipped_at_the_end() -> None:
    queue = FaultQueue([fault(0, 100), fault(2_000, 100, Restarts())])
    assert queue.next_due_ns() == 0
    reasons = {reason for _, reason in queue.drain(ms(1_000))}
    assert reasons == {"was skipped, because the workload ended before the fault was due"}
