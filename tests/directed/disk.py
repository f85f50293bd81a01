"""The errors of a scripted disk, and the bugs of storage on top of one."""

from __future__ import annotations

from collections.abc import Callable
from functools import cache

from hearsay.system_under_test.gossip_raft.core.ready import Persist, StageSnapshot
from hearsay.system_under_test.gossip_raft.core.types import DurableState
from hearsay.system_under_test.gossip_raft.ports import Storage
from hearsay.system_under_test.gossip_raft.runtime.disk.storage import FileStorage


class DamagedStorage(Exception):
    """The state on disk fails its checksums, so the node may have lost votes or entries.

    Attributes:
        intact_state: The state that was read before the damaged part.
    """

    def __init__(self, problem: str, intact_state: DurableState) -> None:
        super().__init__(problem)
        self.intact_state = intact_state


class SyncFailed(Exception):
    """A write or its sync failed. The data may be on disk or not, and a retry proves nothing."""


def storage_on(storage: type, disk: Storage) -> Storage:
    """Return a ``FileStorage`` of the class ``storage``, with ``disk`` in place of its files."""
    return disk if storage is FileStorage else _without_files(storage)(disk)


class _ScriptedStorage(FileStorage):
    def __init__(self, disk: Storage) -> None:
        self._disk = disk

    def load(self) -> DurableState:
        return self._disk.load()

    def persist(self, persist: Persist, on_durable: Callable[[], None]) -> None:
        self._disk.persist(persist, on_durable)

    def stage(self, stage: StageSnapshot, on_staged: Callable[[], None]) -> None:
        self._disk.stage(stage, on_staged)


@cache
def _without_files(storage: type) -> Callable[[Storage], Storage]:
    """Return a subclass of ``storage`` in which ``super()`` leads to ``_ScriptedStorage``."""
    return type(storage.__name__, (storage, _ScriptedStorage), {})
