"""Members must reach the indexes that the leader had at healing, and no others."""

from __future__ import annotations

from itertools import count

import pytest
from msgspec.structs import replace

from hearsay.base.units import SECOND, Nanos
from hearsay.histories.cluster.poll import Status, StatusPoll
from hearsay.system_under_test.nodes.lag import LagTracker

NODES = {"n0": "", "n1": "", "n2": "router"}


@pytest.mark.parametrize("field", ["commit_index", "applied_index"])
@pytest.mark.parametrize(
    ("before", "after", "leader", "lagging"),
    [
        ((9, 9, 2), (12, 12, 2), "n0", {"n2": 1}),
        ((9, 9, 2), (12, 12, 3), None, {"n2": 2}),
        ((9, 9, 2), (12, 12, None), "n0", {"n2": 1}),
        ((9, 9, 2), (12, 9, 9), "n0", {}),
        ((9, 9, None), (9, 9, None), "n0", {}),
        ((9, 5, 5), (9, 6, 6), "n1", {}),
    ],
    ids=["stuck", "no leader", "loses its index", "later entries", "witness", "rolled back"],
)
def test_who_lags_and_since_when(
    field: str,
    before: tuple[int | None, ...],
    after: tuple[int | None, ...],
    leader: str | None,
    lagging: dict[str, int],
) -> None:
    def record(time: Nanos, indexes: tuple[int | None, ...]) -> None:
        for node, index in zip(NODES, indexes, strict=True):
            status = replace(Status(), **{field: index})
            lag.record(
                StatusPoll(node=node, incarnation=1, requested=time, answered=time, status=status)
            )

    lag = LagTracker()
    record(Nanos(1), before)
    assert not lag.lagging(NODES, leader)
    lag.record_healing()
    record(Nanos(2), after)
    assert {wait.node: wait.lags_since for wait in lag.lagging(NODES, leader)} == lagging
    assert not lag.lagging({"n0": "", "n1": ""}, leader)


@pytest.mark.parametrize(
    ("before", "after", "lags"),
    [
        ("f", "ssss", False),
        ("fssss", "ssss", False),
        ("s", "", False),
        ("fssss", "", True),
        ("fssss", "s", True),
        ("f", "sssfsss", True),
        ("f", "ssssf", True),
    ],
)
def test_only_a_node_that_stays_spare_after_healing_need_not_catch_up(
    before: str, after: str, *, lags: bool
) -> None:
    """Each letter is the status of one second."""
    statuses = {
        "l": Status(role="leader", commit_index=9, applied_index=9),
        "f": Status(role="follower", commit_index=2, applied_index=2),
        "s": Status(role="spare"),
    }
    lag, seconds = LagTracker(), count()

    def record(node: str, letters: str) -> None:
        for letter in letters:
            now, status = Nanos(next(seconds) * SECOND), statuses[letter]
            lag.record(
                StatusPoll(node=node, incarnation=1, requested=now, answered=now, status=status)
            )

    record("n0", "l")
    record("n1", before)
    assert ("n1" in lag.indexes()) == before.endswith("f")
    lag.record_healing()
    record("n0", "l")
    record("n1", after)
    assert bool(lag.lagging(NODES, "n0")) == lags


def poll(node: str, time: int, status: Status) -> StatusPoll:
    return StatusPoll(
        node=node, incarnation=1, requested=Nanos(time), answered=Nanos(time), status=status
    )


@pytest.mark.parametrize(("applied", "lags"), [(8, True), (9, False)])
def test_what_was_committed_must_be_applied_even_if_no_node_has(
    applied: int, *, lags: bool
) -> None:
    lag = LagTracker()
    lag.record(poll("n0", 1, Status(commit_index=9, applied_index=2)))
    lag.record_healing()
    lag.record(poll("n0", 2, Status(commit_index=12, applied_index=applied)))
    assert bool(lag.lagging({"n0": ""}, "n0")) == lags


def test_a_member_that_had_a_status_must_give_one_again() -> None:
    lag = LagTracker()
    for node in ("n0", "n1"):
        lag.record(poll(node, 1, Status(role="follower")))
    lag.record_healing()
    lag.record(poll("n0", 2, Status(role="follower")))
    assert [(wait.node, wait.lags_since) for wait in lag.lagging(NODES, None)] == [("n1", 1)]
    assert not lag.lagging({"n0": "", "n2": "router"}, None)


@pytest.mark.parametrize(("role", "lagging"), [("shard", ["n1"]), ("router", [])])
def test_a_member_must_give_a_status_if_another_of_its_role_does(
    role: str, lagging: list[str]
) -> None:
    lag, members = LagTracker(), {"n0": "shard", "n1": role}
    lag.record(poll("n0", 1, Status(role="leader")))
    assert not lag.lagging(members, "n0")
    lag.record_healing()
    lag.record(poll("n0", 2, Status(role="leader")))
    assert [wait.node for wait in lag.lagging(members, "n0")] == lagging
