"""Answer the pulls of followers, holding each until there is something to send."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final, NamedTuple

from hearsay.base.names import NodeId
from hearsay.base.units import Nanos
from hearsay.system_under_test.gossip_raft.core.log.log import bytes_of_commands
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

LARGE_ANSWER_BYTES: Final = 64 * 1024
"""An answer of this size is more likely to be slow than to be lost; a guess."""


@dataclass(slots=True)
class PendingPull:
    """A pull that this node has received and not yet answered (a long poll).

    Attributes:
        term: The puller's term.
        deadline: The time by which we must answer. It starts as the end of the allowed wait, and
            moves earlier when our commit point gets ahead of the puller's.
    """

    request: RequestId
    body: PullEntries
    term: Term
    deadline: Nanos


class _LargeAnswer(NamedTuple):
    """An answer with the entries after ``previous``, whose call ends at ``open_until``."""

    previous: Position
    timeout: Nanos
    open_until: Nanos


class PullServer:
    """The part of a node that answers other nodes' pulls. Every node does so, whatever its role.

    1. An answer is built just before it is sent, so it never contains entries that were truncated
       while the pull waited.
    2. ``wake_at`` is when the next answer is due even if there are no new entries.
    """

    def __init__(self, state: NodeState) -> None:
        self._state = state
        self._snapshots = SnapshotSource(state)
        self._pending: dict[NodeId, PendingPull] = {}
        self._large_answers: dict[NodeId, _LargeAnswer] = {}
        """The last large answer that we sent to each puller."""
        # Our log end, commit index and term when we last checked the unanswered pulls.
        self._checked_last: Position | None = None
        self._checked_commit = LogIndex(0)
        self._checked_term = Term(0)
        self.wake_at = NEVER
        self.has_work = False
        """False if no pull waits and no snapshot transfer can expire; see ``answer_due_pulls``."""

    def on_pull(self, message: Message, request: PullEntries) -> None:
        """Hold a pull until we have something new to send. It replaces the sender's older pull."""
        wait = min(request.wait, self._state.config.pull_wait_ns)  # Cap the sender's wait.
        deadline = Nanos(self._state.now + wait)
        pull = PendingPull(message.request, request, message.term, deadline)
        self._pending[NodeId(message.source)] = pull
        self._checked_last = None  # The new pull has not been checked.
        self.has_work = True

    def on_pull_snapshot(self, message: Message, request: PullSnapshot) -> None:
        self.has_work = True
        chunk = self._snapshots.chunk_for(NodeId(message.source), request)
        if chunk is not None:
            self._state.outbox.answer(message.source, message.request, chunk)

    def answer_due_pulls(self) -> None:
        """Answer every waiting pull that has an update to get, or whose deadline has come."""
        if self._snapshots.transfers:
            self._snapshots.tick()
        if not self._pending:
            self.has_work = bool(self._snapshots.transfers)
            return

        # This runs after every message, so return early if nothing has changed since the last time.
        state = self._state
        if (
            state.log.last is self._checked_last
            and state.known_commit_index == self._checked_commit
            and state.term == self._checked_term
            and state.now < self.wake_at
        ):
            return
        self._checked_last = state.log.last
        self._checked_commit = state.known_commit_index
        self._checked_term = state.term

        # A puller that lacks only our commit point waits briefly, in case entries can go with it.
        commit_deadline = Nanos(state.now + state.config.commit_notice_delay_ns)
        for puller, pull in tuple(self._pending.items()):
            if (
                pull.deadline > commit_deadline
                and state.known_commit_index > pull.body.commit.index
            ):
                pull.deadline = commit_deadline
            if self._is_due(pull):
                del self._pending[puller]
                self._answer(puller, pull)

        self.wake_at = NEVER
        for pull in self._pending.values():
            self.wake_at = min(self.wake_at, pull.deadline)

    def _answer(self, puller: NodeId, pull: PendingPull) -> None:
        state, answer = self._state, self._build_answer(pull)
        if type(answer) is PulledEntries and _is_large(answer):
            if self._is_on_its_way(puller, answer, pull.body.timeout):
                return
            open_until = Nanos(state.now + pull.body.timeout)
            self._large_answers[puller] = _LargeAnswer(
                answer.previous, pull.body.timeout, open_until
            )
        state.outbox.answer(puller, pull.request, answer)

    def _is_on_its_way(self, puller: NodeId, answer: PulledEntries, timeout: Nanos) -> bool:
        """Return whether a call that is still open carries a copy of this large answer.

        An entry of 4 MB takes 400 ms on its way, and the puller asks three more times meanwhile.
        Four copies would block the link for long enough to cause an election.
        """
        sent = self._large_answers.get(puller)
        if sent is None:
            return False
        # Suppose that an entry needs 3 s on its link.  The copy on its way is doomed if its call
        # has 1 s, and the puller then doubles the ``timeout`` of a single call.  If that got no
        # answer, it would double again, and could do so for any length of time.
        if timeout >= 2 * sent.timeout:
            return False
        return sent.previous == answer.previous and self._state.now < sent.open_until

    def _is_due(self, pull: PendingPull) -> bool:
        state = self._state
        return state.now >= pull.deadline or state.rules.ends_long_poll(
            pull.body.last, state.log.last, pull.term, state.term
        )

    def _build_answer(self, pull: PendingPull) -> PulledEntries | PullMismatch | PullTooOld:
        log, snapshot, rules = self._state.log, self._state.snapshot, self._state.rules
        request = pull.body
        if request.last.index < log.base.index:
            assert snapshot is not None, "the log is compacted, but there is no snapshot"
            return PullTooOld(log.last, snapshot.position)
        found = log.find_position(request.last.index)
        if not rules.log_matches(request.last, found):
            return PullMismatch(log.last, log.term_ends, log.base)
        bytes_max = min(request.bytes_max, self._state.config.batch_bytes_max)
        entries = log.batch_after(request.last.index, request.entries_max, bytes_max)
        return PulledEntries(request.last, entries, log.last, self._state.advertised_commit)


def _is_large(answer: PulledEntries) -> bool:
    return sum(bytes_of_commands(entry.commands) for entry in answer.entries) >= LARGE_ANSWER_BYTES
