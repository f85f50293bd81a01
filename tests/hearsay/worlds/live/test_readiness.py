"""``ready()`` alone decides whether a node is ready, and a death ends the wait for the others."""

from __future__ import annotations

import asyncio
import random
import sys
from pathlib import Path

import pytest

from hearsay import Node
from hearsay.system_under_test.programs.processes.errors import ProcessFailed
from hearsay.worlds.live.system import LiveSystem
from tests.hearsay.worlds.live.test_own_trouble import Idle
from tests.processes import TIMEOUT_S

pytestmark = pytest.mark.live

STANDS_BY = "import signal; open('standing by', 'w'); signal.pause()"
LISTENS_ONCE = "import socket, sys; socket.create_server(('127.0.0.1', int(sys.argv[1]))).accept()"


class Silent(Idle):
    start_timeout_s = 10 * TIMEOUT_S
    founder = STANDS_BY

    def command(self, node: Node) -> list[str]:
        program = self.founder if node.name == "n0" else STANDS_BY
        return [sys.executable, "-S", "-c", program, str(node.port())]


class Standby(Silent):
    def ready(self, node: Node) -> bool:
        return (node.directory / "standing by").exists()


@pytest.mark.deep
async def test_a_standby_need_not_listen_but_must_run(tmp_path: Path) -> None:
    system = LiveSystem(Standby(), 1, tmp_path, random.Random(1))
    async with asyncio.timeout(TIMEOUT_S), system:
        await system.nodes.kill(*system.names)
        assert await system.probe_connectivity()
        await system.nodes.start(*system.names)
        assert await system.probe_connectivity() is None


@pytest.mark.deep
@pytest.mark.parametrize("founder", ["pass", LISTENS_ONCE])
async def test_nobody_waits_for_the_others_if_a_node_dies(tmp_path: Path, founder: str) -> None:
    system = Silent()
    system.founder = founder
    with pytest.raises(ProcessFailed, match="n0"):
        async with asyncio.timeout(TIMEOUT_S), LiveSystem(system, 2, tmp_path, random.Random(1)):
            pass
