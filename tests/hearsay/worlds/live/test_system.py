"""A live system goes on without its dead nodes, and says when it has settled."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from unittest.mock import MagicMock

import pytest

from hearsay import Call, Clients, Failed, Node, Outcome, Replicated, Status
from hearsay.base.units import SECOND
from hearsay.base.user_errors import UserCodeFailed
from hearsay.histories.cluster.event import Completed, LagChecked, Note, NotRecovered
from hearsay.nemesis.supervisor.supervisor import Supervisors
from hearsay.worlds.live.settler import DEGRADED_SETTLING_S, REBOOTSTRAP_AFTER_S
from hearsay.worlds.live.system import LiveSystem
from tests.hearsay.worlds.live.virtual_cluster import Store, VirtualCluster, events_of


class Routed(Store):
    roles = {"shard": 3, "router": 1}
    clients = Clients(never_blocks=True, roles=("router",))


class WithoutFailover(Store):
    automatic_failover = False


@pytest.mark.parametrize(
    ("kind", "nodes", "absent", "lacks_quorum"),
    [
        (Store, 3, {"n0"}, False),
        (WithoutFailover, 3, set(), False),
        (WithoutFailover, 3, {"n0"}, True),
        (Store, 3, {"n0", "n1"}, True),
        (Store, 4, {"n0", "n1"}, True),
        (Routed, 4, {"n0"}, False),
        (Routed, 4, {"n0", "n1"}, True),
        (Routed, 4, {"n3"}, True),
    ],
)
async def test_a_quorum_is_a_majority_of_each_role(
    tmp_path: Path, kind: type[Store], nodes: int, absent: set[str], *, lacks_quorum: bool
) -> None:
    system = LiveSystem(kind(MagicMock()), nodes, tmp_path, random.Random(1))
    system.release_ports()
    system.disks.absent.update(absent)
    assert system.lacks_quorum() == lacks_quorum


def test_clients_ask_only_nodes_of_their_roles(virtual: VirtualCluster) -> None:
    assert {event.node for event in events_of(virtual.run(Routed), Completed)} == {"n3"}


@pytest.mark.parametrize("clients", ["pinned", "roaming"])
def test_the_others_serve_in_place_of_a_dead_node(virtual: VirtualCluster, clients: str) -> None:
    virtual.at(0.5, partial(virtual.crash, "n0", for_good=True))
    run = virtual.run(Store, options={"clients": clients})
    assert {event.node for event in events_of(run, Completed) if event.time > 0.6 * SECOND} == {
        "n1",
        "n2",
    }
    (settled,) = events_of(run, LagChecked)
    assert (settled.caught_up, settled.detail) == (False, "n0 died for good")
    assert settled.time < 1.5 * SECOND, "nobody waits for the dead node"
    assert {anomaly.kind for anomaly in run.anomalies} == {"unexpected death"}


@pytest.mark.parametrize(("dead", "waits_s"), [(["n0"], DEGRADED_SETTLING_S), (["n0", "n1"], 0)])
def test_survivors_get_a_short_time_to_agree_if_they_have_a_quorum(
    virtual: VirtualCluster, dead: list[str], waits_s: float
) -> None:
    class Waiting(Store):
        recovery_timeout_s = 60.0

        def unsettled(self, nodes: Sequence[Node]) -> str | None:
            return "a node is missing" if len(nodes) < 3 else None

    virtual.at(0.5, partial(virtual.crash, *dead, for_good=True))
    (settled,) = events_of(virtual.run(Waiting), LagChecked)
    assert settled.last_reads_from is not None
    assert round(settled.last_reads_from / SECOND) == 1 + waits_s


def test_final_reads_are_cut_short_if_too_few_nodes_are_left(virtual: VirtualCluster) -> None:
    class Majority(Store):
        async def answer(self, node: str, call: Call) -> Outcome:
            if not virtual.processes["n0"].running:
                await asyncio.Event().wait()
            return await super().answer(node, call)

    virtual.at(0.9, partial(virtual.crash, "n0", "n1", for_good=True))
    run = virtual.run(Majority, options={"keys_active": 20})
    (settled,) = events_of(run, LagChecked)
    assert settled.last_reads_from is not None
    assert settled.time - settled.last_reads_from < 2 * SECOND


def test_a_node_with_damaged_files_may_stay_down(virtual: VirtualCluster) -> None:
    virtual.at(0.5, lambda: virtual.system.disks.absent.add("n2"))
    run = virtual.run(Store)
    assert [event.detail for event in events_of(run, LagChecked)] == [
        "left down with damaged files: n2"
    ]
    assert not run.anomalies


@pytest.mark.parametrize("do_nodes_refuse", [False, True])
def test_nodes_that_refuse_their_files_after_healing_need_not_recover(
    virtual: VirtualCluster, *, do_nodes_refuse: bool
) -> None:
    silent: set[str] = set()

    class Checking(Store):
        async def answer(self, node: str, call: Call) -> Outcome:
            if node in silent:
                await asyncio.Event().wait()
            return await super().answer(node, call)

    def refuse() -> None:
        virtual.system.disks.absent.update(silent)
        virtual.system.channel.listener.on_note("all nodes stay down", "refusal")

    virtual.at(0.9, lambda: silent.update(virtual.system.names))
    if do_nodes_refuse:
        virtual.at(1.7, refuse)
    is_blamed = bool(events_of(virtual.run(Checking), NotRecovered))
    assert is_blamed != do_nodes_refuse


@pytest.mark.parametrize("is_left_down", [False, True])
def test_a_node_that_is_left_down_may_have_had_the_only_copy_of_a_key(
    virtual: VirtualCluster, *, is_left_down: bool
) -> None:
    lost: set[str] = set()

    class Sharded(Store):
        async def answer(self, node: str, call: Call) -> Outcome:
            if getattr(call, "key", None) in lost:
                return Failed("its shard is down")
            return await super().answer(node, call)

    def refuse() -> None:
        virtual.system.disks.absent.add("n2")
        virtual.system.channel.listener.on_note("n2 stays down", "refusal")

    virtual.at(0.7, lambda: lost.add("k1"))
    if is_left_down:
        virtual.at(0.8, refuse)
    run = virtual.run(Sharded, rate=70, options={"keys_active": 3})
    assert bool(events_of(run, NotRecovered)) != is_left_down


@pytest.mark.parametrize(("side_effect", "exit_code"), [("", 1), ("ours", 3)])
def test_a_member_that_lags_after_healing_never_settles(
    virtual: VirtualCluster, monkeypatch: pytest.MonkeyPatch, side_effect: str, exit_code: int
) -> None:
    class Lagging(Store, Replicated):
        def status(self, node: Node) -> Status:
            role = "leader" if node.name == "n0" else "follower"
            return Status(term=1, role=role, commit_index=3 if node.name == "n2" else 7)

    monkeypatch.setattr(Supervisors, "possible_cause", lambda *_: side_effect)
    run = virtual.run(Lagging)
    (settled,) = events_of(run, LagChecked)
    assert ([wait.node for wait in settled.waits], settled.leader) == (["n2"], "n0")
    assert settled.time > (1 + Store.recovery_timeout_s) * SECOND
    assert run.exit_code == exit_code


def test_a_method_that_hangs_is_not_blamed_on_the_system(virtual: VirtualCluster) -> None:
    class Hanging(Store):
        async def unsettled(self, _: Sequence[Node]) -> None:
            await asyncio.Event().wait()

    with pytest.raises(UserCodeFailed, match=r"unsettled\(\) did not return"):
        virtual.run(Hanging)


@pytest.mark.parametrize("stuck", [{"n0", "n1", "n2"}, {"n0", "n1"}])
def test_a_cluster_is_bootstrapped_again_only_if_no_node_gets_ready(
    virtual: VirtualCluster, stuck: set[str]
) -> None:
    class Founded(Store):
        recovery_timeout_s = REBOOTSTRAP_AFTER_S + 1

        def ready(self, node: Node) -> bool:
            return node.name not in unready

        def bootstrap(self, _: Sequence[Node]) -> None:
            unready.clear()

    unready: set[str] = set()
    virtual.at(0.5, partial(unready.update, stuck))
    run = virtual.run(Founded)
    (settled,) = events_of(run, LagChecked)
    assert settled.caught_up == ("a bootstrap" in settled.detail) == (len(stuck) == 3)
    assert settled.time > (1 + REBOOTSTRAP_AFTER_S) * SECOND
    assert "not connected: n0: ready() returned False" in [
        event.text for event in events_of(run, Note)
    ]
