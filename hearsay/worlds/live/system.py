"""Put the parts of a live run together: the nodes, the means to break them, and their clients."""

from __future__ import annotations

import asyncio
import itertools
import os
import random
from collections.abc import Callable, Collection, Coroutine, Iterable, Iterator, Mapping
from contextlib import ExitStack
from pathlib import Path
from typing import Any, Final, Self

from hearsay.base.errors import EnvironmentFailure
from hearsay.base.names import NodeId
from hearsay.base.operating_system import cpu_count
from hearsay.base.tasks import spawn, wait_all
from hearsay.base.units import SECOND, Nanos
from hearsay.base.wall_clock import RunClock, monotonic_ns, pause
from hearsay.checker.inconclusive.failover import NEVER_ELECTED
from hearsay.histories.calls.call import Ok, Outcome
from hearsay.histories.cluster.event import Interference, InterferenceKind, Note
from hearsay.histories.cluster.poll import NodePoll
from hearsay.histories.cluster.resources import Resource, resource_of
from hearsay.histories.cluster.roles import Roles
from hearsay.histories.op import FOREVER, ProcessId
from hearsay.nemesis.clocks.clocks import Clocks
from hearsay.nemesis.conditions import CLIENTS
from hearsay.nemesis.controls import Controls
from hearsay.nemesis.disks.disks import Disks
from hearsay.nemesis.faults.disk import CrashTorn, DiskReadOnly
from hearsay.nemesis.faults.fault import Fault, kind_of
from hearsay.nemesis.faults.process import CrashAt
from hearsay.nemesis.injection.operator import Operator
from hearsay.nemesis.links.links import Links
from hearsay.nemesis.links.maelstrom.network import StdioNetwork
from hearsay.nemesis.links.network import Network, NodeViews, ProxyNetwork
from hearsay.nemesis.links.switch.hosts import HostNetwork
from hearsay.nemesis.supervisor.supervisor import Supervisors
from hearsay.store.full_disk import DiskMonitor
from hearsay.system_under_test.interface.addresses import fixed_addresses, uses_hosts
from hearsay.system_under_test.interface.definition import nodes_by_role
from hearsay.system_under_test.interface.maelstrom_network import MaelstromNetwork
from hearsay.system_under_test.interface.node_handle import LOG_FILE
from hearsay.system_under_test.interface.system import (
    Settling,
    System,
    declares,
    knows_leader,
    overrides,
)
from hearsay.system_under_test.nodes.hooks import NodeHooks
from hearsay.system_under_test.nodes.logs import AlarmScanner, LogFollower
from hearsay.system_under_test.nodes.nodes import Nodes
from hearsay.system_under_test.nodes.polling import Poller
from hearsay.system_under_test.nodes.run_channel import RunChannel
from hearsay.system_under_test.nodes.user_code.client import Connections, RoutedClient
from hearsay.system_under_test.nodes.user_code.guarded import GuardedSystem
from hearsay.system_under_test.nodes.user_code.threads import logging_to
from hearsay.system_under_test.programs.hosts.host import HARNESS
from hearsay.system_under_test.programs.images.image import Image
from hearsay.system_under_test.programs.processes.errors import HarnessInterference, ProcessFailed
from hearsay.system_under_test.programs.processes.program_files import program_files
from hearsay.system_under_test.programs.processes.tree import cpu_uses, own_cpu_use
from hearsay.workloads.client_options import Contact
from hearsay.workloads.shapes import Answers
from hearsay.worlds.live.monitors.starvation import HEARSAY, Starvation
from hearsay.worlds.live.monitors.trigger_events import TriggerEventWatcher
from hearsay.worlds.live.routing import ClientRouter, effective_routing
from hearsay.worlds.live.settler import Settler

# The times and factors of this module are guesses.
WATCH_INTERVAL_S: Final = 0.25
"""The seconds between two checks of which node leads, and of the nodes' logs and sockets."""

RESTART_TIMEOUT_FACTOR: Final = 2
"""Without a declared limit, the first start may take this many times the default one, and a restart
this many times as long as the first start did."""


class LiveSystem:
    """A ``System`` with the harness on every link.  Its nodes run inside ``async with``.

    Attributes:
        controls: What faults act on.
        harness_host: The host from which all nodes can be reached, if there are hosts.
        channel: Tells the run what happens at the nodes.
        clients_keep_to_their_node: False if clients look for a node that serves them (smart
            clients, clients=leader).  An answer then does not show that their own node serves.
    """

    def __init__(
        self,
        system: System,
        nodes: int,
        directory: Path,
        rng: random.Random,
        *,
        routing: Contact = Contact.PINNED,
        workload: str = "",
        clock: RunClock | None = None,
        faults: Collection[Fault] = (),
        messages: Path = Path(os.devnull),
        images: Mapping[str, Image] | None = None,
        system_directory: Path | None = None,
        shapes: Answers | None = None,
        connect_client: Callable[..., Any] | None = None,
        time_scale: float = 1.0,
        on_poll: Callable[[NodePoll], None] = lambda _: None,
        next_fault_ns: Callable[[], int] = lambda: FOREVER,
        cut_off: Callable[[], Collection[str]] = tuple,
    ) -> None:
        """Make the network, without starting anything.

        Args:
            system: The user's description of the system.
            nodes: The number of nodes.
            directory: Gets one directory for each node; an absolute path, which may be a link.
            rng: Makes the random choices of link delays and file damage.
            routing: The policy by which clients choose a node: pinned, roaming, or the leader.
            workload: The name of the run's workload, for the user's code.
            clock: The run's clock, which stamps the polls.
            faults: Those that may be injected. Some need means that are set up before nodes start.
            messages: The file for the record of all messages, if they pass a router.
            images: The unpacked ``System.images``.
            system_directory: The directory of the system file; by default the current one.
            shapes, connect_client: See ``GuardedSystem``.
            time_scale: See ``Operator``.
            on_poll, next_fault_ns: See ``Poller``.
            cut_off: Returns ``Driver.cut_off``, for the clients that follow the leader.

        Raises:
            BadInput: Clients must follow the leader, but the system cannot name its leader.
        """
        self._routing = effective_routing(system, routing)
        self.clients_keep_to_their_node: Final = (
            not system.clients.smart and routing is not Contact.LEADER
        )
        self.names: Final = tuple(NodeId(f"n{number}") for number in range(nodes))
        self.channel: Final = RunChannel()
        self._directory = directory.resolve()
        self._clock = clock or RunClock()

        self._network = network = self._make_network(system, workload, rng, messages)
        self._views = NodeViews(
            network,
            system,
            self.names,
            directory,
            workload,
            images=images or {},
            system_directory=system_directory or Path.cwd(),
        )
        self.harness_host: Final = network.host(HARNESS)
        self.assertions = self._views.assertions

        self.guarded: Final = GuardedSystem(
            system,
            self.harness_host,
            network.host(CLIENTS),
            shapes=shapes,
            connect_client=connect_client,
            on_user_error=self.channel.interrupt,
        )
        self.polling: Final = Poller(
            self.guarded,
            self._clock.now,
            node_count=nodes,
            on_poll=on_poll,
            next_fault_ns=next_fault_ns,
        )
        self.nodes: Final = Nodes(
            self.guarded,
            self.polling,
            network.host,
            self._views.of_node,
            channel=self.channel,
            on_start=self._on_node_start,
            blocks_clients_until_ready=any(
                isinstance(fault, CrashAt | CrashTorn) for fault in faults
            ),
        )

        self.logs: Final = LogFollower({name: directory / name / LOG_FILE for name in self.names})
        self.events: Final = TriggerEventWatcher(
            directory, self.logs, self.nodes.leader, self.nodes.is_running
        )
        self.starvation: Final = Starvation(cpu_count())
        self._alarms = AlarmScanner(self.logs, system.logs.alarms)
        self._make_injectors(faults, rng, time_scale)
        self._targeted_resources = {resource_of(kind_of(fault)) for fault in faults}
        self._has_read_only_faults = any(isinstance(fault, DiskReadOnly) for fault in faults)
        self._settler = Settler(
            self.names,
            self.nodes,
            polling=self.polling,
            disks=self.disks,
            operator=self.operator,
            permanently_down=self.permanently_down,
            lacks_quorum=self.lacks_quorum,
            report_alarms=self._report_alarms,
        )

        roles = nodes_by_role(system)
        in_client_roles = [node for role in system.clients.roles for node in roles[role]]
        self._client_nodes = in_client_roles or self.names
        self._router = ClientRouter(
            self._routing,
            self.nodes,
            self._client_nodes,
            permanently_down=self.permanently_down,
            cut_off=cut_off,
        )
        self._pending_connects: dict[int, list[Connections]] = {n: [] for n in range(nodes)}
        """The connections that closed clients were still making, by their contact node."""
        self._first_clients: dict[ProcessId, RoutedClient] = {}
        self._set_up_ns = 0
        self._disk_monitor = DiskMonitor(directory)
        self._was_disk_full = False
        self._disk_had_room_at = Nanos(0)
        self._watch_tasks: list[asyncio.Task[None]] = []
        self._logging = ExitStack()

    def _make_network(
        self, system: System, workload: str, rng: random.Random, messages: Path
    ) -> Network:
        if isinstance(routed := system.messages, MaelstromNetwork):
            return StdioNetwork(
                routed, self.names, workload, rng, clock=self._clock, messages_path=messages
            )
        if uses_hosts(system):
            fixed = fixed_addresses(system, nodes_by_role(system))
            return HostNetwork(self.names, system.ports, rng, fixed)
        return ProxyNetwork(system, self.names, rng, self._processes)

    def _on_node_start(self, node: NodeId) -> None:
        self.events.on_node_start(node)  # The nodes are made before their watcher.

    def _processes(self) -> dict[str, int]:
        return self.nodes.root_pids()  # The proxies are made before the nodes.

    def proxy_ports(self) -> dict[int, str]:
        """Return the node to which each port of a proxy leads."""
        return self._network.links.targets() if isinstance(self._network, ProxyNetwork) else {}

    def host_addresses(self) -> dict[str, str]:
        """Return the IP address of each node that has a host of its own."""
        if not isinstance(self._network, HostNetwork):
            return {}
        return {node: self._network.ip_address(node) for node in self.names}

    def _make_injectors(
        self, faults: Collection[Fault], rng: random.Random, time_scale: float
    ) -> None:
        nodes, system = self.nodes, self.guarded.system
        self._links = Links(self._network.links, nodes)
        self.operator = operator = Operator(nodes, time_scale=time_scale)
        self.disks = Disks(
            nodes,
            faults,
            rng,
            logs=self.logs,
            alarms=self._alarms,
            removed=operator.removed,
            channel=self.channel,
        )
        self._clocks = clocks = Clocks(self.names, faults)
        self._supervisors = Supervisors(self.disks.handlers, clocks.handlers)

        self.controls = Controls(
            names=self.names,
            nodes=nodes,
            links=self._links,
            disks=self.disks,
            clocks=clocks,
            members=operator,
            versions=nodes,
            custom=operator,
            roles=nodes_by_role(system),
            reports_leader=knows_leader(system),
            is_client_quorum=self._links.is_client_quorum,
        )

    # --- beginning and end -----------------------------------------------------

    async def __aenter__(self) -> Self:
        try:
            self._logging.enter_context(logging_to(self._directory / "drivers.log"))
            self._disk_monitor.start()
            self.guarded.open()
            self._poll_periodically(self._sample_cpu)
            await self._start_cluster()
            await self.nodes.run_setup()
            await self._await_self_restarting_nodes(is_setup_due=False)
            await self.disks.record_baseline()
            self._disk_monitor.measure_need(node.directory for node in self.nodes.all)
            self._set_up_ns = monotonic_ns()
            for poll in (
                self._report_alarms,
                self._links.detect_bypasses,
                self.disks.catch_up,
                self.disks.detect_bypasses,
            ):
                self._poll_periodically(poll)
            if self._routing is Contact.LEADER:
                self._poll_periodically(self.follow_leader)
        except BaseException as error:  # Even if cancelled: no process may outlive a failed start.
            cause = None
            if isinstance(error, ProcessFailed):
                cause = next(self.side_effects(self.names, self._clock.now()), None)
            await self.__aexit__()
            if isinstance(error, ProcessFailed) and (problem := self._disk_monitor.check()):
                raise EnvironmentFailure(f"{problem} ({error})") from error
            if cause is not None:
                raise HarnessInterference(f"{error}\n{cause.description}") from error
            raise
        return self

    async def _start_cluster(self) -> None:
        """Start all nodes, wait until they are ready, and learn how long that takes here."""
        nodes = self.nodes
        began = self._clock.now()
        hooks: list[NodeHooks] = [self.operator, self.disks, self._supervisors]
        if isinstance(self._network, StdioNetwork):
            hooks.append(self._network)
        await nodes.add([self._views.own_view(name) for name in self.names], hooks)

        # The proxies lead to these ports even while a node is down.  A node that starts may look
        # for itself at its advertised address at once, long before we see that it listens.
        for node in nodes.all:
            self._network.attach(node)
        await nodes.start(*self.names)
        await self._await_ready()
        await self._await_self_restarting_nodes(
            is_setup_due=overrides(self.guarded.system, "setup")
        )

        start_s = round((self._clock.now() - began) / 1e9)
        nodes.finish_first_start(restart_timeout_min_s=RESTART_TIMEOUT_FACTOR * start_s)

    async def _await_ready(self) -> None:
        """Wait until all nodes are ready, except those that keep exiting by design."""

        async def not_ready_reason(node: NodeId) -> str | None:
            if node in self.nodes.on_probation():
                return None
            reason = await self.nodes.not_ready_reason(node)
            return reason and self.with_no_leader_hint(reason)

        system = self.guarded.system
        ready_max_s = system.start_timeout_s
        if not declares(system, "start_timeout_s"):
            ready_max_s *= RESTART_TIMEOUT_FACTOR
        await wait_all(
            self.nodes.wait_for(name, not_ready_reason, ready_max_s) for name in self.names
        )

    async def _await_self_restarting_nodes(self, *, is_setup_due: bool) -> None:
        """Wait for the nodes that ``_await_ready`` has left out; see ``Nodes.await_restarts``."""
        if self.nodes.on_probation():
            await self.nodes.await_restarts(is_setup_due=is_setup_due)
            await self._await_ready()

    async def __aexit__(self, *_: object) -> None:
        self.events.close()
        for task in self._watch_tasks:
            task.cancel()
        await self.polling.close()
        await self.disks.disarm()
        await self.nodes.begin_closing()
        pending = itertools.chain.from_iterable(self._pending_connects.values())
        await wait_all(client.close() for connections in pending for client in connections.values())
        await wait_all(client.close() for client in self._first_clients.values())
        await self.guarded.close_programs()
        if self.nodes.has_started_once:
            await self._links.heal()
            await self.operator.close()
            await self.guarded.teardown(self.nodes.all)
        try:
            await self.nodes.close()
        finally:
            self._disk_monitor.close()
            self._supervisors.close()
            self.disks.close()
            self.assertions.close()
            await self.guarded.close()
            self._logging.close()
            self.release_ports()

    def release_ports(self) -> None:
        """Close the ports, which are held even if the nodes never start; this may be repeated."""
        self._network.close()

    # --- clients ---------------------------------------------------------------

    async def connect_first_clients(self, count: int) -> None:
        """Connect the first ``count`` processes, whose clients ``client`` then hands out.

        Otherwise a client that is slow to start would look like a node that ignores calls.

        Raises:
            ProcessFailed: A node has died meanwhile.
        """
        for process in map(ProcessId, range(count)):
            self._first_clients[process] = self.client(process, process % len(self.names))
        await self.connect(self._first_clients.values())
        self.nodes.require_no_early_death()

    async def connect(self, clients: Iterable[RoutedClient]) -> None:
        """Connect ``clients`` before their first calls, which then need no time for that."""
        attempts = [client.connect() for client in clients]
        began_ns = self._clock.now()
        await asyncio.wait(attempts, return_when=asyncio.FIRST_COMPLETED)
        # A standby may never accept its clients, so the others get only about as long again.
        await asyncio.wait(attempts, timeout=(self._clock.now() - began_ns + SECOND // 2) / 1e9)

    def client(self, process: ProcessId, node_index: int) -> RoutedClient:
        """Return a client that reaches the nodes through the network.

        By default it sends all calls to node number ``node_index``. With ``clients=roaming`` it
        asks all nodes in turn, and with ``clients=leader`` it asks the leader if one is known.
        """
        if process in self._first_clients:
            return self._first_clients.pop(process)
        nodes = self._views.of_client(process, self.nodes.all, self.guarded.programs)
        # A smart client is called even while its node is down.
        serves = (lambda _: True) if self.guarded.system.clients.smart else self.nodes.is_serving
        choose = self._router.node_selector(node_index)
        return RoutedClient(self.guarded, nodes, serves, choose, self._pending_connects[node_index])

    def node_of(self, client: RoutedClient, outcome: Outcome) -> str:
        """Return the node that the journal names for the latest call of ``client``; "" if none."""
        # A client that asks all nodes may name n0 while that is cut off.  The others have answered,
        # and their service must not be mistaken for that of a deposed leader.
        if isinstance(outcome, Ok) and self._links.is_cut_off_from_quorum(client.last_node):
            return ""
        return client.last_node

    def set_roaming(self, *, is_allowed: bool) -> None:
        self._router.set_roaming(is_allowed=is_allowed)

    async def follow_leader(self) -> None:
        await self._router.follow_leader()

    # --- interference ----------------------------------------------------------

    def side_effects(
        self, nodes: Collection[NodeId], now: Nanos, *, disk_errors: bool = True
    ) -> Iterator[Interference]:
        """Yield what Hearsay has done to ``nodes`` that may explain their present trouble.

        Injected errors count as such a cause only if ``disk_errors``.
        """
        # A node may fail because its image is read-only.  During the first start, the error says so
        # itself.  And with a read-only fault, we cannot tell which of the two the node has met.
        may_blame_image = self.nodes.has_started_once and not self._has_read_only_faults
        for node in filter(self.names.__contains__, nodes):
            text = (
                self._supervisors.possible_cause(node)
                or (self.disks.possible_cause(node) if disk_errors else "")
                or self.nodes.describe_unclean_upgrade(node)
                or (self.nodes.describe_write_to_image(node) if may_blame_image else "")
            )
            if text:
                kind = InterferenceKind.SIDE_EFFECT
                yield Interference(
                    time=now, kind=kind, since=now, until=now, description=text, node=node
                )

    def shortages(self, now: Nanos) -> Iterator[Interference]:
        """Yield what the nodes lack at present because of Hearsay: time, links, or disk space."""
        since, until = Nanos(max(0, now - SECOND)), Nanos(now + SECOND)
        for kind, text in (
            (InterferenceKind.OVERLOAD, self._supervisors.describe_overload()),
            (InterferenceKind.EXCESS, self._links.describe_excess()),
        ):
            if text:
                yield Interference(time=now, kind=kind, since=since, until=until, description=text)
        if starvation := self.starvation.check(now):
            yield starvation
        yield from self.newly_full_disk(now)

    def newly_full_disk(self, now: Nanos) -> Iterator[Interference]:
        """Yield that the real disk is full, the first time that it is."""
        if self._was_disk_full:  # A node may never get over one failed write.
            return

        if text := self._disk_monitor.check():
            self._was_disk_full = True
            kind, since = InterferenceKind.FULL_DISK, self._disk_had_room_at
            yield Interference(time=now, kind=kind, since=since, until=FOREVER, description=text)
        else:
            self._disk_had_room_at = now

    # --- being ready -----------------------------------------------------------

    def with_no_leader_hint(self, problem: str) -> str:
        """Add to the ``problem`` of a start that no node has led, if the polls show that."""
        evidence = self.polling.no_leader_evidence()
        return f"{problem}; {NEVER_ELECTED} ({evidence})" if evidence else problem

    def permanently_down(self) -> Collection[str]:
        """Return the nodes that are down for good."""
        dead = self.nodes.crashed()
        return {*self.disks.absent, *dead} if dead else self.disks.absent

    def lacks_quorum(self) -> bool:
        """Return whether the system cannot do without the nodes that are down for good."""
        if self.disks.absent and not self.guarded.system.automatic_failover:
            return True  # The node with damaged files may be the primary, and none replaces it.
        roles = Roles.of(self.names, self.guarded.system.roles.values())
        return not roles.has_majority(roles.nodes.difference(self.permanently_down()))

    def are_all_client_nodes_inactive(self) -> bool:
        """Return whether all nodes that clients may ask are down or paused."""
        return not any(map(self.nodes.is_active, self._client_nodes))

    async def probe_connectivity(self) -> str | None:
        """Say why some nodes are not in touch, or return ``None`` if all are."""
        return await self._settler.probe_connectivity()

    async def settle(self, seconds: float) -> Settling:
        """Wait for at most ``seconds`` until the system is at rest, and say how it is then."""
        return await self._settler.settle(seconds)

    # --- watching --------------------------------------------------------------

    def _poll_periodically(self, poll: Callable[[], Coroutine[Any, Any, None]]) -> None:
        """Call ``poll`` again and again, as long as the nodes run."""

        async def watch() -> None:
            while True:
                await poll()
                await pause(WATCH_INTERVAL_S)

        self._watch_tasks.append(spawn(watch()))

    async def _sample_cpu(self) -> None:
        root_pids = self.nodes.root_pids() | self.guarded.programs.root_pids()
        uses = cpu_uses(root_pids) | {HEARSAY: own_cpu_use()}
        self.starvation.record(uses, self._clock.now())

    def usage_notes(self) -> Iterator[Note]:
        """Yield a note on each kind of planned faults that the nodes evaded, and a summary."""
        now = self._clock.now()
        reasons = {
            Resource.FILES: self.disks.describe_bypass(),
            Resource.PEER_LINKS: self._links.describe_bypass(),
        }
        bypassed = {resource: reason for resource, reason in reasons.items() if reason}
        for resource, reason in bypassed.items():
            if resource in self._targeted_resources:
                text = f"faults could not reach the {resource.value}: {reason}"
                yield Note(time=now, text=text, topic="bypass")

        used = self._resources_used()
        names = ", ".join(f"{'' if used[resource] else 'no '}{resource.value}" for resource in used)
        programs = program_files(self.nodes.root_pids().values(), outside=self._directory)
        text = f"the nodes used {names}"
        yield Note(time=now, text=text, used=used, bypassed=bypassed, programs=programs)

    def _resources_used(self) -> dict[Resource, bool]:
        """Return for each resource whether the nodes have used it since they were set up."""
        # ``None`` means that the run could not tell whether a resource was used.
        measured = {
            Resource.FILES: self.disks.has_written,
            Resource.CLOCKS: self._clocks.were_read_since(self._set_up_ns),
        }
        if len(self.names) > 1:
            measured[Resource.PEER_LINKS] = self._links.has_peer_traffic
            if self._links.is_client_quorum():
                measured[Resource.QUORUM_LINKS] = True
        return {resource: is_used for resource, is_used in measured.items() if is_used is not None}

    def report_failed_assertions(self) -> None:
        """Tell the run of the new ones; they are kept until it has begun."""
        if self.channel.has_begun:
            for node, assertion in self.assertions.new_violations():
                self.channel.listener.on_failed_assertion(node, assertion)

    async def _report_alarms(self) -> None:
        self.report_failed_assertions()
        self.logs.catch_up()
        for node in self.names:
            self.disks.skip_explained_alarms(node)
        if self.channel.has_begun:  # Before the run begins, alarms cannot be journaled.
            for alarm in self._alarms.new_alarms():
                self.channel.listener.on_log_alarm(alarm.node, alarm.line, alarm.pattern)
