"""The zoo's bugs of the runtime. Simulated runs lack this code, so only live runs can show them.

Each bug is a subclass of one part of the runtime. All processes of a run get the same ``--bug``,
and each asks ``with_bug`` for the classes of its parts. The docstrings have the same parts as
those in ``gossip_raft.mutants``.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from types import MappingProxyType
from typing import Final, TypeVar

from msgspec import structs

from hearsay.system_under_test.gossip_raft.core.client_session import (
    CallAnswered,
    CallOutcome,
    CallTimedOut,
    Execute,
)
from hearsay.system_under_test.gossip_raft.core.messages import Message, PulledEntries, ReadKeys
from hearsay.system_under_test.gossip_raft.core.types import DurableState
from hearsay.system_under_test.gossip_raft.mutants.catalogue import CATALOGUE
from hearsay.system_under_test.gossip_raft.runtime.disk.snapshot_file import is_snapshot
from hearsay.system_under_test.gossip_raft.runtime.disk.storage import FileStorage
from hearsay.system_under_test.gossip_raft.runtime.errors import NotConnected
from hearsay.system_under_test.gossip_raft.runtime.gateway.service import GatewayService
from hearsay.system_under_test.gossip_raft.runtime.wire.client import CONNECT_TIMEOUT_S, Connections
from hearsay.system_under_test.gossip_raft.runtime.wire.codec import Codec, WireMessage

Component = TypeVar("Component", bound=Codec | FileStorage | Connections | GatewayService)


@dataclass(frozen=True, slots=True, kw_only=True)
class RuntimeMutant:
    """One planted bug of the runtime.

    Attributes:
        summary: The wrong behavior, in one sentence.
        component: The class that has the bug; it takes the place of its base class.
        faults, nodes, workload, settings: The options of a live run that is likely to show the bug;
            ``settings`` are those of ``--set``.
    """

    summary: str
    component: type[Codec | FileStorage | Connections | GatewayService]
    faults: tuple[str, ...]
    nodes: int = 3
    workload: str = "register"
    settings: Mapping[str, str] = field(default_factory=dict)

    @property
    def arguments(self) -> str:
        """Return the options of that run as they are typed."""
        settings = "".join(f" --set {name}={value}" for name, value in self.settings.items())
        faults = ",".join(self.faults)
        return f"--nodes {self.nodes} --workload {self.workload} --faults {faults}{settings}"


def with_bug(correct: type[Component], bug: str | None) -> type[Component]:
    """Return the subclass of ``correct`` that has ``bug``, or ``correct`` if there is none."""
    mutant = None if bug is None else RUNTIME_CATALOGUE.get(bug)
    if mutant is not None and issubclass(mutant.component, correct):
        return mutant.component
    return correct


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
        has_run = self._directory.wal.exists()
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


RUNTIME_CATALOGUE: Final[Mapping[str, RuntimeMutant]] = MappingProxyType(
    {
        "codec-swaps-positions": RuntimeMutant(
            summary="The codec exchanges a source's last position and its commit point.",
            component=SwapsPositions,
            faults=("partition:halves",),
            nodes=5,
        ),
        "wal-forgets-offset": RuntimeMutant(
            summary="Records that are written after a restart have wrong checksums.",
            component=ForgetsOffset,
            faults=("kill:loop",),
        ),
        "snapshot-not-synced": RuntimeMutant(
            summary="A snapshot file is renamed into place without a sync.",
            component=SnapshotNotSynced,
            faults=("power",),
        ),
        "slow-means-unsent": RuntimeMutant(
            summary="A client counts a request whose answer is late as never sent.",
            component=SlowMeansUnsent,
            faults=("calls:drop-reply",),
        ),
        "gateway-retries-as-new": RuntimeMutant(
            summary="The gateway repeats a write that timed out, in a new session.",
            component=RetriesAsNew,
            faults=("partition:one-way",),
            workload="log",
            settings={"gateway": "true"},
        ),
    }
)

BUG_NAMES: Final = (*CATALOGUE, *RUNTIME_CATALOGUE)
"""The values of ``--bug`` in a live cluster."""
