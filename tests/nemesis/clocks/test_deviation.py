"""The conditions of a clock add up, and some leave a trace when they end."""

from __future__ import annotations

import pytest

from hearsay.base.units import Nanos
from hearsay.nemesis.clocks.deviation import Deviation
from hearsay.nemesis.conditions import Bumped, ClockCondition, Drifting, Skewed, Strobing


def error(deviation: Deviation, now: int) -> int:
    setting = deviation.at(now)
    return setting.wall_ns + setting.gained_ns


@pytest.mark.parametrize(
    ("condition", "during", "after"),
    [
        (Bumped(-70), -70, -70),
        (Skewed(70), 70, 0),
        (Drifting(500_000), 50, 100),
        (Strobing(Nanos(70), Nanos(1_000)), 70, 0),
    ],
)
def test_only_bumps_and_drifts_outlast_their_condition(
    condition: ClockCondition, during: int, after: int
) -> None:
    deviation = Deviation()
    deviation.impose(condition, 100)
    assert error(deviation, 200) == during
    (imposed,) = deviation.active
    deviation.lift(imposed, 300)
    deviation.lift(imposed, 400)
    assert error(deviation, 900) == after


def test_each_strobe_keeps_its_own_rhythm() -> None:
    deviation = Deviation()
    deviation.impose(Strobing(Nanos(1), Nanos(10)), 0)
    deviation.impose(Strobing(Nanos(100), Nanos(25)), 0)
    settings = [deviation.at(now) for now in (0, 10, 20, 25, 30)]
    assert [(one.wall_ns, one.until_ns, len(one.causes)) for one in settings] == [
        *((101, 10, 2), (100, 20, 1), (101, 25, 2), (1, 30, 1), (0, 40, 0))
    ]


def test_drifts_never_stop_a_clock() -> None:
    deviation = Deviation()
    for _ in range(3):
        deviation.impose(Drifting(-500_000), 0)
    assert error(deviation, 1_000) == -900
