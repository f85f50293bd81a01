"""Each bug of the runtime does harm where the correct part does none."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

import pytest

from hearsay.base.names import NodeId
from hearsay.base.units import SECOND, Nanos
from hearsay.system_under_test.gossip_raft.core.client_session import (
    CallTimedOut,
    Execute,
    SessionTimeouts,
)
from hearsay.system_under_test.gossip_raft.core.log.durable_log import Owner
from hearsay.system_under_test.gossip_raft.core.messages import Message, PulledEntries, PutEntries
from hearsay.system_under_test.gossip_raft.core.ready import Persist
from hearsay.system_under_test.gossip_raft.core.types import (
    ORIGIN,
    HardState,
    LogIndex,
    Membership,
    Position,
    Raw,
    RequestId,
    Snapshot,
    Term,
)
from hearsay.system_under_test.gossip_raft.runtime.configuration import FILE_NAME, Configuration
from hearsay.system_under_test.gossip_raft.runtime.disk.file_ops import FileOps
from hearsay.system_under_test.gossip_raft.runtime.disk.storage import DataDirectory, FileStorage
from hearsay.system_under_test.gossip_raft.runtime.errors import CorruptLog, NoAnswer, NotConnected
from hearsay.system_under_test.gossip_raft.runtime.gateway.service import GatewayService
from hearsay.system_under_test.gossip_raft.runtime.wire.client import Connections
from hearsay.system_under_test.gossip_raft.runtime.wire.codec import Codec
from tests.system_under_test.gossip_raft.records import entry
from tests.system_under_test.gossip_raft.runtime.failing_files import CrashingFiles
from tests.system_under_test.gossip_raft.runtime.wire.test_client import REQUEST, FakeNode
from tests.zoo.catalogue import CATALOGUE
from tests.zoo.mutants.runtime import RUNTIME_CATALOGUE

N0 = NodeId("n0")
FIRST = Position(Term(1), LogIndex(1))


def part_with[Part](bug: str | None, correct: type[Part]) -> type[Part]:
    if bug is None:
        return correct
    wrong = RUNTIME_CATALOGUE[bug].substitute or RUNTIME_CATALOGUE[bug].storage
    assert issubclass(wrong, correct)
    return wrong


@pytest.mark.parametrize("bug", RUNTIME_CATALOGUE)
def test_a_bug_is_described(bug: str) -> None:
    assert bug not in CATALOGUE
    assert RUNTIME_CATALOGUE[bug].summary.endswith(".")
    part = part_with(bug, object)
    for heading in ("Mechanism: ", "Needs: ", "Revealed by: "):
        assert heading in (part.__doc__ or "")


@pytest.mark.parametrize(("bug", "commit"), [(None, ORIGIN), ("codec-swaps-positions", FIRST)])
def test_the_commit_point_that_a_puller_hears(bug: str | None, commit: Position) -> None:
    codec = part_with(bug, Codec)("test")
    pulled = PulledEntries(ORIGIN, (entry(1, 1),), last=FIRST, commit=ORIGIN)
    heard = codec.decode(codec.encode(Message("n0", "n1", RequestId(1), Term(1), (), pulled))).body
    assert isinstance(heard, PulledEntries)
    assert heard.commit == commit


@pytest.mark.parametrize(("bug", "terms"), [(None, [0, 1, 2]), ("wal-forgets-offset", [0, 1, 1])])
async def test_the_terms_that_three_starts_find(
    tmp_path: Path, bug: str | None, terms: list[int]
) -> None:
    found = []
    for term in (1, 2, 3):
        with storage_in(tmp_path, bug) as storage:
            found.append(storage.load().hard.term)
            await persist(storage, Persist(HardState(term=Term(term)), None, ()))
    assert found == terms


async def test_only_a_snapshot_that_was_not_synced_is_lost_with_the_power(tmp_path: Path) -> None:
    snapshot = Snapshot(FIRST, 7, Membership((N0,)), b"image")

    async def after_power_loss(bug: str | None) -> Snapshot | None:
        files = CrashingFiles(at=1_000, power_loss=True)
        with storage_in(tmp_path / str(bug), bug, files) as storage:
            storage.load()
            await persist(storage, Persist(HardState(term=Term(1)), None, (entry(1, 1),), snapshot))
        files._lose_what_is_not_synced()
        with storage_in(tmp_path / str(bug), bug) as storage:
            return storage.load().snapshot

    assert await after_power_loss(None) == snapshot
    with pytest.raises(CorruptLog, match="the snapshot is damaged"):
        await after_power_loss("snapshot-not-synced")


@pytest.mark.deep
@pytest.mark.parametrize(("bug", "error"), [(None, NoAnswer), ("slow-means-unsent", NotConnected)])
async def test_the_error_of_a_request_that_a_node_got_but_does_not_answer(
    bug: str | None, error: type[Exception]
) -> None:
    async with FakeNode(None, silent=True).serving() as node:
        connections = part_with(bug, Connections)({N0: node.address}, "test")
        assert await connections._peer(N0).wait_connected(timeout_s=30)
        with pytest.raises(error):
            await connections.request(REQUEST, 1.0)
        async with asyncio.timeout(10):
            await node.got_request.wait()
        await connections.close()


@pytest.mark.deep
@pytest.mark.parametrize(("bug", "sessions"), [(None, 1), ("gateway-retries-as-new", 2)])
async def test_the_number_of_sessions_that_send_a_write_which_gets_no_answer(
    tmp_path: Path, bug: str | None, sessions: int
) -> None:
    async with FakeNode(None).serving() as node:
        configuration = Configuration(tmp_path / FILE_NAME, "test", {N0: node.address})
        timeouts = SessionTimeouts(operation=Nanos(SECOND))
        gateway = part_with(bug, GatewayService)(configuration, timeouts)
        assert await gateway._connections._peer(N0).wait_connected(timeout_s=30)
        assert isinstance(await gateway.execute(Execute((Raw("{}"),))), CallTimedOut)
        await gateway.close()
    sent = {
        message.body.session for message in node.requests if isinstance(message.body, PutEntries)
    }
    assert len(sent) == sessions


@contextmanager
def storage_in(path: Path, bug: str | None, files: FileOps = FileOps()) -> Iterator[FileStorage]:
    with closing(DataDirectory(path)) as directory:
        storage = part_with(bug, FileStorage)(
            directory, Owner("test", N0), lambda error: pytest.fail(str(error)), files=files
        )
        with closing(storage):
            yield storage


async def persist(storage: FileStorage, write: Persist) -> None:
    durable = asyncio.Event()
    storage.persist(write, durable.set)
    async with asyncio.timeout(10):
        await durable.wait()
