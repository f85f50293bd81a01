"""A client that chooses among the nodes by itself, and a system that says how it settles."""

from __future__ import annotations

import random
from collections.abc import Sequence
from pathlib import Path

import pytest

from hearsay import Call, Clients, Failed, Node, Ok, Outcome, Settling, Wait, Write
from hearsay.histories.op import ProcessId
from hearsay.nemesis.conditions import CLIENTS
from hearsay.workloads.client_options import Contact
from hearsay.worlds.live.system import LiveSystem
from tests.hearsay.worlds.live.test_own_trouble import Idle

pytestmark = pytest.mark.live


class Redirected(Idle):
    """A system whose clients end up at n1."""

    def __init__(self, *, smart: bool) -> None:
        self.clients = Clients(smart=smart)
        self.connected: list[Node] = []
        self.asked = ""

    def connect(self, node: Node) -> Redirected:
        self.connected.append(node)
        return self

    def call(self, call: Call) -> Outcome:
        del call
        self.asked = "n1"
        return Ok()


@pytest.mark.deep
@pytest.mark.parametrize("smart", [True, False])
async def test_only_a_smart_client_is_called_while_its_node_is_down(
    tmp_path: Path, smart: bool
) -> None:
    system = Redirected(smart=smart)
    async with LiveSystem(system, 2, tmp_path, random.Random(1), routing=Contact.ROAMING) as nodes:
        await nodes.nodes.kill(nodes.names[0])
        client = nodes.client(ProcessId(7), 0)
        first, second = [await client.call(Write("k", value)) for value in (1, 2)]
        assert (isinstance(first, Failed), second, client.last_node) == (not smart, Ok(), "n1")
        (node,) = system.connected
        contact, other = ("n0", "n1") if smart else ("n1", "n0")
        assert (node.name, node.process) == (contact, 7)
        host, port = nodes._network.address(CLIENTS, other, "client")
        assert node.peers == {other: f"{host}:{port}"}
        await client.close()


@pytest.mark.deep
async def test_a_process_keeps_its_smart_client_when_its_node_dies_for_good(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    system = Redirected(smart=True)
    async with LiveSystem(system, 2, tmp_path, random.Random(1)) as nodes:
        old = nodes.client(ProcessId(0), 0)
        await old.call(Write("k", 1))
        monkeypatch.setattr(nodes.nodes, "crashed", lambda: ["n0"])
        for client in (old, nodes.client(ProcessId(1), 0)):
            await client.call(Write("k", 2))
            await client.close()
    assert [(node.process, node.name) for node in system.connected] == [(0, "n0"), (1, "n1")]


class Unreachable(Redirected):
    def connect(self, node: Node) -> Redirected:
        raise ConnectionRefusedError(node.peers)


@pytest.mark.deep
@pytest.mark.parametrize(("smart", "blamed"), [(True, ""), (False, "n0")])
async def test_a_failed_connect_names_a_node_only_if_the_client_has_no_choice(
    tmp_path: Path, smart: bool, blamed: str
) -> None:
    async with LiveSystem(Unreachable(smart=smart), 1, tmp_path, random.Random(1)) as nodes:
        client = nodes.client(ProcessId(0), 0)
        assert isinstance(await client.call(Write("k", 1)), Failed)
        assert client.last_node == blamed
        await client.close()


class NotRecovered(Idle):
    def unsettled(self, nodes: Sequence[Node]) -> Settling:
        name = nodes[0].name
        return Settling(reason=f"{name} lags", waits=(Wait(name, (), "it waits for its disk"),))


@pytest.mark.deep
async def test_system_that_does_not_settle_says_who_waits(tmp_path: Path) -> None:
    async with LiveSystem(NotRecovered(), 1, tmp_path, random.Random(1)) as nodes:
        assert await nodes.probe_connectivity() is None
        waits = (Wait("n0", (), "it waits for its disk"),)
        assert await nodes.settle(0) == Settling(reason="n0 lags", waits=waits)
