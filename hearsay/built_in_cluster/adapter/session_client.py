"""Make the calls of a workload to a gossip-Raft cluster, live or simulated."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Protocol

from hearsay.built_in_cluster.adapter.requests import outcome_of, requests_of
from hearsay.histories.calls.call import Call, Outcome
from hearsay.system_under_test.gossip_raft.core.client_session import (
    CallAnswered,
    CallOutcome,
    Request,
)
from hearsay.system_under_test.gossip_raft.core.messages import (
    Consistency,
)

if TYPE_CHECKING:  # A simulated run needs no HTTP client.
    from hearsay.built_in_cluster.adapter.gateway_client import GatewayClient


class Session(Protocol):
    """A client of the cluster, as ``GrpcClient`` is one."""

    @property
    def last_target(self) -> str | None: ...

    async def call(self, request: Request) -> CallOutcome: ...

    async def close(self) -> None: ...


class SessionClient:
    """A client that translates calls into requests of one session, and replies into outcomes.

    Read requests use the consistency levels given as ``reads``, unless the workload itself
    asks for a level weaker than linearizable.  A ``gateway`` gets the calls that it has routes for.

    Attributes:
        asked: The node that answered the last call or, if none did, the node that was tried last.
            It is "" if that is unknown, as it is for a call through the gateway's HTTP.
    """

    def __init__(
        self,
        session: Session,
        workload: str,
        reads: Sequence[Consistency],
        gateway: GatewayClient | None = None,
    ) -> None:
        self._gateway = gateway
        self._session = session
        self._workload = workload
        self._reads = reads
        self.asked = ""

    async def call(self, call: Call) -> Outcome:
        self.asked = ""  # The driver may give up on this call, and then looks here.
        if self._gateway is not None and self._gateway.has_route(call):
            return await self._gateway.call(call)
        # Only a "mixed" read has a later request, whose answer replaces that of the first.
        first, *later = requests_of(call, self._workload, self._reads)
        result = await self._session.call(first)
        while later and isinstance(result, CallAnswered):
            result = await self._session.call(later.pop(0))

        # A client that waits for a paused n0 tries n1, too.  Then n0 wakes up, and answers first.
        if isinstance(result, CallAnswered):
            self.asked = result.node
        else:
            self.asked = self._session.last_target or ""
        return outcome_of(call, result)

    async def close(self) -> None:
        await self._session.close()
        if self._gateway is not None:
            await self._gateway.close()
