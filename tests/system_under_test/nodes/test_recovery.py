"""A restarted node counts as back only when it is ready; an open port is not enough."""

from __future__ import annotations

import random
import socket
import sys
from collections.abc import Sequence
from pathlib import Path

import pytest

from hearsay import Client, Node, Replicated, System
from hearsay.nemesis.faults.process import Kill
from hearsay.nemesis.faults.target import All
from hearsay.system_under_test.programs.processes.errors import ProcessFailed
from hearsay.worlds.live.system import LiveSystem

pytestmark = pytest.mark.live

LISTENS = """
import socket, sys
server = socket.create_server(("127.0.0.1", int(sys.argv[1])))
while True:
    server.accept()[0].close()
"""


class Recovering(System):
    """A server that says a few times that it is not ready yet."""

    refusals_left = 0

    def command(self, node: Node) -> list[str]:
        return [sys.executable, "-c", LISTENS, str(node.port())]

    def connect(self, node: Node) -> Client:
        raise NotImplementedError

    def ready(self, node: Node) -> bool:
        socket.create_connection((node.host, node.port())).close()
        self.refusals_left -= self.refusals_left > 0
        return self.refusals_left == 0


@pytest.mark.cpu_allowance(2)
async def test_a_restart_is_over_when_the_node_is_ready(tmp_path: Path) -> None:
    recovering = Recovering()
    async with LiveSystem(recovering, 1, tmp_path, random.Random(1)) as system:
        (node,) = system.names
        await system.nodes.kill(node)
        recovering.refusals_left = 3
        await system.nodes.start(node)
        assert recovering.refusals_left == 0


@pytest.mark.deep
async def test_a_node_that_never_recovers_does_not_stop_the_run(tmp_path: Path) -> None:
    recovering = Recovering()
    async with LiveSystem(recovering, 1, tmp_path, random.Random(1)) as system:
        (node,) = system.names
        await system.nodes.kill(node)
        recovering.refusals_left = 1_000_000
        await system.nodes.launch(node)
        recovering.start_timeout_s = 0
        await system.nodes.start(node)
        assert recovering.refusals_left > 0


@pytest.mark.deep
async def test_a_leader_that_is_no_node_is_a_mistake(tmp_path: Path) -> None:
    class Misled(Recovering, Replicated):
        def leader(self, nodes: Sequence[Node]) -> str:
            return nodes[0].address_of("n0")

    async with LiveSystem(Misled(), 1, tmp_path, random.Random(1)) as system:
        assert await system.nodes.leader() is None
        assert "the nodes are n0" in str(system.guarded.user_error)


class Scripted(Recovering):
    """A system whose nodes run the Python code in ``script``, and never become ready."""

    def __init__(self, script: str) -> None:
        self.script, self.refusals_left = script, 1_000_000

    def command(self, node: Node) -> list[str]:
        (node.directory / "server.log").write_text("a line of an earlier process\n")
        return [sys.executable, "-c", self.script, str(node.port())]


@pytest.mark.deep
@pytest.mark.parametrize(
    ("script", "message"),
    [
        (
            LISTENS.replace("while True", "for _ in range(3)") + "sys.exit('no tables')",
            r"(?s)n0 ended with exit code 1 before the run began; see .*no tables",
        ),
        (
            "import socket, sys; socket.socket().bind(('127.0.0.1', int(sys.argv[1])))",
            "and set SO_REUSEADDR",
        ),
    ],
    ids=["dies", "cannot bind"],
)
async def test_a_node_that_ends_before_the_run_says_why(
    tmp_path: Path, script: str, message: str
) -> None:
    with pytest.raises(ProcessFailed, match=message) as failed:
        await LiveSystem(Scripted(script), 1, tmp_path, random.Random(1)).__aenter__()
    assert "earlier process" not in str(failed.value)


@pytest.mark.deep
async def test_the_end_of_a_fault_says_if_the_node_died_while_starting(tmp_path: Path) -> None:
    scripted, kill = Scripted(LISTENS), Kill(All())
    scripted.refusals_left = 0
    async with LiveSystem(scripted, 1, tmp_path, random.Random(1)) as system:
        await kill.inject(system.names, system.controls)
        assert (await kill.undo(system.names, system.controls)).description == "restarted n0"
        await kill.inject(system.names, system.controls)
        scripted.script = LISTENS.replace("while True", "for _ in range(3)")
        scripted.refusals_left = 1_000_000
        assert (
            await kill.undo(system.names, system.controls)
        ).description == "n0 died while starting"
