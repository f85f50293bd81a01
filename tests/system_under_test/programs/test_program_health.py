"""A client program is kept while there is hope, and replaced when there is none."""

from __future__ import annotations

import pytest

from hearsay import Failed, Indeterminate, Ok
from hearsay.base.units import SECOND
from hearsay.histories.op import FOREVER
from hearsay.system_under_test.programs.program_health import (
    LATE_ANSWER_WAIT_NS,
    UNKNOWN_IN_A_ROW_MAX,
    ProgramHealth,
    ProgramTimeouts,
)

TIMEOUT_NS = 15 * SECOND
NOW_NS = 100 * SECOND


def ready(*, has_served: bool = True, is_shared: bool = False) -> ProgramHealth:
    health = ProgramHealth(0, ProgramTimeouts(TIMEOUT_NS, TIMEOUT_NS), is_shared=is_shared)
    assert health.replace_at_ns() == TIMEOUT_NS
    health.record_ready()
    if has_served:
        health.record_answer(Ok(), 1)
    assert health.replace_at_ns() >= FOREVER
    return health


@pytest.mark.parametrize(
    ("has_served", "is_shared", "wait_ns"),
    [(True, False, LATE_ANSWER_WAIT_NS), (False, False, TIMEOUT_NS), (True, True, TIMEOUT_NS)],
)
def test_a_late_answer_saves_a_program(*, has_served: bool, is_shared: bool, wait_ns: int) -> None:
    health = ready(has_served=has_served, is_shared=is_shared)
    health.record_timeout(NOW_NS)
    assert health.replace_at_ns() == NOW_NS + wait_ns
    health.record_answer(Ok(), NOW_NS + 1)
    assert health.replace_at_ns() >= FOREVER


@pytest.mark.parametrize(
    ("has_served", "is_shared", "wait_ns"),
    [(True, False, 0), (False, False, TIMEOUT_NS), (True, True, TIMEOUT_NS)],
)
def test_unknown_outcomes_in_a_row_suggest_a_dead_connection(
    *, has_served: bool, is_shared: bool, wait_ns: int
) -> None:
    health = ready(has_served=has_served, is_shared=is_shared)
    for _ in range(UNKNOWN_IN_A_ROW_MAX):
        assert health.replace_at_ns() >= NOW_NS + TIMEOUT_NS
        health.record_answer(Indeterminate("closed"), NOW_NS)
    assert health.replace_at_ns() == NOW_NS + wait_ns


def test_a_stuck_program_is_replaced_before_the_system_counts_as_not_recovered() -> None:
    health = ProgramHealth(0, ProgramTimeouts.of(15, recovery_timeout_s=6), is_shared=True)
    assert health.replace_at_ns() == 15 * SECOND, "a cold start keeps its time"
    health.record_ready()
    health.record_answer(Ok(), 1)
    health.record_timeout(NOW_NS)
    assert health.replace_at_ns() == NOW_NS + 2 * SECOND


def test_refusals_count_only_if_nothing_succeeds_for_long() -> None:
    health = ready()
    for later_ns in range(20):
        health.record_answer(Failed("conflict"), NOW_NS + later_ns)
    assert health.replace_at_ns() == NOW_NS + TIMEOUT_NS
