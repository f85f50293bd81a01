"""Planted bugs in gossip and in pulling."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import replace

from msgspec import structs

from hearsay.base.names import NodeId
from hearsay.base.units import Nanos
from hearsay.system_under_test.gossip_raft.core.messages import GossipRecord
from hearsay.system_under_test.gossip_raft.core.replication.pull_server import (
    PendingPull,
    PullServer,
)
from hearsay.system_under_test.gossip_raft.core.replication.puller import Puller
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.core.types import (
    ClientId,
    Entry,
    LogIndex,
    Position,
    Raw,
    Session,
    Term,
)
from hearsay.system_under_test.gossip_raft.runtime.planted_bugs import BUGS, PullsUnchecked
from tests.zoo.mutant import Mutant, Need
from tests.zoo.mutants.degradation import KeepsStuckSource
from tests.zoo.patch import Patch, Patched


class MergesByField(Rules):
    """The node merges gossip records field by field, taking the greater value of each.

    Mechanism: a gossip record holds the term and index of a node's last log entry. The merged
        record names an entry that the node never had: the term from after a truncation, with the
        higher index from before it.
    Needs: a node that truncates many entries, and then pulls only a few from the new leader.
    Revealed by: leader completeness; a committed entry lost.
    """

    def merge_records(self, old: GossipRecord, new: GossipRecord) -> GossipRecord:
        if (new.incarnation, new.counter) <= (old.incarnation, old.counter):
            return old
        term = Term(max(old.last.term, new.last.term))
        index = LogIndex(max(old.last.index, new.last.index))
        return structs.replace(new, last=Position(term, index))


class TruncatesOnMismatch(Rules):
    """The node truncates its log whenever its sync source lacks the node's last entry.

    Mechanism: a mismatch is taken to mean that the node's own log diverged, although the source may
        only be behind.
    Seen: model checking.
    Needs: a source that lags.
    Revealed by: entries that a node reported to the leader and then lost; a node that stops itself
        rather than truncate below its commit index.
    """

    def may_truncate(self, own_last: Position, source_last: Position) -> bool:
        del own_last, source_last
        return True

    def is_dead_branch(
        self, common: Position, commit: LogIndex, source_last: Position, term: Term
    ) -> bool:
        del common, commit, source_last, term
        return False


class LeaderRollsBack(TruncatesOnMismatch, Patched):
    """The leader pulls entries and truncates its own log.

    Mechanism: the node sent a pull while it was a follower. The answer arrives after its election,
        and it still acts on that answer.
    Seen: model checking; the published RaftMongo.tla has no guard against it.
    Needs: a delayed answer from a sync source that is behind, and an election.
    Revealed by: the node stops itself, because a leader must never truncate its log (the invariant
        "leader append-only").
    """

    patches = (Patch(Puller, "_may_pull", "self._state.role in _PULLING_ROLES", "True"),)


class IgnoresIncarnation(Rules):
    """The node picks the newer of two gossip records by their counters, ignoring incarnations.

    Mechanism: each node numbers the gossip records about itself with a counter, which starts again
        at every restart. So the others keep its record from before the restart. If the restarted
        node has lost its disk, the entries that it lost still count towards commits.
    Needs: a restart; for data to be lost, also a wiped disk.
    Revealed by: a commit that no majority holds; leader completeness.
    """

    def merge_records(self, old: GossipRecord, new: GossipRecord) -> GossipRecord:
        return new if new.counter > old.counter else old


class NeverRollsBack(Rules):
    """The node never truncates its log, even where it conflicts with the leader's.

    Mechanism: there is no rollback, so a node that diverged once never takes part again.
    Seen: the original implementation of gossip-Raft.
    Needs: a leader cut off with uncommitted entries.
    Revealed by: nodes that never converge.
    """

    def may_truncate(self, own_last: Position, source_last: Position) -> bool:
        del own_last, source_last
        return False


def _with_last_twice(entries: tuple[Entry, ...]) -> tuple[Entry, ...]:
    return (*entries, *(replace(last, index=LogIndex(last.index + 1)) for last in entries[-1:]))


class TakesLastTwice(Patched):
    """The follower appends the last entry of every batch twice.

    Mechanism: an off-by-one error in slicing the pulled entries: the end index is included.
    Seen: the original implementation of gossip-Raft.
    Needs: nothing.
    Revealed by: log matching; a write executed twice.
    """

    patches = (
        Patch(
            Puller,
            "on_pulled_entries",
            "in pulled.entries",
            "in _with_last_twice(pulled.entries)",
            uses=(_with_last_twice,),
        ),
    )


class FirstIndexIsNone(Rules):
    """The sync source refuses the pull of a follower whose log holds exactly one entry.

    Mechanism: the first entry has the list index 0, and Python treats 0 as false, so the follower
        is refused.
    Seen: the original implementation of gossip-Raft.
    Needs: batches of one entry.
    Revealed by: nodes that never converge.
    """

    def log_matches(self, puller_last: Position, found: Position | None) -> bool:
        number = puller_last.index - 1
        return bool(number) and super().log_matches(puller_last, found)


def _rewrapped(entry: Entry) -> Entry:
    is_empty = entry.commands == (Raw("{}"),)
    return replace(entry, session=Session(ClientId("anew"), entry.index)) if is_empty else entry


class RewrapsEmpty(Patched):
    """The follower gives a pulled entry a new session if the client wrote an empty JSON object.

    Mechanism: a client's object is wrapped in an entry with a session (client and sequence number).
        The follower recognizes a wrapped object by a test like ``if entry.content:``. That is
        false for ``{}``, so it wraps the object again, and its entry differs from the leader's.
    Seen: the original implementation of gossip-Raft.
    Needs: a client that writes ``{}``.
    Revealed by: log matching.
    """

    patches = (
        Patch(
            Puller,
            "on_pulled_entries",
            "append(entry)",
            "append(_rewrapped(entry))",
            uses=(_rewrapped,),
        ),
    )


class UnlimitedBatches(Patched):
    """The sync source answers a pull with all entries that the puller lacks.

    Mechanism: batches have no limit, so a long backlog outgrows the largest message, again and
        again.
    Seen: the original implementation of gossip-Raft; raft-grpc-transport pull request 9.
    Needs: a node that was away while much was written, and a transport that limits message size.
    Revealed by: a node that never converges.
    """

    patches = (
        Patch(
            PullServer,
            "_build_answer",
            "request.entries_max, bytes_max",
            "2**40, 2**60",
        ),
    )


class _MatchedPull(PendingPull):
    """A pull that arrived when both logs had the same end."""


class TrustsOldMatch(Patched):
    """The sync source answers a waiting pull without checking that the two logs still match.

    Mechanism: a leader holds back a follower's pull until there are more entries. Meanwhile it is
        deposed, and replaces the end of its log with the new leader's entries. It then sends those
        entries and the new commit point, as if they continued the follower's log.
    Seen: hashicorp/raft.
    Needs: five nodes; a leader that is deposed and catches up with its successor, while a follower
        that missed the election still waits for its answer.
    Revealed by: log matching; state-machine safety.
    """

    def ends_long_poll(
        self, puller_last: Position, last: Position, puller_term: Term, term: Term
    ) -> bool:
        del puller_term, term
        return last.index > puller_last.index

    patches = (
        Patch(
            PullServer,
            "on_pull",
            "PendingPull(",
            "(_MatchedPull if request.last == self._state.log.last else PendingPull)(",
            uses=(_MatchedPull,),
        ),
        Patch(
            PullServer,
            "_build_answer",
            "if not rules.log_matches",
            "if type(pull) is PendingPull and not rules.log_matches",
        ),
    )


class TakesNothingForMatch(Rules):
    """The sync source skips the log comparison if it has no entry at the puller's last index.

    Mechanism: the source mistakes "no such entry" for the beginning of the log, where there is
        nothing to compare. A puller whose log is longer than the source's is therefore told that
        the logs match, and keeps its divergent entries.
    Seen: openraft issue 1795, where a disk error kept the leader from reading its own log.
    Needs: a deposed leader with a longer tail.
    Revealed by: the commit rule; state-machine safety.
    """

    def log_matches(self, puller_last: Position, found: Position | None) -> bool:
        return found is None or super().log_matches(puller_last, found)


class WaitsForEver(KeepsStuckSource, Patched):
    """The follower waits for the answer to its pull for as long as it takes.

    Mechanism: the pull has no deadline, and no other pull begins before it ends. So the node stops
        replicating for good if the answer is lost, or if the sync source never sends one.
    Seen: openraft issue 1810: one call held up the main loop.
    Needs: a lost message.
    Revealed by: nodes that never converge.
    """

    patches = (Patch(Puller, "__init__", "state.config.request_timeout_ns", "NEVER"),)

    def pull_retry_timeout(self, estimate: Nanos | None, minimum: Nanos, maximum: Nanos) -> Nanos:
        del estimate, minimum
        return maximum


class PullsInCircles(KeepsStuckSource, Patched):
    """The node pulls from nodes that are not ahead of it, even from those that pull from it.

    Mechanism: nodes that lost the leader choose each other, and see no reason to change.
    Seen: MongoDB, according to Schultz's talk at the TLA+ conference 2019.
    Needs: five nodes, of which two have no link to the leader.
    Revealed by: nodes that never converge.
    """

    patches = (
        Patch(Puller, "_is_usable_without_cycle", "self._gossip.pulls_from_us(peer)", "False"),
    )

    def choose_sync_source(
        self,
        own_last: Position,
        candidates: Collection[GossipRecord],
        rtts: Mapping[NodeId, Nanos],
        lag_max: int,
    ) -> NodeId | None:
        del rtts, lag_max
        eligible = [record for record in candidates if record.last >= own_last]
        return min((record.node for record in eligible), default=None)


MUTANTS = (
    Mutant(
        name="field-merge",
        catalogue_ids=("M15",),
        summary="Nodes merge gossip records field by field instead of as a whole.",
        breaks=("leader completeness",),
        needs=(
            Need.PARTITION,
            Need.DELAY,
            Need.SMALL_BATCHES,
        ),
        revealed_by=(
            "state-machine safety",
            "one committed log",
        ),
        rules=MergesByField,
    ),
    Mutant(
        name="truncate-on-mismatch",
        catalogue_ids=("M06", "R20"),
        summary="A node truncates its own log when its sync source is merely behind.",
        breaks=("durability", "leader completeness"),
        needs=(
            Need.ELECTION,
            Need.DELAY,
            Need.WIPED_DISK,
            Need.CHAINS,
        ),
        revealed_by=("in-node assertion",),
        rules=TruncatesOnMismatch,
    ),
    Mutant(
        name="leader-rolls-back",
        catalogue_ids=("M07",),
        summary="A leader truncates its log when a pull it sent as a follower is answered late.",
        breaks=("leader append-only",),
        needs=(
            Need.ELECTION,
            Need.DELAY,
            Need.WIPED_DISK,
            Need.CHAINS,
        ),
        revealed_by=("in-node assertion",),
        rules=LeaderRollsBack,
    ),
    Mutant(
        name="ignores-incarnation",
        catalogue_ids=("M17",),
        summary="Entries that a node lost with its disk still count towards commits.",
        breaks=("leader completeness", "durability"),
        needs=(Need.CRASH, Need.FAULT_FREE_PERIOD),
        revealed_by=(
            "leader completeness",
            "acknowledged entries are kept",
        ),
        rules=IgnoresIncarnation,
    ),
    Mutant(
        name="unchecked-pull",
        catalogue_ids=("S12",),
        summary=BUGS["unchecked-pull"].summary,
        breaks=("log matching", "state-machine safety"),
        needs=(
            Need.ELECTION,
            Need.PARTITION,
        ),
        revealed_by=(
            "commit rule",
            "log matching",
            "state-machine safety",
            "one committed log",
            "entries come from leaders",
        ),
        rules=PullsUnchecked,
    ),
    Mutant(
        name="no-rollback",
        catalogue_ids=("S13", "R19"),
        summary="A node keeps uncommitted entries even if they conflict with the leader's log.",
        breaks=("liveness",),
        needs=(
            Need.ELECTION,
            Need.PARTITION,
        ),
        revealed_by=("claim",),
        rules=NeverRollsBack,
    ),
    Mutant(
        name="last-entry-twice",
        catalogue_ids=("S14",),
        summary="A follower appends the last entry of a batch twice.",
        breaks=("log matching", "exactly once"),
        revealed_by=(
            "commit rule",
            "log matching",
            "entries come from leaders",
        ),
        rules=TakesLastTwice,
    ),
    Mutant(
        name="first-index-is-none",
        catalogue_ids=("S15",),
        summary="A sync source refuses the pull of a follower that has exactly one entry.",
        breaks=("liveness",),
        needs=(Need.SMALL_BATCHES,),
        revealed_by=("claim",),
        rules=FirstIndexIsNone,
    ),
    Mutant(
        name="wraps-empty-anew",
        catalogue_ids=("S16",),
        summary="A follower changes the request ID of pulled entries whose content is empty.",
        breaks=("log matching",),
        needs=(Need.EMPTY_ENTRIES,),
        revealed_by=(
            "log matching",
            "entries come from leaders",
        ),
        rules=RewrapsEmpty,
    ),
    Mutant(
        name="unlimited-batch",
        catalogue_ids=("S26",),
        summary="A sync source sends all missing entries in one answer, however large.",
        breaks=("liveness",),
        needs=(
            Need.PARTITION,
            Need.OVERLOAD,
        ),
        revealed_by=("claim",),
        rules=UnlimitedBatches,
    ),
    Mutant(
        name="trusts-old-match",
        catalogue_ids=("N02",),
        summary="A deposed leader answers a waiting pull without rechecking that the logs match.",
        breaks=("log matching", "state-machine safety"),
        needs=(Need.PARTITION, Need.DELAY),
        nodes_min=5,
        revealed_by=(
            "commit rule",
            "log matching",
            "state-machine safety",
            "one committed log",
            "entries come from leaders",
        ),
        rules=TrustsOldMatch,
    ),
    Mutant(
        name="nothing-to-compare",
        catalogue_ids=("N10",),
        summary="A sync source assumes that the logs match if the puller's log is longer.",
        breaks=("state-machine safety",),
        needs=(Need.ELECTION, Need.PARTITION),
        revealed_by=(
            "commit rule",
            "state-machine safety",
            "one committed log",
        ),
        rules=TakesNothingForMatch,
    ),
    Mutant(
        name="waits-for-ever",
        catalogue_ids=("N16",),
        summary="A follower waits for ever if its pull gets no answer.",
        breaks=("liveness",),
        needs=(Need.LOSS,),
        revealed_by=("claim",),
        rules=WaitsForEver,
    ),
    Mutant(
        name="source-circle",
        catalogue_ids=("M05",),
        summary="Nodes cut off from the leader pull from each other, not from an up-to-date node.",
        breaks=("liveness",),
        needs=(Need.PARTIAL_PARTITION, Need.FAULT_FREE_PERIOD),
        nodes_min=5,
        revealed_by=("claim",),
        rules=PullsInCircles,
    ),
)
