"""The bugs that ``--bug`` and the self-test of a campaign plant in the nodes.

Each is a subclass of ``Rules`` or of ``FileStorage``. Its docstring says how the bug works, where
it was seen, which conditions it needs, and what reveals it.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, replace
from typing import Final

from hearsay.base.names import NodeId
from hearsay.system_under_test.gossip_raft.core.messages import (
    Consistency,
    GossipRecord,
    Message,
    PeerReply,
    PullEntries,
    RequestVote,
    UpdatePosition,
)
from hearsay.system_under_test.gossip_raft.core.ready import Persist
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.core.types import DurableState, Entry, Position, Term
from hearsay.system_under_test.gossip_raft.runtime.disk.storage import FileStorage
from hearsay.system_under_test.gossip_raft.runtime.parts import Parts


@dataclass(frozen=True, slots=True, kw_only=True)
class PlantedBug:
    """A bug with its name in ``--bug``, one sentence about it, and the classes that have it."""

    name: str
    summary: str
    rules: Callable[[], Rules] = Rules
    storage: type[FileStorage] = FileStorage

    @property
    def parts(self) -> Parts:
        return Parts(rules=self.rules, storage=self.storage)

    def planted(self) -> AbstractContextManager[None]:
        """Return the context in which nodes run; in it, a bug can change more than ``parts``.

        The zoo's mutants override this to patch code; the bugs here need only ``parts``.
        """
        return nullcontext()

    def docstring_part(self, part: str) -> str:
        """Return what the bug's class docstring says after ``part`` and a colon, or "".

        The parts are ``Mechanism``, ``Seen`` (if a source is known), ``Needs`` and ``Revealed by``.
        """
        docs = (kind.__doc__ or "" for kind in (self.rules, self.storage))
        docstring = " ".join(next((doc for doc in docs if "Mechanism: " in doc), "").split())
        _, _, after = docstring.partition(f"{part}: ")
        return re.split(r" (?:Mechanism|Seen|Needs|Revealed by): ", after)[0].rstrip(".")


class ServesStaleReads(Rules):
    """Every node answers linearizable reads from what it happens to have applied.

    Mechanism: a local read is labeled as a linearizable one.
    Needs: a read at a follower that lags, which a partition makes likely.
    Revealed by: stale reads.
    """

    def is_local_read(self, consistency: Consistency) -> bool:
        del consistency
        return True


class PullsUnchecked(Rules):
    """The sync source sends entries without checking that the puller's last entry matches its own.

    Mechanism: only the index is compared, and not the term. So a deposed leader keeps its own last
        entries, and appends those of the new leader after them.
    Seen: the original implementation of gossip-Raft.
    Needs: a node whose log ends in entries that the new leader lacks, after a change of leaders.
    Revealed by: log matching; state-machine safety.
    """

    def log_matches(self, puller_last: Position, found: Position | None) -> bool:
        del puller_last
        return found is not None


class ForgetsSessions(Rules):
    """The node treats every request as a new one.

    Mechanism: requests have no identity, so each retry is appended and applied again.
    Needs: a lost or late reply, so that the client tries again.
    Revealed by: elements appended twice; overwritten values that reappear.
    """

    def is_duplicate(self, sequence: int, last_sequence: int) -> bool:
        del sequence, last_sequence
        return False


class VotesTwice(Rules):
    """The node votes for every candidate of its term.

    Mechanism: it ignores that it has already voted, even for itself.
    Seen: the original implementation of gossip-Raft, where a candidate did not record its own vote.
    Needs: two candidates in one term.
    Revealed by: two votes, and two leaders, in one term.
    """

    def grants_vote(
        self,
        request: RequestVote,
        candidate: NodeId,
        term: Term,
        vote: NodeId | None,
        last: Position,
    ) -> bool:
        del candidate, vote
        return request.term == term and self.log_is_up_to_date(request.last, last)


class ComparesLogsByIndex(Rules):
    """The node treats the longer log as the newer one.

    Mechanism: only the last indexes are compared, not the last terms, so a long tail that was never
        committed beats a short committed log.
    Seen: as a deliberate bug in a model-checking study of the protocol.
    Needs: a deposed leader with a longer tail, and an election.
    Revealed by: leader completeness.
    """

    def log_is_up_to_date(self, candidate_last: Position, own_last: Position) -> bool:
        return candidate_last.index >= own_last.index


class IgnoresTermsOfAnswers(Rules):
    """The leader ignores the terms of answers.

    Mechanism: a deposed leader takes any answer to its heartbeats as confirmation that it still
        leads, even if the sender is in a later term by now.
    Seen: the original implementation of gossip-Raft.
    Needs: a deposed leader that gets answers to its own requests, but no requests from other nodes.
    Revealed by: stale reads.
    """

    def highest_term_seen(self, message: Message) -> Term:
        if isinstance(message.body, PeerReply):
            return Term(0)
        return super().highest_term_seen(message)

    def is_confirmation(self, answer: Message, term: Term) -> bool:
        del answer, term
        return True


class CommitsAlone(Rules):
    """The leader commits what it holds itself, without waiting for a majority.

    Mechanism: an entry counts as committed once any one node holds it, even if that is the leader.
        This is the extreme form of a quorum that is too small.
    Seen: the original implementation of gossip-Raft.
    Needs: a leader that is killed or cut off after an acknowledgement, and comes back.
    Revealed by: lost writes; a committed entry truncated; two entries committed at one index.
    """

    def commit_point_from_positions(
        self, positions: Sequence[Position], voter_count: int
    ) -> Position | None:
        del voter_count
        return max(positions, default=None)


class CountsAnyTerm(Rules):
    """The leader counts nodes toward a commit without checking which term they are in.

    Mechanism: nodes report their last log position to the leader, but without their current term.
        So a deposed leader does not step down, and counts acknowledgements from nodes that have
        already voted in a newer term. (A leader that merges a gossip record before it adopts the
        record's term has the same bug for a moment.)
    Seen: MongoDB SERVER-22136, the original implementation of gossip-Raft.
    Needs: a new leader cut off from a voter that still reaches the old leader.
    Revealed by: leader completeness; a committed entry truncated; lost writes.
    """

    def highest_term_seen(self, message: Message) -> Term:
        if isinstance(message.body, PullEntries | UpdatePosition):
            return Term(0)
        return message.term

    def counts_toward_commit(self, record: GossipRecord, term: Term) -> bool:
        return record.last.term == term


class CommitsOldTerms(Rules):
    """The leader commits entries of earlier terms by counting replicas.

    Mechanism: this is Figure 8 of the Raft paper.
    Needs: five nodes, frequent changes of leaders, and batches so small that a follower gets the
        old entries without the new leader's no-op.
    Revealed by: leader completeness; a committed entry truncated.
    """

    def counts_toward_commit(self, record: GossipRecord, term: Term) -> bool:
        return record.term == term

    def may_commit(self, entry: Entry, term: Term) -> bool:
        del entry, term
        return True


class ForgetsVote(FileStorage):
    """The node loses its term and vote at every start; the log survives.

    Mechanism: term and vote are kept in memory only.
    Seen: model checking; PySyncObj pull request 202.
    Needs: a node that is killed and restarted around an election.
    Revealed by: a term that goes back; two votes in a term, and so two leaders in a term.
    """

    def load(self) -> DurableState:
        state = super().load()
        return replace(state, hard=replace(state.hard, term=Term(0), vote=None))


class NothingOnDisk(FileStorage):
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


class ForgetsTheWipe(FileStorage):
    """The node does not notice that its disk was lost.

    Mechanism: nothing distinguishes a wiped node from one that never held anything, so it votes
        again in terms in which it had voted, and counts towards quorums.
    Seen: the original implementation of gossip-Raft.
    Needs: a wiped disk.
    Revealed by: leader completeness; lost writes.
    """

    def load(self) -> DurableState:
        state = super().load()
        return replace(state, hard=replace(state.hard, recovering=False))


CORRECT: Final = PlantedBug(name="correct", summary="Correct nodes.")

_BUGS: Final = (
    PlantedBug(
        name="stale-read",
        summary="Every node answers linearizable reads from its own state, which may be stale.",
        rules=ServesStaleReads,
    ),
    PlantedBug(
        name="unchecked-pull",
        summary="A node sends entries to a follower without checking that their logs match.",
        rules=PullsUnchecked,
    ),
    PlantedBug(
        name="no-dedup",
        summary="A leader appends and applies a repeated request again.",
        rules=ForgetsSessions,
    ),
    PlantedBug(
        name="votes-twice",
        summary="A node votes for every candidate in a term, even after voting for itself.",
        rules=VotesTwice,
    ),
    PlantedBug(
        name="index-only-vote",
        summary="A node treats the longer of two logs as the newer one, whatever its last term.",
        rules=ComparesLogsByIndex,
    ),
    PlantedBug(
        name="answers-without-term",
        summary="A leader takes answers from nodes in a later term as proof that it still leads.",
        rules=IgnoresTermsOfAnswers,
    ),
    PlantedBug(
        name="minority-commit",
        summary="The leader commits and acknowledges without a majority.",
        rules=CommitsAlone,
    ),
    PlantedBug(
        name="counts-any-term",
        summary="The leader counts a node toward a commit even if that node is in a later term.",
        rules=CountsAnyTerm,
    ),
    PlantedBug(
        name="old-term-commit",
        summary="The leader commits an earlier term's entry once a majority has it (Raft 5.4.2).",
        rules=CommitsOldTerms,
    ),
    PlantedBug(
        name="forgets-vote",
        summary="A node forgets its term and its vote when it crashes.",
        storage=ForgetsVote,
    ),
    PlantedBug(
        name="nothing-on-disk",
        summary="A node keeps its term, vote and log in memory only.",
        storage=NothingOnDisk,
    ),
    PlantedBug(
        name="forgets-the-wipe",
        summary="A node that lost its disk votes and joins quorums as if it had lost nothing.",
        storage=ForgetsTheWipe,
    ),
)
BUGS: Final = {bug.name: bug for bug in _BUGS}
