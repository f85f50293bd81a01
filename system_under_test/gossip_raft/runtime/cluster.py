"""Run the nodes and the gateway of a cluster as processes on this machine."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from hearsay.base.names import NodeId
from hearsay.base.tasks import spawn
from hearsay.system_under_test.gossip_raft.core.types import Incarnation
from hearsay.system_under_test.gossip_raft.runtime.clock import unix_time_s
from hearsay.system_under_test.gossip_raft.runtime.configuration import (
    FILE_NAME,
    LOOPBACK,
    Configuration,
)
from hearsay.system_under_test.programs.processes.child import ChildProcess, UnexpectedExit

NODE_MODULE: Final = "hearsay.system_under_test.gossip_raft.runtime"
GATEWAY_MODULE: Final = "hearsay.system_under_test.gossip_raft.runtime.gateway.gateway"


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeSpec:
    """The settings with which one node is started.

    Attributes:
        address: The address at which it listens; port 0 means any free port, a new one at every
            start.
        peers: The addresses under which it reaches the other nodes, for instance those of proxies.
        directory: The directory of its data, trace, log and configuration file.
        timing, topology: The sections "timing" and "topology" of its configuration file.
        bug: The value of its option ``--bug``, if any.
        seed: Seed of its election timeouts; ``None`` samples one from the OS.
        members: The initial members of the cluster; ``None`` for this node and all its peers.
        gateway: The address of a gateway that shares its configuration file, if there is one.
    """

    id: NodeId
    address: str
    peers: Mapping[NodeId, str]
    directory: Path
    timing: Mapping[str, int] = field(default_factory=dict)
    bug: str | None = None
    seed: int | None = None
    topology: Mapping[str, int | str] = field(default_factory=dict)
    members: tuple[NodeId, ...] | None = None
    gateway: str | None = None

    def configure(self, cluster: str) -> list[str]:
        """Write the node's configuration file; return the arguments for ``NODE_MODULE``."""
        directory = self.directory.resolve()
        configuration = Configuration(
            directory / FILE_NAME,
            cluster,
            # Sorted because all nodes must list the members in the same order.
            dict(sorted({**self.peers, self.id: self.address}.items())),
            gateway=self.gateway,
            timing=self.timing,
            topology=self.topology,
            members=self.members,
        )
        directory.mkdir(parents=True, exist_ok=True)
        configuration.file.write_bytes(configuration.encode())
        arguments = ["--configuration", str(configuration.file)]
        arguments += ["--node", self.id, "--data", str(directory)]
        if self.bug is not None:
            arguments += ["--bug", self.bug]
        if self.seed is not None:
            arguments += ["--seed", str(self.seed)]
        return arguments


@dataclass(frozen=True, slots=True)
class StartedNode:
    """The address, process ID and incarnation that a node reports when it is ready."""

    address: str
    pid: int
    incarnation: Incarnation


class NodeProcess:
    """Starts, stops and restarts the process of one node; restarts keep the node's data."""

    def __init__(
        self,
        cluster: str,
        spec: NodeSpec,
        on_death: Callable[[UnexpectedExit], None],
        on_output: Callable[[str], None] = lambda _: None,
    ) -> None:
        self.spec: Final = spec
        self._cluster = cluster
        self._on_output = on_output
        self._output_task: asyncio.Task[None] | None = None
        log = spec.directory.resolve() / "server.log"
        self._process = ChildProcess(spec.id, NODE_MODULE, (), log, on_death)
        self._started: StartedNode | None = None

    @property
    def running(self) -> bool:
        return self._process.running

    async def start(self, *, rebuild: bool = False) -> StartedNode:
        """Start the node unless it is running; return what it reported when it became ready.

        If ``rebuild`` is set, a node with lost or damaged data fetches it from the other nodes.

        Raises:
            ProcessFailed: It ended or was not ready in time; the message has its last log lines.
        """
        if self._started is None or not self.running:
            # The time exceeds all earlier incarnations, which counted up from 0 or an earlier time.
            extra_args = ["--rebuild", str(unix_time_s())] if rebuild else []
            ready = await self._process.start(*self.spec.configure(self._cluster), *extra_args)
            self._output_task = spawn(self._process.forward_output(self._on_output))
            address = f"{LOOPBACK}:{ready['port']}"
            self._started = StartedNode(address, ready["pid"], Incarnation(ready["incarnation"]))
        return self._started

    async def kill(self) -> None:
        """Kill the node; return when it is dead and reaped."""
        await self._process.kill()

    async def terminate(self) -> int | None:
        """Ask the node to end gracefully; return its exit status, ``None`` if not running."""
        return await self._process.terminate()

    async def pause(self) -> None:
        """Pause the node; return when it has stopped running.

        Raises:
            ProcessFailed: It is not running.
        """
        await self._process.pause()

    def resume(self) -> None:
        """Let the paused node run again.

        Raises:
            ProcessFailed: It is not running.
        """
        self._process.resume()


class ClusterProcesses:
    """The processes of all nodes of a cluster.

    ``on_death`` is called for each node that ends without being asked to, and ``on_output`` for
    each line that a node prints about its elections.
    """

    def __init__(
        self,
        cluster: str,
        specs: Iterable[NodeSpec],
        on_death: Callable[[UnexpectedExit], None],
        on_output: Callable[[str], None] = lambda _: None,
    ) -> None:
        self.nodes: Final = {
            spec.id: NodeProcess(cluster, spec, on_death, on_output) for spec in specs
        }

    async def start_all(self, *, rebuild: bool = False) -> dict[NodeId, StartedNode]:
        """Start all nodes in parallel; ``rebuild`` lets them start with lost or damaged data.

        Raises:
            ProcessFailed: One of them did not start; then none is left running.
        """
        starting = [node.start(rebuild=rebuild) for node in self.nodes.values()]
        results = await asyncio.gather(*starting, return_exceptions=True)
        started: dict[NodeId, StartedNode] = {}
        for node, result in zip(self.nodes, results, strict=True):
            if isinstance(result, BaseException):
                await self.stop_all()
                raise result
            started[node] = result
        return started

    async def stop_all(self) -> None:
        """Terminate all nodes, including paused ones; return when no process is left."""
        await asyncio.gather(*(node.terminate() for node in self.nodes.values()))


class GatewayProcess:
    """The HTTP gateway of the cluster that ``configuration`` describes."""

    def __init__(
        self,
        configuration: Path,
        log: Path,
        on_death: Callable[[UnexpectedExit], None],
        timeout_s: float = 5.0,
    ) -> None:
        arguments = ["--configuration", str(configuration.resolve()), "--timeout", str(timeout_s)]
        self._process = ChildProcess("gateway", GATEWAY_MODULE, arguments, log, on_death)

    async def start(self) -> str:
        """Start the gateway; return its address (host:port) when it serves.

        Raises:
            ProcessFailed: It ended or was not ready in time; the message has its last log lines.
        """
        return str((await self._process.start())["gateway"])

    async def stop(self) -> int | None:
        """Ask the gateway to end gracefully; return its exit status, ``None`` if not running."""
        return await self._process.terminate()
