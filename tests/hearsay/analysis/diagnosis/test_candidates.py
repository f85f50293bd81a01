"""The faults that may be the cause of a violation are chosen by their times."""

from __future__ import annotations

from hearsay.analysis.diagnosis.candidates import (
    active_between,
    begun_by,
    describe_calm,
    list_candidates,
)
from hearsay.base.units import SECOND
from hearsay.histories.text.formatting import format_seconds
from tests.checker.scenes import at


def test_a_fault_that_only_touches_a_period_is_in_it() -> None:
    faults = [at(second, "kill") for second in (0.999, 1, 5, 5.001)]
    assert active_between(faults, 2 * SECOND, 5 * SECOND) == faults[1:3]
    assert begun_by(faults, 5 * SECOND) == faults[:3]


def test_of_many_faults_the_nearest_on_both_sides_are_listed() -> None:
    faults = [at(second, "kill") for second in range(10, 34, 2)]
    assert list_candidates(faults, (), 21 * SECOND + SECOND // 2, format_seconds).candidates == (
        *(f"kill of n0, {second}.000 s to {second + 1}.000 s" for second in range(14, 30, 2)),
        "and 4 more faults; the report shows all faults",
    )


def test_the_calm_is_counted_from_the_end_of_the_last_fault() -> None:
    assert describe_calm([at(1, "kill"), at(5, "kill")], 20 * SECOND, format_seconds) == (
        "no fault was in effect at 20.000 s: the last one had ended 14.0 s earlier"
    )
