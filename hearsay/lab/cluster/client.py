"""Make the calls of a workload to a live gossip-Raft cluster."""

from __future__ import annotations

from hearsay.histories.call import Call, Outcome
from hearsay.lab.cluster.requests import outcome_of, request_of
from hearsay.system_under_test.gossip_raft.core.messages import Consistency
from hearsay.system_under_test.gossip_raft.runtime.wire.client import GrpcClient


class SessionClient:
    """A client that translates calls into requests of one session, and replies into outcomes.

    Read requests use the consistency level given as ``reads``, unless the workload itself
    asks for a level weaker than linearizable.
    """

    def __init__(self, session: GrpcClient, workload: str, reads: Consistency) -> None:
        self._session = session
        self._workload = workload
        self._reads = reads
        self.asked = ""

    async def call(self, call: Call) -> Outcome:
        request = request_of(call, self._workload, self._reads)
        ending = await self._session.call(request)
        self.asked = self._session.asked or ""
        return outcome_of(call, ending)

    async def close(self) -> None:
        await self._session.close()
