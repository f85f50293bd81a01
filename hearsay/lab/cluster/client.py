"""Make the calls of a workload to a live gossip-Raft cluster."""

from __future__ import annotations

from hearsay.histories.call import Call, Outcome
from hearsay.lab.cluster.requests import outcome_of, request_of
from hearsay.system_under_test.gossip_raft.core.messages import Consistency
from hearsay.system_under_test.gossip_raft.runtime.wire.client import GrpcClient
from hearsay.workloads.base import Workload


class SessionClient:
    """A client that translates calls into requests of one session, and replies into outcomes.

    Read requests use the consistency level given as ``reads``, unless the workload itself
    asks for a level weaker than linearizable.
    """

    def __init__(self, session: GrpcClient, workload: Workload, reads: Consistency) -> None:
        self._session = session
        self._workload = workload
        self._reads = reads

    @property
    def asked(self) -> str:
        return self._session.asked or ""

    async def call(self, call: Call) -> Outcome:
        request = request_of(call, self._workload.name, self._reads)
        return outcome_of(call, await self._session.call(request))

    async def close(self) -> None:
        await self._session.close()
