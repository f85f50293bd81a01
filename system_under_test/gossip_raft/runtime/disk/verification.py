"""Check that a node's files hold what it has written, as etcd does with ``ETCD_VERIFY``.

Only a restart reads the files, and each compaction replaces them.  So a wrong record would go
unnoticed unless the node happened to restart between writing it and its next snapshot.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import fields, replace
from itertools import zip_longest
from pathlib import Path

from hearsay.system_under_test.gossip_raft.core.ready import Persist
from hearsay.system_under_test.gossip_raft.core.types import DurableState, InvariantViolation
from hearsay.system_under_test.gossip_raft.ports import Storage
from hearsay.system_under_test.gossip_raft.runtime.disk.snapshot_file import read_snapshot
from hearsay.system_under_test.gossip_raft.runtime.disk.write_ahead_log import recover
from hearsay.system_under_test.gossip_raft.runtime.errors import CorruptLog, StorageError


class VerifiedStorage:
    """Implements ``ports.Storage`` with another storage, whose log file is ``wal``."""

    def __init__(self, storage: Storage, wal: Path) -> None:
        self._storage = storage
        self._wal = wal
        self._written = DurableState()

    def load(self) -> DurableState:
        self._written = self._storage.load()
        return self._written

    def persist(self, persist: Persist, on_durable: Callable[[], None]) -> None:
        """Pass the write on; if it will replace the files, read them back first.

        Raises:
            InvariantViolation: A restart would not have recovered what was written.
            StorageError: The files cannot be read.
        """
        if persist.snapshot is not None or persist.compact_to is not None:
            difference = next(_differences(self._written, self._read_back()), None)
            if difference is not None:
                raise InvariantViolation(f"a restart would not recover {difference}")
        self._written = persist.applied_to(self._written)
        self._storage.persist(persist, on_durable)

    def _read_back(self) -> DurableState:
        try:
            log = recover(self._wal.read_bytes(), self._wal)
            snapshot = read_snapshot(self._wal.parent, log.snapshot) if log.snapshot else None
        except CorruptLog as error:
            raise InvariantViolation(f"a restart would fail: {error}") from error
        except OSError as error:
            raise StorageError(f"{error.filename}: {error.strerror}") from error
        return replace(log.state, snapshot=snapshot)


def _differences(written: DurableState, read: DurableState) -> Iterator[str]:
    """Name each part of ``written`` that was read differently, down to the field."""
    if written.base != read.base:
        yield "the position at which the log begins"
    for part, expected, found in (
        ("the hard state", written.hard, read.hard),
        ("the snapshot", written.snapshot, read.snapshot),
        *(
            (f"entry {index}", *pair)
            for index, pair in enumerate(zip_longest(written.log, read.log), written.base.index + 1)
        ),
    ):
        if expected == found:
            continue
        if expected is None or found is None:
            yield part if found is None else f"the removal of {part}"
            continue
        for field in fields(expected):
            if field.compare and getattr(expected, field.name) != getattr(found, field.name):
                yield f"the field '{field.name}' of {part}"
