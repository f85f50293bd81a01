"""The zoo's bugs that show only if a node is sick but not dead, or if entries are large."""

from __future__ import annotations

from hearsay.base.units import Nanos
from hearsay.system_under_test.gossip_raft.core.leadership.fitness import Fitness
from hearsay.system_under_test.gossip_raft.core.messages import RequestVote
from hearsay.system_under_test.gossip_raft.core.replication.puller import Puller
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.core.state import NodeState
from hearsay.system_under_test.gossip_raft.core.types import Position
from tests.zoo.mutant import Mutant, Need
from tests.zoo.patch import Patch, Patched


class SlowLeaderStays(Patched):
    """The leader stays in office although its entries always come too late.

    Mechanism: a follower gives every pull the same time, and ignores an answer that takes longer.
        Its pulls still count as contact with the leader, which therefore never steps down.
    Seen: an earlier version of gossip-Raft.
    Needs: a leader whose links are slow, but not slow enough for an election.
    Revealed by: a stall that lasts as long as the links are slow.
    """

    patches = (
        Patch(Puller, "_answer_timeout", " + self._round_trip(source)", ""),
        Patch(Puller, "on_pulled_entries", "(is_expected or pulled.entries)", "is_expected"),
    )

    def resigns_after(self, degraded_for: Nanos, election_timeout: Nanos) -> bool:
        del degraded_for, election_timeout
        return False


class FullLeaderStays(Patched):
    """The leader stays in office although its disk is full.

    Mechanism: it refuses every write, but its heartbeats keep the others from electing another.
    Seen: an earlier version of gossip-Raft.
    Needs: a full disk on the leader alone.
    Revealed by: a stall of writes that lasts as long as the disk is full.
    """

    patches = (Patch(Fitness, "_check_leadership", "state.disk_is_full and successors", "False"),)


class KeepsLargeLog(Patched):
    """The node keeps a fixed number of entries before its snapshot, however large they are.

    Mechanism: each snapshot rewrites these entries, and the node sends nothing meanwhile.
    Seen: an earlier version of gossip-Raft, whose nodes took 1 GB for 200 MB of writes.
    Needs: large entries.
    Revealed by: a log that a snapshot does not shorten; needless elections.
    """

    patches = (Patch(NodeState, "_replace_snapshot", "config.log_keep_bytes", "2**60"),)


class PreVoteDropsChunks(Patched):
    """The node discards the chunks of a snapshot whenever it begins a pre-vote.

    Mechanism: without a leader, the node campaigns once in every election time-out. A transfer that
        takes longer never ends, so the node stays behind and never wins.
    Seen: an earlier version of gossip-Raft.
    Needs: a partition in which only a node that needs a large snapshot reaches a majority.
    Revealed by: a stall that lasts as long as the partition.
    """

    patches = (
        Patch(
            Puller,
            "maybe_send_requests",
            "if not self._may_pull:",
            "if any(type(send[2]) is RequestVote for send in state.outbox.sends):\n"
            "            self._transfer.reset()\n"
            "        if not self._may_pull:",
            uses=(RequestVote,),
        ),
    )


class KeepsStuckSource(Rules):
    """The follower keeps a sync source that gets no more entries.

    Mechanism: the source answers every pull, and is not behind the follower, so all seems well.
    Seen: an earlier version of gossip-Raft.
    Needs: a follower that cannot reach the leader, and whose source is then degraded.
    Revealed by: a follower that falls behind, although it reaches nodes that are up to date.
    """

    def has_fallen_behind(self, own_last: Position, other_last: Position) -> bool:
        del own_last, other_last
        return False


class IgnoresLateEntries(Patched):
    """The follower ignores entries that arrive after it has repeated or given up their pull.

    Mechanism: a pull is given up after a fixed time.  An entry that needs longer on its link is
        requested again and again, and each copy comes too late.
    Needs: a large entry, a thin link, and a majority that cannot do without the node behind it.
    Revealed by: a majority that neither commits nor catches up for as long as the link is thin.
    """

    patches = (
        Patch(Puller, "on_pulled_entries", "(is_expected or pulled.entries)", "is_expected"),
    )


MUTANTS = (
    Mutant(
        name="slow-leader-stays",
        summary="A leader whose entries always come too late stays in office.",
        breaks=("liveness",),
        needs=(Need.SICK_NODE,),
        revealed_by=("claim",),
        rules=SlowLeaderStays,
    ),
    Mutant(
        name="full-leader-stays",
        summary="A leader whose disk is full refuses every write, and stays in office.",
        breaks=("liveness",),
        needs=(Need.SICK_NODE,),
        revealed_by=("claim",),
        rules=FullLeaderStays,
    ),
    Mutant(
        name="keeps-large-log",
        summary="A snapshot leaves a fixed number of entries in the log, however large they are.",
        breaks=("liveness",),
        needs=(Need.COMPACTION, Need.LARGE_ENTRIES),
        revealed_by=("claim",),
        rules=KeepsLargeLog,
    ),
    Mutant(
        name="pre-vote-drops-chunks",
        summary="A node discards the chunks of a snapshot whenever it begins a pre-vote.",
        breaks=("liveness",),
        needs=(Need.SICK_NODE,),
        nodes_min=5,
        revealed_by=("claim",),
        rules=PreVoteDropsChunks,
    ),
    Mutant(
        name="keeps-stuck-source",
        summary="A follower keeps a sync source that gets no more entries.",
        breaks=("liveness",),
        needs=(Need.SICK_NODE,),
        nodes_min=5,
        revealed_by=("claim",),
        rules=KeepsStuckSource,
    ),
    Mutant(
        name="ignores-late-entries",
        summary="A follower ignores entries that take longer than its pull may wait.",
        breaks=("liveness",),
        needs=(Need.SICK_NODE, Need.LARGE_ENTRIES),
        revealed_by=("claim",),
        rules=IgnoresLateEntries,
    ),
)
