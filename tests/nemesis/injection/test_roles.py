"""Faults and checks count majorities within each role."""

from __future__ import annotations

import random

import pytest

from hearsay.base.names import NodeId
from hearsay.checker.liveness.cluster_state import ClusterState
from hearsay.checker.liveness.guarantee import Guarantee
from hearsay.histories.cluster.connectivity import forces_failover
from hearsay.histories.cluster.event import FaultBegan
from hearsay.histories.cluster.roles import Roles
from hearsay.nemesis.errors import NoTarget
from hearsay.nemesis.faults.base import ClusterView
from hearsay.nemesis.faults.damage import FlipBit
from hearsay.nemesis.faults.process import Kill
from hearsay.nemesis.faults.target import AnyNode, Minority, Named, Role
from hearsay.nemesis.injection.outage import Outage
from tests.checker.journals import fault
from tests.fake_system import node_names


def roles_of(*sizes: int) -> Roles:
    return Roles.of(node_names(sum(sizes)), sizes)


def view_of(stores: int, fronts: int, seed: int = 0) -> ClusterView:
    nodes = tuple(node_names(stores + fronts))
    roles = {"store": nodes[:stores], "front": nodes[stores:]}
    return ClusterView(nodes, None, random.Random(seed), roles=roles, damaged=())


def without(*nodes: str) -> Outage:
    return Outage.of([(Kill(AnyNode()), map(NodeId, nodes))])


def test_a_fault_on_one_role_does_not_spare_another() -> None:
    view, outage = view_of(1, 2), without("n1")
    assert outage.choose(Kill(Role("store")), view).nodes == ("n0",)
    assert not outage.choose(Kill(Named((NodeId("n0"),))), view).note
    with pytest.raises(NoTarget, match="no majority"):
        outage.choose(Kill(Role("front")), view)


def test_other_roles_do_not_make_up_for_a_lost_majority() -> None:
    view, outage = view_of(3, 2), without("n0")
    with pytest.raises(NoTarget, match="no majority"):
        outage.choose(Kill(Role("store")), view)
    assert "no majority" in outage.choose(Kill(Named((NodeId("n1"),))), view).note


def test_a_minority_is_one_of_a_single_role() -> None:
    hits = {view_of(5, 2, seed).resolve(Minority()).nodes for seed in range(50)}
    assert {sum(node < "n5" for node in hit) for hit in hits if len(hit) > 1} == {2}
    assert {hit for hit in hits if len(hit) == 1} == {("n5",), ("n6",)}


def test_the_only_copy_is_damaged_only_on_request() -> None:
    view = view_of(1, 1)
    with pytest.raises(NoTarget, match="must keep their data"):
        Outage().choose(FlipBit(AnyNode()), view)
    assert Outage().choose(FlipBit(Role("store")), view).nodes == ("n0",)


@pytest.mark.parametrize(
    ("sizes", "victims", "cuts", "is_forced"),
    [
        ((1, 3), "n0", "", False),
        ((2, 1), "n0", "", True),
        ((3, 2), "n0", "", True),
        ((3, 2), "n0 n1", "", False),
        ((3, 1), "n0 n3", "", False),
        ((3, 1), "n0", "01 02 03", True),
        ((3, 1), "n0 n3", "01 02 31 32", False),
    ],
)
def test_a_failover_needs_a_successor_of_the_same_role_and_all_other_roles(
    sizes: tuple[int, ...], victims: str, cuts: str, *, is_forced: bool
) -> None:
    began, _ = fault("partition" if cuts else "kill", *victims.split(), cuts=cuts)
    assert isinstance(began, FaultBegan)
    assert forces_failover(began, roles_of(*sizes)) == is_forced


@pytest.mark.parametrize(
    ("sizes", "victims", "stalls"),
    [
        ((1, 3), "n0", False),
        ((1, 3), "n2", True),
        ((3, 2), "n0", True),
        ((3, 2), "n0 n2", False),
        ((3, 3), "n0 n3", True),
    ],
)
def test_a_stall_counts_only_while_each_role_has_its_majority(
    sizes: tuple[int, ...], victims: str, *, stalls: bool
) -> None:
    began, _ = fault("kill", *victims.split())
    guarantee = Guarantee(roles=roles_of(*sizes), stall_max_ns=1)
    assert guarantee.must_serve(ClusterState().after(began)) == stalls
