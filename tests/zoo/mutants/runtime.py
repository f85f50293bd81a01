"""The zoo's bugs of the runtime.

Each of these bugs is a subclass of one part of the runtime. Their docstrings have the same parts as
those of the other mutants.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from types import MappingProxyType
from typing import Final
from unittest import mock

from msgspec import structs

from hearsay.system_under_test.gossip_raft.core.client_session import (
    CallAnswered,
    CallOutcome,
    CallTimedOut,
    Execute,
)
from hearsay.system_under_test.gossip_raft.core.messages import Message, PulledEntries, ReadKeys
from hearsay.system_under_test.gossip_raft.core.types import DurableState
from hearsay.system_under_test.gossip_raft.runtime.disk.snapshot_file import is_snapshot
from hearsay.system_under_test.gossip_raft.runtime.disk.storage import FileStorage
from hearsay.system_under_test.gossip_raft.runtime.errors import NotConnected
from hearsay.system_under_test.gossip_raft.runtime.gateway.service import GatewayService
from hearsay.system_under_test.gossip_raft.runtime.wire.client import CONNECT_TIMEOUT_S, Connections
from hearsay.system_under_test.gossip_raft.runtime.wire.codec import Codec, WireMessage
from tests.zoo.mutant import Mutant, Need


@dataclass(frozen=True, slots=True, kw_only=True)
class RuntimeMutant(Mutant):
    """One planted bug of the runtime.

    Attributes:
        substitute: A wrong subclass of a part other than the storage.
        modules: The modules that get ``substitute`` in the place of its base class.
        faults, workload, settings: The options of a live run that is likely to show the bug;
            ``settings`` are those of ``--set``.
    """

    substitute: type | None = None
    modules: tuple[str, ...] = ()
    faults: tuple[str, ...]
    workload: str = "register"
    settings: Mapping[str, str] = field(default_factory=dict)

    @contextmanager
    def planted(self) -> Iterator[None]:
        with ExitStack() as undo:
            if (wrong := self.substitute) is not None:
                for module in self.modules:
                    undo.enter_context(mock.patch(f"{module}.{wrong.__bases__[0].__name__}", wrong))
            yield

    @property
    def arguments(self) -> str:
        """Return the options of that run as they are typed."""
        settings = "".join(f" --set {name}={value}" for name, value in self.settings.items())
        faults = ",".join(self.faults)
        return f"--nodes {self.nodes_min} --workload {self.workload} --faults {faults}{settings}"


class SwapsPositions(Codec):
    """The codec exchanges the source's last position and its commit point in answers to pulls.

    Mechanism: both have the same type and are passed by position. They are equal whenever the
    cluster is idle. Otherwise a follower takes everything that its source has for committed.
    Needs: a leader that is cut off with a follower, in a minority.
    Revealed by: commits without a majority; nodes that apply different entries.
    """

    def decode(self, message: WireMessage) -> Message:
        decoded = super().decode(message)
        if not isinstance(pulled := decoded.body, PulledEntries):
            return decoded
        swapped = PulledEntries(pulled.previous, pulled.entries, pulled.commit, pulled.last)
        return structs.replace(decoded, body=swapped)


class ForgetsOffset(FileStorage):
    """The storage counts the bytes of the log from 0 again after a restart.

    Mechanism: new records still go to the end of the file, but their checksums cover the wrong
    offset. The next start takes them all for an unfinished write, and cuts them off.
    Needs: two restarts of one node, without a snapshot in between.
    Revealed by: terms that go back; acknowledged entries that are lost.
    """

    def load(self) -> DurableState:
        has_run = self._files.exists(self._directory.wal)
        state = super().load()
        if has_run:
            self._end_offset = 0
        return state


class SnapshotNotSynced(FileStorage):
    """The storage renames a snapshot into place without syncing its contents.

    Mechanism: the rename is durable, and so is the new log, which lacks the snapshot's entries.
    After a power loss the snapshot is empty or incomplete.
    Seen: in many programs, by Pillai et al. (OSDI 2014).
    Needs: a snapshot, and then a power loss.
    Revealed by: a node that cannot start.
    """

    def _write_atomically(self, path: Path, data: bytes) -> int:
        if not is_snapshot(path):
            return super()._write_atomically(path, data)
        temp_path = path.with_name(f"{path.name}.tmp")
        fd = self._open_new(temp_path)
        self._write_all(fd, data)
        self._files.rename(temp_path, path)
        self._files.sync_directory(path.parent)
        return fd


class LeavesPartialRecord(FileStorage):
    """The storage does not cut off the part of a record that a full disk has taken.

    Mechanism: the retry writes the whole record behind that part, where its checksum is wrong. The
    next start takes it and all later records for an unfinished write.
    Needs: a disk that fills up in the middle of a write.
    Revealed by: files that do not hold what was written; acknowledged entries that are lost.
    """

    def _append(self, record: bytes) -> None:
        self._write_all(self._wal_fd, record)
        self._files.sync(self._wal_fd)
        self._end_offset += len(record)


class DropsRetry(FileStorage):
    """The storage forgets to retry a write while it waits for room for its ballast.

    Mechanism: both retries share one timer, and a timer that is set is left alone. The write never
    ends, so the node never sends anything again.
    Needs: a disk that stays full until the room of the ballast is used up, too.
    Revealed by: a cluster that does not settle.
    """

    def _schedule_retry(self, callback: Callable[[], None]) -> None:
        if self._retry_timer is None:
            super()._schedule_retry(callback)


class SlowMeansUnsent(Connections):
    """The client's time limit for connecting also covers the call.

    Mechanism: a request whose answer is late or lost counts as never sent. If no later attempt is
    answered either, the client reports that the write was not executed.
    Needs: answers that are late or lost.
    Revealed by: a failed write that took effect.
    """

    async def request(self, message: Message, timeout_s: float) -> Message:
        try:
            async with asyncio.timeout(min(CONNECT_TIMEOUT_S, timeout_s / 2)):
                return await super().request(message, timeout_s)
        except TimeoutError as error:
            raise NotConnected(f"{message.target} cannot be reached") from error


class RetriesAsNew(GatewayService):
    """The gateway tries a request once more if its outcome is unknown.

    Mechanism: a session that timed out is never used again, so the second try has another one. The
    cluster cannot tell that it is a repeat, and executes both.
    Needs: a write that is committed but not answered in time.
    Revealed by: an entry that is in the log twice.
    """

    async def execute(self, request: Execute | ReadKeys) -> CallOutcome:
        outcome = await super().execute(request)
        if isinstance(outcome, CallTimedOut):
            retry = await super().execute(request)
            if isinstance(retry, CallAnswered):
                return retry
        return outcome


_RAFT: Final = "hearsay.system_under_test.gossip_raft"
_MUTANTS: Final = (
    RuntimeMutant(
        name="codec-swaps-positions",
        summary="The codec exchanges a source's last position and its commit point.",
        breaks=("state-machine safety",),
        needs=(Need.PARTITION,),
        nodes_min=5,
        substitute=SwapsPositions,
        modules=(f"{_RAFT}.runtime.wire.rpc", f"{_RAFT}.simulation.transport"),
        faults=("partition:halves",),
    ),
    RuntimeMutant(
        name="wal-forgets-offset",
        summary="Records that are written after a restart have wrong checksums.",
        breaks=("durability",),
        needs=(Need.CRASH,),
        storage=ForgetsOffset,
        faults=("kill:loop",),
    ),
    RuntimeMutant(
        name="snapshot-not-synced",
        summary="A snapshot file is renamed into place without a sync.",
        breaks=("durability",),
        needs=(Need.COMPACTION, Need.POWER_LOSS),
        storage=SnapshotNotSynced,
        faults=("power",),
    ),
    RuntimeMutant(
        name="partial-record-left",
        summary="The part of a record that a full disk has taken stays in the log.",
        breaks=("durability",),
        needs=(Need.FULL_DISK,),
        storage=LeavesPartialRecord,
        faults=("disk:quota",),
    ),
    RuntimeMutant(
        name="write-retry-dropped",
        summary="A write that found the disk full is not tried again.",
        breaks=("liveness",),
        needs=(Need.FULL_DISK, Need.COMPACTION),
        storage=DropsRetry,
        faults=("disk:quota",),
    ),
    RuntimeMutant(
        name="slow-means-unsent",
        summary="A client counts a request whose answer is late as never sent.",
        breaks=("linearizability",),
        needs=(Need.PARTITION, Need.PAUSE),
        substitute=SlowMeansUnsent,
        modules=("hearsay.built_in_cluster.system", f"{_RAFT}.simulation.clients"),
        faults=("calls:drop-reply",),
    ),
    RuntimeMutant(
        name="gateway-retries-as-new",
        summary="The gateway repeats a write that timed out, in a new session.",
        breaks=("exactly once",),
        needs=(Need.GATEWAY, Need.PARTITION),
        substitute=RetriesAsNew,
        modules=(f"{_RAFT}.runtime.gateway.gateway", f"{_RAFT}.simulation.clients"),
        faults=("partition:one-way",),
        workload="log",
        settings={"gateway": "true"},
    ),
)
RUNTIME_CATALOGUE: Final[Mapping[str, RuntimeMutant]] = MappingProxyType(
    {mutant.name: mutant for mutant in _MUTANTS}
)
