"""What the bundled clients make of their drivers' answers and errors.

A wrong ``Ok`` or ``Failed`` would blame a correct database.  An exception means "unknown".
"""

from __future__ import annotations

import asyncio
from types import SimpleNamespace
from typing import Any
from unittest.mock import AsyncMock, MagicMock

import pytest

from hearsay import Append, Call, CompareAndSet, Failed, Ok, Outcome, Read, Txn, Write
from tests.system_under_test.databases.without_driver import load, node_of

SWAP = CompareAndSet("k", 1, 2)


# --- Redis ---------------------------------------------------------------------------


def test_a_redis_transaction_returns_the_answers_of_its_reads_as_numbers() -> None:
    client = load("redis", "redis", "redis.exceptions").Client(node_of())
    client.redis.pipeline().execute.return_value = [True, "1", True, ["2", "3"], 3, None]
    steps = (Read("a"), Write("a", 5), Read("b"), Append("b", 4), Read("c"))
    assert client.call(Txn("", steps)) == Ok(1, [2, 3], None)


@pytest.mark.parametrize(
    ("expected", "sent", "held", "found"), [(None, "", "0", 0), (0, 0, None, None)]
)
def test_a_redis_compare_and_set_tells_zero_from_nothing(
    expected: int | None, sent: object, held: str | None, found: int | None
) -> None:
    redis = load("redis", "redis", "redis.exceptions")
    client = redis.Client(node_of())
    client.redis.eval.return_value = held
    assert client.call(CompareAndSet("k", expected, 2)) == Ok(found)
    client.redis.eval.assert_called_once_with(redis.COMPARE_AND_SET, 1, "k", sent, 2)


# --- MariaDB and PostgreSQL ----------------------------------------------------------


@pytest.mark.parametrize(("row", "value"), [(None, None), ((0, None), 0), ((None, "1,2"), [1, 2])])
def test_mariadb_reads_a_number_or_a_list_and_answers_only_after_the_commit(
    row: object, value: Any
) -> None:
    client = load("mariadb", "pymysql").Client(node_of())
    client.connection.cursor().__enter__().fetchone.return_value = row
    assert client.call(Read("k")) == Ok(value)

    client.connection.commit.side_effect = ConnectionError
    with pytest.raises(ConnectionError):
        client.call(Read("k"))


@pytest.mark.parametrize(
    ("reads", "call", "asked"),
    [
        ("primary", Read("k"), "n0"),
        ("replica", Read("k"), "n1"),
        ("replica", Txn("", (Read("k"), Write("k", 1))), "n0"),
    ],
)
def test_a_postgres_replica_gets_only_calls_that_write_nothing(
    reads: str, call: Call, asked: str
) -> None:
    postgres = load("postgres", "psycopg")
    postgres.psycopg.connect.side_effect = lambda **_: MagicMock(
        **{"execute.return_value.fetchone.return_value": (0, None)}
    )
    client = postgres.Client(node_of("n1"), "10.0.0.1:1", "serializable", reads)
    assert (client.call(call), client.asked) == (Ok(0), asked)


# --- MongoDB -------------------------------------------------------------------------


@pytest.fixture
def mongodb() -> Any:
    parts = ("client_session", "errors", "read_concern")
    return load("mongodb", "bson", "pymongo", *(f"pymongo.{part}" for part in parts))


def test_a_mongodb_transaction_has_failed_only_if_its_commit_was_not_sent(mongodb: Any) -> None:
    client, txn = mongodb.Client(node_of(), mongodb.system), Txn("", (Write("k", 1),))
    client.mongo.start_session().__enter__().commit_transaction.side_effect = mongodb.PyMongoError
    with pytest.raises(mongodb.PyMongoError):
        client.call(txn)

    client.documents.update_one.side_effect = mongodb.PyMongoError
    assert client.call(txn) == Failed("not committed: PyMongoError")


@pytest.mark.parametrize(
    ("expected", "matched", "did_upsert", "outcome"),
    [
        (1, 1, False, Ok(1)),
        (None, 0, True, Ok(None)),
        (1, 0, False, Failed("it has another value")),
    ],
)
def test_a_mongodb_compare_and_set_succeeds_if_it_has_changed_or_made_a_document(
    *, mongodb: Any, expected: int | None, matched: int, did_upsert: bool, outcome: Outcome
) -> None:
    client = mongodb.Client(node_of(), mongodb.system)
    update = client.documents.update_one
    update.return_value = SimpleNamespace(matched_count=matched, did_upsert=did_upsert)
    assert client.call(CompareAndSet("k", expected, 2)) == outcome
    assert update.call_args.kwargs == {"upsert": expected is None}


# --- ZooKeeper -----------------------------------------------------------------------


@pytest.fixture
def zookeeper() -> Any:
    parts = ("client", "exceptions", "handlers", "handlers.threading")
    return load("zookeeper", "kazoo", *(f"kazoo.{part}" for part in parts))


def test_zookeeper_sends_nothing_while_it_is_not_connected(zookeeper: Any) -> None:
    client = zookeeper.Client(node_of())
    client.zk = SimpleNamespace(connected=False)
    assert client.call(Write("k", 1)) == Failed("not connected")


@pytest.mark.parametrize(("held", "writes"), [(1, [("k", b"2", 7)]), (3, [])])
def test_a_zookeeper_compare_and_set_writes_only_over_the_version_that_it_has_read(
    zookeeper: Any, held: int, writes: list[object]
) -> None:
    client = zookeeper.Client(node_of())
    client.zk.last_zxid = 9
    client.zk.get.return_value = str(held), SimpleNamespace(version=7)
    assert client.call(SWAP) == Ok(held, version=9)
    assert [write.args for write in client.zk.set.call_args_list] == writes


@pytest.mark.parametrize(
    ("reads", "requests"),
    [("local", ["get"]), ("after-sync", ["sync", "get"]), ("after-write", ["set", "get"])],
)
def test_a_zookeeper_read_follows_its_barrier_and_finds_nothing_in_a_missing_znode(
    zookeeper: Any, reads: str, requests: list[str]
) -> None:
    client = zookeeper.Client(node_of(), reads)
    client.zk.last_zxid = 9
    client.zk.get.side_effect = zookeeper.NoNodeError
    assert client.call(Read("k")) == Ok(None, version=9)
    assert [name for name, _, _ in client.zk.method_calls] == ["start", *requests]


# --- NATS ----------------------------------------------------------------------------

NATS_PARTS = ("aio", "aio.client", "errors", "js", "js.api", "js.errors")
MESSAGES = [(1, 3, b"5"), (2, 4, b"1"), (3, 6, b""), (4, 8, b""), (5, 9, b"7")]
"""The number of each delivery, its place in the stream, and its data; a marker has none."""


def nats_client(workload: str, messages: list[tuple[int, int, bytes]]) -> Any:
    """Return a client whose marker is message 8 of the stream."""
    nats = load("nats", "nats", *(f"nats.{part}" for part in NATS_PARTS))
    client = nats.Client(MagicMock(), workload)
    client.jetstream = AsyncMock()
    client.jetstream.publish.return_value.seq = 8
    client.jetstream.subscribe.return_value.next_msg.side_effect = [
        MagicMock(data=data, **{"metadata.sequence": SimpleNamespace(consumer=number, stream=at)})
        for number, at, data in messages
    ]
    return client


@pytest.mark.parametrize(("workload", "value"), [("set-full", (5, 1)), ("register", 1)])
def test_a_nats_read_ends_at_its_own_marker(workload: str, value: Any) -> None:
    assert asyncio.run(nats_client(workload, MESSAGES).call(Read("k"))) == Ok(value)


def test_a_nats_read_that_has_missed_a_delivery_has_no_answer() -> None:
    with pytest.raises(ConnectionError, match="a delivery was dropped"):
        asyncio.run(nats_client("set-full", MESSAGES[1:]).call(Read("k")))


def test_a_nats_compare_and_set_expects_the_message_that_it_has_read_to_be_the_last() -> None:
    client = nats_client("register", MESSAGES)
    assert asyncio.run(client.call(SWAP)) == Ok(1)
    published = client.jetstream.publish.call_args
    assert published.args == ("keys.k.value", b"2")
    assert list(published.kwargs["headers"].values()) == ["4"]
