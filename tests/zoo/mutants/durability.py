"""Planted bugs in what survives a crash: faulty subclasses of the real storage.

Each overrides ``load`` or ``persist``, so it also works on the disk of a directed schedule.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any

from hearsay.base.names import NodeId
from hearsay.system_under_test.gossip_raft.core.messages import RequestVote
from hearsay.system_under_test.gossip_raft.core.ready import Persist
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.core.types import DurableState, LogIndex, Position, Term
from hearsay.system_under_test.gossip_raft.runtime.disk.storage import FileStorage
from hearsay.system_under_test.gossip_raft.runtime.planted_bugs import (
    BUGS,
    ForgetsTheWipe,
    ForgetsVote,
    NothingOnDisk,
)
from tests.directed.disk import DamagedStorage, SyncFailed
from tests.zoo.mutant import Mutant, Need


class _QueuedStorage(FileStorage):
    """Storage that queues overlapping writes, and passes them on one by one."""

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self._queue: list[tuple[Persist, Callable[[], None]]] = []
        self._is_passing_on = False

    def _enqueue(self, persist: Persist, on_durable: Callable[[], None] = lambda: None) -> None:
        self._queue.append((persist, on_durable))
        if not self._is_passing_on:
            self._write_next()

    def _write_next(self) -> None:
        if self._queue:
            self._is_passing_on = True
            persist, on_durable = self._queue.pop(0)
            super().persist(persist, lambda: self._on_written(on_durable))

    def _on_written(self, on_durable: Callable[[], None]) -> None:
        self._is_passing_on = False
        on_durable()
        if not self._is_passing_on:
            self._write_next()


class ReportsBeforeSync(_QueuedStorage):
    """The node tells the leader that it has entries before they are on disk.

    Mechanism: it starts the write and does not wait for the end.
    Needs: a crash during a sync.
    Revealed by: a log that lost durable entries; leader completeness.
    """

    def persist(self, persist: Persist, on_durable: Callable[[], None]) -> None:
        if persist.entries:
            on_durable()
            self._enqueue(persist)
        else:
            self._enqueue(persist, on_durable)


class VotesBeforeSync(_QueuedStorage):
    """The node announces its vote before the vote is on disk.

    Mechanism: it waits only for writes that hold entries, and the write of a vote holds none.
    Needs: a crash during a sync, and another candidate in the same term.
    Revealed by: terms that go back; two votes in a term.
    """

    def persist(self, persist: Persist, on_durable: Callable[[], None]) -> None:
        if persist.entries:
            self._enqueue(persist, on_durable)
        else:
            on_durable()
            self._enqueue(persist)


class SkipsSync(FileStorage):
    """The node acknowledges writes without a sync, so the last few are in memory only.

    Mechanism: in real systems, the operating system usually flushes such writes later, so only a
        power loss shows the bug. This mutant buffers them itself and flushes at every eighth write,
        so a crash is enough.
    Seen: RobustMQ pull request 2039.
    Needs: a crash.
    Revealed by: a log that lost durable entries; lost writes.
    """

    WAITING_MAX = 8

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self._waiting: list[Persist] = []

    def persist(self, persist: Persist, on_durable: Callable[[], None]) -> None:
        self._waiting.append(persist)
        if len(self._waiting) < self.WAITING_MAX:
            on_durable()
        else:
            self._flush(on_durable)

    def _flush(self, on_durable: Callable[[], None]) -> None:
        if self._waiting:
            super().persist(self._waiting.pop(0), lambda: self._flush(on_durable))
        else:
            on_durable()


class BelievesFailedSync(FileStorage):
    """The node goes on after a failed sync as if it had succeeded.

    Mechanism: the sync is repeated and succeeds, because the kernel has forgotten the pages that it
        could not write (PostgreSQL, 2018; Rebello et al., ATC 2020).
    Needs: a disk error, then a crash.
    Revealed by: a log that lost durable entries; lost writes.
    """

    def persist(self, persist: Persist, on_durable: Callable[[], None]) -> None:
        try:
            super().persist(persist, on_durable)
        except SyncFailed:
            on_durable()

    def _append(self, record: bytes) -> None:
        # Real files report a failed sync here, and scripted disks in ``persist``.
        try:
            super()._append(record)
        except OSError:
            self._files.sync(self._wal_fd)
            self._end_offset += len(record)


class TruncationNotSynced(FileStorage):
    """The node truncates its log on disk only together with the next entries that it writes.

    Mechanism: the truncation is noted in memory, while the old tail is still on disk.
    Needs: a crash between a rollback and the next entry.
    Revealed by: truncated entries that are back after a restart.
    """

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self._truncate_from: LogIndex | None = None

    def persist(self, persist: Persist, on_durable: Callable[[], None]) -> None:
        starts = [at for at in (self._truncate_from, persist.truncate_from) if at is not None]
        self._truncate_from = min(starts, default=None)
        start = self._truncate_from
        if persist.entries or persist.snapshot is not None:
            self._truncate_from = None
        else:
            start = None
        super().persist(replace(persist, truncate_from=start), on_durable)


class TornTailAccepted(FileStorage):
    """The node treats a partly written record as a whole one.

    Mechanism: a write is not atomic, and no checksum reveals that (Pillai et al., OSDI 2014). This
        mutant writes the last entry twice: first without its commands, then whole. A crash in
        between leaves the incomplete entry.
    Needs: a crash in the middle of a write.
    Revealed by: a log that differs after a restart from what was written; log matching.
    """

    def persist(self, persist: Persist, on_durable: Callable[[], None]) -> None:
        if not persist.entries or not persist.entries[-1].commands:
            super().persist(persist, on_durable)
            return
        last = persist.entries[-1]
        torn = (*persist.entries[:-1], replace(last, commands=()))
        rest = Persist(persist.hard, last.index, (last,))
        super().persist(replace(persist, entries=torn), partial(super().persist, rest, on_durable))


class SnapshotInPlace(FileStorage):
    """The node overwrites its previous snapshot in place.

    Mechanism: there is no second file and no rename, so for a while the disk has half of the new
        snapshot and nothing of the old one (Pillai et al., OSDI 2014).
    Needs: a crash in the middle of a snapshot.
    Revealed by: a node that cannot start.
    """

    def persist(self, persist: Persist, on_durable: Callable[[], None]) -> None:
        if persist.snapshot is None:
            super().persist(persist, on_durable)
            return
        image = persist.snapshot.image
        half = replace(persist.snapshot, image=image[: len(image) // 2])
        rest = Persist(persist.hard, None, (), persist.snapshot)
        super().persist(replace(persist, snapshot=half), partial(super().persist, rest, on_durable))


class VotesInTwoSteps(FileStorage):
    """The node writes its vote in two steps: first the term, then the candidate.

    Mechanism: a crash between the steps leaves the new term on disk with the vote of the old term.
        If the old term's candidate asks for a vote in the new term, the node believes that it has
        already granted that vote, and confirms it without comparing logs (``GrantsRepetitions``).
        Only the two flaws together do harm.
    Seen: hashicorp/raft issue 661.
    Needs: a crash between two writes, and a candidate that campaigns twice.
    Revealed by: leader completeness; lost writes.
    """

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self._vote: NodeId | None = None

    def load(self) -> DurableState:
        state = super().load()
        self._vote = state.hard.vote
        return state

    def persist(self, persist: Persist, on_durable: Callable[[], None]) -> None:
        before, vote = self._vote, persist.hard.vote
        if vote in {None, before}:
            super().persist(persist, on_durable)
            return
        self._vote = vote
        first = replace(persist, hard=replace(persist.hard, vote=before))
        rest = Persist(persist.hard, None, ())
        super().persist(first, partial(super().persist, rest, on_durable))


class GrantsRepetitions(Rules):
    """The node grants a repeated vote request without checking the candidate's log again.

    This is harmless by itself. It becomes a bug together with ``VotesInTwoSteps``.
    """

    def grants_vote(
        self,
        request: RequestVote,
        candidate: NodeId,
        term: Term,
        vote: NodeId | None,
        last: Position,
    ) -> bool:
        is_repeated = request.term == term and vote == candidate
        return is_repeated or super().grants_vote(request, candidate, term, vote, last)


class DeletesTheUnnamed(ForgetsTheWipe):
    """The node deletes all its data as unreferenced when its metadata is damaged.

    Mechanism: damaged metadata is taken for empty metadata, which refers to no data, so all data
        looks orphaned. The node continues with an empty log, and still votes. It can thus help to
        elect a leader that lacks committed entries, even if only a minority of the disks is
        damaged.
    Seen: NATS issue 7556, found by Jepsen; NATS issue 4410.
    Needs: a damaged record and a restart.
    Revealed by: a log that lost durable entries; leader completeness; lost writes.
    """

    def load(self) -> DurableState:
        try:
            return super().load()
        except DamagedStorage as damage:
            return DurableState(damage.intact_state.hard)


class CutsAtDamage(ForgetsTheWipe):
    """The node mistakes damage in the middle of its log for an unfinished write at the end.

    Mechanism: everything from the first bad checksum on is cut off, acknowledged or not (Alagappan
        et al., FAST 2018). In simulated runs, a damaged disk is emptied before the node starts.
        There the bug is that the node overlooks the loss, as in ``ForgetsTheWipe``.
    Seen: Camunda issue 6098.
    Needs: a damaged record and a restart.
    Revealed by: a log that lost durable entries; leader completeness.
    """

    def load(self) -> DurableState:
        try:
            return super().load()
        except DamagedStorage as damage:
            return damage.intact_state


MUTANTS = (
    Mutant(
        name="forgets-vote",
        catalogue_ids=("M11",),
        summary=BUGS["forgets-vote"].summary,
        breaks=("election safety", "durability"),
        needs=(
            Need.CRASH,
            Need.ELECTION,
        ),
        revealed_by=(
            "election safety",
            "one vote a term",
            "terms never go back",
        ),
        storage=ForgetsVote,
    ),
    Mutant(
        name="nothing-on-disk",
        catalogue_ids=("S02",),
        summary=BUGS["nothing-on-disk"].summary,
        breaks=("durability", "leader completeness"),
        needs=(Need.CRASH,),
        revealed_by=(
            "leader completeness",
            "state-machine safety",
            "terms never go back",
            "one committed log",
            "acknowledged entries are kept",
            "recovery",
        ),
        storage=NothingOnDisk,
    ),
    Mutant(
        name="reports-before-sync",
        catalogue_ids=("M12",),
        summary="A node tells the leader that it has entries before they are on its disk.",
        breaks=("durability", "leader completeness"),
        needs=(Need.CRASH,),
        revealed_by=(
            "leader completeness",
            "state-machine safety",
            "one committed log",
            "acknowledged entries are kept",
            "recovery",
        ),
        storage=ReportsBeforeSync,
    ),
    Mutant(
        name="votes-before-sync",
        catalogue_ids=("M13",),
        summary="A node sends its vote before the vote is on its disk.",
        breaks=("one vote a term", "election safety"),
        needs=(
            Need.CRASH,
            Need.ELECTION,
        ),
        revealed_by=(
            "election safety",
            "one vote a term",
            "terms never go back",
        ),
        storage=VotesBeforeSync,
    ),
    Mutant(
        name="vote-in-two-steps",
        catalogue_ids=("N01",),
        summary="A node saves term and vote separately, so an old vote can count in a new term.",
        breaks=("leader completeness", "durability"),
        needs=(
            Need.CRASH,
            Need.TRANSFER,
            Need.LOW_LOAD,
            Need.OVERLAPPING_FAULTS,
        ),
        revealed_by=(
            "leader completeness",
            "acknowledged entries are kept",
            "recovery",
        ),
        rules=GrantsRepetitions,
        storage=VotesInTwoSteps,
    ),
    Mutant(
        name="skips-sync",
        catalogue_ids=("R01",),
        summary="A node acknowledges writes without syncing them to disk.",
        breaks=("durability", "leader completeness"),
        needs=(Need.POWER_LOSS,),
        revealed_by=(
            "leader completeness",
            "state-machine safety",
            "terms never go back",
            "one committed log",
            "acknowledged entries are kept",
            "recovery",
        ),
        storage=SkipsSync,
    ),
    Mutant(
        name="believes-failed-sync",
        catalogue_ids=("R02",),
        summary="A node treats a failed disk sync as a successful one.",
        breaks=("durability", "leader completeness"),
        needs=(
            Need.DISK_ERROR,
            Need.CRASH,
        ),
        revealed_by=(
            "leader completeness",
            "state-machine safety",
            "one committed log",
            "acknowledged entries are kept",
            "recovery",
        ),
        storage=BelievesFailedSync,
    ),
    Mutant(
        name="truncation-not-synced",
        catalogue_ids=("M14",),
        summary="A node keeps truncated entries on its disk until it next appends an entry.",
        breaks=("durability",),
        needs=(Need.CRASH, Need.FLAPPING, Need.DELAY),
        revealed_by=("recovery",),
        storage=TruncationNotSynced,
    ),
    Mutant(
        name="torn-tail-accepted",
        catalogue_ids=("R03",),
        summary="A node treats a half-written record as a whole one.",
        breaks=("log matching", "durability"),
        needs=(Need.CRASH,),
        revealed_by=("recovery",),
        storage=TornTailAccepted,
    ),
    Mutant(
        name="cuts-at-damage",
        catalogue_ids=("R04",),
        summary="A node drops all entries after a damaged record in the middle of its log.",
        breaks=("durability", "leader completeness"),
        needs=(
            Need.BIT_FLIP,
            Need.CRASH,
        ),
        revealed_by=(
            "leader completeness",
            "state-machine safety",
            "one committed log",
            "acknowledged entries are kept",
            "recovery",
        ),
        storage=CutsAtDamage,
    ),
    Mutant(
        name="deletes-the-unnamed",
        catalogue_ids=("N15",),
        summary="A node whose metadata is damaged deletes its data, but still votes as usual.",
        breaks=("durability", "leader completeness"),
        needs=(Need.BIT_FLIP, Need.CRASH),
        revealed_by=(
            "leader completeness",
            "state-machine safety",
            "one committed log",
            "acknowledged entries are kept",
            "recovery",
        ),
        storage=DeletesTheUnnamed,
    ),
    Mutant(
        name="snapshot-in-place",
        catalogue_ids=("R08",),
        summary="A node overwrites its snapshot in place, so a crash can leave it half written.",
        breaks=("recovery",),
        needs=(
            Need.COMPACTION,
            Need.CRASH,
        ),
        revealed_by=("claim",),
        storage=SnapshotInPlace,
    ),
    Mutant(
        name="forgets-the-wipe",
        catalogue_ids=("S32",),
        summary=BUGS["forgets-the-wipe"].summary,
        breaks=("leader completeness", "durability"),
        needs=(Need.WIPED_DISK,),
        revealed_by=(
            "leader completeness",
            "state-machine safety",
            "terms never go back",
            "one committed log",
            "acknowledged entries are kept",
            "recovery",
        ),
        storage=ForgetsTheWipe,
    ),
)
