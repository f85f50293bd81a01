"""Simulated clocks drift and jump by the configured amounts, but never go back."""

from __future__ import annotations

from hearsay.base.units import SECOND, Nanos
from hearsay.nemesis.conditions import Bumped, Drifting, Skewed, Strobing
from hearsay.system_under_test.gossip_raft.simulation.clock import SimulatedClock
from hearsay.system_under_test.gossip_raft.simulation.scheduler import Scheduler


def test_a_drifting_clock_gains_what_is_configured() -> None:
    scheduler = Scheduler()
    clock = SimulatedClock(scheduler, offset_ns=7, drift_ppm=100)
    scheduler.run_for(10 * SECOND)
    assert clock.now() == 7 + 10 * SECOND + 1_000_000


def test_a_clock_that_is_set_back_stands_still_until_its_time_comes_again() -> None:
    scheduler = Scheduler()
    clock = SimulatedClock(scheduler)
    scheduler.run_for(10 * SECOND)
    assert clock.now() == 10 * SECOND
    clock.impose(Bumped(-3 * SECOND))
    scheduler.run_for(2 * SECOND)
    assert clock.now() == 10 * SECOND
    scheduler.run_for(2 * SECOND)
    assert clock.now() == 11 * SECOND


def test_a_clock_that_is_reset_goes_on_from_where_it_is() -> None:
    scheduler = Scheduler()
    clock = SimulatedClock(scheduler)
    scheduler.run_for(SECOND)
    assert clock.now() == SECOND
    clock.impose(Bumped(-SECOND))
    clock.heal()
    scheduler.run_for(SECOND)
    assert clock.now() == 2 * SECOND


def test_a_clock_that_is_off_is_set_right_again() -> None:
    scheduler = Scheduler()
    clock = SimulatedClock(scheduler)
    clock.impose(Skewed(3 * SECOND))
    scheduler.run_for(SECOND)
    assert clock.now() == 4 * SECOND
    clock.lift(Skewed(3 * SECOND))
    scheduler.run_for(SECOND)
    assert clock.now() == 4 * SECOND
    scheduler.run_for(4 * SECOND)
    assert clock.now() == 6 * SECOND


def test_a_strobing_clock_jumps_and_stands_still_by_turns() -> None:
    scheduler = Scheduler()
    clock = SimulatedClock(scheduler)
    strobing = Strobing(Nanos(5 * SECOND), Nanos(SECOND))
    clock.impose(strobing)
    shown = []
    for _ in range(7):
        scheduler.run_for(SECOND // 2)
        shown.append(clock.now() / SECOND)
    assert shown == [5.5, 5.5, 5.5, 7.0, 7.5, 7.5, 7.5]
    clock.lift(strobing)
    scheduler.run_for(10 * SECOND)
    assert clock.now() == 13.5 * SECOND


def test_strobing_twice_alike_adds_up_and_each_ends_by_itself() -> None:
    scheduler = Scheduler()
    clock = SimulatedClock(scheduler)
    first, second = (Strobing(Nanos(100 * SECOND), Nanos(4 * SECOND)) for _ in range(2))
    clock.impose(first)
    scheduler.run_for(SECOND)
    clock.impose(second)
    assert clock.now() == 201 * SECOND
    scheduler.run_for(202 * SECOND)
    clock.lift(first)
    jumps = []
    clock.on_change = lambda: jumps.append(scheduler.now // SECOND)
    scheduler.run_for(12 * SECOND)
    assert jumps == [205, 209, 213]


def test_conditions_of_a_clock_add_up_and_each_is_lifted_by_itself() -> None:
    scheduler = Scheduler()
    clock = SimulatedClock(scheduler)
    for ppm in (500_000, -250_000, 500_000):
        clock.impose(Drifting(ppm))
    scheduler.run_for(4 * SECOND)
    assert clock.now() == 7 * SECOND
    clock.lift(Drifting(500_000))
    scheduler.run_for(4 * SECOND)
    assert clock.now() == 12 * SECOND
    clock.heal()
    scheduler.run_for(SECOND)
    assert clock.now() == 13 * SECOND
