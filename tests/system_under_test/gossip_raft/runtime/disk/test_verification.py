"""A storage that writes something else than it was given is found out at the next compaction."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pytest

from hearsay.base.names import NodeId
from hearsay.system_under_test.gossip_raft.core.ready import Persist
from hearsay.system_under_test.gossip_raft.core.types import (
    DurableState,
    HardState,
    InvariantViolation,
    LogIndex,
    Membership,
    Snapshot,
    Term,
)
from hearsay.system_under_test.gossip_raft.ports import Storage
from hearsay.system_under_test.gossip_raft.runtime.disk.verification import VerifiedStorage
from tests.system_under_test.gossip_raft.records import at, entry
from tests.system_under_test.gossip_raft.runtime.disk.test_storage import Opened

HARD = HardState(term=Term(2), vote=NodeId("n1"))
SNAPSHOT = Snapshot(at(1, 1), 7, Membership((NodeId("n0"),)), b"image")
APPEND = Persist(HARD, None, (entry(1), entry(2), entry(3)))
COMPACT = Persist(HARD, None, (), SNAPSHOT, at(1, 1))
OVERWRITE = Persist(HARD, LogIndex(2), (entry(2, term=2),))
COMPACT_AGAIN = Persist(HARD, None, (), replace(SNAPSHOT, position=at(2, 2)), at(2, 2))


@dataclass
class Careless:
    """A storage that makes ``changes`` to the write ``victim``."""

    storage: Storage
    victim: Persist | None
    changes: dict[str, Any]

    def load(self) -> DurableState:
        return self.storage.load()

    def persist(self, persist: Persist, on_durable: Callable[[], None]) -> None:
        written = replace(persist, **self.changes) if persist is self.victim else persist
        self.storage.persist(written, on_durable)


async def write(
    path: Path, *writes: Persist, victim: Persist | None = None, **changes: Any
) -> None:
    with closing(Opened(path)) as opened:
        storage = VerifiedStorage(Careless(opened.storage, victim, changes), opened.directory.wal)
        storage.load()
        for persist in writes:
            durable = asyncio.Event()
            storage.persist(persist, durable.set)
            await asyncio.wait_for(durable.wait(), 10)


async def test_correct_files_pass_also_after_a_restart_with_a_torn_tail(tmp_path: Path) -> None:
    await write(tmp_path, APPEND, COMPACT)
    with (tmp_path / "wal.log").open("ab") as wal:
        wal.write(b"torn")
    await write(tmp_path, OVERWRITE, COMPACT_AGAIN)


@pytest.mark.parametrize(
    ("victim", "changes", "problem"),
    [
        (OVERWRITE, {"hard": replace(HARD, vote=None)}, "'vote' of the hard state"),
        (OVERWRITE, {"truncate_from": None}, "would fail: .* out of sequence"),
        (OVERWRITE, {"entries": ()}, "recover entry 2"),
        (OVERWRITE, {"entries": (entry(2),)}, "'term' of entry 2"),
        (OVERWRITE, {"entries": (entry(2, term=2), entry(3))}, "the removal of entry 3"),
        (COMPACT, {"snapshot": replace(SNAPSHOT, image=b"")}, "'image' of the snapshot"),
        (COMPACT, {"compact_to": at(0, 1)}, "the log begins"),
    ],
)
async def test_a_wrong_write_is_named_without_a_restart(
    tmp_path: Path, victim: Persist, changes: dict[str, Any], problem: str
) -> None:
    with pytest.raises(InvariantViolation, match=problem):
        await write(tmp_path, APPEND, COMPACT, OVERWRITE, COMPACT_AGAIN, victim=victim, **changes)
