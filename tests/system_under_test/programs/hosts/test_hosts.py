"""Each node has a host of its own; clients suffer the faults of links, and Hearsay does not."""

from __future__ import annotations

import asyncio
import os
import random
import socket
import sys
import tempfile
from collections.abc import Callable, Coroutine, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

import hearsay
from hearsay import Call, Clients, Controlled, Node, Ok, Outcome, Read, Settling, System
from hearsay.base.errors import BadInput, EnvironmentFailure, TrialCrashed
from hearsay.base.exit_codes import ExitCode
from hearsay.base.names import NodeId
from hearsay.histories.op import ProcessId
from hearsay.nemesis.conditions import CLIENTS, Link
from hearsay.nemesis.links.conditions import Cut
from hearsay.nemesis.links.switch.hosts import HostNetwork, hosts_unsupported_reason
from hearsay.system_under_test.nodes.user_code.guarded import GuardedSystem
from hearsay.system_under_test.nodes.user_code.threads import UserThread
from hearsay.system_under_test.programs.hosts import isolation
from hearsay.system_under_test.programs.hosts.host import HARNESS, on_host, run_in_host_loop
from hearsay.system_under_test.programs.hosts.isolation import call_in_namespaces
from hearsay.system_under_test.programs.processes import linux
from hearsay.worlds.live.system import LiveSystem
from hearsay.worlds.pool import imap_unordered
from tests.commands import hearsay_here
from tests.processes import TIMEOUT_S, python
from tests.skips import needs_root, require_hosts

N0 = NodeId("n0")
NOBODY = 65534

SERVER = """
import socket
server = socket.socket(type=socket.SOCK_DGRAM)
server.bind((socket.gethostname(), 53))
while True:
    _, asker = server.recvfrom(1)
    server.sendto(f"{socket.gethostname()} {socket.gethostbyaddr(asker[0])[0]}".encode(), asker)
"""


def request(host: str) -> str:
    with socket.socket(type=socket.SOCK_DGRAM) as near:
        near.settimeout(TIMEOUT_S)
        near.sendto(b"?", (host, 53))
        return near.recv(100).decode()


class Client:
    def __init__(self, node: Node) -> None:
        self.node = node

    def call(self, call: Call) -> Outcome:
        del call
        return Ok(request(self.node.host))

    def close(self) -> None: ...


class Servers(System):
    """Nodes that speak only UDP, and answer with their own name and that of the asker."""

    network = "hosts"
    ports = {"names": 53}

    def command(self, node: Node) -> list[str]:
        del node
        return [sys.executable, "-S", "-c", SERVER]

    def connect(self, node: Node) -> Client:
        return Client(node)

    def unsettled(self, nodes: Sequence[Node]) -> Settling:
        return Settling(summary=", ".join(request(node.name) for node in nodes))


def inside(main: Callable[[], Coroutine[Any, Any, object]]) -> object:
    return call_in_namespaces(lambda _: run_in_host_loop(main()))


@pytest.mark.cpu_allowance(3)
def test_nodes_serve_udp_on_their_own_hosts_and_only_clients_are_cut_off(tmp_path: Path) -> None:
    links = [Link(CLIENTS, N0), Link(N0, CLIENTS)]

    async def main() -> None:
        async with LiveSystem(Servers(), 2, tmp_path, random.Random(1)) as system:
            await system.nodes.kill(N0)
            assert "n0: nothing listens on 10.77.0.10:53" in str(await system.probe_connectivity())
            await system.nodes.start(N0)
            client = system.client(ProcessId(0), 0)
            assert await client.call(Read("k")) == Ok("n0 clients")
            await system.controls.links.impose(links, Cut())
            assert await system.settle(0) == Settling(summary="n0 hearsay, n1 hearsay")
            assert not (await system.controls.links.lift(links, Cut())).effect
            await system.controls.links.impose(links, Cut())
            with socket.socket(type=socket.SOCK_DGRAM) as near:
                near.sendto(b"?", (N0, 53))
            assert (await system.controls.links.lift(links, Cut())).effect
            await client.close()

    before = Path("/etc/hosts").read_bytes(), socket.gethostname(), socket.if_nameindex()
    inside(main)
    assert (Path("/etc/hosts").read_bytes(), socket.gethostname(), socket.if_nameindex()) == before


def where() -> str:
    return socket.gethostname()


async def where_later() -> str:
    await asyncio.to_thread(int)  # Other tasks run meanwhile.
    return where()


async def where_in_task() -> str:
    return await asyncio.create_task(where_later())


async def where_in_thread() -> str:
    return await asyncio.to_thread(where)


@pytest.mark.deep
@pytest.mark.parametrize("never_blocks", [False, True])
def test_code_of_every_kind_stays_on_its_host_while_other_code_runs(never_blocks: bool) -> None:
    async def main() -> object:
        system, hosts = Servers(), HostNetwork([], (), random.Random(1))
        system.clients = Clients(never_blocks=never_blocks)
        guarded = GuardedSystem(system, hosts.host(HARNESS), hosts.host(CLIENTS))
        guarded.open()
        return {
            tuple(
                await asyncio.gather(
                    guarded.run(function), guarded.run_client(function, thread=UserThread())
                )
            )
            for function in (where, where_later, where_in_task, where_in_thread) * 2
        }

    assert inside(main) == {(HARNESS, CLIENTS)}


def broadcast(_: object = None) -> object:
    async def main() -> object:
        hosts = HostNetwork(["n0", "n1"], ("a", "b"), random.Random(1))
        with on_host(hosts.host("n0")), socket.socket(type=socket.SOCK_DGRAM) as listener:
            listener.setblocking(False)
            listener.bind(("", hosts.listen_address("n0", "b")[1]))
            with on_host(hosts.host("n1")), socket.socket(type=socket.SOCK_DGRAM) as caller:
                caller.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
                caller.sendto(b"hello", ("255.255.255.255", 7001))
            async with asyncio.timeout(TIMEOUT_S):
                return await asyncio.get_running_loop().sock_recv(listener, 10), os.getuid()

    return inside(main)


@pytest.mark.deep
def test_networks_side_by_side_have_the_same_addresses() -> None:
    with ThreadPoolExecutor() as pool:
        assert list(pool.map(broadcast, range(2))) == [(b"hello", os.getuid())] * 2


@pytest.mark.deep
@needs_root
def test_unprivileged_user_gets_hosts_and_stays_that_user() -> None:
    def as_nobody(_: int) -> object:
        tempfile.tempdir = "/tmp"  # noqa: S108  Root's own may be closed to others.
        os.setgid(NOBODY)
        os.setuid(NOBODY)
        return hosts_unsupported_reason.__wrapped__() or broadcast()

    require_hosts(NOBODY)
    ((_, answer),) = imap_unordered(as_nobody, [0], jobs=2)
    assert answer == (b"hello", NOBODY)


@pytest.fixture
def denied(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    def refuse(_: int) -> None:
        raise PermissionError(1, "Operation not permitted")

    monkeypatch.setattr(linux, "unshare", refuse)
    hosts_unsupported_reason.cache_clear()
    yield
    hosts_unsupported_reason.cache_clear()


@pytest.mark.usefixtures("denied")
@pytest.mark.parametrize("faults", ["none", "partition"])
def test_machine_that_denies_namespaces_is_refused_before_the_run(
    faults: str, tmp_path: Path
) -> None:
    with pytest.raises(
        EnvironmentFailure, match=r"^--network hosts: .*not permitted.*--network proxies"
    ):
        hearsay.run(Servers(), faults=faults, store=tmp_path)
    assert not list(tmp_path.iterdir())


class Elsewhere(Controlled):
    def address(self, node: Node) -> str:
        return f"{node.name}:1"

    def connect(self, node: Node) -> Client:
        return Client(node)


class Misnumbered(Servers):
    ports = {"names": 0}


@pytest.mark.parametrize(
    ("system", "options", "problem"),
    [
        (Elsewhere, {"network": "hosts"}, "run outside Hearsay"),
        (None, {"network": "hosts"}, "gossip-raft runs only with --network proxies"),
        (Servers, {"network": "host"}, "--network: .*hosts"),
        (Servers, {"faults": "calls:drop-reply"}, "not calls; use --network proxies"),
        (Misnumbered, {}, "ports go from 1 to 65535"),
    ],
)
def test_what_cannot_work_on_hosts_is_refused(
    system: type[System] | None, options: dict[str, Any], problem: str, tmp_path: Path
) -> None:
    with pytest.raises(BadInput, match=problem):
        hearsay.run(system, store=tmp_path, **options)


SCRIPT = """
import asyncio, sys
from dataclasses import dataclass
import hearsay
from tests.system_under_test.programs.hosts.test_hosts import Servers

@dataclass(frozen=True)
class Greet(hearsay.Call):
    read_only = True

def all_came_from_clients(history):
    for op in history:
        if op.outcome not in [hearsay.Ok(f"n{n} clients") for n in range(2)]:
            yield hearsay.Anomaly("stranger", str(op))

class Greetings(hearsay.Workload):
    name, checkers = "greetings", (all_came_from_clients,)

    def calls(self, rng):
        while True:
            yield Greet()

class Mine(Servers):
    network = "proxies"

async def as_in_a_notebook():
    options = {"nodes": 2, "faults": "none", "time": 1, "timeout": "60s", "store": sys.argv[1]}
    run = hearsay.run(Mine(), workload=Greetings(), network="hosts", **options)
    assert run, run
    assert '"n1","10.77.0.11"' in run.directory.observations.read_text()

if __name__ == "__main__":
    asyncio.run(as_in_a_notebook())
"""


@pytest.mark.deep
def test_script_runs_its_own_system_and_workload_on_hosts(tmp_path: Path) -> None:
    (script := tmp_path / "script.py").write_text(SCRIPT)
    python(script, tmp_path / "runs")
    (record,) = tmp_path.glob("runs/greetings/2*/run.json")
    assert "--network hosts" in record.read_text()


@pytest.mark.deep
def test_command_shows_the_mistake_of_a_system_on_hosts(tmp_path: Path) -> None:
    done = hearsay_here("run", "--system", f"{__name__}:Commandless", "--store", tmp_path)
    assert done.returncode == ExitCode.BAD_INPUT
    assert "command(): LookupError: no port is named 'peer'" in " ".join(done.stderr.split())


class Commandless(Servers):
    def command(self, node: Node) -> list[str]:
        return [str(node.port("peer"))]


def test_a_wrong_system_call_is_not_blamed_on_the_machine(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(isolation, "_NAMESPACES", -1)
    with pytest.raises(TrialCrashed, match="Invalid argument"):
        hosts_unsupported_reason.__wrapped__()
