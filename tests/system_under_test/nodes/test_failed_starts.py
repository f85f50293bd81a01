"""A node that exits by design is started again, also before the run has begun."""

from __future__ import annotations

import random
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest

from hearsay import Logs, Node, System
from hearsay.base.names import NodeId
from hearsay.system_under_test.programs.processes.errors import ProcessFailed
from hearsay.worlds.live.system import LiveSystem
from tests.listeners import begin_run

pytestmark = pytest.mark.deep

SERVER = """
import os, signal, socket, sys
port, needs, makes = sys.argv[1:]
if not os.path.exists(needs):
    open(makes + ".tried", "w").close()
    sys.exit("\\x1b[31mnot\\x1b[0m yet")
open(makes, "w").close()
server = socket.create_server(("127.0.0.1", int(port)))
signal.pause()
"""


class Pair(System):
    """The node n1 exits, with a line in colour, as long as the file ``needs`` is missing."""

    logs = Logs(restarts_after=("not yet",))
    needs = "n1.tried"

    def command(self, node: Node) -> list[Any]:
        shared = node.shared_directory
        needs = shared / self.needs if node.name == "n1" else shared
        return [sys.executable, "-Sc", SERVER, node.port(), needs, shared / node.name]

    def connect(self, node: Node) -> Any:
        raise NotImplementedError


class NeedsSetup(Pair):
    needs = "schema"

    def setup(self, nodes: Sequence[Node]) -> None:
        (nodes[0].shared_directory / "schema").touch()


@pytest.mark.parametrize("kind", [Pair, NeedsSetup])
async def test_the_run_begins_once_the_node_stays_up(tmp_path: Path, kind: type[Pair]) -> None:
    async with LiveSystem(kind(), 2, tmp_path, random.Random(1)) as system:
        assert system.nodes.is_serving("n1")
        assert not system.nodes.on_probation()


async def test_a_restart_after_a_kill_may_fail_by_design_too(tmp_path: Path) -> None:
    n1, deaths = NodeId("n1"), []
    async with LiveSystem(Pair(), 2, tmp_path, random.Random(1)) as system:
        nodes = system.nodes
        begin_run(system.channel, on_death=lambda *death: deaths.append(death))
        await nodes.kill(n1)
        (nodes[n1].shared_directory / "n1.tried").unlink()
        await nodes.start(n1)
        await nodes.wait_for(n1, nodes.not_ready_reason, timeout_s=60)
    assert not deaths


@pytest.mark.parametrize("base", [Pair, NeedsSetup])
async def test_a_node_that_never_stays_up_ends_the_run(tmp_path: Path, base: type[Pair]) -> None:
    hopeless = type("Hopeless", (base,), {"needs": "a miracle", "start_timeout_s": 3})
    with pytest.raises(ProcessFailed, match=r"n1 .* did not stay up within .* says: not yet"):
        async with LiveSystem(hopeless(), 2, tmp_path, random.Random(1)):
            pass


async def test_any_other_exit_ends_the_run_at_once(tmp_path: Path) -> None:
    class Strict(Pair):
        logs = Logs(restarts_after=("something else",))

    with pytest.raises(ProcessFailed, match="n1 ended with exit code 1; see"):
        async with LiveSystem(Strict(), 2, tmp_path, random.Random(1)):
            pass
