from __future__ import annotations

import random

import pytest

from hearsay.base.names import NodeId
from hearsay.base.units import Nanos
from hearsay.nemesis.conditions import CLIENTS, Link
from hearsay.nemesis.controls import Controls
from hearsay.nemesis.errors import ImpossibleShape, UnknownNode
from hearsay.nemesis.evidence import Evidence
from hearsay.nemesis.faults import partition_shapes
from hearsay.nemesis.faults.fault import Fault, HealAll, kind_of
from hearsay.nemesis.faults.membership import RemoveNode, TransferLeadership
from hearsay.nemesis.faults.network import (
    Bridge,
    DropReplies,
    DuplicateCalls,
    FlappingPartition,
    HalfOpenConnections,
    Halves,
    Hub,
    Isolate,
    LeaderSide,
    LossyLinks,
    MajoritiesRing,
    NonTransitive,
    OneWay,
    ResetConnections,
    Shun,
    Sieve,
    SlowLinks,
)
from hearsay.nemesis.faults.process import Kill, Pause
from hearsay.nemesis.faults.target import All, AnyNode, Follower, Leader, Minority, Named, Released
from hearsay.nemesis.injection.inject import InjectedFault, heal_all, inject, undo
from hearsay.nemesis.links.conditions import (
    Condition,
    Lossy,
    Refusing,
    RpcFault,
    RpcFaultKind,
    Slow,
)
from tests.fake_system import FakeSystem, node_names

REVERSIBLE: tuple[Fault, ...] = (
    Isolate(Leader()),
    Halves(),
    MajoritiesRing(),
    Bridge(),
    Hub(Follower(), isolates_leader=True),
    OneWay(Leader(), All()),
    Kill(Minority()),
    Pause(Minority()),
    SlowLinks(Leader(), Nanos(5), Nanos(1)),
    NonTransitive(),
    FlappingPartition(Nanos(5)),
    Isolate(Leader(), how=Slow(Nanos(5))),
    LossyLinks(All(), loss=0.5),
    HalfOpenConnections(Leader()),
    DropReplies(All()),
    Shun(Minority()),
    Sieve(0.5),
    RemoveNode(Minority()),
)
ALL_FAULTS = (
    *REVERSIBLE,
    ResetConnections(Leader()),
    TransferLeadership(Follower()),
    HealAll(),
)


def rng() -> random.Random:
    return random.Random(1)


@pytest.mark.parametrize("fault", REVERSIBLE, ids=kind_of)
async def test_every_reversible_fault_takes_effect_and_is_undone(fault: Fault) -> None:
    system = FakeSystem(count=5)
    injected = await inject(fault, Controls.of(system), rng())
    assert not system.healthy
    assert injected.kind == kind_of(fault)
    assert injected.nodes
    evidence = await undo(injected, Controls.of(system))
    assert system.healthy
    assert evidence.description
    assert evidence.effect


@pytest.mark.parametrize("fault", ALL_FAULTS, ids=kind_of)
async def test_heal_all_undoes_every_fault_and_may_be_repeated(fault: Fault) -> None:
    system = FakeSystem(count=5)
    await inject(fault, Controls.of(system), rng())
    assert (await heal_all(Controls.of(system))).startswith("dropped 812 bytes on 4 links")
    assert system.healthy
    await heal_all(Controls.of(system))
    assert system.healthy


@pytest.mark.parametrize("fault", ALL_FAULTS, ids=kind_of)
async def test_the_same_rng_does_the_same(fault: Fault) -> None:
    one, other = FakeSystem(count=5), FakeSystem(count=5)
    assert await inject(fault, Controls.of(one), rng()) == await inject(
        fault, Controls.of(other), rng()
    )
    ignored = {"start_blockers": None}
    assert vars(one) | ignored == vars(other) | ignored


async def test_isolating_the_leader_cuts_its_links_to_nodes_but_not_to_clients() -> None:
    system = FakeSystem(leader="n1")
    injected = await inject(Isolate(Leader()), Controls.of(system), rng())
    assert system.cuts == partition_shapes.isolate(system.nodes, [NodeId("n1")])
    assert not any(CLIENTS in (link.source, link.target) for link in system.cuts)
    assert injected == InjectedFault(
        fault=Isolate(Leader()),
        kind="partition:isolate",
        nodes=(NodeId("n1"),),
        detail="leader; n0 <-x-> n1, n1 <-x-> n2",
        links=system.cuts,
        leader=NodeId("n1"),
    )
    assert await undo(injected, Controls.of(system)) == Evidence(
        "dropped 812 bytes on 4 links", effect=True
    )


async def test_an_unknown_leader_is_replaced_and_the_detail_says_so() -> None:
    system = FakeSystem(leader=None)
    injected = await inject(Kill(Leader()), Controls.of(system), rng())
    assert system.dead == set(injected.nodes)
    assert injected.detail == "random node, because no leader is known"


@pytest.mark.parametrize("side", list(LeaderSide))
@pytest.mark.parametrize("leader", ["n2", None])
async def test_halves_put_the_leader_where_requested(side: LeaderSide, leader: str | None) -> None:
    for seed in range(20):
        system = FakeSystem(count=5, leader=leader)
        injected = await inject(Halves(side), Controls.of(system), random.Random(seed))
        smaller = frozenset(injected.nodes)
        assert len(smaller) == 2
        assert system.cuts == partition_shapes.between(smaller, frozenset(system.nodes) - smaller)
        if side is not LeaderSide.ANY and leader is not None:
            assert (leader in smaller) == (side is LeaderSide.MINORITY)
        if side is not LeaderSide.ANY and leader is None:
            assert injected.detail.startswith(
                "split the nodes at random, because no leader is known; "
            )


async def test_one_way_cuts_one_direction_only() -> None:
    system = FakeSystem(leader="n1")
    injected = await inject(OneWay(All(), Leader()), Controls.of(system), rng())
    assert system.cuts == {Link("n0", "n1"), Link("n2", "n1")}
    assert injected.nodes == ("n1",)
    assert injected.detail == "leader; n0 -x-> n1, n2 -x-> n1"


async def test_one_way_never_draws_the_same_node_twice() -> None:
    for seed in range(50):
        system = FakeSystem()
        await inject(OneWay(AnyNode(), AnyNode()), Controls.of(system), random.Random(seed))
        assert len(system.cuts) == 1


async def test_shunned_node_and_the_leader_do_not_hear_each_other() -> None:
    system = FakeSystem(count=5, leader=NodeId("n2"))
    injected = await inject(Shun(Minority()), Controls.of(system), rng())
    assert len(injected.nodes) == 2
    assert NodeId("n2") not in injected.nodes
    assert system.cuts == partition_shapes.between([NodeId("n2")], injected.nodes)


async def test_a_sieve_cuts_about_its_share_of_all_links() -> None:
    for chance, count in ((0.0, 0), (1.0, 20)):
        system = FakeSystem(count=5)
        await inject(Sieve(chance), Controls.of(system), rng())
        assert len(system.cuts) == count


async def test_a_bridge_is_named_and_loses_no_link() -> None:
    system = FakeSystem(count=5)
    injected = await inject(Bridge(), Controls.of(system), rng())
    (bridge,) = injected.nodes
    assert len(system.cuts) == 8
    assert not any(bridge in (link.source, link.target) for link in system.cuts)


@pytest.mark.parametrize("isolates_leader", [False, True])
async def test_only_the_links_of_a_hub_work(isolates_leader: bool) -> None:
    system = FakeSystem(count=5)
    injected = await inject(Hub(Follower(), isolates_leader), Controls.of(system), rng())
    (hub,) = injected.nodes
    lost = {hub, injected.leader} if isolates_leader else {hub}
    working = {Link(a, b) for a in node_names(5) for b in node_names(5) if a != b} - {*system.cuts}
    assert hub != injected.leader
    assert working == partition_shapes.between(
        [hub], [name for name in node_names(5) if name not in lost]
    )


async def test_a_ring_of_three_is_refused_and_nothing_is_cut() -> None:
    system = FakeSystem()
    with pytest.raises(ImpossibleShape):
        await inject(MajoritiesRing(), Controls.of(system), rng())
    assert system.did == []


async def test_an_unknown_node_is_refused() -> None:
    with pytest.raises(UnknownNode):
        await inject(Kill(Named((NodeId("n7"),))), Controls.of(FakeSystem()), rng())


async def test_kill_and_its_undoing_name_the_nodes() -> None:
    system = FakeSystem()
    injected = await inject(Kill(All()), Controls.of(system), rng())
    assert system.dead == set(node_names(3))
    assert (await undo(injected, Controls.of(system))).description == "restarted n0, n1, n2"


async def test_pause_and_its_undoing_name_the_nodes() -> None:
    system = FakeSystem(leader="n2")
    injected = await inject(Pause(Leader()), Controls.of(system), rng())
    assert system.paused == {"n2"}
    assert (injected.nodes, injected.detail) == (("n2",), "leader")
    assert (await undo(injected, Controls.of(system))).description == "resumed n2"


async def test_removed_nodes_are_named_and_readmitted() -> None:
    system = FakeSystem(leader="n2")
    injected = await inject(RemoveNode(Leader()), Controls.of(system), rng())
    assert system.removed == {"n2"}
    assert (injected.nodes, injected.detail) == (("n2",), "leader; n2 was removed")
    assert (await undo(injected, Controls.of(system))).description == "n2 was added"
    assert (await undo(injected, Controls.of(system))).description == "all nodes are members again"


async def test_no_transfer_is_wasted_on_a_released_node_that_leads_by_now() -> None:
    controls = Controls.of(FakeSystem(3, NodeId("n0")))
    injected = await inject(
        TransferLeadership(Released()), controls, rng(), released=[NodeId("n0")]
    )
    assert injected.nodes != ("n0",)


async def test_leadership_is_handed_to_one_who_does_not_lead() -> None:
    system = FakeSystem(leader="n2")
    injected = await inject(TransferLeadership(Follower()), Controls.of(system), rng())
    assert system.did == [f"transfer to {injected.nodes[0]}"]
    assert await system.leader() == injected.nodes[0] != "n2"
    assert injected.detail == "follower; leadership was handed over"
    assert (await undo(injected, Controls.of(system))).description == ""


@pytest.mark.parametrize("count", [1, 3])
async def test_slowness_meets_all_links_of_a_node_those_of_clients_too(count: int) -> None:
    system = FakeSystem(count=count, leader="n0")
    fault = SlowLinks(Leader(), Nanos(30_000_000), Nanos(10_000_000))
    injected = await inject(fault, Controls.of(system), rng())
    others = [*system.nodes[1:], CLIENTS]
    assert dict(system.imposed) == {
        link: Slow(Nanos(30_000_000), Nanos(10_000_000))
        for other in others
        for link in (Link("n0", other), Link(other, "n0"))
    }
    assert injected.detail == "leader; slower by 30 ± 10 ms"


async def test_overlapping_faults_on_links_are_undone_one_by_one() -> None:
    system = FakeSystem(leader="n0")
    isolated = await inject(Isolate(Leader()), Controls.of(system), rng())
    bridged = await inject(Isolate(Leader()), Controls.of(system), rng())
    slowed = await inject(SlowLinks(All(), Nanos(5)), Controls.of(system), rng())
    cuts = system.cuts
    await undo(isolated, Controls.of(system))
    assert system.cuts == cuts
    await undo(bridged, Controls.of(system))
    assert not system.cuts
    assert {condition for _, condition in system.imposed} == {Slow(Nanos(5))}
    await undo(slowed, Controls.of(system))
    assert system.healthy


async def test_a_shape_says_what_is_so_on_its_links() -> None:
    system = FakeSystem(leader="n1")
    how = RpcFault(RpcFaultKind.DROP_REQUEST, methods=("HeartbeatRPC",))
    injected = await inject(Isolate(Leader(), how=how), Controls.of(system), rng())
    cut_off = partition_shapes.isolate(system.nodes, [NodeId("n1")])
    assert injected.kind == "calls:drop-request"
    assert dict(system.imposed) == dict.fromkeys(cut_off, how)
    lost = "HeartbeatRPC calls never arrive"
    assert injected.detail == f"leader; {lost}: n0 <-x-> n1, n1 <-x-> n2"
    assert (
        Isolate(Leader(), how=how).describe()
        == f"isolate the leader; links are degraded, not cut: {lost}"
    )


@pytest.mark.parametrize(
    ("condition", "of_clients"),
    [
        (Refusing(), True),
        (RpcFault(RpcFaultKind.DROP_REPLY), True),
        (RpcFault(RpcFaultKind.DUPLICATE), False),
        (Lossy(loss=0.1), True),
        (Lossy(duplication=0.1), False),
    ],
    ids=str,
)
async def test_imposed_condition_meets_clients_unless_it_repeats_requests(
    condition: Condition, of_clients: bool
) -> None:
    system = FakeSystem(leader="n1")
    injected = await inject(
        Isolate(Leader(), clients=True, how=condition), Controls.of(system), rng()
    )
    assert any(CLIENTS in (link.source, link.target) for link in injected.links) == of_clients


@pytest.mark.parametrize("fault", [DropReplies(Leader()), DuplicateCalls(Leader())], ids=kind_of)
async def test_only_calls_that_are_not_repeated_are_hit_on_clients_links(fault: Fault) -> None:
    injected = await inject(fault, Controls.of(FakeSystem(leader="n1")), rng())
    assert (Link(CLIENTS, "n1") in injected.links) == isinstance(fault, DropReplies)


async def test_a_reset_breaks_all_connections_of_a_node_once() -> None:
    system = FakeSystem(leader="n0")
    injected = await inject(ResetConnections(Leader()), Controls.of(system), rng())
    assert [len(links) for links in system.resets] == [6]
    assert system.healthy
    assert injected.detail == "leader; broke 3 connections"
    assert (await undo(injected, Controls.of(system))).description == ""
    assert len(system.resets) == 1


async def test_heal_all_as_a_fault_heals_and_reports() -> None:
    system = FakeSystem()
    await inject(Kill(Leader()), Controls.of(system), rng())
    injected = await inject(HealAll(), Controls.of(system), rng())
    assert system.healthy
    assert injected.detail == "dropped 812 bytes on 4 links"
    assert (await undo(injected, Controls.of(system))).description == ""


async def test_heal_all_resumes_before_it_starts() -> None:
    system = FakeSystem(count=2)
    await heal_all(Controls.of(system))
    assert system.did == ["heal", "resume n0", "resume n1", "start n0", "start n1"]


async def test_heal_all_readmits_last_and_says_so() -> None:
    system = FakeSystem(count=2)
    await inject(RemoveNode(Leader()), Controls.of(system), rng())
    assert await heal_all(Controls.of(system)) == "dropped 812 bytes on 4 links; n1 was added"
    assert system.did[-2:] == ["start n1", "add n1"]


async def test_heal_all_tries_everything_and_reports_every_error() -> None:
    system = FakeSystem(count=2)
    system.failing = frozenset({"heal", "resume n0", "start n1"})
    with pytest.raises(ExceptionGroup, match="some faults could not be undone") as raised:
        await heal_all(Controls.of(system))
    assert [str(error) for error in raised.value.exceptions] == [
        "cannot heal",
        "cannot resume n0",
        "cannot start n1",
    ]
    assert len(system.did) == 5
