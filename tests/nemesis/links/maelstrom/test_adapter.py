"""A station greets its node, and ends one that breaks the protocol.  The test plays the node."""

from __future__ import annotations

import asyncio
import json
import os
import random
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any, cast

import pytest

from hearsay.base.wall_clock import RunClock
from hearsay.nemesis.links.maelstrom import adapter
from hearsay.nemesis.links.maelstrom.line_stream import LineStream
from hearsay.nemesis.links.maelstrom.network import StdioNetwork
from hearsay.nemesis.links.maelstrom.router import message_of
from hearsay.system_under_test.interface.maelstrom_network import MaelstromNetwork
from hearsay.system_under_test.programs.processes.child import ChildProcess

TIMEOUT_S = 20


class FakeProcess:
    """The process of n0, in a cluster of two."""

    paused = False

    def __init__(self, stdio: StdioNetwork) -> None:
        self.stdio = stdio
        self.notes: list[str] = []
        self.violation: asyncio.Future[str] = asyncio.Future()
        self._lines: asyncio.Queue[bytes] = asyncio.Queue()

    @contextmanager
    def incarnation(self) -> Iterator[None]:
        with self.stdio.by_node["n0"].pipes(cast("ChildProcess", self)) as (stdin, stdout):
            ends = os.dup(stdin), os.dup(stdout)
            with closing(LineStream(*ends, self._lines.put_nowait, lambda: None)) as self._stream:
                yield

    def reject(self, violation: str) -> None:
        self.violation.set_result(violation)

    def append_to_log(self, text: str) -> None:
        self.notes.append(text)

    def send(self, dest: str, src: str = "n0", **body: object) -> None:
        self._stream.send(json.dumps({"src": src, "dest": dest, "body": body}).encode())

    async def hear(self) -> Any:
        return json.loads(await asyncio.wait_for(self._lines.get(), TIMEOUT_S))

    async def answer(self) -> Any:
        """Answer the next message as a right node would, and return its body."""
        message = await self.hear()
        body = message["body"]
        self.send(message["src"], type=f"{body['type']}_ok", in_reply_to=body["msg_id"])
        return body


@contextmanager
def played() -> Iterator[FakeProcess]:
    network, rng, nowhere = MaelstromNetwork(), random.Random(1), Path(os.devnull)
    stdio = StdioNetwork(
        network, ("n0", "n1"), "broadcast", rng, clock=RunClock(), messages_path=nowhere
    )
    with closing(stdio):
        yield FakeProcess(stdio)


async def test_the_handshake_precedes_early_messages_in_every_incarnation() -> None:
    with played() as node:
        for _ in range(2):
            with node.incarnation():
                node.stdio.links.send("n1", message_of("n1", "n0", {"type": "early"}))
                init = {"type": "init", "node_id": "n0", "node_ids": ["n0", "n1"], "msg_id": 1}
                assert await node.answer() == init
                assert (await node.answer())["topology"] == {"n0": ["n1"], "n1": ["n0"]}
                assert (await node.hear())["body"] == {"type": "early"}
        assert not node.violation.done()


async def test_node_may_call_a_service_before_it_answers_init() -> None:
    with played() as node, node.incarnation():
        await node.hear()
        node.send("lin-tso", type="ts", msg_id=1)
        assert (await node.hear())["body"] == {"type": "ts_ok", "ts": 0, "in_reply_to": 1}
        assert not node.notes


async def test_long_message_in_another_name_arrives_whole_and_is_noted_once() -> None:
    with played() as node, node.incarnation():
        await node.hear()
        for _ in range(2):
            node.send("n0", src="n1", text="x" * 300_000)
            assert len((await node.hear())["body"]["text"]) == 300_000
        assert [note[:26] for note in node.notes] == ["n0 sends in the name of n1"]


@pytest.mark.parametrize(
    "answer",
    [
        {"type": "init_ok"},
        {"type": "init_ok", "in_reply_to": "1"},
        {"type": "error", "code": 13, "in_reply_to": 1},
    ],
)
async def test_wrong_answer_to_init_is_quoted(answer: dict[str, Any]) -> None:
    with played() as node, node.incarnation():
        node.send((await node.hear())["src"], **answer)
        violation = await asyncio.wait_for(node.violation, TIMEOUT_S)
    assert violation.startswith("must answer init with")
    assert violation.endswith(json.dumps(answer))


async def test_silent_node_is_advised_to_flush(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(adapter, "HANDSHAKE_TIMEOUT_S", 0)
    monkeypatch.setattr(adapter, "HANDSHAKE_TIMEOUT_PER_NODE_S", 0)
    with played() as node, node.incarnation():
        violation = await asyncio.wait_for(node.violation, TIMEOUT_S)
    assert violation.startswith("did not answer init")
    assert violation.endswith("flush")
