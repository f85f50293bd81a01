"""A node is starved if it gets clearly less CPU than it wants."""

from __future__ import annotations

import pytest

from hearsay.base.units import SECOND, Nanos
from hearsay.system_under_test.programs.processes.tree import CpuUse
from hearsay.worlds.live.monitors.starvation import HEARSAY, Starvation


def watched(threads: int, got_cores: float, seconds: float) -> Starvation:
    starvation = Starvation(cores=2)
    for tick in range(round(4 * seconds) + 1):
        starvation.record({"n0": CpuUse(threads, got_cores * tick / 4)}, Nanos(tick * SECOND // 4))
    return starvation


@pytest.mark.parametrize(
    ("threads", "got_cores", "seconds", "is_starved"),
    [
        pytest.param(0, 0, 10, False, id="blocked"),
        pytest.param(1, 0.95, 10, False, id="spins on an idle machine"),
        pytest.param(50, 1.9, 10, False, id="has all cores"),
        pytest.param(1, 0.1, 1, False, id="only just started"),
        pytest.param(1, 0.1, 2, True, id="hardly runs"),
        pytest.param(1, 0.6, 10, True, id="mild lack"),
        pytest.param(4, 1, 10, True, id="many threads share one core"),
    ],
)
def test_what_a_node_wants_is_compared_with_what_it_gets(
    threads: int, got_cores: float, seconds: int, *, is_starved: bool
) -> None:
    assert bool(watched(threads, got_cores, seconds).check(Nanos(seconds * SECOND))) == is_starved


def test_a_node_that_is_gone_counts_for_a_while_as_it_was_last_measured() -> None:
    starvation = watched(1, 0.1, 10)
    starvation.record({}, Nanos(11 * SECOND))
    assert starvation.check(Nanos(12 * SECOND))
    assert starvation.check(Nanos(20 * SECOND)) is None


@pytest.mark.parametrize(("waiting_share", "is_starved"), [(0.1, False), (0.5, True)])
def test_hearsay_is_starved_if_its_own_thread_waits(
    waiting_share: float, *, is_starved: bool
) -> None:
    starvation = Starvation(cores=2)
    for second in range(6):
        use = CpuUse(1, 0.2 * second, waiting_share * second)
        starvation.record({HEARSAY: use}, Nanos(second * SECOND))
    assert bool(starvation.check(Nanos(5 * SECOND))) == is_starved
