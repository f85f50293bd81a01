"""Run a system, or reach it where it already runs, with the harness on every link."""

from __future__ import annotations

import asyncio
import itertools
import os
import random
import shutil
from collections.abc import Callable, Collection, Coroutine, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, Final, Self

from hearsay.errors import BadInput
from hearsay.histories.cluster.event import Wait
from hearsay.histories.op import ProcessId
from hearsay.mistakes import UserCodeFailed
from hearsay.nemesis.fault import Fault
from hearsay.system_under_test.conditions import Condition
from hearsay.system_under_test.control import CLIENTS, Evidence, Link
from hearsay.system_under_test.names import NodeId
from hearsay.system_under_test.processes.background import in_background
from hearsay.system_under_test.processes.errors import ProcessFailed, SideEffect
from hearsay.systems.base import OperationClient, all_of
from hearsay.systems.bypasses import Bypasses
from hearsay.systems.client import Connections, RoutedClient
from hearsay.systems.client_processes import ClientProcesses
from hearsay.systems.contacts import Contacts
from hearsay.systems.events import EventWatch
from hearsay.systems.faults.firewall import Firewall
from hearsay.systems.faults.named_files import OUTPUT
from hearsay.systems.guarded import GuardedSystem
from hearsay.systems.hosts.host import HARNESS
from hearsay.systems.hosts.network import Hosts
from hearsay.systems.interface.maelstrom import MaelstromNetwork
from hearsay.systems.interface.node import Node
from hearsay.systems.interface.system import System, knows_leader, overrides
from hearsay.systems.launching import hand_over, process_of
from hearsay.systems.life_cycle import POLL_INTERVAL_S, LifeCycle
from hearsay.systems.log_alarms import LogWatch
from hearsay.systems.logs import LogFollower
from hearsay.systems.maelstrom.stations import Stations
from hearsay.systems.member import Member
from hearsay.systems.network import Proxies
from hearsay.systems.node_views import NodeViews
from hearsay.systems.polling import Polling
from hearsay.systems.roles import nodes_by_role
from hearsay.systems.trace_file import trace_file
from hearsay.systems.user_code import logging_to
from hearsay.wall_clock import RunClock, loop_deadline, pause
from hearsay.workloads.client_options import Contact

LOOK_INTERVAL_S: Final = 0.25
"""The seconds between two checks of which node leads, and of the nodes' logs and sockets."""

STRANDED_MAX_S: Final = 6.0
"""The seconds for which no node of a healed cluster may be ready before it is bootstrapped anew."""

PATIENCE_FACTOR: Final = 2
"""A restart or a recovery may always take this many times as long as the first start did."""


class SystemRunner(LifeCycle):
    """A running ``System``, with the means to inject faults into its nodes and links."""

    _is_stranded: Callable[[], bool] | None = None
    _was_rescued = False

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
        names = tuple(NodeId(f"n{number}") for number in range(nodes))
        super().__init__(names, directory, system, rng)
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
        self._roles = nodes_by_role(system)
        served = [node for role in system.client_roles for node in self._roles[role]]
        self._contacts = Contacts(contact, served or self.nodes, lambda node: node in self._absent)
        self._views = NodeViews(self._network, system, self.nodes, directory, workload)
        self._clocks = {}
        logs: dict[str, Path] = {node: directory / node / OUTPUT for node in self.nodes}
        self.logs = LogFollower(logs)
        self.polling = Polling(self.guarded, clock.now)
        self.events = EventWatch(
            directory, self.logs, self.leader, lambda name: name in self.nodes and self._runs(name)
        )
        self._logs = LogWatch(self.logs, system.log_alarms)
        self._members = {}
        self._faults = faults
        self._supervisors = {}
        self._supplies = {}
        self._crashes = {}
        self._disks = {}
        self._bypasses = Bypasses(
            self._first_processes if isinstance(self._network, Proxies) else dict
        )
        self._firewall = Firewall(self.guarded, lambda: self._direct)
        self._unfinished: dict[int, list[Connections]] = {n: [] for n in range(nodes)}
        """The connections that closed clients were still making, by their contact node."""
        self._watching: list[asyncio.Task[None]] = []
        self._logging = ExitStack()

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
            if self._contacts.policy is Contact.LEADER:
                self._watch(self._follow_leader)
        except BaseException as error:  # Even if cancelled: no process may outlive a failed start.
            excuse = self.excuse(*self.nodes) if isinstance(error, ProcessFailed) else ""
            await self.__aexit__()
            if excuse:
                raise SideEffect(f"{error}\n{excuse}") from error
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
        nodes = self._views.of_client(process, self._direct)
        serving = nodes if self.guarded.system.smart_clients else self._serving
        choose = self._contacts.chooser(contact)
        if self._elsewhere is not None:
            return self._elsewhere.client(process, contact, nodes, serving, choose)
        return RoutedClient(self.guarded, nodes, serving, choose, self._unfinished[contact])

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

    async def sources(self) -> dict[NodeId, NodeId]:
        sources = await self.guarded.sources(self._direct)
        return {NodeId(node): NodeId(source) for node, source in sources.items()}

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
            self._is_stranded = loop_deadline(max(STRANDED_MAX_S, self.patience_s / 4))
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
        over = loop_deadline(seconds)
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

    # --- watching --------------------------------------------------------------

    def _watch(self, look: Callable[[], Coroutine[Any, Any, None]]) -> None:
        """Call ``look`` again and again, as long as the nodes run."""

        async def watch() -> None:
            while True:
                await look()
                await pause(LOOK_INTERVAL_S)

        self._watching.append(in_background(watch()))

    async def _follow_leader(self) -> None:
        self._contacts.follow(await self.leader())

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
    def _present(self) -> tuple[Node, ...]:
        """Return ``_direct`` without the nodes that stay down because their files are damaged."""
        return tuple(node for node in self._direct if node.name not in self._absent)

    async def _describe(self, name: NodeId) -> None:
        """Ask the user's ``System`` how to run or reach a node; store that as a ``Member``."""
        node = self._views.planned(name)
        node.directory.mkdir(parents=True)
        self._logging.enter_context(trace_file(node))
        if overrides(self.guarded.system, "command"):
            if node.user is not None:
                hand_over(node.directory, node.user)
                shutil.chown(node.trace, node.user)
            command = await self.guarded.command(node)  # The files that it makes count as synced.
            process = process_of(node, self._died, self._supervise(node))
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
                node, host=host, ports={next(iter(node.ports)): port}, prefix=prefix, starts=1
            )
            self._members[name] = Member(self.guarded, node)
        # The proxies lead to these ports even while the node is down.  A node that starts may look
        # for itself at its advertised address at once, long before we see that it listens.
        self._network.plug_in(node)
