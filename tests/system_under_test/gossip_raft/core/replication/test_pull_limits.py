"""The size and the time-out of pulls follow the speed of their link."""

from __future__ import annotations

from hearsay.base.names import NodeId
from hearsay.base.units import MS, Nanos
from hearsay.system_under_test.gossip_raft.core.config import NodeConfig
from hearsay.system_under_test.gossip_raft.core.replication.pull_limits import (
    PULL_BYTES_MIN,
    PullLimits,
)

CONFIG = NodeConfig(id=NodeId("n0"), members=(NodeId("n0"),))


def timeout_ms(limits: PullLimits, *, at_ms: int, round_trip_ms: int = 0) -> int:
    now, round_trip = Nanos(at_ms * MS), Nanos(round_trip_ms * MS)
    return limits.begin_call(now, wait=Nanos(0), round_trip=round_trip) // MS


def exchange(limits: PullLimits, *, takes_ms: int, round_trip_ms: int = 0) -> None:
    timeout_ms(limits, at_ms=0, round_trip_ms=round_trip_ms)
    limits.on_answer(Nanos(takes_ms * MS))


def test_the_timeout_doubles_whenever_a_call_has_expired_until_an_answer_comes() -> None:
    limits = PullLimits(CONFIG)
    timeouts_ms = [timeout_ms(limits, at_ms=at_ms) for at_ms in (0, 500, 1_000, 2_000, 3_000)]
    assert timeouts_ms == [1_000, 1_000, 2_000, 1_000, 4_000]

    limits.on_answer(Nanos(3_500 * MS))
    assert timeout_ms(limits, at_ms=9_000) == 1_000


def test_batches_shrink_while_answers_are_slow_and_grow_again() -> None:
    limits = PullLimits(CONFIG)
    for _ in range(10):
        exchange(limits, takes_ms=600)
    assert limits.bytes_max == PULL_BYTES_MIN

    for _ in range(10):
        exchange(limits, takes_ms=10)
    assert limits.bytes_max == CONFIG.batch_bytes_max


def test_a_long_link_is_not_taken_for_a_narrow_one() -> None:
    limits = PullLimits(CONFIG)
    exchange(limits, takes_ms=910, round_trip_ms=900)
    assert limits.bytes_max == CONFIG.batch_bytes_max
