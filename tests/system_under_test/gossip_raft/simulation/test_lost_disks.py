"""A node that lost its disk must not contradict votes that it has forgotten (PROTOCOL rule 12)."""

from __future__ import annotations

import pytest

from hearsay.base.units import MS, Nanos
from hearsay.checker.interface.base import Budget
from hearsay.checker.raft.invariants import check_traces
from hearsay.checker.verdicts.verdict import Invalid, Valid, Verdict
from hearsay.nemesis.conditions import SlowToSync
from hearsay.system_under_test.gossip_raft.core.messages import Results
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.core.types import Term
from tests.system_under_test.gossip_raft.watched import WatchedCluster, done


class VotesAnyway(Rules):
    """Rules of a node that votes even after losing its disk, and with it its earlier votes."""

    def may_vote(self, term: Term, recovery_term: Term, *, recovering: bool) -> bool:
        del term, recovery_term, recovering
        return True


def acknowledged_then_lost(rules: type[Rules], *, unnoticed: bool) -> WatchedCluster:
    """Lose the disk of one of the two nodes that hold an acknowledged write.

    The other holder, the leader, is down for a while. Meanwhile the wiped node and the third node,
    which never got the write, form a majority that knows nothing of it.
    """
    cluster = WatchedCluster(3, rules=rules)
    cluster.run(2_000)
    leader = cluster.leading()
    holder, lonely = (node for node in cluster.nodes if node != leader)
    cluster.cut_off(lonely)
    cluster.append(1, every_ms=500)
    assert [type(answer) for answer in cluster.answers] == [Results]

    done(cluster.kill(leader))
    done(cluster.kill(holder))
    cluster.disks[holder].wipe()
    cluster.disks[holder].is_damaged = not unnoticed
    done(cluster.start(holder))
    done(cluster.heal())
    cluster.run(5_000)
    done(cluster.start(leader))
    cluster.run(5_000)
    return cluster


def checked(cluster: WatchedCluster) -> Verdict:
    traces = {str(node): trace for node, trace in cluster.traces.items()}
    return check_traces(traces, budget=Budget())


@pytest.mark.deep
def test_a_majority_that_lost_a_disk_waits_for_whoever_holds_what_was_acknowledged() -> None:
    cluster = acknowledged_then_lost(Rules, unnoticed=False)
    assert isinstance(checked(cluster), Valid)
    assert cluster.everybody_applied_the_same()
    assert not any(process.node.recovering for process in cluster.processes.values())


@pytest.mark.cpu_allowance(1)
@pytest.mark.parametrize(("rules", "unnoticed"), [(VotesAnyway, False), (Rules, True)])
def test_a_node_that_votes_in_spite_of_a_lost_disk_does_harm(
    rules: type[Rules], unnoticed: bool
) -> None:
    verdict = checked(acknowledged_then_lost(rules, unnoticed=unnoticed))
    assert isinstance(verdict, Invalid)
    kinds = {anomaly.kind for anomaly in verdict.anomalies}
    assert kinds >= {"leader completeness", "acknowledged entries are kept"}, kinds


def test_no_second_disk_is_lost_until_the_end_of_a_recovery_is_on_disk() -> None:
    cluster = WatchedCluster(3)
    cluster.run(1_000)
    leader = cluster.leading()
    first, second = (node for node in cluster.nodes if node != leader)
    assert done(cluster.wipe_disk(first)).effect
    done(cluster.start(first))

    # Stop at the moment when the node has recovered in memory, and is still syncing that fact.
    done(cluster.impose_on_disk(first, SlowToSync(Nanos(20 * MS))))
    for _ in range(2_000):
        cluster.run(1)
        if not cluster.processes[first].node.state.recovering:
            break
    assert not cluster.processes[first].node.state.recovering

    assert not done(cluster.wipe_disk(second)).effect
    assert not done(cluster.corrupt(second, "flip-bit", "")).effect
    assert not done(cluster.remove(second)).effect

    cluster.run(100)
    assert done(cluster.wipe_disk(second)).effect
