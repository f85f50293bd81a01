"""A real node in the test's own process, with its server, its files and its port."""

from __future__ import annotations

import logging
import random
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path

from hearsay.base.names import NodeId
from hearsay.system_under_test.gossip_raft.core.messages import Status
from hearsay.system_under_test.gossip_raft.runtime.configuration import FILE_NAME, Configuration
from hearsay.system_under_test.gossip_raft.runtime.disk.storage import DataDirectory
from hearsay.system_under_test.gossip_raft.runtime.server import NodeServer
from hearsay.system_under_test.gossip_raft.runtime.server_log import JsonFormatter

NOBODY = "127.0.0.1:1"


@dataclass(frozen=True, slots=True)
class NodeInProcess:
    server: NodeServer
    address: str
    directory: Path

    @property
    def status(self) -> Status:
        assert self.server._host.is_running, "the node ended"
        return self.server._host.node.status

    def log(self) -> str:
        return (self.directory / "server.log").read_text()


@asynccontextmanager
async def node_in_process(
    directory: Path, *, peer: str | None = NOBODY
) -> AsyncIterator[NodeInProcess]:
    """Start n0 of the cluster "test"; ``peer`` is n1's address, or ``None`` if n0 is alone."""
    n0 = NodeId("n0")
    addresses = {n0: "127.0.0.1:0"} | ({} if peer is None else {NodeId("n1"): peer})
    configuration = Configuration(directory / FILE_NAME, "test", addresses)
    data = DataDirectory(directory)
    handler = logging.FileHandler(data.server_log)
    handler.setFormatter(JsonFormatter())
    root = logging.getLogger()
    root.addHandler(handler)
    level = root.level
    root.setLevel(logging.INFO)
    server = None
    try:
        server = NodeServer(configuration, configuration.node_config(n0), data, random.Random(1))
        port, _ = await server.start()
        yield NodeInProcess(server, f"127.0.0.1:{port}", directory)
    finally:
        if server is not None:
            server.stop()
            await server.close()
        data.close()
        root.removeHandler(handler)
        root.setLevel(level)
        handler.close()
