"""The decisions about clients' requests: admission, writes, transactions and reads.

``Rules`` inherits these methods; the module ``rules`` explains how mutants override them.
"""

from __future__ import annotations

from collections.abc import Mapping

from hearsay.base.names import NodeId
from hearsay.base.units import PPM, Nanos
from hearsay.system_under_test.gossip_raft.core.messages import (
    Consistency,
    Lost,
    Message,
    PutEntries,
    Results,
    Unavailable,
)
from hearsay.system_under_test.gossip_raft.core.types import (
    Entry,
    LogIndex,
    Position,
    Term,
    Value,
)


class ClientRules:
    """The correct (bug-free) decisions about clients' requests."""

    # --- flow control ----------------------------------------------------------

    def has_capacity(self, used: int, limit: int) -> bool:
        """Return whether a queue may take one more element; no queue grows without bound."""
        return used < limit

    def has_capacity_for(self, used: int, needed: int, limit: int) -> bool:
        """Return whether a queue that holds ``used`` bytes or operations may take ``needed``.

        An empty queue takes a request of any size.
        """
        return used == 0 or used + needed <= limit

    def is_too_large(self, size_bytes: int, bytes_max: int) -> bool:
        return size_bytes > bytes_max

    def has_expired(self, expires_in: Nanos | None) -> bool:
        """Return whether a request's deadline has passed, so that the node must not start it."""
        return expires_in is not None and expires_in <= 0

    # --- clients ---------------------------------------------------------------

    def is_duplicate(self, sequence: int, last_sequence: int) -> bool:
        """Return whether the request numbered ``sequence`` is a repeat.

        ``last_sequence`` is the highest sequence number seen from the same client. Each client
        numbers its requests in increasing order (Ongaro 2014, 6.3).
        """
        return sequence <= last_sequence

    def waiter_key(self, position: Position) -> Position:
        """Return the key for finding the client that waits for an entry: its term and index.

        The index alone would also match another leader's entry.
        """
        return position

    def answer_on_step_down(self, position: Position) -> Lost | Results | Unavailable | None:
        """Return the answer to a client whose entry was not committed when our leadership ended.

        The answer is "outcome unknown" (``Lost``), because a later leader may still commit the
        entry (Ongaro 2014, 6.3). An override may return ``None`` to keep the client waiting.
        """
        del position
        return Lost("leadership ended before the entry was committed")

    def leader_hint(self, leader: NodeId | None) -> NodeId | None:
        """Return the leader to name to a client that asked the wrong node, if we know one."""
        return leader

    def request_to_forward(self, put: PutEntries) -> PutEntries:
        """Return the write to forward to the leader: unchanged, so that retries are recognized."""
        return put

    def entry_to_apply(self, entry: Entry, now: Nanos, *, is_stopping: bool) -> Entry:
        """Return ``entry`` unchanged; mutants override this to alter an entry as it is applied.

        Only the log may influence a state machine (Schneider 1990). So only mutants use ``now`` and
        ``is_stopping`` (the node is about to stop).
        """
        del now, is_stopping
        return entry

    def txn_read_value(self, value: Value, reads_before: int, *, has_writes: bool) -> Value:
        """Return ``value`` unchanged; mutants override this to falsify a read in a transaction.

        ``reads_before`` counts the transaction's earlier reads; ``has_writes`` says whether it also
        writes. Only mutants use them.
        """
        del reads_before, has_writes
        return value

    def writes_kept_on_abort(self, changes: Mapping[str, Value]) -> Mapping[str, Value]:
        """Return the writes to keep when a transaction is refused halfway.

        Atomicity demands that there are none; only mutants keep some.
        """
        del changes
        return {}

    def is_local_read(self, consistency: Consistency) -> bool:
        """Return whether a read of this consistency level is answered from local state alone.

        Followers answer such reads too, without asking any other node (PROTOCOL rule 9).
        """
        return consistency is Consistency.LOCAL

    def may_use_lease(self, consistency: Consistency) -> bool:
        """Return whether a read may rely on the leader's lease, and therefore on clocks.

        The read must have asked for ``Consistency.LEASE`` (PROTOCOL rule 9).
        """
        return consistency is Consistency.LEASE

    def lease_check_time(self, now: Nanos, last_tick_at: Nanos) -> Nanos:
        """Return the time against which a lease's expiry is checked.

        That is ``now``, not the time of the last tick (``last_tick_at``), which may be long past.
        """
        del last_tick_at
        return now

    def lease_duration(self, follower_lease: Nanos, clock_drift_max_ppm: int) -> Nanos:
        """Return how long the leader's lease lasts, in nanoseconds.

        ``follower_lease`` is the time for which followers refuse to elect another leader. The lease
        must expire first, even if their clocks are faster by the maximum drift: lease * (1 + drift)
        < ``follower_lease`` (Ongaro 2014, 6.4.1).
        """
        return Nanos(follower_lease * (PPM - clock_drift_max_ppm) // PPM)

    def has_committed_in_term(self, commit: Position, term: Term) -> bool:
        """Return whether a leader knows what is committed.

        A new leader must first commit an entry of its own term (Ongaro 2014, 6.4).
        """
        return commit.term == term

    def read_index(self, commit: LogIndex, applied: LogIndex) -> LogIndex:
        """Return the index that must be applied before a read is answered: the commit index.

        The leader calls this only after committing an entry of its own term; until then, reads wait
        (Ongaro 2014, 6.4).
        """
        del applied
        return commit

    def drops_reads_on_step_down(self) -> bool:
        """Return ``True``: a leader that steps down gives up its waiting reads.

        Their read index may be older than the writes that the next leader acknowledges. This method
        exists for mutants to override.
        """
        return True

    def is_confirmation(self, answer: Message, term: Term) -> bool:
        """Return whether the sender of ``answer`` was in the leader's ``term`` (PROTOCOL D7)."""
        return answer.term == term
