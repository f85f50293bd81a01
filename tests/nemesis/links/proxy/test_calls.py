"""Tests of the relay that injects faults into single calls, with a real gRPC client and server."""

from __future__ import annotations

import asyncio
import random

import pytest

from hearsay.base.units import MS, Nanos
from hearsay.nemesis.links.conditions import Cut, Lossy, RpcFault, RpcFaultKind
from tests.nemesis.links.proxy.calls import BACK, THERE, callee

SHORT_S = 0.3
HOUR = Nanos(3_600_000_000_000)


@pytest.mark.parametrize("size", [0, 1, 16_384, 70_000, 5 << 20])
async def test_calls_of_every_size_pass_a_relay_that_does_nothing(size: int) -> None:
    request = random.Random(size).randbytes(size)
    async with callee() as server:
        await server.layer.impose([THERE], RpcFault(RpcFaultKind.FAIL, methods=("Never",)))
        for _ in range(3):
            assert await server.request(request) == b"re: " + request


@pytest.mark.deep
async def test_many_calls_at_once_are_not_mixed_up_by_a_relay() -> None:
    async with callee() as server:
        await server.layer.impose([THERE], Lossy())
        requests = [b"%d" % number * 1000 for number in range(300)]
        replies = await asyncio.gather(*map(server.request, requests))
        assert replies == [b"re: " + request for request in requests]


async def test_streams_pass_a_relay() -> None:
    async with callee() as server:
        await server.layer.impose([THERE], Lossy())
        replies = await server.stream([b"one", b"two" * 100_000, b"three"])
        assert replies == [b"re: one", b"re: " + b"two" * 100_000, b"re: three"]


async def test_a_dropped_request_is_not_executed() -> None:
    async with callee() as server:
        dropped = RpcFault(RpcFaultKind.DROP_REQUEST, methods=("Lost",))
        await server.layer.impose([THERE], dropped)
        assert await server.code_of(b"x", "Lost", SHORT_S) == "DEADLINE_EXCEEDED"
        assert await server.request(b"y") == b"re: y"
        assert server.requests == [("Ask", b"y")]
        assert (
            "dropped 1 request on 1 link" in (await server.layer.lift([THERE], dropped)).description
        )
        assert await server.request(b"z", "Lost") == b"re: z"


async def test_a_large_request_is_dropped_whole() -> None:
    async with callee() as server:
        await server.layer.impose([THERE], RpcFault(RpcFaultKind.DROP_REQUEST, methods=("Lost",)))
        assert await server.code_of(bytes(5 << 20), "Lost", SHORT_S) == "DEADLINE_EXCEEDED"
        assert await server.request(bytes(5 << 20)) == b"re: " + bytes(5 << 20)
        assert len(server.requests) == 1


async def test_a_dropped_reply_is_of_a_call_that_was_executed() -> None:
    async with callee() as server:
        silent = RpcFault(RpcFaultKind.DROP_REPLY)
        await server.layer.impose([THERE], silent)
        assert await server.code_of(b"x" * 100_000, timeout_s=SHORT_S) == "DEADLINE_EXCEEDED"
        assert server.requests == [("Ask", b"x" * 100_000)]
        assert "dropped 1 reply on 1 link" in (await server.layer.lift([THERE], silent)).description
        assert await server.request(b"y") == b"re: y"


@pytest.mark.parametrize("size", [1, 200_000])
async def test_a_repeated_request_arrives_twice_and_is_answered_once(size: int) -> None:
    async with callee() as server:
        twice = RpcFault(RpcFaultKind.DUPLICATE)
        await server.layer.impose([THERE], twice)
        assert await server.request(b"x" * size) == b"re: " + b"x" * size
        await server.has_heard(2)
        assert server.requests == [("Ask", b"x" * size)] * 2
        assert (
            "repeated 1 request on 1 link" in (await server.layer.lift([THERE], twice)).description
        )
        assert await server.request(b"y") == b"re: y"
        assert len(server.requests) == 3


async def test_a_delayed_request_comes_when_the_delay_is_lifted() -> None:
    async with callee() as server:
        late = RpcFault(RpcFaultKind.DELAY, methods=("Late",), latency_ns=HOUR)
        await server.layer.impose([THERE], late)
        requested = asyncio.ensure_future(server.request(b"x", "Late"))
        assert await server.request(b"y") == b"re: y"
        assert not requested.done()
        assert server.requests == [("Ask", b"y")]
        assert "delayed 1 request on 1 link" in (await server.layer.lift([THERE], late)).description
        assert await requested == b"re: x"


async def test_a_delayed_request_comes_by_itself() -> None:
    async with callee() as server:
        late = RpcFault(RpcFaultKind.DELAY, latency_ns=Nanos(20 * MS))
        await server.layer.impose([THERE], late)
        assert await server.request(b"x") == b"re: x"


async def test_a_request_is_overtaken_by_the_next() -> None:
    async with callee() as server:
        await server.layer.impose([THERE], RpcFault(RpcFaultKind.REORDER, methods=("First",)))
        first = asyncio.ensure_future(server.request(b"1", "First"))
        await server.until(lambda: server.layer.counts(THERE).requests_reordered == 1)
        await server.request(b"2", "Second")
        assert await first == b"re: 1"
        assert server.requests == [("Second", b"2"), ("First", b"1")]


async def test_a_call_fails_with_the_status_that_was_requested() -> None:
    async with callee() as server:
        failing = RpcFault(RpcFaultKind.FAIL, status=8)
        await server.layer.impose([THERE], failing)
        for size in (1, 3 << 20):
            assert await server.code_of(bytes(size)) == "RESOURCE_EXHAUSTED"
        assert server.requests == []
        assert (
            "failed 2 requests on 1 link" in (await server.layer.lift([THERE], failing)).description
        )
        assert await server.request(b"y") == b"re: y"


@pytest.mark.deep
async def test_a_probability_meets_some_and_the_seed_says_which() -> None:
    async def outcomes() -> list[str]:
        async with callee() as server:
            await server.layer.impose([THERE], RpcFault(RpcFaultKind.FAIL, probability=0.5))
            return [await server.code_of(b"x") for _ in range(40)]

    some = await outcomes()
    assert set(some) == {"OK", "UNAVAILABLE"}
    assert await outcomes() == some


async def test_loss_loses_replies_on_the_way_back() -> None:
    async with callee() as server:
        await server.layer.impose([BACK], Lossy(loss=1.0))
        assert await server.code_of(b"x", timeout_s=SHORT_S) == "DEADLINE_EXCEEDED"
        assert server.requests == [("Ask", b"x")]
        assert "dropped 1 reply" in await server.layer.heal()
        assert await server.request(b"y") == b"re: y"


async def test_calls_that_were_under_way_are_broken_visibly_when_meddling_begins() -> None:
    async with callee() as server:
        assert await server.request(b"before") == b"re: before"
        await server.layer.impose([THERE], RpcFault(RpcFaultKind.DROP_REQUEST))
        assert server.layer.counts(THERE).connections_broken == 1
        # The client may not know yet that its connection is gone.
        assert await server.code_of(b"x", timeout_s=SHORT_S) in {"DEADLINE_EXCEEDED", "UNAVAILABLE"}
        assert server.requests == [("Ask", b"before")]


async def test_delayed_call_never_arrives_after_a_cut() -> None:
    async with callee() as server:
        late = RpcFault(RpcFaultKind.DELAY, methods=("Late",), latency_ns=HOUR)
        await server.layer.impose([THERE], late)
        requested = asyncio.ensure_future(server.code_of(b"x", "Late"))
        await server.until(lambda: server.layer.counts(THERE).requests_delayed == 1)
        await server.layer.impose([THERE, BACK], Cut())
        assert "broke 1 connection" in await server.layer.heal()
        assert await requested == "UNAVAILABLE"
        # The client may need a moment to notice that its connection is gone.
        while await server.code_of(b"z") == "UNAVAILABLE":
            pass
        assert server.requests[-1] == ("Ask", b"z")
        assert ("Late", b"x") not in server.requests
