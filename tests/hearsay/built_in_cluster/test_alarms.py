"""An exception in a handler of the built-in cluster is an alarm; a caller that leaves is none."""

from __future__ import annotations

import asyncio
import logging
import re
from typing import NoReturn

import grpc.aio
import pytest

from hearsay.built_in_cluster.system import system
from hearsay.histories.cluster.log_lines import message_of
from hearsay.protos.generated.gossip_raft_pb2 import StatusRequest
from hearsay.system_under_test.gossip_raft.runtime.errors import CodecError, NoAnswer
from hearsay.system_under_test.gossip_raft.runtime.server_log import JsonFormatter
from hearsay.system_under_test.gossip_raft.runtime.wire.rpc import GOSSIP_RAFT, Peer, start_server


def has_alarm(caplog: pytest.LogCaptureFixture) -> bool:
    lines = map(JsonFormatter().format, caplog.records)
    return any(re.search(pattern, line) for line in lines for pattern in system.logs.alarms)


@pytest.mark.live
@pytest.mark.parametrize("error", [KeyError, NoAnswer, CodecError])
async def test_only_an_unforeseen_error_of_a_grpc_handler_is_an_alarm(
    error: type[Exception], caplog: pytest.LogCaptureFixture
) -> None:
    async def serve(_request: object) -> NoReturn:
        raise error("on purpose")

    server, port = await start_server(GOSSIP_RAFT, serve, "127.0.0.1:0")
    peer = Peer(f"127.0.0.1:{port}")
    try:
        with pytest.raises(grpc.aio.AioRpcError, match="on purpose"):
            await peer.call(StatusRequest(), 10)
    finally:
        await peer.channel.close()
        await server.stop(grace=None)
    assert has_alarm(caplog) == (error is KeyError)


@pytest.mark.parametrize(
    ("logger", "message", "error", "is_alarm"),
    [
        ("uvicorn.error", "Exception in ASGI application", KeyError(), True),
        ("uvicorn.error", "Exception in ASGI application", asyncio.CancelledError(), False),
        ("asyncio", "Task exception was never retrieved", KeyError(), True),
        ("grpc._cython.cygrpc", "ExecuteBatchError raised in core by servicer", OSError(), False),
        ("hearsay", "the disk is full", None, False),
    ],
)
def test_a_logged_exception_is_an_alarm_unless_its_server_was_stopping(
    logger: str,
    message: str,
    error: BaseException | None,
    is_alarm: bool,
    caplog: pytest.LogCaptureFixture,
) -> None:
    logging.getLogger(logger).error(message, exc_info=error)
    assert has_alarm(caplog) == is_alarm
    assert ("KeyError" in message_of(JsonFormatter().format(caplog.records[-1]))) == is_alarm
