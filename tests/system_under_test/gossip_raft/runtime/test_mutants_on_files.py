"""Mutants with a storage bug show that bug, and no other, on real files as on simulated disks."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from hearsay.base.names import NodeId
from hearsay.system_under_test.gossip_raft.core.log.durable_log import Owner
from hearsay.system_under_test.gossip_raft.core.ready import Persist
from hearsay.system_under_test.gossip_raft.core.types import (
    ORIGIN,
    DurableState,
    HardState,
    LogIndex,
    Membership,
    Position,
    Snapshot,
    Term,
)
from hearsay.system_under_test.gossip_raft.runtime.disk.storage import DataDirectory
from tests.system_under_test.gossip_raft.records import entry
from tests.zoo.mutant import Mutant
from tests.zoo.mutants import durability

VOTED = HardState(term=Term(2), vote=NodeId("n1"))
SNAPSHOT = Snapshot(Position(Term(1), LogIndex(1)), 7, Membership((NodeId("n0"),)), b"image")


WRITTEN = (
    Persist(HardState(term=Term(1)), None, (entry(1, 1), entry(2, 1))),
    Persist(VOTED, None, ()),
    Persist(VOTED, None, (), SNAPSHOT),
    Persist(VOTED, LogIndex(2), ()),
    Persist(VOTED, None, (entry(2, 2), entry(3, 2))),
)
SOUND = DurableState(VOTED, (entry(1, 1), entry(2, 2), entry(3, 2)), SNAPSHOT, ORIGIN)
FOUND = {
    "forgets-vote": DurableState(HardState(), SOUND.log, SNAPSHOT, ORIGIN),
    "nothing-on-disk": DurableState(),
    "skips-sync": DurableState(),
}
"""The state that each mutant finds on disk after a restart; unlisted mutants lose nothing here."""


class Opened:
    def __init__(self, path: Path, mutant: Mutant) -> None:
        self._directory = DataDirectory(path)
        self.storage = mutant.storage(
            self._directory, Owner("test", NodeId("n0")), lambda error: pytest.fail(str(error))
        )

    async def persist(self, persist: Persist) -> None:
        durable = asyncio.Event()
        self.storage.persist(persist, durable.set)
        async with asyncio.timeout(10):
            await durable.wait()

    def close(self) -> None:
        self.storage.close()
        self._directory.close()


@pytest.mark.parametrize("mutant", durability.MUTANTS, ids=lambda mutant: mutant.name)
async def test_wrong_storage_runs_on_real_files(mutant: Mutant, tmp_path: Path) -> None:
    first = Opened(tmp_path, mutant)
    first.storage.load()
    for persist in WRITTEN:
        await first.persist(persist)
    first.close()

    second = Opened(tmp_path, mutant)
    assert second.storage.load() == FOUND.get(mutant.name, SOUND)
    second.close()


async def test_a_truncation_not_synced_comes_back_on_real_files(tmp_path: Path) -> None:
    mutant = next(m for m in durability.MUTANTS if m.name == "truncation-not-synced")
    first = Opened(tmp_path, mutant)
    first.storage.load()
    for persist in WRITTEN[:-1]:
        await first.persist(persist)
    first.close()

    second = Opened(tmp_path, mutant)
    assert second.storage.load().log == (entry(1, 1), entry(2, 1))
    second.close()
