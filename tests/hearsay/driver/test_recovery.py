"""After healing, a system must serve reads and changes again, and answer at every node."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace
from itertools import chain, cycle, repeat

import pytest

from hearsay.base.units import MS, SECOND, Nanos
from hearsay.checker.causes import Cause
from hearsay.checker.liveness import check_liveness
from hearsay.checker.signature import signatures
from hearsay.checker.verdict import Inconclusive, Invalid, Valid
from hearsay.driver.driver import RETRY_INTERVAL
from hearsay.driver.effects import AwaitSettled, HealCluster
from hearsay.driver.fault_queue import FaultTime
from hearsay.driver.in_flight import CallInFlight
from hearsay.driver.recovery import FAILURES_MIN, RecoveryTracker
from hearsay.histories.call import Call, CompareAndSet, Failed, Ok, Outcome, Read, Write
from hearsay.histories.op import ProcessId
from hearsay.histories.op_classes import CONNECT_TIMEOUT_PREFIX
from hearsay.workloads.generators.base import Calls, Stagger
from hearsay.workloads.generators.final_reads import read_all
from hearsay.workloads.generators.rng import RngState
from tests.hearsay.virtual_run import Run, some_options, virtual_run

MIXED = (Read("x"), Write("x", 1), CompareAndSet("x", 5, 6), Read("y"))
SWAP = CompareAndSet("x", None, 6)
Hits = Callable[[int, Call], bool]


@dataclass(frozen=True)
class Rename(Call):
    pass


def is_change(_: int, call: Call) -> bool:
    return isinstance(call, Write | Rename)


def run_with(
    hits: Hits,
    seconds: tuple[float, float] = (3, 1000),
    *,
    hangs: bool = False,
    reason: str = "busy",
    calls: Iterable[Call] = (),
    quiet_s: int = 0,
) -> Run:
    """Kill a node from 3 s to 4 s and heal at 10 s; in ``seconds``, the calls that are hit fail."""

    def client(process: ProcessId, call: Call, now: Nanos) -> Iterable[tuple[int, Outcome]]:
        if not (seconds[0] <= now / SECOND < seconds[1] and hits(process % 3, call)):
            yield MS, Ok() if is_change(0, call) else Ok(None)
        elif not hangs:
            yield MS, Failed(reason)

    options = replace(
        some_options(), recovery_max=Nanos(60 * SECOND), final_pause=Nanos(quiet_s * SECOND)
    )
    generator = Stagger(Nanos(20 * MS), RngState(1), Calls(calls or cycle(MIXED)))
    faults = [FaultTime(Nanos(3 * SECOND), Nanos(SECOND))]
    final = read_all((Read("x"), Read("y")))
    return virtual_run(
        generator, client, options=options, faults=faults, final_generator=lambda _: final
    ).run()


def found_in(run: Run) -> tuple[str, ...]:
    return signatures({"liveness": check_liveness(run.events, {})})


@pytest.mark.deep
@pytest.mark.parametrize("since_s", [3, 10])
@pytest.mark.parametrize(
    ("hits", "hangs", "symptom"),
    [
        (lambda *_: True, False, "reads"),
        (lambda *_: True, True, "reads"),
        (lambda _, call: isinstance(call, Read), False, "reads"),
        (is_change, False, "changes"),
        (is_change, True, "changes"),
        (lambda node, _: node == 1, True, "node hangs"),
        (lambda _, call: call.key == "y", False, "some keys"),
        (lambda _, call: call.key == "y", True, "some keys"),
    ],
)
def test_what_does_not_recover_in_time_is_a_violation(
    hits: Hits, hangs: bool, symptom: str, since_s: int
) -> None:
    late = run_with(hits, (since_s, 80), hangs=hangs)
    assert found_in(late) == (f"liveness: never recovers: {symptom}",)
    slow = run_with(hits, (since_s, 65), hangs=hangs)
    assert isinstance(check_liveness(slow.events, {}), Valid)


@pytest.mark.deep
@pytest.mark.parametrize(
    "hits",
    [
        lambda node, call: node == 1 and isinstance(call, Write),
        lambda _, call: call == SWAP,
    ],
)
def test_one_kind_of_call_must_not_hang_for_good(hits: Hits) -> None:
    stuck = run_with(hits, hangs=True, calls=cycle((*MIXED, SWAP)))
    assert found_in(stuck) == ("liveness: never recovers: node hangs",)
    slow = run_with(hits, (3, 65), hangs=True, calls=cycle((*MIXED, SWAP)))
    assert isinstance(check_liveness(slow.events, {}), Valid)


def test_a_kind_of_call_that_the_workload_makes_no_more_is_not_waited_for() -> None:
    calls: Iterable[Call] = chain(repeat(Rename(), 160), cycle(MIXED))
    run = run_with(lambda _, call: isinstance(call, Rename), hangs=True, calls=calls)
    assert isinstance(check_liveness(run.events, {}), Valid)
    assert run.times(AwaitSettled)[0] < 30 * SECOND


def test_a_key_that_never_existed_need_not_be_served() -> None:
    run = run_with(lambda _, call: call.key == "y", (0, 1000), reason="not found")
    assert isinstance(check_liveness(run.events, {}), Valid)


@pytest.mark.deep
def test_the_violation_names_the_time_the_fault_and_the_setting() -> None:
    assert isinstance(verdict := check_liveness(run_with(is_change).events, {}), Invalid)
    for part in ("from 3.0", "kill of n0 at 3.001 s", "60 s", "recovery_timeout_s"):
        assert part in verdict.anomalies[0].explanation


@pytest.mark.deep
def test_a_users_change_and_a_quiet_period_are_no_exceptions() -> None:
    own = run_with(is_change, calls=cycle((Read("x"), Rename())))
    quiet = run_with(is_change, quiet_s=5)
    assert found_in(own) == found_in(quiet) == ("liveness: never recovers: changes",)


def test_a_healthy_system_is_not_waited_for_and_is_read_before_it_is_changed() -> None:
    run = run_with(lambda *_: False, calls=cycle((*[Write("x", 1)] * 50, Read("x"))))
    (healed,) = run.times(HealCluster)
    assert run.times(AwaitSettled)[0] - healed < 2 * RETRY_INTERVAL, "one read, then one change"
    assert next(it.call for it in run.invoked if it.time > healed) == Read("x")


@pytest.mark.deep
def test_a_node_may_refuse_calls_and_a_standby_may_ignore_them() -> None:
    refusing = run_with(lambda node, _: node == 1)
    standby = run_with(lambda node, _: node == 1, (0, 1000), hangs=True)
    for run in (refusing, standby):
        assert isinstance(check_liveness(run.events, {}), Valid)


@pytest.mark.deep
def test_a_connection_that_times_out_is_no_refusal() -> None:
    run = run_with(lambda node, _: node == 1, reason=f"{CONNECT_TIMEOUT_PREFIX} 5 s")
    assert found_in(run) == ("liveness: never recovers: node hangs",)


@pytest.mark.deep
def test_what_never_worked_or_cannot_be_tried_is_inconclusive() -> None:
    for run in (run_with(is_change, (0, 1000)), run_with(is_change, calls=MIXED * 100)):
        assert isinstance(verdict := check_liveness(run.events, {}), Inconclusive)
        assert verdict.cause is Cause.NOT_SERVING


def test_a_hang_names_the_last_failure_of_each_node_since_the_last_success() -> None:
    tracker = RecoveryTracker(SECOND)
    tracker.begin(2, SECOND, only_failing=False)
    calls: list[tuple[int, Outcome]] = [(2, Failed("starting")), (0, Ok()), (1, Failed("busy"))]
    calls += [(0, Failed("not the leader"))] * 2 * FAILURES_MIN
    for op, (node, outcome) in enumerate(calls):
        tracker.record_call(CallInFlight(op, Read("x"), SECOND), node, outcome, SECOND)
    stuck = tracker.stuck_event(SECOND, SECOND)
    assert stuck is not None
    assert {calls[op] for op in stuck.ops} == set(calls[2:])
