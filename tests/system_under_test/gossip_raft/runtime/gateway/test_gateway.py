from __future__ import annotations

from contextlib import AsyncExitStack, closing
from pathlib import Path

import httpx
import pytest

from hearsay.base.names import NodeId
from hearsay.system_under_test.gossip_raft.core.client_session import SessionTimeouts
from hearsay.system_under_test.gossip_raft.core.config import OPERATIONS_MAX
from hearsay.system_under_test.gossip_raft.core.messages import LogEntries, ReadLog
from hearsay.system_under_test.gossip_raft.core.types import (
    Append,
    Compacted,
    Entry,
    LogIndex,
    Put,
    Raw,
    Term,
)
from hearsay.system_under_test.gossip_raft.runtime.cluster import GatewayProcess
from hearsay.system_under_test.gossip_raft.runtime.configuration import Configuration
from hearsay.system_under_test.gossip_raft.runtime.errors import BadRequest, TooManyObjects
from hearsay.system_under_test.gossip_raft.runtime.gateway.gateway import parse_objects
from hearsay.system_under_test.gossip_raft.runtime.gateway.service import GatewayService, RawObjects
from hearsay.system_under_test.programs.processes.child import UnexpectedExit
from hearsay.system_under_test.programs.processes.ports import ReservedPort
from tests.system_under_test.gossip_raft.runtime.live import live_cluster


def unexpected(death: UnexpectedExit) -> None:
    pytest.fail(str(death))


def test_objects_are_kept_as_they_came() -> None:
    assert parse_objects(b' [ {"a":  1} , {"b":[1.0,"\\u00e9"]}]') == (
        Raw('{"a":  1}'),
        Raw('{"b":[1.0,"\\u00e9"]}'),
    )
    assert parse_objects(b"[]") == ()


@pytest.mark.parametrize(
    ("body", "problem"),
    [
        (b"", "not JSON"),
        (b"[{}", "not JSON"),
        (b'["\xff"]', "not JSON"),
        (b"[" * 100_000, "not JSON"),
        (b"{}", "list of objects"),
        (b"[{}, 1]", "item 1 is not one"),
    ],
    ids=["empty", "cut", "not UTF-8", "deep", "an object", "a number"],
)
def test_body_that_is_no_list_of_objects_is_a_bad_request(body: bytes, problem: str) -> None:
    with pytest.raises(BadRequest, match=problem):
        parse_objects(body)


def test_more_objects_than_a_node_does_in_one_go_are_refused() -> None:
    def body(size: int) -> bytes:
        return b"[" + b",".join([b"{}"] * size) + b"]"

    assert len(parse_objects(body(OPERATIONS_MAX))) == OPERATIONS_MAX
    with pytest.raises(TooManyObjects, match="the list has 10,001 objects; send at most 10,000"):
        parse_objects(body(OPERATIONS_MAX + 1))


async def test_a_window_that_moves_while_it_is_read_leaves_no_gap(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    def entry(index: int) -> Entry:
        return Entry(Term(1), LogIndex(index), None, (Raw(f"{index}"), Raw("x"), Put("k", 1)))

    pages = {
        1: LogEntries((entry(1), entry(2)), LogIndex(9)),
        3: LogEntries((entry(8),), LogIndex(9), Compacted(LogIndex(7), 14)),
        9: LogEntries((entry(9),), LogIndex(9), Compacted(LogIndex(7), 14)),
    }

    async def request(_service: GatewayService, _node: NodeId, request: ReadLog) -> LogEntries:
        return pages[request.first]

    monkeypatch.setattr(GatewayService, "query", request)
    configuration = Configuration(tmp_path / "c.json", "test", {NodeId("n0"): "127.0.0.1:1"})
    service = GatewayService(configuration, SessionTimeouts())
    assert await service.log() == RawObjects(14, ("8", "x", "9", "x"))
    pages[3] = LogEntries((entry(8), entry(9)), LogIndex(9), Compacted(LogIndex(2), 4))
    # The first entries are compacted by now, but no entry in between is missing.
    assert await service.log() == RawObjects(0, ("1", "x", "2", "x", "8", "x", "9", "x"))
    await service.close()


@pytest.mark.live
@pytest.mark.deep
async def test_put_all_answers_when_committed_whichever_node_leads(tmp_path: Path) -> None:
    async with live_cluster(tmp_path) as cluster, AsyncExitStack() as stack:
        await cluster.write(Put("x", 1), Append("l", "a"))
        port = stack.enter_context(closing(ReservedPort()))
        file = cluster.configuration(port.address)
        gateway = GatewayProcess(file, tmp_path / "gateway.log", unexpected, timeout_s=3)
        stack.push_async_callback(gateway.stop)
        async with httpx.AsyncClient(base_url=f"http://{await gateway.start()}") as http:
            # There are more requests than nodes, so every node is some session's first contact.
            for number in range(5):
                answer = await http.post("/put_all", json=[{"n": number}, {"m": number}])
                assert answer.status_code == 200, answer.text
                assert answer.json()["entries"] == 2

            log = (await http.get("/log")).json()
            assert log[0] == {"n": 0}
            assert len(log) <= 10  # One node's view may lag.
            assert (await http.get("/kv/x")).json()["value"] == 1
            assert (await http.get("/kv/l")).json()["value"] == ["a"]
            assert (await http.get("/kv/none/such")).json()["value"] is None
            for consistency in ("linearizable", "lease", "local"):
                read = (await http.get(f"/kv/x?consistency={consistency}")).json()
                assert read["consistency"] == consistency
                assert read["value"] == 1 or consistency == "local"  # A local read may be stale.
            assert (await http.get("/kv/x")).json()["consistency"] == "linearizable"
            assert (await http.get("/kv/x?consistency=perhaps")).status_code == 400

            leader = await cluster.leader()
            await cluster.processes.nodes[leader].kill()
            answer = await http.post("/put_all", json=[{"after": "the leader died"}])
            assert answer.status_code == 200, answer.text
            statuses = (await http.get("/status")).json()["nodes"]
            assert statuses[leader] is None
            roles = [status["role"] for status in statuses.values() if status is not None]
            assert roles.count("leader") == 1

            others = [
                process for node, process in cluster.processes.nodes.items() if node != leader
            ]
            for process in others:
                await process.pause()
            answer = await http.post("/put_all", json=[{"it": "hangs"}], timeout=30)
            assert answer.status_code == 504
            assert "outcome unknown" in answer.json()["error"]

        for process in others:
            await process.kill()
        # A request on a connection whose end the gateway has not yet seen has an unknown outcome.
        # Only a new gateway is certain to have none.
        assert await gateway.stop() == 0
        async with httpx.AsyncClient(base_url=f"http://{await gateway.start()}") as http:
            answer = await http.post("/put_all", json=[{}], timeout=30)
            assert answer.status_code == 503
            assert answer.headers["Retry-After"] == "1"
            assert (await http.get("/log")).status_code == 503
        assert await gateway.stop() == 0
