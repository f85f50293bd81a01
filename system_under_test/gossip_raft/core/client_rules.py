"""The decisions about clients' requests: admission, writes, transactions and reads.

``Rules`` inherits these methods.  "PROTOCOL" is the page that 'hearsay docs protocol' shows.
"""

from __future__ import annotations

from hearsay.base.units import PPM, Nanos
from hearsay.system_under_test.gossip_raft.core.messages import (
    Consistency,
    Message,
)
from hearsay.system_under_test.gossip_raft.core.types import (
    Position,
    Term,
)


class ClientRules:
    """The decisions about clients' requests."""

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

    def is_confirmation(self, answer: Message, term: Term) -> bool:
        """Return whether the sender of ``answer`` was in the leader's ``term`` (PROTOCOL D7)."""
        return answer.term == term
