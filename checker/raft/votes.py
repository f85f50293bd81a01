"""Check how one node chooses, persists, announces and recovers its terms and votes."""

from __future__ import annotations

from dataclasses import dataclass

from hearsay.checker.raft.violations import Invariant, TraceRef, Violations, is_wiped
from hearsay.histories.cluster.trace import (
    Booted,
    Persisted,
    RoleChanged,
    TermAdopted,
    Voted,
    VoteSent,
)


@dataclass(frozen=True, slots=True)
class _Vote:
    candidate: str
    ref: TraceRef


class VoteMonitor:
    """The terms and votes of one node, checked event by event.

    Only the order of the node's own events is used.  If the node dies before it has persisted or
    sent a vote, that vote does not count: the next incarnation may vote for another candidate.
    """

    def __init__(self, node: str, violations: Violations) -> None:
        self.term = 0
        self._node = node
        self._violations = violations
        self._term_ref: TraceRef | None = None
        self._durable_term = 0
        self._durable_vote: str | None = None
        self._durable_ref: TraceRef | None = None
        self._sent_term = 0
        self._sent_ref: TraceRef | None = None
        self._votes: dict[int, _Vote] = {}
        self._volatile_vote_terms: set[int] = set()
        self._durable_votes: dict[int, str] = {}

    def record_boot(self, event: Booted, ref: TraceRef, *, is_first_boot: bool) -> None:
        """Check the term and vote that the node restarted with, unless ``is_first_boot``.

        ``ref`` locates the event in the node's trace. A node that knows that it lost its disk need
        not recover anything. The node's earlier votes still count, so a vote for a second candidate
        in the same term is reported.
        """
        if is_wiped(event):
            self._sent_term = 0
        elif not is_first_boot:
            self._check_recovered(event, ref)
        for term in self._volatile_vote_terms:
            if term != event.term or self._votes[term].candidate != event.vote:
                del self._votes[term]
        self._volatile_vote_terms.clear()
        self.term, self._term_ref = event.term, ref
        self._make_durable(event.term, event.vote, ref)

    def record_term(self, event: TermAdopted | RoleChanged | Voted, ref: TraceRef) -> None:
        """Record that the node acts in ``event.term``; report a violation if its term went back."""
        if event.term < self.term:
            self._report(
                Invariant.TERMS,
                f"{self._node} went back to term {event.term} after term {self.term}",
                self._term_ref,
                ref,
            )
        elif event.term > self.term:
            self.term, self._term_ref = event.term, ref

    def record_vote(self, event: Voted, ref: TraceRef) -> None:
        self.record_term(event, ref)
        if event.term not in self._votes:
            self._volatile_vote_terms.add(event.term)
        self._check_one_vote(event.term, event.candidate, ref)

    def record_election(self, term: int, ref: TraceRef) -> None:
        """Check that a new leader's vote for itself is durable.

        That vote was part of its majority. If a crash erased it, the node could vote again.
        """
        self._update_sent_term(term, ref)
        if self._durable_votes.get(term) != self._node:
            self._report(
                Invariant.DURABLE_FIRST,
                f"{self._node} became leader of term {term} before its own vote in that term"
                " was durable",
                self._durable_ref,
                ref,
            )

    def record_persist(self, event: Persisted, ref: TraceRef) -> None:
        if event.term == self._durable_term and event.vote == self._durable_vote:
            self._durable_ref = ref
            return
        if event.term < self._durable_term:
            self._report(
                Invariant.TERMS,
                f"{self._node} persisted term {event.term} after term {self._durable_term}",
                self._durable_ref,
                ref,
            )
        elif event.term == self._durable_term and event.vote is None:
            self._report(
                Invariant.ONE_VOTE,
                f"{self._node} deleted its vote for {self._durable_vote} in term {event.term} from"
                " its disk",
                self._durable_ref,
                ref,
            )
        elif event.vote is not None and event.term not in self._votes:
            self._report(
                Invariant.DURABLE_FIRST,
                f"{self._node} persisted a vote for {event.vote} in term {event.term}, although it"
                " had not voted in that term",
                self._durable_ref,
                ref,
            )
        if event.term > self.term:
            self.term, self._term_ref = event.term, ref
        self._make_durable(event.term, event.vote, ref)

    def record_sent_vote(self, event: VoteSent, ref: TraceRef) -> None:
        self._update_sent_term(event.term, ref)
        self._record_binding_vote(event.term, event.candidate, ref)
        if self._durable_votes.get(event.term) != event.candidate:
            self._report(
                Invariant.DURABLE_FIRST,
                f"{self._node} sent its vote in term {event.term} to {event.candidate} before"
                " that vote was durable",
                self._durable_ref,
                ref,
            )

    def record_sent_term(self, term: int, ref: TraceRef) -> None:
        """Check that the node persisted ``term`` before sending a message with that term."""
        self._update_sent_term(term, ref)
        if term > self._durable_term:
            self._report(
                Invariant.DURABLE_FIRST,
                f"{self._node} announced term {term} to others while only term"
                f" {self._durable_term} was durable",
                self._durable_ref,
                ref,
            )

    def _check_recovered(self, event: Booted, ref: TraceRef) -> None:
        known = self._votes.get(event.term)
        if event.term < max(self._durable_term, self._sent_term):
            durable = self._durable_term >= self._sent_term
            detail = (
                f"it had {'persisted' if durable else 'announced'} term"
                f" {max(self._durable_term, self._sent_term)}"
            )
            self._report(
                Invariant.TERMS,
                f"{self._node} restarted in term {event.term} although {detail}"
                if event.term or event.last_index
                else f"{self._node} restarted with an empty disk and took part as if it were new,"
                f" although {detail}",
                self._durable_ref if durable else self._sent_ref,
                ref,
            )
        elif event.term > self.term:
            self._report(
                Invariant.RECOVERY,
                f"{self._node} restarted in term {event.term}, beyond the last term"
                f" {self.term} it had entered",
                self._term_ref,
                ref,
            )
        elif (
            event.term == self._durable_term
            and self._durable_vote is not None
            and event.vote != self._durable_vote
        ):
            self._report(
                Invariant.RECOVERY,
                f"{self._node} restarted in term {event.term} with vote {event.vote} although"
                f" its vote for {self._durable_vote} was durable",
                self._durable_ref,
                ref,
            )
        elif event.vote is not None and (known is None or known.candidate != event.vote):
            self._report(
                Invariant.RECOVERY,
                f"{self._node} restarted in term {event.term} with a vote for {event.vote}, but it"
                f" had voted for {'nobody' if known is None else known.candidate}",
                self._term_ref,
                ref,
            )

    def _make_durable(self, term: int, vote: str | None, ref: TraceRef) -> None:
        self._durable_term, self._durable_vote, self._durable_ref = term, vote, ref
        if vote is not None:
            self._record_binding_vote(term, vote, ref)
            self._durable_votes[term] = vote

    def _update_sent_term(self, term: int, ref: TraceRef) -> None:
        if term > self._sent_term:
            self._sent_term, self._sent_ref = term, ref

    def _record_binding_vote(self, term: int, candidate: str, ref: TraceRef) -> None:
        """Record a vote that was persisted or sent, and so binds the node even after a restart."""
        self._check_one_vote(term, candidate, ref)
        self._volatile_vote_terms.discard(term)

    def _check_one_vote(self, term: int, candidate: str, ref: TraceRef) -> None:
        earlier = self._votes.setdefault(term, _Vote(candidate, ref))
        if earlier.candidate != candidate:
            self._report(
                Invariant.ONE_VOTE,
                f"{self._node} voted for both {earlier.candidate} and {candidate} in term {term}",
                earlier.ref,
                ref,
            )

    def _report(
        self, invariant: Invariant, explanation: str, earlier: TraceRef | None, ref: TraceRef
    ) -> None:
        self._violations.report(invariant, explanation, earlier, ref)
