"""Each condition keeps its guarantee, whichever others begin and end at random around it."""

from __future__ import annotations

import asyncio
import random
from collections import Counter
from collections.abc import AsyncIterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

import grpc
import pytest

from hearsay.base.loop_errors import LoopErrors
from hearsay.base.units import MS, SECOND, Nanos
from hearsay.nemesis.conditions import Link
from hearsay.nemesis.links.conditions import (
    Condition,
    ConnectionCut,
    ConnectionLimit,
    Cut,
    Flapping,
    HalfOpen,
    Lossy,
    Refusing,
    RpcFault,
    RpcFaultKind,
    Slow,
    SlowClose,
    Splitting,
    Throttled,
)
from hearsay.nemesis.links.proxy.proxy_layer import ProxyLayer
from tests.nemesis.links.proxy.cluster import DEADLINE_S, Cluster, Peer
from tests.tiers import full_after

THERE, BACK = Link("a", "b"), Link("b", "a")
HOUR = Nanos(3_600 * SECOND)
HOLDS, HOLDS_END = Slow(HOUR), SlowClose(HOUR)
MILD: Sequence[Condition] = (
    Slow(Nanos(MS), Nanos(MS)),
    Throttled(900_000),
    Splitting(Nanos(1_000)),
    Lossy(),
)
HARSH: Sequence[Condition] = (
    Cut(),
    Cut(),
    Refusing(),
    HalfOpen(),
    ConnectionLimit(2),
    ConnectionCut(0.2),
    Flapping(Nanos(2 * MS)),
)


@dataclass(frozen=True, slots=True, eq=False)
class Imposed:
    links: tuple[Link, ...]
    condition: Condition


class Nemesis:
    """Keeps up to four of ``conditions`` active."""

    def __init__(
        self, layer: ProxyLayer, rng: random.Random, conditions: Sequence[Condition]
    ) -> None:
        self.active: list[Imposed] = []
        self._layer, self._rng, self._conditions = layer, rng, conditions

    async def step(self) -> Imposed | None:
        """Lift a condition, or impose one and return it."""
        if (index := self._rng.randrange(4)) < len(self.active):
            old = self.active.pop(index)
            await self._layer.lift(old.links, old.condition)
            return None
        links = self._rng.choice([(THERE,), (BACK,), (THERE, BACK)])
        self.active.append(new := Imposed(links, self._rng.choice(self._conditions)))
        await self._layer.impose(new.links, new.condition)
        return new

    def on(self, link: Link, condition: Condition) -> list[Imposed]:
        return [
            imposed
            for imposed in self.active
            if link in imposed.links and imposed.condition == condition
        ]


@dataclass(slots=True)
class Stream:
    """One direction of a connection, and what may arrive of it.

    Attributes:
        limits: The number of bytes that may arrive while a condition lasts; for ``None``, ever.
        end_held_by: The conditions that keep the receiver from seeing that the sender has closed.
    """

    link: Link
    sender: Peer
    receiver: Peer
    sent: bytes = b""
    limits: dict[Imposed | None, int] = field(default_factory=dict)
    end_held_by: list[Imposed] | None = None

    def send(self, data: bytes, nemesis: Nemesis) -> None:
        """Send ``data``; if it is empty, close."""
        if self.sender.transport.is_closing() or self.end_held_by is not None:
            return
        for imposed in nemesis.on(self.link, HOLDS):
            self.limits.setdefault(imposed, len(self.sent))
        if nemesis.on(self.link, Cut()):
            self.lose_the_rest()
        self.sent += data
        self.sender.send(data)
        if not data:
            self.end_held_by = nemesis.on(self.link, HOLDS_END)
            with suppress(OSError):  # It was reset just now.
                self.sender.transport.write_eof()

    def lose_the_rest(self) -> None:
        self.limits.setdefault(None, len(self.sent))

    def check(self, active: Sequence[Imposed]) -> None:
        received = self.receiver.received
        assert self.sent.startswith(received)
        for imposed in (None, *active):
            assert len(received) <= self.limits.get(imposed, len(self.sent)), (imposed, active)
        if set(active).intersection(self.end_held_by or ()):
            assert not (self.receiver.ended and received == self.sent), active

    def is_over(self) -> bool:
        return self.receiver.received == self.sent or self.receiver.ended or self.receiver.lost


async def connect(cluster: Cluster, nemesis: Nemesis) -> list[Stream]:
    """Dial b; return both directions of the connection, or none if b does not see it."""
    peers = cluster.servers["b"].peers
    before = len(peers)
    with suppress(ConnectionError):
        near = await cluster.dial("a", "b")
        await cluster.settle()
        if len(peers) > before:
            assert not nemesis.on(THERE, Cut()) + nemesis.on(THERE, Refusing()), nemesis.active
            far = await cluster.servers["b"].peer(before)
            return [Stream(THERE, near, far), Stream(BACK, far, near)]
    return []


@pytest.mark.deep
@pytest.mark.parametrize("has_lines", [False, True])
@pytest.mark.parametrize("seed", full_after(3, range(30)))
async def test_streams(seed: int, *, has_lines: bool) -> None:
    rng, streams = random.Random(seed), list[Stream]()
    with LoopErrors():
        async with Cluster("ab", has_lines=has_lines) as cluster:
            nemesis = Nemesis(cluster.layer, rng, (*MILD, *HARSH, HOLDS, HOLDS, HOLDS_END))
            for _ in range(150):
                streams += await connect(cluster, nemesis)
                new = await nemesis.step()
                for stream in streams:
                    if new in nemesis.on(THERE, Refusing()) + nemesis.on(stream.link, HalfOpen()):
                        stream.lose_the_rest()
                    if rng.random() < 0.4:
                        stream.send(b"%.20f\n" % rng.random() * rng.randrange(9), nemesis)
                await cluster.settle()
                for stream in streams:
                    stream.check(nemesis.active)
            await cluster.layer.heal()
            await cluster.until(lambda: all(stream.is_over() for stream in streams))
            for stream in streams:
                stream.check([])
            assert any(stream.receiver.received for stream in streams)


class Echo:
    """Both ends of a streaming gRPC method that returns its requests."""

    def __init__(self, channel: grpc.aio.Channel) -> None:
        self.sent: Counter[bytes] = Counter()
        self.executed: Counter[bytes] = Counter()
        self._channel = channel

    async def serve(self, requests: AsyncIterator[bytes], _: object) -> AsyncIterator[bytes]:
        async for request in requests:
            self.executed[request] += 1
            yield request

    async def call(self, requests: list[bytes], timeout_s: float) -> bool:
        """Return whether the call has succeeded; check its replies."""
        self.sent.update(requests)
        method: grpc.aio.StreamStreamMultiCallable[bytes, bytes]
        method = self._channel.stream_stream("/Fuzz/Echo")
        expected = iter(requests)
        try:
            async for reply in method(iter(requests), timeout=timeout_s, wait_for_ready=True):
                assert reply == next(expected, None)
        except grpc.RpcError:
            return False
        assert next(expected, None) is None
        return True


@pytest.mark.deep
@pytest.mark.parametrize("seed", full_after(2, range(10)))
async def test_grpc_calls(seed: int) -> None:
    rng, may_repeat = random.Random(seed), seed % 2
    kinds = [kind for kind in RpcFaultKind if may_repeat or kind is not RpcFaultKind.DUPLICATE]
    of_calls = [RpcFault(kind, (), 0.3, Nanos(10 * MS)) for kind in kinds]
    conditions: list[Condition] = [*MILD, *HARSH, *of_calls * 6, Lossy(0.05, 0.2 * may_repeat, 0.2)]
    options = [(f"grpc.{which}_reconnect_backoff_ms", 100) for which in ("initial", "max")]
    with LoopErrors():
        async with (
            ProxyLayer("ab", rng) as layer,
            grpc.aio.insecure_channel("{}:{}".format(*layer.address("a", "b")), options) as channel,
        ):
            echo, nemesis = Echo(channel), Nemesis(layer, rng, conditions)
            methods: dict[str, grpc.RpcMethodHandler[bytes, bytes]] = {
                "Echo": grpc.stream_stream_rpc_method_handler(echo.serve)
            }
            server = grpc.aio.server(
                handlers=[grpc.method_handlers_generic_handler("Fuzz", methods)]
            )
            layer.retarget("b", "127.0.0.1", server.add_insecure_port("127.0.0.1:0"))
            await server.start()
            try:
                async with asyncio.TaskGroup() as calls:
                    for _ in range(150):
                        await nemesis.step()
                        sizes = rng.choices((16, 900, 70_000), k=rng.choice((1, 3)))
                        call = calls.create_task(echo.call([*map(rng.randbytes, sizes)], 0.3))
                        await asyncio.wait([call], timeout=0.01)
                await layer.heal()
                async with asyncio.timeout(DEADLINE_S):
                    while not await echo.call([b"healed"], DEADLINE_S):
                        pass
            finally:
                await server.stop(None)
    assert echo.executed.keys() <= echo.sent.keys()
    assert may_repeat or echo.executed <= echo.sent
