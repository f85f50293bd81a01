"""The router delivers each message to its dest, unless a fault of its link comes between."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Iterator
from contextlib import closing, contextmanager
from functools import partial
from pathlib import Path

import pytest

from hearsay.base.units import SECOND, Nanos
from hearsay.base.wall_clock import RunClock
from hearsay.histories.journal.messages import MessageWriter, read_counts, read_messages
from hearsay.nemesis.conditions import CLIENTS, Link
from hearsay.nemesis.links.conditions import Condition, Cut, Lossy, Slow, Throttled
from hearsay.nemesis.links.maelstrom.router import BadMessage, Message, Router, message_of
from hearsay.system_under_test.interface.maelstrom_network import MaelstromNetwork

NODES = ("n0", "n1", "n2")
HOUR_S = 3600
N0_TO_N1 = [Link("n0", "n1")]


class Cluster:
    """Three nodes and the client c1, which only note what they get."""

    def __init__(self, router: Router) -> None:
        self.router = router
        self._got: asyncio.Queue[Message] = asyncio.Queue()
        router.inboxes.update(dict.fromkeys(NODES, self._take))
        assert router.add_client(self._take) == "c1"

    def _take(self, message: Message) -> bool:
        self._got.put_nowait(message)
        return True

    def send(self, sender: str, dest: str, src: str = "", **fields: object) -> None:
        self.router.send(sender, message_of(src or sender, dest, {"type": "hello", **fields}))

    async def arrived(self) -> list[str]:
        """Return the messages that arrive before one that is sent now and has no latency."""
        self.send("c1", "n2", type="last")
        routes = []
        while (message := await self.next()).fields["type"] != "last":
            routes.append(f"{message.src}>{message.dest}")
        return routes

    async def next(self) -> Message:
        return await asyncio.wait_for(self._got.get(), 20)


@contextmanager
def cluster_in(directory: Path, latency_ms: int = 0) -> Iterator[Cluster]:
    make = partial(Router, NODES, MaelstromNetwork(latency_ms=latency_ms), random.Random(1))
    with MessageWriter(directory / "m") as record, closing(make(RunClock(), record)) as router:
        yield Cluster(router)


async def test_any_node_reaches_a_client_a_peer_and_itself(tmp_path: Path) -> None:
    with cluster_in(tmp_path) as cluster:
        cluster.send("c1", "n0")
        cluster.send("n0", "n1", src="c1")
        cluster.send("n1", "c1")
        cluster.send("n1", "n1")
        assert await cluster.arrived() == ["c1>n0", "c1>n1", "n1>c1", "n1>n1"]


async def test_latency_spares_only_clients(tmp_path: Path) -> None:
    with cluster_in(tmp_path, latency_ms=1000 * HOUR_S) as cluster:
        for dest in ("n0", "n1", "lin-kv", "c1"):
            cluster.send("n0", dest)
        assert await cluster.arrived() == ["n0>c1"]
    under_way = {
        message.target for message in read_messages(tmp_path / "m") if message.arrived is None
    }
    assert under_way == {"n0", "n1", "lin-kv"}


async def test_cut_loses_messages_of_one_direction_whatever_their_src(tmp_path: Path) -> None:
    with cluster_in(tmp_path) as cluster:
        cluster.send("n0", "n1")  # It is still under way.
        await cluster.router.impose(N0_TO_N1, Cut())
        cluster.send("n0", "n1", src="c1")
        cluster.send("n1", "n0")
        assert await cluster.arrived() == ["n1>n0"]
        assert "dropped 2 messages" in repr(await cluster.router.lift(N0_TO_N1, Cut()))
        cluster.send("n0", "n1")
        assert await cluster.arrived() == ["n0>n1"]
    lost = [message for message in read_messages(tmp_path / "m") if message.arrived is None]
    assert [(message.source, message.target, message.kind) for message in lost] == [
        ("n0", "n1", "hello")
    ] * 2


async def test_answer_takes_the_link_of_the_node_that_sends_it(tmp_path: Path) -> None:
    with cluster_in(tmp_path) as cluster:
        await cluster.router.impose([Link("n0", CLIENTS)], Cut())
        cluster.send("n0", "c1")
        cluster.send("n1", "c1")
        assert await cluster.arrived() == ["n1>c1"]


@pytest.mark.parametrize(
    ("condition", "during", "after"),
    [
        (Slow(Nanos(HOUR_S * SECOND)), 0, 1),
        (Throttled(1), 0, 1),
        (Lossy(loss=1), 0, 0),
        (Lossy(duplication=1), 2, 0),
    ],
)
async def test_condition_hits_a_message_which_counts_once(
    tmp_path: Path, condition: Condition, during: int, after: int
) -> None:
    with cluster_in(tmp_path) as cluster:
        await cluster.router.impose(N0_TO_N1, condition)
        cluster.send("n0", "n1", padding="x" * HOUR_S)
        assert len(await cluster.arrived()) == during
        assert (await cluster.router.lift(N0_TO_N1, condition)).effect
        assert len(await cluster.arrived()) == after
    counts = read_counts(tmp_path / "m")
    assert counts is not None
    assert counts.between_servers == 1


async def test_service_answers_the_src_and_names_a_missing_field(tmp_path: Path) -> None:
    with cluster_in(tmp_path) as cluster:
        cluster.router.send("n0", message_of("c1", "lin-kv", {"key": 1, "msg_id": 7}))
        answer = await cluster.next()
    assert (answer.src, answer.dest) == ("lin-kv", "c1")
    message = "the request lacks the field 'type'"
    assert answer.fields == {"type": "error", "code": 12, "text": message, "in_reply_to": 7}


@pytest.mark.parametrize(
    ("line", "message"),
    [
        (b"hello", "not JSON .*: hello"),
        (b"", "not JSON .*: an empty line"),
        (b'{"src": "n0", "dest": "n1", "body": {"a": "\xff"}}', "not JSON"),
        (b'{"src": "n0", "dest": "n1", "body": {}}{"src": "n0"}', "not JSON"),
        (b"[1]", "malformed message"),
        (b'{"src": "n0", "body": {}}', "malformed message .*`dest`"),
        (b'{"src": null, "dest": "n1", "body": {}}', "malformed message .*src"),
        (b'{"src": "n0", "dest": "n1", "body": "hi"}', "body is not an object"),
        (b'{"src": "n0", "dest": "n3", "body": {}}', r"dest 'n3' is none .*\(n0 to n2\)"),
        (b'{"src": "n0", "dest": "c2", "body": {}}', "dest 'c2' is none"),
        (b'{"src": "", "dest": "n1", "body": {}}', "src '' is none"),
    ],
)
async def test_undeliverable_line_is_named(tmp_path: Path, line: bytes, message: str) -> None:
    with cluster_in(tmp_path) as cluster:
        cluster.router.parse(b'{"id": 4, "src": "c1", "dest": "seq-kv", "body":  {} }\r')
        with pytest.raises(BadMessage, match=message):
            cluster.router.parse(line)


@pytest.mark.parametrize(("condition", "counts"), [(Cut(), True), (Lossy(1.0, 0, 0), False)])
async def test_only_a_cut_counts_without_traffic(
    tmp_path: Path, condition: Condition, *, counts: bool
) -> None:
    with cluster_in(tmp_path) as cluster:
        await cluster.router.impose(N0_TO_N1, condition)
        assert (await cluster.router.lift(N0_TO_N1, condition)).effect is counts


async def test_a_delay_does_not_carry_a_message_over_a_cut(tmp_path: Path) -> None:
    with cluster_in(tmp_path) as cluster:
        await cluster.router.impose(N0_TO_N1, Slow(Nanos(HOUR_S * SECOND)))
        cluster.send("n0", "n1")
        await cluster.router.impose(N0_TO_N1, Cut())
        await cluster.router.heal()
        assert await cluster.arrived() == []
