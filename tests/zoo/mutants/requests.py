"""Planted bugs in how nodes answer their clients."""

from __future__ import annotations

from msgspec import structs

from hearsay.base.units import Nanos
from hearsay.system_under_test.gossip_raft.core.leadership.lease import Lease
from hearsay.system_under_test.gossip_raft.core.messages import (
    PutEntries,
)
from hearsay.system_under_test.gossip_raft.core.requests.reads import Reads
from hearsay.system_under_test.gossip_raft.core.requests.writes import Writes
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.core.types import (
    ClientId,
    Executed,
    Position,
    Session,
    Term,
)
from hearsay.system_under_test.gossip_raft.runtime.planted_bugs import (
    BUGS,
    ForgetsSessions,
    ServesStaleReads,
)
from tests.zoo.mutant import Mutant, Need
from tests.zoo.patch import Patch, Patched


class ReadsUnconfirmed(Rules):
    """The leader answers reads without asking whether it still leads.

    Mechanism: the heartbeat round of ReadIndex is missing.
    Seen: etcd and Consul: Jepsen 2014.
    Needs: a leader that is cut off while another is elected, and a client that still reaches the
        old leader. The window is short, because a leader that hears from no majority steps down.
    Revealed by: stale reads.
    """

    def confirms_leadership(self, confirmations: int, voter_count: int) -> bool:
        del confirmations, voter_count
        return True


class LeaseIgnoresDrift(Rules):
    """The leader relies on its lease as if all clocks ran equally fast.

    Mechanism: the leader's lease lasts for the full time for which followers promise not to vote,
        with no margin for clock drift.
    Seen: TiKV issue 964.
    Needs: reads by lease, and a leader with a slow clock (within the configured drift) that is cut
        off just before another is elected.
    Revealed by: stale reads.
    """

    def lease_duration(self, follower_lease: Nanos, clock_drift_max_ppm: int) -> Nanos:
        del clock_drift_max_ppm
        return follower_lease


class UnboundedQueue(Rules):
    """The leader queues every request, however many are waiting already.

    Mechanism: the queue has no limit, neither in number nor in bytes.
    Needs: writes that come faster than they are committed; a leader cut off from its followers is
        enough.
    Revealed by: memory that grows with the load; answers that come too late.
    """

    def has_capacity(self, used: int, limit: int) -> bool:
        del used, limit
        return True

    def has_capacity_for(self, used: int, needed: int, limit: int) -> bool:
        del used, needed, limit
        return True


class ReportsNotExecuted(Patched):
    """A deposed leader tells clients that their requests were not executed.

    Mechanism: an outcome that nobody knows is reported as a definite failure.
    Seen: the original implementation of gossip-Raft, and NebulaGraph pull request 3880.
    Needs: a leader that is deposed while requests are pending, and a successor that commits them.
    Revealed by: writes that were refused but can be read.
    """

    patches = (
        Patch(
            Writes,
            "_on_step_down",
            'Lost("leadership ended before the entry was committed")',
            'Unavailable("leadership ended, not executed")',
        ),
    )


class ReportsExecuted(Patched):
    """A deposed leader tells clients that their requests were executed.

    Mechanism: when leadership ends, every waiting client gets a success answer.
    Needs: a leader that is cut off with requests under way.
    Revealed by: lost writes; acknowledged entries that nobody committed.
    """

    patches = (
        Patch(
            Writes,
            "_on_step_down",
            "waiters in self._waiters.values()",
            "position, waiters in self._waiters.items()",
        ),
        Patch(
            Writes,
            "_on_step_down",
            'Lost("leadership ended before the entry was committed")',
            "Results(position, (Executed(),))",
            uses=(Executed,),
        ),
    )


class AnswersByIndex(Patched):
    """The node answers a request as soon as any entry is applied at the request's index.

    Mechanism: requests under way are remembered by index, and kept when leadership ends. (As Raft's
        student guide warns, an index does not identify a request.)
    Needs: a leader that is cut off with a request under way, and another entry at its index.
    Revealed by: answers by nodes that no longer lead; lost writes.
    """

    patches = (
        Patch(Writes, "_wait_for", "setdefault(position,", "setdefault(position.index,"),
        Patch(Writes, "on_applied", "pop(position,", "pop(position.index,"),
        Patch(Writes, "__init__", "state.step_down_callbacks.append(self._on_step_down)", ""),
    )


class ReadsBeforeOwnCommit(Rules):
    """A new leader answers reads before it has committed an entry of its term.

    Mechanism: its commit index may be older than what the previous leader acknowledged
        (Ongaro 2014, 6.4).
    Seen: etcd issue 7331; TiKV pull request 9239.
    Needs: an election, and a read right after it.
    Revealed by: stale reads.
    """

    def has_committed_in_term(self, commit: Position, term: Term) -> bool:
        del commit, term
        return True


class ReadsWhatIsApplied(Patched):
    """A new leader answers reads before it has applied all committed entries.

    Mechanism: it waits until an entry of its term is committed, as it must, but then reads at the
        applied index instead of the commit index. For a moment, the applied index is below what the
        previous leader acknowledged.
    Seen: TiKV pull request 9240; Redpanda pull request 10921.
    Needs: an election, and a read that arrives right after it.
    Revealed by: stale reads.
    """

    patches = (Patch(Reads, "_assign_read_index", "state.commit_index", "state.applied_index"),)


class ReadsOutliveLeadership(Patched):
    """A deposed leader resumes a read that it had begun, once it leads again.

    Mechanism: the node accepts a read and notes its commit index, unaware that another leader has
        already committed more. It steps down but keeps the read. Once re-elected, it answers the
        read at that stale index.
    Seen: etcd issue 20418.
    Needs: a leader that is paused or cut off while another is elected, and is elected again soon.
    Revealed by: stale reads.
    """

    patches = (
        Patch(Reads, "_on_step_down", "in self.waiting", "in ()"),
        Patch(Reads, "_on_step_down", "self.waiting.clear()", ""),
    )


def _as_new(put: PutEntries) -> PutEntries:
    session = Session(ClientId(f"{put.session.client}, forwarded"), put.session.sequence)
    return structs.replace(put, session=session)


class ForwardsAsNew(Patched):
    """The follower forwards a request under a new client name, which defeats deduplication.

    Mechanism: the forwarded request has a session of its own, so the client's next try is not
        recognized.
    Needs: a request that a follower forwards, a lost answer and a retry.
    Revealed by: elements appended twice.
    """

    patches = (
        Patch(
            Writes,
            "_forward_or_redirect",
            "(leader, put)",
            "(leader, _as_new(put))",
            uses=(_as_new,),
        ),
    )


class LeaseAfterSleep(Patched):
    """The leader checks its lease by the time of its last tick.

    Mechanism: after a pause, the process answers a read before it looks at the clock again.
        (Kleppmann 2016 describes the same for locks.)
    Needs: reads by lease, a leader that is paused for longer than the lease, and a read that
        arrives during the pause.
    Revealed by: stale reads.
    """

    patches = (Patch(Lease, "is_held", "state.now", "state.last_tick_at"),)


MUTANTS = (
    Mutant(
        name="stale-read",
        catalogue_ids=("R24",),
        summary=BUGS["stale-read"].summary,
        breaks=("linearizability",),
        revealed_by=("linearizability",),
        rules=ServesStaleReads,
    ),
    Mutant(
        name="unconfirmed-read",
        catalogue_ids=("M18",),
        summary="The leader answers reads without confirming that it still leads.",
        breaks=("linearizability",),
        needs=(
            Need.READS,
            Need.PAUSE,
        ),
        revealed_by=("linearizability",),
        rules=ReadsUnconfirmed,
    ),
    Mutant(
        name="lease-ignores-drift",
        catalogue_ids=("M20",),
        summary="The leader's lease ignores that clocks may drift apart.",
        breaks=("linearizability",),
        needs=(
            Need.READS,
            Need.LEASE_READS,
            Need.CLOCK_DRIFT,
            # A fast clock tends to win the first election, but for this bug a node with a slow
            # clock must lead.
            Need.TRANSFER,
            Need.FLAPPING,
        ),
        revealed_by=("linearizability",),
        rules=LeaseIgnoresDrift,
    ),
    Mutant(
        name="no-dedup",
        catalogue_ids=("S20",),
        summary=BUGS["no-dedup"].summary,
        breaks=("exactly once", "linearizability"),
        needs=(
            Need.LOSS,
            Need.RETRIES,
        ),
        revealed_by=(
            "exactly once",
            "linearizability",
        ),
        rules=ForgetsSessions,
    ),
    Mutant(
        name="unbounded-queue",
        catalogue_ids=("R33",),
        summary="A leader accepts every request, however many are waiting.",
        breaks=("memory bound",),
        needs=(
            Need.OVERLOAD,
            Need.PARTITION,
        ),
        revealed_by=("claim",),
        rules=UnboundedQueue,
    ),
    Mutant(
        name="says-not-executed",
        catalogue_ids=("S21",),
        summary="A deposed leader tells clients that their pending requests were not executed.",
        breaks=("linearizability",),
        needs=(
            Need.ELECTION,
            Need.DELAY,
        ),
        revealed_by=("linearizability",),
        rules=ReportsNotExecuted,
    ),
    Mutant(
        name="says-executed",
        catalogue_ids=("R21",),
        summary="A deposed leader tells clients that their pending requests were executed.",
        breaks=("linearizability", "durability"),
        needs=(Need.PARTITION,),
        revealed_by=(
            "acknowledged entries are kept",
            "linearizability",
        ),
        rules=ReportsExecuted,
    ),
    Mutant(
        name="answers-by-index",
        catalogue_ids=("R22",),
        summary="A node answers a request as soon as any entry is applied at the request's index.",
        breaks=("linearizability",),
        needs=(Need.PARTITION,),
        revealed_by=("acknowledged entries are kept", "linearizability"),
        rules=AnswersByIndex,
    ),
    Mutant(
        name="reads-before-own-commit",
        catalogue_ids=("M19",),
        summary="A new leader answers reads before it has committed an entry of its term.",
        breaks=("linearizability",),
        needs=(
            Need.READS,
            Need.FLAPPING,
            Need.DELAY,
        ),
        revealed_by=("reads wait for earlier terms", "linearizability"),
        rules=ReadsBeforeOwnCommit,
    ),
    Mutant(
        name="reads-what-is-applied",
        catalogue_ids=("N18",),
        summary="A new leader answers a read before it has applied what is committed.",
        breaks=("linearizability",),
        needs=(Need.READS, Need.FLAPPING, Need.DELAY),
        revealed_by=("reads wait for earlier terms", "linearizability"),
        rules=ReadsWhatIsApplied,
    ),
    Mutant(
        name="read-outlives-leadership",
        catalogue_ids=("N12",),
        summary="A re-elected leader answers a pending read at an earlier term's commit index.",
        breaks=("linearizability",),
        needs=(
            Need.READS,
            Need.PAUSE,
            Need.FLAPPING,
        ),
        revealed_by=("reads wait for earlier terms", "linearizability"),
        rules=ReadsOutliveLeadership,
    ),
    Mutant(
        name="forwards-as-new",
        catalogue_ids=("R26",),
        summary="A follower forwards a request with a new ID, so a retry is not recognized.",
        breaks=("exactly once",),
        needs=(
            Need.GATEWAY,
            Need.RETRIES,
            Need.LOSS,
        ),
        revealed_by=("linearizability",),
        rules=ForwardsAsNew,
    ),
    Mutant(
        name="lease-after-sleep",
        catalogue_ids=("R35",),
        summary="A leader that was paused answers a read although its lease has expired.",
        breaks=("linearizability",),
        needs=(
            Need.READS,
            Need.LEASE_READS,
            Need.PAUSE,
        ),
        revealed_by=("linearizability",),
        rules=LeaseAfterSleep,
    ),
)
