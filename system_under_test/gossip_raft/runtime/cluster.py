"""Run the nodes and the gateway of a cluster as processes on this machine."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

from hearsay.system_under_test.control import Evidence, Moment
from hearsay.system_under_test.gossip_raft.core.types import Incarnation
from hearsay.system_under_test.gossip_raft.runtime.configuration import (
    FILE_NAME,
    Configuration,
    host_of,
)
from hearsay.system_under_test.gossip_raft.runtime.faults.commands import (
    Command,
    CrashAt,
    HealClock,
    Impose,
    LetLive,
    Lift,
    Look,
    LosePower,
    text_of,
)
from hearsay.system_under_test.machine import (
    CLOCK_CONDITIONS,
    FailingSync,
    MachineCondition,
    ReadOnly,
)
from hearsay.system_under_test.names import NodeId
from hearsay.system_under_test.processes.child import ChildProcess, Death
from hearsay.system_under_test.processes.errors import ProcessFailed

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
        bug: The name of the mutant to run, if any.
        seed: Seed of its election timeouts; ``None`` draws one from the OS.
        tls: The directory with its certificates; ``None`` for links without TLS.
        metrics: The address at which it serves its metrics, if it does; port 0 means any free port.
        members: The initial members of the cluster; ``None`` for this node and all its peers.
        suffers: True if the node accepts fault commands on standard input (``runtime.faults``).
    """

    id: NodeId
    address: str
    peers: Mapping[NodeId, str]
    directory: Path
    timing: Mapping[str, int] = field(default_factory=dict)
    bug: str | None = None
    seed: int | None = None
    tls: Path | None = None
    metrics: str | None = None
    topology: Mapping[str, int | str] = field(default_factory=dict)
    members: tuple[NodeId, ...] | None = None
    suffers: bool = False


@dataclass(frozen=True, slots=True)
class Started:
    """The address, process ID and incarnation that a node reports when it is ready."""

    address: str
    pid: int
    incarnation: Incarnation
    metrics: str | None = None


class NodeProcess:
    """Starts, stops and restarts the process of one node; restarts keep the node's data."""

    def __init__(self, cluster: str, spec: NodeSpec, on_death: Callable[[Death], None]) -> None:
        self.spec: Final = spec
        directory = spec.directory.resolve()
        self._configuration = Configuration(
            directory / FILE_NAME,
            cluster,
            # Sorted because all nodes must list the members in the same order.
            dict(sorted({**spec.peers, spec.id: spec.address}.items())),
            timing=spec.timing,
            tls=None if spec.tls is None else spec.tls.resolve(),
            metrics={} if spec.metrics is None else {spec.id: spec.metrics},
            topology=spec.topology,
            members=spec.members,
        )
        arguments = ["--configuration", str(directory / FILE_NAME)]
        arguments += ["--node", spec.id, "--data", str(directory)]
        if spec.bug is not None:
            arguments += ["--bug", spec.bug]
        if spec.seed is not None:
            arguments += ["--seed", str(spec.seed)]
        log = directory / "server.log"
        self._process = ChildProcess(
            spec.id, NODE_MODULE, arguments, log, on_death, obeys=spec.suffers
        )
        self._conditions: list[MachineCondition] = []
        self._hindered: dict[MachineCondition, int | None] = {}
        """The number of file operations that faults had slowed or failed before each condition.

        This is the baseline for measuring a fault's effect. It is ``None`` if the node was paused
        and could not report it.
        """
        self._is_to_end = False
        self._started: Started | None = None

    @property
    def running(self) -> bool:
        return self._process.running

    async def start(self, *, rebuild: bool = False) -> Started:
        """Start the node unless it is running; return what it reported when it became ready.

        If ``rebuild`` is set, a node with lost or damaged data fetches it from the other nodes.

        Raises:
            ProcessFailed: It ended or was not ready in time; the message has its last log lines.
        """
        if self._started is None or not self.running:
            self._configuration.file.parent.mkdir(parents=True, exist_ok=True)
            self._configuration.file.write_bytes(self._configuration.encode())
            more = ["--rebuild"] if rebuild else []
            if self.spec.suffers:
                more += ["--faults", text_of(self._conditions)]
            self._is_to_end = False
            self._hindered.clear()
            said = await self._process.start(*more)
            address = f"{host_of(self.spec.address)}:{said['port']}"
            self._started = Started(
                address, said["pid"], Incarnation(said["incarnation"]), said.get("metrics")
            )
        return self._started

    async def kill(self) -> None:
        """Kill the node; return when it is dead and reaped."""
        await self._process.kill()

    async def terminate(self) -> int | None:
        """Ask the node to end gracefully; return its exit status, ``None`` if not running."""
        return await self._process.terminate()

    async def impose(self, condition: MachineCondition) -> Evidence:
        """Impose ``condition`` until it is lifted, even if the node is restarted meanwhile.

        For a clock condition, return an ``Evidence`` of how far the clock is now off. Return an
        empty ``Evidence`` if the condition affects the disk, or the node is paused or not running.
        """
        self._conditions.append(condition)
        reply = await self._suffer(Impose(condition))
        self._hindered[condition] = reply.get("hindered")
        if not reply or not isinstance(condition, CLOCK_CONDITIONS):
            return Evidence()
        return Evidence(f"its clock is off by {reply['clock_off_ns'] / 1e6:+,.0f} ms", effect=True)

    async def lift(self, condition: MachineCondition) -> Evidence:
        """Undo one ``impose`` with the same condition. Do nothing if it is not active.

        The returned ``Evidence`` says whether any file operation was slowed or failed meanwhile.
        """
        if condition not in self._conditions:
            return Evidence()
        self._conditions.remove(condition)
        ends = isinstance(condition, ReadOnly | FailingSync)
        self._is_to_end |= ends  # The node may still exit because of the lifted fault.
        reply = await self._suffer(Lift(condition))
        if not reply:
            ended = ends and not self.running
            return (
                Evidence("the node had exited because of this fault", effect=True)
                if ended
                else Evidence()
            )
        if (before := self._hindered.get(condition, 0)) is None:
            return Evidence(effect=None if reply["hindered"] else False)
        hindered = reply["hindered"] - before
        return Evidence(f"slowed or failed {hindered:,} file operations", hindered > 0)

    async def heal_clock(self) -> None:
        """Lift all clock conditions: the clock runs on from its current time at normal speed."""
        self._conditions = [c for c in self._conditions if not isinstance(c, CLOCK_CONDITIONS)]
        await self._suffer(HealClock())

    async def repair_disk(self) -> None:
        """End all faults that were injected into the disk."""
        for condition in tuple(self._conditions):
            if not isinstance(condition, CLOCK_CONDITIONS):
                await self.lift(condition)

    async def clock_off_ns(self) -> int:
        """Return by how many nanoseconds the node's clock is ahead.

        Raises:
            ProcessFailed: It is not running.
        """
        off: int = (await self._process.tell(Look()))["clock_off_ns"]
        return off

    async def lose_power(self, *, torn: bool) -> None:
        """Kill the node and drop its unsynced writes; return when it is dead and reaped."""
        if self.running:
            self._is_to_end = True
            await self._suffer(LosePower(torn))
            await self._process.ended()

    async def crash_at(self, moment: Moment, count: int) -> None:
        """Make the node crash the ``count``-th time that it reaches ``moment`` (1: next time)."""
        self._is_to_end = True
        await self._suffer(CrashAt(moment, count))

    async def let_live(self) -> bool:
        """Cancel ``crash_at``. Return whether the node had already crashed."""
        await self._suffer(LetLive())
        self._is_to_end = False
        self._process.may_end(may=self._may_end)
        return not self.running

    async def _suffer(self, command: Command) -> dict[str, Any]:
        """Send a fault command to the node and return its answer, or ``{}`` if there is none.

        There is no answer if this fault or an earlier one has killed the node.
        """
        if not self.running:
            # Let an unexpected exit be reported before ``may_end`` changes.
            await self._process.ended()
        self._process.may_end(may=self._may_end)
        if self.running:
            with contextlib.suppress(ProcessFailed):
                return await self._process.tell(command)
        return {}

    @property
    def _may_end(self) -> bool:
        """Return whether an exit of the process is expected, because of an injected fault."""
        ending = any(isinstance(one, ReadOnly | FailingSync) for one in self._conditions)
        return ending or self._is_to_end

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

    ``on_death`` is called for each node that ends without being asked to.
    """

    def __init__(
        self, cluster: str, specs: Iterable[NodeSpec], on_death: Callable[[Death], None]
    ) -> None:
        self.nodes: Final = {spec.id: NodeProcess(cluster, spec, on_death) for spec in specs}

    async def start_all(self, *, rebuild: bool = False) -> dict[NodeId, Started]:
        """Start all nodes in parallel; ``rebuild`` lets them start with lost or damaged data.

        Raises:
            ProcessFailed: One of them did not start; then none is left running.
        """
        starting = [node.start(rebuild=rebuild) for node in self.nodes.values()]
        results = await asyncio.gather(*starting, return_exceptions=True)
        started: dict[NodeId, Started] = {}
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
        on_death: Callable[[Death], None],
        timeout_s: float = 5.0,
    ) -> None:
        arguments = ("--configuration", str(configuration.resolve()), "--timeout", str(timeout_s))
        self._process = ChildProcess("gateway", GATEWAY_MODULE, arguments, log, on_death)

    async def start(self) -> str:
        """Start the gateway; return its address (host:port) when it serves.

        Raises:
            ProcessFailed: It ended or was not ready in time; the message has its last log lines.
        """
        return str((await self._process.start())["gateway"])

    async def kill(self) -> None:
        """Kill the gateway; return when it is dead and reaped."""
        await self._process.kill()

    async def stop(self) -> int | None:
        """Ask the gateway to end gracefully; return its exit status, ``None`` if not running."""
        return await self._process.terminate()
