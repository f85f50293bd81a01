"""Each list of refusals matches the errors as the system's real driver raises them.

A refusal that is missed only weakens the check.  An error that passes for a refusal although the
call may have taken effect would blame a correct database.
"""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from typing import Any

import grpc
import pytest

from hearsay import Call, CompareAndSet, Enqueue, MaelstromError, System, Txn, Write
from hearsay.base.user_errors import BUNDLED_DIR
from hearsay.planning.system_file import load_system
from hearsay.system_under_test.databases import (
    galera,
    maelstrom,
    mariadb,
    mongodb,
    nats,
    postgres,
    postgres_failover,
    rabbitmq,
    redis,
    valkey_cluster,
    zookeeper,
)
from tests.processes import ROOT
from tests.system_under_test.databases import mock_servers
from tests.system_under_test.databases.mock_servers import HANG_UP, HOST, serving

WRITE = Write("k1", 1)
SWAP = CompareAndSet("k1", 1, 2)


def example(path: str) -> System:
    return load_system(str(ROOT / "examples" / path))


def error_of(function: Callable[..., object], *arguments: object) -> Exception:
    with pytest.raises(Exception) as raised:  # noqa: PT011  The class is the driver's choice.
        function(*arguments)
    return raised.value


def error_of_call(client: Any, call: Call = WRITE) -> Exception:
    with closing(client):
        return error_of(client.call, call)


def test_every_bundled_list_is_tested_here() -> None:
    with_list = {path.stem for path in BUNDLED_DIR.glob("*.py") if "refusals=" in path.read_text()}
    assert with_list <= globals().keys()


@pytest.mark.parametrize(
    ("fields", "is_refusal"),
    [
        *(({"code": code}, True) for code in (1, 10, 11, 12, 14, 20, 21, 22, 30)),
        *(({"code": code, "text": "11 tries"}, False) for code in (0, 13, 15, 1000)),
        ({"text": "timed out"}, False),  # Maelstrom's Go library leaves out the code 0.
        ({"code": None}, False),
    ],
    ids=repr,
)
def test_maelstrom(fields: dict[str, object], is_refusal: bool) -> None:
    with serving(mock_servers.maelstrom, fields) as node:
        error = error_of_call(maelstrom.Client(node))
    assert isinstance(error, MaelstromError)
    assert maelstrom.system.clients.is_refusal(error) == is_refusal


def test_a_maelstrom_code_must_be_an_integer() -> None:
    with serving(mock_servers.maelstrom, {"code": "11"}) as node:
        error = error_of_call(maelstrom.Client(node))
    assert "its field 'code' is wrong" in str(error)
    assert not maelstrom.system.clients.is_refusal(error)


READ_ONLY = "-READONLY You can't write against a read only replica."
LOADING = "-LOADING Redis is loading the dataset in memory"
NO_REPLICAS = "-NOREPLICAS Not enough good replicas to write."
MASTER_DOWN = "-MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'."


@pytest.mark.parametrize("call", [WRITE, SWAP], ids=["transaction", "script"])
@pytest.mark.parametrize("reply", [READ_ONLY, LOADING, NO_REPLICAS, MASTER_DOWN])
def test_redis_refuses_a_command(reply: str, call: Call) -> None:
    aborted = "-EXECABORT Transaction discarded because of previous errors."
    with serving(mock_servers.redis, {"SET": reply, "EVAL": reply, "EXEC": aborted}, []) as node:
        error = error_of_call(redis.Client(node), call)
    assert redis.system.clients.is_refusal(error)


@pytest.mark.parametrize(
    ("reply", "is_refusal"),
    [
        (f"-EXECABORT Transaction discarded because of: {NO_REPLICAS[1:]}", True),
        (f"*3\r\n+OK\r\n+OK\r\n{READ_ONLY}", False),  # The first write has taken effect.
        (HANG_UP, False),
    ],
)
def test_redis_queues_a_transaction_and_then_fails(reply: str, is_refusal: bool) -> None:
    received: list[str] = []
    with serving(mock_servers.redis, {"SET": "+QUEUED", "EXEC": reply}, received) as node:
        error = error_of_call(redis.Client(node), Txn("", (WRITE, Write("k2", 2))))
    assert redis.system.clients.is_refusal(error) == is_refusal
    assert received.count("EXEC") == 1, "the driver must not repeat the transaction"


@pytest.mark.parametrize(
    ("reply", "is_refusal"), [(READ_ONLY, True), (LOADING, True), (HANG_UP, False)]
)
def test_the_redis_starter(reply: str, is_refusal: bool) -> None:
    system = example("starters/redis_system.py")
    with serving(mock_servers.redis, {"SET": reply}, []) as node:
        error = error_of_call(system.connect(node))
    assert system.clients.is_refusal(error) == is_refusal


@pytest.mark.parametrize(
    ("reply", "is_refusal"), [("-CLUSTERDOWN The cluster is down", True), (HANG_UP, False)]
)
def test_valkey_cluster(reply: str, is_refusal: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    received: list[str] = []
    with serving(mock_servers.redis, {"SET": reply}, received) as node:
        monkeypatch.setattr(valkey_cluster, "PORT", node.port())
        client = valkey_cluster.Client(node, idle=[])
        with closing(client.cluster):
            error = error_of_call(client)
    assert valkey_cluster.system.clients.is_refusal(error) == is_refusal
    assert received.count("SET") == 1, "the driver must not repeat the write"


@pytest.mark.parametrize("failing", ["update", "commit"])
@pytest.mark.parametrize(
    ("sqlstate", "is_refusal"),
    [
        ("40001", True),  # serialization_failure
        ("40P01", True),  # deadlock_detected
        ("40003", False),  # statement_completion_unknown
        ("57P01", False),  # admin_shutdown
        (HANG_UP, False),
    ],
)
def test_postgres(failing: str, sqlstate: str, is_refusal: bool) -> None:
    with serving(mock_servers.postgres, failing, sqlstate) as node:
        client = postgres.Client(node, node.address_of("n0"), "serializable", "primary")
        error = error_of_call(client)
    examples = map(example, ("starters/sql_system.py", "patroni/patroni_system.py"))
    for system in (postgres.system, postgres_failover.system, *examples):
        assert system.clients.is_refusal(error) == is_refusal


@pytest.mark.parametrize("failing", ["insert", "commit"])
@pytest.mark.parametrize(
    ("code", "is_refusal"),
    [
        (1020, True),  # ER_CHECKREAD
        (1205, True),  # ER_LOCK_WAIT_TIMEOUT
        (1213, True),  # ER_LOCK_DEADLOCK
        (1180, False),  # ER_ERROR_DURING_COMMIT
        (1927, False),  # ER_CONNECTION_KILLED
        (HANG_UP, False),
    ],
)
def test_mariadb(failing: str, code: int | str, is_refusal: bool) -> None:
    with serving(mock_servers.mariadb, failing, code) as node:
        error = error_of_call(mariadb.Client(node))
    assert mariadb.system.clients.is_refusal(error) == is_refusal
    assert galera.system.clients.is_refusal(error) == is_refusal


def test_a_galera_node_outside_the_primary_component_refuses() -> None:
    with serving(mock_servers.mariadb, "insert", 1047) as node:
        error = error_of_call(mariadb.Client(node))
    assert galera.system.clients.is_refusal(error)


@pytest.mark.deep
@pytest.mark.parametrize(
    ("call", "last_command", "has_primary"),
    [
        (WRITE, "update", False),
        (WRITE, "update", True),
        # The driver tries a commit again, and then finds no primary.  The first may have succeeded.
        (Txn("", (WRITE,)), "commitTransaction", True),
    ],
)
def test_mongodb_refuses_only_if_it_had_no_primary_to_send_to(
    call: Call, last_command: str, has_primary: bool
) -> None:
    is_primary = threading.Event()
    if has_primary:
        is_primary.set()
    with serving(mock_servers.mongodb, last_command, is_primary) as node:
        error = error_of_call(mongodb.Client(node, mongodb.system), call)
    assert not is_primary.is_set(), "a primary must have got the last command"
    assert mongodb.system.clients.is_refusal(error) != has_primary


@pytest.mark.parametrize(
    ("answer", "is_refusal"),
    [
        (None, True),
        ({"code": 400, "err_code": 10071}, True),  # The last sequence number is another one.
        ({"code": 503, "err_code": 10077}, False),  # The store has failed.
    ],
    ids=repr,
)
def test_nats(answer: dict[str, int] | None, is_refusal: bool) -> None:
    async def write() -> None:
        async with await nats.connect(node) as connection:
            await nats.Client(connection, "register").call(WRITE)

    with serving(mock_servers.nats, answer) as node:
        error = error_of(asyncio.run, write())
    assert nats.system.clients.is_refusal(error) == is_refusal


@pytest.mark.filterwarnings("ignore:BlockingConnection is deprecated")
@pytest.mark.parametrize(
    ("reaction", "is_refusal"), [("return", True), ("nack", False), (HANG_UP, False)]
)
def test_rabbitmq(reaction: str, is_refusal: bool) -> None:
    with serving(mock_servers.rabbitmq, reaction) as node:
        error = error_of_call(rabbitmq.Client(node, "quorum"), Enqueue("k", 1))
    assert rabbitmq.system.clients.is_refusal(error) == is_refusal


@pytest.mark.parametrize(
    ("code", "is_refusal"),
    [
        (-101, True),  # NONODE
        (-103, True),  # BADVERSION
        (-110, True),  # NODEEXISTS
        (-7, False),  # OPERATIONTIMEOUT
        (HANG_UP, False),
    ],
)
def test_zookeeper(code: int | str, is_refusal: bool) -> None:
    with serving(mock_servers.zookeeper, code) as node:
        error = error_of_call(zookeeper.Client(node))
    assert zookeeper.system.clients.is_refusal(error) == is_refusal


@pytest.mark.parametrize(
    ("status", "is_refusal"),
    [("FAILED_PRECONDITION", True), ("INVALID_ARGUMENT", True), ("UNAVAILABLE", False)],
)
def test_the_grpc_starter(status: str, is_refusal: bool) -> None:
    def abort(_request: bytes, context: grpc.ServicerContext) -> None:
        context.abort(grpc.StatusCode[status], "it went wrong")

    methods: Any = {"Write": grpc.unary_unary_rpc_method_handler(abort)}
    with ThreadPoolExecutor(1) as threads:
        server = grpc.server(threads, [grpc.method_handlers_generic_handler("Store", methods)])
        address = f"{HOST}:{server.add_insecure_port(f'{HOST}:0')}"
        server.start()
        with grpc.insecure_channel(address, [("grpc.enable_http_proxy", 0)]) as channel:
            error = error_of(channel.unary_unary("/Store/Write"), b"")
        server.stop(grace=None).wait()
    assert example("starters/grpc_system.py").clients.is_refusal(error) == is_refusal
