"""Tests of how much a gateway accepts at a time, and how it refuses what is too much."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator
from typing import Any, cast

import httpx
import pytest
from starlette.types import ASGIApp, Receive, Scope, Send

from hearsay.system_under_test.gossip_raft.core.client_session import CallAnswered, Ending, Execute
from hearsay.system_under_test.gossip_raft.core.messages import ReadKeys, Results
from hearsay.system_under_test.gossip_raft.core.types import Executed, LogIndex, Position, Raw, Term
from hearsay.system_under_test.gossip_raft.runtime.errors import BodyTooSlow
from hearsay.system_under_test.gossip_raft.runtime.gateway import admission
from hearsay.system_under_test.gossip_raft.runtime.gateway.admission import RequestLimiter
from hearsay.system_under_test.gossip_raft.runtime.gateway.gateway import (
    GatewayHttp,
    GatewayService,
    RawObjects,
)
from hearsay.system_under_test.names import Nanos

TIME_S = 10


class Stalled:
    """A stub for the cluster behind a gateway; it executes no request until ``go_on`` is set."""

    def __init__(self) -> None:
        self.host = "127.0.0.1"
        self.go_on = asyncio.Event()
        self.entered: asyncio.Queue[object] = asyncio.Queue()
        self.raw = RawObjects(2, ('{"n":2}', '{"n":3}'))

    async def execute(self, request: Execute | ReadKeys) -> Ending:
        self.entered.put_nowait(request)
        await self.go_on.wait()
        return CallAnswered(Results(Position(Term(1), LogIndex(1)), (Executed(()),)))

    async def log(self) -> RawObjects | None:
        return self.raw


def http_of(app: ASGIApp) -> httpx.AsyncClient:
    transport = httpx.ASGITransport(app=app)
    return httpx.AsyncClient(transport=transport, base_url="http://127.0.0.1:8000", timeout=TIME_S)


def gateway_of(service: Stalled, requests_max: int, bytes_max: int = 10_000) -> httpx.AsyncClient:
    gateway = GatewayHttp(cast("GatewayService", service), requests_max, bytes_max)
    return http_of(gateway.app)


def assert_refused(answer: httpx.Response) -> None:
    assert answer.status_code == 503
    assert answer.headers["Retry-After"] == "1"
    assert "not executed: overloaded" in answer.json()["error"]


async def test_one_request_too_many_is_refused_at_once_and_not_executed() -> None:
    service = Stalled()
    async with gateway_of(service, requests_max=2) as http, asyncio.timeout(TIME_S):
        waiting = [asyncio.create_task(http.post("/put_all", json=[{"n": n}])) for n in (1, 2)]
        for _ in waiting:
            await service.entered.get()
        for answer in (await http.post("/put_all", json=[{"n": 3}]), await http.get("/kv/x")):
            assert_refused(answer)
        assert not any(task.done() for task in waiting)
        assert service.entered.empty()  # The refused request never reached the service.
        service.go_on.set()
        assert {(await task).status_code for task in waiting} == {200}
        assert (await http.post("/put_all", json=[{"n": 4}])).status_code == 200


async def test_bodies_are_bounded_together_but_one_alone_is_always_read() -> None:
    service = Stalled()
    large = [{"n": "x" * 600}]
    async with gateway_of(service, 9, bytes_max=1_000) as http, asyncio.timeout(TIME_S):
        first = asyncio.create_task(http.post("/put_all", json=large))
        await service.entered.get()
        assert_refused(await http.post("/put_all", json=large))
        small = asyncio.create_task(http.post("/put_all", json=[{}]))
        assert await service.entered.get() == Execute((Raw("{}"),))
        service.go_on.set()
        assert {(await task).status_code for task in (first, small)} == {200}
        # This body alone exceeds the limit.
        assert (await http.post("/put_all", json=[{"n": "x" * 2_000}])).status_code == 200
        assert (await http.post("/put_all", json=large)).status_code == 200


async def test_a_body_that_comes_in_pieces_is_counted_piece_by_piece() -> None:
    service = Stalled()
    pieces: asyncio.Queue[bytes | None] = asyncio.Queue()

    async def body() -> AsyncIterator[bytes]:
        while (piece := await pieces.get()) is not None:
            yield piece

    async with gateway_of(service, 9, bytes_max=1_000) as http, asyncio.timeout(TIME_S):
        waiting = asyncio.create_task(http.post("/put_all", json=[{"n": "x" * 900}]))
        await service.entered.get()
        for piece in (b"[", b" " * 200, None):
            pieces.put_nowait(piece)
        assert_refused(await http.post("/put_all", content=body()))
        service.go_on.set()
        assert (await waiting).status_code == 200


async def test_a_request_that_fails_leaves_its_place() -> None:
    async def broken(*_: Any) -> None:
        raise RuntimeError

    async with http_of(RequestLimiter(broken, lambda _: broken, 1, 1)) as http:
        for _ in range(3):
            with pytest.raises(RuntimeError):
                await http.get("/")


@pytest.mark.parametrize(
    ("asked", "status", "first", "shown"),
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
    asked: str, status: int, first: str | None, shown: object
) -> None:
    async with gateway_of(Stalled(), requests_max=1) as http:
        answer = await http.get(f"/log{asked}")
    assert (answer.status_code, answer.headers.get("Log-First")) == (status, first)
    if status == 200:
        shown = [{"n": number} for number in cast("list[int]", shown)]
    assert json.loads(answer.text) == shown


def endless() -> tuple[AsyncIterator[bytes], asyncio.Event]:
    """Return a body that hangs after its first byte, and an event for when that byte is read."""
    begun = asyncio.Event()

    async def body() -> AsyncIterator[bytes]:
        yield b"["
        begun.set()
        await asyncio.Event().wait()

    return body(), begun


async def test_unfinished_bodies_give_their_places_to_others() -> None:
    service = Stalled()
    service.go_on.set()
    async with gateway_of(service, requests_max=2) as http, asyncio.timeout(TIME_S):
        slow = []
        for _ in range(2):
            body, begun = endless()
            slow.append(asyncio.create_task(http.post("/put_all", content=body)))
            await begun.wait()
        assert (await http.post("/put_all", json=[{"n": 1}])).status_code == 200
        answer = await slow[0]
        assert (answer.status_code, slow[1].done()) == (408, False)
        assert "not executed" in answer.json()["error"]
        slow[1].cancel()


async def test_a_body_has_a_deadline() -> None:
    async def read(scope: Scope, receive: Receive, send: Send) -> None:
        del scope, send
        while (await receive())["more_body"]:
            pass

    async with http_of(RequestLimiter(read, lambda _: read, 1, 1, body_s=0)) as http:
        with pytest.raises(BodyTooSlow):
            await http.post("/", content=endless()[0])


async def test_no_web_page_of_another_site_writes_or_reads() -> None:
    service = Stalled()
    service.go_on.set()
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
    async with gateway_of(service, requests_max=1) as http:
        for headers, status in cases:
            answer = await http.post("/put_all", json=[{}], headers=headers)
            assert answer.status_code == status, headers
            assert service.entered.qsize() == (status == 200)
            while not service.entered.empty():
                service.entered.get_nowait()
        assert (await http.get("/log", headers={"Origin": "http://evil.example"})).is_error


class Connection:
    """Stands in for a connection of uvicorn."""

    def __init__(self, *, cycle: object = None) -> None:
        self.cycle, self.flow, self.transport = cycle, self, self
        self.write_paused = self.aborted = False

    def abort(self) -> None:
        self.aborted = True


async def test_connections_that_stay_silent_are_broken(monkeypatch: pytest.MonkeyPatch) -> None:
    class Request:
        response_complete = False

    silent, busy, deaf, came = (Connection(cycle=c) for c in (None, Request(), Request(), None))
    deaf.write_paused = True
    looks = 0

    async def pause(_: Nanos) -> None:
        nonlocal looks
        looks += 1
        came.cycle = Request()
        if looks == 2:
            raise asyncio.CancelledError

    monkeypatch.setattr(admission, "pause", pause)
    with pytest.raises(asyncio.CancelledError):
        await admission.hang_up_on_silent([silent, busy, deaf, came])
    assert [c.aborted for c in (silent, busy, deaf, came)] == [True, False, True, False]
