"""Paced faults follow the progress of a system that is modelled in virtual time."""

from __future__ import annotations

import random
from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec import UNSET

from hearsay.base.names import NodeId
from hearsay.base.units import MS, SECOND, Nanos
from hearsay.driver.driver import Driver
from hearsay.driver.effects import Effect, Inject, Undo
from hearsay.driver.faults.failover import FailoverTracker
from hearsay.driver.faults.fault_queue import FaultTime
from hearsay.driver.faults.service import ProgressTracker
from hearsay.histories.calls.call import Call, Failed, Ok, Outcome, Read, Write
from hearsay.histories.cluster.event import FaultBegan, FaultEnded, Invoked, Note
from hearsay.histories.cluster.roles import Roles
from hearsay.histories.op import ProcessId
from hearsay.nemesis.planning.plan import plan
from hearsay.planning.driver_setup import actual_schedule, fault_times
from hearsay.workloads.generators.base import Calls, Repeat, Stagger, once
from hearsay.workloads.generators.rng import RngState
from tests.hearsay.virtual_run import Run, answer, final_reads, some_options

NODES = tuple(map(NodeId, ("n0", "n1", "n2")))
CALL_NS = 50 * MS


@dataclass
class Cluster(Run):
    """Each fault kills ``victims``, or else the leader; the next node leads ``election`` later."""

    election: int = SECOND
    victims: tuple[str, ...] = ()
    reports_leader: bool = True
    leader: str = "n0"
    burst: bool = False
    down: tuple[str, ...] = ()

    def answer(self, process: ProcessId, call: Call, _: Nanos) -> Iterable[tuple[int, Outcome]]:
        is_served = self.leader and NODES[process % 3] not in self.down
        yield CALL_NS, answer(call) if is_served else Failed("no leader")

    def lead(self, node: str) -> tuple[Effect, ...]:
        self.leader = node
        if self.reports_leader:
            self.driver.record_leader(node, self.now)
        return ()

    def _confirmation(self, effect: Effect) -> Callable[[], tuple[Effect, ...]]:
        def kill(fault: int) -> tuple[Effect, ...]:
            old = self.leader
            nodes, known = self.victims or (old or "n0",), old if self.reports_leader else ""
            began = FaultBegan(
                time=self.now,
                fault=fault,
                kind="kill",
                nodes=nodes,
                detail="",
                leader=known or None,
            )
            effects = self.driver.record_injection(began, burst=self.burst)
            self.down = nodes
            if old in nodes:
                self.lead("")
                self.at(self.now + self.election, lambda: self.lead(f"n{(int(old[1]) + 1) % 3}"))
            return effects

        if isinstance(effect, Inject):
            return lambda: kill(effect.fault)
        self.down = ()
        return super()._confirmation(effect)

    def lengths_s(self) -> list[float]:
        return [(b - a) / 1e9 for a, b in zip(self.times(Inject), self.times(Undo), strict=False)]

    def successors(self) -> list[object]:
        return [event.successor for event in self.events if isinstance(event, FaultEnded)]


def dense(*, holds: bool = True) -> list[FaultTime]:
    return [
        FaultTime(
            Nanos(second * SECOND),
            Nanos(500 * MS),
            waits_for_recovery=holds,
            holds_until_reaction=holds,
        )
        for second in range(1, 30)
    ]


def cluster(faults: list[FaultTime], **limits: Any) -> Cluster:
    options = replace(some_options(time_limit=30 * SECOND), **limits)
    made = Cluster(Driver(options, Repeat(once(Read("k"))), final_reads, faults), lambda *_: ())
    made.client = made.answer
    made.at(0, lambda: made.lead("n0"))
    return made


@pytest.mark.parametrize("election_s", [1, 4, 9])
@pytest.mark.parametrize("reports_leader", [True, False])
def test_a_fault_holds_until_the_system_serves_again(
    election_s: int, *, reports_leader: bool
) -> None:
    run = cluster(dense())
    run.election, run.reports_leader = election_s * SECOND, reports_leader
    run.run()
    assert len(run.lengths_s()) >= 27 // (election_s + 1)
    assert all(election_s < length < election_s + 0.5 for length in run.lengths_s())
    assert not any(isinstance(event, Note) and event.fault is not None for event in run.events)
    if reports_leader:
        assert run.successors() == [
            f"n{(number + 1) % 3}" for number in range(len(run.times(Inject)))
        ]


@pytest.mark.parametrize("refused", [Read, Write])
def test_the_next_fault_waits_for_both_reads_and_writes(refused: type) -> None:
    until_s = 20

    def client(process: ProcessId, call: Call, now: Nanos) -> Iterable[tuple[int, Outcome]]:
        is_refused = isinstance(call, refused) and SECOND < now < until_s * SECOND
        return [(CALL_NS, Failed("not now"))] if is_refused else run.answer(process, call, now)

    options = some_options(time_limit=30 * SECOND)
    calls = Repeat(Calls((Read("k"), Write("k", 1))))
    run = Cluster(Driver(options, calls, final_reads, dense()), client, victims=("n1",))
    run.at(0, lambda: run.lead("n0"))
    run.run()
    assert run.times(Inject)[1] > until_s * SECOND


@pytest.mark.deep
@pytest.mark.parametrize(("election_s", "length_s"), [(20, 20), (45, 45), (99, 63)])
def test_a_slow_failover_is_awaited_even_beyond_the_time_limit(
    election_s: int, length_s: int
) -> None:
    run = cluster(dense())
    run.election = election_s * SECOND
    run.run()
    assert round(run.lengths_s()[0]) == length_s
    assert run.successors()[0] == ("n1" if election_s < 60 else UNSET)


def test_a_failover_is_awaited_although_an_overlapping_fault_has_not_begun() -> None:
    faults = [replace(fault, duration=Nanos(5 * SECOND)) for fault in dense()[:2]]
    run = cluster(faults)
    run.election = 40 * SECOND
    run.run()
    assert (list(map(round, run.lengths_s())), run.successors()) == ([40], ["n1"])


@pytest.mark.parametrize(
    ("kind", "victim", "leader", "successors"),
    [
        ("kill:terminate", "n0", "n1", {0: "n1"}),
        ("kill:terminate", "n0", "n0", {}),
        ("kill:terminate", "n0", "", {}),
        ("kill:terminate", "n2", "n1", {}),
        ("kill", "n0", "n1", {}),
    ],
)
def test_a_leader_that_hands_over_before_its_fault_is_confirmed_has_a_successor(
    kind: str, victim: str, leader: str, successors: dict[int, str]
) -> None:
    tracker = FailoverTracker(Roles.of(NODES), automatic_failover=True)
    tracker.record_leader("n0", 0)
    tracker.record_leader(leader, 1)
    tracker.record_fault(
        FaultBegan(time=Nanos(2), fault=0, kind=kind, nodes=(victim,), detail="", leader="n0")
    )
    assert tracker.successors == successors


def test_a_fault_that_begins_late_keeps_its_duration() -> None:
    faults = [FaultTime(Nanos(at * SECOND), Nanos(8 * SECOND)) for at in (1, 10, 19)]
    run = cluster(faults, late_faults_keep_duration=True)
    run.confirm_after = 3 * SECOND
    run.run()
    assert (run.lengths_s(), len(run.times(Inject))) == ([8, 8], 2)


def test_fixed_faults_do_not_wait_but_their_failovers_are_recorded() -> None:
    for election, successor in ((100 * MS, "n1"), (900 * MS, UNSET)):
        run = cluster(dense(holds=False)[:1])
        run.election = election
        run.run()
        assert (run.lengths_s(), run.successors()) == ([0.5], [successor])


@pytest.mark.parametrize("victims", [("n1",), NODES])
def test_no_failover_is_awaited_if_none_is_needed_or_possible(victims: tuple[str, ...]) -> None:
    run = cluster(dense())
    run.victims = victims
    run.run()
    assert set(run.lengths_s()) == {0.5}


def test_the_next_fault_waits_for_the_recovery() -> None:
    run = cluster(dense())
    run.victims, run.election = NODES, 3 * SECOND
    run.run()
    assert 3 * SECOND < run.times(Inject)[1] - run.times(Inject)[0] < 3.5 * SECOND


@pytest.mark.full
@settings(max_examples=25, deadline=None)
@given(st.integers(), st.integers(1, 3), st.booleans(), st.integers(1, 5_000))
def test_the_times_that_were_used_make_the_same_faults_again(
    seed: int, at_once: int, at_events: bool, election_ms: int
) -> None:
    planned = plan(
        *(random.Random(seed), ("kill", "kill:loop", "partition"), NODES, Nanos(30 * SECOND)),
        is_paced=True,
        at_once=at_once,
        at_events=at_events,
    )
    first = cluster(fault_times(planned))
    first.election = election_ms * MS
    used = actual_schedule(planned, first.run().driver)
    assert planned.is_paced
    assert not used.is_paced
    again = cluster(fault_times(used)).run()
    one, other = (
        {event.fault: event for event in run.events if isinstance(event, FaultBegan)}
        for run in (first, again)
    )
    assert one.keys() == other.keys()
    assert all(abs(one[number].time - other[number].time) < 10 * MS for number in one)


@pytest.mark.parametrize(("burst", "callers"), [(True, {1, 4, 7}), (False, set())])
def test_a_burst_comes_from_all_clients_of_the_node_that_is_hit(
    callers: set[int], *, burst: bool
) -> None:
    options = replace(some_options(time_limit=3 * SECOND), concurrency=9, node_count=3)
    seldom = Stagger(Nanos(3_600 * SECOND), RngState(1), Repeat(once(Read("k"))))
    driver = Driver(options, seldom, final_reads, dense(holds=False)[:1])
    run = Cluster(driver, lambda *_: (), victims=("n1",), burst=burst)
    run.client = run.answer
    run.run()
    calls = [
        event
        for event in run.events
        if isinstance(event, Invoked) and SECOND <= event.time < 2 * SECOND
    ]
    assert sorted(call.process for call in calls) == sorted(callers)


@pytest.mark.parametrize("count", [1, 3])
def test_only_a_single_node_is_up_most_of_the_time(count: int) -> None:
    nodes = [NodeId(f"n{number}") for number in range(count)]
    schedule = plan(random.Random(1), ["kill"], nodes, Nanos(60 * SECOND), is_paced=True)
    assert (sum(step.duration_ns for step in schedule.fault_steps) < 20 * SECOND) == (count == 1)


@pytest.mark.parametrize(
    ("writes", "writer"),
    [("+0 -1 -2", "n0"), ("+0 -1 +1 -0", "n1"), ("+0 +1 -2", None), ("+0", None)],
)
def test_a_node_is_taken_for_the_leader_if_only_it_accepts_writes(
    writes: str, writer: str | None
) -> None:
    tracker = ProgressTracker()
    for write in writes.split():
        outcome = Ok() if write[0] == "+" else Failed("no")
        tracker.record_call(0, Write("k", 1), outcome, node=f"n{write[1]}", deposed=(), now_ns=0)
    assert tracker.sole_writer == writer
