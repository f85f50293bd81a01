"""How the time for a recovery is shared out.  Here it lasts from 100 to 140."""

from __future__ import annotations

import pytest

from hearsay.base.units import Nanos
from hearsay.driver.ending.recovery import RecoveryTracker
from hearsay.driver.ending.recovery_limit import RecoveryLimit
from hearsay.driver.outbox import Outbox
from hearsay.driver.run_state import RunState
from hearsay.histories.op import FOREVER
from tests.hearsay.virtual_run import some_options


def limit_at(now: int, *, phase_ends: int = FOREVER, aftermath_until: int = 0) -> RecoveryLimit:
    state = RunState(outbox := Outbox())
    state.now = Nanos(100)
    limit = RecoveryLimit(
        Nanos(40), state=state, outbox=outbox, recovery=RecoveryTracker(some_options())
    )
    state.now, state.deadline = Nanos(now), Nanos(phase_ends)
    state.aftermath_until = Nanos(aftermath_until)
    return limit


@pytest.mark.parametrize(("now", "deadline"), [(100, 120), (120, 130), (138, 143), (200, 205)])
def test_reads_get_half_of_what_is_left_but_at_least_an_eighth(now: int, deadline: int) -> None:
    (limit := limit_at(now)).begin_reads()
    assert limit.reads_deadline == deadline


@pytest.mark.parametrize(
    ("now", "aftermath_until", "deadline"), [(130, 0, 140), (131, 0, 141), (130, 150, 150)]
)
def test_writes_get_at_least_a_quarter_and_outlast_the_aftermath_of_a_pause(
    now: int, aftermath_until: int, deadline: int
) -> None:
    (limit := limit_at(now, aftermath_until=aftermath_until)).begin_writes()
    assert (limit.deadline, limit.last_chance) == (deadline, deadline + 40)


@pytest.mark.parametrize(("aftermath_until", "deadline"), [(110, 143), (150, 150)])
def test_a_pause_puts_off_both_deadlines(aftermath_until: int, deadline: int) -> None:
    (limit := limit_at(100, aftermath_until=aftermath_until)).begin_reads()
    limit.postpone(lambda time: Nanos(time + 3))
    assert (limit.reads_deadline, limit.deadline) == (123, deadline)


@pytest.mark.parametrize(("now", "timeout_ns"), [(103, 3), (120, 10), (136, 4)])
def test_the_time_to_warm_up_grows_to_a_quarter_but_ends_with_the_phase(
    now: int, timeout_ns: int
) -> None:
    assert limit_at(now, phase_ends=140).warm_up_timeout_ns() == timeout_ns
