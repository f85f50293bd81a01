"""Make the calls of a workload over HTTP, through the gateway that runs beside a node."""

from __future__ import annotations

from collections.abc import Sequence
from http import HTTPStatus
from typing import Final

import httpx

from hearsay.built_in_cluster.adapter.client_log import Attempt, ClientLog
from hearsay.built_in_cluster.adapter.requests import (
    json_of_entry,
    outcome_of_log_read,
    requests_of,
)
from hearsay.histories.calls.call import Append, Call, Failed, Indeterminate, Ok, Outcome, Read, Txn
from hearsay.system_under_test.gossip_raft.core.client_session import Request
from hearsay.system_under_test.gossip_raft.core.messages import Consistency, ReadKeys, ReadLog
from hearsay.system_under_test.gossip_raft.runtime.clock import MonotonicClock
from hearsay.system_under_test.interface.node_handle import Node
from hearsay.workloads.stock.log import WORKLOAD as RAW_LOG

HTTP_PORT: Final = "gateway"
ACK_PORT: Final = "acknowledgements"
STATUS_TIMEOUT_S: Final = 3.0
"""A gateway that takes longer to report the nodes' statuses counts as down; a guess."""


class GatewayClient:
    """A client of the gateway of ``node``.

    The gateway has routes for the calls of the workload "log", and for reads of one key.  ``reads``
    are the consistencies of the latter.  The driver limits the time of a call.
    """

    def __init__(self, node: Node, reads: Sequence[Consistency], log: ClientLog) -> None:
        self._node = node
        self._log = log
        self._reads = reads
        self._http = _connect(node, timeout_s=None)
        self._has_answered = False

    def has_route(self, call: Call) -> bool:
        return self._node.workload == RAW_LOG.name or isinstance(call, Read)

    async def call(self, call: Call) -> Outcome:
        """Make a call that ``has_route``."""
        if not self._has_answered:
            # A proxy accepts the connection even if the gateway is down.  Without this request,
            # the outcome of every call would be unknown for as long as that lasts.
            try:
                await self._http.head("/")
            except httpx.TransportError:
                return Failed("no connection to the gateway")
            self._has_answered = True

        # Only a "mixed" read has a later request, whose answer replaces that of the first.
        first, *later = requests_of(call, self._node.workload, self._reads)
        try:
            outcome = await self._request(call, first)
            while later and isinstance(outcome, Ok):
                outcome = await self._request(call, later.pop(0))
        except httpx.TransportError as error:
            return Indeterminate(f"the connection to the gateway broke: {type(error).__name__}")
        return outcome

    async def close(self) -> None:
        await self._http.aclose()

    async def _request(self, call: Call, request: Request) -> Outcome:
        match request:
            case ReadLog():
                return await self._read_log()
            case ReadKeys(keys=(key,), consistency=consistency):
                return await self._read_key(key, consistency)
            case _:
                assert isinstance(call, Txn), call
                return await self._put_all(call)

    async def _read_log(self) -> Outcome:
        whole = await self._http.get("/log")
        if not whole.is_success:
            return _outcome_of_error(whole)
        dropped = int(whole.headers["Log-First"])
        objects = whole.json()

        # Read the second half again with ``from``, so that the checker sees both ways to read.
        half = len(objects) // 2
        second_half = await self._http.get("/log", params={"from": dropped + half})
        if not second_half.is_success:
            return _outcome_of_error(second_half)
        rest = second_half.json()  # It is shorter if it comes from a node that lags.
        objects[half : half + len(rest)] = rest
        return outcome_of_log_read(dropped, objects)

    async def _read_key(self, key: str, consistency: Consistency) -> Outcome:
        # Users rely on the default being linearizable, so the checker must see the default.
        is_default = consistency is Consistency.LINEARIZABLE
        query = {} if is_default else {"consistency": consistency.value}
        response = await self._http.get(f"/kv/{key}", params=query)
        return Ok(response.json()["value"]) if response.is_success else _outcome_of_error(response)

    async def _put_all(self, call: Txn) -> Outcome:
        texts = (json_of_entry(step.element) for step in call.micro if isinstance(step, Append))
        sent_ns = MonotonicClock().now()
        response = await self._http.post("/put_all", content=f"[{','.join(texts)}]")
        if not response.is_success:
            return _outcome_of_error(response)
        self._record_write(sent_ns, response.json()["index"])
        return Ok()

    def _record_write(self, sent_ns: int, index: int) -> None:
        self._log.record(
            Attempt(
                client=f"p{self._node.process}",
                node=self._node.name,
                departed=sent_ns,
                returned=MonotonicClock().now(),
                answer=f"answered through its gateway: entry {index}",
                index=index,
            )
        )


def _outcome_of_error(response: httpx.Response) -> Outcome:
    reason = f"HTTP {response.status_code}: {response.text}"
    is_refused = response.status_code == HTTPStatus.SERVICE_UNAVAILABLE or response.is_client_error
    return Failed(reason) if is_refused else Indeterminate(reason)


async def gateway_problem(node: Node) -> str | None:
    """Return why the gateway of ``node`` cannot serve; ``None`` if it hears all nodes."""
    try:
        async with _connect(node, STATUS_TIMEOUT_S) as http:
            statuses = (await http.get("/status")).raise_for_status().json()["nodes"]
    except httpx.HTTPError as error:
        return f"the gateway of {node.name} does not answer: {type(error).__name__}"
    silent = ", ".join(name for name, status in statuses.items() if status is None)
    return f"the gateway of {node.name} does not hear {silent}" if silent else None


def _connect(node: Node, timeout_s: float | None) -> httpx.AsyncClient:
    return httpx.AsyncClient(
        base_url=f"http://{node.host}:{node.port(HTTP_PORT)}",
        timeout=timeout_s,
        trust_env=False,  # A proxy in the environment would take the traffic off loopback.
        verify=False,  # noqa: S501  There is no TLS, and loading certificates takes long.
    )
