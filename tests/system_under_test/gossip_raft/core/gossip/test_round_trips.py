"""Round-trip times as a node measures them."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from hearsay.base.names import NodeId
from hearsay.base.units import Nanos
from hearsay.system_under_test.gossip_raft.core.gossip.response_times import ResponseTimes
from hearsay.system_under_test.gossip_raft.core.gossip.rtt import RttEstimator
from hearsay.system_under_test.gossip_raft.core.types import RequestId

A, B = NodeId("a"), NodeId("b")
times = st.integers(0, 10**12).map(Nanos)


def test_nothing_is_known_of_a_peer_that_was_never_measured() -> None:
    trips = RttEstimator()
    trips.add(A, Nanos(5))
    assert trips.timeout(B) is None


@given(times, times)
def test_the_timeout_follows_a_change(before: Nanos, after: Nanos) -> None:
    trips = RttEstimator()
    trips.add(A, before)
    for _ in range(300):
        trips.add(A, after)
    longest = trips.timeout(A)
    assert longest is not None
    assert abs(longest - after) <= 8 + 4 * 8  # Divisions round down.


def test_one_that_is_late_is_allowed_for_and_forgotten() -> None:
    trips = RttEstimator()
    for _ in range(50):
        trips.add(A, Nanos(1_000))
    trips.add(A, Nanos(9_000))
    assert trips.timeout(A) == 2_000 + 4 * 2_000
    for _ in range(50):
        trips.add(A, Nanos(1_000))
    assert (trips.timeout(A) or 0) < 1_100


def _exchange(responses: ResponseTimes, number: int, *, sent: int, answered: int | None) -> None:
    responses.on_heartbeat_sent(A, RequestId(number), Nanos(sent))
    if answered is not None:
        responses.on_reply(A, RequestId(number), Nanos(answered))


def test_a_response_time_includes_the_heartbeats_that_were_lost() -> None:
    responses = ResponseTimes()
    _exchange(responses, 1, sent=0, answered=None)
    assert responses.range_of(A, Nanos(50)) is None

    _exchange(responses, 2, sent=100, answered=102)
    _exchange(responses, 3, sent=200, answered=203)
    assert responses.range_of(A, Nanos(250)) == (3, 102)
    assert responses.round_trip(A) == 3


def test_a_peer_that_owes_an_answer_is_at_least_that_slow() -> None:
    responses = ResponseTimes()
    _exchange(responses, 1, sent=0, answered=2)
    _exchange(responses, 2, sent=100, answered=None)
    _exchange(responses, 3, sent=200, answered=None)

    responses.on_reply(A, RequestId(1), Nanos(300))  # The network has repeated the first reply.
    assert responses.range_of(A, Nanos(600)) == (500, 500)
    assert responses.unanswered_span(A) == (100, 200)
