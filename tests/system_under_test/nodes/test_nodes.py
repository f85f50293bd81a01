"""First starts and restarts, nodes that wait for each other, and roles."""

from __future__ import annotations

import asyncio
import os
import random
import signal
import sys
import threading
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest

from hearsay import (
    Call,
    Clients,
    Command,
    Controlled,
    Logs,
    Node,
    Ok,
    Outcome,
    Read,
    Replicated,
    System,
)
from hearsay.base.errors import BadInput
from hearsay.base.loading import import_path_of
from hearsay.base.wall_clock import RunClock
from hearsay.histories.op import ProcessId
from hearsay.nemesis.faults.process import Kill
from hearsay.nemesis.faults.target import All, Role
from hearsay.nemesis.injection.inject import heal_all, inject, undo
from hearsay.options.user_objects import UserObjects
from hearsay.planning.defaults import with_defaults
from hearsay.system_under_test.nodes import nodes
from hearsay.workloads.client_options import Contact
from hearsay.worlds.live import settler
from hearsay.worlds.live import system as live_system
from hearsay.worlds.live.system import LiveSystem
from tests.listeners import begin_run

WAITS_FOR_ALL = """
import os, socket, sys, time
port, *marks = sys.argv[1:]
while not all(map(os.path.exists, marks)):
    time.sleep(0.01)
server = socket.create_server(("127.0.0.1", int(port)))
while True:
    server.accept()[0].close()
"""


class Telling:
    """A client that answers with the name and role of its node."""

    def __init__(self, node: Node) -> None:
        self.node = node

    def call(self, call: Call) -> Outcome:
        del call
        return Ok((self.node.name, self.node.role))

    def close(self) -> None:
        pass


class Together(System):
    """Its nodes listen only when all of them have been started equally often."""

    def command(self, node: Node) -> list[str]:
        marks = {name: node.directory.parent / f"{name}-{node.starts}" for name in node.members}
        marks[node.name].touch(exist_ok=False)
        return [sys.executable, "-Sc", WAITS_FOR_ALL, str(node.port()), *map(str, marks.values())]

    def connect(self, node: Node) -> Telling:
        return Telling(node)


class Sharded(Together, Replicated):
    roles = {"shard": 1, "router": 2}
    clients = Clients(roles=("router",))

    def leader(self, nodes: Any) -> str:
        (shard,) = nodes[-1].roles["shard"]
        return str(shard)


@pytest.mark.deep
async def test_nodes_that_wait_for_each_other_restart_side_by_side(tmp_path: Path) -> None:
    async with LiveSystem(Together(), 2, tmp_path, random.Random(1)) as system:
        await undo(await inject(Kill(All()), system.controls, random.Random(1)), system.controls)
        assert await system.probe_connectivity() is None
        assert [node.starts for node in system.nodes.all] == [2, 2]


@pytest.mark.deep
@pytest.mark.parametrize("is_killed_again", [False, True])
async def test_a_restart_that_waits_for_a_dead_node_holds_nothing_up(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_killed_again: bool
) -> None:
    monkeypatch.setattr(nodes, "DEGRADED_START_WAIT_S", 0.2)
    deaths: list[object] = []
    async with LiveSystem(Together(), 2, tmp_path, random.Random(1)) as system:
        begin_run(system.channel, on_death=lambda *death: deaths.append(death))
        first, second = system.names
        await system.nodes.kill(first)
        await system.nodes.kill(second)
        await system.nodes.start(first)
        if is_killed_again:
            await system.nodes.kill(first)
            for mark in ("n0-1", "n1-2"):  # The two are now one start apart.
                (tmp_path / mark).touch()
        await heal_all(system.controls)
        assert await system.probe_connectivity() is None
    assert deaths == []


@pytest.mark.deep
@pytest.mark.parametrize("contact", Contact)
async def test_clients_and_faults_keep_to_their_roles(tmp_path: Path, contact: Contact) -> None:
    async with LiveSystem(Sharded(), 3, tmp_path, random.Random(1), routing=contact) as system:
        await system.follow_leader()
        answers = set()
        for number in range(3):
            client = system.client(ProcessId(number), number)
            answers |= {await client.call(Read("x")) for _ in range(3)}
            await client.close()
        assert answers == {Ok(("n1", "router")), Ok(("n2", "router"))}
        assert (await inject(Kill(Role("shard")), system.controls, random.Random(1))).nodes == (
            "n0",
        )


@pytest.mark.deep
async def test_clients_of_the_leader_call_both_sides_of_a_fault(tmp_path: Path) -> None:
    class Led(Together, Replicated):
        def leader(self, nodes: Any) -> str | None:
            del nodes
            return leaders[-1]

    leaders: list[str | None] = [None]
    sides: list[list[str]] = []
    async with LiveSystem(
        Led(), 3, tmp_path, random.Random(1), routing=Contact.LEADER, cut_off=lambda: sides[-1]
    ) as system:
        for leader, cut_off, contacts in (
            ("n0", "", "n0 n0 n0"),
            ("n0", "n0", "n0 n1 n2"),
            ("n1", "n0", "n0 n1 n1"),
            ("n1", "", "n1 n1 n1"),
            (None, "", "n0 n1 n2"),
        ):
            leaders.append(leader)
            sides.append(cut_off.split())
            await system.follow_leader()
            for number, contact in enumerate(contacts.split()):
                client = system.client(ProcessId(number), number)
                await client.call(Read("x"))
                assert client.last_node == contact
                await client.close()


@pytest.mark.deep
async def test_a_command_gives_each_start_its_environment(tmp_path: Path) -> None:
    class Coloured(Together):
        def command(self, node: Node) -> Any:
            notes = ["sh", "-c", 'echo "$COLOUR $HEARSAY_TRACE" >> seen; exec "$@"', "sh"]
            return Command([*notes, *super().command(node)], env={"COLOUR": node.starts})

    async with LiveSystem(Coloured(), 1, tmp_path, random.Random(1)) as system:
        await undo(await inject(Kill(All()), system.controls, random.Random(1)), system.controls)
        (node,) = system.nodes.all
    assert (node.directory / "seen").read_text() == f"0 {node.trace}\n1 {node.trace}\n"


@pytest.mark.deep
async def test_command_and_connect_get_all_nodes_behind_the_proxies(tmp_path: Path) -> None:
    given: dict[str, tuple[Node, Sequence[Node]]] = {}

    class NeedsPeers(Together):
        def command(self, node: Node, nodes: Sequence[Node]) -> list[str]:  # type: ignore[override]
            given[node.name] = node, nodes
            return super().command(node)

        def connect(self, node: Node, nodes: Sequence[Node]) -> Telling:  # type: ignore[override]
            given["client"] = node, nodes
            return Telling(node)

    async with LiveSystem(NeedsPeers(), 2, tmp_path, random.Random(1)) as system:
        client = system.client(ProcessId(0), 0)
        await client.call(Read("x"))
        await client.close()
        assert set(given) == {"n0", "n1", "client"}
        for node, both in given.values():
            assert [member.name for member in both] == ["n0", "n1"]
            assert node in both
            (other,) = (member for member in both if member.name != node.name)
            assert f"{other.host}:{other.port()}" in (
                node.peers[other.name],
                node.address_of(other.name),
            )
            assert other.port() != system.nodes[other.name].port()


def nodes_of(typed: dict[str, int], system: System) -> object:
    named = {**typed, "system": import_path_of(system, System, "system")}
    return with_defaults(named, UserObjects(system=system))["nodes"]


def test_roles_fix_the_number_of_nodes() -> None:
    system = Sharded()
    system.roles = {"router": 1, "shard": 3}
    assert nodes_of({}, system) == nodes_of({"nodes": 4}, system) == 4
    assert nodes_of({"nodes": 5}, Together()) == 5


@pytest.mark.parametrize(
    ("attributes", "typed", "message"),
    [
        ({}, {"nodes": 5}, "--nodes: .* makes 3 nodes and not 5"),
        ({"roles": ("router", "shard")}, {}, "must give each role at least one node"),
        ({"roles": {"router": 0}}, {}, "must give each role at least one node"),
        ({"roles": {}}, {}, "clients.roles: Wrong has no roles"),
        (
            {"clients": Clients(roles=("ruoter",))},
            {},
            "clients.roles: 'ruoter' is unknown; did you mean router",
        ),
        ({"start_timeout_s": 0}, {}, "start_timeout_s is 0"),
    ],
)
def test_wrong_roles_and_limits_are_refused(
    attributes: dict[str, object], typed: dict[str, int], message: str
) -> None:
    with pytest.raises(BadInput, match=message):
        nodes_of(typed, type("Wrong", (Sharded,), attributes)())


@pytest.mark.cpu_allowance(2)
async def test_no_node_outlives_another_when_all_are_killed(tmp_path: Path) -> None:
    meeting = threading.Barrier(2)

    class Meeting(Together, Controlled):
        def kill(self, node: Node) -> None:
            del node
            meeting.wait(timeout=15)

    async with LiveSystem(Meeting(), 2, tmp_path, random.Random(1)) as system:
        await inject(Kill(All()), system.controls, random.Random(1))
        assert not system.nodes.root_pids()


class Bootstrapped(Together):
    """Its nodes do not wait for each other; it notes what Hearsay asks for."""

    def __init__(self) -> None:
        self.asked: list[str] = []

    def command(self, node: Node) -> list[str]:
        self.asked.append(node.name)
        return [sys.executable, "-Sc", WAITS_FOR_ALL, str(node.port())]

    def bootstrap(self, nodes: Sequence[Node]) -> None:
        self.asked.append(f"bootstrap of {len(nodes)}")


@pytest.mark.deep
async def test_bootstrap_precedes_the_restarts_only_if_all_nodes_were_down(tmp_path: Path) -> None:
    own = Bootstrapped()
    async with LiveSystem(own, 2, tmp_path, random.Random(1)) as system:
        first, second = system.names
        await system.nodes.kill(first)
        await system.nodes.start(first)
        assert sorted(own.asked) == ["n0", "n0", "n1"]
        own.asked.clear()
        await system.nodes.kill(first)
        await system.nodes.kill(second)
        await asyncio.gather(system.nodes.start(first), system.nodes.start(second))
        assert (own.asked[0], sorted(own.asked[1:])) == ("bootstrap of 2", ["n0", "n1"])


@pytest.mark.deep
async def test_a_slow_first_start_extends_the_limits_after_faults(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(settler, "REBOOTSTRAP_AFTER_S", 0)
    clock, own = RunClock(), Bootstrapped()

    def take_an_hour(_: object, __: Node) -> None:
        clock.origin_ns -= 3600 * 10**9

    monkeypatch.setattr(Bootstrapped, "ready", take_an_hour)
    async with LiveSystem(own, 1, tmp_path, random.Random(1), clock=clock) as system:
        assert system.nodes.restart_timeout_min_s >= 2 * 3600
        monkeypatch.setattr(System, "start_timeout_s", 1e-9)
        await system.nodes.kill(*system.names)
        await system.nodes.start(*system.names)
        own.asked.clear()
        monkeypatch.setattr(own, "ready", lambda _: False)
        for _ in range(3):
            assert await system.probe_connectivity()
        assert not own.asked


@pytest.mark.deep
@pytest.mark.parametrize("is_stranded", [False, True])
async def test_healed_cluster_is_bootstrapped_once_if_no_node_gets_ready(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_stranded: bool
) -> None:
    monkeypatch.setattr(settler, "REBOOTSTRAP_AFTER_S", 0)
    monkeypatch.setattr(live_system, "RESTART_TIMEOUT_FACTOR", 0)
    unready: set[str] = set()

    class Stranded(Bootstrapped):
        def ready(self, node: Node) -> bool:
            return node.name not in unready

    own = Stranded()
    async with LiveSystem(own, 2, tmp_path, random.Random(1)) as system:
        unready |= {"n0", "n1"} if is_stranded else {"n0"}
        for _ in range(4):
            assert await system.probe_connectivity()
        assert own.asked.count("bootstrap of 2") == is_stranded
        unready.clear()
        summary = (await system.settle(0)).summary
        assert ("bootstrap" in summary) == is_stranded


@pytest.mark.deep
@pytest.mark.parametrize(("goodbye", "outcome"), [("lost my donor", "restart"), ("oops", "crash")])
async def test_only_an_exit_by_design_is_followed_by_a_restart(
    tmp_path: Path, goodbye: str, outcome: str
) -> None:
    outcomes = asyncio.Queue[str]()
    loop = asyncio.get_running_loop()
    exits = f"import signal, sys; signal.signal(signal.SIGUSR1, lambda *_: sys.exit({goodbye!r}))"

    class Exiting(Together):
        logs = Logs(restarts_after=("lost .* donor",))

        def command(self, node: Node) -> list[str]:
            if node.starts:
                loop.call_soon_threadsafe(outcomes.put_nowait, "restart")
            return [sys.executable, "-Sc", exits + WAITS_FOR_ALL, str(node.port())]

    async with LiveSystem(Exiting(), 1, tmp_path, random.Random(1)) as system:
        begin_run(system.channel, on_death=lambda *_: outcomes.put_nowait("crash"))
        os.kill(system.nodes.root_pids()["n0"], signal.SIGUSR1)
        assert await asyncio.wait_for(outcomes.get(), 60) == outcome
