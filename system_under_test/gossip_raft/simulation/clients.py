"""The real clients, gateway and administrator of a simulated cluster, in one process."""

from __future__ import annotations

import random
from collections.abc import AsyncIterator, Coroutine
from contextlib import asynccontextmanager
from typing import Any, Final

from hearsay.base.names import NodeId
from hearsay.base.tasks import spawn
from hearsay.base.units import MS, Nanos
from hearsay.system_under_test.gossip_raft.core.client_session import (
    CallAnswered,
    CallOutcome,
    CallRefused,
    ClientPolicy,
    Execute,
    Request,
    Retries,
    SessionTimeouts,
)
from hearsay.system_under_test.gossip_raft.core.messages import (
    AdminRequest,
    LogEntries,
    Lost,
    ReadLog,
    Results,
    Unavailable,
)
from hearsay.system_under_test.gossip_raft.core.types import (
    ClientId,
    Compacted,
    Entry,
    LogIndex,
    Put,
    Raw,
    Term,
)
from hearsay.system_under_test.gossip_raft.runtime.clock import sleep_for
from hearsay.system_under_test.gossip_raft.runtime.errors import NotConnected
from hearsay.system_under_test.gossip_raft.runtime.gateway.service import GatewayService
from hearsay.system_under_test.gossip_raft.runtime.wire.admin_client import (
    ADMIN_CLIENT_ID,
    AdminClient,
)
from hearsay.system_under_test.gossip_raft.runtime.wire.client import Connections, GrpcClient
from hearsay.system_under_test.gossip_raft.simulation.audits.clients import ClientAuditor
from hearsay.system_under_test.gossip_raft.simulation.clock import SimulatedClock
from hearsay.system_under_test.gossip_raft.simulation.loop import new_loop
from hearsay.system_under_test.gossip_raft.simulation.process import World
from hearsay.system_under_test.gossip_raft.simulation.scheduler import StopFlag
from hearsay.system_under_test.gossip_raft.simulation.transport import SimulatedTransport

# The times and shares of this module are guesses.
ADMIN_TIMEOUT_S: Final = 5.0
"""How long the administrator looks for a leader and waits for its answer."""
GATEWAY_ADDRESS: Final = "127.0.0.1:8000"
GATEWAY_LATENCY: Final = Nanos(MS)
"""The time of HTTP. Without it, a client could be refused again and again at the same instant."""
GATEWAY_RESTART_PROBABILITY: Final = 0.05
"""The probability that the gateway is restarted when it falls idle."""

PADDED_SHARE: Final = 0.1
"""The share of the writes that are padded, if the run has large entries."""
PADDING_KEYS: Final = 3
"""The padding is stored under so many keys, which makes snapshots large, too."""


class Clients:
    """The process in which all clients run. No fault hits it, and its clock is right.

    The administrator's requests bypass all link faults, as in a live run.
    """

    def __init__(self, world: World, rng: random.Random) -> None:
        self.loop: Final = new_loop(world.scheduler, SimulatedClock(world.scheduler))
        self.names: Final[list[ClientId]] = []
        """The clients that are not closed, the oldest first."""
        self._world = world
        self.auditor: Final = ClientAuditor(world.auditor)
        self._rng = rng
        self._gateway: GatewayService | None = None
        self._gateway_users = 0
        configuration = world.configuration
        self._administrator = AdminClient(
            configuration.addresses, configuration.cluster, self._transport(ADMIN_CLIENT_ID)
        )

    def connect(
        self,
        name: ClientId,
        contact: NodeId,
        timeouts: SessionTimeouts,
        policy: ClientPolicy,
        *,
        through_gateway: bool,
    ) -> SimulatedClient:
        """Return a client that first tries the node ``contact``, or else one of the gateway."""
        world = self._world
        self.names.append(name)
        if through_gateway:
            return SimulatedClient(self, name, timeouts, direct_client=None, may_resend=True)
        with self.loop.running():
            connections = Connections(
                world.configuration.addresses, world.configuration.cluster, self._transport(name)
            )
            client = GrpcClient(name, connections, contact, timeouts, policy=policy)
        may_resend = policy.retries is not Retries.NONE
        return SimulatedClient(self, name, timeouts, direct_client=client, may_resend=may_resend)

    def administer(self, request: AdminRequest) -> Results | Unavailable | Lost:
        """Ask the leader for a change, and run the simulation until it has answered or not."""
        try:
            return self.run(self._administrator.request(request, ADMIN_TIMEOUT_S))
        except NotConnected:
            return Lost("no leader was found in time, so the change was not made")

    def run[Result](self, coroutine: Coroutine[Any, Any, Result]) -> Result:
        """Run the simulation until ``coroutine`` has ended on ``loop``; return its result."""
        done = StopFlag()
        task = self.loop.create_task(coroutine)
        # This also runs a first turn of the loop, which starts the task.
        self.loop.submit(task.add_done_callback, lambda _: done.set())
        self._world.scheduler.run(done)
        result: Result = task.result()
        return result

    def sample_padding(self) -> Put | None:
        """Return a large command to add to a write, now and then; no workload reads its key."""
        size_bytes = self._world.padding_bytes
        if not size_bytes or self._rng.random() >= PADDED_SHARE:
            return None
        return Put(f"padding-{self._rng.randrange(PADDING_KEYS)}", "x" * size_bytes)

    def disconnect(self, name: ClientId) -> None:
        self.names.remove(name)
        self._world.switchboard.network.forget(name)

    @asynccontextmanager
    async def gateway(self, timeouts: SessionTimeouts) -> AsyncIterator[GatewayService]:
        """Lend the gateway for one request, and start it unless it runs."""
        world = self._world
        if (gateway := self._gateway) is None:
            transport = self._transport(GATEWAY_ADDRESS)
            gateway = self._gateway = GatewayService(
                world.configuration, timeouts, transport, world.limits, self._rng
            )
            await gateway.start(ack_address=GATEWAY_ADDRESS)
        self._gateway_users += 1
        try:
            yield gateway
        finally:
            self._gateway_users -= 1
        if not self._gateway_users and self._rng.random() < GATEWAY_RESTART_PROBABILITY:
            self._gateway = None
            spawn(gateway.close())

    def _transport(self, name: str) -> SimulatedTransport:
        return SimulatedTransport(
            name,
            switchboard=self._world.switchboard,
            loop=self.loop,
            observer=self.auditor,
            round_trip=self._world.round_trip,
        )


class SimulatedClient:
    """A client whose operations are audited; without a ``direct_client``, it uses the gateway."""

    def __init__(
        self,
        clients: Clients,
        name: ClientId,
        timeouts: SessionTimeouts,
        *,
        direct_client: GrpcClient | None,
        may_resend: bool,
    ) -> None:
        self._clients = clients
        self._name = name
        self._direct_client = direct_client
        self._has_time_to_send = timeouts.operation >= timeouts.send_margin
        """False if the time-out is so short that the session refuses calls without sending."""
        self._timeouts = timeouts
        self._may_resend = may_resend

    @property
    def last_target(self) -> None:
        """Return ``None``: for a call without an answer, a replay shows all nodes that got it."""

    async def call(self, request: Request) -> CallOutcome:
        if not isinstance(request, Execute):
            return await self._send(request)
        padding = self._clients.sample_padding()
        if padding is None:
            return await self._send(request)

        # Send the padding as a last command, and hide its result from the caller.
        outcome = await self._send(Execute((*request.commands, padding)))
        if isinstance(outcome, CallAnswered) and isinstance(reply := outcome.reply, Results):
            return CallAnswered(Results(reply.position, reply.results[:-1]), outcome.node)
        return outcome

    async def _send(self, request: Request) -> CallOutcome:
        if self._direct_client is not None:
            return await self._call(self._direct_client, request)
        await sleep_for(GATEWAY_LATENCY)
        async with self._clients.gateway(self._timeouts) as gateway:
            return await self._call(gateway, request)

    async def _call(self, carrier: GrpcClient | GatewayService, request: Request) -> CallOutcome:
        auditor = self._clients.auditor
        auditor.on_begin(
            self._name, request, may_resend=self._may_resend, has_time=self._has_time_to_send
        )
        outcome = None
        try:
            if isinstance(carrier, GrpcClient):
                outcome = await carrier.call(request)
            elif isinstance(request, ReadLog):
                outcome = await _read_log(carrier)
            else:
                outcome = await carrier.execute(request)
        finally:
            if self._clients.loop.is_alive:
                auditor.on_end(request, outcome)
        return outcome

    async def close(self) -> None:
        self._clients.disconnect(self._name)
        if self._direct_client is not None:
            await self._direct_client.close()


async def _read_log(gateway: GatewayService) -> CallOutcome:
    """Read the raw log through the gateway, and return it as if it were one entry."""
    raw = await gateway.log()
    if raw is None:
        return CallRefused("no node answers")
    # The gateway returns only texts, without terms or indexes, so this stands for both.
    nowhere = LogIndex(0)
    entry = Entry(Term(0), nowhere, None, tuple(map(Raw, raw.texts)))
    return CallAnswered(LogEntries((entry,), nowhere, Compacted(nowhere, raw.dropped_count)))
