"""Which fault gets the credit for a new leader."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hearsay.driver.faults.failover import FailoverTracker
from hearsay.histories.cluster.event import FaultBegan
from hearsay.histories.cluster.roles import Roles
from tests.checker.journals import NODES, at, fault


def began(kind: str, node: str, *, number: int = 0, leader: str | None = "n0") -> FaultBegan:
    event, _ = fault(kind, node, number=number)
    assert isinstance(event, FaultBegan)
    return replace(event, leader=leader)


def tracker_with(*faults: FaultBegan, leader: str = "n0") -> FailoverTracker:
    tracker = FailoverTracker(Roles.of(NODES), automatic_failover=True)
    tracker.record_leader(leader, 0)
    for event in faults:
        tracker.record_fault(event)
    return tracker


def name_leaders(tracker: FailoverTracker, *leaders: str) -> list[bool]:
    return [tracker.record_leader(leader, at(3)) for leader in leaders]


def test_a_system_that_has_named_a_leader_may_have_none_later() -> None:
    assert tracker_with(leader="").leader is None

    tracker = tracker_with()
    name_leaders(tracker, "")
    assert tracker.leader == ""


def test_a_gap_between_two_polls_is_no_second_failover() -> None:
    tracker = tracker_with(began("slow", "n2"), began("kill", "n0", number=1))
    assert name_leaders(tracker, "n1", "", "n1") == [True, False, False]
    assert tracker.successors == {1: "n1"}


def test_a_fault_keeps_its_first_successor() -> None:
    tracker = tracker_with(began("kill", "n0"))
    assert name_leaders(tracker, "n1", "n2") == [True, False]


@pytest.mark.parametrize("leader", ["n0", None])
def test_a_leader_that_the_fault_has_not_replaced_is_no_successor(leader: str | None) -> None:
    tracker = tracker_with(began("pause", "n0", leader=leader))
    assert name_leaders(tracker, "", "n0") == [False, False]


def test_a_leader_from_before_the_fault_is_no_successor_and_needs_none() -> None:
    tracker = tracker_with(began("kill", "n0"), leader="n1")  # The nemesis aimed too late.
    assert name_leaders(tracker, "n1") == [False]
    assert not tracker.awaits_successor(0)


def test_a_successor_is_awaited_only_once() -> None:
    tracker = tracker_with(began("kill", "n0"))
    assert tracker.awaits_successor(0)
    name_leaders(tracker, "n1", "")
    assert not tracker.awaits_successor(0)
