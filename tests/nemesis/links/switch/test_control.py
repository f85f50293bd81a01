"""The switch in an event loop, with socket pairs in place of veth pairs."""

from __future__ import annotations

import asyncio
import random
import socket
from collections.abc import AsyncIterator, Iterator
from contextlib import ExitStack

import pytest

from hearsay.base.units import MS, SECOND, Nanos
from hearsay.nemesis.conditions import Link
from hearsay.nemesis.evidence import Evidence
from hearsay.nemesis.links import layer
from hearsay.nemesis.links.conditions import Cut, Flapping, Slow
from hearsay.nemesis.links.switch.switch import Port, Switch
from tests.nemesis.links.switch.frames import ADDRESSES, datagram, segment

AB = [Link("a", "b")]
Veths = dict[str, tuple[socket.socket, socket.socket]]


@pytest.fixture
def veths() -> Iterator[Veths]:
    """Yield the host's end and the switch's end of each veth pair."""
    with ExitStack() as stack:
        pairs = {end: socket.socketpair(type=socket.SOCK_DGRAM) for end in ADDRESSES}
        for near, far in pairs.values():
            stack.enter_context(far)
            stack.enter_context(near).setblocking(False)
        yield pairs


@pytest.fixture
async def switch(veths: Veths) -> AsyncIterator[Switch]:
    ports = {end: Port(ADDRESSES[end], far) for end, (_, far) in veths.items()}
    async with Switch(ports, random.Random(1)) as switch:
        yield switch


async def carried(veths: Veths, frame: bytes) -> bytes:
    """Send ``frame`` from a; return the next frame that b gets."""
    veths["a"][0].send(frame)
    async with asyncio.timeout(20):
        return await asyncio.get_running_loop().sock_recv(veths["b"][0], 100)


@pytest.mark.parametrize("condition", [Cut(), Flapping(Nanos(100 * SECOND))], ids=repr)
async def test_what_was_sent_during_a_cut_is_lost_even_if_it_was_not_read_yet(
    switch: Switch, veths: Veths, condition: Cut | Flapping
) -> None:
    await switch.impose(AB, condition)
    veths["a"][0].send(datagram("a", "b", b"lost"))
    assert await switch.lift(AB, condition) == Evidence("dropped 1 packet on 1 link", effect=True)
    assert (await carried(veths, datagram("a", "b", b"next"))).endswith(b"next")
    assert switch.has_peer_traffic


async def test_a_delayed_packet_arrives_by_itself(switch: Switch, veths: Veths) -> None:
    await switch.impose(AB, Slow(Nanos(MS)))
    for word in (b"one", b"two"):
        assert (await carried(veths, datagram("a", "b", word))).endswith(word)
    assert await switch.heal() == "delayed 2 packets on 1 link"


async def test_only_data_on_undisturbed_links_show_that_a_paused_node_runs(
    switch: Switch, veths: Veths, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def is_silence(frame: bytes) -> bool | None:
        switch.expect_silence("a")
        await carried(veths, frame)
        return switch.was_silent("a")

    monkeypatch.setattr(layer, "IN_FLIGHT_MAX_S", 0.0)
    data = segment("a", "b", (1, 2), data=b"x")
    assert await is_silence(segment("a", "b", (1, 2))) is True
    assert await is_silence(data) is False
    assert await is_silence(datagram("a", "b")) is False
    await switch.impose([Link("b", "a")], Cut())
    assert await is_silence(data) is None
