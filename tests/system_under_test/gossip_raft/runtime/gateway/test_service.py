"""Tests of the gateway's client side, with stubs for the nodes."""

from __future__ import annotations

import asyncio
from typing import Any
from unittest.mock import AsyncMock

import pytest

from hearsay.base.names import NodeId
from hearsay.system_under_test.gossip_raft.core.client_session import SessionTimeouts
from hearsay.system_under_test.gossip_raft.core.messages import LogEntries
from hearsay.system_under_test.gossip_raft.core.types import LogIndex
from hearsay.system_under_test.gossip_raft.runtime.configuration import (
    FILE_NAME,
    load_configuration,
)
from hearsay.system_under_test.gossip_raft.runtime.gateway.service import GatewayService
from tests.processes import ROOT


@pytest.fixture
def service() -> GatewayService:
    return GatewayService(load_configuration(ROOT / FILE_NAME), SessionTimeouts())


async def test_a_silent_node_delays_only_one_read_of_the_log(
    service: GatewayService, monkeypatch: pytest.MonkeyPatch
) -> None:
    requested: list[NodeId] = []

    async def request(node: NodeId, _request: object) -> LogEntries | None:
        requested.append(node)
        return None if node == "n0" else LogEntries(applied=LogIndex(0), entries=())

    monkeypatch.setattr(service, "query", request)
    assert None not in (await service.log(), await service.log())
    assert requested == ["n0", "n1", "n1"]


@pytest.mark.live
async def test_an_error_in_tracking_the_membership_is_reported(
    service: GatewayService, monkeypatch: pytest.MonkeyPatch
) -> None:
    reports: asyncio.Queue[dict[str, Any]] = asyncio.Queue()
    asyncio.get_running_loop().set_exception_handler(lambda _, report: reports.put_nowait(report))
    monkeypatch.setattr(service, "query", AsyncMock(side_effect=KeyError))
    await service.start()
    try:
        report = await asyncio.wait_for(reports.get(), 10)
    finally:
        await service.close()
    assert isinstance(report["exception"], KeyError)
