"""The switch between real hosts: their kernels accept what it forwards and what it forges."""

from __future__ import annotations

import asyncio
import random
import socket
from collections.abc import Awaitable, Callable
from contextlib import ExitStack, closing

import pytest

from hearsay.base.units import SECOND, Nanos
from hearsay.nemesis.conditions import Link
from hearsay.nemesis.links.conditions import (
    ConnectionCut,
    Cut,
    HalfOpen,
    Refusing,
    SlowClose,
    Splitting,
    Throttled,
)
from hearsay.nemesis.links.switch.hosts import HostNetwork
from hearsay.system_under_test.programs.hosts.host import on_host, run_in_host_loop
from hearsay.system_under_test.programs.hosts.isolation import call_in_namespaces
from tests.skips import require_hosts

pytestmark = pytest.mark.live

AB = [Link("a", "b")]
PORT = 80


class Lan:
    """The hosts a, b and c; b listens for connections."""

    def __init__(self, opened: ExitStack) -> None:
        self._opened = opened
        self._hosts = opened.enter_context(closing(HostNetwork("abc", (), random.Random(1))))
        self.loop = asyncio.get_running_loop()
        self.switch = self._hosts.links
        self._server = self.open("b", socket.SOCK_STREAM, PORT)
        self._server.listen()

    def open(self, host: str, kind: socket.SocketKind, port: int = 0) -> socket.socket:
        with on_host(self._hosts.host(host)):
            opened = self._opened.enter_context(socket.socket(type=kind))
        opened.setblocking(False)
        opened.bind(("", port))
        return opened

    async def connect(self) -> tuple[socket.socket, socket.socket]:
        near = self.open("a", socket.SOCK_STREAM)
        await self.loop.sock_connect(near, (socket.gethostbyname("b"), PORT))
        return near, self._opened.enter_context((await self.loop.sock_accept(self._server))[0])

    async def carry(self, near: socket.socket, far: socket.socket, size: int) -> None:
        data, got = random.Random(size).randbytes(size), b""
        sending = self.loop.create_task(self.loop.sock_sendall(near, data))
        while len(got) < size:
            got += await self.loop.sock_recv(far, size)
        await sending
        assert got == data

    async def is_reset(self, end: socket.socket) -> None:
        with pytest.raises(ConnectionResetError):
            await self.loop.sock_recv(end, 1)


async def large_frames_and_their_pieces_arrive(lan: Lan) -> None:
    near, far = await lan.connect()
    await lan.carry(near, far, 1_000_000)
    await lan.switch.impose(AB, Throttled(1_000_000))
    await lan.carry(near, far, 60_001)


async def split_messages_arrive_in_pieces_but_whole(lan: Lan) -> None:
    near, far = await lan.connect()
    await lan.switch.impose(AB, slowly := Splitting(Nanos(3600 * SECOND)))
    near.send(b"one message")
    got = await lan.loop.sock_recv(far, 100)
    assert len(got) < len(b"one message")
    await lan.switch.lift(AB, slowly)
    while got != b"one message":
        got += await lan.loop.sock_recv(far, 100)
    await lan.switch.impose(AB, Splitting(Nanos(1000)))
    await lan.carry(near, far, 300_000)


async def a_severed_connection_ends_within_a_message(lan: Lan) -> None:
    near, far = await lan.connect()
    await lan.switch.impose(AB, ConnectionCut(1))
    near.send(b"one message")
    await lan.is_reset(near)
    got = await lan.loop.sock_recv(far, 100)
    assert got
    assert b"one messag".startswith(got)
    assert await lan.loop.sock_recv(far, 100) == b""


async def a_refusal_is_seen_in_tcp_and_udp(lan: Lan) -> None:
    ends = await lan.connect()
    lan.open("b", socket.SOCK_DGRAM, PORT)
    await lan.switch.impose(AB, Refusing())
    for end in ends:
        await lan.is_reset(end)
    with pytest.raises(ConnectionRefusedError):
        await lan.connect()
    near = lan.open("a", socket.SOCK_DGRAM)
    near.connect(("b", PORT))
    near.send(bytes(5000))
    with pytest.raises(ConnectionRefusedError):
        await lan.loop.sock_recv(near, 1)


async def a_reset_reaches_both_ends_of_a_used_connection(lan: Lan) -> None:
    near, far = await lan.connect()
    await lan.carry(near, far, 100_000)
    await lan.carry(far, near, 1)
    assert (await lan.switch.reset(AB)).effect
    await lan.is_reset(near)
    await lan.is_reset(far)


async def a_half_open_connection_is_reset_at_its_source_afterwards(lan: Lan) -> None:
    near, far = await lan.connect()
    await lan.switch.impose(AB, HalfOpen())
    await lan.is_reset(far)
    with pytest.raises(BlockingIOError):
        near.recv(1)
    await lan.switch.heal()
    await lan.is_reset(near)


async def a_close_is_late_but_its_data_are_not(lan: Lan) -> None:
    near, far = await lan.connect()
    await lan.switch.impose(AB, SlowClose(Nanos(100 * SECOND)))
    near.send(b"bye", socket.MSG_MORE)  # The data wait for the FIN, and share its segment.
    near.close()
    assert await lan.loop.sock_recv(far, 9) == b"bye"
    with pytest.raises(BlockingIOError):
        far.recv(1)
    await lan.switch.heal()
    assert await lan.loop.sock_recv(far, 1) == b""


async def fragmented_broadcasts_and_multicasts_obey_a_cut(lan: Lan) -> None:
    near, b, c = (lan.open(host, socket.SOCK_DGRAM, PORT) for host in "abc")
    near.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
    for far in (b, c):
        membership = socket.inet_aton("239.1.2.3") + bytes(4)
        far.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, membership)
    for group in ("239.1.2.3", "10.77.0.255", "255.255.255.255"):
        await lan.switch.impose(AB, Cut())
        near.sendto(bytes(5000), (group, PORT))
        assert await lan.loop.sock_recv(c, 9000) == bytes(5000)
        assert await lan.switch.heal() == "dropped 4 packets on 1 link"
        near.sendto(b"healed", (group, PORT))
        assert [await lan.loop.sock_recv(far, 9000) for far in (b, c)] == [b"healed"] * 2


@pytest.mark.parametrize(
    "steps",
    [
        large_frames_and_their_pieces_arrive,
        split_messages_arrive_in_pieces_but_whole,
        a_severed_connection_ends_within_a_message,
        a_refusal_is_seen_in_tcp_and_udp,
        a_reset_reaches_both_ends_of_a_used_connection,
        a_half_open_connection_is_reset_at_its_source_afterwards,
        a_close_is_late_but_its_data_are_not,
        fragmented_broadcasts_and_multicasts_obey_a_cut,
    ],
)
def test_on_real_hosts(steps: Callable[[Lan], Awaitable[None]]) -> None:
    async def notify() -> None:
        with ExitStack() as opened:
            async with asyncio.timeout(30):
                await steps(Lan(opened))

    require_hosts()
    call_in_namespaces(lambda _: run_in_host_loop(notify()))
