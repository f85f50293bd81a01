"""Run a system, or reach it where it already runs, with the harness on every link."""

from __future__ import annotations

import asyncio
import itertools
import os
import random
import re
import shutil
from collections.abc import Awaitable, Callable, Collection, Coroutine, Mapping, Sequence
from contextlib import ExitStack, suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, Final, Self, assert_never

from hearsay.errors import BadInput
from hearsay.histories.cluster.event import Wait
from hearsay.histories.op import ProcessId
from hearsay.mistakes import UserCodeFailed
from hearsay.nemesis.fault import Fault
from hearsay.nemesis.proxy.listener import OUT_OF_RESOURCES
from hearsay.system_under_test.conditions import Condition
from hearsay.system_under_test.control import CLIENTS, Evidence, Link
from hearsay.system_under_test.names import NodeId
from hearsay.system_under_test.processes.background import in_background
from hearsay.system_under_test.processes.child import Death
from hearsay.system_under_test.processes.errors import NotReady, OutOfControl, ProcessFailed
from hearsay.system_under_test.processes.ports import takes_datagrams
from hearsay.systems.base import DeathWatch, OperationClient, all_of
from hearsay.systems.bypasses import Bypasses
from hearsay.systems.client import Connections, RoutedClient
from hearsay.systems.client_processes import ClientProcesses
from hearsay.systems.events import EventWatch
from hearsay.systems.faults.clocks import starting
from hearsay.systems.faults.firewall import Firewall
from hearsay.systems.faults.machines import Machines
from hearsay.systems.faults.named_files import OUTPUT
from hearsay.systems.faults.operator import Operator
from hearsay.systems.guarded import GuardedSystem
from hearsay.systems.hosts.host import HARNESS, on
from hearsay.systems.hosts.network import Hosts
from hearsay.systems.interface.maelstrom import MaelstromNetwork
from hearsay.systems.interface.node import Node
from hearsay.systems.interface.system import System, knows_leader, overrides
from hearsay.systems.launching import hand_over, process_of, require_launched
from hearsay.systems.links import Linked
from hearsay.systems.log_alarms import LogWatch
from hearsay.systems.logs import LogFollower
from hearsay.systems.maelstrom.stations import Stations
from hearsay.systems.member import Member
from hearsay.systems.network import Proxies
from hearsay.systems.polling import Polling
from hearsay.systems.roles import nodes_by_role
from hearsay.systems.trace_file import trace_file
from hearsay.systems.user_code import logging_to
from hearsay.wall_clock import RunClock, deadline_after, pause
from hearsay.workloads.client_options import Contact

POLL_INTERVAL_S: Final = 0.1
LOOK_INTERVAL_S: Final = 0.25
"""The seconds between two checks of which node leads, and of the nodes' logs and sockets."""

CONNECT_MAX_S: Final = 2.0
SILENCE_MAX_S: Final = 5.0
"""Seconds that a killed node may still accept connections, since a user's ``kill`` may be slow."""

LONE_START_MAX_S: Final = 5.0
"""The seconds to wait for a restart while another node is down; it then goes on by itself."""

RECOVERY_MAX_S: Final = 10.0
"""The time, in seconds, to wait for the node of a one-node system to be ready after a restart."""

STRANDED_MAX_S: Final = 6.0
"""The seconds for which no node of a healed cluster may be ready before it is bootstrapped anew."""

PATIENCE_FACTOR: Final = 2
"""A restart or a recovery may always take this many times as long as the first start did."""


class SystemRunner(Linked, Machines, Operator):
    """A running ``System``, with the means to inject faults into its nodes and links."""

    _bootstrap: asyncio.Task[None] | None = None
    _is_stranded: Callable[[], bool] | None = None
    _was_rescued = False
    patience_s = 0.0
    """The least time limit for coming back after a fault, which grows on a slow machine."""

    def __init__(
        self,
        system: System,
        nodes: int,
        directory: Path,
        rng: random.Random,
        *,
        contact: Contact = Contact.PINNED,
        workload: str = "",
        clock: RunClock | None = None,
        faults: Collection[Fault] = (),
        client_processes: int = 1,
        concurrency: int = 1,
        messages: Path = Path(os.devnull),
    ) -> None:
        """Make the network, without starting anything.

        Args:
            system: The user's description of the system.
            nodes: The number of nodes.
            directory: Gets one directory for each node.
            rng: Makes the random choices of link delays and file damage.
            contact: The policy by which clients choose a node: pinned, roaming, or the leader.
            workload: The name of the run's workload, for the user's code.
            clock: The run's clock, which stamps the polls.
            faults: Those that may be injected. Some need means that are set up before nodes start.
            client_processes: If it is above 1, the clients run in so many child processes.
            concurrency: The number of clients, which these share.
            messages: The file for the record of all messages, if they pass a router.

        Raises:
            BadInput: Clients must follow the leader, but the system cannot name its leader.
        """
        if system.smart_clients:
            contact = Contact.PINNED  # They choose nodes by themselves.
        if contact is Contact.LEADER and not knows_leader(system):
            raise BadInput(
                f"--option clients=leader: {type(system).__name__} has no method leader(); add one"
            )
        self.nodes: Final = tuple(NodeId(f"n{number}") for number in range(nodes))
        super().__init__(self.nodes, directory, system.target_files or system.files, rng)
        Operator.__init__(self)
        self.on_death: DeathWatch | None = None
        self.on_alarm: Callable[[str, str, str], None] | None = None
        self._clock = clock = clock or RunClock()
        if isinstance(routed := system.messages, MaelstromNetwork):
            self._network = Stations(
                routed, self.nodes, workload, rng, clock=clock, record=messages
            )
        else:
            self._network = (
                Hosts(self.nodes, system.ports, rng)
                if system.network == "hosts"
                else Proxies(system, self.nodes, rng, self._first_processes)
            )
        self.guarded = GuardedSystem(system, *map(self._network.host, (HARNESS, CLIENTS)))
        self._elsewhere = (
            ClientProcesses(self.guarded, client_processes, concurrency)
            if client_processes > 1
            else None
        )
        self._directory = directory
        self._roles = nodes_by_role(system)
        served = [node for role in system.client_roles for node in self._roles[role]]
        self._contacts = served or list(self.nodes)
        self._contact = contact
        self._workload = workload
        self._services = tuple(system.ports)
        self._clocks = {}
        logs: dict[str, Path] = {node: directory / node / OUTPUT for node in self.nodes}
        self.logs: Final = LogFollower(logs)
        self.polling: Final = Polling(self.guarded, clock.now)
        self.events: Final = EventWatch(
            directory, self.logs, self.leader, lambda name: name in self.nodes and self._runs(name)
        )
        self.hurry = asyncio.Event()
        self._logs = LogWatch(self.logs, system.log_alarms)
        self._members = {}
        self._faults = faults
        self._supervisors = {}
        self._supplies = {}
        self._crashes = {}
        self._disks = {}
        self._starting: dict[NodeId, asyncio.Task[None]] = {}
        self._serving: set[str] = set()
        self._bypasses = Bypasses(
            self._first_processes if isinstance(self._network, Proxies) else dict
        )
        self._firewall = Firewall(self.guarded, lambda: self._direct)
        self._unfinished: dict[int, list[Connections]] = {n: [] for n in range(nodes)}
        """The connections that closed clients were still making, by their contact node."""
        self._leader: NodeId | None = None
        self._watching: list[asyncio.Task[None]] = []
        self._logging = ExitStack()
        self._is_set_up = False
        self._early_death: Death | None = None

    async def __aenter__(self) -> Self:
        try:
            self._logging.enter_context(logging_to(self._directory / "drivers.log"))
            if self._elsewhere is not None:
                await self._elsewhere.start()
            self.guarded.open()
            await self._start_first()
            self._is_set_up = True
            await self.guarded.setup(self._direct)
            if self._elsewhere is not None:
                self._elsewhere.share_setup()
            await self._keep_setup()
            for files in self._files.values():
                files.begin()
            self._watch(self._look_at_logs)
            self._watch(self._bypasses.look)
            self._watch(self._catch_up_with_syncs)
            if self._contact is Contact.LEADER:
                self._watch(self._follow_leader)
        except BaseException:  # Even if cancelled: no process may outlive a failed start.
            await self.__aexit__()
            raise
        return self

    async def _start_first(self) -> None:
        """Start all nodes, wait until they are ready, and learn how long that takes here."""
        began, ready_max_s = self._clock.now(), 2 * self.guarded.system.start_timeout_s
        await all_of(map(self._describe, self.nodes))
        await self.start(*self.nodes)
        await all_of(self._await(node, self._unready, ready_max_s) for node in self.nodes)
        self.patience_s = PATIENCE_FACTOR * round((self._clock.now() - began) / 1e9)

    async def __aexit__(self, *_: object) -> None:
        self.events.close()
        for task in self._watching:
            task.cancel()
        await self.polling.close()
        await all_of(points.disarm() for points in self._crashes.values())
        await asyncio.gather(*map(self._stop_starting, self.nodes), return_exceptions=True)
        if self._bootstrap is not None:
            await asyncio.gather(self._bootstrap, return_exceptions=True)
        left = itertools.chain.from_iterable(self._unfinished.values())
        await all_of(client.close() for connections in left for client in connections.values())
        if self._elsewhere is not None:
            await self._elsewhere.close()
        if self._is_set_up:
            await all_of(member.release() for member in self._members.values())
            await self._firewall.heal()
            await self._undo_methods()
            await self.guarded.teardown(self._direct)
        try:
            await all_of(member.terminate() for member in self._members.values())
        finally:
            for supervisor in self._supervisors.values():
                supervisor.close()
            for supply in self._supplies.values():
                supply.close()
            await self.guarded.close()
            self._logging.close()
            self.release_ports()

    def release_ports(self) -> None:
        """Close the ports, which are held even if the nodes never start; this may be repeated."""
        self._network.close()

    async def impose(self, links: Collection[Link], condition: Condition) -> None:
        if self._firewall.handles(links, condition):
            await self._firewall.impose(links, condition)
            return
        await super().impose(links, condition)
        self._bypasses.begin(links, condition)

    async def lift(self, links: Collection[Link], condition: Condition) -> Evidence:
        if self._firewall.handles(links, condition):
            return await self._firewall.lift(links, condition)
        bypassed = await self._bypasses.end(links, condition)
        did = await super().lift(links, condition)
        return bypassed or did

    async def heal(self) -> str:
        await self._firewall.heal()
        return await super().heal()

    def client(self, process: ProcessId, contact: int) -> OperationClient:
        """Return a client that reaches the nodes through the network.

        By default it sends all calls to node number ``contact``. With ``clients=roaming`` it asks
        all nodes in turn, and with ``clients=leader`` it asks the leader if one is known.
        """
        routes = self._routes(CLIENTS, self.nodes)
        nodes: dict[str, Node] = {node: self._seen(node, process, routes) for node in self.nodes}
        serving = nodes if self.guarded.system.smart_clients else self._serving
        choice = self._choice(contact)

        def choose() -> str:
            return self._instead(choice())

        if self._elsewhere is not None:
            return self._elsewhere.client(process, contact, nodes, serving, choose)
        return RoutedClient(self.guarded, nodes, serving, choose, self._unfinished[contact])

    def _instead(self, node: str) -> str:
        """Return ``node``, or another if it stays down because its files are damaged."""
        if node not in self._absent:
            return node
        return next((other for other in self._contacts if other not in self._absent), node)

    def _choice(self, contact: int) -> Callable[[], str]:
        """Return a function that names the node for the next call of a client."""
        nodes = self._contacts
        contact %= len(nodes)
        match self._contact:
            case Contact.PINNED:
                return lambda: nodes[contact]
            case Contact.ROAMING:
                turns = itertools.cycle((*nodes[contact:], *nodes[:contact]))
                return lambda: next(turns)
            case Contact.LEADER:
                return lambda: self._leader or nodes[contact]
            case _:
                assert_never(self._contact)

    def nodes_by_role(self) -> Mapping[str, Sequence[NodeId]]:
        return self._roles

    async def leader(self) -> NodeId | None:
        if not overrides(self.guarded.system, "leader"):
            return self.polling.leader()
        named = await self.guarded.leader(self._direct)
        if named and named not in self.nodes:
            self.guarded.blame(
                f"leader() returned {named!r}; the nodes are {', '.join(self.nodes)}"
            )
        return NodeId(named) if named in self.nodes else None

    async def presumed_leader(self) -> str:
        return await self.guarded.presumed_leader(self._direct)

    def running_nodes(self) -> frozenset[str]:
        return frozenset(name for name, member in self._members.items() if member.running)

    async def sources(self) -> dict[NodeId, NodeId]:
        sources = await self.guarded.sources(self._direct)
        return {NodeId(node): NodeId(source) for node, source in sources.items()}

    # --- processes -------------------------------------------------------------

    async def kill(self, node: NodeId) -> None:
        await self._stop_starting(node)
        self.polling.end(node)
        await self._members[node].kill()
        self._serving.discard(node)
        await self._require_silence(node)

    async def kill_at_once(self, nodes: Collection[NodeId]) -> None:
        """Kill ``nodes`` side by side: one that outlived another could save what that has lost."""
        await all_of(map(self.kill, nodes))

    async def terminate(self, node: NodeId) -> None:
        await self._stop_starting(node)
        self.polling.end(node)
        await self._members[node].terminate()
        self._serving.discard(node)
        await self._require_silence(node)

    async def _require_silence(self, node: NodeId) -> None:
        """Wait until nothing listens on the port of a node that was killed.

        Raises:
            OutOfControl: The port stays open, so the kill has not really ended the node.
        """
        over = deadline_after(SILENCE_MAX_S)
        while await self._unconnected(node) is None:
            if over():
                at = self._members[node].node
                must = (
                    "System.kill must really end the node"
                    if overrides(self.guarded.system, "kill")
                    else "System.command must run the node itself, and not ask a service or a"
                    " container to start it"
                )
                raise OutOfControl(
                    f"{node} was killed, but something still listens on {at.host}:{at.port()};"
                    f" {must}"
                )
            await pause(POLL_INTERVAL_S)

    async def start(self, *nodes: NodeId) -> None:
        """Start the nodes that are down.  If a one-node system restarts, wait until it is ready.

        Without that wait, the next fault might hit a system that does not serve yet, and test
        nothing. A larger cluster is not waited for: another fault may keep it from becoming ready.

        Raises:
            ProcessFailed: A node does not start.
            UnsupportedFault: The clocks of a node cannot be made wrong, as a fault needs.
        """
        has_crashed = any(node in self._crashes and not self._runs(node) for node in nodes)
        clocks = {node: self._clocks[node] for node in nodes if node in self._clocks}
        async with starting(clocks, self._first_processes, is_first=not self._is_set_up):
            await self._start_side_by_side(nodes)
        if self._is_set_up and len(self.nodes) == 1:
            recovery = self._await_recovery(self.nodes[0], keeps_clients_out=has_crashed)
            await self._unless_hurried(recovery)

    async def _await_recovery(self, node: NodeId, *, keeps_clients_out: bool) -> None:
        """Wait until the only node is ready, or down again.

        Writes that queue up meanwhile overtake reads, and so hide what a crash has lost.
        """
        if keeps_clients_out:
            self._serving.discard(node)
        over = deadline_after(RECOVERY_MAX_S)
        try:
            while self._runs(node) and await self._unready(node) and not over():
                await pause(POLL_INTERVAL_S)
        finally:
            if self._runs(node):
                self._serving.add(node)

    def starting(self) -> Collection[NodeId]:
        return [node for node, start in self._starting.items() if not start.done()]

    async def _unless_hurried(self, waiting: Coroutine[Any, Any, object]) -> None:
        """Await ``waiting``, but give it up as soon as ``hurry`` is set."""
        if not overrides(self.guarded.system, "command"):
            await waiting  # A fault could not interrupt the user's ``start``.
            return
        tasks = asyncio.create_task(waiting), asyncio.create_task(self.hurry.wait())
        try:
            done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            await asyncio.gather(*done)
        finally:
            for task in tasks:
                task.cancel()

    async def _start_side_by_side(self, nodes: Sequence[NodeId]) -> None:
        self._bootstrap_after_outage()
        for node in nodes:
            if node not in self._starting or self._starting[node].done():
                await self._stop_starting(node)
                self._starting[node] = asyncio.create_task(self._start(node))
        # A node may not listen before the others run.  One that stays down is restarted by a later
        # step of the nemesis, which must therefore not wait for this one.
        is_lone = any(node not in self._starting and not self._runs(node) for node in self.nodes)
        starts = {node: self._starting[node] for node in nodes}
        if starts:
            timeout = LONE_START_MAX_S if is_lone else None
            await self._unless_hurried(asyncio.wait(starts.values(), timeout=timeout))
        # A start is gone if a crash point has killed its node meanwhile.
        ended = [node for node in starts if node in self._starting and starts[node].done()]
        await asyncio.gather(*map(self._starting.pop, ended))

    def _bootstrap_after_outage(self) -> None:
        """Begin ``System.bootstrap`` if no node runs or starts; each start waits for its end."""
        if not (self._is_set_up and overrides(self.guarded.system, "bootstrap")):
            return
        is_going_on = self._bootstrap is not None and not self._bootstrap.done()
        if not (is_going_on or self.running_nodes() or self.starting()):
            for supply in self._supplies.values():
                supply.rest()
            self._bootstrap = asyncio.create_task(self.guarded.bootstrap(self._direct))

    async def _stop_starting(self, node: NodeId) -> None:
        """Cancel the start of ``node`` if it is still going on by itself."""
        if self._starting.get(node) is asyncio.current_task():
            return  # The start itself kills a node that refuses its damaged files.
        if (start := self._starting.pop(node, None)) is not None:
            start.cancel()
            await asyncio.wait([start])
            if not start.cancelled():
                with suppress(ProcessFailed):  # The journal already says that it did not start.
                    start.result()

    async def _start(self, node: NodeId) -> None:
        if self._bootstrap is not None:
            await asyncio.shield(self._bootstrap)  # A kill ends this start, but not the others.
        member = self._members[node]
        at = member.node
        if self._is_damaged(node) and not member.running:
            if node in self._removed:  # It cannot become ready before it is a member again.
                self._files[node].originals.accept()
                self._absent.discard(node)
                try:
                    await self._launch(node)
                except ProcessFailed:
                    self._departed.add(node)
                return
            if await self._start_or_mend(node):
                return
            self._logs.skip(node)  # The node may log why it refused to start; raise no alarm.
        try:
            await self._launch(node)
        except ProcessFailed as failure:
            problem, *lines = str(failure).splitlines()
            require_launched(node, lines)
            if self._had_disk_error(node):
                return  # It is started again when its disk is repaired.
            if isinstance(failure, NotReady) and member.process is not None:
                problem = f"{problem}: nothing listens on {at.host}:{at.port()}"
            if self.on_death is not None:
                self.on_death(node, f"did not start again: {problem}", tuple(lines))
            raise self._failure(node, problem, lines) from failure

    def _failure(self, node: str, problem: str, lines: Sequence[str]) -> ProcessFailed:
        """Return the error for a node that did not start; ``lines`` is its latest output."""
        if any("already in use" in line for line in lines):
            problem += " (a node must listen on node.port(), and set SO_REUSEADDR)"
        if (log := self._directory / node / OUTPUT).exists():
            problem += f"; see {log}"
        return ProcessFailed("\n".join((problem, *lines)))

    def _require_no_early_death(self) -> None:
        """Raise ``ProcessFailed`` if a node started but then died before the run began."""
        if (death := self._early_death) is not None:
            problem = f"{death.name} {death.cause} before the run began"
            raise self._failure(death.name, problem, death.last_log_lines)

    async def _launch(self, node: NodeId) -> None:
        member = self._members[node]
        if was_down := not member.running:
            self.polling.end(node)
            if member.process is not None:
                await member.process.ended()  # Its last exit is judged by what it had suffered.
            if node in self._crashes:
                await self._crashes[node].disarm()
            self._forget_disk_errors(node)
        seconds = max(self.guarded.system.start_timeout_s, self.patience_s)
        if member.process is not None:
            member.process.start_timeout_s = seconds
        await member.start()
        self.polling.begin(member)
        if member.process is None:
            if was_down:
                self.events.started(node)
            await self._await(node, self._unconnected, seconds)
        self._serving.add(node)

    async def pause(self, node: NodeId) -> None:
        await self._members[node].pause()
        self._network.links.expect_silence(node)

    async def resume(self, node: NodeId) -> bool | None:
        silent = self._network.links.was_silent(node)
        await self._members[node].resume()
        return silent

    def _runs(self, node: NodeId) -> bool:
        return self._members[node].running

    # --- being ready -----------------------------------------------------------

    async def unreachable(self) -> str | None:
        try:
            system = self.guarded.system
            if overrides(system, "bootstrap") and not self._was_rescued:
                await self._rescue()
            knows = overrides(system, "disconnected")
            return await self._obstacle(system.disconnected if knows else system.unsettled)
        except UserCodeFailed as error:
            return str(error)

    async def _rescue(self) -> None:
        """Restart a healed cluster in which no node gets ready, so that it is bootstrapped.

        It may need that although some node ran all the time: one that was only waiting to join.
        """
        if None in await asyncio.gather(*map(self._unready, self.nodes)):
            self._is_stranded = None
        elif self._is_stranded is None:
            self._is_stranded = deadline_after(max(STRANDED_MAX_S, self.patience_s / 4))
        elif self._is_stranded():
            self._was_rescued = True
            await self.kill_at_once(self.nodes)
            await self.start(*self.nodes)

    async def _obstacle(self, question: Callable[..., object]) -> str | None:
        """Return why a node is not ready, or else the answer to the system's ``question``.

        Raises:
            UserCodeFailed: The method timed out or has a bug.
        """
        for node in self._present:
            if (problem := await self._unready(NodeId(node.name))) is not None:
                return f"{node.name}: {problem}"
            if self._is_damaged(node.name) and node.name not in self._serving:
                return f"{node.name}: it is starting with damaged files"
        return await self.guarded.reason(question, self._present) if self._present else None

    async def settle(self, seconds: float) -> tuple[bool, str, tuple[Wait, ...]]:
        over = deadline_after(seconds)
        while True:
            untold: str | None = None
            try:
                problem = await self._obstacle(self.guarded.system.unsettled)
            except UserCodeFailed as error:
                problem = untold = str(error)
            self._require_no_early_death()
            self._report_alarms()
            if problem is None:
                if down := ", ".join(sorted(self._absent)):
                    return True, f"left down with damaged files: {down}", ()
                how = ", after a restart of all nodes and a bootstrap" * self._was_rescued
                return True, await self.guarded.summary(self._direct) + how, ()
            if over() or self.guarded.wrong is not None:
                if untold is not None:  # The user's code failed, so the system is not to blame.
                    self.guarded.blame(untold)
                return False, problem, await self.guarded.waits(self._direct)
            await pause(POLL_INTERVAL_S)

    async def _await(
        self, node: NodeId, obstacle: Callable[[NodeId], Awaitable[str | None]], seconds: float
    ) -> None:
        """Wait for ``obstacle(node)`` to be ``None``; raise ``NotReady`` after ``seconds``."""
        over = deadline_after(seconds)
        while (problem := await obstacle(node)) is not None:
            self._require_no_early_death()
            self.guarded.check()
            if over():
                log = self._directory / node / OUTPUT
                where = f"; see {log}" if log.exists() else ""
                raise NotReady(f"{node} was not ready within {seconds:g} s: {problem}{where}")
            await pause(POLL_INTERVAL_S)

    async def _unready(self, node: NodeId) -> str | None:
        if (problem := await self._unconnected(node)) is not None:
            return problem
        try:
            return await self.guarded.unready(self._members[node].node)
        except UserCodeFailed as error:  # ready() timed out, or has a bug that was reported.
            return str(error)

    async def _unconnected(self, node: NodeId) -> str | None:
        """Return why the first port of ``node`` is not open, or ``None`` if it is."""
        at = self._members[node].node
        try:
            with on(self._network.host(HARNESS)):
                async with asyncio.timeout(CONNECT_MAX_S):
                    _, writer = await asyncio.open_connection(at.host, at.port())
        except OSError as error:
            if error.errno in OUT_OF_RESOURCES:  # This says nothing about the node.
                raise
            with on(host := self._network.host(node)):
                # On loopback any program may have this UDP port, so it cannot disprove a kill.
                is_own = host is not None or node in self._first_processes()
                if is_own and takes_datagrams(at.host, at.port()):
                    return None
            why = f": {error}" if str(error) else ""
            return f"nothing listens on {at.host}:{at.port()}{why}"
        writer.close()
        return None

    # --- watching --------------------------------------------------------------

    def _watch(self, look: Callable[[], Coroutine[Any, Any, None]]) -> None:
        """Call ``look`` again and again, as long as the nodes run."""

        async def watch() -> None:
            while True:
                await look()
                await pause(LOOK_INTERVAL_S)

        self._watching.append(in_background(watch()))

    async def _follow_leader(self) -> None:
        if (leader := await self.leader()) in self._contacts:
            self._leader = leader

    async def _look_at_logs(self) -> None:
        self._report_alarms()

    def _report_alarms(self) -> None:
        for node in filter(self._had_disk_error, self.nodes):
            self._logs.skip(node)
        if self.on_alarm is not None:  # Before the run begins, alarms cannot be journaled.
            for node in filter(self._is_damaged, self.nodes):
                self._logs.skip(node)  # It is right to complain about its files.
            for alarm in self._logs.look(later=self._refusals):
                self.on_alarm(alarm.node, alarm.line, alarm.pattern)

    # --- nodes as the user's code sees them ------------------------------------

    @property
    def _direct(self) -> tuple[Node, ...]:
        """Return all nodes with the ports on which they listen, bypassing the proxies."""
        return tuple(self._members[node].node for node in self.nodes)

    @property
    def _present(self) -> tuple[Node, ...]:
        """Return ``_direct`` without the nodes that stay down because their files are damaged."""
        return tuple(node for node in self._direct if node.name not in self._absent)

    def _seen(self, node: NodeId, process: ProcessId, routes: Mapping[str, str]) -> Node:
        """Return ``node`` as clients see it, which may be with the host and ports of proxies."""
        ways = {name: self._network.address(CLIENTS, node, name) for name in self._services}
        at, (host, _) = self._members[node].node, ways[self._services[0]]
        ports = {service: port for service, (_, port) in ways.items()}
        peers = {peer: route for peer, route in routes.items() if peer != node}
        return replace(at, host=host, ports=ports, peers=peers, process=process)

    def _planned(self, node: NodeId) -> Node:
        """Build the user's ``Node`` object for this node ID, with the ports reserved for it."""
        listeners = {service: self._network.listener(node, service) for service in self._services}
        members: dict[str, Mapping[str, str]] = {
            member: {service: self._route(None, member, service) for service in self._services}
            for member in self.nodes
        }
        return Node(
            name=node,
            host=listeners[self._services[0]][0],
            ports={service: port for service, (_, port) in listeners.items()},
            directory=(self._directory / node).resolve(),
            members=members,
            peers=self._routes(node, [peer for peer in self.nodes if peer != node]),
            user=self.guarded.system.user if os.geteuid() == 0 else None,
            workload=self._workload,
            role=next((role for role, nodes in self._roles.items() if node in nodes), ""),
            roles=self._roles,
        )

    def _routes(self, source: str, targets: Sequence[str]) -> dict[str, str]:
        return {target: self._route(source, target, self._services[0]) for target in targets}

    def _route(self, source: str | None, target: str, service: str) -> str:
        host, port = self._network.address(source, target, service)
        return f"{host}:{port}"

    async def _describe(self, name: NodeId) -> None:
        """Ask the user's ``System`` how to run or reach a node; store that as a ``Member``."""
        node = self._planned(name)
        node.directory.mkdir(parents=True)
        self._logging.enter_context(trace_file(node))
        if overrides(self.guarded.system, "command"):
            if node.user is not None:
                hand_over(node.directory, node.user)
                shutil.chown(node.trace, node.user)
            command = await self.guarded.command(node)  # The files that it makes count as synced.
            environment = self._prepare_clock(node, command)
            process = process_of(node, environment, self._died, self._supervise(node))
            supply, own = self._supplies.get(name), self._network.host(name)
            station = self._network.by_node[name] if isinstance(self._network, Stations) else None
            self._members[name] = Member(
                self.guarded,
                node,
                process,
                command,
                supply,
                host=own,
                station=station,
            )
            process.on_start = partial(self.events.started, name)
        else:
            host, port = await self.guarded.address(node)
            prefix = f"{self._directory.parent.name}-"
            node = replace(
                node, host=host, ports={self._services[0]: port}, prefix=prefix, starts=1
            )
            self._members[name] = Member(self.guarded, node)
        # The proxies lead to these ports even while the node is down.  A node that starts may look
        # for itself at its advertised address at once, long before we see that it listens.
        self._network.plug_in(node)

    def _first_processes(self) -> Mapping[str, int]:
        """Map each running node that Hearsay started to the ID of its top-level process."""
        return {
            name: member.process.pid
            for name, member in self._members.items()
            if member.process is not None and member.process.running
        }

    def _died(self, death: Death) -> None:
        self._serving.discard(death.name)
        if (supply := self._supplies.get(NodeId(death.name))) is not None:
            supply.rest()  # Its damaged files may be mended at once.
        require_launched(death.name, death.last_log_lines)
        if self._has_refused(death) or self._has_departed(death.name):
            return
        if self._had_disk_error(death.name):
            return
        node, farewell = NodeId(death.name), "\n".join(death.last_log_lines)
        is_meant = any(re.search(it, farewell) for it in self.guarded.system.restarts_after)
        if self.on_death is None:
            self._early_death = self._early_death or death
        elif not (is_meant or self._is_damaged(node)):
            self.on_death(node, death.cause, death.last_log_lines)
        elif is_meant or self._recovers_from(death):
            self._starting[node] = asyncio.create_task(self._start(node))
