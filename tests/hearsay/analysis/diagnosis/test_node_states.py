"""A node is called a follower, or behind, only as far as polls and traces prove it."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hearsay.analysis.diagnosis.node_states import NodeStates
from hearsay.base.units import MS, Nanos
from hearsay.checker.raft.timeline import Point, cluster_timeline
from hearsay.histories.cluster.observation import Leading
from hearsay.histories.cluster.poll import Status, StatusPoll
from tests.checker.scenes import calls

(READ,) = calls("read x -> 1 @5").ops
"""n0 gets it at 5,000 ms, and answers at 5,100 ms."""
UNKNOWN = NodeStates(polls=(), traced=cluster_timeline({}), leaders=())


def poll(at_ms: int, status: Status, node: str = "n0") -> StatusPoll:
    time = Nanos(at_ms * MS)
    return StatusPoll(node=node, incarnation=1, requested=time, answered=time, status=status)


@pytest.mark.parametrize(
    ("roles", "state", "when"),
    [
        ({4100: "follower"}, "a follower", "1.00 s before"),
        ({4099: "follower"}, "", ""),
        ({5300: "observer"}, "an observer", "200 ms after"),
        (
            {1: "leader", 4900: "follower", 5200: "follower", 9000: "leader"},
            "a follower",
            "100 ms after",
        ),
        ({5000: "leader", 5090: "follower"}, "", ""),
    ],
)
def test_the_nearest_poll_tells_the_role_unless_it_is_far_or_the_role_was_changing(
    roles: dict[int, str], state: str, when: str
) -> None:
    polls = [poll(at_ms, Status(role=role)) for at_ms, role in roles.items()]
    expected = state and f"n0 was {state} when it was polled, {when} it answered op 0"
    assert replace(UNKNOWN, polls=polls).describe(READ) == expected


@pytest.mark.parametrize(
    ("own", "lag"),
    [
        (Status(applied_index=8, commit_index=8), "applied index 8 against 9"),
        (Status(applied_index=9, commit_index=9), "commit index 9 against 10"),
        (Status(commit_index=9), "commit index 9 against 10"),
        (Status(applied_index=9, commit_index=10), ""),
    ],
)
def test_a_node_is_compared_with_the_other_node_that_is_furthest_ahead(
    own: Status, lag: str
) -> None:
    polls = [
        poll(5000, Status(applied_index=1, commit_index=1), "n1"),
        poll(5000, Status(applied_index=9, commit_index=10), "n2"),
        poll(5000, Status(), "n3"),
        poll(5000, own),
    ]
    expected = (
        lag and f"n0 was behind n2 ({lag}) when it was polled, 100 ms before it answered op 0"
    )
    assert replace(UNKNOWN, polls=polls).describe(READ) == expected


@pytest.mark.parametrize(
    ("own_ms", "other_ms", "is_behind"),
    [(5101, 4999, True), (5099, 4999, False), (5101, 5001, False)],
)
def test_traces_show_a_lag_if_another_node_was_ahead_during_the_whole_call(
    own_ms: int, other_ms: int, *, is_behind: bool
) -> None:
    points = {"n0": (Point(own_ms * MS, 7),), "n1": (Point(other_ms * MS, 7),)}
    states = replace(UNKNOWN, traced=replace(UNKNOWN.traced, commit_points=points))
    lag = "n0 was behind n1 (commit index 0 against 7) when it answered op 0"
    assert states.describe(READ) == (lag if is_behind else "")


@pytest.mark.parametrize(
    ("next_ms", "leader"), [(5000, "n2"), (5001, ""), (6100, ""), (6101, "n1")]
)
def test_another_leader_is_named_unless_it_changed_during_the_call_or_just_after(
    next_ms: int, leader: str
) -> None:
    leaders = (Leading(Nanos(0), "n1"), Leading(Nanos(next_ms * MS), "n2"))
    expected = leader and f"the last poll before n0 answered op 0 named {leader} as the leader"
    assert replace(UNKNOWN, leaders=leaders).describe(READ) == expected
