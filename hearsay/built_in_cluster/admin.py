"""Observe and administer the nodes of a live cluster, directly and not through the proxies."""

from __future__ import annotations

import asyncio
import itertools
from collections.abc import Mapping, Sequence
from typing import Final

from hearsay.base.names import NodeId
from hearsay.base.units import SECOND, Nanos
from hearsay.nemesis.evidence import Evidence
from hearsay.system_under_test.gossip_raft.core.client_session import (
    CallAnswered,
    Execute,
    SessionTimeouts,
)
from hearsay.system_under_test.gossip_raft.core.config import PAYLOAD_BYTES_MAX
from hearsay.system_under_test.gossip_raft.core.log.membership import (
    non_members,
    quorum_loss_reason,
)
from hearsay.system_under_test.gossip_raft.core.messages import (
    AdminRequest,
    GetStatus,
    Message,
    Results,
    Status,
)
from hearsay.system_under_test.gossip_raft.core.types import ClientId, Delete, Put, RequestId, Term
from hearsay.system_under_test.gossip_raft.runtime.errors import CodecError, NoAnswer, NotConnected
from hearsay.system_under_test.gossip_raft.runtime.wire.admin_client import AdminClient
from hearsay.system_under_test.gossip_raft.runtime.wire.client import Connections, GrpcClient

# A node that takes longer for each sort of request counts as not answering.  All are guesses.
STATUS_TIMEOUT_S: Final = 0.5
ADMINISTRATION_TIMEOUT_S: Final = 5.0
HUGE_REQUEST_TIMEOUT: Final = Nanos(3 * SECOND)
"""The request must end within the time that Hearsay gives to ``System.unsettled``."""


class ClusterAdmin:
    """The harness's own connections to the nodes, which listen at ``addresses``."""

    def __init__(self, addresses: Mapping[NodeId, str], cluster: str) -> None:
        self._addresses = addresses
        self._cluster = cluster
        self._connections = {
            node: Connections({node: address}, cluster) for node, address in addresses.items()
        }
        self._requests = itertools.count(1)

    async def statuses(self) -> dict[NodeId, Status]:
        """Return the status of every node that answers."""
        answers = await asyncio.gather(*map(self._status, self._addresses))
        by_node = zip(self._addresses, answers, strict=True)
        return {node: status for node, status in by_node if status is not None}

    async def unsafe_loss_reason(self, node: NodeId, *, stays_member: bool) -> str | None:
        """Return why ``node`` must not be wiped or removed from the cluster; ``None`` if it may.

        No cluster survives the loss of a majority. Pass ``stays_member=True`` if the node would
        only lose its disk, and ``False`` if it would be removed from the cluster.
        """
        statuses = await self.statuses()
        healthy = [other for other, status in statuses.items() if _has_all_data(other, status)]
        memberships = [status.membership for status in statuses.values()]
        return quorum_loss_reason(node, memberships, healthy, stays_member=stays_member)

    async def non_members(self, nodes: Sequence[NodeId]) -> tuple[NodeId, ...] | None:
        """Return which of ``nodes`` are not members; ``None`` if nobody can tell yet."""
        statuses = (await self.statuses()).values()
        # Without a leader, all who answer may have missed a removal, or lost it with their disks.
        has_leader = any(status.role == "leader" for status in statuses)
        return non_members(nodes, statuses) if has_leader else None

    async def administer(self, request: AdminRequest, success: str) -> Evidence:
        """Send ``request`` to the leader; report the text ``success`` if it succeeds."""
        async with AdminClient(self._addresses, self._cluster) as administrator:
            try:
                answer = await administrator.request(request, ADMINISTRATION_TIMEOUT_S)
            except NotConnected as error:
                return Evidence(str(error), effect=False)
        if isinstance(answer, Results):
            return Evidence(success, effect=True)
        return Evidence(answer.reason, effect=False)

    async def send_huge_request(self) -> str | None:
        """Make a write of nearly the largest size that nodes accept; return why it failed, if so.

        No workload's calls come near the limits of gRPC's messages. The write leaves no value.
        """
        commands = (Put("largest", "x" * (PAYLOAD_BYTES_MAX - 1_000)), Delete("largest"))
        client = GrpcClient(
            ClientId(f"harness-{next(self._requests)}"),
            Connections(self._addresses, self._cluster),
            min(self._addresses),
            SessionTimeouts(attempt=HUGE_REQUEST_TIMEOUT, operation=HUGE_REQUEST_TIMEOUT),
        )
        try:
            outcome = await client.call(Execute(commands))
        finally:
            await client.close()
        if isinstance(outcome, CallAnswered):
            return None
        return f"a write of {PAYLOAD_BYTES_MAX // 2**20} MiB does not succeed: {outcome.reason}"

    async def disconnect(self, *nodes: NodeId) -> None:
        """Close the connections to ``nodes``; new ones are made when they are needed."""
        for node in nodes:
            await self._connections[node].close()

    async def _status(self, node: NodeId) -> Status | None:
        request = Message(
            "harness", node, RequestId(next(self._requests)), Term(0), (), GetStatus()
        )
        try:
            answer = await self._connections[node].request(request, STATUS_TIMEOUT_S)
        except NotConnected, NoAnswer, CodecError:
            return None
        return answer.body if isinstance(answer.body, Status) else None


def _has_all_data(node: NodeId, status: Status) -> bool:
    """Return whether ``status`` proves that ``node`` is not recovering from a lost disk.

    A node answers only between its disk writes, so a recovery that it reports as over stays over.
    """
    own_record = next((record for record in status.records if record.node == node), None)
    if own_record is None:
        # A node makes its record when it first gossips. If n2 was wiped and has just restarted,
        # it may answer before that, and its status does not yet show the loss.
        return False
    return not own_record.recovering
