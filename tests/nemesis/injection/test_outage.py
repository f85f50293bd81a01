"""Faults that are active at the same time."""

from __future__ import annotations

import random

import pytest

from hearsay.nemesis.controls import Controls
from hearsay.nemesis.errors import NoTarget
from hearsay.nemesis.faults.fault import Fault
from hearsay.nemesis.faults.membership import RemoveNode
from hearsay.nemesis.faults.network import Isolate
from hearsay.nemesis.faults.process import Kill, Pause
from hearsay.nemesis.faults.target import All, AnyNode, Follower, Leader, Minority, Named
from hearsay.nemesis.injection.inject import InjectedFault, inject, undo
from tests.fake_system import FakeSystem, node_names

N0, N1, N2, N3, N4 = node_names(5)


async def overlapped(
    system: FakeSystem, *faults: Fault, seed: int = 1
) -> tuple[list[InjectedFault], list[str]]:
    """Try to inject each of ``faults``, without undoing any.

    Return (the injected faults, the error messages of those that found no node to hit).
    """
    rng = random.Random(seed)
    held: list[InjectedFault] = []
    refused = []
    for fault in faults:
        try:
            held.append(await inject(fault, Controls.of(system), rng, held))
        except NoTarget as error:
            refused.append(str(error))
    return held, refused


@pytest.mark.parametrize("seed", range(20))
async def test_faults_by_role_silence_a_minority_together(seed: int) -> None:
    system = FakeSystem(count=5, leader="n1")
    faults = (Kill(AnyNode()), Pause(Minority()), Isolate(Leader()), Kill(Follower()))
    held, refused = await overlapped(system, *faults, seed=seed)
    assert len(system.dead | system.paused) == 2
    assert not system.dead & system.paused
    assert len(held) == 3
    assert len(refused) == 1
    assert refused[0].endswith("unavailable; hitting another node would leave no majority")


async def test_a_minority_is_fewer_when_others_are_out() -> None:
    system = FakeSystem(count=7)
    held, _ = await overlapped(system, Kill(Named((N0, N2))), Pause(Minority()))
    assert len(held[1].nodes) == 1
    assert (
        held[1].detail
        == "some nodes were left alone to keep a majority: n0 and n2 are already unavailable"
    )


async def test_undoing_reverts_what_was_done_and_nothing_else() -> None:
    system = FakeSystem(count=5)
    (kill, pause), _ = await overlapped(system, Kill(Named((N0,))), Pause(Named((N3,))))
    await undo(kill, Controls.of(system))
    assert (system.dead, system.paused) == (set(), {N3})
    await undo(pause, Controls.of(system))
    assert system.healthy


async def test_a_node_that_is_out_is_not_hit_again() -> None:
    system = FakeSystem(count=5)
    held, refused = await overlapped(
        system, Kill(Named((N0,))), Pause(Named((N0, N1))), Kill(Named((N1,)))
    )
    assert (held[1].nodes, held[1].detail) == ((N1,), "n0 is already unavailable")
    assert refused == ["n1 is already unavailable"]


async def test_whoever_is_named_is_hit_beyond_a_minority_and_that_is_reported() -> None:
    system = FakeSystem(count=3)
    held, _ = await overlapped(system, Kill(Named((N0,))), Kill(All()))
    assert system.dead == {N0, N1, N2}
    out = "n0 is already unavailable"
    assert held[1].detail == f"{out}; no majority is left, because {out}"


async def test_a_partition_that_leaves_no_majority_says_so() -> None:
    system = FakeSystem(count=3)
    held, _ = await overlapped(system, Kill(Named((N0,))), Isolate(Named((N2,))))
    note = "no majority is left, because n0 is already unavailable"
    assert held[1].detail == f"n0 <-x-> n2, n1 <-x-> n2; {note}"


@pytest.mark.parametrize("seed", range(20))
async def test_of_a_cluster_of_which_nodes_are_removed_fewer_may_be_out(seed: int) -> None:
    system = FakeSystem(count=5)
    removal, kill = RemoveNode(Named((N0, N4))), Kill(Named((N1,)))
    _, refused = await overlapped(system, removal, kill, Pause(AnyNode()), seed=seed)
    assert system.paused <= {N0, N4}
    assert refused in (
        [],
        ["n1 is already unavailable; hitting another node would leave no majority"],
    )
    assert bool(system.paused) != bool(refused)


async def test_removed_nodes_come_back_one_fault_at_a_time() -> None:
    system = FakeSystem(count=5)
    (first, second), _ = await overlapped(
        system, RemoveNode(Named((N0,))), RemoveNode(Named((N1,)))
    )
    assert (await undo(first, Controls.of(system))).description == "n0 was added"
    assert system.removed == {N1}
    assert (await undo(second, Controls.of(system))).description == "n1 was added"


async def test_the_leader_that_is_to_end_already_is_replaced_and_the_detail_says_so() -> None:
    system = FakeSystem(count=5, leader="n1")
    held, _ = await overlapped(system, Kill(Named((N1,))), Pause(Leader()))
    assert held[1].nodes != (N1,)
    assert held[1].detail == "random node, because the leader is already unavailable"
