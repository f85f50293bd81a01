"""Which HTTP requests the client of a gateway makes for a call."""

from __future__ import annotations

from pathlib import Path

import httpx
import pytest

from hearsay import Failed, Node, Ok, Read
from hearsay.built_in_cluster.adapter.client_log import ClientLog
from hearsay.built_in_cluster.adapter.gateway_client import HTTP_PORT, GatewayClient
from hearsay.built_in_cluster.adapter.requests import consistencies_of


@pytest.mark.parametrize(
    ("status", "outcome"),
    [(200, Ok("default")), (503, Failed('HTTP 503: {"value":"lease"}'))],
)
async def test_a_mixed_read_ends_with_a_read_of_default_consistency_or_the_first_refusal(
    status: int, outcome: Ok | Failed, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def answer(_: object, request: httpx.Request) -> httpx.Response:
        return httpx.Response(
            status, json={"value": request.url.params.get("consistency", "default")}
        )

    monkeypatch.setattr(httpx.AsyncHTTPTransport, "handle_async_request", answer)
    node = Node(name="n0", ports={HTTP_PORT: 1}, directory=tmp_path, workload="register")
    log = ClientLog(tmp_path / "clients.jsonl")
    client = GatewayClient(node, consistencies_of("mixed"), log)
    assert await client.call(Read("x")) == outcome
    await client.close()
    log.close()
