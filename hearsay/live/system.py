"""Put the parts of a live run together: the nodes, the means to break them, and their clients."""

from __future__ import annotations

import asyncio
import itertools
import os
import random
from collections.abc import Callable, Collection, Coroutine, Sequence
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path
from typing import Any, Final, Self, assert_never

from hearsay.base.errors import BadInput
from hearsay.base.mistakes import UserCodeFailed
from hearsay.base.names import NodeId
from hearsay.base.tasks import all_of, in_background
from hearsay.base.wall_clock import RunClock, loop_deadline, pause
from hearsay.histories.cluster.event import Wait
from hearsay.histories.op import ProcessId
from hearsay.live.events import EventWatch
from hearsay.nemesis.clocks.clocks import Clocks
from hearsay.nemesis.conditions import CLIENTS
from hearsay.nemesis.disks.disks import Disks
from hearsay.nemesis.fault import Fault
from hearsay.nemesis.links.links import Links
from hearsay.nemesis.links.maelstrom.network import Stations
from hearsay.nemesis.links.network import Network, NodeViews, Proxies
from hearsay.nemesis.links.switch.hosts import Hosts
from hearsay.nemesis.operator import Operator
from hearsay.nemesis.parts import Parts
from hearsay.nemesis.supervisor.supervisor import Supervisors
from hearsay.system_under_test.definition import nodes_by_role
from hearsay.system_under_test.hosts.host import HARNESS
from hearsay.system_under_test.maelstrom_network import MaelstromNetwork
from hearsay.system_under_test.node import OUTPUT
from hearsay.system_under_test.nodes.logs import LogFollower, LogWatch
from hearsay.system_under_test.nodes.nodes import POLL_INTERVAL_S, Nodes
from hearsay.system_under_test.nodes.polling import Polling
from hearsay.system_under_test.processes.errors import ProcessFailed, SideEffect
from hearsay.system_under_test.system import Settling, System, knows_leader, overrides
from hearsay.system_under_test.user_code.client import Connections, OperationClient, RoutedClient
from hearsay.system_under_test.user_code.guarded import GuardedSystem
from hearsay.system_under_test.user_code.threads import logging_to
from hearsay.workloads.client_options import Contact

LOOK_INTERVAL_S: Final = 0.25
"""The seconds between two checks of which node leads, and of the nodes' logs and sockets."""

STRANDED_MAX_S: Final = 6.0
"""The seconds for which no node of a healed cluster may be ready before it is bootstrapped anew."""

SURVIVORS_MAX_S: Final = 4.0
"""The seconds that the others get to recover if a node is dead for good."""

PATIENCE_FACTOR: Final = 2
"""A restart or a recovery may always take this many times as long as the first start did."""


class LiveSystem:
    """A ``System`` with the harness on every link.  Its nodes run inside ``async with``.

    Attributes:
        parts: What faults act on.
        harness: The host from which all nodes can be reached, if there are hosts.
        on_alarm: Gets the node, the line and the pattern of each alarm in a log.
    """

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
            messages: The file for the record of all messages, if they pass a router.

        Raises:
            BadInput: Clients must follow the leader, but the system cannot name its leader.
        """
        self._contact = Contact.PINNED if system.clients.smart else contact
        if self._contact is Contact.LEADER and not knows_leader(system):
            raise BadInput(
                f"--option clients=leader: {type(system).__name__} has no method leader(); add one"
            )
        self.names: Final = tuple(NodeId(f"n{number}") for number in range(nodes))
        self.on_alarm: Callable[[str, str, str], None] | None = None
        self._directory = directory
        self._clock = clock = clock or RunClock()
        network: Network
        if isinstance(routed := system.messages, MaelstromNetwork):
            network = Stations(routed, self.names, workload, rng, clock=clock, record=messages)
        elif system.network == "hosts":
            network = Hosts(self.names, system.ports, rng)
        else:
            network = Proxies(system, self.names, rng, self._processes)
        self._network = network
        self._views = NodeViews(network, system, self.names, directory, workload)
        self.harness: Final = network.host(HARNESS)
        self.guarded: Final = GuardedSystem(system, self.harness, network.host(CLIENTS))
        self.polling: Final = Polling(self.guarded, clock.now)
        self.nodes: Final = Nodes(self.guarded, self.polling, network.host, self._views.of_node)
        self.logs: Final = LogFollower({name: directory / name / OUTPUT for name in self.names})
        self.events: Final = EventWatch(directory, self.logs, self.nodes.leader, self.nodes.runs)
        self.nodes.on_start = self.events.started
        self._alarms = LogWatch(self.logs, system.logs.alarms)
        self._attach(faults, rng)
        self._unfinished: dict[int, list[Connections]] = {n: [] for n in range(nodes)}
        """The connections that closed clients were still making, by their contact node."""
        self._leader: str | None = None
        self._is_stranded: Callable[[], bool] | None = None
        self._was_rescued = False
        self._watching: list[asyncio.Task[None]] = []
        self._logging = ExitStack()

    def _processes(self) -> dict[str, int]:
        return self.nodes.processes()  # The proxies are made before the nodes.

    def proxy_ports(self) -> dict[int, str]:
        """Return the node to which each port of a proxy leads."""
        return self._network.links.targets() if isinstance(self._network, Proxies) else {}

    def _attach(self, faults: Collection[Fault], rng: random.Random) -> None:
        nodes, system = self.nodes, self.guarded.system
        self._links = Links(self._network.links, nodes)
        self._operator = operator = Operator(nodes)
        self.disks = Disks(
            nodes, faults, rng, logs=self.logs, alarms=self._alarms, removed=operator.removed
        )
        clocks = Clocks(self.names, faults)
        self._supervisors = Supervisors(self.disks.handlers, clocks.handlers)
        stations = [self._network] if isinstance(self._network, Stations) else []
        nodes.attachments = (operator, self.disks, self._supervisors, *stations)
        roles = nodes_by_role(system)
        self._contacts = [node for role in system.clients.roles for node in roles[role]]
        self.parts = Parts(
            names=self.names,
            nodes=nodes,
            links=self._links,
            disks=self.disks,
            clocks=clocks,
            members=operator,
            own=operator,
            roles=roles,
            names_leaders=knows_leader(system),
        )

    # --- beginning and end -----------------------------------------------------

    async def __aenter__(self) -> Self:
        try:
            self._logging.enter_context(logging_to(self._directory / "drivers.log"))
            self.guarded.open()
            await self._start_first()
            await self.guarded.setup(self.nodes.all)
            await self.disks.begin()
            for look in (self._report_alarms, self._links.look, self.disks.catch_up):
                self._watch(look)
            if self._contact is Contact.LEADER:
                self._watch(self.follow_leader)
        except BaseException as error:  # Even if cancelled: no process may outlive a failed start.
            excuse = self.excuse(*self.names) if isinstance(error, ProcessFailed) else ""
            await self.__aexit__()
            if excuse:
                raise SideEffect(f"{error}\n{excuse}") from error
            raise
        return self

    async def _start_first(self) -> None:
        """Start all nodes, wait until they are ready, and learn how long that takes here."""
        nodes = self.nodes
        began = self._clock.now()
        await nodes.add([self._views.planned(name) for name in self.names])
        # The proxies lead to these ports even while a node is down.  A node that starts may look
        # for itself at its advertised address at once, long before we see that it listens.
        for node in nodes.all:
            self._network.plug_in(node)
        await nodes.start(*self.names)
        ready_max_s = 2 * self.guarded.system.start_timeout_s
        await all_of(nodes.wait_for(name, nodes.unready, ready_max_s) for name in self.names)
        nodes.patience_s = PATIENCE_FACTOR * round((self._clock.now() - began) / 1e9)
        nodes.is_set_up = True

    async def __aexit__(self, *_: object) -> None:
        self.events.close()
        for task in self._watching:
            task.cancel()
        await self.polling.close()
        await self.disks.disarm()
        await self.nodes.stop_starting()
        left = itertools.chain.from_iterable(self._unfinished.values())
        await all_of(client.close() for connections in left for client in connections.values())
        if self.nodes.is_set_up:
            await self._links.heal()
            await self._operator.close()
            await self.guarded.teardown(self.nodes.all)
        try:
            await self.nodes.close()
        finally:
            self._supervisors.close()
            self.disks.close()
            await self.guarded.close()
            self._logging.close()
            self.release_ports()

    def release_ports(self) -> None:
        """Close the ports, which are held even if the nodes never start; this may be repeated."""
        self._network.close()

    # --- clients ---------------------------------------------------------------

    def client(self, process: ProcessId, contact: int) -> OperationClient:
        """Return a client that reaches the nodes through the network.

        By default it sends all calls to node number ``contact``. With ``clients=roaming`` it asks
        all nodes in turn, and with ``clients=leader`` it asks the leader if one is known.
        """
        nodes = self._views.of_client(process, self.nodes.all)
        serves = nodes.__contains__ if self.guarded.system.clients.smart else self.nodes.serves
        choose = self._chooser(self._contacts or self.names, contact)
        return RoutedClient(self.guarded, nodes, serves, choose, self._unfinished[contact])

    def _chooser(self, nodes: Sequence[str], contact: int) -> Callable[[], str]:
        """Return a function that names one of ``nodes`` for each call of a client."""

        def present(node: str) -> str:
            if node not in (absent := self._absent()):
                return node
            return next((other for other in nodes if other not in absent), node)

        first = contact % len(nodes)
        match self._contact:
            case Contact.PINNED if self.guarded.system.clients.smart:
                # It stays if its node is lost: a second client would start its session over.
                only = present(nodes[first])
                return lambda: only
            case Contact.PINNED:
                return lambda: present(nodes[first])
            case Contact.ROAMING:
                turns = itertools.cycle((*nodes[first:], *nodes[:first]))
                return lambda: present(next(turns))
            case Contact.LEADER:
                return lambda: present(self._leader or nodes[first])
            case _:
                assert_never(self._contact)

    async def follow_leader(self) -> None:
        """Send clients to the leader from now on, if it is known and serves clients."""
        if (leader := await self.nodes.leader()) in (self._contacts or self.names):
            self._leader = leader

    # --- being ready -----------------------------------------------------------

    def excuse(self, *nodes: NodeId) -> str:
        """Say why Hearsay itself may have caused the present trouble of ``nodes``; mostly ""."""
        excuses = (self._supervisors.excuse(node) or self.disks.excuse(node) for node in nodes)
        return next(filter(None, excuses), "")

    def overload(self) -> str:
        """Say how Hearsay itself slows the nodes down, which excuses delay but no death; or ""."""
        return self._supervisors.overload()

    def _absent(self) -> Collection[str]:
        """Return the nodes that are down for good."""
        dead = self.nodes.dead_for_good()
        return {*self.disks.absent, *dead} if dead else self.disks.absent

    def is_lost(self) -> bool:
        """Return whether the nodes that are down for good leave no majority, or none to ask."""
        rest = set(self.names).difference(self._absent())
        return 2 * len(rest) <= len(self.names) or rest.isdisjoint(self._contacts or self.names)

    def is_asleep(self) -> bool:
        """Return whether all nodes that clients may ask are down or paused."""
        return not any(map(self.nodes.is_awake, self._contacts or self.names))

    async def unreachable(self) -> str | None:
        """Say why some nodes are not in touch, or return ``None`` if all are."""
        try:
            if overrides(self.guarded.system, "bootstrap") and not self._was_rescued:
                await self._rescue()
            return (await self._settling()).disconnected
        except UserCodeFailed as error:
            return str(error)

    async def _rescue(self) -> None:
        """Restart a healed cluster in which no node gets ready, so that it is bootstrapped.

        It may need that although some node ran all the time: one that was only waiting to join.
        """
        if None in await asyncio.gather(*map(self.nodes.unready, self.names)):
            self._is_stranded = None
        elif self._is_stranded is None:
            self._is_stranded = loop_deadline(max(STRANDED_MAX_S, self.nodes.patience_s / 4))
        elif self._is_stranded():
            self._was_rescued = True
            await self.nodes.kill(*self.names)
            await self.nodes.start(*self.names)

    async def _settling(self) -> Settling:
        """Say which node is not ready, or else return the answer of ``System.unsettled``.

        Raises:
            UserCodeFailed: The method timed out or has a bug.
        """
        present = [name for name in self.names if name not in self._absent()]
        for name in present:
            problem = await self.nodes.unready(name)
            if problem is None and self.disks.is_on_trial(name):
                problem = "it is starting with damaged files"
            if problem is not None:
                return Settling(reason=f"{name}: {problem}", disconnected=f"{name}: {problem}")
        if not present:
            return Settling()
        return await self.guarded.unsettled(tuple(self.nodes[name] for name in present))

    async def settle(self, seconds: float) -> Settling:
        """Wait for at most ``seconds`` until the system is at rest, and say how it is then."""
        over, is_late_for_survivors = loop_deadline(seconds), loop_deadline(SURVIVORS_MAX_S)
        while True:
            is_untold = is_over = False
            try:
                state = await self._settling()
            except UserCodeFailed as error:
                state = Settling(reason=str(error))
                is_untold = True
            self.nodes.require_no_early_death()
            await self._report_alarms()
            dead = self.nodes.dead_for_good()
            if lagging := self._lagging():
                reasons = (state.reason, *(f"{it.node} {it.reason}" for it in lagging))
                state = Settling(reason="; ".join(filter(None, reasons)), waits=tuple(lagging))
            elif dead:
                is_over = state.reason is None or self.is_lost() or is_late_for_survivors()
                state = Settling(reason=f"{', '.join(dead)} died for good", waits=state.waits)
                is_untold = False
            if state.reason is None:
                if down := ", ".join(sorted(self.disks.absent)):
                    return Settling(summary=f"left down with damaged files: {down}")
                how = ", after a restart of all nodes and a bootstrap" if self._was_rescued else ""
                return replace(state, summary=state.summary + how, waits=())
            if is_over or over() or self.guarded.wrong is not None:
                if is_untold:  # The user's code failed, so the system is not to blame.
                    self.guarded.blame(state.reason)
                return state
            await pause(POLL_INTERVAL_S)

    def _lagging(self) -> list[Wait]:
        """Return the members that are behind, unless a death has left them without a leader."""
        leader = self.polling.leader()
        if self.nodes.dead_for_good() and (leader is None or self.is_lost()):
            return []
        members = set(self.names).difference(self._absent(), self._operator.removed)
        return self.polling.lag.lagging(members, leader)

    # --- watching --------------------------------------------------------------

    def _watch(self, look: Callable[[], Coroutine[Any, Any, None]]) -> None:
        """Call ``look`` again and again, as long as the nodes run."""

        async def watch() -> None:
            while True:
                await look()
                await pause(LOOK_INTERVAL_S)

        self._watching.append(in_background(watch()))

    async def _report_alarms(self) -> None:
        for node in self.names:
            self.disks.skip_explained_alarms(node)
        if self.on_alarm is not None:  # Before the run begins, alarms cannot be journaled.
            for alarm in self._alarms.look():
                self.on_alarm(alarm.node, alarm.line, alarm.pattern)
