"""Answer the pulls of followers, holding each until there is something to send."""

from __future__ import annotations

from dataclasses import dataclass

from hearsay.base.names import Nanos, NodeId
from hearsay.system_under_test.gossip_raft.core.messages import (
    Message,
    PulledEntries,
    PullEntries,
    PullMismatch,
    PullSnapshot,
    PullTooOld,
)
from hearsay.system_under_test.gossip_raft.core.replication.snapshot_transfer import (
    SnapshotSource,
)
from hearsay.system_under_test.gossip_raft.core.state import NodeState
from hearsay.system_under_test.gossip_raft.core.types import (
    NEVER,
    LogIndex,
    Position,
    RequestId,
    Term,
)


@dataclass(slots=True)
class HeldPull:
    """A pull that this node has received and not yet answered (a long poll).

    Attributes:
        term: The puller's term.
        deadline: The time by which we must answer. It starts as the end of the allowed wait, and
            moves earlier when our commit point gets ahead of the puller's.
        matched: True if both logs had the same end when the pull arrived.
    """

    request: RequestId
    asked: PullEntries
    term: Term
    deadline: Nanos
    matched: bool


class Source:
    """The part of a node that answers other nodes' pulls. Every node does so, whatever its role.

    1. An answer is built just before it is sent, so it never contains entries that were truncated
       while the pull waited.
    2. ``wake_at`` is when the next answer is due even if there are no new entries.
    """

    def __init__(self, state: NodeState) -> None:
        self._state = state
        self._snapshots = SnapshotSource(state)
        self._held: dict[NodeId, HeldPull] = {}
        self._seen: tuple[Position, LogIndex, Term] | None = None
        """Our log end, commit index and term when we last checked the unanswered pulls."""
        self.wake_at = NEVER
        self.is_asked = False
        """True if peers may be waiting for entries or snapshots; then ``answer()`` is needed."""

    def on_pull(self, message: Message, asked: PullEntries) -> None:
        """Hold a pull until we have something new to send. It replaces the sender's older pull."""
        wait = min(asked.wait, self._state.config.pull_wait_ns)  # Cap the sender's wait.
        deadline = Nanos(self._state.now + wait)
        matched = asked.last == self._state.log.last
        held = HeldPull(message.request, asked, message.term, deadline, matched)
        self._held[NodeId(message.source)] = held
        self._seen = None
        self.is_asked = True

    def on_pull_snapshot(self, message: Message, asked: PullSnapshot) -> None:
        self.is_asked = True
        chunk = self._snapshots.chunk_for(NodeId(message.source), asked)
        if chunk is not None:
            self._state.outbox.answer(message.source, message.request, chunk)

    def answer(self) -> None:
        """Answer every waiting pull for which there is news, or whose deadline has come."""
        if self._snapshots.serving:
            self._snapshots.tick()
        if not self._held:
            self.is_asked = bool(self._snapshots.serving)
            return
        state, seen = self._state, self._seen
        if (
            seen is not None
            and state.log.last is seen[0]
            and state.committed_known == seen[1]
            and state.term == seen[2]
            and state.now < self.wake_at
        ):
            return
        self._seen = (state.log.last, state.committed_known, state.term)
        news_due = Nanos(state.now + state.config.commit_news_delay_ns)
        for puller, held in tuple(self._held.items()):
            if held.deadline > news_due and state.committed_known > held.asked.commit.index:
                held.deadline = news_due
            if self._is_due(held):
                del self._held[puller]
                state.outbox.answer(puller, held.request, self._answer_to(held))
        self.wake_at = NEVER
        for held in self._held.values():
            self.wake_at = min(self.wake_at, held.deadline)

    def _is_due(self, held: HeldPull) -> bool:
        state = self._state
        return state.now >= held.deadline or state.rules.ends_wait(
            held.asked.last, state.log.last, held.term, state.term
        )

    def _answer_to(self, pull: HeldPull) -> PulledEntries | PullMismatch | PullTooOld:
        log, snapshot, rules = self._state.log, self._state.snapshot, self._state.rules
        asked = pull.asked
        if asked.last.index < log.base.index:
            assert snapshot is not None, "the log is compacted, but there is no snapshot"
            return PullTooOld(log.last, snapshot.position)
        held = log.found_at(asked.last.index)
        if not rules.holds_what_is_asked(asked.last, held, matched=pull.matched):
            return PullMismatch(log.last, log.runs, log.base)
        limits = rules.batch_limits(asked.entries_max, self._state.config.batch_bytes_max)
        entries = log.batch_after(asked.last.index, *limits)
        return PulledEntries(asked.last, entries, log.last, self._state.commit_point_at_departure)
