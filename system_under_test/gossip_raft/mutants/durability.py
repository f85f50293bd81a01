"""Planted bugs in what survives a crash: faulty wrappers around the real storage.

Each acts between the host and its disk, so it works on real files and on simulated ones.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from hearsay.base.names import NodeId
from hearsay.system_under_test.gossip_raft.core.messages import RequestVote
from hearsay.system_under_test.gossip_raft.core.ready import Persist
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.core.types import DurableState, LogIndex, Position, Term
from hearsay.system_under_test.gossip_raft.mutants.mutant import Mutant, Need
from hearsay.system_under_test.gossip_raft.ports import DamagedStorage, Storage, SyncFailed


class _StorageWrapper:
    """A wrapper that passes every call on to the real storage."""

    def __init__(self, storage: Storage) -> None:
        self._storage = storage

    def load(self) -> DurableState:
        return self._storage.load()

    def persist(self, persist: Persist, on_durable: Callable[[], None]) -> None:
        self._storage.persist(persist, on_durable)


class _QueuedStorage(_StorageWrapper):
    """Storage that queues overlapping writes, and passes them on one by one."""

    def __init__(self, storage: Storage) -> None:
        super().__init__(storage)
        self._queue: list[tuple[Persist, Callable[[], None]]] = []
        self._writing = False

    def _write(self, persist: Persist, on_durable: Callable[[], None] = lambda: None) -> None:
        self._queue.append((persist, on_durable))
        if not self._writing:
            self._write_next()

    def _write_next(self) -> None:
        if self._queue:
            self._writing = True
            persist, on_durable = self._queue.pop(0)
            self._storage.persist(persist, lambda: self._on_written(on_durable))

    def _on_written(self, on_durable: Callable[[], None]) -> None:
        self._writing = False
        on_durable()
        if not self._writing:
            self._write_next()


class ForgetsVote(_StorageWrapper):
    """The node loses its term and vote at every start; the log survives.

    Mechanism: term and vote are kept in memory only.
    Seen: model checking; PySyncObj pull request 202.
    Needs: a node that is killed and restarted around an election.
    Revealed by: a term that goes back; two votes in a term, and so two leaders in a term.
    """

    def load(self) -> DurableState:
        state = self._storage.load()
        return replace(state, hard=replace(state.hard, term=Term(0), vote=None))


class NothingOnDisk(_StorageWrapper):
    """The node keeps term, vote and log in memory only.

    Mechanism: nothing is ever written.
    Seen: the original implementation of gossip-Raft.
    Needs: a node that is killed and restarted.
    Revealed by: a log that lost durable entries; lost writes.
    """

    def load(self) -> DurableState:
        return DurableState()

    def persist(self, persist: Persist, on_durable: Callable[[], None]) -> None:
        del persist
        on_durable()


class ReportsBeforeSync(_QueuedStorage):
    """The node tells the leader that it has entries before they are on disk.

    Mechanism: it starts the write and does not wait for the end.
    Needs: a crash during a sync.
    Revealed by: a log that lost durable entries; leader completeness.
    """

    def persist(self, persist: Persist, on_durable: Callable[[], None]) -> None:
        if persist.entries:
            on_durable()
            self._write(persist)
        else:
            self._write(persist, on_durable)


class VotesBeforeSync(_QueuedStorage):
    """The node announces its vote before the vote is on disk.

    Mechanism: it waits only for writes that hold entries, and the write of a vote holds none.
    Needs: a crash during a sync, and another candidate in the same term.
    Revealed by: terms that go back; two votes in a term.
    """

    def persist(self, persist: Persist, on_durable: Callable[[], None]) -> None:
        if persist.entries:
            self._write(persist, on_durable)
        else:
            on_durable()
            self._write(persist)


class SkipsSync(_StorageWrapper):
    """The node acknowledges writes without a sync, so the last few are in memory only.

    Mechanism: in real systems, the operating system usually flushes such writes later, so only a
        power loss shows the bug. This mutant buffers them itself and flushes at every eighth write,
        so a crash is enough.
    Seen: RobustMQ pull request 2039.
    Needs: a crash.
    Revealed by: a log that lost durable entries; lost writes.
    """

    WAITING_MAX = 8

    def __init__(self, storage: Storage) -> None:
        super().__init__(storage)
        self._waiting: list[Persist] = []

    def persist(self, persist: Persist, on_durable: Callable[[], None]) -> None:
        self._waiting.append(persist)
        if len(self._waiting) < self.WAITING_MAX:
            on_durable()
        else:
            self._flush(on_durable)

    def _flush(self, on_durable: Callable[[], None]) -> None:
        if self._waiting:
            self._storage.persist(self._waiting.pop(0), lambda: self._flush(on_durable))
        else:
            on_durable()


class BelievesFailedSync(_StorageWrapper):
    """The node goes on after a failed sync as if it had succeeded.

    Mechanism: the sync is repeated and succeeds, because the kernel has forgotten the pages that it
        could not write (PostgreSQL, 2018; Rebello et al., ATC 2020).
    Needs: a disk error, then a crash.
    Revealed by: a log that lost durable entries; lost writes.
    """

    def persist(self, persist: Persist, on_durable: Callable[[], None]) -> None:
        try:
            self._storage.persist(persist, on_durable)
        except SyncFailed:
            on_durable()


class TruncationNotSynced(_StorageWrapper):
    """The node truncates its log on disk only together with the next entries that it writes.

    Mechanism: the truncation is noted in memory, while the old tail is still on disk.
    Needs: a crash between a rollback and the next entry.
    Revealed by: truncated entries that are back after a restart.
    """

    def __init__(self, storage: Storage) -> None:
        super().__init__(storage)
        self._truncate_from: LogIndex | None = None

    def persist(self, persist: Persist, on_durable: Callable[[], None]) -> None:
        starts = [at for at in (self._truncate_from, persist.truncate_from) if at is not None]
        self._truncate_from = min(starts, default=None)
        start = self._truncate_from
        if persist.entries or persist.snapshot is not None:
            self._truncate_from = None
        else:
            start = None
        self._storage.persist(replace(persist, truncate_from=start), on_durable)


class TornTailAccepted(_StorageWrapper):
    """The node treats a partly written record as a whole one.

    Mechanism: a write is not atomic, and no checksum reveals that (Pillai et al., OSDI 2014). This
        mutant writes the last entry twice: first without its commands, then whole. A crash in
        between leaves the incomplete entry.
    Needs: a crash in the middle of a write.
    Revealed by: a log that differs after a restart from what was written; log matching.
    """

    def persist(self, persist: Persist, on_durable: Callable[[], None]) -> None:
        if not persist.entries or not persist.entries[-1].commands:
            self._storage.persist(persist, on_durable)
            return
        last = persist.entries[-1]
        torn = (*persist.entries[:-1], replace(last, commands=()))
        rest = Persist(persist.hard, last.index, (last,))
        self._storage.persist(
            replace(persist, entries=torn), lambda: self._storage.persist(rest, on_durable)
        )


class SnapshotInPlace(_StorageWrapper):
    """The node overwrites its previous snapshot in place.

    Mechanism: there is no second file and no rename, so for a while the disk has half of the new
        snapshot and nothing of the old one (Pillai et al., OSDI 2014).
    Needs: a crash in the middle of a snapshot.
    Revealed by: a node that cannot start.
    """

    def persist(self, persist: Persist, on_durable: Callable[[], None]) -> None:
        if persist.snapshot is None:
            self._storage.persist(persist, on_durable)
            return
        image = persist.snapshot.image
        half = replace(persist.snapshot, image=image[: len(image) // 2])
        rest = Persist(persist.hard, None, (), persist.snapshot)
        self._storage.persist(
            replace(persist, snapshot=half), lambda: self._storage.persist(rest, on_durable)
        )


class ForgetsTheWipe(_StorageWrapper):
    """The node does not notice that its disk was lost.

    Mechanism: nothing distinguishes a wiped node from one that never held anything, so it votes
        again in terms in which it had voted, and counts towards quorums.
    Seen: the original implementation of gossip-Raft.
    Needs: a wiped disk.
    Revealed by: leader completeness; lost writes.
    """

    def load(self) -> DurableState:
        state = self._storage.load()
        return replace(state, hard=replace(state.hard, recovering=False))


class VotesInTwoSteps(_StorageWrapper):
    """The node writes its vote in two steps: first the term, then the candidate.

    Mechanism: a crash between the steps leaves the new term on disk with the vote of the old term.
        If the old term's candidate asks for a vote in the new term, the node believes that it has
        already granted that vote, and confirms it without comparing logs (``GrantsRepetitions``).
        Only the two flaws together do harm.
    Seen: hashicorp/raft issue 661.
    Needs: a crash between two writes, and a candidate that campaigns twice.
    Revealed by: leader completeness; lost writes.
    """

    def __init__(self, storage: Storage) -> None:
        super().__init__(storage)
        self._vote: NodeId | None = None

    def load(self) -> DurableState:
        state = self._storage.load()
        self._vote = state.hard.vote
        return state

    def persist(self, persist: Persist, on_durable: Callable[[], None]) -> None:
        before, vote = self._vote, persist.hard.vote
        if vote in {None, before}:
            self._storage.persist(persist, on_durable)
            return
        self._vote = vote
        first = replace(persist, hard=replace(persist.hard, vote=before))
        rest = Persist(persist.hard, None, ())
        self._storage.persist(first, lambda: self._storage.persist(rest, on_durable))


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
        summary="A node forgets its term and its vote when it crashes.",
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
        summary="A node keeps its term, vote and log in memory only.",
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
        summary="A node that lost its disk votes and joins quorums as if it had lost nothing.",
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
