"""The bundled client of etcd, against a gateway that gives prepared answers."""

from __future__ import annotations

import json
import socket
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from http.client import HTTPException, IncompleteRead, parse_headers
from pathlib import Path

import pytest

import hearsay
from hearsay import CompareAndSet, Node, Ok, Poll, Read, Txn
from hearsay.system_under_test.databases.etcd import Client, Etcd, encode
from tests.skips import require_program

ABSENT = {"header": {"revision": "2"}}
SEVEN = {**ABSENT, "kvs": [{"value": encode(7), "mod_revision": "2"}]}
COMMITTED = {"succeeded": True, "header": {"revision": "3"}}


def answer(content: object, status: str = "200 OK", *, has_length: bool = True) -> bytes:
    body = json.dumps(content)
    length = f"Content-Length: {len(body)}\r\n" if has_length else ""
    return f"HTTP/1.1 {status}\r\n{length}\r\n{body}".encode()


@contextmanager
def client_of(*connections: list[bytes]) -> Iterator[tuple[Client, list[str]]]:
    """Yield a client, and the paths that it has asked for; each connection has its own answers."""
    paths: list[str] = []

    def serve() -> None:
        for answers in connections:
            with listener.accept()[0] as connection, connection.makefile("rb") as requests:
                for prepared in answers:
                    paths.append(requests.readline().split()[1].decode())
                    requests.read(int(parse_headers(requests).get("Content-Length", 0)))
                    connection.sendall(prepared)

    with socket.create_server(("127.0.0.1", 0)) as listener, ThreadPoolExecutor(1) as thread:
        listener.settimeout(30)
        served = thread.submit(serve)
        ports = {"client": listener.getsockname()[1]}
        node = Node(name="n0", ports=ports, directory=Path(), members={})
        with closing(Client(node)) as client:
            yield client, paths
        served.result()


def test_a_compare_and_set_that_finds_another_value_only_reads() -> None:
    with client_of([answer(SEVEN)]) as (client, paths):
        assert repr(client.call(CompareAndSet("k", 1, 2))) == "Ok(7, version=2)"
    assert paths == ["/v3/kv/range"]


@pytest.mark.parametrize(
    ("call", "reads"), [(CompareAndSet("k", 7, 8), 1), (Txn("j", (Read("j"), Read("k"))), 2)]
)
def test_a_write_or_a_second_key_needs_a_commit(call: CompareAndSet | Txn, reads: int) -> None:
    with client_of([*[answer(SEVEN)] * reads, answer(COMMITTED)]) as (client, paths):
        assert repr(client.call(call)) == repr(Ok(*((7,) * reads), version=3))
    assert paths == [*["/v3/kv/range"] * reads, "/v3/kv/txn"]


def test_the_client_connects_again_after_an_answer_that_ends_with_the_connection() -> None:
    with client_of([answer(SEVEN, has_length=False)], [answer(ABSENT)]) as (client, _):
        assert client.call(Read("k")) == Ok(7)
        assert client.call(Read("k")) == Ok(None)


@pytest.mark.parametrize("is_compacted", [False, True])
def test_a_watch_shows_its_stream_unless_that_was_compacted(*, is_compacted: bool) -> None:
    pairs = [{"value": encode(10 * at), "mod_revision": str(at)} for at in (3, 2)]
    last = {"compact_revision": "3"} if is_compacted else {"events": [{"kv": pairs[0]}]}
    lines = "".join(f"{json.dumps({'result': result})}\n" for result in ({"created": True}, last))
    head = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"
    stream = f"{head}{len(lines):x}\r\n{lines}\r\n".encode()
    with client_of([answer({"kvs": pairs})], [stream]) as (client, _):
        shown = client.call(Txn("k", (Poll("k", 1),)))
    assert shown == Ok((2, 20, 3, 30) if is_compacted else (3, 30))


@pytest.mark.parametrize(
    ("message", "error", "text"),
    [
        (answer({"message": "no leader"}, "503 Unavailable"), HTTPException, "no leader"),
        (b"", ConnectionResetError, "without response"),
        (answer(SEVEN)[:20], json.JSONDecodeError, "Expecting"),
        (answer(SEVEN)[:-1], IncompleteRead, "1 more expected"),
    ],
)
def test_an_error_or_a_broken_answer_gives_no_outcome(
    message: bytes, error: type[Exception], text: str
) -> None:
    with client_of([message]) as (client, _), pytest.raises(error, match=text):
        client.call(Read("k"))


@pytest.mark.parametrize(
    ("applied_before", "committed_after", "digest"), [(7, 7, 3), (6, 7, None), (7, 8, None)]
)
def test_a_revision_is_a_digest_only_if_no_entry_was_applied_around_it(
    applied_before: int, committed_after: int, digest: int | None
) -> None:
    statuses = [
        {"header": {"revision": "3"}, "raftIndex": str(index), "raftAppliedIndex": str(index)}
        for index in (applied_before, committed_after)
    ]
    raft = {"raft.status": {"term": 2, "raftState": "StateLeader", "commit": committed_after}}
    with client_of([*map(answer, statuses), answer(raft)]) as (client, _):
        status = Etcd().query_status(client)
    assert (status.applied_index, status.digest) == (applied_before, digest)


@pytest.mark.full
@pytest.mark.live
def test_a_real_cluster_is_valid_under_faults(tmp_path: Path) -> None:
    require_program("etcd")
    done = hearsay.run("etcd", faults="partition,kill,pause", time=15, seed=1, store=tmp_path)
    assert done, done
