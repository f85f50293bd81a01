"""Check how one node chooses, persists, announces and recovers its terms and votes."""

from __future__ import annotations

from typing import Final, NamedTuple, TypeGuard

from hearsay.checker.raft.violations import Invariant, Violations, Witness

NOBODY: Final = ""
"""The vote of a node that has not voted in its term."""


class _Term(NamedTuple):
    number: int = 0
    witness: Witness | None = None


class _Vote(NamedTuple):
    candidate: str
    witness: Witness


class VoteMonitor:
    """The terms and votes of one node, checked event by event, in a complete or partial trace.

    Only the order of the node's own events is used.  If the node dies before it has persisted or
    sent a vote, that vote does not count: the next incarnation may vote for another candidate.
    Until then we call the vote *volatile*, and afterwards *binding*.  The same holds for terms.

    A ``term`` or ``vote`` that the trace does not give is ``None``, which differs from ``NOBODY``.
    """

    def __init__(self, node: str, violations: Violations, *, is_complete: bool) -> None:
        self._node = node
        self._violations = violations
        self._is_complete = is_complete
        self._current = self._durable = self._announced = _Term()
        """The term in its memory, the one on its disk, and the highest that it told others."""
        self._traces_term_writes = self._traces_vote_writes = is_complete
        """Whether the node is known to record its writes of each."""
        self._disk_term_is_known = self._disk_vote_is_known = False
        """Whether the trace has shown what this incarnation has on its disk."""
        self._votes: dict[int, _Vote] = {}
        """Its vote in each term. This and the next three are indexed by term."""
        self._volatile_vote_terms: set[int] = set()
        self._durable_votes: dict[int, str] = {}
        self._binding_votes: dict[int, _Vote] = {}
        """The votes that were persisted or sent, and so bind the node even after a restart."""

    @property
    def term(self) -> int:
        return self._current.number

    def record_boot(
        self, term: int | None, vote: str | None, boot: Witness, *, has_disk: bool
    ) -> None:
        """Check the term and vote that the node restarted with.

        A node that is new or has lost its disk need not recover anything. Its votes for others
        still count, so a vote for a second candidate in the same term is reported.
        """
        if not has_disk:
            self._durable = self._announced = _Term()
            self._binding_votes.clear()
        elif term is not None:
            self._check_recovered(term, vote, boot)
        if vote is not None:
            # The restart has shown the vote on the disk.  Later restarts are compared with that
            # vote alone, which ``_make_durable`` enters below.
            self._binding_votes.clear()

        self._forget_volatile_votes(term, vote)
        if not has_disk and not self._is_complete:
            self._forget_own_candidacies()

        self._disk_term_is_known = self._disk_vote_is_known = False
        # If the trace does not give the term, the node has at least the one that it must remember.
        self._current = self._binding_term if term is None else _Term(term, boot)
        if term is not None:
            self._make_durable(term, vote, boot)

    def _forget_volatile_votes(self, term: int | None, vote: str | None) -> None:
        """Forget each volatile vote, unless the node has restarted with that very vote."""
        while self._volatile_vote_terms:
            vote_term = self._volatile_vote_terms.pop()
            if (vote_term, self._votes[vote_term].candidate) != (term, vote):
                del self._votes[vote_term]

    def _forget_own_candidacies(self) -> None:
        """Forget the votes that the node cast for itself.

        A removed node may campaign in vain up to term 9, while its cluster stays in term 3.  If it
        rejoins with an empty disk, it may rightly vote for another node in term 4.
        """
        self._votes = {
            term: vote for term, vote in self._votes.items() if vote.candidate != self._node
        }

    def record_term(self, term: int, witness: Witness) -> None:
        """Record that the node acts in ``term``; report a violation if its term went back."""
        if self._current.witness is not None:
            self._violations.checked.add(Invariant.TERMS)
        if term < self.term:
            problem = f"went back to term {term} after term {self.term}"
            self._report(Invariant.TERMS, problem, self._current.witness, witness)
        self._raise_term(term, witness)

    def record_vote(self, term: int, candidate: str, witness: Witness) -> None:
        if term not in self._votes:
            self._volatile_vote_terms.add(term)
        self._check_one_vote(term, candidate, witness)

    def record_election(self, term: int, witness: Witness) -> None:
        """Check that a new leader's vote for itself is durable.

        That vote was part of its majority. If a crash erased it, the node could vote again.
        """
        self.record_binding_term(term, witness)
        if self._is_complete and self._durable_votes.get(term) != self._node:
            problem = f"became leader of term {term} before its own vote in that term was durable"
            self._report(Invariant.DURABLE_FIRST, problem, self._durable.witness, witness)

    def record_persist(self, term: int | None, vote: str | None, witness: Witness) -> None:
        """Check that a write to the disk loses no term or vote, and invents no vote."""
        if term is None:
            if vote is not None:
                self._disk_vote_is_known = False  # The vote may be for this term or the next.
            return

        if term < self._durable.number:
            problem = f"persisted term {term} after term {self._durable.number}"
            self._report(Invariant.TERMS, problem, self._durable.witness, witness)
        elif vote == NOBODY and term in self._durable_votes and term in self._binding_votes:
            del self._binding_votes[term]  # Do not report it again at the next restart.
            problem = (
                f"deleted its vote for {self._durable_votes[term]} in term {term} from its disk"
            )
            self._report(Invariant.ONE_VOTE, problem, self._durable.witness, witness)
        elif self._is_complete and _names_a_candidate(vote) and term not in self._votes:
            problem = f"persisted a vote for {vote} in term {term}, but had not voted in it"
            self._report(Invariant.DURABLE_FIRST, problem, self._durable.witness, witness)

        self._traces_term_writes = True
        if vote is not None:
            self._traces_vote_writes = True
        self._raise_term(term, witness)
        self._make_durable(term, vote, witness)

    def record_sent_vote(self, term: int, candidate: str, witness: Witness) -> None:
        self.record_binding_term(term, witness)
        self._record_binding_vote(term, candidate, witness)
        # A later term on the disk rules out a second vote, too; batched writes rely on that.
        if self._traces_vote_writes and self._disk_vote_is_known and self._durable.number <= term:
            self._violations.checked.add(Invariant.DURABLE_FIRST)
            if self._durable_votes.get(term) != candidate:
                problem = (
                    f"sent its vote in term {term} to {candidate} before that vote was durable"
                )
                self._report(Invariant.DURABLE_FIRST, problem, self._durable.witness, witness)

    def record_sent_term(self, term: int, witness: Witness) -> None:
        """Check that the node persisted ``term`` before sending a message with that term."""
        self.record_binding_term(term, witness)
        if (
            self._traces_term_writes
            and self._disk_term_is_known
            and term > (durable := self._durable.number)
        ):
            problem = f"announced term {term} to others while only term {durable} was durable"
            self._report(Invariant.DURABLE_FIRST, problem, self._durable.witness, witness)

    def record_binding_term(self, term: int, witness: Witness) -> None:
        """Record a term that others rely on, so that the node must not forget it in a restart."""
        self._raise_term(term, witness)
        if term > self._announced.number:
            self._announced = _Term(term, witness)

    @property
    def _binding_term(self) -> _Term:
        return self._durable if self._durable.number >= self._announced.number else self._announced

    def _check_recovered(self, term: int, vote: str | None, boot: Witness) -> None:
        """Check the ``term`` and ``vote`` of a restart, and report only the first problem."""
        binding, promised = self._binding_term, self._binding_votes.get(term)
        if binding.witness is not None:
            self._violations.checked.add(Invariant.TERMS)
        if promised and vote is not None:
            self._violations.checked.add(Invariant.RECOVERY)

        if term < binding.number:
            verb = "persisted" if binding is self._durable else "announced"
            how = "" if term else ", as if it were new,"
            problem = f"restarted in term {term}{how} although it had {verb} term {binding.number}"
            self._report(Invariant.TERMS, problem, binding.witness, boot)
        elif promised and vote not in (None, promised.candidate):
            verb = "persisted" if term in self._durable_votes else "sent"
            problem = (
                f"restarted in term {term} with a vote for {vote or 'nobody'}, although it had"
                f" {verb} its vote for {promised.candidate}"
            )
            self._report(Invariant.RECOVERY, problem, promised.witness, boot)
        elif self._is_complete:
            self._check_nothing_invented(term, vote, boot)

    def _check_nothing_invented(self, term: int, vote: str | None, boot: Witness) -> None:
        """Check that a node restarts with a term and a vote that its complete trace has shown."""
        chosen = self._votes[term].candidate if term in self._votes else "nobody"
        restarted = f"restarted in term {term}"
        if term > self.term:
            problem = f"{restarted}, beyond the last term {self.term} it had entered"
            self._report(Invariant.RECOVERY, problem, self._current.witness, boot)
        elif _names_a_candidate(vote) and vote != chosen:
            problem = f"{restarted} with a vote for {vote}, but it had voted for {chosen}"
            self._report(Invariant.RECOVERY, problem, self._current.witness, boot)

    def _raise_term(self, term: int, witness: Witness) -> None:
        if term > self.term:
            self._current = _Term(term, witness)

    def _make_durable(self, term: int, vote: str | None, witness: Witness) -> None:
        self._durable, self._disk_term_is_known = _Term(term, witness), True
        if vote is not None:
            self._disk_vote_is_known = True
        if _names_a_candidate(vote):
            self._record_binding_vote(term, vote, witness)
            self._durable_votes[term] = vote

    def _record_binding_vote(self, term: int, candidate: str, witness: Witness) -> None:
        self._check_one_vote(term, candidate, witness)
        self._volatile_vote_terms.discard(term)
        self._binding_votes[term] = _Vote(candidate, witness)

    def _check_one_vote(self, term: int, candidate: str, witness: Witness) -> None:
        if self._votes:
            self._violations.checked.add(Invariant.ONE_VOTE)
        earlier = self._votes.setdefault(term, _Vote(candidate, witness))
        if earlier.candidate != candidate:
            problem = f"voted for both {earlier.candidate} and {candidate} in term {term}"
            self._report(Invariant.ONE_VOTE, problem, earlier.witness, witness)

    def _report(
        self, invariant: Invariant, problem: str, earlier: Witness | None, witness: Witness
    ) -> None:
        self._violations.report(invariant, f"{self._node} {problem}", earlier, witness)


def _names_a_candidate(vote: str | None) -> TypeGuard[str]:
    return vote is not None and vote != NOBODY
