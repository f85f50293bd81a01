"""Tests of what each condition does to bytes and connections, and of lifting each separately."""

from __future__ import annotations

import asyncio
import contextlib
import os
import random
import signal
import sys
from pathlib import Path

import pytest

from hearsay.base.units import MS, Nanos
from hearsay.nemesis.conditions import CLIENTS, Link
from hearsay.nemesis.evidence import Evidence
from hearsay.nemesis.links.conditions import (
    Condition,
    ConnectionCut,
    ConnectionLimit,
    Cut,
    Distribution,
    Flapping,
    HalfOpen,
    Refusing,
    Slow,
    SlowClose,
    Splitting,
    Throttled,
)
from hearsay.nemesis.links.proxy.proxy_layer import DEFAULT_SERVICE
from tests.nemesis.links.proxy.cluster import Cluster, Peer, held_bytes
from tests.nemesis.links.proxy.test_proxy_layer import works

AB, BA = Link("a", "b"), Link("b", "a")
HOUR = Nanos(3_600_000_000_000)
CUT = Cut()


async def passes(near: Peer, far: Peer, data: bytes = b"still") -> None:
    heard = len(far.received)
    near.send(data)
    await far.until(lambda peer: len(peer.received) >= heard + len(data))
    assert bytes(far.received[heard:]) == data


async def is_refused(cluster: Cluster) -> None:
    # The reset may come before the client has checked that it is connected.
    with contextlib.suppress(ConnectionResetError):
        await (await cluster.dial("a", "b")).until(lambda peer: peer.lost)


async def test_refusing_breaks_what_the_source_opened_and_refuses_more(cluster: Cluster) -> None:
    near, far = await cluster.connect("a", "b")
    other_near, other_far = await cluster.connect("b", "a")
    await cluster.layer.impose([AB], Refusing())
    await near.is_reset()
    await far.is_reset()
    await is_refused(cluster)
    await passes(other_near, other_far)
    await passes(other_far, other_near)
    message = (await cluster.layer.lift([AB], Refusing())).description
    assert message == "refused 1 connection on 1 link, broke 1 connection on 1 link"
    await works(cluster, "a", "b")


async def test_a_target_at_its_connection_limit_keeps_the_oldest_connections_and_refuses_more(
    cluster: Cluster,
) -> None:
    kept, broken = await cluster.connect("a", "b"), await cluster.connect("a", "b")
    await cluster.layer.impose([AB], ConnectionLimit(1))
    await broken[0].is_reset()
    await passes(*kept)
    await is_refused(cluster)
    kept[0].break_off()
    await kept[1].until(lambda peer: peer.lost)
    await works(cluster, "a", "b")
    message = (await cluster.layer.lift([AB], ConnectionLimit(1))).description
    assert message == "refused 1 connection on 1 link, broke 1 connection on 1 link"
    await works(cluster, "a", "b")
    await works(cluster, "a", "b")


async def test_refusals_do_not_cross_a_cut(cluster: Cluster) -> None:
    near, _ = await cluster.connect("a", "b")
    await cluster.layer.impose([BA], CUT)
    await cluster.layer.impose([AB], Refusing())
    newer = await cluster.dial("a", "b")
    newer.send(b"anybody?")
    await cluster.settle()
    assert near.untouched
    assert newer.untouched
    await cluster.layer.lift([BA], CUT)
    await newer.is_reset()


async def test_a_narrow_link_passes_so_many_bytes_a_second_of_all_connections(
    cluster: Cluster,
) -> None:
    pairs = [await cluster.connect("a", "b") for _ in range(3)]
    loop = asyncio.get_running_loop()
    await cluster.layer.impose([AB], Throttled(1_000_000))
    began = loop.time()
    data = random.Random(7).randbytes(100_000)
    for near, _ in pairs:
        near.send(data)
    for _, far in pairs:
        await far.hears(data)
    # 300,000 bytes take 0.3 s. There is no upper bound, because the machine may be busy.
    assert loop.time() - began >= 0.28
    back = random.Random(8).randbytes(1_000_000)
    pairs[0][1].send(back)
    await pairs[0][0].hears(back)
    assert (
        "delayed 300,000 bytes on 1 link"
        in (await cluster.layer.lift([AB], Throttled(1_000_000))).description
    )
    await passes(*pairs[0])


async def test_a_splitting_link_delivers_a_beginning_first_and_then_all(cluster: Cluster) -> None:
    near, far = await cluster.connect("a", "b")
    await cluster.layer.impose([AB], Splitting(HOUR))
    near.send(b"one message")
    await far.until(lambda peer: bool(peer.received))
    assert len(far.received) < len(b"one message")
    assert (
        await cluster.layer.lift([AB], Splitting(HOUR))
    ).description == "split 1 message on 1 link"
    await far.hears(b"one message")


@pytest.mark.parametrize("link", [AB, BA])
async def test_a_severing_link_ends_a_connection_within_a_message(
    cluster: Cluster, link: Link
) -> None:
    ends = await cluster.connect("a", "b")
    sender, receiver = ends if link == AB else ends[::-1]
    await cluster.layer.impose([link], ConnectionCut(1))
    sender.send(b"one message")
    await sender.is_reset()
    await receiver.until(lambda peer: peer.ended)
    assert receiver.received
    assert b"one messag".startswith(receiver.received)
    assert (await cluster.layer.lift([link], ConnectionCut(1))).effect
    await works(cluster, "a", "b")


async def test_a_narrow_link_does_not_let_much_in_either(cluster: Cluster) -> None:
    near, _ = await cluster.connect("a", "b")
    await cluster.layer.impose([AB], Throttled(1_000))
    near.send(bytes(1 << 25))
    await cluster.until(lambda: cluster.layer.counts(AB).bytes_delayed > 0)
    await cluster.settle()
    assert held_bytes(cluster.layer._proxies[AB, DEFAULT_SERVICE]) <= 2_000
    assert near.transport.get_write_buffer_size() > 0


@pytest.mark.parametrize("opener", ["a", "b"])
async def test_the_source_of_a_half_open_connection_does_not_learn_that_it_is_over(
    cluster: Cluster, opener: str
) -> None:
    near, far = await cluster.connect(opener, "b" if opener == "a" else "a")
    at_a, at_b = (near, far) if opener == "a" else (far, near)
    await cluster.layer.impose([AB], HalfOpen())
    await at_b.is_reset()
    at_a.send(b"are you there?")
    await cluster.until(lambda: cluster.layer.counts(AB).bytes_dropped == 14)
    assert at_a.untouched
    await works(cluster, "a", "b")
    message = (await cluster.layer.lift([AB], HalfOpen())).description
    assert message.startswith(
        "dropped 14 bytes on 1 link, closed one side of 1 connection on 1 link"
    )
    await at_a.is_reset()
    await works(cluster, "a", "b")


@pytest.mark.parametrize("how", ["close", "break"])
async def test_an_end_is_heard_late_and_what_was_said_before_in_time(
    cluster: Cluster, how: str
) -> None:
    near, far = await cluster.connect("a", "b")
    await cluster.layer.impose([AB], SlowClose(HOUR))
    await passes(near, far)
    near.transport.write_eof() if how == "close" else near.break_off()
    await cluster.until(lambda: cluster.layer.counts(AB).closes_delayed == 1)
    await cluster.settle()
    assert not far.ended
    assert not far.lost
    assert await cluster.layer.lift([AB], SlowClose(HOUR)) == Evidence(
        "delayed the closing of 1 connection on 1 link", effect=True
    )
    await far.until(lambda peer: peer.ended or peer.lost)


async def test_a_flapping_link_is_cut_and_whole_by_turns(cluster: Cluster) -> None:
    flapping = Flapping(Nanos(20 * MS), turn=1, turns=2)
    near, far = await cluster.connect("a", "b")
    await cluster.layer.impose([AB], flapping)
    await passes(near, far)
    link_state = cluster.layer._states[AB]
    for _ in range(2):
        await cluster.until(lambda: link_state.cut)
        swallowed = await cluster.dial("a", "b")
        swallowed.send(b"anybody?")
        await swallowed.is_reset()
    await cluster.until(lambda: link_state.cut)
    assert "dropped" in (await cluster.layer.lift([AB], flapping)).description
    assert not link_state.cut
    await works(cluster, "a", "b")
    await cluster.settle()
    assert cluster.layer._active == []


async def test_conditions_on_one_link_are_lifted_one_by_one(cluster: Cluster) -> None:
    near, far = await cluster.connect("a", "b")
    await cluster.layer.impose([AB], CUT)
    await cluster.layer.impose([AB, BA], CUT)
    await cluster.layer.impose([AB], Slow(HOUR))
    near.send(b"lost")
    assert "dropped 4 bytes" in (await cluster.layer.lift([AB], CUT)).description
    await cluster.settle()
    assert near.untouched
    assert far.untouched
    await cluster.layer.lift([AB, BA], CUT)
    await near.is_reset()
    near, far = await cluster.connect("a", "b")
    near.send(b"held")
    await cluster.until(lambda: cluster.layer.counts(AB).bytes_delayed == 4)
    assert not far.received
    await cluster.layer.lift([AB], Slow(HOUR))
    await far.hears(b"held")
    assert await cluster.layer.lift([AB], CUT) == Evidence(
        "nothing to undo: the fault was not active", effect=False
    )


async def test_slownesses_add_up(cluster: Cluster) -> None:
    near, far = await cluster.connect("a", "b")
    loop = asyncio.get_running_loop()
    for distribution in Distribution:
        await cluster.layer.impose([AB], Slow(Nanos(10 * MS), Nanos(0), distribution))
    began = loop.time()
    await passes(near, far)
    assert loop.time() - began >= 0.040


HEALABLE: tuple[Condition, ...] = (
    CUT,
    Refusing(),
    Slow(HOUR),
    Throttled(1),
    HalfOpen(),
    SlowClose(HOUR),
    ConnectionLimit(1),
    Flapping(HOUR),
)


@pytest.mark.parametrize("condition", HEALABLE, ids=lambda c: type(c).__name__)
async def test_healing_all_lifts_every_condition(cluster: Cluster, condition: Condition) -> None:
    await cluster.connect("a", "b")
    await cluster.layer.impose([AB, BA, Link(CLIENTS, "b")], condition)
    await cluster.layer.heal()
    for source in ("a", CLIENTS):
        await works(cluster, source, "b")
        await works(cluster, source, "b")
    assert cluster.layer._active == []


DIES = """
import asyncio, random, sys
from hearsay.nemesis.links.proxy.proxy_layer import ProxyLayer
from hearsay.nemesis.links.conditions import Cut
from hearsay.nemesis.conditions import CLIENTS, Link

async def main():
    layer = ProxyLayer(["n"], random.Random(0))
    layer.retarget("n", "127.0.0.1", int(sys.argv[1]))
    await layer.impose([Link(CLIENTS, "n")], Cut())
    print(layer.address(CLIENTS, "n")[1], flush=True)
    await asyncio.Event().wait()

asyncio.run(main())
"""


@pytest.mark.deep
async def test_when_the_harness_is_killed_nothing_of_its_faults_is_left(cluster: Cluster) -> None:
    port = cluster.servers["a"]._server
    assert port is not None
    harness = await asyncio.create_subprocess_exec(
        sys.executable,
        "-c",
        DIES,
        str(port.sockets[0].getsockname()[1]),
        stdout=asyncio.subprocess.PIPE,
        env={**os.environ, "PYTHONPATH": str(Path(__file__).parents[4])},
    )
    assert harness.stdout is not None
    address = ("127.0.0.1", int(await harness.stdout.readline()))
    loop = asyncio.get_running_loop()
    _, near = await loop.create_connection(Peer, *address)
    near.send(b"swallowed")
    await cluster.settle()
    assert near.untouched
    harness.send_signal(signal.SIGKILL)
    await harness.wait()
    await near.until(lambda peer: peer.ended or peer.lost)
    with pytest.raises(ConnectionRefusedError):
        await loop.create_connection(Peer, *address)
    await works(cluster, "b", "a")
    near.transport.abort()
