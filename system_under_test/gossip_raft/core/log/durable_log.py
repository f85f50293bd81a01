"""Decide what a node may trust in the log on its disk (PROTOCOL rule 12).

A log is a sequence of records. The caller parses them from its own file format and detects which
are damaged. A crash can leave only the last write unfinished, so:

1. A damaged record with no intact record after it is a torn write. It was never reported as
   durable, and is cut off.
2. A damaged record with an intact one anywhere after it was once durable, so ``DamagedLog`` is
   raised.
3. If the very last record was durable and got damaged later, that cannot be told from a torn write,
   so it is cut off, too.
4. Compaction rewrites the log and ends it with a ``Sealed`` record. The new log is synced before it
   replaces the old one, so damage before that record raises ``DamagedLog``.  But if it begins
   right after ``Owner``, only the caller can tell, by the snapshot that lies beside the log.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import TypeAlias, assert_never

from hearsay.base.names import NodeId
from hearsay.system_under_test.gossip_raft.core.ready import Persist
from hearsay.system_under_test.gossip_raft.core.types import (
    ORIGIN,
    DurableState,
    Entry,
    HardState,
    Incarnation,
    LogIndex,
    Position,
)


@dataclass(frozen=True, slots=True)
class Owner:
    """The first record of a log: the node that it belongs to. No other node may continue it."""

    cluster: str
    node: NodeId


@dataclass(frozen=True, slots=True)
class SnapshotName:
    """A reference to a snapshot on disk: its log index, and the checksum of the whole file."""

    index: LogIndex
    file_digest: int


@dataclass(frozen=True, slots=True)
class Base:
    """The record that says where a compacted log begins. It directly follows the ``Owner`` record.

    ``position`` is that of the last entry that was dropped; ``snapshot`` replaces those entries.
    """

    position: Position
    snapshot: SnapshotName | None


@dataclass(frozen=True, slots=True)
class Sealed:
    """The record that ends a rewritten log. No record before it can be an unfinished write."""


Record: TypeAlias = Owner | Base | Sealed | Persist


@dataclass(frozen=True, slots=True, kw_only=True)
class RecoveredLog:
    """The result of replaying a log.

    ``owner`` is the node that the log belongs to, or ``None`` for a new log. The last intact
    record reaches from ``last_offset`` to ``end_offset``; anything after it is a torn write.
    ``state`` lacks the snapshot, which is in a separate file; ``snapshot`` names that file.
    """

    owner: Owner | None
    state: DurableState
    last_offset: int
    end_offset: int
    snapshot: SnapshotName | None = None


class DamagedLog(Exception):
    """Records that were durable are damaged, so a node must not serve from this log."""

    def __init__(self, offset: int, problem: str) -> None:
        super().__init__(f"{offset}: {problem}")
        self.offset = offset
        self.problem = problem


def recover(records: Iterable[tuple[int, Record | None]], end: int) -> RecoveredLog:
    """Replay ``records`` and return the resulting state.

    Args:
        records: Pairs of (offset in the log, record), with ``None`` for a damaged record. Records
            after the first damaged one are only checked for being intact.
        end: The offset at which the log ends if no record is damaged.

    Raises:
        DamagedLog: A record is out of place, or is damaged in a way that a torn write cannot
            explain.
    """
    replay = _Replay()
    damaged_offset: int | None = None
    last_offset = 0
    for offset, record in records:
        if record is None:
            if damaged_offset is None:
                damaged_offset = offset
        elif damaged_offset is not None:
            problem = f"the record is damaged, but a valid one follows at {offset}"
            raise DamagedLog(damaged_offset, problem)
        else:
            replay.add(offset, record)
            last_offset = offset

    if damaged_offset is not None:
        end = damaged_offset
    if replay.awaits_seal:  # This is rule 4.
        raise DamagedLog(end, "the log's initial snapshot is damaged")
    state = DurableState(replay.hard, tuple(replay.log), base=replay.base)
    return RecoveredLog(
        owner=replay.owner,
        state=state,
        last_offset=last_offset,
        end_offset=end,
        snapshot=replay.snapshot,
    )


def rewritten_records(
    owner: Owner, state: DurableState, snapshot: SnapshotName | None
) -> tuple[Record, ...]:
    """Return the records of a rewritten log that holds ``state`` and refers to ``snapshot``."""
    persist = Persist(hard=state.hard, truncate_from=None, entries=state.log)
    return (owner, Base(state.base, snapshot), persist, Sealed())


def state_after_disk_loss(incarnation: Incarnation) -> DurableState:
    """Return the initial state of a node that has noticed the loss of its disk.

    ``incarnation`` must be at least as high as all the node's earlier incarnations.
    """
    return DurableState(HardState(incarnation, recovering=True))


class _Replay:
    """The state that results from the records replayed so far."""

    def __init__(self) -> None:
        self.owner: Owner | None = None
        self.hard = HardState()
        self.log: list[Entry] = []
        self.base = ORIGIN
        self.snapshot: SnapshotName | None = None
        self.awaits_seal = False
        """True only between ``Base`` and ``Sealed``, which only a rewritten log has."""
        self._record_count = 0

    def add(self, offset: int, record: Record) -> None:
        """Add ``record``, the next one in the log; ``offset`` is its location, for error messages.

        Raises:
            DamagedLog: The record does not fit those before it; for example, it skips an index.
        """
        problem = self._invalid_reason(record)
        if problem is not None:
            raise DamagedLog(offset, f"invalid record: {problem}")
        self._record_count += 1
        match record:
            case Owner():
                self.owner = record
            case Base(position=position, snapshot=snapshot):
                self.base, self.snapshot, self.awaits_seal = position, snapshot, True
            case Sealed():
                self.awaits_seal = False
            case Persist():
                self._persist(record)
            case _:
                assert_never(record)

    def _persist(self, persist: Persist) -> None:
        """Apply a stored write. It has no snapshot, since that would have rewritten the log."""
        if persist.truncate_from is not None:
            del self.log[persist.truncate_from - self.base.index - 1 :]
        self.log.extend(persist.entries)
        self.hard = persist.hard

    def _invalid_reason(self, record: Record) -> str | None:
        """Return why ``record`` cannot come next, or ``None``."""
        if isinstance(record, Owner):
            if self.owner is not None:
                return "the node that owns this log is named a second time"
            return None
        if self.owner is None:
            return "the log's first record does not name the node that owns the log"
        if isinstance(record, Base):
            if self._record_count != 1:
                return "it says where a compacted log begins, but is not the log's second record"
            return None
        if isinstance(record, Sealed):
            return None
        return self._invalid_persist_reason(record)

    def _invalid_persist_reason(self, record: Persist) -> str | None:
        base = self.base.index
        last = self.base.index + len(self.log)
        if record.truncate_from is not None:
            if not base < record.truncate_from <= last + 1:
                return (
                    f"it drops entries from {record.truncate_from} on, but the log ends at {last}"
                    f" and is compacted up to {base}"
                )
            last = record.truncate_from - 1
        for entry in record.entries:
            if entry.index != last + 1:
                return f"it appends entry {entry.index} after entry {last}, out of sequence"
            last = entry.index
        return None
