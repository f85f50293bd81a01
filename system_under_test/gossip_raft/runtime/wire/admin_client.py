"""An administrator's client: find the leader, ask it for one change, and report what happened."""

from __future__ import annotations

import asyncio
import itertools
from collections.abc import Mapping
from typing import Final, Self

from hearsay.base.names import NodeId
from hearsay.base.units import Nanos
from hearsay.system_under_test.gossip_raft.core.messages import (
    AdminRequest,
    Body,
    GetStatus,
    Lost,
    Message,
    NotLeader,
    Results,
    Status,
    Unavailable,
)
from hearsay.system_under_test.gossip_raft.core.types import RequestId, Term
from hearsay.system_under_test.gossip_raft.runtime.clock import sleep_for
from hearsay.system_under_test.gossip_raft.runtime.errors import CodecError, NoAnswer, NotConnected
from hearsay.system_under_test.gossip_raft.runtime.wire.client import Connections
from hearsay.system_under_test.gossip_raft.runtime.wire.rpc import GrpcTransport, Transport

ADMIN_CLIENT_ID: Final = "administrator"
STATUS_TIMEOUT_S: Final = 0.5
POLL_INTERVAL: Final = Nanos(50_000_000)


class AdminClient:
    """A client for administrators.

    It starts with the nodes in ``addresses`` and learns of the others from their status. Use it
    with ``async with``, which closes its connections.
    """

    def __init__(
        self, addresses: Mapping[NodeId, str], cluster: str, transport: Transport = GrpcTransport()
    ) -> None:
        self._cluster = cluster
        self._connections = Connections(addresses, cluster, transport)
        self._requests = itertools.count(1)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._connections.close()

    async def request(
        self, request: AdminRequest, timeout_s: float
    ) -> Results | Unavailable | Lost:
        """Ask the leader for a change; return its answer, or ``Lost`` if none came in time.

        Raises:
            NotConnected: No leader was found in time; nothing was asked.
        """
        was_sent = False
        try:
            async with asyncio.timeout(timeout_s):
                while True:
                    leader, _ = await self.wait_for_leader()
                    was_sent = True
                    answer = await self._request(leader, request, timeout_s)
                    if isinstance(answer, Results | Unavailable | Lost):
                        return answer
                    assert isinstance(answer, NotLeader | None), answer
                    if answer is None:
                        return Lost(f"{leader} did not answer")
                    # The node no longer leads, and has done nothing, so look for the leader again.
                    was_sent = False
        except TimeoutError as error:
            if was_sent:
                return Lost("the leader did not answer in time")
            raise NotConnected(f"no leader of {self._cluster} was found in time") from error

    async def wait_for_leader(self) -> tuple[NodeId, Status]:
        """Wait until a node leads; return it and its status."""
        while True:
            nodes = self._connections.nodes
            answers = await asyncio.gather(
                *(self._request(node, GetStatus(), STATUS_TIMEOUT_S) for node in nodes)
            )
            statuses = {
                node: answer
                for node, answer in zip(nodes, answers, strict=True)
                if isinstance(answer, Status)
            }
            for status in statuses.values():
                await self._connections.update_addresses(status.membership.addresses)

            leading = [
                (status.term, node) for node, status in statuses.items() if status.role == "leader"
            ]
            if leading:
                _, node = max(leading)
                return node, statuses[node]
            await sleep_for(POLL_INTERVAL)

    async def _request(self, node: NodeId, body: Body, timeout_s: float) -> Body | None:
        """Ask ``node``; return its answer, or ``None`` if none came."""
        message = Message(ADMIN_CLIENT_ID, node, RequestId(next(self._requests)), Term(0), (), body)
        try:
            return (await self._connections.request(message, timeout_s)).body
        except NotConnected, NoAnswer, CodecError:
            return None
