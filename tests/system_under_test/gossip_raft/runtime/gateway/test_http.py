"""Tests of the gateway's routes, without a cluster behind them."""

from __future__ import annotations

import asyncio
import json
from typing import cast
from unittest.mock import AsyncMock

import httpx
import pytest

from hearsay.system_under_test.gossip_raft.core.client_session import (
    CallAnswered,
    CallOutcome,
    Execute,
)
from hearsay.system_under_test.gossip_raft.core.messages import ReadKeys, Results
from hearsay.system_under_test.gossip_raft.core.types import Executed, LogIndex, Position, Term
from hearsay.system_under_test.gossip_raft.runtime.gateway.gateway import GatewayHttp
from hearsay.system_under_test.gossip_raft.runtime.gateway.service import GatewayService, RawObjects

TIME_S = 10


class Stub:
    """A stub for the cluster behind a gateway."""

    def __init__(self) -> None:
        self.entered: asyncio.Queue[object] = asyncio.Queue()
        self.raw = RawObjects(2, ('{"n":2}', '{"n":3}'))

    async def execute(self, request: Execute | ReadKeys) -> CallOutcome:
        self.entered.put_nowait(request)
        return CallAnswered(Results(Position(Term(1), LogIndex(1)), (Executed(()),)))

    async def log(self) -> RawObjects | None:
        return self.raw


def gateway_of(service: Stub) -> httpx.AsyncClient:
    transport = httpx.ASGITransport(app=GatewayHttp(cast("GatewayService", service)).app)
    return httpx.AsyncClient(transport=transport, base_url="http://127.0.0.1:8000", timeout=TIME_S)


@pytest.mark.parametrize(
    ("requested", "status", "first", "shown"),
    [
        ("", 200, "2", [2, 3]),
        ("?from=2", 200, "2", [2, 3]),
        ("?from=3", 200, "3", [3]),
        ("?from=4", 200, "4", []),
        ("?from=99", 200, "99", []),
        (
            "?from=1",
            410,
            None,
            {"error": "the first 2 objects of the log are no longer kept", "first": 2},
        ),
        ("?from=-1", 400, None, {"error": "'from' must be a number"}),
        ("?from=x", 400, None, {"error": "'from' must be a number"}),
    ],
)
async def test_the_log_says_what_is_compacted_and_never_shows_a_gap(
    requested: str, status: int, first: str | None, shown: object
) -> None:
    async with gateway_of(Stub()) as http:
        answer = await http.get(f"/log{requested}")
    assert (answer.status_code, answer.headers.get("Log-First")) == (status, first)
    if status == 200:
        shown = [{"n": number} for number in cast("list[int]", shown)]
    assert json.loads(answer.text) == shown


async def test_no_web_page_of_another_site_writes_or_reads() -> None:
    service = Stub()
    own = "http://127.0.0.1:8000"
    cases: list[tuple[dict[str, str], int]] = [
        ({}, 200),
        ({"Origin": own, "Sec-Fetch-Site": "same-origin"}, 200),
        ({"Origin": "http://evil.example"}, 403),
        ({"Origin": "null"}, 403),
        ({"Origin": "http://127.0.0.1:9999"}, 403),
        ({"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Mode": "navigate"}, 403),
        ({"Host": "evil.example:8000"}, 421),
    ]
    async with gateway_of(service) as http:
        for headers, status in cases:
            answer = await http.post("/put_all", json=[{}], headers=headers)
            assert answer.status_code == status, headers
            assert service.entered.qsize() == (status == 200)
            while not service.entered.empty():
                service.entered.get_nowait()
        assert (await http.get("/log", headers={"Origin": "http://evil.example"})).is_error


async def test_a_client_that_leaves_before_its_body_is_complete_raises_nothing() -> None:
    service, send = Stub(), AsyncMock()
    headers = [(b"host", b"127.0.0.1:8000")]
    scope = {"type": "http", "method": "POST", "path": "/put_all", "headers": headers}
    part = {"type": "http.request", "body": b"[{}]", "more_body": True}
    receive = AsyncMock(side_effect=[part, {"type": "http.disconnect"}])
    await GatewayHttp(cast("GatewayService", service)).app(scope, receive, send)
    assert send.call_args_list[0].args[0]["status"] == 400
    assert service.entered.empty()
